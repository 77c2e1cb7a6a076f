//! The decisions of a dispatcher. The time is an argument, so a test can replay any load.

use super::{
    Account, Room,
    fair::{Fair, Fifo, Job, Queue},
};
use crate::{MAX_STREAMS, distance::Distance, timing};
use std::{net::SocketAddr, time::Duration};
use tokio::time::Instant;

/// The running and the waiting requests. Requests wait only while there is no room to run.
#[derive(Debug)]
pub(super) struct Line<I> {
    room: Room,
    queue: Fair<Option<I>, Fair<Option<SocketAddr>, Fifo>>,
    waiting: usize,
    running: usize,
    running_work: f64,
    last_ticket: u64,
    /// The pace of the work that was really done. It decides how much may run.
    pace: Pace,
    /// The pace at which the queue moves, whatever becomes of its requests. It decides who may wait.
    /// By the other pace, one caller's refused batches would seem to block the queue for minutes.
    drain: Pace,
    /// `None` if the work is done on this machine.
    distance: Option<Distance>,
}

/// The decision on a new request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    Start,
    /// The request waits until [`Line::start_next`] returns this ticket.
    Wait(u64),
    /// The caller should pause for this time.
    Refuse(Duration),
}

impl<I: Copy + Ord> Line<I> {
    pub(super) fn new(room: Room, now: Instant) -> Self {
        Self {
            room,
            queue: Fair::default(),
            waiting: 0,
            running: 0,
            running_work: 0.0,
            last_ticket: 0,
            pace: Pace::new(now),
            drain: Pace::new(now),
            distance: None,
        }
    }

    pub(super) fn remote(room: Room, now: Instant) -> Self {
        Self { distance: Some(Distance::default()), ..Self::new(room, now) }
    }

    /// Decides about a request whose caller has `places` beyond the room's.
    pub(super) fn arrive(
        &mut self,
        now: Instant,
        account: Account<I>,
        work: f64,
        patience: Duration,
        places: usize,
    ) -> Arrival {
        self.advance(now);
        if self.waiting == 0 && self.has_room() {
            self.start(work);
            return Arrival::Start;
        }
        let path = (account.identity, (account.connection, ()));
        let wait = self.drain.time_for(self.queue.ahead(path));
        // A lone caller's burst delays nobody, and an idle cluster may be far faster than assumed.
        let is_burst = !self.drain.is_measured()
            && self.waiting < MAX_STREAMS as usize
            && self.queue.count(path) == self.waiting;
        let is_late = wait > patience && !is_burst;
        let places = self.room.waiting.saturating_add(places);
        if is_late || (self.waiting >= places && self.queue.has_its_part(path, places)) {
            // The caller returns before the queue is empty, so the pause costs no throughput.
            let pause = (wait / 2).clamp(timing::MIN_BUSY_PAUSE, timing::MAX_EXPECTED_WAIT);
            return Arrival::Refuse(pause);
        }
        self.last_ticket += 1;
        self.waiting += 1;
        self.queue.push(path, Job { ticket: self.last_ticket, work });
        Arrival::Wait(self.last_ticket)
    }

    /// Removes a waiting request.
    pub(super) fn leave(&mut self, now: Instant, account: Account<I>, ticket: u64) {
        self.advance(now);
        self.waiting -= 1;
        self.queue.remove((account.identity, (account.connection, ())), ticket);
    }

    /// Ends a running request. The caller then starts as many others as it can.
    pub(super) fn finish(&mut self, now: Instant, work: f64, is_done: bool) {
        self.advance(now);
        if self.waiting > 0 {
            self.drain.work += work;
            self.pace.work += if is_done { work } else { 1.0 };
        }
        self.running -= 1;
        self.running_work -= work;
    }

    /// Starts the next request if there is room, and returns its ticket.
    pub(super) fn start_next(&mut self) -> Option<u64> {
        if self.waiting == 0 || !self.has_room() {
            return None;
        }
        let job = self.queue.pop()?;
        self.waiting -= 1;
        self.start(job.work);
        Some(job.ticket)
    }

    /// Records the duration of a small request that began beside `others`.
    pub(super) fn note_trip(&mut self, now: Instant, took: Duration, others: usize) {
        if let Some(distance) = &mut self.distance {
            distance.note(now, took, others);
        }
    }

    pub(super) fn running(&self) -> usize {
        self.running
    }

    pub(super) fn running_work(&self) -> f64 {
        self.running_work
    }

    /// Returns the time that the running work is expected to take.
    pub(super) fn running_time(&self) -> Duration {
        self.pace.time_for(self.running_work)
    }

    fn advance(&mut self, now: Instant) {
        self.pace.advance(now, self.waiting > 0);
        self.drain.advance(now, self.waiting > 0);
    }

    fn start(&mut self, work: f64) {
        self.running += 1;
        self.running_work += work;
    }

    fn has_room(&self) -> bool {
        // Two may always run, so that one computes while the other is on the network or the disk.
        let is_little = self.running < 2 || self.running_work < LEAST_WINDOW;
        self.running < self.distance.unwrap_or_default().window(self.room.running)
            && (is_little || self.running_time() < self.room.horizon)
    }
}

/// The rate at which work is finished. Only times with a queue count: at others, the rate shows
/// the demand and not the capacity.
#[derive(Debug)]
struct Pace {
    work: f64,
    seconds: f64,
    updated_at: Instant,
    queued_at: Instant,
}

impl Pace {
    fn new(now: Instant) -> Self {
        // The assumption has little weight, since a pace that is too high admits what will time out.
        let seconds = timing::PACE_SPAN.as_secs_f64() / 16.0;
        Self { work: ASSUMED_PACE * seconds, seconds, updated_at: now, queued_at: now }
    }

    /// Moves to `now`. `has_queue` describes the time since the last call.
    fn advance(&mut self, now: Instant, has_queue: bool) {
        if has_queue {
            self.seconds += now.duration_since(self.updated_at).as_secs_f64();
            self.queued_at = now;
            // Scaling both keeps the rate, and lets older measurements fade.
            let kept = (timing::PACE_SPAN.as_secs_f64() / self.seconds).min(1.0);
            self.work = (self.work * kept).max(1.0);
            self.seconds *= kept;
        } else if now.duration_since(self.queued_at) > timing::PACE_MEMORY {
            *self = Self::new(now);
        }
        self.updated_at = now;
    }

    fn is_measured(&self) -> bool {
        self.seconds >= timing::PACE_SPAN.as_secs_f64() / 2.0
    }

    fn time_for(&self, work: f64) -> Duration {
        Duration::try_from_secs_f64(work * self.seconds / self.work).unwrap_or_default()
    }
}

/// The units of work a second before any are measured: those of a whole cluster on two cores.
const ASSUMED_PACE: f64 = 5000.0;
/// The work that may run however slow the pace is. Distant nodes are slow without being busy.
const LEAST_WINDOW: f64 = 512.0;
