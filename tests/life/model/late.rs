//! Orders that come late: files that were put aside, and orders that others overtake or that fall due
//! during an outage.

use super::{Hours, Model, Operator, Subject, Version, WAIT, WEEK, Waiting};
use crate::step::{
    Decision::{self, *},
    Duty, Name, Nodes, Step, Target,
};

/// The checks let some hours pass that the model does not count.
const CERTAINLY_FRESH: Hours = WEEK - 48;

/// A signed file that nobody has submitted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shelved {
    decision: Decision,
    since: Hours,
    signers: [Operator; 2],
    /// Another order about its subject has taken effect, or a recovery.
    is_stale: bool,
    has_old_roster: bool,
}

impl Model {
    /// The model follows files about grants, the group and a key's state, unless they have a date.
    pub(super) fn shelve(&mut self, decision: Decision) {
        self.shelved.retain(|file| file.decision != decision);
        let is_followed =
            matches!(
                self.subjects(decision)[..],
                [Subject::Grants(_) | Subject::State(_) | Subject::Group]
            ) && !matches!(decision, Delete(_) | DeleteVersion(_) | CancelDeletion(_));
        if is_followed && decision.key() != Some(Name::Shop) && self.rivals(decision).is_empty() {
            let (since, signers) = (self.now, self.signers(Some(decision)));
            self.shelved.push(Shelved {
                decision,
                since,
                signers,
                is_stale: false,
                has_old_roster: false,
            });
        }
    }

    pub(crate) fn shelved(&self) -> impl Iterator<Item = Decision> {
        self.shelved.iter().map(|file| file.decision)
    }

    /// Returns whether the nodes take a file now; `None` if the model does not know.
    pub(crate) fn takes_late(&self, decision: Decision) -> Option<bool> {
        let file = self.shelved.iter().find(|file| file.decision == decision)?;
        if file.is_stale || file.since + WEEK < self.now {
            return Some(false);
        }
        if file.has_old_roster {
            // A withdrawal outlives a roster while its signers are operators.
            if self.withdrawn(decision).is_none() || !self.is_quorum(&file.signers) {
                return Some(false);
            }
            // Of an order that also gives, only a part acts.
            if matches!(decision, Grant(..)) || self.must_wait(decision) {
                return None;
            }
        }
        let is_calm = self.rivals(decision).is_empty()
            && !self.waiting.iter().any(|waiting| waiting.decision.is_roster());
        let is_fresh = self.now < file.since + CERTAINLY_FRESH;
        (is_calm && is_fresh && self.is_possible(Step::File(decision))).then_some(true)
    }

    pub(super) fn submit_late(&mut self, decision: Decision) {
        if self.takes_late(decision) == Some(true) {
            self.decide(decision, false);
        }
        self.unshelve(decision);
    }

    pub(crate) fn unshelve(&mut self, decision: Decision) {
        self.shelved.retain(|file| file.decision != decision);
    }

    /// A decision in effect outdates files. One that waits may do so, by the part of it that restricts.
    pub(super) fn outdate_files(&mut self, by: Decision, is_in_effect: bool) {
        let (subjects, mut files) = (self.subjects(by), std::mem::take(&mut self.shelved));
        files.retain_mut(|file| {
            let is_rival = self.subjects(file.decision).iter().any(|s| subjects.contains(s));
            file.is_stale |= is_in_effect && is_rival;
            file.has_old_roster |= is_in_effect && by.is_roster();
            file.is_stale || !is_rival
        });
        self.shelved = files;
    }

    /// A plan can have further orders than its decisions.
    pub(super) fn forget_fresh_files(&mut self) {
        self.shelved.retain(|file| file.is_stale);
    }

    /// A recovery has a new roster, and may have obeyed each withdrawal already.
    pub(super) fn outdate_all_files(&mut self) {
        self.shelved.retain(|file| matches!(file.decision, Join(_) | Enable(_) | Alias(_)));
        self.shelved.iter_mut().for_each(|file| file.is_stale = true);
    }

    /// Returns whether a decision takes effect at once, and so ends all that waits about its subject.
    pub(super) fn overtakes(&self, decision: Decision) -> bool {
        let ends = |rival: &Decision| match (decision, rival) {
            (Disable(_) | Enable(_) | Delete(_), Alias(_)) | (Refresh(_), Move(..)) => true,
            // A joiner is under the group's approval rules while it waits.
            (Leave(_), Join(_)) => !self.has_had_approvals,
            _ => false,
        };
        let rivals = self.rivals(decision);
        !rivals.is_empty() && rivals.iter().all(ends) && !self.must_wait(decision)
    }

    /// Puts into effect a change of the group that no longer gives anything, and returns it.
    pub(crate) fn release_group_order(&mut self) -> Option<Decision> {
        let is_free =
            |w: &Waiting| matches!(w.decision, Join(_) | Leave(_)) && !self.must_wait(w.decision);
        let due = self.waiting.remove(self.waiting.iter().position(is_free)?);
        self.apply(due);
        Some(due.decision)
    }

    /// Returns whether only offline nodes and what people can end keep the one waiting order from
    /// being carried out.
    pub(super) fn can_become_overdue(&self) -> bool {
        let mut online = self.clone();
        let is_stuck = self.waiting.len() == 1
            && self.renewal.is_none()
            && self.stuck().is_some_and(|decision| !decision.is_roster());
        if !is_stuck {
            return false;
        }
        online.let_order_fall_due();
        let has_own_wait = self.away.iter().any(|node| online.start(node));
        online.clear_the_way();
        !has_own_wait && online.stuck().is_none()
    }

    /// Returns a step that ends a halt, or a freeze or deletion of a key whose order cannot be carried out.
    pub(crate) fn next_clearance(&self) -> Option<Step> {
        let subjects = self.subjects(self.stuck()?);
        let mut steps = Vec::from_iter(
            self.halted().iter().map(|node| Step::Inbox(Thaw(Target::Dealings(node)))),
        );
        for (name, key) in
            self.keys.iter().filter(|(name, _)| subjects.contains(&Subject::Shares(**name)))
        {
            steps.extend(key.frozen_at.iter().map(|node| Step::Admin(node, Duty::Thaw(*name))));
            steps.push(Step::Inbox(CancelDeletion(*name)));
        }
        steps.into_iter().find(|step| self.is_possible(*step))
    }

    /// Returns the keys that the due order cannot move yet. A deletion stops no move, and a frozen
    /// node only counts as absent.
    pub(crate) fn unmoved_keys(&self) -> Vec<Name> {
        let mut done = self.clone();
        self.waiting.iter().for_each(|due| done.apply(*due));
        let unmoved = self.keys.iter().filter(|(name, key)| {
            key.versions.iter().zip(&done.keys[*name].versions).all(|(old, new)| {
                let nodes = new.committee.nodes;
                let present = nodes.minus(self.away).minus(key.frozen_at).count();
                old.moves() == new.moves()
                    || self.halts(nodes)
                    || present + new.absences < nodes.count()
            })
        });
        unmoved.map(|(name, _)| *name).collect()
    }

    fn clear_the_way(&mut self) {
        while let Some(step) = self.next_clearance() {
            self.foresee(step);
        }
    }

    /// An order that allows an absence may have done without the nodes that have returned.
    pub(super) fn become_overdue(&mut self) {
        let before = self.clone();
        self.let_order_fall_due();
        before.away.iter().for_each(|node| _ = self.start(node));
        self.clear_the_way();
        self.foresee(Step::Wait);
        self.doubt_absent_holders(&before);
    }

    pub(crate) fn let_order_fall_due(&mut self) {
        self.now += WAIT;
        self.expire();
    }

    /// Forgets that the nodes which were offline or frozen `before` hold the versions that have moved since.
    pub(crate) fn doubt_absent_holders(&mut self, before: &Self) {
        let versions = self.keys.iter_mut().flat_map(|(name, key)| {
            let frozen = before.keys.get(name).map_or(Nodes::default(), |old| old.frozen_at);
            key.versions.iter_mut().map(move |version| (frozen, version))
        });
        for (frozen, version) in versions {
            let is_same =
                |old: &Version| (old.birth, old.moves()) == (version.birth, version.moves());
            if version.absences > 0 && !before.living().any(|(.., old)| is_same(old)) {
                version.holders = version.holders.minus(before.away).minus(frozen);
            }
        }
    }
}
