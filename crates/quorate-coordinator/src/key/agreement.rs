//! Decides when a look-up before a use has heard enough (`docs/protocol/reads.md`).
//!
//! A majority of the roster must agree, and no answer so far may differ. A node that is known to have
//! missed something does not count. So liars that answer first can only make a look-up hear all nodes.

use super::KeyDirectory;
use quorate_quorum::reads::Read;
use quorate_rpc::v1::GetKeyResponse;
use quorate_types::NodeIndex;

/// A node's answer about the records of a key.
pub(super) struct Shown {
    /// `None` if the node has no such version.
    pub(super) records: Option<GetKeyResponse>,
    /// The highest version that the node's orders can have created, if it states that.
    pub(super) ordered: Option<u32>,
}

impl KeyDirectory {
    /// Returns the value that all of these answers state, if enough of them are up to date.
    pub(super) fn agreed<T: PartialEq>(
        &self,
        answers: impl Iterator<Item = (NodeIndex, T)>,
        needed: usize,
    ) -> Option<T> {
        let away = self.nodes.away().clone();
        unanimous(answers, |node| !away.contains(&node), needed)
    }

    /// Returns the number of nodes that must agree about orders, which all nodes hold.
    pub(super) fn majority(&self) -> usize {
        Read::Lookup.quorum(self.nodes.cluster().roster().nodes.len())
    }
}

fn unanimous<T: PartialEq>(
    mut answers: impl Iterator<Item = (NodeIndex, T)>,
    counts: impl Fn(NodeIndex) -> bool,
    needed: usize,
) -> Option<T> {
    let (first, value) = answers.next()?;
    let mut agreeing = usize::from(counts(first));
    for (node, other) in answers {
        if other != value {
            return None;
        }
        agreeing += usize::from(counts(node));
    }
    (agreeing >= needed).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fast_liars_and_a_lagging_node_settle_nothing() {
        let agreed = |values: &[u8], lagging: u16| {
            let answers = (1..).zip(values).map(|(node, v)| (NodeIndex::new(node).unwrap(), *v));
            unanimous(answers, |node| node.get() != lagging, 3)
        };
        assert_eq!(agreed(&[7, 7, 7], 0), Some(7));
        assert_eq!(agreed(&[6, 6], 0), None);
        assert_eq!(agreed(&[6, 6, 6], 3), None);
        assert_eq!(agreed(&[7, 6, 6, 6], 0), None, "one node has seen more");
    }
}
