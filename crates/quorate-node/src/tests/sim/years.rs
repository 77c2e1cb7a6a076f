//! Simulates years of one cluster, day by day. Operators change, delete, restore and grant keys,
//! and add and revoke clients. Shares are refreshed. Nodes restart, are away for up to a year, and
//! sometimes have a wrong clock.
//!
//! At the end each node serves every undeleted key to exactly its grantees, has destroyed every
//! deleted key, and knows all clients. On no day does a quorum serve a client that has lost access.
//!
//! In *hostile* years, orders state their lineage, and there are also [`former`] operators and retired
//! nodes, a coordinator that lies ([`deceit`]), and operators who make [`mistakes`].

mod access;
mod carrier;
mod deceit;
mod former;
mod lineage;
mod mistakes;
mod moves;

use super::{Broken, number};
use crate::{
    authority::answers,
    lifecycle::{due, states},
    orders,
    records::{self, ClientStatus},
    tests::{entropy, fixture::*},
};
use access::Access;
use lineage::Lineages;
use quorate_types::{authority::Holds, *};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

const SEEDS: u64 = 30;
const HOSTILE_SEEDS: u64 = 4;
/// A hostile seed in which one node destroys a key before operators postpone its deletion.
const EARLY_DESTROYER: u64 = 1147;
/// A hostile seed in which operators build on an order that only one node has, and only in part.
const LONE_ANCESTOR: u64 = 2119;
/// Days with faults, and without any at the end: a deletion waits for 30 days at most, and a node
/// that hears of it late for 7 more.
const DAYS: (u64, u64) = (500, 45);
const KEYS: [&str; 3] = ["mail", "pay", "web"];
const DAY: u64 = Millis::DAY;

/// How many of the three nodes use a key together.
const fn threshold(key: usize) -> u16 {
    if key == 2 { 3 } else { 2 }
}

/// Three nodes whose keys are born, as every seed finds them.
fn born() -> [Arc<Spy>; 3] {
    static BORN: OnceLock<[Arc<Spy>; 3]> = OnceLock::new();
    let stores = BORN.get_or_init(|| {
        let world = World::empty();
        let add = world.signed(world.add_order(50, Hash::default()), &[101, 102]);
        for node in &world.nodes {
            orders::submit(&node.core.orders, &add.to_bytes()).unwrap();
        }
        for (key, name) in KEYS.into_iter().enumerate() {
            let order = world.create_to(Purpose::Wrap, threshold(key), name, 1, Hash::default());
            let mut order = Order::from_bytes(&order.0.body).unwrap();
            let Action::CreateKey(create) = &mut order.action else { unreachable!() };
            create.grants[0].expires_at = access::BORN_UNTIL;
            world.give_birth(&world.signed(order, &[101, 103]));
        }
        std::array::from_fn(|at| world.nodes[at].store.image())
    });
    std::array::from_fn(|at| stores[at].image())
}

struct Node {
    clock: Arc<TestClock>,
    store: Arc<Spy>,
    running: Option<TestNode>,
    /// The day on which it is back.
    away_until: u64,
    /// Whether it is to be brought what it lacks.
    lacks: bool,
    /// The rosters that it has been given.
    cluster: Cluster,
}

impl Node {
    fn start(&mut self, at: usize) {
        let (identity, store) = (key(u8::try_from(at + 1).unwrap()), Arc::clone(&self.store));
        self.running = Some(start_as(identity, &self.cluster, &self.clock, store, LIMITS));
    }
}

/// The state that operators intend for a key.
struct Key {
    state: SetKeyState,
    ordered: bool,
    /// Until when its deletion can be cancelled.
    until: Millis,
}

/// An order that fewer than two nodes have: operators submit it again, and give no other before.
struct Pending {
    order: Vec<u8>,
    expires_at: Millis,
    held_by: BTreeSet<usize>,
}

/// Counts of the events that seeds have produced.
#[derive(Clone, Copy, Debug, Default)]
struct Met {
    seeds: u64,
    months_away: u64,
    wrong_clocks: u64,
    deletions: u64,
    cancelled: u64,
    grants: u64,
    revoked: u64,
    refreshes: u64,
    power_cuts: u64,
    kept_back: u64,
    seals: u64,
    forged_orders: u64,
    /// Forged grants that a node took while it lacked the newest roster.
    planted: u64,
    forged_records: u64,
    withheld: u64,
    replays: u64,
    typos: u64,
    stale_orders: u64,
}

struct Years {
    is_hostile: bool,
    met: Met,
    dice: StdRng,
    world: World,
    nodes: Vec<Node>,
    keys: Vec<Key>,
    access: Access,
    clients: Vec<(u8, Hash)>,
    pending: Option<Pending>,
    day: u64,
    /// The node whose clock is wrong, and until which day.
    wrong: Option<(usize, u64)>,
    /// The node to which the coordinator lies, and until which day.
    deceived: Option<(usize, u64)>,
    /// Every order that a node has taken.
    given: Vec<Vec<u8>>,
    lineages: Lineages,
    /// The keys whose deletion was signed by operators who have left since.
    unconfirmed: Vec<usize>,
}

impl Years {
    fn new(seed: u64, is_hostile: bool) -> Self {
        let world = World::empty();
        let node = |store| Node {
            clock: Arc::new(TestClock::new()),
            store,
            running: None,
            away_until: 0,
            lacks: true,
            cluster: world.cluster.clone(),
        };
        let key = |name: &str| SetKeyState::initial(name.parse().unwrap());
        let first = world.add(50).hash();
        Self {
            is_hostile,
            met: Met::default(),
            dice: StdRng::seed_from_u64(seed ^ 0x00da_75ee_d000),
            nodes: born().into_iter().map(node).collect(),
            keys: KEYS
                .iter()
                .map(|name| Key { state: key(name), ordered: false, until: Millis(0) })
                .collect(),
            access: Access::of_birth(),
            clients: vec![(50, first)],
            pending: None,
            day: 0,
            wrong: None,
            deceived: None,
            given: Vec::new(),
            lineages: Lineages::default(),
            unconfirmed: Vec::new(),
            world,
        }
    }

    fn now(&self) -> Millis {
        Millis(START + self.day * DAY)
    }

    fn run(&mut self) -> Result<(), Broken> {
        for day in 1..=DAYS.0 + DAYS.1 {
            self.day = day;
            let is_calm = day > DAYS.0;
            self.clocks(is_calm);
            self.absences(is_calm);
            if self.dice.random_ratio(1, 50) {
                self.power_cut();
            }
            if self.is_hostile {
                self.deceive(is_calm);
                self.betray()?;
                self.mistype(is_calm)?;
            }
            self.operate(is_calm);
            for _ in 0..3 {
                self.visit();
            }
            self.check_served()?;
            if self.dice.random_ratio(1, 15) {
                self.refresh();
            }
        }
        self.check()
    }

    /// A day later by each clock. At most one is wrong: fewer than the nodes that use a key.
    fn clocks(&mut self, is_calm: bool) {
        for node in &self.nodes {
            node.clock.pass(DAY - 60_000 * 3);
        }
        if let Some((at, until)) = self.wrong
            && (is_calm || self.day >= until)
        {
            self.nodes[at].clock.jump_to(self.now().0);
            self.wrong = None;
        }
        if !is_calm && self.wrong.is_none() && self.dice.random_ratio(1, 60) {
            let at = self.dice.random_range(0..3);
            let (now, far) =
                (self.now().0, [40 * DAY, 400 * DAY, DAY][self.dice.random_range(0..3)]);
            let wall = if self.dice.random_bool(0.6) { now + far } else { now - far };
            self.nodes[at].clock.jump_to(wall);
            self.met.wrong_clocks += 1;
            self.wrong = Some((at, self.day + self.dice.random_range(1..40)));
        }
    }

    fn absences(&mut self, is_calm: bool) {
        for at in 0..3 {
            let (leaves, restarts) = (self.dice.random_ratio(1, 40), self.dice.random_ratio(1, 60));
            let long = match self.dice.random_range(0..10) {
                0..5 => self.dice.random_range(1..5),
                5..9 => self.dice.random_range(10..60),
                _ => self.dice.random_range(60..365),
            };
            let node = &mut self.nodes[at];
            if node.running.is_some() && leaves && !is_calm {
                (node.running, node.away_until) = (None, self.day + long);
                self.met.months_away += u64::from(long > 30);
            }
            let is_here = is_calm || self.day >= node.away_until;
            if is_here && (node.running.is_none() || restarts) {
                node.start(at);
                // It may hold what the others lack, too.
                self.nodes.iter_mut().for_each(|node| node.lacks = true);
            }
        }
    }

    /// All nodes start again at once, on machines that have forgotten the time. An hour later they know
    /// it.
    fn power_cut(&mut self) {
        let now = self.now();
        let forgotten = [0, START, now.0 - 20 * DAY][self.dice.random_range(0..3)];
        for (at, node) in self.nodes[..3].iter_mut().enumerate() {
            if node.running.take().is_none() {
                continue;
            }
            node.clock.jump_to(forgotten);
            node.start(at);
        }
        self.visit();
        for (at, node) in self.nodes.iter_mut().enumerate() {
            node.lacks = true;
            if self.wrong.is_none_or(|(wrong, _)| wrong != at) {
                node.clock.jump_to(now.0);
            }
        }
        self.met.power_cuts += 1;
    }

    /// Operators submit what is not at two nodes yet, or give the next order.
    fn operate(&mut self, is_calm: bool) {
        if let Some(mut pending) = self.pending.take() {
            self.submit(&mut pending);
            if pending.held_by.len() >= 2 {
                return;
            }
            if pending.expires_at < self.now() {
                return self.renew(pending);
            }
            self.pending = Some(pending);
        } else if let Some(key) = self.unconfirmed.pop() {
            self.confirm_deletion(key);
        } else if !is_calm && self.dice.random_ratio(1, 4) {
            match self.dice.random_range(0..40) {
                0..6 => {
                    self.add_client();
                }
                6..14 => self.set_access(),
                14 => self.revoke(),
                _ => self.set_state(),
            }
        }
    }

    /// Reissues an order that expired after only one node had applied it, which is too few for the
    /// others.
    fn renew(&mut self, dead: Pending) {
        let signed = SignedOrder::from_bytes(&dead.order).unwrap();
        let is_taken = match Order::from_bytes(&signed.0.body).unwrap().action {
            Action::SetKeyState(mut state) => {
                let key = self.keys.iter().position(|key| key.state.name == state.name).unwrap();
                state.revision += 1;
                state.deletion = state.deletion.map(|_| self.now().plus(8 * DAY));
                self.order_state(key, state, 0)
            }
            Action::SetAccess(mut access) => {
                access.revision += 1;
                self.order_access(access)
            }
            // The next one names it.
            Action::AddClient { .. } => self.add_client(),
            // A revocation never expires.
            _ => false,
        };
        if !is_taken {
            // Nobody who could take it is there today.
            self.pending = Some(dead);
        }
    }

    fn submit(&mut self, pending: &mut Pending) {
        for (at, node) in self.nodes.iter_mut().enumerate() {
            let Some(running) = &node.running else { continue };
            if self.deceived.is_some_and(|(deceived, _)| deceived == at) {
                self.met.withheld += 1;
                continue;
            }
            match orders::submit(&running.core.orders, &pending.order) {
                Ok(_) => drop(pending.held_by.insert(at)),
                // The order may have failed because its predecessor is missing.
                Err(_) => node.lacks = true,
            }
        }
        if self.is_hostile {
            self.count_acknowledgements(pending);
        }
    }

    /// A node that has destroyed a key accepts another deletion, but does not store it and so vouches
    /// for nothing. Today's commands do not count it, and operators go on until the others have it.
    fn count_acknowledgements(&self, pending: &mut Pending) {
        let signed = SignedOrder::from_bytes(&pending.order).unwrap();
        let order = VerifiedOrder::verify(&self.world.cluster, &signed).unwrap();
        let Some(state) = order.key_state() else { return };
        let store = |at: usize| &*self.nodes[at].store;
        let is_destroyed = |at| states::tombstone(store(at), &state.name).unwrap().is_some();
        pending.held_by.retain(|at| records::order(store(*at), &order.hash()).unwrap().is_some());
        if (0..3).all(|at| pending.held_by.contains(&at) || is_destroyed(at)) {
            pending.held_by.extend(0..3);
        }
    }

    fn give(&mut self, action: Action, predecessor: Hash) -> Option<Hash> {
        let life = self.dice.random_range(1..30);
        self.give_late(action, predecessor, 0, life)
    }

    /// Submits an order that was signed so many days ago; whether a node has taken it.
    fn give_late(
        &mut self,
        action: Action,
        predecessor: Hash,
        days: u64,
        life: u64,
    ) -> Option<Hash> {
        let mut order = self.draft(action, predecessor);
        order.issued_at = Millis(self.now().0 - days * DAY);
        order.expires_at = order.issued_at.plus(life * DAY);
        if self.is_hostile {
            self.mark(&mut order);
        }
        let verified = self.approve(order);
        let (order, held_by) = (verified.signed().to_bytes(), BTreeSet::new());
        let mut pending = Pending { order, expires_at: verified.order().expires_at, held_by };
        self.submit(&mut pending);
        // A node whose clock is ahead refuses an order, and still obeys what it withdraws.
        let mut running = self.nodes.iter().filter_map(|node| node.running.as_ref());
        if pending.held_by.is_empty()
            && !(self.is_hostile && running.any(|node| holds(node, &verified)))
        {
            return None;
        }
        self.given.push(pending.order.clone());
        self.lineages.note(&verified);
        if pending.held_by.len() < 2 {
            self.pending = Some(pending);
        }
        Some(verified.hash())
    }

    /// An order of today, under the newest roster.
    fn draft(&self, action: Action, predecessor: Hash) -> Order {
        let (issued_at, expires_at) = (self.now(), self.now().plus(DAY));
        let roster_version = self.world.cluster.roster().version;
        Order { roster_version, issued_at, expires_at, ..self.world.order(action, predecessor) }
    }

    fn approve(&self, order: Order) -> VerifiedOrder {
        let signed = self.world.signed(order, self.operators());
        VerifiedOrder::verify(&self.world.cluster, &signed).unwrap()
    }

    fn add_client(&mut self) -> bool {
        let (last, before) = *self.clients.last().unwrap();
        if last >= 99 {
            return false;
        }
        let client = last + 1;
        let action = self.world.add_order(client, before).action;
        let given = self.give(action, before);
        self.clients.extend(given.map(|hash| (client, hash)));
        given.is_some()
    }

    fn set_state(&mut self) {
        let any = self.dice.random_range(0..KEYS.len());
        // Mostly somebody complains about a key that waits for its deletion.
        let waits =
            |key: &Key| key.state.deletion.is_some() && key.until > self.now().plus(2 * DAY);
        let waits = self.keys.iter().position(waits);
        let at = waits.filter(|_| self.dice.random_bool(0.7)).unwrap_or(any);
        let mut state = self.keys[at].state.clone();
        // Too late to take a deletion back.
        if state.deletion.is_some() && self.keys[at].until <= self.now().plus(2 * DAY) {
            return;
        }
        state.revision += 1;
        let mut kept_back = 0;
        match self.dice.random_range(0..8) {
            0..2 if state.deletion.is_none() => {
                // Somebody may have kept the signed order back until its time had come.
                kept_back = if self.dice.random_ratio(1, 3) { self.day.min(25) } else { 0 };
                let issued_at = Millis(self.now().0 - kept_back * DAY);
                state.deletion = Some(issued_at.plus(self.dice.random_range(7..=30) * DAY));
            }
            0..6 if state.deletion.is_some() => state.deletion = None,
            0..4 => state.disabled = Disabled::All,
            4..7 => state.disabled = Disabled::Versions(Vec::new()),
            _ => state.description = format!("of day {}", self.day),
        }
        // An order cannot name a time that has passed: all that is left is to cancel the deletion.
        let issued_at = Millis(self.now().0 - kept_back * DAY);
        state.deletion = state.deletion.filter(|stated| *stated > issued_at);
        self.order_state(at, state, kept_back);
    }

    /// Whether a node has taken it.
    fn order_state(&mut self, at: usize, state: SetKeyState, kept_back: u64) -> bool {
        let life = if kept_back > 0 { 30 } else { self.dice.random_range(1..30) };
        let action = Action::SetKeyState(state.clone());
        let is_taken = self.give_late(action, Hash::default(), kept_back, life).is_some();
        if is_taken {
            let (before, after) = (self.keys[at].state.deletion, state.deletion);
            self.met.deletions += u64::from(before.is_none() && after.is_some());
            self.met.cancelled += u64::from(before.is_some() && after.is_none());
            self.met.kept_back += u64::from(kept_back > 0);
            let heard = match before {
                Some(_) => self.keys[at].until,
                None => self.now().plus(7 * DAY),
            };
            let until = match (before, after) {
                // Nodes from which a later date is withheld may destroy the key at the first one.
                (Some(_), Some(_)) if self.is_hostile => heard,
                _ => after.map_or(Millis(0), |stated| stated.max(heard)),
            };
            self.keys[at] = Key { state, ordered: true, until };
        }
        is_taken
    }

    fn check(&self) -> Result<(), Broken> {
        for (at, node) in self.nodes.iter().enumerate() {
            let node = node.running.as_ref().unwrap();
            let broken = |rule, how| Err(Broken { rule, how: format!("node {}: {how}", at + 1) });
            for Key { state, ordered, .. } in &self.keys {
                let held = states::held(&*node.store, &state.name).unwrap().map(|h| h.state);
                let is_destroyed = states::tombstone(&*node.store, &state.name).unwrap().is_some();
                if is_destroyed && state.deletion.is_none() {
                    return broken("lost keys", format!("{} is destroyed", state.name));
                }
                if !is_destroyed && state.deletion.is_some() {
                    let due = due::waiting(&*node.store, &state.name).unwrap();
                    let is_forked = states::is_forked(&*node.store, &state.name).unwrap();
                    let how = format!(
                        "{held:?} holds, forked: {is_forked}, due at {due:?}, ordered was {state:?}"
                    );
                    return broken("deletions", how);
                }
                if *ordered && !is_destroyed && held.as_ref() != Some(state) {
                    return broken("states", format!("{held:?} holds, ordered was {state:?}"));
                }
                let key = KEYS.iter().position(|name| *name == state.name.as_str()).unwrap();
                if !is_destroyed
                    && !state.disabled.any()
                    && let Err(how) = self.check_access(node, key)
                {
                    return broken("use", how);
                }
            }
            let known = |n: &u8| {
                self.access.revoked.contains(n)
                    || node.core.access.clients.status(&public(*n)) == Some(ClientStatus::Known)
            };
            if let Some((client, _)) = self.clients.iter().find(|(n, _)| !known(n)) {
                return broken("clients", format!("client {client} is not known"));
            }
        }
        Ok(())
    }
}

/// Returns whether a node obeys any part of an order.
fn holds(node: &TestNode, order: &VerifiedOrder) -> bool {
    answers::holds(&*node.core.local.store, &order.hash()).unwrap() > Holds::No
}

fn run(seed: u64) -> (Met, Result<(), Broken>) {
    simulate(seed, false)
}

fn run_hostile(seed: u64) -> (Met, Result<(), Broken>) {
    simulate(seed, true)
}

fn simulate(seed: u64, is_hostile: bool) -> (Met, Result<(), Broken>) {
    entropy::seed(Some(seed));
    let mut years = Years::new(seed, is_hostile);
    let end = years.run();
    entropy::seed(None);
    (years.met, end)
}

fn run_all(
    run: fn(u64) -> (Met, Result<(), Broken>),
    seeds: impl Iterator<Item = u64>,
    time: Duration,
) -> Met {
    let (begun, mut met) = (Instant::now(), Met::default());
    for seed in seeds.take_while(|_| begun.elapsed() < time) {
        let (of_seed, end) = run(seed);
        if let Err(broken) = end {
            panic!("QUORATE_SEED={seed} breaks {}: {}", broken.rule, broken.how);
        }
        met.seeds += 1;
        met.months_away += of_seed.months_away;
        met.wrong_clocks += of_seed.wrong_clocks;
        met.deletions += of_seed.deletions;
        met.cancelled += of_seed.cancelled;
        met.grants += of_seed.grants;
        met.revoked += of_seed.revoked;
        met.refreshes += of_seed.refreshes;
        met.power_cuts += of_seed.power_cuts;
        met.kept_back += of_seed.kept_back;
        met.seals += of_seed.seals;
        met.forged_orders += of_seed.forged_orders;
        met.planted += of_seed.planted;
        met.forged_records += of_seed.forged_records;
        met.withheld += of_seed.withheld;
        met.replays += of_seed.replays;
        met.typos += of_seed.typos;
        met.stale_orders += of_seed.stale_orders;
    }
    println!("{:.1?} {met:?}", begun.elapsed());
    met
}

#[test]
fn years_of_absence_lose_no_key() {
    if let Some(seed) = number("QUORATE_SEED") {
        run(seed).1.unwrap();
        return;
    }
    let met = run_all(run, 0..SEEDS, Duration::MAX);
    // A simulation that never meets trouble shows nothing.
    assert!(met.months_away >= met.seeds && met.wrong_clocks >= met.seeds, "{met:?}");
    assert!(met.cancelled >= met.seeds && met.deletions > met.cancelled, "{met:?}");
    assert!(met.grants > 5 * met.seeds && met.revoked >= met.seeds, "{met:?}");
    assert!(met.refreshes > met.seeds, "{met:?}");
    assert!(met.power_cuts > met.seeds && met.kept_back >= met.seeds, "{met:?}");
}

#[test]
#[ignore = "ci"]
fn hostile_years_lose_no_key() {
    if let Some(seed) = number("QUORATE_SEED") {
        run_hostile(seed).1.unwrap();
        return;
    }
    let seeds = (0..HOSTILE_SEEDS).chain([EARLY_DESTROYER, LONE_ANCESTOR]);
    let met = run_all(run_hostile, seeds, Duration::MAX);
    assert!(met.seals >= 1 && met.planted >= 1 && met.stale_orders >= 1, "{met:?}");
    assert!(met.forged_orders >= met.seeds && met.forged_records >= met.seeds, "{met:?}");
    assert!(met.withheld >= met.seeds && met.replays >= met.seeds, "{met:?}");
    assert!(met.typos >= met.seeds && met.deletions > met.cancelled, "{met:?}");
}

/// `QUORATE_SIM_SEEDS` hostile seeds from `QUORATE_FIRST` on, for `QUORATE_SIM_SECONDS` at most.
#[test]
#[ignore = "tool: runs as long as it is told"]
fn soak_hostile_years() {
    let first = number("QUORATE_FIRST").unwrap_or(1000);
    let seeds = first..first + number("QUORATE_SIM_SEEDS").unwrap_or(1000);
    let time = number("QUORATE_SIM_SECONDS").map_or(Duration::MAX, Duration::from_secs);
    run_all(run_hostile, seeds, time);
}

/// `QUORATE_SIM_SECONDS` seconds of seeds from `QUORATE_FIRST` on.
#[test]
#[ignore = "tool: runs as long as it is told"]
fn soak_years() {
    let first = number("QUORATE_FIRST").unwrap_or(1000);
    run_all(run, first.., Duration::from_secs(number("QUORATE_SIM_SECONDS").unwrap_or(60)));
}
