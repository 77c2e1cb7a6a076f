//! The results of an audit of shares.

use quorate_rpc::Fault;
use quorate_types::{EpochPublic, NodeIndex, share_proof::ShareId};
use std::collections::BTreeMap;

/// The shares that were proven, and those that were not.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ShareAudit {
    /// The number of key versions that were examined.
    pub versions: u64,
    /// The counts for each node that should hold a share.
    pub nodes: BTreeMap<NodeIndex, NodeTally>,
    /// The key versions of which some member has proven no share.
    pub shortfalls: Vec<Shortfall>,
    /// The nodes that stopped answering, with the reason.
    pub silent: BTreeMap<NodeIndex, Fault>,
    /// The key versions of which every member has proven its share.
    pub(super) whole: Vec<Shortfall>,
}

/// The shares of one node, by result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeTally {
    /// The shares with a valid proof.
    pub proven: u64,
    /// The shares that are known to be lost.
    pub lost: u64,
    /// The shares about which nothing is known.
    pub unproven: u64,
}

/// The results of the members of one epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Shortfall {
    /// The key version and its current epoch.
    pub share: ShareId,
    /// The number of shares that a use needs.
    pub threshold: usize,
    /// The members with a valid proof.
    pub proven: Vec<NodeIndex>,
    /// The other members.
    pub failed: BTreeMap<NodeIndex, Loss>,
}

/// The reason for which a share has no proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Loss {
    /// The node has signed that it has no such share.
    Missing,
    /// The node's share does not match the certificate.
    Wrong,
    /// The node has signed that its disk would not open again.
    Damaged,
    /// The node has deleted the key, although most members have not.
    Deleted,
    /// The member has left the roster.
    Departed,
    /// The node gave no valid answer, which a coordinator can cause too.
    Unanswered,
    /// The shares moved again each time that they were asked for.
    Moving,
}

impl Loss {
    /// Returns whether the share is known to be lost, and not merely unproven.
    #[must_use]
    pub const fn is_certain(self) -> bool {
        !matches!(self, Self::Unanswered | Self::Moving)
    }

    /// Returns the reason as one word.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Missing => "missing",
            Self::Wrong => "wrong",
            Self::Damaged => "disk-damaged",
            Self::Deleted => "deleted",
            Self::Departed => "left-roster",
            Self::Unanswered => "unanswered",
            Self::Moving => "moving",
        }
    }
}

impl ShareAudit {
    /// Returns the result of every key version, also those without a failure.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn results(&self) -> impl Iterator<Item = &Shortfall> {
        self.shortfalls.iter().chain(&self.whole)
    }

    pub(super) fn add(&mut self, result: Shortfall) {
        // A node that missed a deletion still lists the key. It takes a majority to drop the key
        // from the audit, so that one node cannot pass a loss off as a deletion.
        let deleted = result.failed.values().filter(|loss| **loss == Loss::Deleted).count();
        if 2 * deleted > result.proven.len() + result.failed.len() {
            return;
        }
        self.versions += 1;
        for node in &result.proven {
            self.nodes.entry(*node).or_default().proven += 1;
        }
        for (node, loss) in &result.failed {
            let tally = self.nodes.entry(*node).or_default();
            tally.lost += u64::from(loss.is_certain());
            tally.unproven += u64::from(!loss.is_certain());
        }
        if result.failed.is_empty() {
            self.whole.push(result);
        } else {
            self.shortfalls.push(result);
        }
    }
}

impl Shortfall {
    pub(super) fn unanswered(public: &EpochPublic) -> Self {
        Self {
            share: public.into(),
            threshold: public.committee.threshold().as_usize(),
            proven: Vec::new(),
            failed: public.committee.indices().map(|node| (node, Loss::Unanswered)).collect(),
        }
    }

    pub(super) fn set(&mut self, node: NodeIndex, loss: Option<Loss>) {
        if let Some(loss) = loss {
            self.failed.insert(node, loss);
        } else {
            // A later proof clears an earlier failure.
            self.failed.remove(&node);
            self.proven.push(node);
            self.proven.sort();
        }
    }

    pub(super) fn while_moving(mut self) -> Self {
        let missing = self.failed.values_mut().filter(|loss| **loss == Loss::Missing);
        missing.for_each(|loss| *loss = Loss::Moving);
        self
    }
}
