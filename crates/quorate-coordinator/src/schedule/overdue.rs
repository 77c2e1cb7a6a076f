//! Tracks the schedules that are overdue, for the log, the metrics and the nodes' status.

use super::{Scheduler, Schedules, Slot, first_number};
use crate::{ceremony::conduct::ScheduleFailure, clock::now, timing};
use quorate_ceremony::fault::DESTROYED;
use quorate_host::sync::lock;
pub use quorate_quorum::holders::OVERDUE_DETAIL;
use quorate_rpc::{Deadline, v1::NodeHealth};
use quorate_types::{KeyVersion, Millis, NodeIndex, Repeat, VerifiedOrder};
use std::collections::BTreeSet;

/// The progress of one schedule.
#[derive(Debug, Clone, Default)]
pub(super) struct Delay {
    /// The key's newest epoch number, or for a schedule of versions its newest version, and the
    /// monotonic time at which it was first seen.
    epoch: Option<(u64, Millis)>,
    /// Set while the schedule is overdue, to the nodes that the last failure named.
    waits_for: Option<Vec<NodeIndex>>,
}

impl Delay {
    /// Records an epoch number, and returns the milliseconds since that number last grew.
    pub(super) fn epoch_age(&mut self, number: u64, at: Millis) -> u64 {
        // A higher number restarts the count. An equal or lower one leaves it running.
        self.epoch.take_if(|(known, _)| *known < number);
        let (_, since) = self.epoch.get_or_insert((number, at));
        at.0.saturating_sub(since.0)
    }
}

impl Scheduler {
    /// Records an attempt at a scheduled refresh, at the monotonic time `at`.
    pub(super) async fn note_refresh(
        &self,
        slot: &Slot,
        order: &VerifiedOrder,
        repeat: &Repeat,
        failure: Option<&ScheduleFailure>,
        at: Millis,
    ) {
        // Refusals alone prove nothing: another coordinator may be the first at every refresh.
        let deadline = Deadline::after(timing::LOOKUP_TIMEOUT);
        let record = self
            .directory
            .fresh_record(&slot.key, slot.version.map_or(0, KeyVersion::get), deadline)
            .await;
        // A failed look-up gives 0, which never counts as progress.
        let number = record.map_or(0, |known| known.public().epoch.number);
        let age = self.schedules.with_delay(slot, order, |delay| delay.epoch_age(number, at));
        let patience = u64::from(repeat.every) * 1000 + timing::SCHEDULE_SLACK_MILLIS;
        // A schedule without epoch numbers left has ended, and is not late.
        let is_used_up =
            number.saturating_add(1) >= first_number(order).saturating_add(repeat.times.into());
        let is_late = !is_used_up && age.is_some_and(|age| age > patience);
        self.schedules.set_overdue(slot, order, failure.filter(|_| is_late));
    }
}

impl Schedules {
    /// Returns, for each overdue schedule, the nodes that it waits for.
    pub(crate) fn overdue(&self) -> Vec<Vec<NodeIndex>> {
        let schedules = lock(&self.0);
        let running = schedules.values().filter(|standing| now() <= standing.until);
        let late = running.filter_map(|standing| standing.delay.waits_for.clone());
        late.chain(lock(self.rule()).overdue.values().cloned()).collect()
    }

    /// Makes the overdue schedules due that have waited for one of these nodes.
    pub(super) fn resume(&self, returned: &BTreeSet<NodeIndex>) {
        if returned.is_empty() {
            return;
        }
        for standing in lock(&self.0).values_mut() {
            if standing.delay.waits_for.iter().flatten().any(|node| returned.contains(node)) {
                standing.next.at = standing.next.at.min(now());
            }
        }
    }

    /// Records that operators have refreshed a version, which the rule then no longer waits for.
    pub(crate) fn note_moved(&self, order: &VerifiedOrder) {
        if let Some(to) = order.reshare() {
            lock(self.rule()).overdue.remove(&(to.name.clone(), to.version));
        }
    }

    /// Tells in the health of a node that an overdue schedule waits for it.
    pub(crate) fn mark_awaited(&self, nodes: &mut [NodeHealth]) {
        let awaited: Vec<u32> = self.overdue().concat().iter().map(|n| n.get().into()).collect();
        for health in nodes.iter_mut().filter(|health| awaited.contains(&health.node)) {
            let separator = if health.detail.is_empty() { "" } else { "; " };
            health.detail = format!("{}{separator}it {OVERDUE_DETAIL}", health.detail);
        }
    }

    /// Marks a schedule as overdue because of `failure`, or as on time.
    pub(super) fn set_overdue(
        &self,
        slot: &Slot,
        order: &VerifiedOrder,
        failure: Option<&ScheduleFailure>,
    ) {
        // A destroyed key fails every attempt, but nobody waits for its ceremony.
        let failure = failure.filter(|failure| failure.confirmed != Some(DESTROYED));
        self.with_delay(slot, order, |delay| {
            if let Some(failure) = failure
                && delay.waits_for.is_none()
            {
                let (key, version) = (slot.key.as_str(), slot.version.map(KeyVersion::get));
                tracing::warn!(key, version, why = failure.text, "a scheduled ceremony is overdue");
            }
            delay.waits_for = failure.map(|failure| failure.nodes.clone());
        });
    }

    /// Updates an order's progress, unless a newer order has replaced it.
    pub(super) fn with_delay<T>(
        &self,
        slot: &Slot,
        order: &VerifiedOrder,
        update: impl FnOnce(&mut Delay) -> T,
    ) -> Option<T> {
        let mut schedules = lock(&self.0);
        let standing = schedules.get_mut(slot)?;
        (standing.order.hash() == order.hash()).then(|| update(&mut standing.delay))
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::{NEVER, Next, StandingOrder},
        *,
    };
    use crate::tests::{
        fixtures::{genesis, node},
        mock::{Behaviour, start},
    };

    #[tokio::test]
    async fn overdue_refresh_shows_in_status_and_metrics() {
        let state = start(Behaviour::Honest);
        let order = genesis(&state.cluster(), 1);
        let standing = StandingOrder {
            order: order.clone(),
            until: NEVER,
            next: Next { at: NEVER, past: 0 },
            found: now(),
            seen: Millis(0),
            delay: Delay::default(),
            is_repair: false,
        };
        let slot = Slot::from_order(&order).unwrap();
        lock(&state.schedules.0).insert(slot.clone(), standing);
        let failure = ScheduleFailure { nodes: vec![node(2)], ..ScheduleFailure::new("silent") };
        for (day, times, failure, overdue) in [
            (0, 12, Some(&failure), false),
            (1, 12, Some(&failure), false),
            (2, 12, Some(&failure), true),
            (2, 12, None, false),
            // The key's current epoch was this schedule's last.
            (2, 1, Some(&failure), false),
        ] {
            let repeat = Repeat { every: 86_400, times, until: NEVER };
            state
                .scheduler
                .note_refresh(&slot, &order, &repeat, failure, Millis(day * Millis::DAY))
                .await;
            let metrics = crate::api::observe::scrape(&state);
            assert_eq!(metrics.contains("schedules_overdue 1"), overdue, "day {day}");
            let health = state.node_health(Deadline::after(timing::REQUEST_TIMEOUT)).await;
            let named: Vec<_> = health.iter().map(|n| n.detail.contains(OVERDUE_DETAIL)).collect();
            assert_eq!(named, [false, overdue, false]);
        }
    }

    #[test]
    fn refresh_by_another_coordinator_counts_as_progress() {
        let mut delay = Delay::default();
        let seen = [(4, 10), (4, 30), (5, 40), (4, 45)];
        assert_eq!(seen.map(|(epoch, at)| delay.epoch_age(epoch, Millis(at))), [0, 20, 0, 5]);
    }
}
