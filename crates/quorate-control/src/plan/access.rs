//! Plans who may use which key: new keys, grants, groups, and whether keys are disabled.
//!
//! Two invariants hold after any part of the plan that respects its dependencies:
//!
//! 1. No request passes that both the old and the new state refuse.
//! 2. A grant covers each request that a grant covers in both states.
//!
//! They are about the keys that the file names, and the members that operators name.

use super::{
    Phase, Planner,
    bridge::{Bridges, Groups, Side, covers, find, grantee, narrowed},
};
use crate::desired::{Key, Remark, is_same_time};
use quorate_crypto::PublicKey;
use quorate_types::{
    Action, CreateKey, Disabled, Grant, Grantee, GroupName, KeyGrant, KeyName, Millis, Revised,
    SetAccess, SetGroup, SetKeyState, authority::meet::meet,
};
use std::collections::BTreeSet;

/// The groups before and after a plan, and what the changes of keys demand of them.
#[derive(Default)]
pub(super) struct GroupChanges {
    pub(super) before: Groups,
    pub(super) after: Groups,
    /// The groups that rules about approvals name, and whose members leave only after the guards.
    pub(super) guarded: BTreeSet<GroupName>,
    /// The groups whose keys or mandates change too.
    entangled: BTreeSet<GroupName>,
    /// The members that stay until their bridges are in effect.
    kept: BTreeSet<(GroupName, PublicKey)>,
}

impl Planner<'_> {
    pub(super) fn access(&mut self) {
        let desired = self.desired;
        let mut groups = GroupChanges::default();
        for name in self.snapshot.groups.iter().flatten().chain(desired.groups.keys()) {
            let before = self.comparable_group(name);
            groups.after.insert(name.clone(), desired.groups.get(name).unwrap_or(&before).clone());
            groups.before.insert(name.clone(), before);
        }
        for mandate in self.replaced_mandates() {
            groups
                .entangled
                .extend(group(&mandate.holder).into_iter().chain(&mandate.grant_within).cloned());
        }
        let revokes = self.has(Phase::Revoke);
        desired.keys.iter().for_each(|(name, key)| self.key(name, key, &mut groups, revokes));
        desired.groups.keys().for_each(|name| self.group(name, &groups));
    }

    fn key(&mut self, name: &KeyName, key: &Key, groups: &mut GroupChanges, revokes: bool) {
        let creation = first_version(key, self.snapshot.now);
        let (mut old, new) = self.comparable_grants(key, creation.as_ref());
        let is_uneven = creation.is_none() && self.add_other_versions(&mut old);
        let rules = self.approvals_in_force(name);
        let granted = old.grants.iter().chain(&new.grants).filter_map(|grant| group(&grant.to));
        let mut changing: BTreeSet<_> = granted.cloned().collect();
        // A client that is to be revoked is still in its groups.
        let awaits_revocation = revokes && !changing.is_empty();
        let ruled = rules.iter().chain(&key.approvals).filter_map(|rule| rule.grantee.as_ref());
        changing.extend(ruled.filter_map(group).cloned());
        changing.retain(|name| groups.before.get(name) != groups.after.get(name));
        let changes_state = self.state(name, key);
        let changes_rules = changes_state || super::approvals::differ(&rules, &key.approvals);
        let mut guards = Vec::new();
        if changes_rules || is_uneven || old != new || changing.len() > 1 {
            guards = self.guards([&rules, &key.approvals], [&old, &new], groups);
            groups.entangled.extend(changing.iter().cloned());
        }
        self.approvals(key, rules.clone(), guards);
        if let Some(create) = creation {
            self.order(Phase::Create, Action::CreateKey(create));
            return self.revise(
                Action::SetAccess(old),
                [(Phase::GrantNew, Action::SetAccess(new))],
                false,
            );
        }
        let is_entangled = changes_rules || !changing.is_empty() || awaits_revocation;
        let mut bridges = Bridges::default();
        // One order that does not wait changes all grants in the same moment.
        if is_entangled || old != new && self.may_wait(name) {
            let (before, after) = (&groups.before, &groups.after);
            let sides =
                (Side { access: &old, groups: before }, Side { access: &new, groups: after });
            bridges = Bridges::new(sides.0, sides.1, self.snapshot.now);
        }
        groups.kept.extend(bridges.kept_members.drain(..));
        let uncovered = bridges.uncovered.drain(..);
        self.remarks
            .extend(uncovered.map(|client| Remark::Interrupted { key: name.clone(), client }));
        let values = match is_entangled || !bridges.grants.is_empty() {
            true => {
                passage(&old, new, &bridges, if is_uneven { Phase::Guarded } else { Phase::First })
            }
            false => vec![(Phase::First, new)],
        };
        let is_forced = is_uneven || self.needs_one_list(key, &old);
        let values = values.into_iter().map(|(phase, access)| (phase, Action::SetAccess(access)));
        self.revise(Action::SetAccess(old), values, is_forced);
    }

    fn group(&mut self, name: &GroupName, groups: &GroupChanges) {
        let (before, after) = (&groups.before[name], &groups.after[name]);
        let mut staying = after.clone();
        staying.members.clone_from(&before.members);
        staying.members.retain(|m| {
            after.contains(&m.client) || groups.kept.contains(&(name.clone(), m.client))
        });
        let [old, new, staying] = [before.clone(), after.clone(), staying].map(Action::SetGroup);
        let is_new = self.snapshot.groups.as_ref().is_ok_and(|known| !known.contains(name));
        let is_forced = is_new && old == new || self.is_disputed(&Revised::Group(name.clone()));
        let (first, narrow) = (meet(&old, &staying), meet(&old, &new));
        // New members depend on these phases, and the members who leave must not.
        let would_depend = self.has(Phase::Tighten) || self.has(Phase::NarrowMandate);
        if first == narrow && !would_depend && !groups.entangled.contains(name) {
            return self.revise(old, [(Phase::First, new)], is_forced);
        }
        let phase = if groups.guarded.contains(name) { Phase::Guarded } else { Phase::First };
        self.revise(
            old,
            [(phase, first), (Phase::Narrow, narrow), (Phase::WidenGroup, new)],
            is_forced,
        );
    }

    /// Disables or enables a key, and returns whether it does. Only an explicit `false` enables one.
    fn state(&mut self, name: &KeyName, key: &Key) -> bool {
        let state = self.snapshot.state(name).cloned();
        let state = state.unwrap_or_else(|| SetKeyState::initial(name.clone()));
        let is_disputed = self.is_disputed(&Revised::KeyState(name.clone()));
        let (phase, disabled) = match (key.is_disabled, state.disabled == Disabled::All) {
            (Some(true), true) if !is_disputed => return false,
            (Some(true), _) if key.creation.is_some() => (Phase::ProtectNew, Disabled::All),
            (Some(true), _) => (Phase::First, Disabled::All),
            (Some(false), true) => (Phase::Enable, Disabled::Versions(Vec::new())),
            (_, is_disabled) => {
                let remark = if is_disabled { Remark::Disabled } else { Remark::DisabledVersions };
                // Nobody can enable a deleted version.
                let deleted = state.version_deletions();
                let can_enable = match &state.disabled {
                    Disabled::All => true,
                    Disabled::Versions(some) => some.iter().any(|v| !deleted.contains_key(v)),
                };
                self.remarks.extend(can_enable.then(|| remark(name.clone())));
                return false;
            }
        };
        let mut state = SetKeyState { disabled, ..state };
        state.disable_deleted_versions();
        self.order(phase, Action::SetKeyState(state));
        true
    }

    /// Orders each value that differs from the one before it. `is_forced` orders the first in any case.
    fn revise(
        &mut self,
        mut value: Action,
        next: impl IntoIterator<Item = (Phase, Action)>,
        mut is_forced: bool,
    ) {
        for (phase, next) in next {
            if std::mem::take(&mut is_forced) || next != value {
                self.order(phase, next.clone());
            }
            value = next;
        }
    }

    /// Adds what only other versions of a key grant, and returns whether its versions differ.
    fn add_other_versions(&self, access: &mut SetAccess) -> bool {
        let others = self.snapshot.other_access(&access.name).into_iter();
        let others: Vec<_> = others.map(|other| self.aligned(other, access)).collect();
        let is_uneven = others.iter().any(|other| other != access);
        for grant in others.into_iter().flat_map(|other| other.grants) {
            if !find(access, &grant.to).is_some_and(|known| covers(&access.name, known, &grant)) {
                access.put(grant);
            }
        }
        is_uneven
    }

    /// Returns whether some nodes have other grants, or scheduled versions would get others.
    fn needs_one_list(&self, key: &Key, newest: &SetAccess) -> bool {
        let subject = Revised::Access(newest.name.clone());
        // A schedule extends the grants of the versions that it creates.
        let would_extend = !self.has_order(&subject)
            && key.rotate_every.is_some()
            && key.rotate_every != self.rotation_interval(&newest.name)
            && newest.grants.iter().any(|grant| grant.until.is_some());
        would_extend || self.is_disputed(&subject)
    }

    /// Returns a key's grants before and after the plan, without differences that no file can state.
    fn comparable_grants(&self, key: &Key, creation: Option<&CreateKey>) -> (SetAccess, SetAccess) {
        let mut new = key.access.clone();
        let creation = creation.filter(|_| !self.has_order(&Revised::Access(new.name.clone())));
        let old = match (creation, self.snapshot.access(&new.name)) {
            (Some(create), _) => SetAccess::initial(create, self.snapshot.now),
            // Grants that could not be read are among the snapshot's doubts.
            (None, served) => served.unwrap_or(&new).clone(),
        };
        for grant in &mut new.grants {
            let end = find(&old, &grant.to).map(|old| old.until);
            grant.until = end.filter(|end| is_same_time(*end, grant.until)).unwrap_or(grant.until);
        }
        (self.aligned(old, &new), new)
    }

    /// Drops the revision and the grants of leaving clients, and takes the clients' names from `other`.
    fn aligned(&self, mut access: SetAccess, other: &SetAccess) -> SetAccess {
        access.grants.retain(|grant| !self.is_leaving(&grant.to));
        for grant in &mut access.grants {
            grant.to = find(other, &grant.to).unwrap_or(grant).to.clone();
        }
        SetAccess { revision: 0, ..access }
    }

    fn comparable_group(&self, name: &GroupName) -> SetGroup {
        let Some(mut group) = self.snapshot.group(name).cloned() else {
            return SetGroup::initial(name.clone());
        };
        group.members.retain(|member| !self.is_leaving(&grantee(member)));
        for member in &mut group.members {
            let registered = self.snapshot.client(&member.client).and_then(|c| c.name.as_ref());
            member.name = registered.unwrap_or(&member.name).clone();
        }
        SetGroup { revision: 0, ..group }
    }

    /// Returns whether a key has a cooling-off, or may get one before the plan is finished.
    fn may_wait(&self, key: &KeyName) -> bool {
        let is_stated = |scope| self.desired.waits.get(&scope).is_some_and(|wait| *wait > 0);
        is_stated(None)
            || is_stated(Some(key.clone()))
            || self.snapshot.rules.as_ref().is_ok_and(|rules| rules.waits.of(Some(key)) > 0)
    }

    fn is_disputed(&self, subject: &Revised) -> bool {
        self.snapshot.settings.get(subject).is_some_and(|setting| !setting.rivals.is_empty())
    }

    fn has_order(&self, subject: &Revised) -> bool {
        self.snapshot.settings.get(subject).is_some_and(|setting| setting.orders.base.is_some())
    }
}

/// Returns a key's grants after each phase that changes them.
fn passage(
    old: &SetAccess,
    new: SetAccess,
    bridges: &Bridges,
    start: Phase,
) -> Vec<(Phase, SetAccess)> {
    let with = |mut access: SetAccess, grants: &[KeyGrant]| {
        grants.iter().cloned().for_each(|grant| access.put(grant));
        access
    };
    let widened = with(new.clone(), &bridges.grants);
    let first = with(narrowed(old, &widened), &bridges.kept_grants);
    let bridged = with(first.clone(), &bridges.grants);
    let narrow = narrowed(&bridged, &widened);
    vec![
        (start, first),
        (Phase::Bridge, bridged),
        (Phase::Narrow, narrow),
        (Phase::WidenKey, widened),
        (Phase::Finish, new),
    ]
}

/// Returns the creation of a new key. Its plain grants to clients serve from then on, unless the key is
/// to be disabled or to need approvals.
pub(super) fn first_version(key: &Key, now: Millis) -> Option<CreateKey> {
    let create = key.creation.clone()?;
    let is_open = key.approvals.is_empty() && key.is_disabled != Some(true);
    let plain = key.access.grants.iter().filter(|g| is_open && **g == KeyGrant::new(g.to.clone()));
    let grants = plain.filter_map(|grant| match grant.to.clone() {
        Grantee::Client { client, name } => {
            Some(Grant { client, name, expires_at: Grant::endless(now) })
        }
        Grantee::Group(_) => None,
    });
    Some(CreateKey { grants: grants.collect(), ..create })
}

pub(super) fn group(grantee: &Grantee) -> Option<&GroupName> {
    if let Grantee::Group(name) = grantee { Some(name) } else { None }
}
