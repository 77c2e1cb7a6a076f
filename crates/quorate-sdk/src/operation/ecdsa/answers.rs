//! The meaning of the signers' answers: signatures, presignatures, or the reason for neither.

use super::stock::Nodes;
use crate::{
    key::ecdsa::Input,
    request::{AnswerCheck, Partials},
};
use quorate_crypto::{
    curve::CurvePoint as PublicKey,
    ecdsa::{self, CombineError, Partial, Signature},
};
use quorate_types::{
    Answer, Hash, NodeIndex,
    ecdsa::{EcdsaStatus, EcdsaTask, PresignatureHandle, SHARE_WORDS},
};
use std::collections::BTreeSet;

type Answers = [(NodeIndex, Partials)];

/// The reason for which a set has no result although all of its nodes answered.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Setback {
    /// This node sealed an answer that no honest node gives.
    Liar(NodeIndex),
    /// Each of these groups contains a liar.
    Disputes(Vec<Nodes>),
    /// The rounds did not finish.
    Unfinished {
        /// The peer that each unfinished signer names.
        awaited: Vec<NodeIndex>,
        /// Whether a pair was still in its set-up.
        is_pairing: bool,
    },
}

/// Accepts any answer with a status and so many further words.
pub(super) struct Words(usize);

impl Words {
    pub(super) fn for_tasks(tasks: &[EcdsaTask]) -> Self {
        // After its status, an answer has a word for each handle, or a share for each task.
        match tasks {
            [EcdsaTask::Presign { count }] => Self(usize::from(*count)),
            _ => Self(tasks.len() * SHARE_WORDS),
        }
    }
}

impl AnswerCheck for Words {
    fn length(&self, _: usize) -> usize {
        1 + self.0
    }

    fn accepts(&self, _: NodeIndex, _: Hash, _: &Answer) -> bool {
        true
    }
}

/// Returns the handles of new presignatures, on which all signers must agree.
pub(super) fn handles(answers: &Answers) -> Result<Vec<PresignatureHandle>, Setback> {
    check_statuses(answers)?;
    // Word 0 is the status. The first signer's handles are the reference for the others.
    let words = &answers[0].1[1..];
    let are_distinct = words.iter().collect::<BTreeSet<_>>().len() == words.len();
    if !are_distinct || answers.iter().any(|(_, other)| other[1..] != *words) {
        return Err(spoiled(answers));
    }
    Ok(words.iter().copied().map(PresignatureHandle).collect())
}

/// Returns the verified signature of each input.
pub(super) fn signatures(
    key: &PublicKey,
    inputs: &[Input<'_>],
    answers: &Answers,
) -> Result<Vec<Signature>, Setback> {
    check_statuses(answers)?;
    let signatures = inputs.iter().enumerate().map(|(at, input)| {
        // Take the share at this input's position from every signer's answer.
        let partials: Vec<_> =
            answers.iter().map(|(node, words)| (*node, partial(words, at))).collect();
        // A malformed share identifies its node. A wrong sum only implicates the whole set.
        ecdsa::combine(key, &input.digest(), &partials).map_err(|error| match error {
            CombineError::Malformed(node) => Setback::Liar(node),
            _ => spoiled(answers),
        })
    });
    signatures.collect()
}

fn partial(words: &[[u8; 32]], item: usize) -> Partial {
    // Skip the status word and the shares of the earlier items.
    let bytes = words[1 + item * SHARE_WORDS..][..SHARE_WORDS].as_flattened();
    Partial::from_bytes(bytes.try_into().expect("three words have the length of a partial"))
}

fn check_statuses(answers: &Answers) -> Result<(), Setback> {
    let signers = signers(answers);
    let mut disputes = Vec::new();
    let mut awaited = Vec::new();
    let mut is_pairing = false;
    let mut is_spoiled = false;
    for (node, words) in answers {
        match EcdsaStatus::from_word(&words[0]) {
            Ok(EcdsaStatus::Done) => {}
            Ok(EcdsaStatus::Spoiled) => is_spoiled = true,
            // The client cannot check an accusation, so it counts against both nodes.
            Ok(EcdsaStatus::Accuses(peer)) if signers.contains(&peer) && peer != *node => {
                disputes.push(Nodes::from([*node, peer]));
            }
            Ok(EcdsaStatus::Waiting(peer)) if signers.contains(&peer) => awaited.push(peer),
            Ok(EcdsaStatus::Pairing(peer)) if signers.contains(&peer) => {
                is_pairing = true;
                awaited.push(peer);
            }
            // No honest node sends a malformed status, names an outsider or accuses itself.
            _ => return Err(Setback::Liar(*node)),
        }
    }
    // A signer that detects a lie stops and leaves the others waiting, so lies come first.
    if !disputes.is_empty() {
        return Err(Setback::Disputes(disputes));
    }
    if is_spoiled {
        return Err(spoiled(answers));
    }
    if awaited.is_empty() { Ok(()) } else { Err(Setback::Unfinished { awaited, is_pairing }) }
}

fn spoiled(answers: &Answers) -> Setback {
    Setback::Disputes(vec![signers(answers)])
}

fn signers(answers: &Answers) -> Nodes {
    answers.iter().map(|(node, _)| *node).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::ecdsa::search::tests::nodes;
    use EcdsaStatus::{Accuses, Done, Pairing, Spoiled, Waiting};

    fn node(index: u16) -> NodeIndex {
        NodeIndex::new(index).unwrap()
    }

    fn answers(statuses: [EcdsaStatus; 3]) -> Vec<(NodeIndex, Partials)> {
        let words = statuses.map(|status| Partials::new(vec![status.to_word(), [7; 32]]));
        nodes(1..=3).into_iter().zip(words).collect()
    }

    #[test]
    fn statuses_blame_no_more_than_they_prove() {
        let unfinished = Setback::Unfinished { awaited: vec![node(3); 2], is_pairing: true };
        for (statuses, expected) in [
            ([Accuses(node(3)), Waiting(node(1)), Spoiled], Setback::Disputes(vec![nodes([1, 3])])),
            ([Done, Spoiled, Pairing(node(1))], Setback::Disputes(vec![nodes(1..=3)])),
            ([Done, Accuses(node(4)), Done], Setback::Liar(node(2))),
            ([Done, Pairing(node(3)), Waiting(node(3))], unfinished),
        ] {
            assert_eq!(handles(&answers(statuses)), Err(expected));
        }
    }

    #[test]
    fn signers_must_agree_on_handles() {
        let mut answers = answers([Done; 3]);
        assert_eq!(handles(&answers), Ok(vec![PresignatureHandle([7; 32])]));
        answers[2].1[1] = [8; 32];
        assert_eq!(handles(&answers), Err(spoiled(&answers)));
    }
}
