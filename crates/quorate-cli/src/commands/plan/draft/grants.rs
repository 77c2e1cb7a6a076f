//! The part of a draft that changes grants and groups, in the steps that `access` describes.

use super::{AT_ONCE, Drafter, is_same_time};
use crate::{
    commands::plan::{
        access::{self, Groups},
        state::{self, State},
    },
    error::Failure,
};
use futures_util::{StreamExt, TryStreamExt, stream};
use quorate_types::{
    Action, Format, Grantee, GroupName, Hash, KeyGrant, KeyName, Order, SetAccess, SetGroup,
    authority::{Effect, lineage::Lineage, meet::effect},
    order::order_hash,
};
use std::{collections::BTreeMap, ops::Range};

const STEPS: usize = 6;
const BRIDGE: usize = 1;
const TARGET: usize = 4;
const FINISH: usize = 5;

const HELD_BACK: &str = "the file changes grants that still cool off, so of its changes to grants only losses are planned: apply it \
                         again once they are done, and end what it no longer gives with quorate order veto ID";

type Created = BTreeMap<KeyName, state::Key>;

/// The old and new grants and groups, in a form that can be compared.
struct Sides<'a> {
    /// The old and the new grants of each key in the file.
    keys: Vec<(SetAccess, &'a SetAccess)>,
    before: Groups,
    after: Groups,
}

/// A value of today, and what each step changes it to.
struct Chain {
    value: Action,
    steps: [Option<Action>; STEPS],
    at: Range<usize>,
    is_new: bool,
}

impl<'a> Drafter<'a> {
    /// Returns whether the draft has all that the file states about access.
    pub(super) async fn access(&mut self, created: &Created) -> Result<bool, Failure> {
        let expected = self.sides(self.state, created);
        // The steps from the expected state would not be safe from the actual one.
        let is_whole = !self.builds_on_what_waits(&expected);
        let chains = if is_whole {
            self.changes(&expected, created)
        } else {
            self.draft.by_hand.push(HELD_BACK.into());
            let actual = self.sides(self.actual, created);
            self.chains(self.actual, created, [&actual, &actual.without_losses()], false)
        };
        let drafts = chains.into_iter().map(|chain| self.chain(chain));
        let mut chains: Vec<[Option<Order>; STEPS]> =
            stream::iter(drafts).buffered(AT_ONCE).try_collect().await?;
        for step in 0..STEPS {
            let orders: Vec<Order> =
                chains.iter_mut().filter_map(|chain| chain[step].take()).collect();
            self.awaits_effect |= step == FINISH && !orders.is_empty();
            let has_bridges = step == BRIDGE && !orders.is_empty();
            if step == 0 && !orders.is_empty() {
                // Nothing that can wait or fail stands before a loss.
                let awaits_effect = std::mem::take(&mut self.awaits_effect);
                self.orders(orders);
                self.draft.steps[self.revocations..].rotate_right(1);
                self.awaits_effect = awaits_effect;
                continue;
            }
            self.orders(orders);
            self.awaits_effect |= has_bridges;
        }
        Ok(is_whole)
    }

    fn sides(&self, state: &State, created: &Created) -> Sides<'a> {
        let wanted = self.wanted;
        // What a revoked client is left with does nothing, and is no difference.
        let leaves = |to: &Grantee| {
            state.is_void(to)
                || matches!(to, Grantee::Client { client, .. } if wanted.revoked.contains(client))
        };
        let mut before: Groups = state.groups.clone();
        for group in before.values_mut() {
            group.revision = 0;
            group
                .members
                .retain(|m| !leaves(&Grantee::Client { client: m.client, name: m.name.clone() }));
            for member in &mut group.members {
                member.name = state.clients.get(&member.client).unwrap_or(&member.name).clone();
            }
        }
        let mut after = before.clone();
        after.extend(wanted.groups.clone());
        let keys = wanted.keys.iter().filter_map(|(name, key)| {
            let known = created.get(name).or(state.keys.get(name)).filter(|key| !key.is_deleted)?;
            let mut old = SetAccess { revision: 0, ..known.access.clone() };
            old.grants.retain(|grant| !leaves(&grant.to));
            old.grants.iter_mut().for_each(|grant| align(grant, &key.access));
            Some((old, &key.access))
        });
        Sides { keys: keys.collect(), before, after }
    }

    /// Returns whether the file changes a value that has yet to take effect, or relies on one.
    fn builds_on_what_waits(&self, sides: &Sides<'_>) -> bool {
        let (actual, expected) = (self.actual, self.state);
        // Whether a value waits, and what the file does to it.
        let change = |old: Action, new: Action| (old != new).then(|| effect(&old, &new));
        let groups: BTreeMap<&GroupName, _> = (sides.after.iter())
            .map(|(name, new)| {
                let old = sides.before.get(name).cloned();
                let old = old.unwrap_or_else(|| SetGroup::initial(name.clone()));
                let waits = actual.groups.get(name) != expected.groups.get(name);
                (name, (waits, change(Action::SetGroup(old), Action::SetGroup(new.clone()))))
            })
            .collect();
        let is_tangled = |values: Vec<(bool, Option<Effect>)>| {
            // A mere gain beside what waits is safe, unless steps follow that it knows nothing of.
            let matters = |(waits, change): &(bool, Option<Effect>)| {
                change
                    .as_ref()
                    .is_some_and(|c| *waits || c.withdraws || expected.has_queued_steps())
            };
            values.iter().any(|(waits, _)| *waits) && values.iter().any(matters)
        };
        groups.values().any(|group| is_tangled(vec![*group]))
            || sides.keys.iter().any(|(old, new)| {
                let [now, then] = [actual, expected]
                    .map(|state| state.keys.get(&old.name).map(|key| &key.access));
                let own = change(Action::SetAccess(old.clone()), Action::SetAccess((*new).clone()));
                let grants =
                    [now, Some(old), Some(*new)].into_iter().flatten().flat_map(|a| &a.grants);
                let granted = grants.filter_map(|grant| match &grant.to {
                    Grantee::Group(name) => groups.get(name).copied(),
                    Grantee::Client { .. } => None,
                });
                is_tangled(granted.chain([(now != then, own)]).collect())
            })
    }

    fn changes(&self, sides: &Sides<'_>, created: &Created) -> Vec<Chain> {
        let chains = self.chains(self.state, created, [sides, sides], true);
        let has_bridges = chains.iter().any(|chain| chain.steps[BRIDGE].is_some());
        if !created.is_empty() || has_bridges && self.state.rules.waits.longest() > 0 {
            self.chains(self.state, created, [sides, &sides.without_losses()], true)
        } else {
            chains
        }
    }

    /// Returns the values that change. `first` is the result of step 0, and the end unless `is_whole`.
    fn chains(
        &self,
        state: &State,
        created: &Created,
        [sides, first]: [&Sides<'_>; 2],
        is_whole: bool,
    ) -> Vec<Chain> {
        let mut chains = Vec::new();
        for ((old, new), (narrower, _)) in sides.keys.iter().zip(&first.keys) {
            let name = &old.name;
            let Some(known) = created.get(name).or(state.keys.get(name)) else { continue };
            let waits = state.rules.waits.of(Some(name)) > 0;
            let [bridged, narrowed, target, last] =
                access::stages([narrower, new], [&first.before, &first.after], waits);
            let mut value = old.clone();
            let mut step = |next: SetAccess| {
                (next.grants != std::mem::replace(&mut value, next.clone()).grants)
                    .then_some(Action::SetAccess(next))
            };
            let losses = step(narrower.clone());
            let mut steps = [losses, step(bridged), step(narrowed), None, step(target), step(last)];
            // The file states one list for all versions. A schedule would also extend a version's own grants.
            let would_extend = known.access.revision == 0
                && self.wanted.keys[name].rotate_every.is_some()
                && old.grants.iter().any(|grant| grant.until.is_some());
            if steps.iter().all(Option::is_none) && (would_extend || state.has_uneven_access(known))
            {
                steps[TARGET] = Some(Action::SetAccess(value));
            }
            chains.push(Chain {
                value: Action::SetAccess(known.access.clone()),
                steps,
                at: self.wanted.keys[name].at.clone(),
                is_new: created.contains_key(name),
            });
        }
        for (name, group) in &self.wanted.groups {
            let known =
                state.groups.get(name).cloned().unwrap_or_else(|| SetGroup::initial(name.clone()));
            let at = self.source.content.groups.keys().find(|word| word.get_ref() == name.as_str());
            let narrower = first.before.get(name);
            let losses = narrower.filter(|_| narrower != sides.before.get(name));
            let rest = Some(group).filter(|group| narrower != Some(*group));
            let [losses, rest] = [losses, rest].map(|next| next.cloned().map(Action::SetGroup));
            chains.push(Chain {
                value: Action::SetGroup(known),
                steps: [losses, None, None, rest, None, None],
                at: at.map(|word| word.span()).unwrap_or_default(),
                is_new: false,
            });
        }
        for chain in chains.iter_mut().filter(|_| !is_whole) {
            chain.steps[BRIDGE..].fill(None);
        }
        chains.retain(|chain| chain.steps.iter().any(Option::is_some));
        chains
    }

    /// Drafts the revisions of one value, each on the one before it.
    async fn chain(&self, chain: Chain) -> Result<[Option<Order>; STEPS], Failure> {
        let Chain { mut value, steps, at, is_new } = chain;
        let mut current = match value.revises().filter(|_| self.is_signed && !is_new) {
            Some((subject, _)) => Some(Box::pin(self.operator.current(&subject)).await?),
            None => None,
        };
        let (mut orders, mut head) = ([const { None }; STEPS], Hash::default());
        for (order, next) in orders.iter_mut().zip(steps) {
            let Some(next) = next else { continue };
            let drafted = match current.take() {
                Some(current) => self.operator.draft_change(
                    &current,
                    next.with_revision(current.next_revision()),
                    self.draft.life,
                ),
                None => {
                    let next =
                        next.with_revision(value.revises().map_or(0, |(_, revision)| revision) + 1);
                    let nonce = Lineage { effect: effect(&value, &next), merges: Vec::new() }
                        .to_nonce(rand::random());
                    Order { nonce, ..self.operator.draft(next, head, self.draft.life) }
                }
            };
            (value, head) =
                (drafted.action.clone(), order_hash(&drafted.fingerprint, &drafted.to_bytes()));
            *order = Some(self.checked(drafted, &at)?);
        }
        Ok(orders)
    }
}

impl Sides<'_> {
    fn without_losses(&self) -> Self {
        let pairs: Vec<_> = self.keys.iter().map(|(old, new)| [old, *new]).collect();
        let (keys, before) = access::without_losses(&pairs, [&self.before, &self.after]);
        let keys = keys.into_iter().zip(self.keys.iter().map(|(_, new)| *new)).collect();
        Self { keys, before, after: self.after.clone() }
    }
}

/// Removes what a file cannot state from the comparison: the milliseconds of an end, and a client's former name.
fn align(grant: &mut KeyGrant, stated: &SetAccess) {
    let Some(other) = stated.grants.iter().find(|other| other.to.matches(&grant.to)) else {
        return;
    };
    grant.to = other.to.clone();
    if is_same_time(grant.until, other.until) {
        grant.until = other.until;
    }
}
