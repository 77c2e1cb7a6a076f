//! Drafts the papers that take a cluster from its state to what a file asks for.

mod rules;

use super::{
    access::{self, Groups},
    file::Source,
    state::{self, State},
    wanted::{self, THRESHOLD, Wanted},
};
use crate::{failure::Failure, time::now};
use futures_util::{StreamExt, TryStreamExt, stream};
use quorate_board::{Notice, Posting, SignedPosting, VerifiedPosting};
use quorate_client::{
    Operator,
    admin::{Admin, Nodes, RotationSchedule, Threshold, internal},
    board::{Papers, PlanStep},
};
use quorate_types::{
    Action, CreateKey, Format, Grant, Grantee, Hash, KeyGrant, KeyName, Millis, Order, SetAccess,
    SetGroup, Signed, SignedOrder,
    authority::{lineage::Lineage, meet::effect},
    order::{MAX_ORDER_LIFE, check_rules, order_hash},
};
use std::{collections::BTreeMap, fmt::Display, ops::Range, sync::Arc, time::Duration};

/// The look-ups that run at once.
const AT_ONCE: usize = 8;
/// The life of a schedule of versions. A plan gives it again when it has run out.
const SCHEDULE_DAYS: u64 = 3650;

#[derive(Default)]
pub(super) struct Draft {
    /// The unsigned papers.
    pub(super) steps: Vec<PlanStep>,
    /// The differences that a plan does not remove, each with its command.
    pub(super) by_hand: Vec<String>,
    /// What the cluster has and the file does not name.
    pub(super) left_alone: Vec<String>,
    /// The time for which the papers are valid.
    pub(super) life: Duration,
}

struct Drafter<'a> {
    operator: &'a Operator,
    admin: Admin<'a>,
    state: &'a State,
    wanted: &'a Wanted,
    source: &'a Source,
    is_signed: bool,
    draft: Draft,
    /// Whether the next step awaits the effect of those before it.
    awaits_effect: bool,
}

pub(super) async fn draft(
    operator: &Operator,
    state: &State,
    wanted: &Wanted,
    source: &Source,
    is_signed: bool,
) -> Result<Draft, Failure> {
    // Bridges, the changes and the end of a rule can each wait for a cooling-off.
    let life = Duration::from_millis(
        (7 * Millis::DAY + 3 * state.rules.waits.longest()).min(MAX_ORDER_LIFE),
    );
    let (admin, draft) =
        (Admin::new(operator).order_life(life), Draft { life, ..Draft::default() });
    let mut drafter =
        Drafter { operator, admin, state, wanted, source, is_signed, draft, awaits_effect: false };
    Box::pin(drafter.clients()).await?;
    drafter.rules_of_the_cluster()?;
    let created = Box::pin(drafter.keys()).await?;
    Box::pin(drafter.approvals(false)).await?;
    Box::pin(drafter.access(&created)).await?;
    Box::pin(drafter.approvals(true)).await?;
    Box::pin(drafter.rotations(&created)).await?;
    Box::pin(drafter.mandates()).await?;
    Box::pin(drafter.backup()).await?;
    // A longer wait comes last, or it would hold up the plan that brings it.
    drafter.cooling_off()?;
    drafter.note_the_rest();
    Ok(drafter.draft)
}

impl Drafter<'_> {
    async fn clients(&mut self) -> Result<(), Failure> {
        let (operator, admin, state, life) =
            (self.operator, self.admin, self.state, self.draft.life);
        let leaving =
            self.wanted.revoked.iter().filter(|client| !state.revoked.contains_key(client));
        let orders =
            stream::iter(leaving.map(|client| admin.revoke_client(*client))).buffered(AT_ONCE);
        let orders = orders.try_collect().await?;
        self.orders(orders);
        let new = self.wanted.clients.iter().filter(|(_, key)| !state.clients.contains_key(key));
        let orders = new.map(|(name, key)| operator.draft_client(name.clone(), *key, life));
        let orders = stream::iter(orders).buffered(AT_ONCE).try_collect().await?;
        self.orders(orders);
        Ok(())
    }

    /// Returns the keys that the plan creates.
    async fn keys(&mut self) -> Result<BTreeMap<KeyName, state::Key>, Failure> {
        let (mut orders, mut created) = (Vec::new(), BTreeMap::new());
        for (name, key) in &self.wanted.keys {
            self.draft.by_hand.extend(key.by_hand.clone());
            match self.state.keys.get(name) {
                Some(known) if known.is_deleted => self.draft.by_hand.push(format!(
                    "{name} is deleted, or is to be: take it out of the file, or quorate key cancel-deletion {name}"
                )),
                Some(_) => {}
                None => {
                    let (mut head, mut first_number) = (Hash::default(), 1);
                    if self.state.unfinished.contains(name) {
                        let heads = self.operator.heads(Some(name)).await?;
                        (head, first_number) = (heads.key, internal::first_number(&heads));
                    }
                    let (mut create, at) = (self.creation(key, first_number)?, now());
                    // An order encodes "no end" relative to its own time.
                    create.grants.iter_mut().for_each(|grant| grant.expires_at = Grant::endless(at));
                    let (action, life) = (Action::CreateKey(create.clone()), self.draft.life);
                    let order = internal::draft(&self.state.cluster, action, head, at, life, rand::random());
                    created.insert(name.clone(), state::Key::new(&create, order.issued_at));
                    orders.push(self.checked(order, &key.at)?);
                }
            }
        }
        self.orders(orders);
        Ok(created)
    }

    fn creation(&self, key: &wanted::Key, first_number: u64) -> Result<CreateKey, Failure> {
        let Threshold::Exactly(threshold) = key.new.threshold else {
            return Err(self.mistake(&key.at, THRESHOLD));
        };
        let (roster, nodes) = (self.state.cluster.roster(), indices(&key.new.nodes));
        let committee =
            internal::committee(roster, nodes, threshold).map_err(|e| self.mistake(&key.at, e))?;
        // A key that is to need approvals gets its grants after that rule. All others serve from their birth.
        let plain = key
            .access
            .grants
            .iter()
            .filter(|g| key.approvals.is_empty() && **g == KeyGrant::new(g.to.clone()));
        let grants = plain.filter_map(|grant| match grant.to.clone() {
            Grantee::Client { client, name } => Some(Grant { client, name, expires_at: Millis(0) }),
            Grantee::Group(_) => None,
        });
        let mut create = key
            .new
            .action(committee, first_number, grants.collect())
            .map_err(|e| self.mistake(&key.at, e))?;
        if let Some((own, least)) = self.own_nodes() {
            let own = quorate_types::owner::OwnNodes::new(&self.state.cluster, &own, least);
            own.check(&create.committee)
                .map_err(|e| self.mistake(&key.at, format!("the owner's rule: {e}")))?;
            create.acknowledge_fragile |= own.is_site_fragile(roster, &create.committee);
        }
        Ok(create)
    }

    async fn access(&mut self, created: &BTreeMap<KeyName, state::Key>) -> Result<(), Failure> {
        let (state, wanted) = (self.state, self.wanted);
        let leaves = |to: &Grantee| {
            state.is_void(to)
                || matches!(to, Grantee::Client { client, .. } if wanted.revoked.contains(client))
        };
        // What a revoked client is left with does nothing, and is no difference.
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
        // Each chain begins with today's value, and has one value for each of the five steps.
        let mut chains: Vec<(Action, [Option<Action>; 5], _, _)> = Vec::new();
        for (name, key) in &wanted.keys {
            let Some(known) =
                created.get(name).or(state.keys.get(name)).filter(|key| !key.is_deleted)
            else {
                continue;
            };
            let mut old = SetAccess { revision: 0, ..known.access.clone() };
            old.grants.retain(|grant| !leaves(&grant.to));
            old.grants.iter_mut().for_each(|grant| align(grant, &key.access));
            let waits = state.rules.waits.of(Some(name)) > 0;
            let [bridged, narrowed, target, last] =
                access::stages([&old, &key.access], [&before, &after], waits);
            let mut value = old;
            let mut step = |next: SetAccess| {
                (next.grants != std::mem::replace(&mut value, next.clone()).grants)
                    .then_some(Action::SetAccess(next))
            };
            let steps = [step(bridged), step(narrowed), None, step(target), step(last)];
            chains.push((
                Action::SetAccess(known.access.clone()),
                steps,
                key.at.clone(),
                created.contains_key(name),
            ));
        }
        for (name, group) in
            wanted.groups.iter().filter(|(name, group)| before.get(name) != Some(group))
        {
            let known =
                state.groups.get(name).cloned().unwrap_or_else(|| SetGroup::initial(name.clone()));
            let at = self.source.content.groups.keys().find(|word| word.get_ref() == name.as_str());
            let steps = [None, None, Some(Action::SetGroup(group.clone())), None, None];
            chains.push((
                Action::SetGroup(known),
                steps,
                at.map(|word| word.span()).unwrap_or_default(),
                false,
            ));
        }
        chains.retain(|(_, steps, ..)| steps.iter().any(Option::is_some));
        let drafts = chains
            .into_iter()
            .map(|(value, steps, at, is_new)| self.chain(value, steps, at, is_new));
        let mut chains: Vec<[Option<Order>; 5]> =
            stream::iter(drafts).buffered(AT_ONCE).try_collect().await?;
        for step in 0..5 {
            let orders: Vec<Order> =
                chains.iter_mut().filter_map(|chain| chain[step].take()).collect();
            self.awaits_effect |= step == 4 && !orders.is_empty();
            let has_bridges = step == 0 && !orders.is_empty();
            self.orders(orders);
            self.awaits_effect |= has_bridges;
        }
        Ok(())
    }

    /// Drafts the revisions of one value, each on the one before it.
    async fn chain(
        &self,
        mut value: Action,
        steps: [Option<Action>; 5],
        at: Range<usize>,
        is_new: bool,
    ) -> Result<[Option<Order>; 5], Failure> {
        let mut current = match value.revises().filter(|_| self.is_signed && !is_new) {
            Some((subject, _)) => Some(Box::pin(self.operator.current(&subject)).await?),
            None => None,
        };
        let (mut orders, mut head) = ([const { None }; 5], Hash::default());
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

    async fn rotations(&mut self, created: &BTreeMap<KeyName, state::Key>) -> Result<(), Failure> {
        let mut orders = Vec::new();
        for (name, key) in &self.wanted.keys {
            let known = self.state.keys.get(name);
            let running = known.and_then(|key| key.rotation.as_ref()).filter(|(_, runs)| *runs);
            if running.map(|(rotate, _)| rotate.every) == key.rotate_every
                || known.is_some_and(|key| key.is_deleted)
            {
                continue;
            }
            let schedule = key.rotate_every.map(|every| {
                let until = now().plus(SCHEDULE_DAYS * Millis::DAY);
                let mut schedule =
                    RotationSchedule::new(now().plus(u64::from(every) * 1000), every, until);
                if let Some(state::Key { create, .. }) = known {
                    let tolerance = &mut schedule.version.tolerance;
                    tolerance.allow_absent =
                        u16::try_from(create.committee.size()).map_or(0, |n| n - create.q);
                    tolerance.danger_concentrated = create.danger_concentrated;
                    tolerance.acknowledge_fragile = create.acknowledge_fragile;
                }
                schedule
            });
            let order = match (schedule, created.get(name)) {
                (Some(schedule), Some(new)) => self.admin.first_rotation(&new.create, &schedule),
                (Some(schedule), None) => {
                    Box::pin(self.admin.schedule_rotation(name, &schedule)).await
                }
                (None, _) => Box::pin(self.admin.end_rotation(name)).await,
            };
            orders.push(self.checked(order.map_err(|e| self.refused(&key.at, e))?, &key.at)?);
        }
        self.orders(orders);
        Ok(())
    }

    fn note_the_rest(&mut self) {
        let (state, wanted, rest) = (self.state, self.wanted, &mut self.draft.left_alone);
        let keys = state.keys.iter().filter(|(n, k)| {
            !k.is_an_applications && !k.is_deleted && !wanted.keys.contains_key(n)
        });
        rest.extend(keys.map(|(name, _)| format!("key {name}")));
        let clients = state
            .clients
            .iter()
            .filter(|(k, n)| !wanted.clients.contains_key(n) && !wanted.revoked.contains(k));
        rest.extend(clients.map(|(_, name)| format!("client {name}")));
        rest.extend(
            state
                .groups
                .keys()
                .filter(|n| !wanted.groups.contains_key(n))
                .map(|n| format!("group {n}")),
        );
        rest.extend(
            state
                .mandates
                .keys()
                .filter(|p| !wanted.mandates.contains_key(p))
                .map(|p| format!("mandate {p}")),
        );
    }

    fn orders(&mut self, orders: Vec<Order>) {
        if !orders.is_empty() {
            let unsigned =
                orders.iter().map(|order| SignedOrder(Signed::unsigned(order.to_bytes())));
            self.step(Papers::Orders(unsigned.collect()));
        }
    }

    fn notice(&mut self, notice: Notice, at: &Range<usize>) -> Result<(), Failure> {
        let life = (self.draft.life.as_millis() as u64).min(notice.max_life());
        let signed =
            SignedPosting::unsigned(&Posting::new(&self.state.cluster, now(), life, notice));
        let posting = VerifiedPosting::verify(&self.state.cluster, &signed)
            .map_err(|e| self.mistake(at, e))?;
        self.step(Papers::Posting(Arc::new(posting)));
        Ok(())
    }

    fn step(&mut self, papers: Papers) {
        self.draft
            .steps
            .push(PlanStep { papers, awaits_effect: std::mem::take(&mut self.awaits_effect) });
    }

    /// Holds an order to the rules of every node, and to what its format can carry.
    fn checked(&self, order: Order, at: &Range<usize>) -> Result<Order, Failure> {
        Order::from_bytes(&order.to_bytes()).map_err(|e| self.mistake(at, e))?;
        check_rules(&order, self.state.cluster.roster()).map_err(|e| self.mistake(at, e))?;
        Ok(order)
    }

    fn mistake(&self, at: &Range<usize>, what: impl Display) -> Failure {
        self.source.mistake(at.clone(), what)
    }

    /// Gives a refusal its line. An outage keeps its own exit code.
    fn refused(&self, at: &Range<usize>, error: impl Into<Failure>) -> Failure {
        let failure = error.into();
        if failure.code == crate::failure::code::NO_QUORUM {
            failure
        } else {
            self.mistake(at, failure)
        }
    }
}

fn indices(nodes: &Nodes) -> &[u16] {
    if let Nodes::Indices(indices) = nodes { indices } else { &[] }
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

fn is_same_time(a: Option<Millis>, b: Option<Millis>) -> bool {
    a.map(|at| at.0 / 1000) == b.map(|at| at.0 / 1000)
}
