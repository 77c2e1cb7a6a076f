//! Counts the nodes that hold a share and can serve it now. Every guard and report counts here.
//!
//! Not a stable interface.
//!
//! A count joins two facts about each member: the [`Evidence`] of its share, and the [`Obstacle`]
//! that keeps its node from serving. Either alone misleads: a node in quarantine still proves its
//! shares, and a healthy replacement has none.

use crate::share_audit::{Loss, Shortfall};
use quorate_rpc::reason::Symptom;
use std::collections::BTreeMap;

/// The members of one epoch, by what they contribute to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holders {
    threshold: usize,
    members: Vec<(u32, Standing)>,
}

/// What is known about one member's share of an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Evidence {
    /// The member proves the share, or reports it active.
    Held,
    /// The member is silent, or its share is not in service.
    Unknown,
    /// The member answers that it has no such share.
    Absent,
    /// The member's identity has left the roster, to which it cannot return.
    Departed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    Serves,
    MayHold(Option<Obstacle>),
    Gone,
}

impl Holders {
    /// Judges each member by its evidence and its node's obstacle.
    pub fn new(
        threshold: usize,
        members: impl IntoIterator<Item = (u32, Evidence)>,
        obstacles: &Obstacles,
    ) -> Self {
        let standing = |node, evidence| match (evidence, obstacles.get(node)) {
            (Evidence::Held, None) => Standing::Serves,
            (Evidence::Departed, _) | (Evidence::Absent, None) => Standing::Gone,
            // Even a denial proves no loss here: a node in quarantine may run on an old copy of a
            // disk that has the share.
            (_, obstacle) => Standing::MayHold(obstacle),
        };
        let members = members.into_iter().map(|(node, evidence)| (node, standing(node, evidence)));
        Self { threshold, members: members.collect() }
    }

    /// Counts by an entry in the list of keys. A list cannot tell a loss from silence.
    #[must_use]
    pub fn from_list(
        threshold: u32,
        committee: &[u32],
        serving: &[u32],
        obstacles: &Obstacles,
    ) -> Self {
        // Only members hold shares of this epoch, whatever another node reports.
        let evidence =
            |node| if serving.contains(node) { Evidence::Held } else { Evidence::Unknown };
        let members = committee.iter().map(|node| (*node, evidence(node)));
        Self::new(threshold as usize, members, obstacles)
    }

    /// Counts by the proofs of an audit.
    #[must_use]
    pub fn from_proofs(result: &Shortfall, obstacles: &Obstacles) -> Self {
        let proven = result.proven.iter().map(|node| (node, Evidence::Held));
        let failed = result.failed.iter().map(|(node, loss)| match loss {
            Loss::Departed => (node, Evidence::Departed),
            Loss::Missing | Loss::Wrong | Loss::Deleted => (node, Evidence::Absent),
            // A node with a damaged disk has its shares for as long as it runs.
            Loss::Damaged | Loss::Unanswered | Loss::Moving => (node, Evidence::Unknown),
        });
        let members = proven.chain(failed).map(|(node, evidence)| (node.get().into(), evidence));
        Self::new(result.threshold, members, obstacles)
    }

    /// Returns the count after the loss of the nodes for which `leaves` holds.
    #[must_use]
    pub fn without(mut self, leaves: impl Fn(u32) -> bool) -> Self {
        let leaving = self.members.iter_mut().filter(|(node, _)| leaves(*node));
        leaving.for_each(|(_, standing)| *standing = Standing::Gone);
        self
    }

    /// Returns the members that hold a share and can serve it now.
    pub fn serving(&self) -> impl Iterator<Item = u32> + '_ {
        self.members.iter().filter(|(_, s)| *s == Standing::Serves).map(|(node, _)| *node)
    }

    /// Returns the other members.
    pub fn missing(&self) -> impl Iterator<Item = u32> + '_ {
        self.members.iter().filter(|(_, s)| *s != Standing::Serves).map(|(node, _)| *node)
    }

    /// Returns the number of nodes that may still fail; negative if the key is out of reach.
    #[must_use]
    pub fn spare(&self) -> i64 {
        let signed = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        signed(self.serving().count()) - signed(self.threshold)
    }

    /// Returns the largest number of shares that can exist at members in the roster.
    #[must_use]
    pub fn possible(&self) -> usize {
        self.members.iter().filter(|(_, standing)| *standing != Standing::Gone).count()
    }

    /// Returns whether fewer than `t` shares can exist.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.possible() < self.threshold
    }

    /// Returns whether `t` members could serve again, which those in quarantine for good never do.
    #[must_use]
    pub fn may_return(&self) -> bool {
        let barred = Standing::MayHold(Some(Obstacle::Barred));
        let barred = self.members.iter().filter(|(_, standing)| *standing == barred).count();
        self.possible() - barred >= self.threshold
    }

    /// Returns whether no member answers. Only members know that a key was created, so a list then
    /// shows it as pending.
    #[must_use]
    pub fn is_unheard(&self) -> bool {
        let silent = Standing::MayHold(Some(Obstacle::Silent));
        !self.members.is_empty() && self.members.iter().all(|(_, standing)| *standing == silent)
    }
}

/// The reason for which a node serves none of its shares now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Obstacle {
    /// The node does not answer.
    Silent,
    /// The node has started, and waits for its peers' sightings.
    Waiting,
    /// The node's identity has two histories, which is permanent.
    Barred,
    /// The node refuses requests by their time.
    WrongClock,
    /// The node cannot log a use.
    FullDisk,
    /// The node is draining, has failed, or was removed.
    Stopping,
}

impl Obstacle {
    /// Interprets the fields of a node's status.
    #[must_use]
    pub fn from_status(
        reachable: bool,
        state: &str,
        quarantine: &str,
        detail: &str,
    ) -> Option<Self> {
        Some(match (reachable, state, quarantine) {
            (false, ..) => Self::Silent,
            // The node may not know of the alarm yet, and stops serving as soon as it does.
            (_, _, "rolled_back" | "cloned") => Self::Barred,
            (_, "quarantined", _) => Self::Waiting,
            (_, "wrong clock", _) => Self::WrongClock,
            (_, "serving", _) if Symptom::WrongClock.is_in(detail) => Self::WrongClock,
            (_, "serving", _) if Symptom::FullDisk.is_in(detail) => Self::FullDisk,
            (_, "serving", _) => return None,
            _ => Self::Stopping,
        })
    }

    /// Returns the words that follow the node's name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Silent => "does not answer",
            Self::Waiting => "is in quarantine until its peers confirm its disk",
            Self::Barred => "is in quarantine for good",
            Self::WrongClock => "has a wrong clock",
            Self::FullDisk => "has a full disk",
            Self::Stopping => "is stopping",
        }
    }
}

/// The obstacles of a cluster's nodes, by index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Obstacles(BTreeMap<u32, Obstacle>);

impl Obstacles {
    /// No obstacle, for a caller that knows nothing about the nodes.
    pub const NONE: Self = Self(BTreeMap::new());

    /// Returns the obstacle of a node, if it has one.
    #[must_use]
    pub fn get(&self, node: u32) -> Option<Obstacle> {
        self.0.get(&node).copied()
    }

    /// Returns the nodes that do not answer.
    pub fn silent(&self) -> impl Iterator<Item = u32> + '_ {
        self.0.iter().filter(|(_, obstacle)| **obstacle == Obstacle::Silent).map(|(node, _)| *node)
    }
}

impl FromIterator<(u32, Obstacle)> for Obstacles {
    fn from_iter<I: IntoIterator<Item = (u32, Obstacle)>>(nodes: I) -> Self {
        Self(nodes.into_iter().collect())
    }
}

/// The phrase in the status of a node whose clock is far from the others'.
pub const WRONG_CLOCK_DETAIL: &str = Symptom::WrongClock.phrase();

/// The phrase in the status of a node that an overdue schedule waits for. It names no key, because
/// every client may read the status.
pub const OVERDUE_DETAIL: &str = Symptom::Overdue.phrase();

#[cfg(test)]
mod tests {
    use super::{Evidence::*, *};

    fn two_of(evidence: [Evidence; 3], obstacles: &[(u32, Obstacle)]) -> Holders {
        Holders::new(2, (1..).zip(evidence), &obstacles.iter().copied().collect())
    }

    #[test]
    fn only_unhindered_holders_count() {
        assert_eq!(two_of([Held; 3], &[]).spare(), 1);
        assert_eq!(two_of([Held; 3], &[]).without(|node| node < 3).spare(), -1);
        let waiting = two_of([Held, Held, Absent], &[(1, Obstacle::Waiting)]);
        assert_eq!(waiting.serving().collect::<Vec<_>>(), [2]);
        assert!(waiting.may_return());
    }

    #[test]
    fn silence_and_quarantine_prove_no_loss() {
        assert!(two_of([Held, Absent, Departed], &[(3, Obstacle::Barred)]).is_lost());
        assert!(!two_of([Held, Unknown, Departed], &[]).is_lost());
        let old_copy = two_of([Held, Absent, Departed], &[(2, Obstacle::Barred)]);
        assert!(!old_copy.is_lost() && !old_copy.may_return());
    }

    #[test]
    fn serving_state_can_hide_an_obstacle() {
        let serving =
            |quarantine, detail| Obstacle::from_status(true, "serving", quarantine, detail);
        assert_eq!(serving("", "the disk is too full for new keys; make room"), None);
        assert_eq!(serving("cloned", ""), Some(Obstacle::Barred));
        let full = "the disk is full: no use without its audit entry; make room";
        assert_eq!(serving("", full), Some(Obstacle::FullDisk));
        assert_eq!(serving("", WRONG_CLOCK_DETAIL), Some(Obstacle::WrongClock));
    }
}
