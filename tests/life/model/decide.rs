//! What decisions do. A loss acts at once, and a gain waits for the cooling-off.

use super::{
    Key, LONE_FREEZE, LoneFreeze, MONTH, Mandate, Model, Rotation, Subject, Version, WEEK, Waiting,
};
use crate::step::{
    Committee,
    Decision::{self, *},
    Grantee, Host, Name, Node, Nodes, Party, Scheme, Scope, Stage, Target,
};

impl Model {
    /// Takes a decision that has all its signatures, and has reached the nodes.
    pub(crate) fn decide(&mut self, decision: Decision, is_holders: bool) {
        self.has_had_mandate |= matches!(decision, GiveMandate(_));
        self.has_had_cooling |= matches!(decision, CoolOff(_));
        self.is_group_mandated |= matches!(decision, GiveMandate(_));
        if matches!(decision, Join(_) | Leave(_)) {
            self.swapped_in.clear();
        }
        if let RenewNode(node) = decision {
            self.copied = self.copied.without(node);
        }
        if self.overtakes(decision) {
            let overtaken = self.rivals(decision);
            self.waiting.retain(|waiting| !overtaken.contains(&waiting.decision));
        }
        let rivals = self.rivals(decision);
        for waiting in &mut self.waiting {
            waiting.is_contested |= rivals.contains(&waiting.decision);
        }
        if !is_holders
            && let [Subject::State(name) | Subject::Grants(name)] = self.subjects(decision)[..]
        {
            self.key_mut(name).is_overruled = true;
        }
        // The copy of the backup does not know of it, but its signers do.
        let withdrawn = self.withdrawn(decision);
        if let Some(copy) = &mut self.copy {
            copy.doubts.extend(withdrawn);
        }
        let signed = Waiting { is_contested: !rivals.is_empty(), ..self.signed(decision) };
        if is_holders || !self.must_wait(decision) {
            self.apply(signed);
            if let (true, Create(name, ..) | Rotate(name)) = (is_holders, decision) {
                self.allow_absences(name, self.keys[&name].newest().committee.mandated_absences());
            }
            return;
        }
        self.outdate_files(decision, false);
        let after = self.after(decision);
        self.members.retain(|member| after.members.contains(member));
        for (name, key) in &mut self.keys {
            key.grants.retain(|grantee| after.keys[name].grants.contains(grantee));
        }
        if let Grant(name, _) | AddCaller(name, _) = decision {
            let (end, grants, key) =
                (self.now + WEEK, &after.keys[&name].grants, self.key_mut(name));
            key.announced.extend(grants.iter().map(|to| (*to, end)));
            key.promised.extend(grants);
        }
        self.waiting.push(signed);
    }

    /// Takes a decision that has all its signatures, and has not reached the nodes.
    pub(crate) fn leave_unsubmitted(&mut self, decision: Decision) {
        self.shelve(decision);
        if let CancelDeletion(name) = decision {
            self.key_mut(name).is_cancellation_signed = true;
            self.note_later_gain(decision);
        }
        let withdrawn = self.withdrawn(decision);
        self.doubts.extend(withdrawn);
        if let Some(copy) = &mut self.copy {
            copy.doubts.extend(withdrawn);
        }
    }

    /// Returns the subject from which a decision takes something away.
    pub(super) fn withdrawn(&self, decision: Decision) -> Option<Subject> {
        let withdraws = match decision {
            Grant(name, _) => {
                !self.keys[&name].grants.is_subset(&self.after(decision).keys[&name].grants)
            }
            Ungrant(..) | Leave(_) | Revoke(_) | Disable(_) | Delete(_) | DeleteVersion(_) => true,
            _ => false,
        };
        withdraws.then(|| self.subjects(decision)[0])
    }

    pub(crate) fn must_wait(&self, decision: Decision) -> bool {
        let cools = |name| self.cooling.contains(&None) || self.cooling.contains(&Some(name));
        match decision {
            Create(name, ..) | Import(name, ..) => self.cooling.contains(&Some(name)),
            // Whoever deals a version knows the key to which clients would encrypt.
            Rotate(name) if self.is_dealt(decision) => cools(name),
            Grant(name, grantee) => cools(name) && !self.keys[&name].grants.contains(&grantee),
            AddCaller(name, _)
            | Export(name)
            | Alias(name)
            | EndApproval(name, _)
            | EndDemand(name)
            | EndCoolingOff(Some(name)) => cools(name),
            Move(name, to) => {
                let from = self.keys[&name].newest().committee;
                cools(name) && (to.threshold < from.threshold || !to.nodes.is_within(from.nodes))
            }
            Drain(from, _) => self.held_by(from).any(cools),
            Join(_) | Leave(_) => self.group_waits(decision, cools),
            NameOwner | StartRefreshRule | EndRefreshRule | NameReader | EndReader => false,
            StartRotation(_) | EndRotation(_) => false,
            EndOwner => !self.cooling.is_empty(),
            // The same terms or fewer nodes give nothing new, and the roster with a new identity has waited.
            GiveMandate(to)
                if self.mandate.as_ref().is_some_and(|Mandate { committee: from, .. }| {
                    to.threshold == from.threshold
                        && to.nodes.is_within(from.nodes)
                        && to.mandated_absences() <= from.mandated_absences()
                }) =>
            {
                false
            }
            EndCoolingOff(None) | EndHybrid | GiveMandate(_) | StartBackups | AddNode(_)
            | RemoveNode(_) | ReplaceNode(_) | RenewNode(_) | ReplaceOperator(_) | Seal => {
                !self.cooling.is_empty()
            }
            Rotate(_) | ScheduleRotation(_) | Refresh(_) | ScheduleRefresh(_) | Repair
            | CloseExport(_) | Disable(_) | Enable(_) | Delete(_) | CancelDeletion(_)
            | DeleteVersion(_) | AddClient(_) | Revoke(_) | Ungrant(..) | Freeze(_)
            | FreezeAlone(_) | Thaw(_) | CoolOff(_) | RequireApproval(..) | ApproveUse(_)
            | RequireHybrid | RenewMandate | EndMandate | RenewBackups | StopBackups
            | Require(..) => false,
        }
    }

    /// Returns whether a removal waits only for as long as the nodes keep an overdue key.
    pub(super) fn may_wait_for_overdue(&self, decision: Decision) -> bool {
        if !matches!(decision, Leave(_)) || self.must_wait(decision) || self.overdue().count() == 0
        {
            return false;
        }
        let mut kept = self.clone();
        let overdue = kept.keys.values_mut().filter(|key| !key.is_deletion_agreed);
        overdue.for_each(|key| key.deletion = None);
        kept.must_wait(decision)
    }

    /// A newcomer gains the group's keys, and a leaver the end of the group's approval rules.
    fn group_waits(&self, decision: Decision, cools: impl Fn(Name) -> bool) -> bool {
        let joins = matches!(decision, Join(_));
        let has = |name, to| {
            let key = &self.keys[&name];
            let is_announced = key.announced.get(&to).is_some_and(|end| self.now < *end);
            key.grants.contains(&to)
                || key.lapsed.contains(&to)
                || is_announced && (joins || key.promised.contains(&to))
        };
        let keeps = |name, party: Party| {
            let is_way =
                |to: &Grantee| to.party().is_some_and(|p| p == party || party == Party::Issuer);
            let holds = name == Name::Shop
                && self.is_group_mandated
                && matches!(party, Party::Ann | Party::Issuer);
            holds || Grantee::ALL.into_iter().filter(is_way).any(|to| has(name, to))
        };
        let mut leavers = &self.bound - &self.after(decision).members;
        // Revoking an issuer does not free its machines from a rule.
        leavers.retain(|party| *party == Party::Issuer || !self.revoked.contains(party));
        let mut cooling = self.keys.iter().filter(|(name, _)| cools(**name));
        (joins && self.cooling.contains(&None))
            || (joins && self.is_group_mandated && !self.cooling.is_empty())
            || cooling.any(|(name, key)| {
                let is_ruled = key.approvals.contains(&Scope::Group) && !self.is_past(key.deletion);
                (joins && has(*name, Grantee::Group))
                    || (is_ruled && leavers.iter().any(|party| keeps(*name, *party)))
            })
    }

    pub(crate) fn subjects(&self, decision: Decision) -> Vec<Subject> {
        vec![match decision {
            Drain(from, _) => return self.held_by(from).map(Subject::Shares).collect(),
            Repair => return self.damaged().map(|(name, ..)| Subject::Shares(name)).collect(),
            Create(name, ..)
            | Import(name, ..)
            | Rotate(name)
            | ScheduleRotation(name)
            | StartRotation(name)
            | EndRotation(name)
            | Refresh(name)
            | ScheduleRefresh(name)
            | Move(name, _)
            | Export(name)
            | CloseExport(name) => Subject::Shares(name),
            Disable(name)
            | Enable(name)
            | Alias(name)
            | Delete(name)
            | CancelDeletion(name)
            | DeleteVersion(name)
            | Require(name, _)
            | EndDemand(name) => Subject::State(name),
            Grant(name, _) | AddCaller(name, _) | Ungrant(name, _) => Subject::Grants(name),
            RequireApproval(name, _) | EndApproval(name, _) | ApproveUse(name) => {
                Subject::Approvals(name)
            }
            AddClient(_) | Revoke(_) => Subject::Clients,
            Join(_) | Leave(_) => Subject::Group,
            Freeze(_) | FreezeAlone(_) | Thaw(_) => Subject::Freezes,
            CoolOff(_) | EndCoolingOff(_) => Subject::CoolingOff,
            RequireHybrid | EndHybrid => Subject::HybridRule,
            NameOwner | EndOwner => Subject::OwnerRule,
            StartRefreshRule | EndRefreshRule => Subject::RefreshRule,
            NameReader | EndReader => Subject::Readers,
            GiveMandate(_) | RenewMandate | EndMandate => Subject::Mandate,
            StartBackups | RenewBackups | StopBackups => Subject::Backups,
            AddNode(_) | RemoveNode(_) | ReplaceNode(_) | RenewNode(_) | ReplaceOperator(_)
            | Seal => Subject::Roster,
        }]
    }

    /// Returns the waiting decisions that share a subject with this one.
    pub(super) fn rivals(&self, decision: Decision) -> Vec<Decision> {
        let subjects = self.subjects(decision);
        let waiting = self.waiting.iter().map(|waiting| waiting.decision);
        waiting.filter(|other| self.subjects(*other).iter().any(|s| subjects.contains(s))).collect()
    }

    pub(super) fn held_by(&self, node: Node) -> impl Iterator<Item = Name> {
        self.living().filter(move |(.., v)| v.committee.nodes.has(node)).map(|(name, ..)| name)
    }

    pub(super) fn signed(&self, decision: Decision) -> Waiting {
        Waiting {
            decision,
            signers: self.signers(Some(decision)),
            since: self.now,
            is_contested: false,
            is_stranded: false,
            keeps_absences: self.keeps_absences(),
        }
    }

    /// Returns the cluster with a decision in effect.
    pub(crate) fn after(&self, decision: Decision) -> Self {
        let mut after = self.clone();
        after.enact(decision);
        after
    }

    pub(crate) fn enact(&mut self, decision: Decision) {
        self.apply(self.signed(decision));
    }

    /// Puts a decision into effect.
    pub(crate) fn apply(&mut self, due: Waiting) {
        let Waiting { decision, signers, since, is_stranded, .. } = due;
        let keeps = usize::from(due.keeps_absences);
        self.outdate_files(decision, true);
        self.note_later_gain(decision);
        self.note_later_restriction(due);
        if decision.is_posting() || decision.is_roster() || matches!(decision, Thaw(_)) {
            self.note_late_nodes();
        }
        // A restore may learn of a demand and not of its end, and it chooses the slots of a hybrid key.
        let is_unrestorable = match decision {
            Drain(from, _) | RemoveNode(from) => !self.hybrids_of(from).is_empty(),
            _ => matches!(decision, Require(..)),
        };
        if is_unrestorable {
            self.forget_backups();
        }
        if let Some(name) = decision.key().filter(|name| self.keys.contains_key(name)) {
            self.key_mut(name).apply(decision, since);
        }
        match decision {
            Freeze(Target::Dealings(node)) | FreezeAlone(Target::Dealings(node)) => {
                (self.suspects, self.copied) = (self.suspects.with(node), self.copied.with(node));
                let is_named = self.waiting.iter().any(|w| w.decision == RenewNode(node))
                    || self.renewal.is_some_and(|r| r.node == node && r.next != Stage::Propose);
                self.unnamed =
                    if is_named { self.unnamed.without(node) } else { self.unnamed.with(node) };
            }
            RemoveNode(node) | ReplaceNode(node) | RenewNode(node) => {
                self.suspects = self.suspects.without(node);
                self.unerased = self.unerased.without(node);
                self.canaries.remove(&node);
                self.upgrade(Host::Node(node));
                self.copy.iter_mut().for_each(|copy| copy.away = copy.away.with(node));
            }
            _ => {}
        }
        match decision {
            Create(name, scheme, committee) | Import(name, scheme, committee) => {
                self.keys.insert(name, Key::new(name, scheme));
                self.unborn.remove(&name);
                self.add_version(name, committee);
            }
            Rotate(name) => {
                let newest = self.keys[&name].newest();
                let (committee, Version { absences, later_absences, .. }) =
                    (newest.terms(), newest.clone());
                self.add_version(name, committee);
                // Without an absent member the command states no number, and the key keeps its own.
                if committee.nodes.and(self.away).count() == 0 && self.keeps_absences() {
                    self.allow_absences(name, absences.try_into().expect("a committee is small"));
                    let newest = self.key_mut(name).versions.last_mut().expect("it was added");
                    newest.later_absences = later_absences;
                }
            }
            Refresh(name) => {
                let absent = self.keys[&name].newest().committee.nodes.and(self.away).count();
                self.reshare(|key, v| (key == name).then_some((v.terms_in_place(), absent)));
            }
            ScheduleRefresh(name) => {
                self.follow_key(name, Version::terms_in_place);
            }
            Move(name, to) => {
                self.reshare(|key, v| (key == name).then_some((to, keeps * v.absences)))
            }
            // The holder's deletion may lapse with the mandate.
            Delete(name) => {
                self.key_mut(name).is_deletion_agreed = self.is_whole() && name != Name::Shop;
                self.key_mut(name).deleters = self.nodes;
            }
            DeleteVersion(name) => {
                let is_agreed = self.is_whole() && name != Name::Shop && !self.is_earlier_release;
                self.key_mut(name).versions[0].is_gone_when_due = is_agreed;
            }
            Drain(from, to) => self.reshare(|_, version| {
                let Committee { threshold, nodes } = version.terms();
                let drained = Committee { threshold, nodes: nodes.without(from).with(to) };
                nodes.has(from).then_some((drained, keeps * version.absences))
            }),
            Repair => {
                let node = self.node_to_repair();
                self.follow(|v| v.is_damaged(node).then(|| v.terms_in_place()));
            }
            AddClient(party) => _ = self.clients.insert(party),
            RequireApproval(..) => self.has_had_approvals = true,
            Revoke(party) => {
                self.revoked.insert(party);
                self.has_reader &= party != Party::Eve;
            }
            Join(party) => _ = self.members.insert(party),
            Leave(party) => _ = self.members.remove(&party),
            Freeze(target) => _ = self.freezes.insert(target, None),
            FreezeAlone(target) => {
                let freeze = LoneFreeze { author: signers[0], until: since + LONE_FREEZE };
                self.freezes.insert(target, Some(freeze));
            }
            Thaw(target) => _ = self.freezes.remove(&target),
            CoolOff(name) => _ = self.cooling.insert(name),
            EndCoolingOff(name) => _ = self.cooling.remove(&name),
            RequireHybrid | EndHybrid => self.requires_hybrid = decision == RequireHybrid,
            NameOwner => self.has_owner = true,
            EndOwner => {
                self.has_owner = false;
                // A cooling-off that begins before their return makes them count a wait too.
                self.behind = self.away.iter().fold(self.behind, Nodes::with);
            }
            StartRefreshRule | EndRefreshRule => {
                self.has_refresh_rule = decision == StartRefreshRule;
                self.running().iter().for_each(|node| self.complete(node));
            }
            NameReader | EndReader => self.has_reader = decision == NameReader,
            GiveMandate(committee) => {
                self.mandate = Some(Mandate { signers: signers.into(), committee, is_stranded })
            }
            RenewMandate => self.mandate.iter_mut().for_each(|m| m.signers.extend(signers)),
            EndMandate => (self.mandate, self.is_group_mandated) = (None, false),
            StartBackups | RenewBackups => self.backups = Some(signers),
            StopBackups => (self.backups, self.is_backup_mistyped) = (None, false),
            RenewNode(node) => {
                self.change_roster(decision);
                self.unerased = self.unerased.with(node);
                self.follow(|v| v.committee.nodes.has(node).then(|| v.terms()));
                self.revive_schedules();
                if let Some(mandate) = self.mandate.as_mut().filter(|m| m.committee.nodes.has(node))
                {
                    mandate.signers = signers.into();
                }
            }
            _ if decision.is_roster() => self.change_roster(decision),
            _ => {}
        }
        self.has_spent_backup &= !matches!(decision, StartBackups | StopBackups);
        if matches!(decision, Join(_) | Leave(_)) {
            self.bound = self.members.clone();
        }
    }
}

impl Key {
    pub(crate) fn end_schedule(&mut self) {
        (self.rotation, self.former_due) = (None, None);
        (self.has_former_schedule, self.may_resume) = (false, false);
    }

    fn new(name: Name, scheme: Scheme) -> Self {
        Self {
            scheme,
            versions: Vec::new(),
            grants: [Grantee::Ann].into(),
            lapsed: [].into(),
            announced: [].into(),
            promised: [].into(),
            approvals: [].into(),
            is_disabled: false,
            demand: None,
            is_split: false,
            deletion: None,
            is_deletion_agreed: false,
            deleters: Nodes::default(),
            has_lost_version: false,
            is_cancellation_signed: false,
            has_alias: false,
            is_exportable: scheme == Scheme::Decrypt && name != Name::Shop,
            export: None,
            rotation: None,
            has_former_schedule: false,
            former_due: None,
            may_resume: false,
            has_refreshes: false,
            frozen_at: Nodes::default(),
            is_move_ordered: false,
            is_overruled: false,
            may_skip_numbers: false,
        }
    }

    /// Applies the part of a decision that concerns only this key.
    fn apply(&mut self, decision: Decision, since: u64) {
        let in_a_week = since + WEEK;
        self.lapsed.retain(|lapsed| !matches!(decision, Ungrant(_, to) if to == *lapsed));
        if matches!(decision, Grant(..) | AddCaller(..) | Ungrant(..)) {
            self.promised.clear();
        }
        match decision {
            ScheduleRotation(_) | StartRotation(_) => {
                (self.has_former_schedule, self.former_due) = (false, None);
                let (is_yearly, committee) =
                    (matches!(decision, StartRotation(_)), self.newest().committee);
                self.rotation = Some(Rotation::new(committee, since, is_yearly));
            }
            // A plan does not see a schedule that waits for a move, and that move may start it again.
            EndRotation(_) => {
                let is_paused = |r: &Rotation| !r.is_yearly && (r.is_stranded || r.is_disturbed);
                let paused = self.rotation.take().filter(is_paused);
                self.has_former_schedule |= paused.is_some();
                self.may_resume = paused.map_or(self.may_resume, |r| !r.is_stranded);
                self.former_due = self.former_due.or(paused.map(|r| r.since + MONTH));
            }
            // The schedule may have followed an earlier move, and a move by file leaves it there.
            Move(_, to) => {
                self.rotation.iter_mut().for_each(|r| r.is_disturbed |= r.committee == to)
            }
            ScheduleRefresh(_) => self.has_refreshes = true,
            Export(_) => self.export = Some(in_a_week),
            CloseExport(_) => self.export = None,
            Disable(_) => self.is_disabled = true,
            Enable(_) => self.is_disabled = false,
            Alias(_) => self.has_alias = true,
            Require(_, demand) => self.demand = Some(demand),
            EndDemand(_) => self.demand = None,
            Delete(_) => (self.deletion, self.is_cancellation_signed) = (Some(in_a_week), false),
            CancelDeletion(_) => (self.deletion, self.is_deletion_agreed) = (None, false),
            DeleteVersion(_) => {
                (self.versions[0].deletion, self.versions[0].first_due) = (Some(in_a_week), None);
            }
            Grant(_, grantee) => {
                self.grants.retain(|other| other.party() != grantee.party());
                self.grants.insert(grantee);
            }
            AddCaller(_, grantee) => _ = self.grants.insert(grantee),
            Ungrant(_, grantee) => self.grants.retain(|other| other.party() != grantee.party()),
            RequireApproval(_, scope) => _ = self.approvals.insert(scope),
            EndApproval(_, scope) => _ = self.approvals.remove(&scope),
            _ => {}
        }
    }
}
