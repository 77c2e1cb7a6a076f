//! Completes the versions that were born without a member, once all of their members are back
//! (`docs/protocol/ceremonies.md`). Clients of earlier releases refuse the result, so operators must
//! have opted in: by the refresh rule, or by a refresh schedule in the order that creates the version.

use super::{AT_ONCE, Scheduler};
use crate::{ceremony::conduct::ScheduleFailure, nodes::gaps::Version, timing};
use quorate_ceremony::fault::{CHAIN, DESTROYED};
use quorate_host::sync::lock;
use quorate_rpc::Deadline;
use quorate_types::{absence, schedule};
use std::sync::Arc;
use tokio::task::JoinSet;

/// Runs the completions that are due, until the future is dropped.
pub(super) async fn run(scheduler: Arc<Scheduler>) {
    loop {
        tokio::time::sleep(timing::COMPLETION_TICK).await;
        let away = scheduler.nodes.away().clone();
        let has_rule = lock(scheduler.schedules.rule()).every.is_some();
        let mut running = JoinSet::new();
        for version in scheduler.nodes.gaps.due(&away, has_rule, AT_ONCE) {
            let scheduler = Arc::clone(&scheduler);
            running.spawn(async move { scheduler.complete(version, has_rule).await });
        }
        // Waiting for all keeps a completion from being started twice.
        while running.join_next().await.is_some() {}
    }
}

impl Scheduler {
    async fn complete(&self, id: Version, has_rule: bool) {
        let ((key, version), gaps) = (&id, &self.nodes.gaps);
        let deadline = Deadline::after(timing::CEREMONY_TIMEOUT);
        let pause = |failures: u32| {
            (timing::FIRST_COMPLETION_RETRY * (1 << failures.min(16)))
                .min(timing::MAX_COMPLETION_RETRY)
        };
        // A record that is out of date only costs a survey.
        let known = match self.directory.record(key, version.get(), deadline).await {
            Ok(known) => known,
            // The version may yet be born.
            Err(fault) if fault.kind.is_decision() => return gaps.forget(&id),
            Err(_) => return gaps.put_off(&id, pause),
        };
        let order = known.birth.order();
        // The move that replaces a retired member gives everybody a share.
        if absence::awaited(known.epoch()).is_empty()
            || !schedule::retired(order.order(), self.nodes.cluster().roster()).is_empty()
        {
            return gaps.dismiss(id);
        }
        if !has_rule && schedule::refresh_of_new_versions(order.order()).is_none() {
            return gaps.await_rule(&id);
        }
        let members: Vec<_> = known.public().committee.indices().collect();
        let is_one_away = members.iter().any(|member| self.nodes.away().contains(member));
        gaps.await_members(&id, members.clone());
        if is_one_away {
            return;
        }
        // A member in quarantine is not away, and would leave the others waiting in an attempt.
        let health = self.nodes.health(deadline.within(timing::LOOKUP_TIMEOUT)).await;
        let mut quarantined = health.iter().filter(|node| !node.quarantine.is_empty());
        if quarantined.any(|node| members.iter().any(|m| u32::from(m.get()) == node.node)) {
            return gaps.put_off(&id, pause);
        }
        let result = self.ceremonies.conduct_completion(&known.birth, deadline).await;
        self.count_scheduled(&result);
        match result {
            Ok(()) => {
                self.metrics.share_repaired();
                tracing::info!(%key, %version, "members that missed a birth have their shares");
                gaps.dismiss(id);
            }
            // A later order has taken the version over, or it is gone.
            Err(ScheduleFailure { confirmed: Some(CHAIN | DESTROYED), .. }) => gaps.dismiss(id),
            Err(ScheduleFailure { text, .. }) => {
                tracing::warn!(%key, %version, text, "members that missed a birth get no shares yet");
                gaps.put_off(&id, pause);
            }
        }
    }
}
