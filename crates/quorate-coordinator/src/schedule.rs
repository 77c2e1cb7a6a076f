//! Runs schedules: the standing orders that reshare or rotate a key at intervals. The nodes decide
//! by their own clocks whether a ceremony is due. If they refuse, the coordinator tries later.

mod completions;
mod early;
mod ends;
mod list;
mod overdue;
mod publication;
mod reload;
pub(crate) mod rule;

pub use overdue::OVERDUE_DETAIL;

use crate::{
    ceremony::{Ceremonies, conduct::ScheduleFailure},
    clock::{monotonic, now},
    key::KeyDirectory,
    metrics::Metrics,
    nodes::{Nodes, authority::parse_order},
    order::NodeOrders,
    timing,
};
use quorate_ceremony::fault::{DESTROYED, NOT_DUE};
use quorate_host::sync::lock;
use quorate_quorum::reads::Read;
use quorate_recovery::recovery_between;
use quorate_rpc::{Deadline, FaultKind};
use quorate_types::{
    Action, Hash, KeyName, KeyVersion, Millis, Repeat, RotateKey, VerifiedOrder, schedule,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// The most scheduled ceremonies that run at once, and that start in one second.
const AT_ONCE: usize = 32;
/// The time of the next attempt of a finished schedule.
const NEVER: Millis = Millis(u64::MAX);

/// The standing orders, each with the time of its next attempt, and the cluster's rule.
#[derive(Clone, Debug, Default)]
pub struct Schedules(Arc<Mutex<BTreeMap<Slot, StandingOrder>>>, Arc<Mutex<rule::Progress>>);

/// The subject of a schedule, of which only the newest order counts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Slot {
    key: KeyName,
    /// The version that is refreshed, or `None` for the key's schedule of versions.
    version: Option<KeyVersion>,
}

impl Slot {
    /// Returns the subject whose schedule an order sets or ends.
    fn from_order(order: &VerifiedOrder) -> Option<Self> {
        let key = order.order().chain()?.key()?.clone();
        Some(Self { key, version: order.terms().map(|terms| terms.version) })
    }

    /// Returns the end of the schedule that an order states for this subject, if it states one.
    fn until(&self, order: &VerifiedOrder) -> Option<Millis> {
        order.order().action.key().filter(|key| **key == self.key)?;
        match self.version {
            Some(version) => schedule::refresh(order.order(), version).map(|repeat| repeat.until),
            None => order.rotation().filter(|rotate| rotate.times > 0).map(|rotate| rotate.until),
        }
    }
}

#[derive(Debug, Clone)]
struct StandingOrder {
    order: VerifiedOrder,
    until: Millis,
    next: Next,
    /// The time at which `next` was computed.
    found: Millis,
    /// The monotonic time at which the order was last delivered or listed.
    seen: Millis,
    delay: overdue::Delay,
    /// Whether the next refresh was brought forward to repair a share.
    is_repair: bool,
}

impl StandingOrder {
    /// Returns `None` if the order states no schedule for the subject, or an expired one.
    fn new(slot: &Slot, order: &VerifiedOrder, at: Millis) -> Option<Self> {
        Some(Self {
            until: slot.until(order).filter(|until| now() <= *until)?,
            order: order.clone(),
            next: Next { at, past: 0 },
            found: now(),
            seen: monotonic(),
            delay: overdue::Delay::default(),
            is_repair: false,
        })
    }
}

/// The next attempt under a standing order.
#[derive(Debug, Clone, Copy)]
struct Next {
    /// The time of the attempt.
    at: Millis,
    /// The highest version that a rotation schedule has given up and must skip.
    past: u32,
}

impl Schedules {
    fn rule(&self) -> &Mutex<rule::Progress> {
        &self.1
    }

    /// Registers an order that was delivered. It replaces the schedule of an older order about its
    /// subject, or ends that schedule if it has none itself.
    pub(crate) fn note(&self, order: &VerifiedOrder, next: Millis) {
        if let Some(slot) = Slot::from_order(order) {
            self.note_in(slot, order, next);
        }
    }

    fn note_in(&self, slot: Slot, order: &VerifiedOrder, next: Millis) {
        let mut schedules = lock(&self.0);
        // Operators may submit an order again, which must not reset the time of the next attempt.
        if let Some(known) = schedules.get(&slot)
            && (known.order.hash() == order.hash()
                || first_number(&known.order) > first_number(order))
        {
            return;
        }
        match StandingOrder::new(&slot, order, next) {
            Some(standing) => drop(schedules.insert(slot, standing)),
            None => drop(schedules.remove(&slot)),
        }
    }

    fn due(&self, now: Millis) -> Vec<(Slot, VerifiedOrder, Next)> {
        let schedules = lock(&self.0);
        // If the clock has been set back since `next` was computed, that time cannot be trusted.
        let due =
            schedules.iter().filter(|(_, s)| (s.next.at <= now || now < s.found) && now <= s.until);
        // The longest wait goes first, or keys with short intervals and early names could starve the rest.
        let mut due: Vec<_> = due.collect();
        if due.len() > AT_ONCE {
            due.select_nth_unstable_by_key(AT_ONCE, |(_, s)| s.next.at);
        }
        due.into_iter()
            .take(AT_ONCE)
            .map(|(slot, s)| (slot.clone(), s.order.clone(), s.next))
            .collect()
    }

    fn later(&self, slot: &Slot, order: &Hash, next: Next) {
        let mut schedules = lock(&self.0);
        // A newer order may have replaced this one while the ceremony ran.
        if let Some(standing) = schedules.get_mut(slot).filter(|s| s.order.hash() == *order) {
            (standing.next, standing.found) = (next, now());
        }
    }
}

/// Returns an order's first epoch number, which grows along its chain.
fn first_number(order: &VerifiedOrder) -> u64 {
    match order.rotation() {
        Some(rotate) => rotate.create.first_number,
        None => order.terms().map_or(0, |terms| terms.first_number),
    }
}

/// Runs the ceremonies that are due until `stop` is cancelled.
pub(crate) async fn run(scheduler: Arc<Scheduler>, stop: CancellationToken) {
    // A separate task, so that a node that hangs during a long reading delays no ceremony.
    tokio::spawn(stop.clone().run_until_cancelled_owned(reload::run(Arc::clone(&scheduler))));
    tokio::spawn(stop.clone().run_until_cancelled_owned(completions::run(Arc::clone(&scheduler))));
    loop {
        let mut moves = JoinSet::new();
        for (slot, order, next) in scheduler.schedules.due(now()) {
            let scheduler = Arc::clone(&scheduler);
            moves.spawn(async move {
                let next = scheduler.run_scheduled(&slot, &order, next).await;
                scheduler.schedules.later(&slot, &order.hash(), next);
            });
        }
        // After a full round more schedules are probably due.
        let pause = if moves.len() == AT_ONCE {
            timing::SCHEDULE_BACKLOG_TICK
        } else {
            timing::SCHEDULE_TICK
        };
        // The pause runs alongside the ceremonies, so a slow round is not followed by a full one.
        let next_round = tokio::time::sleep(pause);
        // Waiting for all keeps a schedule from being started twice.
        while moves.join_next().await.is_some() {}
        tokio::select! {
            () = next_round => {}
            () = stop.cancelled() => return,
        }
    }
}

/// Reads the schedules from the nodes, and starts the ceremonies that are due.
#[derive(Debug)]
pub(crate) struct Scheduler {
    nodes: Arc<Nodes>,
    orders: Arc<NodeOrders>,
    directory: Arc<KeyDirectory>,
    ceremonies: Arc<Ceremonies>,
    schedules: Schedules,
    metrics: Metrics,
}

impl Scheduler {
    pub(crate) fn new(
        nodes: Arc<Nodes>,
        orders: Arc<NodeOrders>,
        directory: Arc<KeyDirectory>,
        ceremonies: Arc<Ceremonies>,
        schedules: Schedules,
        metrics: Metrics,
    ) -> Self {
        Self { nodes, orders, directory, ceremonies, schedules, metrics }
    }

    /// Runs the ceremony of a standing order, and returns the next attempt.
    async fn run_scheduled(&self, slot: &Slot, order: &VerifiedOrder, next: Next) -> Next {
        let refresh = slot.version.and_then(|v| Some((v, schedule::refresh(order.order(), v)?)));
        match (refresh, order.rotation()) {
            (Some((version, repeat)), _) => {
                Next { at: self.reshare_if_due(slot, order, version, &repeat).await, ..next }
            }
            (None, Some(rotate)) => self.rotate_if_due(slot, order, rotate, next.past).await,
            // The order has no schedule, so there is no next attempt.
            (None, None) => Next { at: NEVER, ..next },
        }
    }

    /// Returns whether a failed attempt is worth a warning. After a recovery every member is retired
    /// and each attempt fails alike, which the status and the warning of an overdue schedule report.
    fn is_news(&self, order: &VerifiedOrder, code: Option<u16>) -> bool {
        let retired = schedule::retired(order.order(), self.nodes.cluster().roster()).len();
        let members = schedule::committee(order.order()).map(|all| all.indices().count());
        // "Not due" is routine: another coordinator may have been first.
        code != Some(NOT_DUE) && members != Some(retired)
    }

    /// Fails if a schedule waits for a move. Nodes would refuse it, so they are not asked.
    fn check_members(&self, order: &VerifiedOrder) -> Result<(), ScheduleFailure> {
        match schedule::retired(order.order(), self.nodes.cluster().roster()).first() {
            None => Ok(()),
            Some(node) => Err(ScheduleFailure::new(format!(
                "member {node} is retired, and the schedule waits: `quorate share schedule --ended`"
            ))),
        }
    }

    /// Runs one scheduled reshare, and returns the time of the next attempt.
    async fn reshare_if_due(
        &self,
        slot: &Slot,
        order: &VerifiedOrder,
        version: KeyVersion,
        repeat: &Repeat,
    ) -> Millis {
        let every = u64::from(repeat.every) * 1000;
        let deadline = Deadline::after(timing::CEREMONY_TIMEOUT);
        let moved = match self.check_members(order) {
            Ok(()) => self.ceremonies.conduct_reshare(order, &slot.key, version, deadline).await,
            waits => waits,
        };
        self.count_scheduled(&moved);
        self.note_refresh(slot, order, repeat, moved.as_ref().err(), monotonic()).await;
        match moved {
            Ok(()) => {
                self.note_repair(slot, version);
                now().plus(every)
            }
            // A destroyed key has no shares left to move.
            Err(failure) if failure.confirmed == Some(DESTROYED) => NEVER,
            Err(ScheduleFailure { code, text, .. }) => {
                if self.is_news(order, code) {
                    tracing::warn!(order = %order.hash().short(), text, "a scheduled move failed");
                }
                retry(repeat.every)
            }
        }
    }

    /// Creates the next version of a key if it is due, and returns the next attempt.
    async fn rotate_if_due(
        &self,
        slot: &Slot,
        order: &VerifiedOrder,
        rotate: &RotateKey,
        past: u32,
    ) -> Next {
        let deadline = Deadline::after(timing::CEREMONY_TIMEOUT);
        // Always ask the nodes, since operators may have rotated the key by hand.
        let newest = match self.directory.fresh_record(rotate.name(), 0, deadline).await {
            // A schedule begins after the versions that a recovery has lost, which nobody creates.
            Ok(known) if recovery_between(0, known.public().epoch.number).is_some() => {
                known.public().version.get().max(rotate.create.version.get() - 1)
            }
            Ok(known) => known.public().version.get(),
            Err(fault) => {
                if fault.kind != FaultKind::Unavailable {
                    tracing::warn!(order = %order.hash().short(), %fault, "no version was found");
                }
                return Next { at: retry(rotate.every), past };
            }
        };
        let version = KeyVersion::new(newest.max(past).saturating_add(1));
        let Some((version, due)) = version.and_then(|v| Some((v, rotate.due(v)?))) else {
            // Either the schedule is used up, or it starts at a later version and waits for
            // operators to create those in between.
            self.schedules.set_overdue(slot, order, None);
            let before = newest < rotate.create.version.get();
            return Next { at: if before { retry(rotate.every) } else { NEVER }, past };
        };
        let due = if now() < due {
            due
        } else {
            due.max(self.earliest_rotation(slot, order, rotate, newest).await)
        };
        if now() < due {
            // Another coordinator may have created the version that was overdue.
            self.schedules.set_overdue(slot, order, None);
            return Next { at: due, past };
        }
        if self.is_pending_deletion(rotate.name(), deadline).await {
            // Nobody waits for this version, until operators cancel the deletion.
            tracing::info!(key = %rotate.name(), %version, "a pending deletion pauses the rotation");
            self.schedules.set_overdue(slot, order, None);
            return Next { at: retry(rotate.every), past };
        }
        let result = match self.check_members(order) {
            Ok(()) => self.ceremonies.conduct_rotation(order, version, deadline).await,
            waits => waits,
        };
        self.count_scheduled(&result);
        let is_late = now() > due.plus(timing::SCHEDULE_SLACK_MILLIS);
        self.schedules.set_overdue(slot, order, result.as_ref().err().filter(|_| is_late));
        match result {
            Ok(()) => {
                tracing::info!(key = %rotate.name(), %version, "a version was created on schedule");
                self.note_new_version(order, rotate.name(), version);
                let next = KeyVersion::new(version.get().saturating_add(1));
                Next { at: next.and_then(|v| rotate.due(v)).unwrap_or(NEVER), past }
            }
            // A node's clock is slightly behind. Under `--publish-ahead`, a long pause would delay all
            // later versions too.
            Err(failure) if failure.code == Some(NOT_DUE) && !is_late => {
                Next { at: now().plus(timing::MIN_SCHEDULE_RETRY_MILLIS), past }
            }
            Err(failure) if failure.confirmed == Some(DESTROYED) => Next { at: NEVER, past },
            Err(failure) => {
                if self.is_news(order, failure.code) {
                    let order = order.hash().short();
                    let text = failure.text;
                    tracing::warn!(%order, %version, text, "a scheduled rotation failed");
                }
                // A version that can never be created is skipped, or the schedule would stall on
                // it.
                let past = if failure.burnt { version.get() } else { past };
                Next { at: retry(rotate.every), past }
            }
        }
    }

    /// Returns whether the newest verified state of a key has a deletion, and most answering
    /// nodes hold it. If none answers, the ceremony is tried, so that its failure is reported.
    async fn is_pending_deletion(&self, key: &KeyName, deadline: Deadline) -> bool {
        let Ok(response) = self.directory.key_state(key, Read::Report, deadline).await else {
            return false;
        };
        let answering = response.nodes.iter().filter(|node| node.reason.is_empty());
        // One node may keep a signed deletion that operators have abandoned.
        let is_held = |revision| {
            let holders = answering.clone().filter(|node| node.revision == revision);
            2 * holders.count() > answering.clone().count()
        };
        let mut orders = response.orders.iter().filter_map(|bytes| parse_order(bytes));
        orders.any(|order| match order.action {
            // A node can answer with the state of another key.
            Action::SetKeyState(state) => {
                state.name == *key && state.deletion.is_some() && is_held(state.revision)
            }
            _ => false,
        })
    }

    /// Registers the refreshes of a version, if the schedule that has created it states any.
    fn note_new_version(&self, order: &VerifiedOrder, key: &KeyName, version: KeyVersion) {
        let known = self.directory.records.cached(key, version.get());
        // Operators may have been first, with an order of their own.
        let is_own = known.is_some_and(|known| known.public().order == order.hash());
        if let Some(repeat) = schedule::refresh(order.order(), version).filter(|_| is_own) {
            let slot = Slot { key: key.clone(), version: Some(version) };
            self.schedules.note_in(slot, order, now().plus(u64::from(repeat.every) * 1000));
        }
    }

    fn count_scheduled(&self, result: &Result<(), ScheduleFailure>) {
        match result.as_ref().map_err(|failure| (failure.code, failure.confirmed)) {
            // Both are routine: every coordinator tries every schedule, and again after a restart.
            Err((Some(NOT_DUE), _) | (_, Some(DESTROYED))) => self.metrics.needless_ceremony(),
            result => self.metrics.ceremony(result.is_ok()),
        }
    }
}

/// Returns the time of the next attempt after a failure: an eighth of the interval from now.
fn retry(every: u32) -> Millis {
    let pause = u64::from(every) * 1000 / 8;
    now().plus(pause.clamp(timing::MIN_SCHEDULE_RETRY_MILLIS, timing::MAX_SCHEDULE_RETRY_MILLIS))
}

#[cfg(test)]
mod tests {
    mod lies;

    use super::*;
    use crate::tests::{
        fixtures::*,
        mock::{Behaviour, start},
    };

    #[tokio::test]
    async fn early_ceremony_is_not_counted_as_failed() {
        let state = start(Behaviour::Honest);
        let cluster = state.cluster();
        let create = genesis(&cluster, 2).create_key().unwrap().clone();
        let until = Millis(10 * Millis::DAY);
        let rotate = RotateKey { create, from: Millis(1_000), every: 86_400, times: 1, until };
        let signed = sign(&order(&cluster, Action::RotateKey(rotate.clone())));
        let order = VerifiedOrder::verify(&cluster, &signed).unwrap();
        state.scheduler.rotate_if_due(&Slot::from_order(&order).unwrap(), &order, &rotate, 0).await;
        let metrics = state.metrics.text();
        assert!(metrics.contains("ceremonies_total{outcome=\"Refused\"} 1"), "{metrics}");
        assert!(!metrics.contains("Failed"), "{metrics}");
    }
}
