//! Visits every node at intervals. A visit
//!
//! * brings a returning node the orders, rosters and epochs that it has missed,
//! * shows the node's progress statement to its peers and delivers their sightings, which end a
//!   quarantine,
//! * carries the inquiry that a node makes before it destroys a key.
//!
//! A node trusts no coordinator: it accepts only sightings that peers have signed for its current
//! process. Each node's visits run in sequence in a separate task, so a node that hangs delays no
//! other.

mod missed;
mod rechecks;

use super::CatchUp;
use crate::{catch_up::behind, timing};
use quorate_crypto::PublicKey;
use quorate_host::sync::lock;
use quorate_rpc::{
    Channel, Deadline, Fault, MAX_REQUEST_BYTES, bounded,
    v1::{CheckpointRequest, CheckpointResponse, WitnessRequest, node_client::NodeClient},
};
use quorate_types::{BootId, Format, NodeIndex, Sighting, SignedCheckpoint, SignedWitness, Split};
use rechecks::Rechecks;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep_until, timeout_at},
};
use tokio_util::sync::CancellationToken;

/// The findings of the last visit to a node.
#[derive(Clone, Default)]
struct Findings {
    /// Whether the node answered.
    reachable: bool,
    /// The number of consecutive visits without progress, which lengthens the pause.
    fruitless: u32,
    /// The process that answered.
    boot: Option<BootId>,
    /// The peers whose sightings that process has.
    confirmed_by: BTreeSet<NodeIndex>,
    /// The time until which the node has spent its catch-up budget.
    used: Option<Instant>,
    /// The progress statement that peers saw last: its process, the length of its log, and the
    /// time.
    shown: Option<(BootId, u64, Instant)>,
    /// Whether peers have yet to see a change by an order or a ceremony.
    owed: bool,
    quarantined: bool,
    /// The time since which sightings are withheld, because the node's catch-ups fail.
    held_since: Option<Instant>,
    /// Whether the node may lack orders, because a peer has come back or the node reports a gap.
    lacks: bool,
    /// Whether the regular comparison of the node's orders with its peers' is due.
    is_comparison_due: bool,
    /// Whether one of the [`Rechecks`] is due.
    is_recheck_due: bool,
    /// Whether the node had restarted or missed a call before this visit.
    was_away: bool,
}

/// The schedule of visits to one node.
struct VisitPlan {
    visited: Instant,
    due: Instant,
    busy: bool,
    /// Events since the running visit began. The next visit takes them over into `last`.
    moved: bool,
    lacks: bool,
    /// The time at which the node's orders are next compared with its peers', though nothing
    /// happened.
    compared: Instant,
    rechecks: Rechecks,
    last: Findings,
}

impl Default for VisitPlan {
    fn default() -> Self {
        let now = Instant::now();
        Self {
            visited: now,
            due: now,
            busy: false,
            moved: false,
            lacks: false,
            compared: now + timing::COMPARISON_INTERVAL,
            rechecks: Rechecks::default(),
            last: Findings::default(),
        }
    }
}

/// Visits all nodes until `stop` is cancelled.
pub(crate) async fn visit_all(catch_up: Arc<CatchUp>, stop: CancellationToken) {
    tokio::spawn(stop.clone().run_until_cancelled_owned(behind::sweep(Arc::clone(&catch_up))));
    let mut nodes: BTreeMap<NodeIndex, VisitPlan> = BTreeMap::new();
    let mut visits: JoinSet<(NodeIndex, Findings)> = JoinSet::new();
    loop {
        // Start the visits that are due. The roster is read each time, since it can change.
        let roster = catch_up.nodes.all();
        nodes.retain(|node, _| roster.contains(node));
        for node in &roster {
            let plan = nodes.entry(*node).or_default();
            if !plan.busy && plan.due <= Instant::now() {
                plan.busy = true;
                plan.last.owed |= std::mem::take(&mut plan.moved);
                plan.last.lacks |= std::mem::take(&mut plan.lacks);
                plan.last.is_recheck_due |= plan.rechecks.take_due(Instant::now());
                if plan.compared <= Instant::now() {
                    plan.last.is_comparison_due = true;
                    plan.compared = Instant::now() + timing::COMPARISON_INTERVAL;
                }
                let visit = Visit { catch_up: Arc::clone(&catch_up), node: *node };
                // The visit works on a copy, so the loop can note new events while it runs.
                visits.spawn(visit.make(plan.last.clone()));
            }
        }
        let next = nodes.values().filter(|n| !n.busy).map(|n| n.due).min();
        // Wake up this often in any case, to notice the nodes of a new roster.
        let next = next
            .unwrap_or_else(|| Instant::now() + timing::VISIT_INTERVAL)
            .min(Instant::now() + timing::MAX_VISIT_RETRY);
        tokio::select! {
            () = stop.cancelled() => return,
            () = sleep_until(next) => {}
            () = catch_up.nodes.moved.notified() => {
                // Peers should see new progress statements soon, so that a rollback of the change
                // would show.
                let soon = Instant::now() + timing::FIRST_VISIT_RETRY;
                for plan in nodes.values_mut() {
                    let earliest = plan.last.shown.map_or(soon, |(_, _, at)| {
                        soon.max(at + timing::URGENT_PROGRESS_INTERVAL)
                    });
                    plan.moved = true;
                    plan.due = plan.due.min(earliest);
                }
            }
            () = catch_up.nodes.visit_requested.notified() => {
                let requested = std::mem::take(&mut *lock(&catch_up.nodes.visit_requests));
                for (_, plan) in nodes.iter_mut().filter(|(node, _)| requested.contains(node)) {
                    // Every failed request asks for a visit, so a minimum pause applies.
                    plan.due = plan.due.min(plan.visited + timing::FIRST_VISIT_RETRY);
                }
            }
            Some(done) = visits.join_next() => match done {
                Ok((node, last)) => note(&mut nodes, node, last),
                // A task that panicked does not name its node, so all nodes are released.
                Err(_) => nodes.values_mut().for_each(|n| n.busy = false),
            },
        }
    }
}

/// Stores the findings of a visit and plans the next one.
fn note(nodes: &mut BTreeMap<NodeIndex, VisitPlan>, node: NodeIndex, last: Findings) {
    // The node may have left the roster during the visit.
    let Some(plan) = nodes.get_mut(&node) else { return };
    // A restart between two visits shows only in the boot id.
    let has_returned = last.reachable && (!plan.last.reachable || last.boot != plan.last.boot);
    let needs_rechecks = has_returned || last.was_away;
    (plan.busy, plan.visited) = (false, Instant::now());
    plan.last = last;
    if needs_rechecks {
        nodes.values_mut().for_each(|plan| plan.rechecks.restart(Instant::now()));
    }
    if has_returned {
        // The node may hold orders that its peers lack, and some peers may wait for its sighting.
        for (_, other) in nodes.iter_mut().filter(|(n, o)| **n != node && o.last.reachable) {
            other.lacks = true;
            if !other.last.confirmed_by.contains(&node) {
                (other.due, other.last.fruitless) = (Instant::now(), 0);
            }
        }
    }
    let reachable: BTreeSet<NodeIndex> =
        nodes.iter().filter(|(_, n)| n.last.reachable).map(|(n, _)| *n).collect();
    let Some(plan) = nodes.get_mut(&node) else { return };
    // Come back sooner while the node lacks the sighting of a peer that could give one.
    let lacks = reachable.iter().any(|n| *n != node && !plan.last.confirmed_by.contains(n));
    let pause = if !plan.last.reachable || plan.last.quarantined || lacks {
        // Back off exponentially, but stay quick while the node cannot serve.
        let is_serving = plan.last.reachable && !plan.last.quarantined;
        let longest = if is_serving { timing::VISIT_INTERVAL } else { timing::MAX_VISIT_RETRY };
        (timing::FIRST_VISIT_RETRY * (1 << plan.last.fruitless.min(8))).min(longest)
    } else {
        timing::VISIT_INTERVAL
    };
    let owed = plan.moved || plan.last.owed;
    plan.due =
        Instant::now() + if owed { pause.min(timing::URGENT_PROGRESS_INTERVAL) } else { pause };
}

/// A single visit to a node.
struct Visit {
    catch_up: Arc<CatchUp>,
    node: NodeIndex,
}

impl Visit {
    async fn make(self, last: Findings) -> (NodeIndex, Findings) {
        let fruitless = last.fruitless.saturating_add(1);
        let next = match self.look(&last).await {
            Some(next) => next,
            None => {
                // The node may miss orders now, so its next answer begins with a catch-up.
                self.catch_up.nodes.away().insert(self.node);
                self.catch_up.nodes.forget_distance(self.node);
                // The spent budget survives an absence, or a node could reset it by dropping a
                // call.
                let Findings { shown, owed, used, .. } = last;
                Findings { fruitless, shown, owed, used, ..Findings::default() }
            }
        };
        (self.node, next)
    }

    /// Performs the visit. Returns `None` if the node does not answer with its own progress
    /// statement.
    async fn look(&self, last: &Findings) -> Option<Findings> {
        let catch_up = &self.catch_up;
        // A call without sightings only fetches the progress statement.
        let asked_at = Instant::now();
        let answer = self.bring(Vec::new()).await?;
        let took = asked_at.elapsed();
        let progress = self.verified(&answer)?;
        let boot = progress.checkpoint.boot;
        catch_up.nodes.note_round_trip(self.node, took, last.boot != Some(boot));
        // A quick restart between two visits shows only in the boot id.
        let back =
            catch_up.nodes.away().contains(&self.node) || last.boot.is_some_and(|b| b != boot);
        if back && last.used.is_some_and(|until| until > Instant::now() + timing::CATCH_UP_BURST) {
            // The node has spent its catch-up budget, and gets no sightings until it has more.
            catch_up.nodes.away().insert(self.node);
            return Some(Findings {
                reachable: true,
                quarantined: true,
                fruitless: 1,
                ..last.clone()
            });
        }
        let mut used = last.used;
        if back {
            // Catch up before the quarantine ends, so that the node does not serve under stale
            // orders.
            let caught_up = self.catch_up_after_return(last, answer.quarantined).await;
            if caught_up.held_since.is_some() {
                return Some(Findings { reachable: true, quarantined: true, ..caught_up });
            }
            used = caught_up.used;
        }
        let mut next = Findings {
            reachable: true,
            boot: Some(boot),
            shown: last.shown,
            used,
            was_away: back,
            ..read(&answer)
        };
        // A new process or a new sighting is progress, which resets the back-off.
        next.fruitless = if last.boot == Some(boot) { last.fruitless.saturating_add(1) } else { 0 };
        if next.confirmed_by != last.confirmed_by {
            next.fruitless = 0;
        }
        let length = progress.checkpoint.extent.length;
        let show = self.should_show(last, boot, length);
        let peers = catch_up.nodes.all().into_iter().filter(|n| *n != self.node);
        // Each question can cost a peer a write, so all are asked only when a progress statement is
        // due.
        let asked: Vec<NodeIndex> = if show {
            peers.collect()
        } else {
            peers.filter(|n| !next.confirmed_by.contains(n)).collect()
        };
        if !asked.is_empty() {
            self.bring_sightings(&progress, &asked, &mut next).await;
        }
        // A node that has just come back was caught up above, which settles the earlier gap.
        next.lacks = self.bring_reports(answer).await || last.lacks && !back;
        // Any node can cause rechecks, so they count against the budget of catch-ups.
        let rechecks = last.is_recheck_due && next.has_budget();
        if !back && (last.is_comparison_due || rechecks && self.may_differ().await) {
            self.compare_orders(&mut next).await;
        }
        self.bring_missed(&mut next).await;
        match next.shown {
            _ if show => next.shown = Some((boot, length, Instant::now())),
            // A change that peers have not seen yet remains owed to them.
            Some((_, shown, _)) => next.owed = last.owed && length != shown,
            None => {}
        }
        Some(next)
    }

    /// Returns whether peers should see this progress statement, because it is from a new process
    /// or the log has grown.
    fn should_show(&self, last: &Findings, boot: BootId, length: u64) -> bool {
        match last.shown {
            Some((shown, at_length, at)) if shown == boot => {
                let pause = if last.owed {
                    timing::URGENT_PROGRESS_INTERVAL
                } else {
                    timing::PROGRESS_INTERVAL
                };
                // The manifest's sequence must not count. Storing a peer's progress statement
                // raises it too, so nodes would keep each other's disks busy endlessly.
                length != at_length && at.elapsed() >= pause
            }
            // Peers have not been shown this process yet.
            _ => true,
        }
    }

    /// Shows the progress statement to peers and delivers their sightings as they arrive, so that a
    /// peer that hangs delays nothing.
    async fn bring_sightings(
        &self,
        progress: &SignedCheckpoint,
        asked: &[NodeIndex],
        next: &mut Findings,
    ) {
        let deadline = Deadline::after(timing::SIGHTING_TIMEOUT);
        let bytes = progress.to_bytes();
        let mut calls = JoinSet::new();
        for peer in asked {
            let Some(channel) = self.catch_up.nodes.pool.channel(*peer) else { continue };
            let request = WitnessRequest { checkpoint: bytes.clone() };
            calls.spawn(async move { ask_sighting(channel, request, deadline).await });
        }
        let before = next.confirmed_by.clone();
        while let Ok(Some(first)) = timeout_at(deadline.instant(), calls.join_next()).await {
            let mut answers: Vec<Vec<u8>> = first.into_iter().flatten().collect();
            // Wait a moment for further sightings, so that one call delivers several.
            let until = Instant::now() + timing::SIGHTING_LINGER;
            while let Ok(Some(more)) = timeout_at(until, calls.join_next()).await {
                answers.extend(more.into_iter().flatten());
            }
            // Drop malformed sightings: a huge one would push the message over its size limit.
            let sightings: Vec<SignedWitness> = answers
                .iter()
                .filter_map(|sighting| SignedWitness::from_bytes(sighting).ok())
                .collect();
            for sighting in &sightings {
                self.look_for_split(sighting, progress);
            }
            let sightings: Vec<Vec<u8>> = sightings.iter().map(Format::to_bytes).collect();
            if sightings.is_empty() {
                continue;
            }
            let Some(answer) = self.bring(sightings).await else { return };
            // The node decides which sightings count, so its answer replaces the findings.
            let Findings { confirmed_by, quarantined, .. } = read(&answer);
            (next.confirmed_by, next.quarantined) = (confirmed_by, quarantined);
        }
        // A change of sightings is progress, so the count of fruitless visits starts over.
        if next.confirmed_by != before {
            next.fruitless = 0;
        }
    }

    /// Raises an alarm if the progress statements that a peer has seen prove two histories of the
    /// node's identity.
    fn look_for_split(&self, sighting: &SignedWitness, progress: &SignedCheckpoint) {
        let seen = sighting.witness.seen.as_ref();
        let Some(seen) = seen.filter(|s| s.newest.checkpoint.node == self.node) else { return };
        let cluster = self.catch_up.nodes.cluster();
        let Some(entry) = cluster.roster().node(self.node) else { return };
        // The proof consists of the node's own signatures, so a peer cannot frame it.
        let is_signed =
            |c: &SignedCheckpoint| c.verify(cluster.fingerprint(), &entry.identity).is_ok();
        if !seen.checkpoints().all(is_signed) {
            return;
        }
        // The peer may have seen both histories itself, or only the one that is not running here.
        if let Some(split) = seen.split().or_else(|| contradiction(seen, progress)) {
            self.raise(entry.identity, split);
        }
    }

    fn raise(&self, identity: PublicKey, split: Split) {
        let mut splits = lock(&self.catch_up.nodes.splits);
        let known = splits.get(&self.node).filter(|(key, _)| *key == identity).map(|(_, s)| *s);
        // Each alarm is logged once, and the alarm about a clone is never replaced.
        if known == Some(split) || known == Some(Split::TwoProcesses) {
            return;
        }
        splits.insert(self.node, (identity, split));
        tracing::error!(node = %self.node, "alarm: {}", split.as_str());
    }

    fn verified(&self, answer: &CheckpointResponse) -> Option<SignedCheckpoint> {
        let cluster = self.catch_up.nodes.cluster();
        let entry = cluster.roster().node(self.node)?;
        let progress = SignedCheckpoint::from_bytes(&answer.checkpoint).ok()?;
        let is_own = progress.verify(cluster.fingerprint(), &entry.identity).is_ok()
            && progress.checkpoint.node == self.node;
        if !is_own {
            tracing::warn!(node = %self.node, "a node showed a checkpoint that is not its own");
        }
        is_own.then_some(progress)
    }

    /// Delivers sightings, if any, and returns the node's progress statement.
    async fn bring(&self, sightings: Vec<Vec<u8>>) -> Option<CheckpointResponse> {
        // This call bypasses the pool's latency estimate, which connecting and verifying would
        // distort.
        let channel = self.catch_up.nodes.pool.channel(self.node)?;
        let deadline = Deadline::after(timing::PROGRESS_TIMEOUT);
        let answer = timeout_at(deadline.instant(), bring(channel, sightings, deadline)).await;
        answer.ok()?.ok()
    }
}

/// Finds a contradiction between the node's progress statement and those that a peer has seen.
///
/// A start that is older than one the peer has seen proves nothing here, since that process may
/// have ended meanwhile. Only the node itself knows that it is still running.
fn contradiction(seen: &Sighting, live: &SignedCheckpoint) -> Option<Split> {
    let mut earlier = seen.checkpoints().map(|c| &c.checkpoint);
    let conflicting = earlier.find(|c| c.contradicts(&live.checkpoint))?;
    Some(conflicting.split(&live.checkpoint))
}

fn read(answer: &CheckpointResponse) -> Findings {
    let confirmed_by =
        answer.told.iter().filter_map(|n| NodeIndex::new(u16::try_from(*n).ok()?).ok());
    Findings {
        confirmed_by: confirmed_by.collect(),
        quarantined: answer.quarantined,
        ..Findings::default()
    }
}

async fn bring(
    channel: Channel,
    sightings: Vec<Vec<u8>>,
    deadline: Deadline,
) -> Result<CheckpointResponse, Fault> {
    let mut node = bounded!(NodeClient::new(channel), MAX_REQUEST_BYTES);
    let request =
        deadline.request(CheckpointRequest { witnesses: sightings, reports: Vec::new() })?;
    Ok(node.checkpoint(request).await?.into_inner())
}

async fn ask_sighting(
    channel: Channel,
    request: WitnessRequest,
    deadline: Deadline,
) -> Result<Vec<u8>, Fault> {
    let mut peer = bounded!(NodeClient::new(channel), MAX_REQUEST_BYTES);
    Ok(peer.witness(deadline.request(request)?).await?.into_inner().witness)
}
