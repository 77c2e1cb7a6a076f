//! The meaning of the signers' answers: roots, or the names of liars.

use super::input::Input;
use crate::{
    error::Error,
    key::Key,
    request::{AnswerCheck, Quorum},
};
use quorate_crypto::rsa::{Partial, PublicKey, ShareError};
use quorate_types::{
    Answer, Hash, NodeIndex,
    rsa_signing::{partial_from_words, partial_words, seats},
};
use std::collections::BTreeSet;

pub(super) type Nodes = BTreeSet<NodeIndex>;

/// The form of the answers to one request.
#[derive(Clone, Copy)]
pub(super) struct Shape<'a> {
    pub(super) key: &'a PublicKey,
    pub(super) prove: bool,
}

impl AnswerCheck for Shape<'_> {
    fn length(&self, items: usize) -> usize {
        items * partial_words(self.key, self.prove)
    }

    fn accepts(&self, _: NodeIndex, _: Hash, answer: &Answer) -> bool {
        self.decode(&answer.partials).is_some()
    }
}

impl Shape<'_> {
    /// Decodes answers that this shape has accepted.
    pub(super) fn read(self, quorum: Quorum) -> Result<Answers, Error> {
        let partials = quorum.partials.iter().map(|(_, words)| self.decode(words));
        let partials = partials.collect::<Option<_>>();
        let partials =
            partials.ok_or_else(|| Error::internal("an accepted answer is malformed"))?;
        Ok(Answers { quorum, partials })
    }

    fn decode(self, words: &[[u8; 32]]) -> Option<Vec<Partial>> {
        let items = words.chunks(partial_words(self.key, self.prove));
        items.map(|words| partial_from_words(self.key, self.prove, words)).collect()
    }
}

/// The answers of all signers to one request.
pub(super) struct Answers {
    pub(super) quorum: Quorum,
    /// For each node of the quorum, a partial for each item.
    partials: Vec<Vec<Partial>>,
}

impl Answers {
    /// Returns the verified roots, or the position of the first item that has none.
    pub(super) fn combine<I: Input>(
        &self,
        key: &PublicKey,
        items: &[I],
    ) -> Result<Vec<I::Root>, usize> {
        let root = |(at, item): (usize, &I)| {
            item.root(key, self.column(at).map(|(_, partial)| partial).collect()).map_err(|_| at)
        };
        items.iter().enumerate().map(root).collect()
    }

    /// Returns the nodes whose partial for the item at `at` is not the one that they gave with a
    /// proof. A partial is deterministic, so an honest node gives the same one both times.
    pub(super) fn changed(&self, at: usize, proved: &Self) -> Nodes {
        (self.column(at).zip(proved.column(0)))
            .filter(|((_, before), (_, now))| !before.has_factor_of(now))
            .map(|((node, _), _)| node)
            .collect()
    }

    /// Returns the nodes whose proof for their only item fails.
    pub(super) async fn unproved(&self, key: &Key, item: &impl Input) -> Result<Nodes, Error> {
        let partials: Vec<_> = self.column(0).map(|(node, p)| (node, p.clone())).collect();
        let (key, item) = (key.clone(), item.clone());
        // Each proof takes several exponentiations.
        let task = tokio::task::spawn_blocking(move || unproved(&key, &item, &partials));
        task.await.map_err(Error::internal)?
    }

    fn column(&self, at: usize) -> impl Iterator<Item = (NodeIndex, &Partial)> {
        let nodes = self.quorum.partials.iter().map(|(node, _)| *node);
        nodes.zip(self.partials.iter().map(move |partials| &partials[at]))
    }
}

/// Checks the proofs of all signers, which come in ascending order, as their seats do.
fn unproved(
    key: &Key,
    item: &impl Input,
    partials: &[(NodeIndex, Partial)],
) -> Result<Nodes, Error> {
    let nodes: Vec<NodeIndex> = partials.iter().map(|(node, _)| *node).collect();
    let members: Vec<NodeIndex> = key.public().committee.indices().collect();
    let (sharing, signers) = (key.public().rsa_sharing().zip(seats(&members, &nodes)))
        .ok_or_else(|| Error::internal("the epoch has no RSA commitments for these signers"))?;
    let mut liars = Nodes::new();
    for ((node, partial), seat) in partials.iter().zip(signers.iter()) {
        match item.verify(&sharing, signers, seat, partial) {
            Ok(()) => {}
            Err(ShareError::Proof) => drop(liars.insert(*node)),
            Err(error) => return Err(Error::internal(error)),
        }
    }
    Ok(liars)
}
