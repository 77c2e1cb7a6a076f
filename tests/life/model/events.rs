//! What time and recoveries do.

use super::{Hours, MONTH, Model, WAIT, Waiting};
use crate::step::{Course, Decision, Name, Node, Scope, Step, Target};

impl Model {
    /// Takes a step without a cluster. Where a cluster has a choice, this takes one of its outcomes.
    pub(crate) fn foresee(&mut self, step: Step) {
        match step {
            Step::Inbox(decision) | Step::File(decision) => self.decide(decision, false),
            Step::Plan(_) => {
                self.revise(step);
                self.foresee_apply(Course::Smooth);
            }
            Step::Rewrite
            | Step::ExportFile
            | Step::Edit(_)
            | Step::Omit(_)
            | Step::Revert(_)
            | Step::MakeAuthoritative => self.revise(step),
            Step::Apply(course) => self.foresee_apply(course),
            Step::Check
            | Step::Doctor
            | Step::Forbidden(_)
            | Step::Overreach(_)
            | Step::Alone(_) => {}
            Step::MistypeBackups => {
                self.enact(Decision::StartBackups);
                self.is_backup_mistyped = true;
            }
            Step::Erase(node) => self.unerased = self.unerased.without(node),
            Step::Holder(decision) => self.decide(decision, true),
            Step::Unsubmitted(decision) => self.leave_unsubmitted(decision),
            Step::Withdrawn(_) | Step::RestartCoordinator => {}
            Step::Veto(decision) => self.waiting.retain(|waiting| waiting.decision != decision),
            Step::Stop(node) => self.away = self.away.with(node),
            Step::Start(node) => {
                self.away = self.away.without(node);
                self.complete(node);
            }
            Step::Wait => self.pass(WAIT).into_iter().for_each(|due| self.apply(due)),
            Step::Month => {
                self.foresee(Step::Wait);
                self.pass(MONTH);
                for name in self.due_schedules() {
                    if self.must_rotate(name) {
                        self.add_version(name, self.keys[&name].newest().committee);
                    }
                    self.key_mut(name).rotation = None;
                }
            }
            Step::Fetch => self.fetch(),
            Step::Rescue(_) => self.recover(),
            Step::Restore(_) => self.restore(),
        }
    }

    /// Lets at least a cooling-off time pass. Returns the decisions that are then due.
    pub(crate) fn pass(&mut self, time: Hours) -> Vec<Waiting> {
        self.now += time;
        self.expire();
        // Coordinators submit the orders before an operator submits a roster.
        self.waiting.sort_by_key(|waiting| waiting.decision.is_roster());
        std::mem::take(&mut self.waiting)
    }

    /// Under the refresh rule, gives a running node its shares of the versions that were created without
    /// it. What holds that up now may end at any time, so then the model stops knowing.
    pub(super) fn complete(&mut self, node: Node) {
        if !self.has_refresh_rule {
            return;
        }
        let before = self.clone();
        for key in self.keys.values_mut() {
            let can_move = key.export.is_none() && key.deletion.is_none();
            for version in key.versions.iter_mut().filter(|v| v.absentee == Some(node)) {
                let nodes = version.committee.nodes;
                if can_move && nodes.is_within(before.running()) && !before.halts(nodes) {
                    version.holders = nodes;
                } else {
                    version.absentee = None;
                }
            }
        }
    }

    fn expire(&mut self) {
        self.freezes.retain(|_, lone| lone.is_none_or(|freeze| self.now < freeze.until));
        for key in self.keys.values_mut() {
            key.export.take_if(|end| *end <= self.now);
        }
    }

    pub(crate) fn due_schedules(&self) -> Vec<Name> {
        let due = self.keys.iter().filter(|(_, key)| key.rotation.is_some_and(|r| !r.is_yearly));
        due.map(|(name, _)| *name).collect()
    }

    /// Returns whether nothing keeps a due schedule from creating its version.
    pub(crate) fn must_rotate(&self, name: Name) -> bool {
        let key = &self.keys[&name];
        let committee = key.newest().committee;
        key.rotation.is_some_and(|r| !r.is_disturbed && r.committee == committee)
            && key.deletion.is_none()
            && self.can_create(key.scheme, committee)
    }

    pub(crate) fn fetch(&mut self) {
        self.copy = None;
        self.copy = Some(Box::new(self.clone()));
    }

    /// Goes back to the last copy of the backup: what is newer is lost.
    pub(crate) fn restore(&mut self) {
        let copy = self.copy.take().expect("a restore has a copy");
        let (files, unborn) = (self.files.clone(), &self.unborn | &copy.unborn);
        *self = Self { now: self.now, births: self.births, files, unborn, ..*copy };
        for version in self.keys.values_mut().flat_map(|key| &mut key.versions) {
            let lowest = version
                .alternatives
                .iter()
                .map(|c| c.threshold)
                .fold(version.committee.threshold, usize::min);
            version.alternatives.extend(version.former.iter().filter(|c| c.threshold > lowest));
        }
        self.expire();
        self.recover();
    }

    /// Keys, grants and rules come back on new nodes. What waited or named the old nodes ends.
    pub(crate) fn recover(&mut self) {
        (self.mandate, self.backups, self.copy) = (None, None, None);
        self.has_reader = false;
        self.waiting.clear();
        self.has_had_mandate = false;
        (self.away, self.suspects, self.unerased, self.is_backup_mistyped) = Default::default();
        self.keys.retain(|_, key| key.deletion.is_none_or(|date| self.now < date));
        // What was decided about a key ends with it, and its name is free.
        self.freezes.retain(
            |target, _| !matches!(target, Target::Key(name) if !self.keys.contains_key(name)),
        );
        self.cooling.retain(|name| name.is_none_or(|name| self.keys.contains_key(&name)));
        for key in self.keys.values_mut() {
            key.is_disabled |= key.deletion.take().is_some();
            key.has_former_schedule |= key.rotation.is_some();
            (key.export, key.rotation, key.has_refreshes) = (None, None, false);
            (key.is_overruled, key.may_skip_numbers) = (true, true);
            if let Some(date) = key.versions[0].deletion.as_mut().filter(|date| self.now < **date) {
                *date = self.now + super::WEEK;
            }
        }
        self.reshare(|_, version| Some(version.committee));
        self.release_leavers();
    }

    /// After a recovery, a removal that was not in effect counts whole. That would end the leaver's
    /// need for approvals, so those keys stay disabled until operators enable them.
    pub(crate) fn release_leavers(&mut self) {
        for key in self.keys.values_mut() {
            key.is_disabled |= self.bound != self.members && key.approvals.contains(&Scope::Group);
        }
        self.bound = self.members.clone();
    }
}
