//! The owner's own nodes, and the rosters and committees in which no key can be used without them.
//!
//! With `o` own and `p` outside members, neither side has a key alone exactly if `max(o, p) < t`. So
//! the outside nodes are at most the `t − 1` liars that every other rule already allows for. The rule
//! is our own, and needs no new cryptography.

use crate::{
    cluster::roster::{Cluster, NodeEntry, Roster},
    committees::{
        coalition::Ownership,
        committee::{Committee, Member},
    },
    ids::NodeIndex,
};
use quorate_crypto::{MAX_COMMITTEE, PublicKey};
use std::collections::BTreeSet;
use thiserror::Error;

/// The fewest own nodes. After a start, one confirms that another's disk is current.
pub const FEWEST_OWN: usize = 2;

/// The way in which a roster or a committee breaks the owner's rule.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum OwnerError {
    /// The committee's threshold is below the rule's.
    #[error("the owner's rule demands a threshold of at least {least}, got {got}")]
    Threshold {
        /// The rule's threshold.
        least: u16,
        /// The committee's.
        got: u16,
    },
    /// The outside members could use the key.
    #[error("the owner's rule forbids {0} shares at outside nodes, which could use the key alone")]
    Outside(usize),
    /// The own members could use the key.
    #[error("the owner's rule forbids {0} shares at own nodes, which could use the key alone")]
    Site(usize),
    /// The outside nodes would have had enough seats of a hybrid version.
    #[error(
        "the owner's rule forbids that outside nodes have ever had {0} seats of a hybrid version; \
         rotate the key instead"
    )]
    Seats(usize),
    /// The roster has too many outside nodes.
    #[error("the owner's rule allows {most} outside nodes in the roster, got {got}")]
    Roster {
        /// One less than the rule's threshold.
        most: usize,
        /// The roster's outside nodes.
        got: usize,
    },
    /// The roster has too few own nodes.
    #[error("the owner's rule needs {FEWEST_OWN} own nodes in the roster, got {0}")]
    FewOwn(usize),
    /// A recovery would give an own node's place to another provider.
    #[error(
        "the owner's rule has node {0} as an own node, and its successor has another provider; \
         prepare it on a machine of the owner's, with --provider {1:?}"
    )]
    Successor(NodeIndex, String),
}

/// The identities that belong to a cluster's owner, and the least threshold of its keys.
///
/// A node that takes another's place, with the same index and provider, is the same node under a new
/// identity. Its roster has had the signatures and the wait that a change of the rule needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnNodes {
    identities: BTreeSet<PublicKey>,
    threshold: u16,
}

impl OwnNodes {
    /// Takes the named identities, with their successors and predecessors in a chain of rosters.
    #[must_use]
    pub fn new(cluster: &Cluster, named: &[PublicKey], threshold: u16) -> Self {
        let mut own = Self { identities: named.iter().copied().collect(), threshold };
        let changes = || cluster.rosters().windows(2).map(|pair| (&pair[0].0, &pair[1].0));
        changes().for_each(|(before, after)| own.follow(before, after));
        changes().rev().for_each(|(before, after)| own.follow(after, before));
        own
    }

    /// Adds the identities that take own nodes' places from one roster to another.
    pub fn follow(&mut self, from: &Roster, to: &Roster) {
        let own = from.nodes.iter().filter(|node| self.contains(&node.identity));
        let successors = own.filter_map(|old| {
            let new = to.node(old.index).filter(|new| new.identity != old.identity)?;
            let is_successor = new.provider.firm() == old.provider.firm()
                && from.node_by_identity(&new.identity).is_none()
                && to.node_by_identity(&old.identity).is_none();
            is_successor.then_some(new.identity)
        });
        let successors: Vec<PublicKey> = successors.collect();
        self.identities.extend(successors);
    }

    /// Returns whether an identity is, or was, an own node's.
    #[must_use]
    pub fn contains(&self, identity: &PublicKey) -> bool {
        self.identities.contains(identity)
    }

    /// Returns the least threshold of a key. A roster has fewer outside nodes than that.
    #[must_use]
    pub fn threshold(&self) -> u16 {
        self.threshold
    }

    /// Returns a roster's own nodes.
    #[must_use]
    pub fn own(&self, roster: &Roster) -> Vec<NodeIndex> {
        roster.nodes.iter().filter(|n| self.contains(&n.identity)).map(|n| n.index).collect()
    }

    /// Returns a roster's other nodes.
    #[must_use]
    pub fn outside(&self, roster: &Roster) -> Vec<NodeIndex> {
        roster.nodes.iter().filter(|n| !self.contains(&n.identity)).map(|n| n.index).collect()
    }

    /// Returns the number of own nodes that must obey a withdrawal, so that the others and all outside
    /// nodes together are too few to use any key under the rule.
    #[must_use]
    pub fn blocking(&self, roster: &Roster) -> usize {
        let needed = (roster.nodes.len() + 1).saturating_sub(self.threshold.into());
        needed.min(self.own(roster).len())
    }

    /// Returns whether outside nodes alone cannot use what a committee holds.
    #[must_use]
    pub fn are_needed_by(&self, committee: &Committee) -> bool {
        self.outside_shares(committee) < committee.threshold().as_usize()
    }

    /// Checks the committee of a new key version.
    ///
    /// # Errors
    /// [`OwnerError`].
    pub fn check(&self, committee: &Committee) -> Result<(), OwnerError> {
        let (t, own) = (committee.threshold(), self.own_shares(committee));
        if t.get() < self.threshold {
            Err(OwnerError::Threshold { least: self.threshold, got: t.get() })
        } else if committee.size() - own >= t.as_usize() {
            Err(OwnerError::Outside(committee.size() - own))
        } else if !self.are_needed_by(committee) {
            Err(OwnerError::Seats(self.outside_shares(committee)))
        } else if own >= t.as_usize() {
            Err(OwnerError::Site(own))
        } else {
            Ok(())
        }
    }

    /// Checks a version's next committee. A version from before the rule must still be refreshed and
    /// repaired, so it may move wherever neither side gains.
    ///
    /// # Errors
    /// As [`Self::check`].
    pub fn check_move(&self, before: &Committee, next: &Committee) -> Result<(), OwnerError> {
        let is_no_worse = next.threshold().get() >= before.threshold().get()
            && self.outside_shares(next) <= self.outside_shares(before)
            && self.own_shares(next) <= self.own_shares(before);
        if is_no_worse { Ok(()) } else { self.check(next) }
    }

    /// Checks a roster. Nodes believe what a threshold of any peers says, so the outside nodes of the
    /// whole roster count, and not only those of one committee.
    ///
    /// # Errors
    /// [`OwnerError::Roster`], [`OwnerError::FewOwn`].
    pub fn check_roster(&self, roster: &Roster) -> Result<(), OwnerError> {
        let (own, most) = (self.own(roster).len(), usize::from(self.threshold).saturating_sub(1));
        match roster.nodes.len() - own {
            got if got > most => Err(OwnerError::Roster { most, got }),
            _ if own < FEWEST_OWN => Err(OwnerError::FewOwn(own)),
            _ => Ok(()),
        }
    }

    /// Checks the next roster, whose successors must be known here. One that has crossed with the rule
    /// may still change in every way that makes it no worse.
    ///
    /// # Errors
    /// As [`Self::check_roster`].
    pub fn check_change(&self, before: &Roster, next: &Roster) -> Result<(), OwnerError> {
        let is_no_worse = self.outside(next).len() <= self.outside(before).len()
            && self.own(next).len() >= self.own(before).len();
        if is_no_worse { Ok(()) } else { self.check_roster(next) }
    }

    /// Checks the roster of a recovery, whose successors must be known here.
    ///
    /// # Errors
    /// [`OwnerError::Successor`]; as [`Self::check_roster`].
    pub fn check_recovery(&self, before: &Roster, next: &Roster) -> Result<(), OwnerError> {
        let has_left = |old: &&NodeEntry| {
            self.contains(&old.identity)
                && next.node(old.index).is_some_and(|new| !self.contains(&new.identity))
        };
        match before.nodes.iter().find(has_left) {
            Some(old) => Err(OwnerError::Successor(old.index, old.provider.to_string())),
            None => self.check_roster(next),
        }
    }

    /// Returns whether a committee is fragile, and only by jurisdictions without an outside member.
    #[must_use]
    pub fn is_site_fragile(&self, roster: &Roster, committee: &Committee) -> bool {
        let (owners, own) = (Ownership::from_roster(roster, committee), self.own(roster));
        let mut fragile = owners.fragile().peekable();
        fragile.peek().is_some()
            && fragile.all(|holding| holding.nodes.iter().all(|node| own.contains(node)))
    }

    /// Returns the committee under the rule whose shape is nearest to `threshold` of `size`, with a
    /// node to spare if there is such a one. It has as many of the `preferred` nodes as it can.
    #[must_use]
    pub fn nearest(
        &self,
        roster: &Roster,
        (threshold, size): (usize, usize),
        preferred: &[NodeIndex],
    ) -> Option<Committee> {
        let own = self.own(roster).len();
        let outside = roster.nodes.len() - own;
        let shapes = (usize::from(self.threshold).max(2)..=roster.nodes.len()).flat_map(|t| {
            let most = own.min(t - 1) + outside.min(t - 1);
            (t..=most.min(MAX_COMMITTEE)).map(move |n| (t, n))
        });
        let (t, n) =
            shapes.min_by_key(|(t, n)| (t == n, t.abs_diff(threshold) + n.abs_diff(size)))?;
        let mut nodes: Vec<&NodeEntry> = roster.nodes.iter().collect();
        nodes.sort_by_key(|node| !preferred.contains(&node.index));
        let mut taken = [0, 0];
        nodes.retain(|node| {
            let side = &mut taken[usize::from(self.contains(&node.identity))];
            *side += 1;
            *side < t
        });
        let members = nodes.iter().take(n).map(|n| Member { index: n.index, identity: n.identity });
        Committee::new(members.collect(), u16::try_from(t).ok()?).ok()
    }

    fn own_shares(&self, committee: &Committee) -> usize {
        committee.members().iter().filter(|member| self.contains(&member.identity)).count()
    }

    /// The secrets of a hybrid version's seats are never renewed, so former holders count too.
    fn outside_shares(&self, committee: &Committee) -> usize {
        let Some(seating) = committee.seating() else {
            return committee.size() - self.own_shares(committee);
        };
        let outside = seating.holders().iter().filter(|h| !self.contains(&h.member.identity));
        outside.map(|holder| holder.seat).collect::<BTreeSet<_>>().len()
    }
}
