//! What each step does, and what time does.

use super::{Hours, Key, MONTH, Model, Version, WAIT, Waiting};
use crate::step::{
    Course, Decision, Extra, Host, Name, Node, Nodes, Phase, Source, Stage, Step, Victim,
};
use std::rc::Rc;

impl Model {
    /// Takes a step without a cluster, and then what coordinators do by themselves.
    pub(crate) fn simulate(&mut self, step: Step) {
        self.foresee(step);
        self.release_group_order();
        self.overdue_schedules().into_iter().for_each(|name| self.key_mut(name).end_schedule());
    }

    /// Takes a step. Where a cluster has a choice, this takes one of its outcomes.
    pub(crate) fn foresee(&mut self, step: Step) {
        match step {
            Step::Inbox(decision) | Step::File(decision) => self.decide(decision, false),
            Step::Together(one, other) => {
                self.decide(one, false);
                self.decide(other, false);
            }
            Step::Disturbed(decision, trouble) => self.decide_in_trouble(decision, trouble),
            Step::With(Extra::EarlierRelease) => self.begin_outdated(),
            Step::With(Extra::SecondCoordinator) => {
                self.has_second_coordinator = true;
                if !self.outdated.is_empty() {
                    self.outdated.insert(Host::SecondCoordinator);
                }
            }
            Step::With(Extra::Trials) => self.has_trials = true,
            Step::With(Extra::BareGroup) => self.has_bare_group = true,
            Step::With(Extra::ShortGrants) => self.has_short_grants = true,
            Step::Upgrade(host) => self.upgrade(host),
            Step::Late(decision) => self.submit_late(decision),
            Step::Overdue => self.become_overdue(),
            Step::With(Extra::Traffic) => self.has_traffic = true,
            Step::StopCoordinator | Step::StartCoordinator => {
                self.is_coordinator_away = step == Step::StopCoordinator;
            }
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
            Step::Erase(node) if self.successors().has(node) => {}
            Step::Erase(node) => self.unerased = self.unerased.without(node),
            Step::Holder(decision) => self.decide(decision, true),
            Step::Unsubmitted(decision) => self.leave_unsubmitted(decision),
            Step::Withdrawn(_) | Step::RestartCoordinator | Step::RestartNodes => {}
            Step::Veto(decision) => {
                self.note_late_nodes();
                self.waiting.retain(|waiting| waiting.decision != decision);
                self.renewal.take_if(|renewal| renewal.roster() == decision);
            }
            Step::Stop(node) => {
                self.away = self.away.with(node);
                let versions = self.keys.values_mut().flat_map(|key| &mut key.versions);
                for version in versions.filter(|version| version.is_refresh_overdue) {
                    version.holders = version.holders.without(node);
                }
                self.disturb_deletions();
            }
            Step::Start(node) => {
                if self.start(node) {
                    self.foresee(Step::Wait);
                }
            }
            Step::Wait => self.pass(WAIT).into_iter().for_each(|due| self.apply(due)),
            Step::Month => {
                self.foresee(Step::Wait);
                self.pass_month();
                self.awaited_by_rule().iter().for_each(|node| _ = self.start(node));
                self.finish_due_orders();
                for name in self.due_schedules() {
                    if self.awaits_members(name) {
                        let members = self.keys[&name].newest().committee.nodes;
                        members.and(self.away).iter().for_each(|node| _ = self.start(node));
                    }
                    if self.must_rotate(name) {
                        self.add_version(name, self.keys[&name].newest().committee);
                    }
                    self.key_mut(name).end_schedule();
                }
            }
            Step::Fetch => self.fetch(),
            Step::Rescue(_) => self.recover_from(Source::Disks(self.running())),
            Step::Restore(_) => self.recover_from(Source::Backup),
            Step::Renewal(stage) => self.take_stage(stage),
            Step::Recovery(phase) => self.take_phase(phase),
            Step::Kill(victim) => self.survive(victim),
            Step::Admin(node, duty) => self.administer(node, duty),
            Step::Stall(name) => self.stall(name),
            Step::Attempt(attempt) => self.attempt(attempt),
            Step::Once(decision) => self.allow_once(decision),
            Step::Evict(node) => {
                let decisions = self.eviction(node).expect("the step is possible");
                decisions.into_iter().for_each(|decision| self.decide(decision, false));
            }
            Step::Rollback(withdrawal) => self.roll_back(withdrawal),
        }
    }

    /// Returns whether the node still counts a wait that has ended elsewhere, so that operators wait too.
    pub(crate) fn start(&mut self, node: Node) -> bool {
        let nodes = self.starting_with(node);
        let is_behind = self.behind.and(nodes).count() > 0;
        for set in [&mut self.away, &mut self.behind, &mut self.late] {
            *set = set.minus(nodes);
        }
        nodes.iter().for_each(|node| self.complete(node));
        is_behind
    }

    /// A late node cannot catch up with too few peers, so operators start the other offline nodes too.
    pub(crate) fn starting_with(&self, node: Node) -> Nodes {
        let lacks_peers = self.late.has(node) && self.running().count() < self.most_peers_needed();
        let others = self.dead_node().into_iter().fold(self.away, Nodes::without);
        self.away.and(if lacks_peers { others } else { Nodes::default() }.with(node))
    }

    /// Returns the highest threshold that a node may know. The model forgets that of an unborn key.
    fn most_peers_needed(&self) -> usize {
        let versions = self.keys.values().flat_map(|key| &key.versions);
        let committees =
            versions.flat_map(|v| v.former.iter().chain(&v.ordered).chain([&v.committee]));
        let least = if self.unborn.is_empty() && !self.needs_majority_of_six() { 0 } else { 4 };
        committees.map(|c| c.threshold).fold(least, usize::max)
    }

    /// Without any key, a majority of the roster has to attest that a wait has passed.
    fn needs_majority_of_six(&self) -> bool {
        let grows = self.waiting.iter().any(|w| matches!(w.decision, Decision::AddNode(_)));
        self.has_had_cooling && self.keys.is_empty() && self.nodes.count() + usize::from(grows) > 5
    }

    /// Returns whether a node that has just joined may have too few peers to learn which waits have passed.
    pub(crate) fn may_strand_newcomer(&self) -> bool {
        let needs_four = self.has_owner && self.nodes.count() > 5
            || self.needs_majority_of_six()
            || !self.cooling.is_empty() && self.most_peers_needed() > 3;
        needs_four && self.running().count() <= 4
    }

    /// Returns whether the step adds a sixth node under the owner's rule, after which a late node needs
    /// four peers. What only three have, and has expired, would then never reach another.
    pub(crate) fn strands_late_nodes(&self, step: Step) -> bool {
        let grows = || {
            let mut after = self.clone();
            after.foresee(step);
            after.has_owner && after.nodes.count() > 5
        };
        self.nodes.count() == 5 && self.late.count() > 1 && grows()
    }

    /// Returns whether fewer nodes run than a key's threshold. What expires then reaches no other node.
    pub(super) fn is_below_a_threshold(&self) -> bool {
        let is_high = |key: &Key| key.versions.iter().any(|version| version.terms().threshold > 3);
        self.running().count() < 4 && (!self.unborn.is_empty() || self.keys.values().any(is_high))
    }

    pub(super) fn note_late_nodes(&mut self) {
        self.late = self.away.iter().fold(self.late, Nodes::with);
    }

    fn recover_from(&mut self, source: Source) {
        self.take_phase(Phase::Plan(source));
        self.take_phase(Phase::LastConfirm);
    }

    /// Returns the stage that would move keys now.
    pub(crate) fn interruptible(&self) -> Option<Step> {
        let moves = |stage: &Stage| self.obstacle(*stage).is_none() && !self.cools_off(*stage);
        let stages = [Stage::Approve, Stage::Continue].into_iter().filter(moves);
        let mut steps = stages.map(Step::Renewal).chain([Step::Recovery(Phase::Run)]);
        steps.find(|step| self.is_possible(*step))
    }

    /// A kill changes nothing, except that a move which allows an absence may leave the node out.
    fn survive(&mut self, victim: Victim) {
        let is_recovery = self.recovery.is_some();
        self.foresee(self.interruptible().expect("a kill has its stage"));
        let Victim::Node(node) = victim else { return };
        for version in self.keys.values_mut().flat_map(|key| &mut key.versions) {
            let lacking = version.committee.nodes.minus(version.holders).count();
            let allowed = if is_recovery {
                version.committee.most_absences()
            } else {
                version.most_allowed()
            };
            if lacking < allowed && version.absentee != Some(node) {
                version.holders = version.holders.without(node);
            }
        }
    }

    /// Lets at least a cooling-off time pass. Returns the decisions that are then due.
    pub(crate) fn pass(&mut self, time: Hours) -> Vec<Waiting> {
        self.now += time;
        self.expire();
        if self.away.count() == 0 && self.halted().count() == 0 {
            let versions = self.keys.values_mut().flat_map(|key| &mut key.versions);
            versions.for_each(|version| version.is_refresh_overdue = false);
        }
        // Coordinators submit the orders before an operator submits a roster.
        self.waiting.sort_by_key(|waiting| waiting.decision.is_roster());
        let (peers, needed) = (self.running(), self.most_peers_needed());
        let (staged, due) = self.waiting.iter().partition(|waiting| self.is_staged(waiting));
        self.waiting = staged;
        self.note_late_nodes();
        let has_few_peers = !self.cooling.is_empty() && self.running().count() < 4;
        // The identity that a roster retires attests nothing under that roster.
        let staged = self.renewal.filter(|_| !self.waiting.is_empty());
        let loses_peer = staged.is_some_and(|renewal| peers.without(renewal.node).count() < needed);
        if loses_peer || (has_few_peers || !self.waiting.is_empty()) && needed > 3 {
            self.behind = self.behind.iter().chain(self.away.iter()).collect();
        }
        due
    }

    /// A refresh by the rule or a schedule leaves out the members that it can do without, or waits for them.
    pub(crate) fn pass_month(&mut self) {
        self.pass(MONTH);
        self.end_short_grants();
        let (halted, before) = (self.halted(), self.clone());
        for (name, key) in &mut self.keys {
            for version in &mut key.versions {
                version.may_be_due =
                    !before.has_refresh_rule || before.is_refreshed(*name, version) != Some(true);
            }
        }
        for key in self.keys.values_mut().filter(|key| self.has_refresh_rule || key.has_refreshes) {
            let allows_absence = |version: &&mut Version| {
                version.most_allowed() > 0
                    || version.has_recovery_order && version.committee.most_absences() > 0
            };
            for version in key.versions.iter_mut().filter(allows_absence) {
                version.holders = version.holders.minus(self.away).minus(key.frozen_at);
                version.absentee = None;
                version.is_refresh_overdue = version.committee.nodes.and(halted).count() > 0;
            }
        }
    }

    /// They expire on all disks and in the backup too.
    fn end_short_grants(&mut self) {
        for (name, to) in self.short_grants() {
            self.key_mut(name).grants.remove(&to);
            self.key_mut(name).lapsed.insert(to);
        }
        self.copy.iter_mut().for_each(|copy| copy.end_short_grants());
        self.before_loss.iter_mut().for_each(|then| Rc::make_mut(then).end_short_grants());
    }

    /// Returns whether the rule refreshes a version that is due; `None` if it may.
    pub(crate) fn is_refreshed(&self, name: Name, version: &Version) -> Option<bool> {
        let nodes = version.committee.nodes;
        if self.halts(nodes) {
            return Some(false);
        }
        (self.serving(name, version) == nodes).then_some(true)
    }

    /// Under the refresh rule, gives a running node its shares of the versions that were created without
    /// it. What holds that up now may end at any time, so then the model stops knowing.
    pub(super) fn complete(&mut self, node: Node) {
        let before = self.clone();
        for key in self.keys.values_mut() {
            let can_move = key.export.is_none() && key.deletion.is_none();
            for version in key.versions.iter_mut().filter(|v| v.absentee == Some(node)) {
                let nodes = version.committee.nodes;
                // Members of the last release need no rule, but one upgraded member refuses without it.
                let is_outdated = nodes.iter().all(|n| before.outdated.contains(&Host::Node(n)));
                if !before.has_refresh_rule && !is_outdated {
                    continue;
                }
                if can_move && nodes.is_within(before.running()) && !before.halts(nodes) {
                    version.holders = nodes;
                } else {
                    version.absentee = None;
                }
            }
        }
    }

    pub(super) fn expire(&mut self) {
        self.expire_renewal();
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
        key.rotation.is_some_and(|r| !r.is_disturbed && !r.is_stranded && r.committee == committee)
            && key.deletion.is_none()
            && key.frozen_at.count() == 0
            && self.can_create(key.scheme, committee)
    }

    /// Returns whether only offline members that can return keep a due schedule from its version.
    pub(crate) fn awaits_members(&self, name: Name) -> bool {
        let (mut online, members) = (self.clone(), self.keys[&name].newest().committee.nodes);
        let can_return = members
            .and(self.away)
            .iter()
            .all(|node| self.dead_node() != Some(node) && !online.start(node));
        can_return && !self.must_rotate(name) && online.must_rotate(name)
    }

    pub(crate) fn fetch(&mut self) {
        self.copy = None;
        self.copy = Some(Box::new(self.clone()));
    }
}
