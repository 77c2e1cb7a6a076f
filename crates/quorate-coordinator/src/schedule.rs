//! Runs schedules: the standing orders that reshare or rotate a key at intervals. The nodes decide
//! by their own clocks whether a ceremony is due. If they refuse, the coordinator tries later.

mod overdue;

pub use overdue::OVERDUE_DETAIL;

use crate::{
    conduct::ScheduleFailure,
    gather::Gathered,
    lock::lock,
    state::{State, monotonic, now},
    timing,
};
use quorate_ceremony::fault::{DESTROYED, NOT_DUE};
use quorate_rpc::{Deadline, FaultKind};
use quorate_types::{ChainId, Hash, KeyVersion, Millis, Repeat, RotateKey, VerifiedOrder};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// The most scheduled ceremonies that run at once, and that start in one second.
const AT_ONCE: usize = 32;
/// The time of the next attempt of a finished schedule.
const NEVER: Millis = Millis(u64::MAX);

/// The standing orders by chain, each with the time of its next attempt.
#[derive(Debug, Default)]
pub struct Schedules(Mutex<BTreeMap<ChainId, StandingOrder>>);

#[derive(Debug, Clone)]
struct StandingOrder {
    order: VerifiedOrder,
    until: Millis,
    next: Next,
    /// The time at which `next` was computed.
    found: Millis,
    delay: overdue::Delay,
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
    /// Registers an order. It replaces the schedule of an older order in its chain, or ends that
    /// schedule if it has none itself.
    pub(crate) fn note(&self, order: &VerifiedOrder, next: Millis) {
        let Some((first, until)) = schedule(order) else { return };
        let Some(chain) = order.order().chain() else { return };
        let mut schedules = lock(&self.0);
        // Orders are read again and again, which must not reset the time of the next attempt.
        if let Some(known) = schedules.get(&chain)
            && (known.order.hash() == order.hash()
                || schedule(&known.order).is_some_and(|(number, _)| number > first))
        {
            return;
        }
        match until {
            Some(until) if now() <= until => {
                let next = Next { at: next, past: 0 };
                let order = order.clone();
                schedules.insert(
                    chain,
                    StandingOrder {
                        order,
                        until,
                        next,
                        found: now(),
                        delay: overdue::Delay::default(),
                    },
                );
            }
            // The order has no schedule, or an expired one, so the chain's schedule ends.
            _ => drop(schedules.remove(&chain)),
        }
    }

    fn due(&self, now: Millis) -> Vec<(ChainId, VerifiedOrder, Next)> {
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
            .map(|(chain, s)| (chain.clone(), s.order.clone(), s.next))
            .collect()
    }

    fn later(&self, chain: &ChainId, order: &Hash, next: Next) {
        let mut schedules = lock(&self.0);
        // A newer order may have replaced this one while the ceremony ran.
        if let Some(standing) = schedules.get_mut(chain).filter(|s| s.order.hash() == *order) {
            (standing.next, standing.found) = (next, now());
        }
    }
}

/// Returns an order's first epoch number, which grows along its chain, and the end of its schedule
/// if it has one.
fn schedule(order: &VerifiedOrder) -> Option<(u64, Option<Millis>)> {
    if let Some(rotate) = order.rotation() {
        return Some((rotate.create.first_number, (rotate.times > 0).then_some(rotate.until)));
    }
    let terms = order.terms()?;
    Some((terms.first_number, terms.repeat.map(|repeat| repeat.until)))
}

/// Runs the ceremonies that are due until `stop` is cancelled.
pub(crate) async fn run(state: Arc<State>, stop: CancellationToken) {
    let mut last_read = Millis(0);
    loop {
        // A clock that was set back must not postpone the next reading.
        if now() >= last_read.plus(timing::SCHEDULE_RELOAD_MILLIS) || now() < last_read {
            state.read_schedules().await;
            last_read = now();
        }
        let mut moves = JoinSet::new();
        for (chain, order, next) in state.schedules.due(now()) {
            let state = Arc::clone(&state);
            moves.spawn(async move {
                let next = state.run_scheduled(&order, next).await;
                state.schedules.later(&chain, &order.hash(), next);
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

impl State {
    /// Reads the schedules from the nodes' orders, ignoring orders that have lost a fork.
    async fn read_schedules(&self) {
        let deadline = Deadline::after(timing::CEREMONY_TIMEOUT);
        self.measure_orders(&self.nodes(), deadline.within(timing::DIGEST_TIMEOUT)).await;
        let Ok(Gathered { orders, cut, .. }) = self.gather(deadline, affects_schedules).await
        else {
            return;
        };
        if cut {
            tracing::warn!(
                "too many orders to read all schedules: some keys will not be refreshed or \
                 rotated on schedule"
            );
        }
        let orders = self.verified_orders(&orders, usize::MAX);
        let fallen: BTreeSet<Hash> = quorate_types::fork::fallen(&orders).into_iter().collect();
        for order in orders.iter().filter(|o| !fallen.contains(&o.hash())) {
            // Only the nodes know when the last ceremony ran, so a new schedule is tried at once.
            self.schedules.note(order, now());
        }
    }

    /// Runs the ceremony of a standing order, and returns the next attempt.
    async fn run_scheduled(&self, order: &VerifiedOrder, next: Next) -> Next {
        if let Some(rotate) = order.rotation() {
            return self.rotate_if_due(order, rotate, next.past).await;
        }
        match order.terms().and_then(|terms| terms.repeat) {
            Some(repeat) => Next { at: self.reshare_if_due(order, &repeat).await, ..next },
            // The order has no schedule, so there is no next attempt.
            None => Next { at: NEVER, ..next },
        }
    }

    /// Runs one scheduled reshare, and returns the time of the next attempt.
    async fn reshare_if_due(&self, order: &VerifiedOrder, repeat: &Repeat) -> Millis {
        let every = u64::from(repeat.every) * 1000;
        let moved = self.conduct_reshare(order, Deadline::after(timing::CEREMONY_TIMEOUT)).await;
        self.count_scheduled(&moved);
        self.note_refresh(order, repeat, moved.as_ref().err(), monotonic()).await;
        match moved {
            Ok(()) => now().plus(every),
            // A destroyed key has no shares left to move.
            Err(failure) if failure.code == Some(DESTROYED) => NEVER,
            Err(ScheduleFailure { code, text, .. }) => {
                // "Not due" is routine: another coordinator may have made this move already.
                if code != Some(NOT_DUE) {
                    tracing::warn!(order = %order.hash().short(), text, "a scheduled move failed");
                }
                retry(repeat.every)
            }
        }
    }

    /// Creates the next version of a key if it is due, and returns the next attempt.
    async fn rotate_if_due(&self, order: &VerifiedOrder, rotate: &RotateKey, past: u32) -> Next {
        let deadline = Deadline::after(timing::CEREMONY_TIMEOUT);
        // Always ask the nodes, since operators may have rotated the key by hand.
        let newest = match self.fresh_record(rotate.name(), 0, deadline).await {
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
            self.schedules.set_overdue(order, None);
            let before = newest < rotate.create.version.get();
            return Next { at: if before { retry(rotate.every) } else { NEVER }, past };
        };
        if now() < due {
            // Another coordinator may have created the version that was overdue.
            self.schedules.set_overdue(order, None);
            return Next { at: due, past };
        }
        let result = self.conduct_rotation(order, version, deadline).await;
        self.count_scheduled(&result);
        let is_late = now() > due.plus(timing::SCHEDULE_SLACK_MILLIS);
        self.schedules.set_overdue(order, result.as_ref().err().filter(|_| is_late));
        match result {
            Ok(()) => {
                tracing::info!(key = %rotate.name(), %version, "a version was created on schedule");
                let next = KeyVersion::new(version.get().saturating_add(1));
                Next { at: next.and_then(|v| rotate.due(v)).unwrap_or(NEVER), past }
            }
            Err(failure) if failure.code == Some(DESTROYED) => Next { at: NEVER, past },
            Err(failure) => {
                if failure.code != Some(NOT_DUE) {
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

    fn count_scheduled(&self, result: &Result<(), ScheduleFailure>) {
        match result.as_ref().map_err(|failure| failure.code) {
            // Both are routine: every coordinator tries every schedule, and again after a restart.
            Err(Some(NOT_DUE | DESTROYED)) => self.metrics.needless_ceremony(),
            result => self.metrics.ceremony(result.is_ok()),
        }
    }
}

/// Returns whether an order belongs to one of a key's two chains, or resolves a fork.
fn affects_schedules(order: &VerifiedOrder) -> bool {
    order.resolves().is_some()
        || matches!(order.order().chain(), Some(ChainId::Key(_) | ChainId::Rotation(_)))
}

/// Returns the time of the next attempt after a failure: an eighth of the interval from now.
fn retry(every: u32) -> Millis {
    let pause = u64::from(every) * 1000 / 8;
    now().plus(pause.clamp(timing::MIN_SCHEDULE_RETRY_MILLIS, timing::MAX_SCHEDULE_RETRY_MILLIS))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{
        fixtures::*,
        mock::{Behaviour, start},
    };
    use quorate_types::Action;

    #[tokio::test]
    async fn early_ceremony_is_not_counted_as_failed() {
        let state = start(Behaviour::Honest);
        let cluster = state.cluster();
        let create = genesis(&cluster, 2).create_key().unwrap().clone();
        let until = Millis(10 * Millis::DAY);
        let rotate = RotateKey { create, from: Millis(1_000), every: 86_400, times: 1, until };
        let signed = sign(&order(&cluster, Action::RotateKey(rotate.clone())));
        state.rotate_if_due(&VerifiedOrder::verify(&cluster, &signed).unwrap(), &rotate, 0).await;
        let metrics = state.metrics.text();
        assert!(metrics.contains("ceremonies_total{outcome=\"Refused\"} 1"), "{metrics}");
        assert!(!metrics.contains("Failed"), "{metrics}");
    }
}
