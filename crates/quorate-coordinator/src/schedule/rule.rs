//! Refreshes the versions that the nodes report as due under the cluster's rule
//! (`docs/protocol/epochs.md`). Each node checks the rule and the time itself.
//!
//! A refresh applies the order of the version's epoch again. Once operators have ordered a reshare,
//! nodes refuse that earlier order, even if the reshare has failed. The rule then finishes the reshare.

use super::{AT_ONCE, Scheduler, first_number, list::MAX_ENTRIES};
use crate::{
    catch_up::CatchUp, ceremony::conduct::ScheduleFailure, clock::now, nodes::gaps::Version, timing,
};
use futures_util::{StreamExt, stream};
use quorate_board::{Section, refresh};
use quorate_ceremony::fault::{DESTROYED, NOT_DUE};
use quorate_host::sync::lock;
use quorate_quorum::reads::Read;
use quorate_rpc::{
    Channel, Deadline, Fault, MAX_CEREMONY_BYTES, bounded,
    v1::{HeadsRequest, ListDueRequest, ListDueResponse, refreshes_client::RefreshesClient},
};
use quorate_types::{
    EpochPublic, Format, KeyName, KeyVersion, Millis, NodeIndex, SignedOrder, VerifiedOrder, sequel,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

/// The most pages of one pass: enough for millions of keys, and an end if most nodes lie.
const MAX_PAGES: usize = 4096;

/// What a coordinator knows of the rule and its refreshes.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The interval in seconds, while a rule is in force.
    pub(super) every: Option<u32>,
    /// The versions whose members have seen the evidence of a lost share.
    pub(super) early: BTreeSet<Version>,
    /// The versions that have kept failing, with the nodes that the failure named.
    pub(super) overdue: BTreeMap<Version, Vec<NodeIndex>>,
}

type Failures = BTreeMap<Version, ScheduleFailure>;

/// The failures of the last pass, and the rest until the next.
#[derive(Default)]
struct Retries {
    failed: Failures,
    /// The time of the first failure of each of those versions.
    since: BTreeMap<Version, Millis>,
    /// The passes in a row that have failed.
    passes: u32,
    rest: Option<Range<Millis>>,
}

impl Retries {
    /// Ends the rest if one of these nodes has been awaited. It may need a moment to catch up.
    fn resume(&mut self, returned: &BTreeSet<NodeIndex>) {
        if self
            .failed
            .values()
            .flat_map(|failure| &failure.nodes)
            .any(|node| returned.contains(node))
        {
            (self.passes, self.rest) = (0, None);
        }
    }

    /// Records a pass under a rule of `every` seconds. Returns the versions that are overdue.
    fn note(
        &mut self,
        begun: Millis,
        every: u32,
        failed: Failures,
        is_whole: bool,
    ) -> BTreeMap<Version, Vec<NodeIndex>> {
        let usual = u64::from(every) * 1000 / 16;
        let longest =
            usual.clamp(timing::MIN_SCHEDULE_RETRY_MILLIS, timing::MAX_SCHEDULE_RETRY_MILLIS);
        let backoff = longest.min(timing::MIN_SCHEDULE_RETRY_MILLIS << self.passes.min(16));
        let has_failed = !is_whole || !failed.is_empty();
        self.passes = if has_failed { self.passes.saturating_add(1) } else { 0 };
        self.rest = Some(begun..begun.plus(if has_failed { backoff } else { usual }));
        let first = |id: &Version| self.since.get(id).copied().unwrap_or(begun).min(begun);
        self.since = failed.keys().map(|id| (id.clone(), first(id))).collect();
        self.failed = failed;
        // Versions are listed a sixteenth early, and a node that learned the epoch late may use that time.
        let patience = |failure| if is_early(failure) { usual.max(longest) } else { longest };
        let late = self.failed.iter().filter(|(id, f)| self.since[id].plus(patience(*f)) <= begun);
        late.map(|(id, failure)| (id.clone(), failure.nodes.clone())).collect()
    }
}

/// Returns whether a node has found a refresh not due, which is routine unless it lasts.
fn is_early(failure: &ScheduleFailure) -> bool {
    failure.code == Some(NOT_DUE)
}

/// Follows the rule, until the future is dropped.
pub(crate) async fn run(scheduler: Arc<Scheduler>, catch_up: Arc<CatchUp>) {
    let progress = scheduler.schedules.rule();
    let (mut retries, mut were_away) = (Retries::default(), BTreeSet::new());
    loop {
        tokio::time::sleep(timing::SCHEDULE_TICK).await;
        let away = scheduler.nodes.away().clone();
        let returned = &std::mem::replace(&mut were_away, away) - &were_away;
        scheduler.schedules.resume(&returned);
        retries.resume(&returned);
        let reading = catch_up.board.reading(Section::Cooling);
        let rule = reading.and_then(|reading| refresh::interval(&reading.sheet()));
        if lock(progress).every != rule {
            *lock(progress) = Progress { every: rule, ..Progress::default() };
            retries = Retries::default();
        }
        let Some(every) = rule else { continue };
        let early = std::mem::take(&mut lock(progress).early);
        for _ in scheduler.refresh_all(early.clone(), |_| true).await.len()..early.len() {
            scheduler.metrics.share_repaired();
        }
        // A clock that was set back ends the rest too.
        if retries.rest.as_ref().is_some_and(|rest| rest.contains(&now())) {
            continue;
        }
        let begun = now();
        let (failures, is_whole) = scheduler.pass(&retries.failed).await;
        were_away.extend(scheduler.nodes.away().iter());
        let overdue = retries.note(begun, every, failures, is_whole);
        let news = retries.failed.iter().find(|(id, f)| !is_early(f) || overdue.contains_key(*id));
        if let Some(((key, version), failure)) = news {
            let (count, why) = (retries.failed.len(), &failure.text);
            tracing::warn!(count, %key, %version, why, "refreshes under the cluster's rule failed");
        }
        lock(progress).overdue = overdue;
    }
}

impl Scheduler {
    /// Refreshes all that is due. Also returns whether most nodes have listed all their keys.
    async fn pass(&self, failed: &Failures) -> (Failures, bool) {
        let (mut after, mut failures) = (String::new(), Failures::new());
        let (nodes, mut is_whole) = (self.nodes.all(), true);
        for _ in 0..MAX_PAGES {
            let deadline = Deadline::after(timing::SCHEDULE_PAGE_TIMEOUT);
            let ask = |_, channel| read(channel, after.clone(), deadline);
            let answers = self.nodes.pool.read(Read::Report, &nodes, deadline, ask).await.answers;
            is_whole &= 2 * answers.len() > nodes.len();
            let (due, next) = merge(answers.into_iter().map(|(_, page)| page).collect());
            // Only a failure is worth the reading of a key's orders.
            failures.extend(self.refresh_all(due, |id| failed.contains_key(id)).await);
            if next.is_empty() {
                return (failures, is_whole);
            }
            after = next;
        }
        (failures, false)
    }

    async fn refresh_all(
        &self,
        versions: BTreeSet<Version>,
        may_be_unfinished: impl Fn(&Version) -> bool,
    ) -> Failures {
        let refresh = |id: Version| self.refresh(may_be_unfinished(&id), id);
        let refreshes: Vec<_> = versions.into_iter().map(refresh).collect();
        let results: Vec<_> = stream::iter(refreshes).buffer_unordered(AT_ONCE).collect().await;
        results.into_iter().flatten().collect()
    }

    /// Applies the order that states a version's terms. Returns a failure that is worth a retry.
    pub(super) async fn refresh(
        &self,
        may_be_unfinished: bool,
        id: Version,
    ) -> Option<(Version, ScheduleFailure)> {
        let ((key, version), deadline) = (&id, Deadline::after(timing::CEREMONY_TIMEOUT));
        let refresh = async {
            let known = self.directory.fresh_record(key, version.get(), deadline).await;
            let known = known.map_err(ScheduleFailure::new)?;
            let mut order = known.epoch().order().clone();
            if may_be_unfinished
                && let Some(newer) = self.unfinished(known.public(), deadline).await
            {
                order = newer;
            }
            self.check_members(&order)?;
            self.ceremonies.conduct_reshare(&order, key, *version, deadline).await
        };
        let result = refresh.await;
        self.count_scheduled(&result);
        // Another coordinator may have been first.
        let failure = result.err().filter(|f| !matches!(f.confirmed, Some(NOT_DUE | DESTROYED)))?;
        Some((id, failure))
    }

    /// Returns the reshare that has followed an epoch's order, and has made no epoch yet.
    async fn unfinished(&self, epoch: &EpochPublic, deadline: Deadline) -> Option<VerifiedOrder> {
        let (cluster, request) =
            (self.nodes.cluster(), HeadsRequest { key: epoch.key.to_string() });
        let verify = |signed: &SignedOrder| VerifiedOrder::verify(&cluster, signed).ok();
        let soon = deadline.within(timing::LOOKUP_TIMEOUT);
        let heads = self.orders.heads(request, soon, deadline).await.ok()?;
        let mut chain = vec![verify(&SignedOrder::from_bytes(&heads.key_order).ok()?)?];
        // Orders about other versions may have followed it.
        while let Some(oldest) =
            chain.last().filter(|order| first_number(order) > epoch.epoch.number)
        {
            let earlier = self.orders.earlier(oldest, deadline).await;
            let earlier: Vec<_> = earlier.iter().rev().filter_map(verify).collect();
            if earlier.is_empty() {
                break;
            }
            chain.extend(earlier);
        }
        let newest = sequel::unfinished(epoch, chain.iter().map(|order| order.order().clone()))?;
        chain.into_iter().find(|order| *order.order() == newest)
    }
}

async fn read(
    channel: Channel,
    after: String,
    deadline: Deadline,
) -> Result<ListDueResponse, Fault> {
    let mut node = bounded!(RefreshesClient::new(channel), MAX_CEREMONY_BYTES);
    let request = deadline.request(ListDueRequest { after: after.clone() })?;
    let page = node.list_due(request).await?.into_inner();
    if !page.next.is_empty() && page.next <= after {
        return Err(Fault::unavailable("the node's list of due versions does not advance"));
    }
    Ok(page)
}

/// Returns the versions that two nodes list, and the median end of the pages. So one node can neither
/// cause ceremonies, nor shorten a page, nor make it skip keys.
fn merge(mut pages: Vec<ListDueResponse>) -> (BTreeSet<Version>, String) {
    pages.sort_by_key(|page| (page.next.is_empty(), page.next.clone()));
    let next = pages.get(pages.len().saturating_sub(1) / 2).map(|page| page.next.clone());
    let (mut once, mut twice) = (BTreeSet::new(), BTreeSet::new());
    for page in pages {
        let listed = page.due.into_iter().take(MAX_ENTRIES).filter_map(|entry| {
            Some((KeyName::new(entry.key).ok()?, KeyVersion::new(entry.version)?))
        });
        for version in listed.collect::<BTreeSet<_>>() {
            twice.extend(once.replace(version));
        }
    }
    (twice, next.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_rpc::v1::DueVersion;

    #[test]
    fn failed_pass_is_repeated_sooner_than_it_is_overdue() {
        let (node, id) = (NodeIndex::new(2).unwrap(), ("k".parse().unwrap(), KeyVersion::FIRST));
        let (mut retries, mut at, mut seen) = (Retries::default(), Millis(0), Vec::new());
        for pass in 0..6 {
            let failure = ScheduleFailure { nodes: vec![node], ..ScheduleFailure::new("silent") };
            // The longest pause is a sixteenth of the interval: 60 seconds.
            let overdue = retries.note(at, 960, [(Version::clone(&id), failure)].into(), true);
            seen.push((at.0 / 1000, overdue.len()));
            at = retries.rest.clone().unwrap().end;
            if pass == 4 {
                retries.resume(&[NodeIndex::new(1).unwrap()].into());
                assert!(retries.rest.is_some());
                retries.resume(&[node].into());
                assert!(retries.rest.is_none());
            }
        }
        assert_eq!(seen, [(0, 0), (10, 0), (30, 0), (70, 1), (130, 1), (190, 1)]);
        assert_eq!(at, Millis(200_000));
    }

    #[test]
    fn refresh_that_a_node_calls_early_is_overdue_once_the_interval_is_over() {
        let id: Version = ("k".parse().unwrap(), KeyVersion::FIRST);
        let mut retries = Retries::default();
        let overdue = [0, Millis::DAY - 1, Millis::DAY].map(|at| {
            let early = ScheduleFailure { code: Some(NOT_DUE), ..ScheduleFailure::new("early") };
            retries.note(Millis(at), 16 * 86_400, [(id.clone(), early)].into(), true).len()
        });
        assert_eq!(overdue, [0, 0, 1]);
    }

    #[test]
    fn one_node_neither_starts_nor_skips_refreshes() {
        let page = |keys: &[&str], next: &str| ListDueResponse {
            due: keys.iter().map(|key| DueVersion { key: (*key).into(), version: 1 }).collect(),
            next: next.into(),
        };
        let (due, next) = merge(vec![page(&["a"], "m"), page(&["a"], "m"), page(&["b", "b"], "")]);
        let names: Vec<_> = due.iter().map(|(key, _)| key.as_str()).collect();
        assert_eq!((names, next.as_str()), (vec!["a"], "m"));
    }
}
