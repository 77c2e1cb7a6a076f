//! Computes each key's state and access, and each group, as a node would that got all orders late.

use super::{Survey, VersionId, proof::Evidence};
use crate::reinstated::binding;
use quorate_types::{
    Action, Disabled, Grantee, Hash, KeyName, Millis, Revised, SetAccess, SetGroup, SetKeyState,
    VerifiedOrder,
    authority::{
        Lineage, Link, Value,
        meet::effect,
        proof::{Admission, stated_effect},
        verdict::{Standing, Verdict, judge},
    },
    version_deletion,
};
use std::collections::{BTreeMap, BTreeSet};

/// The value of one subject, by the sources.
#[derive(Debug)]
pub(super) struct Settled {
    allowed: Action,
    /// The value if every order counts that nodes may have applied.
    claimed: Action,
    /// The orders that new nodes may take whole.
    whole: BTreeSet<Hash>,
    /// The revision above all known ones, if an order narrows the value that they must not take whole.
    restated_as: Option<u64>,
    is_in_doubt: bool,
}

impl Survey {
    /// Returns a key's state. It has only the deletions that are proven to have been in effect.
    #[must_use]
    pub fn state(&self, key: &KeyName) -> SetKeyState {
        into_state(key, self.values.get(&Revised::KeyState(key.clone())).map(|v| &v.allowed))
    }

    /// Returns the state that nodes may have given a key. It explains why shares are missing, and
    /// decides about none that exist.
    #[must_use]
    pub fn claimed_state(&self, key: &KeyName) -> SetKeyState {
        into_state(key, self.values.get(&Revised::KeyState(key.clone())).map(|v| &v.claimed))
    }

    /// Returns a key's state if further orders about it count whole. It may only narrow another state.
    #[must_use]
    pub fn state_with(&self, key: &KeyName, further: &[&VerifiedOrder]) -> SetKeyState {
        if further.is_empty() {
            return self.state(key);
        }
        let whole = further.iter().map(|order| (*order, true));
        let known = self.orders_of(key).filter(|order| order.key_state().is_some());
        let known = known.map(|order| (order, self.is_carried(order)));
        let initial = self.initial(&Revised::KeyState(key.clone()));
        into_state(key, Some(&replay(known.chain(whole), &initial).0.allowed(&initial)))
    }

    /// Returns the last version of a key that operators themselves keep disabled, or 0; `None` if they
    /// disable the whole key. `further` are later finds about its state. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn last_disabled_by_operators(
        &self,
        key: &KeyName,
        further: &[&VerifiedOrder],
    ) -> Option<u16> {
        let known = || self.orders_of(key).filter(|order| order.key_state().is_some());
        let initial = self.initial(&Revised::KeyState(key.clone()));
        let (value, whole) = replay(known().map(|order| (order, self.is_carried(order))), &initial);
        let newest = known().filter(|o| !o.is_mandated() && whole.contains(&o.hash()));
        let newest = newest.map(revision).max().unwrap_or(0);
        let acting = known().filter(|order| {
            revision(order) >= newest || value.narrowing.iter().any(|l| l.hash == order.hash())
        });
        let mut last = 0;
        for order in acting.chain(further.iter().copied()).filter(|order| !order.is_mandated()) {
            let state = into_state(key, Some(&binding(order.order())));
            let (Disabled::Versions(versions), None) = (state.disabled, state.deletion) else {
                return None;
            };
            last = versions.iter().map(|version| version.get()).fold(last, u32::max);
        }
        u16::try_from(last).ok()
    }

    /// Returns the time at which a version's deletion was due, if it stays out for that.
    pub(crate) fn deleted_at(&self, id: &VersionId, now: Millis) -> Option<Millis> {
        let due = |state: &SetKeyState| {
            let of_version = state.version_deletions().remove(&id.1);
            state.deletion.into_iter().chain(of_version).find(|at| *at <= now)
        };
        let version = self.versions.get(id)?;
        if !version.is_recoverable() {
            return due(&self.claimed_state(&id.0));
        }
        let at = due(&self.state(&id.0))?;
        let mut orders = self.orders_of(&id.0).filter(|o| o.key_state().and_then(due) == Some(at));
        orders.any(|o| self.could_destroy(o, &version.newest().public().committee)).then_some(at)
    }

    /// Returns whether new nodes may take all of an order that is in no chain.
    pub(crate) fn is_carried(&self, order: &VerifiedOrder) -> bool {
        let action = &order.order().action;
        match action.revises() {
            Some((subject, _)) => {
                self.values.get(&subject).is_some_and(|value| value.whole.contains(&order.hash()))
            }
            None if matches!(action, Action::AddClient { .. }) => {
                self.evidence(order) != Evidence::Unapplied
            }
            None => true,
        }
    }

    /// Iterates over the grants and groups for which the carried orders alone would allow too much.
    pub(crate) fn restatements(&self) -> impl Iterator<Item = Action> {
        let values = self.values.values().filter(|v| !matches!(v.allowed, Action::SetKeyState(_)));
        values.filter_map(|value| Some(value.allowed.clone().with_revision(value.restated_as?)))
    }

    /// Computes all values, and notes the keys that depend on a doubtful one.
    pub(super) fn settle_values(&mut self) {
        let mut by_subject: BTreeMap<Revised, Vec<&VerifiedOrder>> = BTreeMap::new();
        for order in self.orders() {
            if let Some((subject, _)) = order.order().action.revises() {
                by_subject.entry(subject).or_default().push(order);
            }
        }
        let (mut values, mut unproven) = (BTreeMap::new(), BTreeSet::new());
        for (subject, orders) in by_subject {
            let settled = self.settle(&self.initial(&subject), &orders, &mut unproven);
            values.insert(subject, settled);
        }
        (self.values, self.doubts.unproven_orders) = (values, unproven);
        let keys = self.versions.keys().map(|(key, _)| key);
        self.doubts.unproven_keys = keys.filter(|key| self.is_in_doubt(key)).cloned().collect();
    }

    /// Also adds to `unproven` the orders that would change the value if they counted whole, or not at all.
    fn settle(
        &self,
        initial: &Action,
        orders: &[&VerifiedOrder],
        unproven: &mut BTreeSet<Hash>,
    ) -> Settled {
        let up_to = |least| orders.iter().map(move |order| (*order, self.evidence(order) <= least));
        let only = |least| replay(up_to(least).filter(|(_, counts)| *counts), initial).0;
        let (value, whole) = replay(up_to(Evidence::Presumed), initial);
        let (proven, mut allowed) = (only(Evidence::Proven), value.allowed(initial));
        let open = up_to(Evidence::Doubtful).filter(|(o, counts)| *counts && !self.is_denied(o));
        let claimed = replay(open, initial).0.allowed(initial);

        let mut is_in_doubt = effect(&proven.allowed(initial), &allowed).gives;
        let top = value.base.as_ref().map_or(0, |base| base.rank().revision);
        let acts = |hash: Hash| value.base.iter().chain(&value.narrowing).any(|l| l.hash == hash);
        for order in orders.iter().filter(|order| acts(order.hash()) || revision(order) > top) {
            let evidence = self.evidence(order);
            let deletes = order.key_state().is_some_and(|state| state.deletion.is_some());
            is_in_doubt |= evidence != Evidence::Proven && (deletes || cancels(order.order()))
                || evidence == Evidence::Doubtful && stated_effect(order.order()).gives;
            unproven.extend((evidence > Evidence::Presumed).then(|| order.hash()));
        }
        if let Action::SetKeyState(state) = &mut allowed {
            is_in_doubt |= keep_deletions(state, &proven.allowed(initial));
            // A node destroys nothing that a cancellation on the other side of a fork keeps.
            for side in value.narrowing.iter().filter(|side| cancels(&side.order)) {
                is_in_doubt |= keep_deletions(state, &side.order.action);
            }
        }
        let is_narrowed = value.narrowing.iter().any(|link| !whole.contains(&link.hash));
        let highest = orders.iter().map(|order| revision(order)).max().unwrap_or(top);
        let restated_as = highest.min(top.saturating_add(MAX_LEAP)).saturating_add(1);
        Settled {
            allowed,
            claimed,
            whole,
            restated_as: is_narrowed.then_some(restated_as),
            is_in_doubt,
        }
    }

    fn is_in_doubt(&self, key: &KeyName) -> bool {
        let mut subjects = vec![Revised::Access(key.clone()), Revised::KeyState(key.clone())];
        if let Some(Action::SetAccess(access)) = self.values.get(&subjects[0]).map(|v| &v.allowed) {
            subjects.extend(access.grants.iter().filter_map(|grant| match &grant.to {
                Grantee::Group(name) => Some(Revised::Group(name.clone())),
                Grantee::Client { .. } => None,
            }));
        }
        subjects.iter().filter_map(|subject| self.values.get(subject)).any(|v| v.is_in_doubt)
    }

    /// Returns a subject's value before its first order. For access that is what any version grants.
    fn initial(&self, subject: &Revised) -> Action {
        match subject {
            Revised::KeyState(name) => Action::SetKeyState(SetKeyState::initial(name.clone())),
            Revised::Group(name) => Action::SetGroup(SetGroup::initial(name.clone())),
            Revised::Access(name) => {
                let mut access = SetAccess { name: name.clone(), revision: 0, grants: Vec::new() };
                for birth in self.versions_of(name).map(|version| version.birth()) {
                    let granted =
                        SetAccess::initial(birth.create(), birth.order().order().issued_at);
                    granted.grants.into_iter().for_each(|grant| access.put(grant));
                }
                Action::SetAccess(access)
            }
        }
    }
}

/// Judges orders as a node does, first those that may give. Also returns those that count whole.
fn replay<'a>(
    orders: impl Iterator<Item = (&'a VerifiedOrder, bool)>,
    initial: &Action,
) -> (Value, BTreeSet<Hash>) {
    let link = |order: &VerifiedOrder| Link { hash: order.hash(), order: order.order().clone() };
    let mut links: Vec<_> = orders.map(|(order, may_give)| (link(order), may_give)).collect();
    links.sort_by_key(|(link, may_give)| (!may_give, link.rank(), link.order.issued_at, link.hash));
    let by_hash: BTreeMap<Vec<u8>, &Link> =
        links.iter().map(|(link, _)| (link.hash.0.to_vec(), link)).collect();
    let lookup = |start: &[u8]| {
        let (hash, link) = by_hash.range(start.to_vec()..).next()?;
        hash.starts_with(start).then(|| Link::clone(link))
    };
    let (mut value, mut whole) = (Value::default(), BTreeSet::new());
    for (link, may_give) in &links {
        let admission = if *may_give { Admission::Whole } else { Admission::Withdrawals };
        let (next, verdict) = judge(&value, link, Standing::new(admission), initial, &lookup);
        value = next;
        whole.extend((*may_give || verdict == Verdict::Applies).then_some(link.hash));
    }
    (value, whole)
}

/// Drops the deletions that `other` lacks, and returns whether there were any. What they name stays
/// disabled.
fn keep_deletions(state: &mut SetKeyState, other: &Action) -> bool {
    let Action::SetKeyState(other) = other else { return false };
    let before = state.clone();
    if state.deletion.is_some() && state.deletion != other.deletion {
        (state.deletion, state.disabled) = (None, Disabled::All);
    }
    let (mut versions, listed) = (state.version_deletions(), other.version_deletions());
    versions.retain(|version, at| listed.get(version) == Some(at));
    // A gap in a range takes room. Without that room, keeping all versions is the safe side.
    if versions != state.version_deletions()
        && state.set_version_deletions(&versions, Millis(0)).is_err()
    {
        state.tags.retain(|tag| tag.name.as_str() != version_deletion::TAG);
    }
    *state != before
}

fn into_state(key: &KeyName, value: Option<&Action>) -> SetKeyState {
    match value {
        Some(Action::SetKeyState(state)) => state.clone(),
        _ => SetKeyState::initial(key.clone()),
    }
}

fn cancels(order: &quorate_types::Order) -> bool {
    Lineage::from_order(order).is_some_and(|lineage| lineage.effect.cancels)
}

fn revision(order: &VerifiedOrder) -> u64 {
    order.order().action.revises().map_or(0, |(_, revision)| revision)
}

/// The most revisions by which an unproven order raises the next one, so that it cannot use them up.
const MAX_LEAP: u64 = 1 << 20;
