//! Finds the decisions of a plan that reverse a revocation, a veto, a drain or a rule.
//!
//! A file does not say which state its author saw, so a stale checkout and a change of mind look alike.
//! The signers are told, and decide.

use super::{
    Item, Phase, Plan,
    dependencies::{action, notice},
    matching::is_given,
};
use crate::{
    decision::{Content, Decision, Stamp},
    desired::{Desired, Remark, Subject},
    diff::implies,
    snapshot::{RuleName, Setting, Snapshot},
};
use quorate_board::{Notice, approvals::Rule, cooling::Stage};
use quorate_recovery::Coverage;
use quorate_types::{
    Action, Grantee, NodeIndex,
    authority::meet::{effect, meet},
    mandate::Mandate,
};
use std::collections::BTreeSet;

impl Plan {
    pub(super) fn note_undoing(&mut self, snapshot: &Snapshot, desired: &Desired) {
        let (drained, mut found) = (drained_nodes(snapshot), Vec::new());
        for item in self.proposed() {
            let subject = || item.subject.clone();
            let nodes = returning_nodes(snapshot, &item.decision, &drained).into_iter();
            found.extend(
                nodes
                    .map(|at| Remark::Drained { subject: subject(), node: snapshot.node_name(at) }),
            );
            found.extend(
                restored(snapshot, item).map(|by| Remark::Restores { subject: subject(), by }),
            );
            found.extend(
                relaxed(snapshot, desired, item)
                    .map(|by| Remark::Relaxes { subject: subject(), by }),
            );
            found.extend(
                vetoed(snapshot, item)
                    .map(|by| Remark::Vetoed { subject: subject(), order: by.order }),
            );
        }
        for remark in found {
            if !self.remarks.contains(&remark) {
                self.remarks.push(remark);
            }
        }
    }
}

/// Returns the order that took away what an item gives.
fn restored(snapshot: &Snapshot, item: &Item) -> Option<Stamp> {
    match (&item.subject, item.phase) {
        (Subject::Value(revised), _) => {
            let (setting, mut next) =
                (snapshot.settings.get(revised)?, action(&item.decision)?.clone());
            // A bridge only repeats what its client has through a group.
            if let Action::SetAccess(access) = &mut next {
                access.grants.retain(|grant| !is_given(snapshot, &access.name, grant));
            }
            let values = setting.history.iter().map(|link| &link.order.action);
            let values: Vec<_> = [&setting.initial].into_iter().chain(values).collect();
            let last = values.iter().rposition(|earlier| both_give(setting, earlier, &next))?;
            // Without a later order, one that waits or was vetoed has taken it away.
            setting.history.get(last).or(setting.orders.narrowing.last()).map(Stamp::from)
        }
        (Subject::Rule(rule), Phase::Delegate) => snapshot.decided.get(rule).copied(),
        (Subject::Backup, Phase::Delegate) => Some(snapshot.backup.as_ref().ok()?.as_ref()?.stamp),
        (Subject::Rotation(key), Phase::Schedule) => {
            let rotation = snapshot.key(key)?.rotation.as_ref()?;
            (rotation.schedule.times == 0).then_some(rotation.stamp)
        }
        _ => None,
    }
}

/// Returns the order that set a rule which an item weakens.
fn relaxed(snapshot: &Snapshot, desired: &Desired, item: &Item) -> Option<Stamp> {
    if let Content::Backup(next) = &item.decision.value {
        let backup = snapshot.backup.as_ref().ok()?.as_ref()?;
        let is_wider =
            next.coverage.patterns().iter().any(|p| !backup.order.coverage.patterns().contains(p))
                && backup.order.coverage != Coverage::all();
        return (item.phase == Phase::ChangeBackup && (is_wider || next.generation.is_none()))
            .then_some(backup.stamp);
    }
    let (notice, rules) = (notice(&item.decision)?, snapshot.rules.as_ref().ok()?);
    let is_weaker = match notice {
        Notice::Rule(rule) => rule.wait < rules.waits.own(rule.key.as_ref()),
        Notice::RollbackRule(rule) => {
            rule.wait > 0 && !(1..=rule.wait).contains(&rules.rollbacks.own(rule.key.as_ref()))
        }
        Notice::RefreshRule(rule) => {
            rules.refresh.is_some_and(|old| !(1..=old).contains(&rule.every))
        }
        Notice::HybridRule(rule) => !rule.is_required,
        Notice::OwnerRule(_) => rules.owner.is_some(),
        Notice::Readers(rule) => rule.0.iter().any(|reader| !rules.readers.contains(reader)),
        // The end of a plan's own guard relaxes nothing.
        Notice::ApprovalRule(rule) if item.phase == Phase::Relax => {
            snapshot.approvals.iter().flatten().any(|old| {
                rule.replaces.contains(&old.stamp.order) && !is_kept(snapshot, desired, &old.value)
            })
        }
        Notice::Mandate(new) if item.phase == Phase::ChangeMandate => {
            !snapshot.held_mandates().any(|old| {
                old.prefix == new.prefix
                    && is_renamed(snapshot, desired, &old.holder, &new.holder)
                    && Mandate { holder: old.holder.clone(), ..new.clone() }.is_within(old)
            })
        }
        _ => false,
    };
    snapshot.decided.get(&RuleName::from_notice(notice)?).copied().filter(|_| is_weaker)
}

/// Returns whether the file demands a group's approvals under the group's new name.
fn is_kept(snapshot: &Snapshot, desired: &Desired, old: &Rule) -> bool {
    desired.keys.get(&old.key).into_iter().flat_map(|key| &key.approvals).any(|new| {
        let grantees = old.grantee.as_ref().zip(new.grantee.as_ref());
        implies(new, old)
            && grantees.is_some_and(|(from, to)| is_renamed(snapshot, desired, from, to))
    })
}

/// Returns whether a group of the file has exactly those whom another group has today.
fn is_renamed(snapshot: &Snapshot, desired: &Desired, old: &Grantee, new: &Grantee) -> bool {
    let (Grantee::Group(old), Grantee::Group(new)) = (old, new) else { return false };
    snapshot.group(old).zip(desired.groups.get(new)).is_some_and(|(old, new)| {
        let members = old.members.iter().map(|m| m.client).filter(|m| !snapshot.is_revoked(m));
        members.eq(new.members.iter().map(|m| m.client)) && old.issuers == new.issuers
    })
}

/// Returns a vetoed order that an item repeats, wholly or in part.
fn vetoed(snapshot: &Snapshot, item: &Item) -> Option<Stamp> {
    let vetoed = snapshot.waiting.iter().flatten().filter(|order| order.stage == Stage::Vetoed);
    let mut decisions = vetoed.filter_map(|order| order.decision.as_ref());
    let is_repeated =
        |vetoed: &Decision| match (&item.subject, action(vetoed), action(&item.decision)) {
            (Subject::Value(revised), Some(vetoed), Some(next)) => snapshot
                .settings
                .get(revised)
                .is_none_or(|setting| both_give(setting, vetoed, next)),
            _ => !item.restricts(),
        };
    let is_about =
        |vetoed: &Decision| Subject::from_decision(vetoed).as_ref() == Some(&item.subject);
    decisions.rfind(|vetoed| is_about(vetoed) && is_repeated(vetoed)).map(|vetoed| vetoed.stamp)
}

/// Returns whether two values both allow something that nodes refuse today.
fn both_give(setting: &Setting, a: &Action, b: &Action) -> bool {
    effect(&setting.served, &meet(b, a)).gives
}

/// Returns the nodes on which a decision puts shares, although they are drained or its mandate omits them.
fn returning_nodes(
    snapshot: &Snapshot,
    decision: &Decision,
    drained: &BTreeSet<NodeIndex>,
) -> BTreeSet<NodeIndex> {
    let nodes = |mandate: &Mandate| -> BTreeSet<_> {
        mandate.seats.iter().flat_map(|seat| seat.committee.indices()).collect()
    };
    match (action(decision), notice(decision)) {
        (Some(Action::CreateKey(create)), _) => drained & &create.committee.indices().collect(),
        (_, Some(Notice::Mandate(new))) => {
            let held = snapshot.mandates.as_ref().ok().and_then(|all| all.get(&new.prefix));
            // A mandate that has lost a node must get another.
            match held.filter(|held| {
                held.mandate.seats.iter().all(|s| snapshot.has_members(&s.committee))
            }) {
                Some(held) => &nodes(new) - &nodes(&held.mandate),
                None => drained & &nodes(new),
            }
        }
        _ => BTreeSet::new(),
    }
}

/// Returns the nodes that hold no share of any key, in a cluster in which shares have moved.
fn drained_nodes(snapshot: &Snapshot) -> BTreeSet<NodeIndex> {
    let keys = snapshot.keys.iter().flatten().filter(|(name, _)| !snapshot.is_deleted(name));
    let (mut holders, mut has_moves) = (BTreeSet::new(), false);
    for version in keys.flat_map(|(_, key)| snapshot.kept_versions(key)) {
        holders.extend(version.terms.committee.indices());
        has_moves |= version.moved.is_some();
    }
    let nodes = snapshot.roster.nodes.iter().map(|node| node.index);
    nodes.filter(|node| has_moves && !holders.contains(node)).collect()
}
