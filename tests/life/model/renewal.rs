//! Renewals and guided replacements, stage by stage: what stops one, and which keys follow it.

use super::{Hours, Key, Model, Rotation, Version, WEEK, Waiting};
use crate::step::{Decision, Duty, Name, Node, Nodes, Stage};

/// The lifetime of a canary.
pub(crate) const CANARY: Hours = 30 * 24;
/// The lifetime of a roster's announcement.
const ANNOUNCEMENT: Hours = 30 * 24;

/// A renewal or replacement whose roster is not in effect yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Renewal {
    pub(crate) node: Node,
    pub(crate) is_replacement: bool,
    /// `Propose`, `Approve`, or `Continue` once the roster is announced.
    pub(crate) next: Stage,
    since: Hours,
}

/// Why a renewal must be refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    Canary,
    CopiedIdentity,
    HaltedMember,
    FrozenMember,
    OpenRenewal,
    TooFewShares,
    NoSpare,
}

/// Whether a key lacks shares. The model does not know of each share that a schedule has repaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Risk {
    Absent,
    Possible,
    Certain,
}

impl Renewal {
    pub(crate) fn roster(self) -> Decision {
        if self.is_replacement {
            Decision::ReplaceNode(self.node)
        } else {
            Decision::RenewNode(self.node)
        }
    }
}

/// Returns whether a sequel takes a waiting mandate to the new identities of these nodes.
fn can_follow(waiting: &Waiting, nodes: Nodes) -> bool {
    waiting.is_stranded
        && matches!(waiting.decision, Decision::GiveMandate(to) if to.nodes.is_within(nodes))
}

impl Model {
    pub(super) fn can_take(&self, stage: Stage) -> bool {
        let has_rival = self.waiting.iter().any(|w| w.decision.is_roster() && !self.is_staged(w));
        let next = self.renewal.map(|renewal| renewal.next);
        let is_free = matches!(next, None | Some(Stage::Propose));
        let is_known = self.obstacle(stage).is_some()
            || self
                .guarded(stage)
                .is_none_or(|node| self.can_lose(node) && !self.may_doubt_deletion())
                && (stage != Stage::Resume || self.spare_risk(stage) == Risk::Absent);
        let is_turn = match stage {
            Stage::Prepare(node) => is_free && self.running().minus(self.unerased).has(node),
            Stage::Invite(node) => is_free && self.away.has(node),
            Stage::Propose | Stage::Approve => next == Some(stage),
            Stage::Reject => next == Some(Stage::Approve),
            Stage::Resume => next == Some(Stage::Continue),
            Stage::Continue => next == Some(stage) || is_free && self.has_sequel(),
        };
        let moves = matches!(stage, Stage::Approve | Stage::Continue);
        let is_doubtful = self.may_hide_key() || moves && self.may_block_later_version();
        is_turn && is_known && !has_rival && !is_doubtful
    }

    /// Returns whether a version holds up the next one's move, unless nodes have destroyed it by now.
    fn may_block_later_version(&self) -> bool {
        let away = self.dead_node().into_iter().fold(self.away, Nodes::without);
        self.overdue().filter(|(key, _)| !self.is_past(key.deletion)).any(|(key, version)| {
            let nodes = version.committee.nodes;
            let absent = nodes.count() - nodes.minus(away).minus(key.frozen_at).count();
            version.absences < absent && key.versions.get(1).is_some_and(|v| absent <= v.absences)
        })
    }

    /// Returns whether a waiting roster is left to later steps, and not submitted as soon as it is due.
    pub(crate) fn is_staged(&self, waiting: &Waiting) -> bool {
        self.renewal.is_some_and(|r| r.next == Stage::Continue && r.roster() == waiting.decision)
    }

    /// Returns whether a roster would leave an unfinished renewal without its node or its card.
    pub(super) fn crosses_renewal(&self, decision: Decision) -> bool {
        self.renewal.is_some_and(|renewal| match decision {
            Decision::RenewNode(_) => true,
            Decision::ReplaceNode(node) | Decision::RemoveNode(node) => node == renewal.node,
            _ => false,
        })
    }

    /// Returns the node that counts as dead, since an invited machine is to take its place.
    pub(crate) fn dead_node(&self) -> Option<Node> {
        self.renewal.filter(|renewal| renewal.is_replacement).map(|renewal| renewal.node)
    }

    /// Returns the renewal whose roster a stage signs or submits.
    pub(crate) fn advanced_by(&self, stage: Stage) -> Option<Renewal> {
        let stage = if stage == Stage::Resume { Stage::Continue } else { stage };
        self.renewal.filter(|renewal| renewal.next == stage)
    }

    /// Nothing about the old machine stops a replacement.
    fn guarded(&self, stage: Stage) -> Option<Node> {
        self.advanced_by(stage).filter(|r| !r.is_replacement).map(|renewal| renewal.node)
    }

    pub(crate) fn obstacle(&self, stage: Stage) -> Option<Obstacle> {
        let node = self.guarded(stage)?;
        let held = || self.living().filter(|(.., v)| v.committee.nodes.has(node));
        let is_halted = held().any(|(.., v)| self.halts(v.committee.nodes.without(node)));
        let is_frozen = held().any(|(name, _, v)| {
            let frozen = self.keys[&name].frozen_at.minus(self.away);
            frozen.and(v.committee.nodes).count() > v.absences
        });
        let lacks_spare = self.spare_risk(stage) == Risk::Certain;
        let obstacles = [
            (self.has_bad_canary(node), Obstacle::Canary),
            (self.is_next_identity_halted(node), Obstacle::CopiedIdentity),
            (is_halted, Obstacle::HaltedMember),
            (is_frozen, Obstacle::FrozenMember),
            (stage == Stage::Propose && self.successors().count() > 0, Obstacle::OpenRenewal),
            (self.shortage(node, |_| 0) == Risk::Certain, Obstacle::TooFewShares),
            // That command has no option to accept it.
            (stage == Stage::Resume && lacks_spare, Obstacle::NoSpare),
        ];
        obstacles.into_iter().find_map(|(applies, obstacle)| applies.then_some(obstacle))
    }

    pub(super) fn is_next_identity_halted(&self, node: Node) -> bool {
        self.halted().and(self.copied).minus(self.unnamed.and(self.away)).has(node)
    }

    /// Returns whether the signer of a stage must be warned of a halt, since no check can stop it.
    pub(crate) fn warns_of_halt(&self, stage: Stage) -> bool {
        matches!(stage, Stage::Propose | Stage::Approve)
            && self.guarded(stage).is_some_and(|node| self.halted().and(self.copied).has(node))
    }

    pub(crate) fn has_bad_canary(&self, node: Node) -> bool {
        self.is_past(self.canaries.get(&node).copied())
    }

    /// Only the proposer has to accept a committee that never has a spare.
    pub(crate) fn spare_risk(&self, stage: Stage) -> Risk {
        let spare = |Version { committee, .. }: &Version| {
            (stage == Stage::Propose || committee.nodes.count() > committee.threshold + 1).into()
        };
        self.guarded(stage).map_or(Risk::Absent, |node| self.shortage(node, spare))
    }

    /// Returns whether a version of this node would lack its threshold and its spare shares without it.
    pub(crate) fn shortage(&self, node: Node, spare: impl Fn(&Version) -> usize) -> Risk {
        let held = self.living().filter(|(.., v)| v.committee.nodes.has(node));
        let risks = held.map(|(name, _, v)| {
            let lacks =
                |nodes: Nodes| nodes.without(node).count() < v.committee.threshold + spare(v);
            if lacks(v.committee.nodes.minus(v.replaced).minus(self.away)) {
                Risk::Certain
            } else if lacks(self.serving(name, v)) {
                Risk::Possible
            } else {
                Risk::Absent
            }
        });
        risks.max().unwrap_or(Risk::Absent)
    }

    /// Returns whether a stage's command ends because the roster cools off.
    pub(crate) fn cools_off(&self, stage: Stage) -> bool {
        self.advanced_by(stage).is_some_and(|renewal| match stage {
            Stage::Propose => false,
            Stage::Approve => self.must_wait(renewal.roster()),
            _ => self.now == renewal.since,
        })
    }

    pub(super) fn take_stage(&mut self, stage: Stage) {
        let since = self.now;
        match (stage, self.advanced_by(stage)) {
            _ if self.obstacle(stage).is_some() => {}
            (Stage::Prepare(node), _) => {
                self.copied = self.copied.without(node);
                let next = Stage::Propose;
                self.renewal = Some(Renewal { node, is_replacement: false, next, since });
            }
            (Stage::Invite(node), _) => {
                let next = Stage::Approve;
                self.renewal = Some(Renewal { node, is_replacement: true, next, since });
            }
            (Stage::Reject, _) => self.renewal = None,
            (Stage::Propose, Some(renewal)) => {
                self.renewal = Some(Renewal { next: Stage::Approve, since, ..renewal });
            }
            (Stage::Approve, Some(renewal)) if self.cools_off(stage) => {
                self.waiting.push(self.signed(renewal.roster()));
                self.renewal = Some(Renewal { next: Stage::Continue, since, ..renewal });
            }
            _ if self.cools_off(stage) => {}
            (_, renewal) => {
                renewal.into_iter().for_each(|renewal| self.switch(renewal));
                if stage != Stage::Resume {
                    self.carry_out_sequel();
                }
            }
        }
    }

    /// Puts the roster into effect. It overtakes the orders that wait, and strands a waiting mandate.
    fn switch(&mut self, Renewal { node, is_replacement, .. }: Renewal) {
        let before = self.clone();
        self.waiting.retain(|waiting| waiting.decision.is_posting());
        for waiting in &mut self.waiting {
            waiting.is_stranded |=
                matches!(waiting.decision, Decision::GiveMandate(to) if to.nodes.has(node));
        }
        self.enact(Decision::ReplaceNode(node));
        if is_replacement {
            return;
        }
        (self.away, self.unerased) = (before.away, self.unerased.with(node));
        for (key, old) in self.keys.values_mut().zip(before.keys.values()) {
            key.frozen_at = old.frozen_at;
            for (version, old) in key.versions.iter_mut().zip(&old.versions) {
                if old.holders.has(node) {
                    version.in_former_homes = version.in_former_homes.with(node);
                }
            }
        }
    }

    /// Returns the nodes that lack a share because they have a new identity.
    pub(crate) fn successors(&self) -> Nodes {
        self.living().flat_map(|(.., version)| version.replaced.iter()).collect()
    }

    pub(crate) fn has_sequel(&self) -> bool {
        self.successors().count() > 0
            || self.can_mandate_follow()
            || self.waiting.iter().any(|waiting| can_follow(waiting, self.nodes))
    }

    /// Returns whether the mandate is in force again, although its signers had left in `before`.
    pub(crate) fn has_revived_mandate(&self, before: &Self) -> bool {
        let is_signed = |model: &Self| model.mandate.as_ref().map(|m| model.is_quorum(&m.signers));
        (is_signed(before), is_signed(self)) == (Some(false), Some(true))
    }

    fn can_mandate_follow(&self) -> bool {
        self.mandate
            .as_ref()
            .is_some_and(|m| m.is_stranded && m.committee.nodes.is_within(self.nodes))
    }

    fn carry_out_sequel(&mut self) {
        if !self.successors().is_within(self.running()) {
            return;
        }
        let (signers, follows) = (self.signers(None), self.can_mandate_follow());
        if let Some(mandate) = self.mandate.as_mut().filter(|_| follows) {
            (mandate.is_stranded, mandate.signers) = (false, signers.into());
        }
        let nodes = self.nodes;
        for waiting in self.waiting.iter_mut().filter(|waiting| can_follow(waiting, nodes)) {
            (waiting.is_stranded, waiting.signers) = (false, signers);
        }
        // A key's new order overtakes the move that waits.
        let moved = self.keys.keys().filter(|name| self.gets_new_order(**name));
        let overtaken =
            Vec::from_iter(moved.flat_map(|name| self.rivals(Decision::Refresh(*name))));
        self.waiting.retain(|waiting| !overtaken.contains(&waiting.decision));
        for key in self.keys.values_mut() {
            key.is_move_ordered = true;
        }
        self.finish_moves(|_, _| true);
        for (name, key) in self.keys.clone() {
            let is_sure = key.can_move()
                && key.newest().replaced.count() == 0
                && self.can_create(key.scheme, key.newest().committee);
            if let Some(rotation) = self.key_mut(name).rotation.as_mut().filter(|r| r.is_stranded) {
                rotation.is_stranded = false;
                rotation.is_disturbed |= !is_sure;
            }
        }
        self.revive_schedules();
    }

    /// Returns whether a renewal adds an order to a key's chain. It repeats only the newest order,
    /// and applies those of the other versions even if that one fails. Earlier releases stop there.
    fn gets_new_order(&self, name: Name) -> bool {
        let lacking = self.living().filter(|(key, _, v)| *key == name && v.replaced.count() > 0);
        match (lacking.count(), self.keys[&name].is_move_ordered) {
            (0, _) | (1, true) => false,
            (_, true) if self.is_earlier_release => self.movable().any(|(key, _)| key == name),
            _ => true,
        }
    }

    /// A renewal may take along a schedule from before a recovery.
    pub(super) fn revive_schedules(&mut self) {
        for key in self.keys.values_mut().filter(|key| key.has_former_schedule) {
            let rotation = Rotation::new(key.newest().committee, self.now, false);
            key.may_resume = true;
            key.rotation.get_or_insert(Rotation { is_disturbed: true, ..rotation });
        }
    }

    /// Returns the keys whose paused schedule is overdue, and may have been started by a move.
    pub(crate) fn overdue_schedules(&self) -> Vec<Name> {
        let overdue =
            self.keys.iter().filter(|(_, key)| key.may_resume && self.is_past(key.former_due));
        overdue.filter(|_| self.recovery.is_none()).map(|(name, _)| *name).collect()
    }

    /// Returns the versions whose move is ordered, and that nothing holds up. A key's versions move in
    /// turn, up to the first that cannot.
    pub(crate) fn movable(&self) -> impl Iterator<Item = (Name, &Version)> {
        self.keys.iter().filter(|(_, key)| key.is_move_ordered).flat_map(|(name, key)| {
            let open =
                key.versions.iter().filter(|v| v.replaced.count() > 0 && !self.is_due(key, v));
            open.take_while(|v| self.can_follow(key, v)).map(|version| (*name, version))
        })
    }

    pub(crate) fn finish_moves(&mut self, is_finished: impl Fn(Name, &Version) -> bool) {
        let finished = self.movable().filter(|(name, version)| is_finished(*name, version));
        let births: Vec<_> = finished.map(|(_, version)| version.birth).collect();
        self.follow(|version| births.contains(&version.birth).then(|| version.terms()));
    }

    fn can_follow(&self, key: &Key, version: &Version) -> bool {
        let nodes = version.committee.nodes;
        let present = nodes.minus(self.away).minus(key.frozen_at);
        !self.halts(nodes) && nodes.minus(present).count() <= version.absences
    }

    /// Returns whether nothing can keep `cluster renew` from reporting that no renewal is open.
    pub(crate) fn must_close(&self) -> bool {
        let has_sure_schedule =
            |(name, key): (&Name, &Key)| key.rotation.is_none() || self.must_rotate(*name);

        self.away.count() == 0
            && !self.may_keep_old_shares()
            && self.successors().count() == 0
            && !self.is_mandate_paused()
            && self.keys.iter().all(has_sure_schedule)
    }

    /// Returns whether shares may keep a renewal open that no move ends at once: those that await their
    /// destruction, and the outdated ones of a node that was offline.
    pub(crate) fn may_keep_old_shares(&self) -> bool {
        self.keys.values().any(|key| {
            key.versions.iter().any(|v| {
                let is_overdue = !key.is_deletion_agreed && self.is_due(key, v);
                is_overdue && v.replaced.count() > 0
                    || v.stragglers.and(self.nodes).minus(v.holders).count() > 0
            })
        })
    }

    /// Returns whether a node's former home is known to have a share that has not moved.
    pub(crate) fn needs_former_home(&self, node: Node) -> bool {
        self.living().any(|(.., version)| version.in_former_homes.has(node))
    }

    pub(super) fn expire_renewal(&mut self) {
        let is_over = |renewal: &mut Renewal| match renewal.next {
            Stage::Propose => false,
            Stage::Approve => renewal.since + WEEK <= self.now,
            _ => renewal.since + ANNOUNCEMENT <= self.now,
        };
        if let Some(renewal) = self.renewal.take_if(is_over) {
            self.waiting.retain(|waiting| waiting.decision != renewal.roster());
        }
    }

    pub(super) fn can_administer(&self, node: Node, duty: Duty) -> bool {
        let is_valid = self.canaries.contains_key(&node) && !self.has_bad_canary(node);
        match duty {
            Duty::SignCanary => self.nodes.has(node) && !is_valid,
            Duty::WithdrawCanary => is_valid,
            _ if !self.running().has(node) => false,
            Duty::Freeze(name) => self.keys.get(&name).is_some_and(|key| {
                key.can_move() && key.newest().holders.has(node) && self.can_lose(node)
            }),
            Duty::Thaw(name) => self.keys.get(&name).is_some_and(|key| key.frozen_at.has(node)),
        }
    }

    pub(super) fn administer(&mut self, node: Node, duty: Duty) {
        match duty {
            Duty::SignCanary => _ = self.canaries.insert(node, self.now + CANARY),
            Duty::WithdrawCanary => _ = self.canaries.insert(node, self.now),
            Duty::Freeze(name) => self.key_mut(name).frozen_at = Nodes::default().with(node),
            Duty::Thaw(name) => self.key_mut(name).frozen_at = Nodes::default(),
        }
    }
}
