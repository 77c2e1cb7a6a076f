//! Drafts the papers that take a cluster from its state to what a file asks for.

mod grants;
mod rules;

use super::{
    file::Source,
    state::{self, State},
    wanted::{self, THRESHOLD, Wanted},
};
use crate::{error::Failure, time::now};
use futures_util::{StreamExt, TryStreamExt, stream};
use quorate_board::{Notice, Posting, SignedPosting, VerifiedPosting};
use quorate_client::{
    Operator,
    admin::{Admin, Nodes, RotationSchedule, Threshold, internal},
    board::{Papers, PlanStep},
};
use quorate_types::{
    Action, CreateKey, Format, Grant, Grantee, Hash, KeyGrant, KeyName, Millis, Order, Signed,
    SignedOrder,
    order::{MAX_ORDER_LIFE, check_rules},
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
    /// What a reader of the file's change must know, and its rows do not show.
    pub(super) warnings: Vec<&'static str>,
    /// The time for which the papers are valid.
    pub(super) life: Duration,
}

struct Drafter<'a> {
    operator: &'a Operator,
    admin: Admin<'a>,
    /// The state as it is.
    actual: &'a State,
    /// The state once all that is signed has taken effect.
    state: &'a State,
    wanted: &'a Wanted,
    source: &'a Source,
    is_signed: bool,
    draft: Draft,
    /// Whether the next step awaits the effect of those before it.
    awaits_effect: bool,
    /// The number of steps that revoke clients. Other losses follow them.
    revocations: usize,
}

pub(super) async fn draft(
    operator: &Operator,
    [actual, state]: [&State; 2],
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
    let mut drafter = Drafter {
        operator,
        admin,
        actual,
        state,
        wanted,
        source,
        is_signed,
        draft,
        awaits_effect: false,
        revocations: 0,
    };
    Box::pin(drafter.clients()).await?;
    drafter.rules_of_the_cluster()?;
    let created = Box::pin(drafter.keys()).await?;
    Box::pin(drafter.approvals(false)).await?;
    // A rule about approvals stays as long as grants that the file no longer has may rely on it.
    if Box::pin(drafter.access(&created)).await? {
        Box::pin(drafter.approvals(true)).await?;
    }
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
        self.revocations = self.draft.steps.len();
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
                    if let Some(owner) = self.state.owner_of_alias(name) {
                        let text = format!("{name} is an alias of key {owner}: write [keys.\"{owner}\"]");
                        return Err(self.mistake(&key.at, text));
                    }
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
                // One reading of the clock, so that two drafts have the same number of versions.
                let at = now();
                let until = at.plus(SCHEDULE_DAYS * Millis::DAY);
                let mut schedule =
                    RotationSchedule::new(at.plus(u64::from(every) * 1000), every, until);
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
        if failure.code == crate::error::code::NO_QUORUM {
            failure
        } else {
            self.mistake(at, failure)
        }
    }
}

fn indices(nodes: &Nodes) -> &[u16] {
    if let Nodes::Indices(indices) = nodes { indices } else { &[] }
}

fn is_same_time(a: Option<Millis>, b: Option<Millis>) -> bool {
    a.map(|at| at.0 / 1000) == b.map(|at| at.0 / 1000)
}
