//! What `apply` must do with a file, whatever has happened since that was written.

use super::{File, Model, Refusal};
use crate::step::{
    Course,
    Decision::{self, *},
    Grantee, Name, Nodes, Party, Setting, Step, User,
};
use std::collections::BTreeSet;

/// The difference between a file and the cluster.
#[derive(Debug, Default)]
pub(crate) struct Forecast {
    pub(crate) decisions: Vec<Decision>,
    /// The new keys that need an offline node.
    pub(crate) blocked: BTreeSet<Name>,
    /// A new mandate waits for those keys, since its holder could take their names.
    defers_mandate: bool,
    /// Its orders may wait for one another, in a sequence that the planner chooses. Operators then see
    /// the plan through within the step.
    pub(crate) is_staged: bool,
}

impl Forecast {
    pub(crate) fn new(decision: Decision) -> Self {
        Self { decisions: vec![decision], ..Self::default() }
    }

    /// Returns whether a gain may have to await the proof of another decision.
    pub(crate) fn has_dependant(&self) -> bool {
        let is_gain = |decision: &Decision| {
            matches!(
                decision,
                Join(_)
                    | Leave(_)
                    | Grant(..)
                    | AddCaller(..)
                    | Enable(_)
                    | AddClient(_)
                    | EndApproval(..)
                    | Create(..)
                    | StartRotation(_)
                    | GiveMandate(_)
            )
        };
        self.decisions.len() > 1 && self.decisions.iter().any(is_gain)
    }

    pub(crate) fn begins_cooling_off(&self) -> bool {
        self.decisions.iter().any(|decision| matches!(decision, CoolOff(_)))
    }

    /// Returns whether a setting may wait for a key that cannot be created.
    pub(crate) fn holds_up(&self, setting: Setting) -> bool {
        setting.key().is_some_and(|name| self.blocked.contains(&name))
            || setting == Setting::Mandate && self.defers_mandate
    }
}

/// The cooling-off times that a staged plan gets: for temporary grants, the changes, and rules' ends.
pub(crate) const STAGES: u64 = 3;

impl Model {
    pub(super) fn can_apply(&self, course: Course) -> bool {
        if self.refuses_file() {
            return course == Course::Smooth;
        }
        if let Some(decision) = self.taken_back() {
            let mut vetoed = self.clone();
            vetoed.foresee(Step::Veto(decision));
            return course == Course::Smooth && vetoed.can_apply(course);
        }
        let Some(plan) = self.forecast(self.file()) else { return false };
        let is_fresh =
            !plan.decisions.is_empty() && plan.blocked.is_empty() && self.unborn.is_empty();
        match course {
            Course::Smooth => true,
            Course::StaleApprover => {
                let stale = self.files.get(1).and_then(|file| self.forecast(file));
                is_fresh && stale.is_some_and(|stale| self.differ(&plan, &stale))
            }
            Course::Outage(node) => {
                let later = Self { away: self.away.with(node), ..self.clone() };
                is_fresh && self.can_stop(node) && later.forecast(self.file()).is_some()
            }
            Course::Crash(node) => {
                is_fresh
                    && self.can_stop(node)
                    && self.is_whole()
                    && self.waiting.is_empty()
                    && self.file().keys.values().all(|terms| !terms.allows_absence)
            }
        }
    }

    /// Returns a waiting decision whose opposite the file states. `apply` stops it.
    pub(crate) fn taken_back(&self) -> Option<Decision> {
        // A veto would not undo the part of a removal that has acted, so `apply` awaits its end.
        let uncontested =
            self.waiting.iter().filter(|w| !w.is_contested && !matches!(w.decision, Leave(_)));
        uncontested
            .map(|waiting| waiting.decision)
            .find(|decision| {
                decision.setting().is_some_and(|(setting, is_on)| {
                    // What waits for a revoked client gives nothing, unless that is an issuer.
                    let is_void = self.is_moot(setting)
                        || setting.party().is_some_and(|party| self.file().revokes(party));
                    self.file().wants(setting) == Some(!is_on)
                        && (!is_void || setting == Setting::Member(Party::Issuer))
                })
            })
            .filter(|_| !self.refuses_file() && !self.is_earlier_release)
    }

    fn differ(&self, one: &Forecast, other: &Forecast) -> bool {
        let [one, other] = [one, other].map(|plan| self.finally(&plan.decisions).settings());
        one.symmetric_difference(&other).any(|setting| !self.is_uncertain(*setting))
    }

    /// Returns `None` if the model does not know what a file does.
    pub(crate) fn forecast(&self, file: &File) -> Option<Forecast> {
        // The test knows neither which of two grants wins, nor the IDs of all orders of a drain.
        if self.waiting.iter().any(|w| w.is_contested || matches!(w.decision, Drain(..)))
            || self.has_stalled_key()
            || !self.can_read(file)
        {
            return None;
        }
        // A plan also takes a revoked issuer out of the group.
        let is_revoked = self.revoked.contains(&Party::Issuer) || file.revokes(Party::Issuer);
        let drops_issuer = is_revoked && self.members.contains(&Party::Issuer);
        if drops_issuer && !self.rivals(Leave(Party::Issuer)).is_empty() {
            return None;
        }
        let (mut plan, mut state, mut waits) = (Forecast::default(), self.expected(), false);
        for setting in Setting::all() {
            if plan.holds_up(setting) || setting.key().is_some_and(|name| self.is_lost(name)) {
                continue;
            }
            let Some(decision) = state.toward(file, setting) else { continue };
            if !self.rivals(decision).is_empty() || state.may_wait_for_overdue(decision) {
                return None;
            }
            // Operators sign no version that breaks the owner's rule while that is in force.
            let placed = match decision {
                Create(.., committee) => Some(committee),
                StartRotation(name) => Some(state.keys[&name].newest().committee),
                _ => None,
            };
            if placed.is_some_and(|committee| !self.owner_allows(committee)) {
                return None;
            }
            if self.awaits_substitute(decision, file) {
                continue;
            }
            if let Create(name, ..) = decision
                && state.is_blocked(decision, file)
                && (self.waiting.is_empty() || self.is_blocked(decision, file))
                && !file.has(Setting::CoolingOff(Some(name)))
            {
                plan.blocked.insert(name);
                continue;
            }
            // What still waits has ended no rule yet.
            let mut ends =
                [(EndHybrid, Setting::HybridRule), (EndOwner, Setting::OwnerRule)].into_iter();
            let awaits_rule = matches!(decision, Create(..) | StartRotation(_))
                && ends.any(|(end, rule)| self.awaits(end) && file.wants(rule) == Some(false));
            let is_early = awaits_rule || !self.waiting.is_empty() && !self.can_decide(decision);
            if is_early || state.is_blocked(decision, file) || !state.can_plan(decision) {
                return None;
            }
            if matches!(decision, GiveMandate(_))
                && !plan.blocked.is_empty()
                && state.mandate.is_none()
            {
                plan.defers_mandate = true;
                continue;
            }
            waits |= state.must_wait(decision);
            // The approval rule of which a joiner gets a copy may be the plan's own.
            // A cooling-off whose end still waits delays the end of that copy too.
            let ruled = Self { has_had_approvals: state.has_had_approvals, ..self.clone() };
            plan.is_staged |= self.may_wait(decision)
                || matches!(decision, Join(_))
                    && (state.may_wait(decision) || ruled.may_wait(decision));
            plan.decisions.push(decision);
            state.enact(decision);
        }
        waits |= !self.waiting.is_empty() && plan.decisions.iter().any(|d| self.must_wait(*d));
        plan.is_staged |= waits && plan.decisions.len() + plan.blocked.len() > 1;
        plan.is_staged |= drops_issuer && self.must_wait(Leave(Party::Issuer));
        // A gain that awaits a proof comes after the plan's own cooling-off.
        let may_lack_proof = self.most_missing() > 1 || self.lacks_own_nodes();
        plan.is_staged |= may_lack_proof && plan.has_dependant() && plan.begins_cooling_off();
        (!plan.is_staged || self.waiting.is_empty() && plan.blocked.is_empty()).then_some(plan)
    }

    /// Returns whether a client keeps its way to a key, because its next one still waits.
    fn awaits_substitute(&self, decision: Decision, file: &File) -> bool {
        match decision {
            Ungrant(name, to) => {
                file.has(Setting::Granted(name, Grantee::Group))
                    && to.party().is_some_and(|party| self.awaits(Join(party)))
            }
            Leave(party) => self.waiting.iter().any(|waiting| {
                matches!(waiting.decision, Grant(name, to)
                    if to.party() == Some(party) && self.keys[&name].grants.contains(&Grantee::Group))
            }),
            _ => false,
        }
    }

    /// Returns whether the nodes, clients and kinds of keys that a file names are the cluster's.
    fn can_read(&self, file: &File) -> bool {
        let mandate = file.mandate.filter(|_| file.has(Setting::Mandate));
        let mut committees = file.keys.values().map(|terms| terms.committee).chain(mandate);
        committees.all(|committee| committee.nodes.is_within(self.nodes))
            && (!file.has(Setting::OwnerRule) || (1..=3).all(|node| self.nodes.has(node)))
            && file.keys.iter().all(|(name, terms)| {
                self.keys.get(name).map_or(!terms.scheme.is_rsa(), |key| key.scheme == terms.scheme)
            })
            && Party::ALL.into_iter().all(|party| match file.wants(Setting::Client(party)) {
                Some(true) => !self.revoked.contains(&party),
                Some(false) => self.clients.contains(&party),
                None => true,
            })
    }

    /// Returns the decision that makes one setting as a file states it.
    fn toward(&self, file: &File, setting: Setting) -> Option<Decision> {
        use Setting::*;
        let is_on = file.wants(setting)?;
        let either = |on, off| if is_on { on } else { off };
        Some(match setting {
            Mandate if is_on && !self.has_mandate_of(file) => GiveMandate(file.mandate?),
            Backups if is_on && self.has(Backups) && !self.backs_up_keys() => RenewBackups,
            Schedule(name) if is_on && self.is_uncertain(setting) => StartRotation(name),
            Schedule(name) if is_on && self.keys[&name].rotation.is_some_and(|r| !r.is_yearly) => {
                StartRotation(name)
            }
            _ if is_on == self.has(setting) => return None,
            _ if setting.party().is_some_and(|party| self.revoked.contains(&party)) => return None,
            CoolingOff(_) if self.is_moot(setting) => return None,
            Granted(name, to) => {
                // The gateway has one grant for both of its callers.
                let mut callers = Grantee::ALL.into_iter().filter(|c| c.party() == to.party());
                match callers.find(|other| *other != to && file.has(Granted(name, *other))) {
                    Some(other) if !is_on => Grant(name, other),
                    Some(other) if self.has(Granted(name, other)) => AddCaller(name, to),
                    _ => either(Grant(name, to), Ungrant(name, to)),
                }
            }
            Key(name) => Create(name, file.keys[&name].scheme, file.keys[&name].committee),
            Client(party) => either(AddClient(party), Revoke(party)),
            Backups => either(StartBackups, StopBackups),
            HybridRule => either(RequireHybrid, EndHybrid),
            OwnerRule => either(NameOwner, EndOwner),
            RefreshRule => either(StartRefreshRule, EndRefreshRule),
            Reader => either(NameReader, EndReader),
            Approval(name, scope) => either(RequireApproval(name, scope), EndApproval(name, scope)),
            Member(party) => either(Join(party), Leave(party)),
            Disabled(name) => either(Disable(name), Enable(name)),
            Schedule(name) => either(StartRotation(name), EndRotation(name)),
            Mandate => EndMandate,
            CoolingOff(name) => either(CoolOff(name), EndCoolingOff(name)),
        })
    }

    fn can_plan(&self, decision: Decision) -> bool {
        match decision {
            // A file can also take one of two callers out, and replace a mandate.
            Grant(name, _) => self.keys[&name].deletion.is_none(),
            GiveMandate(_) => Self { mandate: None, ..self.clone() }.can_decide(decision),
            RenewBackups => self.is_whole(),
            _ => self.can_decide(decision),
        }
    }

    fn is_blocked(&self, decision: Decision, file: &File) -> bool {
        let Create(name, _, committee) = decision else { return false };
        let does_without = file.keys[&name].allows_absence && self.does_without_member(decision);
        !committee.nodes.is_within(self.running())
            && !does_without
            && Self { away: Nodes::default(), ..self.clone() }.can_decide(decision)
    }

    /// Returns whether a wait depends on the form that the planner gives to a decision.
    fn may_wait(&self, decision: Decision) -> bool {
        !self.cooling.is_empty()
            && match decision {
                Create(name, ..) => self.unborn.contains(&name),
                RequireApproval(name, _) | Disable(name) => !self.keys.contains_key(&name),
                GiveMandate(_) => self.mandate.is_some(),
                // The plan also takes it out of the group.
                Revoke(party) => self.has_had_approvals && self.members.contains(&party),
                // The joiner's copy of a key's approval rule ends later.
                Join(_) => self.has_had_approvals && !self.must_wait(decision),
                RenewBackups => self.is_backup_mistyped,
                _ => false,
            }
    }

    pub(super) fn foresee_apply(&mut self, course: Course) {
        while let Some(decision) = self.taken_back() {
            self.foresee(Step::Veto(decision));
        }
        if let Course::Outage(node) = course {
            self.foresee(Step::Stop(node));
        }
        if let Some(plan) = self.forecast(self.file()) {
            self.take_plan(&plan, course);
        }
    }

    /// Takes a plan that has all its signatures.
    pub(crate) fn take_plan(&mut self, plan: &Forecast, course: Course) {
        let is_finished = plan.is_staged || matches!(course, Course::Crash(_));
        // The order that waits still names the group only if a member needs that grant meanwhile.
        let is_bridged = |name: Name| {
            plan.decisions.iter().any(|d| {
                matches!(d, Grant(key, to)
                    if *key == name && to.party().is_some_and(|p| self.members.contains(&p)))
            })
        };
        let mut decisions = plan.decisions.clone();
        decisions
            .sort_by_key(|d| !matches!(d, Ungrant(name, Grantee::Group) if !is_bridged(*name)));
        for decision in &decisions {
            // A plan leaves a running schedule as it is, also one that has not followed its key.
            if let StartRotation(name) = decision
                && self.keys[name].rotation.is_some_and(|own| own.is_yearly && !own.is_stranded)
            {
                continue;
            }
            self.decide(*decision, false);
            if is_finished && let Some(waiting) = self.waiting.pop() {
                self.apply(waiting);
            }
            if let Create(name, ..) = decision
                && self.file().keys[name].allows_absence
            {
                self.allow_absences(*name, 1);
            }
        }
        if decisions.iter().any(|d| matches!(d, Leave(_))) {
            let joiner = |d: &Decision| if let Join(party) = d { Some(*party) } else { None };
            self.swapped_in = decisions.iter().filter_map(joiner).collect();
        }

        self.is_backup_mistyped &=
            !plan.decisions.iter().any(|d| matches!(d, StartBackups | RenewBackups));
        // The new rule may refresh what is overdue before the node is back.
        if let Course::Crash(node) = course
            && plan.decisions.contains(&StartRefreshRule)
        {
            for version in self.keys.values_mut().flat_map(|key| &mut key.versions) {
                if version.most_allowed() > 0
                    || version.has_recovery_order && version.committee.most_absences() > 0
                {
                    (version.holders, version.absentee) = (version.holders.without(node), None);
                }
            }
        }
        self.unborn.extend(&plan.blocked);
        self.forget_fresh_files();
        // A file names no revoked client, so a plan may drop what those were left with.
        let is_kept = |party: &Party| !self.revoked.contains(party);
        self.members.retain(is_kept);
        self.bound.retain(is_kept);
        for key in self.keys.values_mut() {
            key.grants.retain(|to| to.party().iter().all(is_kept));
        }
    }

    /// Returns the cluster with the waiting decisions in effect that a file can state.
    pub(crate) fn expected(&self) -> Self {
        let mut later = self.clone();
        let waiting = std::mem::take(&mut later.waiting).into_iter();
        waiting.filter(|w| w.decision.setting().is_some()).for_each(|w| later.apply(w));
        later
    }

    /// Returns the cluster right after these decisions are submitted.
    pub(crate) fn immediately(&self, decisions: &[Decision]) -> Self {
        let mut after = self.clone();
        // A joiner does not wait for a key or mandate that the group loses first.
        let (first, rest): (Vec<_>, Vec<_>) =
            decisions.iter().partition(|d| matches!(d, EndMandate | Ungrant(_, Grantee::Group)));
        first.into_iter().chain(rest).for_each(|decision: Decision| after.decide(decision, false));
        after
    }

    /// Returns the cluster once these decisions are in effect.
    pub(crate) fn finally(&self, decisions: &[Decision]) -> Self {
        let mut after = self.clone();
        decisions.iter().for_each(|decision| after.enact(*decision));
        after
    }

    /// Returns whom a key must refuse or serve while a plan is unfinished. Restrictions act, what cools
    /// off does not, and nobody loses what both states give.
    pub(crate) fn interim(&self, plan: &Forecast, name: Name) -> Vec<(User, Option<Refusal>)> {
        let states = [self, &self.immediately(&plan.decisions), &self.finally(&plan.decisions)];
        let refusals = |user| states.map(|s| s.refusal(user, name, s.keys[&name].newest()));
        // A user who changes from one grant to another keeps the old one meanwhile, and so may others.
        let changes_grant = |user| refusals(user) == [None, Some(Refusal::NotGranted), None];
        let is_bridged = |user: User| {
            let party = user.party().unwrap_or(Party::Issuer);
            self.members.contains(&party) && plan.decisions.iter().any(|d| matches!(d, Grant(..)))
        };
        let verdict = |user| match refusals(user) {
            [None, _, Some(Refusal::NotGranted)] if plan.is_staged && is_bridged(user) => None,
            [_, _, Some(why)] | [Some(_), Some(why), None] => Some((user, Some(why))),
            [None, None, None] => Some((user, None)),
            _ => (changes_grant(user) && user != User::Group).then_some((user, None)),
        };
        User::ALL.into_iter().filter_map(verdict).collect()
    }
}
