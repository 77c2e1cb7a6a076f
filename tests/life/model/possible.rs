//! Which steps people can take. The model knows the outcome of each, which may be a failure.
//!
//! No key has fewer shares than its threshold, except after a loss that a recovery mends.

use super::{Key, Model, Refusal, Subject, Version};
use crate::step::{
    Committee, Course,
    Decision::{self, *},
    Extra, Grantee, Host, Name, Node, Nodes, Party, Phase, Scheme, Setting, Source, Step, Target,
    Trouble, User, Victim,
};

/// Bounds the cost of the checks after each step.
const MAX_VERSIONS: usize = 3;
/// The owner's rule names the nodes up to this one, and allows as many others.
pub(crate) const OWN: Node = 3;

impl Model {
    pub(crate) fn is_possible(&self, step: Step) -> bool {
        match step {
            _ if self.recovery.as_ref().is_some_and(|r| !self.fits_recovery(r, step)) => false,
            _ if !self.outdated.is_empty() && !self.fits_upgrade(step) => false,
            _ if self.is_delicate() && !self.fits_delicate_keys(step) => false,
            Step::Upgrade(Host::Node(_))
            | Step::RestartNodes
            | Step::Kill(Victim::Node(_))
            | Step::Disturbed(_, Trouble::Kill(Victim::Node(_)))
                if self.lacks_witnesses() =>
            {
                false
            }
            Step::Upgrade(host) => self.can_upgrade(host),
            Step::Late(decision) => self.takes_late(decision).is_some(),
            Step::Overdue => self.can_become_overdue(),
            Step::Inbox(Create(Name::Shop, ..)) => false,
            // Only a file states all that an unfinished plan may have left under a name.
            Step::Inbox(decision)
            | Step::File(decision)
            | Step::Unsubmitted(decision)
            | Step::Withdrawn(decision)
                if decision.key().is_some_and(|name| self.unborn.contains(&name)) =>
            {
                false
            }
            // Its command runs through the wait, so that time passes within the step.
            Step::Inbox(decision) if self.is_dealt(decision) && self.must_wait(decision) => {
                self.waiting.is_empty() && self.can_decide(decision)
            }
            Step::Inbox(decision) => !decision.needs_plan() && self.can_decide(decision),
            Step::Plan(_)
            | Step::Rewrite
            | Step::ExportFile
            | Step::Edit(_)
            | Step::Omit(_)
            | Step::Revert(_)
            | Step::MakeAuthoritative => self.can_revise(step),
            Step::Apply(course) => self.can_apply(course),
            Step::Check => self.forecast(self.file()).is_some(),
            Step::Forbidden(decision) => self.forbids(decision),
            Step::Overreach(decision) => self.exceeds_mandate(decision),
            Step::Alone(decision) => {
                matches!(decision, Grant(_, Grantee::Eve | Grantee::Group) | Join(_) | Enable(_))
                    && self.can_decide(decision)
            }
            Step::MistypeBackups => self.cooling.is_empty() && self.can_decide(StartBackups),
            Step::Erase(node) => self.unerased.minus(self.away).has(node),
            // One file moves one version.
            Step::File(Move(name, _) | Refresh(name))
            | Step::Unsubmitted(Move(name, _) | Refresh(name))
                if self.keys.get(&name).is_some_and(|key| key.versions.len() > 1) =>
            {
                false
            }
            Step::File(decision) | Step::Unsubmitted(decision) | Step::Withdrawn(decision) => {
                has_file(decision)
                    && !self.is_dealt(decision)
                    && !decision.needs_plan()
                    && self.can_decide(decision)
            }
            Step::Holder(decision) => self.can_decide(decision) && self.is_mandated(decision),
            Step::Veto(decision) => {
                self.waiting.iter().any(|w| w.decision == decision && !w.is_contested)
            }
            Step::Stop(node) => self.can_stop(node),
            Step::Start(node) if self.away.has(node) && self.dead_node() != Some(node) => {
                let mut later = self.clone();
                !later.start(node) || later.stuck().is_none()
            }
            Step::Start(_) => false,
            Step::RestartCoordinator | Step::RestartNodes | Step::Doctor => true,
            Step::Together(one, other) => self.commute(one, other),
            Step::Disturbed(decision, trouble) => self.can_disturb(decision, trouble),
            Step::StopCoordinator => self.has_second_coordinator && !self.is_coordinator_away,
            Step::StartCoordinator => self.is_coordinator_away,
            Step::With(extra) => {
                let has = match extra {
                    Extra::EarlierRelease => {
                        self.is_earlier_release || self.has_second_coordinator || self.has_traffic
                    }
                    Extra::Trials => self.has_trials,
                    Extra::BareGroup => self.has_bare_group,
                    Extra::ShortGrants => self.has_short_grants,
                    Extra::SecondCoordinator => self.has_second_coordinator,
                    Extra::Traffic => self.has_traffic,
                };
                !has && self.births == 0 && self.cooling.is_empty() && self.away.count() == 0
            }
            Step::Month
                if self.has_refresh_rule
                    && self.has_stalled_key()
                    && !self.can_rule_finish_all() =>
            {
                false
            }
            Step::Month if self.is_yearly_version_near() || self.is_below_a_threshold() => false,
            Step::Wait | Step::Month => self.stuck().is_none(),
            Step::Fetch => self.backs_up_keys() && !self.keys.is_empty(),
            Step::Rescue(_) => self.living().next().is_some(),
            Step::Restore(_) => self.can_recover(Source::Backup),
            Step::Renewal(stage) => self.can_take(stage),
            Step::Recovery(Phase::Plan(source)) => {
                self.recovery.is_none() && self.can_recover(source)
            }
            Step::Recovery(phase) => self.recovery.as_ref().is_some_and(|r| r.next == phase),
            Step::Kill(Victim::Node(node)) if !self.running().has(node) => false,
            Step::Kill(_) => self.interruptible().is_some(),
            Step::Admin(node, duty) => self.can_administer(node, duty),
            Step::Stall(name) => self.can_stall(name),
            Step::Attempt(attempt) => self.can_attempt(attempt),
            Step::Once(decision) => self.can_allow_once(decision),
            Step::Evict(node) => self.eviction(node).is_some(),
            Step::Rollback(withdrawal) => {
                self.recovery.is_none() && self.reversal(withdrawal).is_some()
            }
        }
    }

    fn can_revise(&self, step: Step) -> bool {
        match step {
            Step::Plan(Disable(_) | Enable(_))
            | Step::Edit(Disable(_) | Enable(_))
            | Step::MakeAuthoritative
                if self.is_earlier_release =>
            {
                false
            }
            Step::Plan(decision) if decision.setting().is_none() || !self.can_decide(decision) => {
                false
            }
            Step::Plan(_) => {
                let mut edited = self.clone();
                edited.revise(step);
                edited.can_apply(Course::Smooth)
            }
            Step::Edit(decision) => self.file().can_state(decision),
            Step::Omit(setting) => {
                self.file().has(setting) && setting != Setting::Client(Party::Ann)
            }
            Step::Revert(revisions) => {
                self.files.get(revisions).is_some_and(|f| **f != *self.file())
            }
            Step::MakeAuthoritative => !self.file().is_authoritative,
            _ => true,
        }
    }

    pub(super) fn can_stop(&self, node: Node) -> bool {
        self.running().has(node)
            && self.away.count() < 2
            && self.running().count() > 3
            && self.can_lose(node)
    }

    /// Returns a waiting decision that could not be carried out now, as when its nodes are away.
    pub(crate) fn stuck(&self) -> Option<Decision> {
        let mut later = self.clone();
        for waiting in later.pass(super::WAIT) {
            let needs_nodes = self.subjects(waiting.decision).iter().any(|subject| {
                matches!(subject, Subject::Shares(_) | Subject::Roster | Subject::Backups)
            });
            let is_copied =
                matches!(waiting.decision, RenewNode(node) if later.is_next_identity_halted(node));
            if is_copied || needs_nodes && !later.fits(waiting.decision) {
                return Some(waiting.decision);
            }
            later.apply(waiting);
        }
        None
    }

    pub(super) fn can_decide(&self, decision: Decision) -> bool {
        let may_contest = matches!(decision, Grant(..) | Ungrant(..));
        // A drain has orders only for the keys that exist.
        let outgrows_drain = matches!(decision, Create(..) | Import(..) | Move(..))
            && self.waiting.iter().any(|waiting| matches!(waiting.decision, Drain(..)));
        (self.fits(decision) || self.does_without_member(decision))
            && self.keeps_owner_rule(decision)
            && !self.awaits(decision)
            && !outgrows_drain
            && !matches!(decision, Drain(from, _) if self.will_gain_key(from))
            && !self.may_wait_for_overdue(decision)
            && !self.crosses_renewal(decision)
            && (may_contest || self.rivals(decision).is_empty() || self.overtakes(decision))
    }

    /// Returns whether a waiting order brings the node a key, for which a drain would have no order.
    fn will_gain_key(&self, node: Node) -> bool {
        self.waiting.iter().any(|waiting| match waiting.decision {
            Move(name, to) => to.nodes.has(node) && self.held_by(node).all(|held| held != name),
            Create(.., to) | Import(.., to) => to.nodes.has(node),
            Drain(_, to) => to == node,
            _ => false,
        })
    }

    /// Returns whether a decision creates a version at once, if its order allows one absence.
    pub(crate) fn does_without_member(&self, decision: Decision) -> bool {
        let (scheme, Committee { threshold, nodes }) = match decision {
            Create(_, scheme, committee) | Import(_, scheme, committee) => (scheme, committee),
            Rotate(name) if self.keys.contains_key(&name) => {
                (self.keys[&name].scheme, self.keys[&name].newest().terms())
            }
            _ => return false,
        };
        nodes.minus(self.running()).count() == 1
            && nodes.count() >= threshold + 2
            && !scheme.is_hybrid()
            && !self.must_wait(decision)
            && Self { away: Nodes::default(), ..self.clone() }.fits(decision)
    }

    /// Returns whether the command generates an RSA key, and runs until it has dealt it.
    pub(crate) fn is_dealt(&self, decision: Decision) -> bool {
        match decision {
            Create(_, scheme, _) => scheme.is_rsa(),
            Rotate(name) => self.keys.get(&name).is_some_and(|key| key.scheme.is_rsa()),
            _ => false,
        }
    }

    /// New versions are judged by `can_create`.
    fn keeps_owner_rule(&self, decision: Decision) -> bool {
        let outside = |nodes: Nodes| nodes.iter().filter(|node| *node > OWN).count();
        let own = |nodes: Nodes| nodes.count() - outside(nodes);
        let may_move = |from: Committee, to: Committee| {
            self.owner_allows(to)
                || (to.threshold >= from.threshold
                    && outside(to.nodes) <= outside(from.nodes)
                    && own(to.nodes) <= own(from.nodes))
        };
        match decision {
            // What waits was drafted without the rule.
            NameOwner => {
                !self.has_owner
                    && self.waiting.is_empty()
                    && own(self.nodes) == usize::from(OWN)
                    && outside(self.nodes) <= usize::from(OWN)
            }
            EndOwner => self.has_owner,
            _ if !self.has_owner => true,
            Move(name, to) => self.keys[&name].versions.iter().all(|v| may_move(v.committee, to)),
            Drain(from, to) => self.living().all(|(.., Version { committee, .. })| {
                let nodes = committee.nodes.without(from).with(to);
                !committee.nodes.has(from)
                    || may_move(*committee, Committee { nodes, ..*committee })
            }),
            GiveMandate(committee) => self.owner_allows(committee),
            RenewMandate => self.mandate.iter().all(|m| self.owner_allows(m.committee)),
            AddNode(_) => outside(self.nodes) < usize::from(OWN),
            RemoveNode(node) => node > OWN,
            _ => true,
        }
    }

    pub(crate) fn is_own(&self, node: Node) -> bool {
        self.has_owner && node <= OWN
    }

    /// Returns whether too few own nodes are online to prove a withdrawal, which needs `N − T + 1`.
    pub(crate) fn lacks_own_nodes(&self) -> bool {
        let online = self.running().iter().filter(|node| self.is_own(*node)).count();
        self.has_owner && online + usize::from(OWN) < self.nodes.count()
    }

    /// Neither side has more than three nodes, so the threshold alone decides.
    pub(super) fn owner_allows(&self, committee: Committee) -> bool {
        !self.has_owner || committee.threshold > usize::from(OWN)
    }

    fn fits(&self, decision: Decision) -> bool {
        match decision {
            Create(name, scheme, committee) | Import(name, scheme, committee) => {
                !self.keys.contains_key(&name) && self.can_create(scheme, committee)
            }
            Thaw(target) => self.freezes.contains_key(&target),
            EndCoolingOff(name) => self.cooling.contains(&name),
            _ if decision.key().is_some_and(|name| !self.fits_key(name, decision)) => false,
            Drain(from, to) => self.can_drain(from, to),
            Repair => {
                let mut damaged = self.damaged().peekable();
                let node = self.node_to_repair();
                damaged.peek().is_some()
                    && self.overdue().all(|(key, v)| {
                        !v.is_damaged(node) || self.can_move_overdue(key, v, v.committee.nodes)
                    })
                    && damaged.all(|(name, _, v)| {
                        self.keys[&name].can_move()
                            && self.are_running(v.committee)
                            && !self.halts(v.committee.nodes)
                    })
            }
            AddClient(party) => !self.clients.contains(&party) && !self.revoked.contains(&party),
            Revoke(party) => party != Party::Ann && self.is_client(party),
            Join(party) => self.is_client(party) && !self.members.contains(&party),
            Leave(party) => self.members.contains(&party),
            Freeze(target) | FreezeAlone(target) => {
                let is_stranger = match target {
                    Target::Client(party) => !self.is_client(party),
                    Target::Dealings(node) => !self.nodes.has(node),
                    Target::All | Target::Key(_) => false,
                };
                !self.freezes.contains_key(&target) && !is_stranger
            }
            CoolOff(name) => !self.cooling.contains(&name),
            RequireHybrid => !self.requires_hybrid,
            EndHybrid => self.requires_hybrid,
            StartRefreshRule => !self.has_refresh_rule && self.after(decision).can_refresh_all(),
            EndRefreshRule => self.has_refresh_rule,
            NameReader => !self.has_reader && self.is_client(Party::Eve),
            EndReader => self.has_reader,
            GiveMandate(committee) => {
                self.mandate.as_ref().is_none_or(|mandate| mandate.is_stranded)
                    && self.are_running(committee)
                    && !self.requires_hybrid
            }
            RenewMandate => {
                self.is_mandate_paused() && self.mandate.as_ref().is_some_and(|m| !m.is_stranded)
            }
            EndMandate => self.mandate.is_some(),
            StartBackups => self.backups.is_none() && self.is_whole(),
            RenewBackups => self.are_backups_paused(),
            StopBackups => self.backups.is_some(),
            AddNode(node) => !self.indices.has(node) && self.indices.has(node - 1),
            RemoveNode(node) => {
                self.nodes.has(node)
                    && self.nodes.count() > 5
                    && self.held_by(node).next().is_none()
            }
            ReplaceNode(node) => {
                self.nodes.has(node)
                    && self.can_lose(node)
                    && self.running().without(node).count() >= 3
            }
            RenewNode(node) => self.can_renew(node),
            _ => true,
        }
    }

    fn fits_key(&self, name: Name, decision: Decision) -> bool {
        let Some(key) = self.keys.get(&name).filter(|key| !self.is_past(key.deletion)) else {
            return false;
        };
        let newest = key.newest();
        let is_halted = key.versions.iter().any(|v| self.halts(v.committee.nodes));
        let is_whole = key.versions.iter().all(|v| self.are_running(v.committee));
        let can_rotate = key.can_move()
            && (newest.ordered.is_none() || decision == Rotate(name) && name != Name::Shop)
            && key.versions.len() < MAX_VERSIONS
            && key.scheme != Scheme::Rsa
            && key.grants.contains(&Grantee::Ann)
            && self.can_create(key.scheme, newest.terms());
        match decision {
            CancelDeletion(_) => key.deletion.is_some(),
            // Shares stay fresh for as long as the deletion can be cancelled.
            Refresh(_) if self.is_past(key.deletion) => false,
            _ if key.deletion.is_some() && !matches!(decision, Refresh(_)) => false,
            Refresh(_) | ScheduleRefresh(_) if is_halted => false,
            Rotate(_) => can_rotate,
            StartRotation(_) => can_rotate && !key.scheme.is_rsa(),
            EndRotation(_) => key.rotation.is_some(),
            ScheduleRotation(_) => can_rotate && !key.scheme.is_rsa() && key.rotation.is_none(),
            Refresh(_) => {
                let Committee { threshold, nodes } = newest.terms_in_place();
                let can_spare = !key.scheme.is_hybrid()
                    && !key.is_split
                    && nodes.minus(self.away).count() > threshold.max(nodes.count() - 2);
                key.export.is_none() && key.frozen_at.count() == 0 && (is_whole || can_spare)
            }
            ScheduleRefresh(_) => key.can_move() && is_whole && !key.has_refreshes,
            Move(_, to) => {
                let is_uneven = key
                    .versions
                    .iter()
                    .any(|v| v.ordered.is_some() && v.committee != newest.committee);
                let waits_in_part = is_uneven && self.must_wait(decision);
                key.can_move()
                    && !waits_in_part
                    && !self.halts(to.nodes)
                    && !key.scheme.is_hybrid()
                    && to != newest.committee
                    && self.are_running(to)
            }
            Export(_) => {
                key.is_exportable
                    && key.can_move()
                    && !key.is_disabled
                    && newest.replaced.count() == 0
            }
            CloseExport(_) => key.export.is_some(),
            Disable(_) => !key.is_disabled,
            Enable(_) => key.is_disabled,
            Alias(_) => !key.has_alias,
            Require(_, demand) => self.can_require(name, demand),
            EndDemand(_) => key.demand.is_some(),
            DeleteVersion(_) => key.versions.len() > 1 && key.versions[0].deletion.is_none(),
            Grant(_, to) => {
                !key.grants.contains(&to) && to.party().is_none_or(|party| self.is_client(party))
            }
            AddCaller(_, to) => {
                let has_other = key.grants.iter().any(|other| other.party() == to.party());
                has_other && !key.grants.contains(&to) && self.is_client(Party::Gateway)
            }
            Ungrant(_, from) => key.grants.contains(&from),
            RequireApproval(_, scope) => !key.approvals.contains(&scope),
            EndApproval(_, scope) => key.approvals.contains(&scope),
            ApproveUse(_) => {
                let Committee { threshold, nodes } = newest.committee;
                matches!(key.scheme, Scheme::Decrypt | Scheme::Hybrid)
                    && 2 * self.serving(name, newest).count() >= nodes.count() + threshold
                    && self.refusal(User::Ann, name, newest) == Some(Refusal::Unapproved)
            }
            _ => true,
        }
    }

    fn is_mandated(&self, decision: Decision) -> bool {
        let Some(mandate) = self.mandate.as_ref().filter(|_| !self.is_mandate_paused()) else {
            return false;
        };
        if decision.key() != Some(Name::Shop)
            || self.is_frozen(Name::Shop, Party::Ann)
            || self.cooling.contains(&Some(Name::Shop))
            || !self.rivals(decision).is_empty()
            || (self.does_without_member(decision) && mandate.committee.mandated_absences() == 0)
            // A holder builds on the word of the mandate's threshold of nodes, wherever its key is.
            || self.running().count() < mandate.committee.threshold
            || self.is_lost(Name::Shop)
            || self.is_dealt(decision)
        {
            return false;
        }
        let key = || &self.keys[&Name::Shop];
        match decision {
            Create(_, scheme, committee) => committee == mandate.committee && !scheme.is_hybrid(),
            Rotate(_) => key().newest().committee == mandate.committee,
            Disable(_) | Delete(_) => !key().has_alias,
            Ungrant(_, Grantee::Group) => true,
            Enable(_) | CancelDeletion(_) | Grant(_, Grantee::Group) => !key().is_overruled,
            _ => false,
        }
    }

    pub(super) fn rules_allow(&self, scheme: Scheme, committee: Committee) -> bool {
        let must_be_hybrid = self.requires_hybrid
            && matches!(scheme, Scheme::Decrypt | Scheme::Wrap | Scheme::RsaOaep);
        !must_be_hybrid && self.owner_allows(committee)
    }

    pub(super) fn can_create(&self, scheme: Scheme, committee: Committee) -> bool {
        // A hybrid key needs more nodes than its threshold to wrap, and to be backed up.
        let fits = !scheme.is_hybrid() || (committee.threshold, committee.nodes.count()) == (3, 5);
        self.are_running(committee)
            && !self.are_backups_paused()
            && !self.halts(committee.nodes)
            && fits
            && self.rules_allow(scheme, committee)
    }

    fn can_drain(&self, from: Node, to: Node) -> bool {
        let mut held = self.living().filter(|(.., v)| v.committee.nodes.has(from)).peekable();
        // With a time for single keys, only a part of the drain would wait.
        (self.cooling.is_empty() || self.cooling.contains(&None))
            && held.peek().is_some()
            && self.overdue().filter(|(_, v)| v.committee.nodes.has(from)).all(|(key, v)| {
                let nodes = v.committee.nodes.without(from).with(to);
                !key.scheme.is_hybrid() && self.can_move_overdue(key, v, nodes)
            })
            && held.all(|(name, _, version)| {
                let (key, nodes) = (&self.keys[&name], version.committee.nodes);
                // The target takes the one vacant slot of a hybrid version, and has never had another.
                let has_slot = version.holders == nodes
                    && version.former.iter().all(|former| !former.nodes.has(to));
                key.can_move()
                    && (has_slot || !key.scheme.is_hybrid())
                    && !nodes.has(to)
                    && !self.halts(nodes.without(from).with(to))
                    && nodes.without(from).with(to).is_within(self.running())
            })
    }

    /// A renewal closes only if every node answers, and all that names the node can follow it.
    fn can_renew(&self, node: Node) -> bool {
        // The next identity is under no halt.
        let renewed = Self { suspects: self.suspects.without(node), ..self.clone() };
        let can_follow = |key: &Key| {
            key.can_move()
                && key.versions.iter().all(|v| v.deletion.is_none() && v.replaced.count() == 0)
                && (key.rotation.is_none()
                    || renewed.can_create(key.scheme, key.newest().committee))
        };
        let mandate_follows = |committee| self.owner_allows(committee) && !self.requires_hybrid;
        self.nodes.has(node)
            && !self.unerased.has(node)
            && !self.has_bad_canary(node)
            && !renewed.halts(self.nodes)
            && self.is_whole()
            && !self.may_keep_old_shares()
            && self.can_lose(node)
            && self.keys.values().all(can_follow)
            && !self.is_mandate_paused()
            && self.mandate.iter().all(|mandate| mandate_follows(mandate.committee))
    }

    /// The rule's start may refresh any key at once, and the model would not know which.
    fn can_refresh_all(&self) -> bool {
        self.is_whole()
            && !self.has_stalled_key()
            && !self.halts(self.nodes)
            && !self.waiting.iter().any(|waiting| waiting.decision.is_roster())
    }

    /// The model does not follow the versions of a yearly schedule.
    fn is_yearly_version_near(&self) -> bool {
        let mut schedules = self.keys.values().filter_map(|key| key.rotation);
        schedules.any(|r| r.is_yearly && r.since + 7 * super::MONTH < self.now)
    }

    pub(super) fn can_lose(&self, node: Node) -> bool {
        self.living().all(|(name, _, v)| {
            self.serving(name, v).without(node).count() >= v.committee.threshold
        })
    }

    fn are_running(&self, committee: Committee) -> bool {
        committee.nodes.is_within(self.running())
    }

    pub(super) fn is_client(&self, party: Party) -> bool {
        self.clients.contains(&party) && !self.revoked.contains(&party)
    }
}

impl Key {
    pub(super) fn can_move(&self) -> bool {
        self.export.is_none() && self.deletion.is_none() && self.frozen_at.count() == 0
    }
}

/// Returns whether a life writes a decision down without its taking effect.
fn has_file(decision: Decision) -> bool {
    !matches!(
        decision,
        Freeze(_)
            | FreezeAlone(_)
            | ApproveUse(_)
            | RenewMandate
            | RenewNode(_)
            | Require(..)
            | EndDemand(_)
            | Create(Name::Shop, ..)
    )
}
