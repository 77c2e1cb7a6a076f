//! Estimates of a peer's speed and reachability. They decide the order of calls and the time to
//! hedge, and never blame a peer.

use crate::timing;
use quorate_rpc::distance::Distance;
use std::time::Duration;
use tokio::time::Instant;

/// A peer's recent behaviour.
#[derive(Clone, Copy, Debug, Default)]
pub struct Health {
    mean: Option<Duration>,
    deviation: Duration,
    distance: Distance,
    /// The last two latencies.
    latest: [Duration; 2],
    failed_at: Option<Instant>,
    failures: u32,
    outrun_at: Option<Instant>,
    /// The number of consecutive times that other peers overtook this one.
    outruns: u32,
    /// The start of the call that probes whether the peer has recovered.
    tried_at: Option<Instant>,
}

impl Health {
    /// Returns the moving average of the latency, or `None` before the first answer.
    #[must_use]
    pub fn latency(&self) -> Option<Duration> {
        self.mean
    }

    /// Returns whether the last call, if there was one, got an answer. A refusal is an answer too.
    #[must_use]
    pub fn reachable(&self) -> bool {
        self.failed_at.is_none()
    }

    /// Returns the number of consecutive calls without an answer.
    #[must_use]
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Records an answer and its latency.
    pub(crate) fn answered(&mut self, took: Duration) {
        self.failed_at = None;
        self.failures = 0;
        self.tried_at = None;
        // A late answer shows that the peer is reachable, but not that it is fast again.
        if took < self.hedge_after() {
            self.kept_up();
        }
        self.distance.note(Instant::now(), took, 0);
        self.latest = [self.latest[1], took];
        let Some(mean) = self.mean else {
            // The first sample initialises the estimator as in RFC 6298, section 2.2.
            self.mean = Some(took);
            self.deviation = took / 2;
            return;
        };
        // Jacobson's estimator: the mean has a gain of 1/8, the deviation one of 1/4.
        let error = took.abs_diff(mean);
        self.mean = Some(if took > mean { mean + error / 8 } else { mean - error / 8 });
        self.deviation = self.deviation * 3 / 4 + error / 4;
    }

    /// Records that the peer was fast enough: it was on time, or its replacement was slower still.
    pub(crate) fn kept_up(&mut self) {
        (self.outrun_at, self.outruns) = (None, 0);
    }

    /// Records a call without an answer.
    pub(crate) fn failed(&mut self) {
        self.failed_at = Some(Instant::now());
        self.failures = self.failures.saturating_add(1);
    }

    /// Records a refusal for overload. The peer is reachable, but others are asked first for a while.
    pub(crate) fn busy(&mut self) {
        (self.failed_at, self.failures) = (None, 0);
        self.outrun_at = Some(Instant::now());
    }

    /// Records a call that reached its deadline.
    pub(crate) fn timed_out(&mut self, waited: Duration) {
        // Callers choose their deadlines, and a very short one must not make a peer look dead.
        if waited >= self.mean.map_or(timing::ASSUMED_LATENCY, |mean| mean + self.deviation * 2) {
            self.failed();
        }
    }

    /// Records that other peers answered first or were asked instead. The call is dropped before
    /// its latency is known, so without this a stalling peer would stay the preferred one.
    pub(crate) fn outrun(&mut self, waited: Duration) {
        // Concurrent requests see the same stall, which counts only once.
        if waited >= self.hedge_after() && !self.is_outrun() {
            self.outrun_at = Some(Instant::now());
            self.outruns = self.outruns.saturating_add(1);
        }
    }

    /// Records the start of a call.
    pub(crate) fn asked(&mut self) {
        // The first call after a penalty is a probe. Meanwhile, other calls ask this peer last.
        if (self.failed_at.is_some() || self.outrun_at.is_some()) && !self.is_penalised() {
            self.tried_at = Some(Instant::now());
        }
    }

    /// Returns the sort key of the peer: smaller keys are asked first. `common` is the part of the
    /// [delay](Self::delay) that any peer would have, as for a batch or a wait for cosigners.
    pub(crate) fn rank(&self, common: Duration) -> (bool, u32, Duration) {
        let distance = self.distance.get().unwrap_or(timing::ASSUMED_LATENCY);
        let time = distance + self.delay().saturating_sub(common);
        // Times count in steps of √2, and within a step the mean spreads the load.
        let ring = time.max(timing::INNER_RING).as_millis().pow(2).ilog2();
        // A penalty only moves a peer to the end. It is still asked if the quorum needs it.
        (self.is_penalised(), ring, self.mean.unwrap_or(timing::ASSUMED_LATENCY))
    }

    /// Returns the part of the usual latency that the distance does not explain.
    pub(crate) fn delay(&self) -> Duration {
        // A single long call stays in the mean for many others.
        let usual = self.latest.into_iter().fold(self.mean.unwrap_or_default(), Duration::min);
        usual.saturating_sub(self.distance.get().unwrap_or_default())
    }

    fn is_penalised(&self) -> bool {
        let failed = self.failed_at.is_some_and(|at| at.elapsed() < timing::PENALTY);
        let tried = self.tried_at.is_some_and(|at| at.elapsed() < timing::MAX_HEDGE_DELAY);
        failed || tried || self.is_outrun()
    }

    fn is_outrun(&self) -> bool {
        self.outrun_at.is_some_and(|at| at.elapsed() < self.outrun_penalty())
    }

    fn outrun_penalty(&self) -> Duration {
        // Each probe of a stalling peer delays a request, so probes become rarer.
        let doublings = self.outruns.saturating_sub(1).min(8);
        (timing::PENALTY * (1 << doublings)).min(timing::MAX_PENALTY)
    }

    /// Returns the wait before an extra peer is asked: about the 95th percentile of the latency.
    pub(crate) fn hedge_after(&self) -> Duration {
        let expected =
            self.mean.map_or(timing::ASSUMED_LATENCY * 4, |mean| mean + self.deviation * 2);
        // The floor keeps jitter on a fast network from causing extra calls. The ceiling keeps a
        // peer from earning a long wait by being slow.
        expected.clamp(timing::MIN_HEDGE_DELAY, timing::MAX_HEDGE_DELAY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn fast_peers_rank_first_and_failed_ones_last() {
        let (mut fast, mut slow, mut failed) =
            (Health::default(), Health::default(), Health::default());
        fast.answered(Duration::from_millis(2));
        slow.answered(Duration::from_millis(80));
        failed.answered(Duration::from_millis(1));
        failed.failed();
        assert!(fast.rank(Duration::ZERO) < Health::default().rank(Duration::ZERO));
        assert!(Health::default().rank(Duration::ZERO) < slow.rank(Duration::ZERO));
        assert!(slow.rank(Duration::ZERO) < failed.rank(Duration::ZERO));
        tokio::time::advance(timing::PENALTY).await;
        assert!(failed.rank(Duration::ZERO) < fast.rank(Duration::ZERO));
        assert!(!failed.reachable());
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_stalls_double_the_penalty() {
        let mut health = Health::default();
        health.answered(Duration::from_millis(2));
        let good = health;
        for seconds in [5, 10, 20, 40, 60, 60] {
            health.outrun(Duration::from_millis(500));
            tokio::time::advance(Duration::from_millis(seconds * 1000 - 1)).await;
            assert!(health.rank(Duration::ZERO) > good.rank(Duration::ZERO), "{seconds}");
            tokio::time::advance(Duration::from_millis(1)).await;
            assert_eq!(health.rank(Duration::ZERO), good.rank(Duration::ZERO), "{seconds}");
        }
        health.answered(Duration::from_millis(2));
        assert_eq!(health.outruns, 0);
        health.outrun(Duration::from_millis(1)); // it was not overdue
        assert_eq!(health.rank(Duration::ZERO), good.rank(Duration::ZERO));
    }

    #[tokio::test(start_paused = true)]
    async fn requests_that_overlap_count_one_stall() {
        let mut health = Health::default();
        health.answered(Duration::from_millis(2));
        for _ in 0..100 {
            health.outrun(Duration::from_millis(500));
        }
        assert_eq!(health.outruns, 1);
        tokio::time::advance(timing::PENALTY).await;
        assert!(!health.is_penalised());
    }

    #[test]
    fn the_hedge_follows_the_latency_within_bounds() {
        let mut health = Health::default();
        for _ in 0..50 {
            health.answered(Duration::from_millis(100));
        }
        let hedge = health.hedge_after();
        assert!((100..120).contains(&hedge.as_millis()), "{hedge:?}");
        health.answered(Duration::from_secs(100));
        assert_eq!(health.hedge_after(), timing::MAX_HEDGE_DELAY);
    }
}
