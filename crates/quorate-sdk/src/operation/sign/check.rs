//! The checks of the answers to the two requests of a signature.

use super::pool::Drawn;
use crate::request::{AnswerCheck, answers::Beside};
use quorate_crypto::frost::NonceCommitments;
use quorate_host::sync;
use quorate_types::{
    Answer, Hash, NodeIndex,
    signing::{MAX_MESSAGE_BEFORE, SignerCommitments},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, PoisonError},
};

/// Accepts answers with valid nonce commitments. Keeps the decoded points, since decoding one without
/// its hint costs as much as a multiplication.
pub(super) struct DrawCheck {
    count: u16,
    decoded: Mutex<BTreeMap<NodeIndex, Vec<Drawn>>>,
}

impl DrawCheck {
    pub(super) fn new(count: u16) -> Self {
        Self { count, decoded: Mutex::default() }
    }

    /// Returns each node's decoded commitments.
    pub(super) fn into_drawn(self) -> BTreeMap<NodeIndex, Vec<Drawn>> {
        self.decoded.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AnswerCheck for DrawCheck {
    fn length(&self, _: usize) -> usize {
        // Each pair takes three words: its handle and two commitments.
        3 * usize::from(self.count)
    }

    fn accepts(&self, node: NodeIndex, request: Hash, answer: &Answer) -> bool {
        self.accepts_with(node, request, answer, Beside::Nothing)
    }

    fn accepts_with(&self, node: NodeIndex, _: Hash, answer: &Answer, beside: Beside) -> bool {
        let hints = if let Beside::Hints(hints) = beside { hints } else { Vec::new() };
        let Some(drawn) = decode(node, &answer.partials, &hints) else { return false };
        sync::lock(&self.decoded).insert(node, drawn);
        true
    }
}

/// Accepts any signature shares, since aggregation detects wrong ones.
pub(super) struct ShareCheck {
    /// Bytes of the longest message.
    pub(super) longest: usize,
}

impl AnswerCheck for ShareCheck {
    fn accepts(&self, _: NodeIndex, _: Hash, _: &Answer) -> bool {
        true
    }

    fn needs_newer_release(&self) -> bool {
        self.longest > MAX_MESSAGE_BEFORE
    }
}

fn decode(node: NodeIndex, words: &[[u8; 32]], hints: &[[u8; 32]]) -> Option<Vec<Drawn>> {
    let drawn = SignerCommitments::from_words(node, words).ok()?;
    let (mut numbers, mut hints) = (BTreeSet::new(), hints.as_flattened().as_chunks().0.iter());
    let pairs = drawn.into_iter().map(|wire| {
        let points = NonceCommitments::from_hinted(&wire.commitments, hints.next()).ok()?;
        // A node uses each handle once, so a repeated one would spoil a later signature.
        numbers.insert(wire.handle).then_some(Drawn { wire, points })
    });
    pairs.collect()
}
