//! A rolling upgrade from the last release, in the manual's order: nodes, coordinators, and then the rest.

use super::Model;
use crate::step::{Decision, Host, Step};

impl Model {
    pub(super) fn begin_outdated(&mut self) {
        let others = [Host::Coordinator, Host::Clients].into_iter();
        let operators = (0..self.operators.len()).map(Host::Operator);
        self.outdated = self.nodes.iter().map(Host::Node).chain(others).chain(operators).collect();
        self.is_earlier_release = true;
    }

    pub(super) fn can_upgrade(&self, host: Host) -> bool {
        let rank = |host: &Host| match host {
            Host::Node(_) => 0,
            Host::Coordinator | Host::SecondCoordinator => 1,
            Host::Operator(_) | Host::Clients => 2,
        };
        self.outdated.contains(&host)
            && self.outdated.iter().all(|other| rank(other) >= rank(&host))
    }

    pub(super) fn upgrade(&mut self, host: Host) {
        if self.outdated.remove(&host) {
            self.is_earlier_release = !self.outdated.is_empty();
        }
    }

    /// Returns whether a step can come before the last upgrade. Recoveries and renewals need one
    /// release for all signers, and the reports of the last release have known faults.
    pub(super) fn fits_upgrade(&self, step: Step) -> bool {
        use Decision::{Drain, GiveMandate, RemoveNode, Repair, ReplaceNode, StartBackups};
        use Step::*;
        let has_destroyed = self.living().count() < self.births().len();
        let coordinators = [Host::Coordinator, Host::SecondCoordinator];
        let lists_destroyed_key = coordinators.iter().any(|host| self.outdated.contains(host))
            && self.rosters > 0
            && self.keys.values().any(|key| self.is_past(key.deletion));
        match step {
            // Once a node has joined, its coordinator lists a destroyed key as one that has to move.
            Inbox(decision) | File(decision) | Unsubmitted(decision) | Withdrawn(decision)
                if lists_destroyed_key
                    && matches!(decision, Repair | Drain(..) | ReplaceNode(_) | RemoveNode(_)) =>
            {
                false
            }
            // Its nodes list a mandate that is given again as waiting, although it acts immediately.
            Inbox(again @ GiveMandate(_)) | File(again @ GiveMandate(_))
                if !self.cooling.is_empty() && !self.must_wait(again) =>
            {
                false
            }
            // Its coordinator reports a destroyed version as missing from a backup that began later.
            Inbox(StartBackups) | File(StartBackups) | Plan(StartBackups) if has_destroyed => false,
            // Its plans fail once a schedule was removed, and each removes one for a single version.
            Plan(Decision::EndRotation(_)) => false,
            Plan(_) if self.has_ended_schedule || !self.due_schedules().is_empty() => false,
            // Its command forgets a generated RSA key if a connection ends during the cooling-off.
            Inbox(decision)
                if self.is_dealt(decision)
                    && self.must_wait(decision)
                    && self.outdated.iter().any(|host| matches!(host, Host::Operator(_))) =>
            {
                false
            }
            // It rotates a key that is scheduled for deletion.
            Forbidden(Decision::Rotate(name)) if self.keys.contains_key(&name) => false,
            Inbox(decision)
            | File(decision)
            | Holder(decision)
            | Unsubmitted(decision)
            | Withdrawn(decision)
            | Forbidden(decision)
            | Overreach(decision)
            | Alone(decision)
            | Plan(decision) => !matches!(decision, Decision::RenewNode(_)),
            Upgrade(_) | With(_) | Veto(_) | Stop(_) | Start(_) | Wait | Month | Fetch
            | RestartCoordinator | RestartNodes | StopCoordinator | StartCoordinator | Late(_) => {
                true
            }
            _ => false,
        }
    }

    /// Returns whether new orders keep a version's allowed absences. The last release ends them.
    pub(super) fn keeps_absences(&self) -> bool {
        let author = self.operators.iter().position(|operator| *operator == self.signers(None)[0]);
        author.is_none_or(|seat| !self.outdated.contains(&Host::Operator(seat)))
    }
}
