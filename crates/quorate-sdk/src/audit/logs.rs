//! One pass over the logs of all nodes, each up to the size that its first page reports.

use super::{
    Departed, Uncovered, Use, UseFilter,
    copies::Pass,
    departed::{departures, is_passed, written_since},
    page::{self, Verifier},
};
use crate::{
    client::Client,
    error::{Culprit, Error, NodeRef},
    network::failover::Failures,
    timing::{FRUITLESS_SEARCH, LOG_FLUSH_MILLIS},
};
use futures_util::future::join_all;
use quorate_crypto::PublicKey;
use quorate_rpc::FaultKind;
use quorate_types::{
    Cluster, Hash, Member, Millis, NodeIndex,
    request::MAX_TTL,
    uses::{MAX_CLOCK_WINDOW, MAX_PAGE, UseCursor, UsePage, UseQuery, UseSelection},
};
use std::{
    collections::{HashMap, HashSet},
    mem,
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::Semaphore;

/// The most logs that one node searches for a reader at once.
const SEARCHES_AT_ONCE: usize = 6;

/// A log that could not be read completely.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unread {
    /// The node that keeps the log.
    pub node: NodeRef,
    /// The cause, for people.
    pub reason: String,
    /// True if the node has signed something false. Other causes may be outages.
    pub is_proven_fault: bool,
    /// Set if the node has answered, but could not read its archived entries before this time. A
    /// follower goes on with the later entries, and does not return to these.
    pub skipped_until: Option<Millis>,
}

/// The progress of a pass.
pub(super) struct Logs {
    pub(super) client: Client,
    pub(super) cluster: Arc<Cluster>,
    pub(super) selection: UseSelection,
    /// Whether the nodes are asked only for the requests that sign revocation lists.
    pub(super) only_lists: bool,
    logs: Vec<Log>,
    /// The archives and disks that are read beside the nodes.
    pub(super) copied: Option<Pass>,
    verifier: Verifier,
    errors: Failures,
}

struct Log {
    node: Member,
    /// For a former identity's log, the node that has its index now. Only a renewed one has the log.
    keeper: Option<Member>,
    /// The indices that remain. The end is open until the first page arrives.
    rest: Range<u64>,
    /// The node's time that the pass has reached.
    reached: Millis,
    /// The size of the log and the node's time at the first page.
    snapshot: Option<(u64, Millis)>,
    /// The verified checkpoint of the last page.
    checkpoint: String,
    window: u64,
    archived_until: Option<Millis>,
    /// The time spent on pages since the last one with an entry.
    fruitless: Duration,
    /// The failure that ended the reading, and the time from which a later pass tries again.
    failure: Option<(Unread, Instant)>,
    /// Whether the keeper has answered that it has no such former log, and awaits none.
    is_gone: bool,
}

impl Logs {
    /// Begins a pass at the start of every log.
    pub(super) fn new(client: &Client, selection: UseSelection) -> Self {
        let cluster = client.cluster();
        let logs = cluster
            .roster()
            .nodes
            .iter()
            .map(|node| Log::new(Member { index: node.index, identity: node.identity }))
            .collect();
        let verifier = Verifier::new(*cluster.fingerprint());
        Self {
            client: client.clone(),
            cluster,
            selection,
            only_lists: false,
            logs,
            copied: None,
            verifier,
            errors: Failures::default(),
        }
    }

    /// Adds the logs of the identities that have served in the period, and whose index is still in use.
    pub(super) fn add_former(&mut self) {
        for node in self.former_of_period() {
            // A follower's search begins with those that it has not finished.
            if self.log(&node).is_none() {
                self.logs.extend(self.former_log(node));
            }
        }
    }

    fn former_of_period(&self) -> Vec<Member> {
        let (since, until) = (written_since(self.selection.since), self.selection.until);
        departures(&self.cluster, since, until, &[]).into_iter().map(|(node, ..)| node).collect()
    }

    fn former_log(&self, node: Member) -> Option<Log> {
        let keeper = Some(*self.member(node.index)?);
        Some(Log { keeper, ..Log::new(node) })
    }

    /// Asks for a former identity's log alone, and returns its size and checkpoint if it is there.
    pub(super) async fn former_end(
        mut self,
        identity: &PublicKey,
    ) -> Result<Option<(u64, String)>, Unread> {
        let entry = self.cluster.entry_of(identity);
        let node = entry.map(|entry| Member { index: entry.index, identity: *identity });
        self.logs = Vec::from_iter(node.and_then(|node| self.former_log(node)));
        self.read(|_, query| {
            query.indices = 0..0;
            true
        })
        .await;
        match self.logs.pop() {
            // An answer that does not verify is not the node's word that it has no such log.
            Some(Log { failure: Some((unread, _)), is_gone, .. })
                if !is_gone || unread.is_proven_fault =>
            {
                Err(unread)
            }
            log => Ok(log.and_then(|log| Some((log.snapshot?.0, log.checkpoint)))),
        }
    }

    /// Returns the logs of a period that have left the cluster, except those that this pass has read.
    pub(super) fn departed(
        &self,
        since: Option<Millis>,
        until: Option<Millis>,
    ) -> Option<Departed> {
        let read = self.logs.iter().filter(|log| log.is_read()).map(|log| log.node);
        // Nothing proves where a copy ends, so it stands in only for a period that ends earlier.
        let copied = self.former_of_period().into_iter();
        let end = self.selection.until.map(|at| at.plus(self.latest_entry()));
        let copied = copied.filter(|m| end.is_some_and(|at| self.has_copy(m, at)));
        let kept: Vec<_> = read.chain(copied).map(|node| node.identity).collect();
        Departed::find(&self.cluster, since, until, &[], &kept)
    }

    /// Returns whether a trusted copy has all that a node has logged before this time.
    pub(super) fn has_copy(&self, node: &Member, until: Millis) -> bool {
        self.copied.as_ref().and_then(|p| p.copies.trusted_until(&node.identity)) >= Some(until)
    }

    /// Returns the periods that neither the nodes nor the copies cover. Without copies there are none.
    pub(super) fn uncovered(&self) -> Vec<Uncovered> {
        let served_from = |node: &Member| {
            let log = self.log(node).filter(|log| log.snapshot.is_some() && log.failure.is_none());
            log.map(|log| log.archived_until.unwrap_or_default())
        };
        let Some(Pass { copies, .. }) = &self.copied else { return Vec::new() };
        let selected = (self.selection.since, self.selection.until);
        copies.uncovered(&self.cluster, selected, self.latest_entry(), served_from)
    }

    /// Returns the former identities of the selected period whose logs this pass has not read.
    pub(super) fn lost(&self) -> Vec<PublicKey> {
        let former = self.former_of_period().into_iter();
        let lost = former.filter(|node| !self.log(node).is_some_and(Log::is_read));
        lost.map(|node| node.identity).collect()
    }

    /// Returns whether this pass has read a former identity's log to its end.
    pub(super) fn has_finished(&self, identity: &PublicKey) -> bool {
        self.logs.iter().any(|log| log.node.identity == *identity && log.is_over() && log.is_read())
    }

    /// Begins the next pass at these positions, with the nodes of the newest known roster, and the
    /// former logs that the follower has yet to finish.
    pub(super) fn resume(&mut self, positions: &[(PublicKey, u64)]) {
        let before = mem::replace(self, Self::new(&self.client, self.selection.clone()));
        self.only_lists = before.only_lists;
        // If every log has failed, there is no other to delay, and all are tried again at once.
        let has_others = before.logs.iter().any(|log| log.failure.is_none());
        let of_period = self.former_of_period();
        for (node, ..) in departures(&self.cluster, None, None, &[]) {
            let is_begun = positions.iter().any(|(identity, _)| *identity == node.identity);
            if is_begun || of_period.contains(&node) && !is_passed(&self.cluster, &node, positions)
            {
                self.logs.extend(self.former_log(node));
            }
        }
        for log in &mut self.logs {
            // Positions go by identity, because a replacement starts a new log under the old index.
            let position = positions.iter().find(|(node, _)| *node == log.node.identity);
            log.rest.start = position.map_or(0, |(_, next)| *next);
            // A node that hangs would otherwise delay every pass over the other logs.
            let failure = before.log(&log.node).and_then(|log| log.failure.clone());
            log.failure = failure.filter(|(_, retry)| has_others && Instant::now() < *retry);
        }
    }

    /// Returns the next index in each log that can have further entries.
    pub(super) fn positions(&self) -> Vec<(PublicKey, u64)> {
        self.logs
            .iter()
            .filter(|log| !log.is_over())
            .map(|log| (log.node.identity, log.rest.start))
            .collect()
    }

    /// Returns whether this or an earlier pass has come beyond an entry.
    pub(super) fn has_passed(&self, node: &PublicKey, index: u64) -> bool {
        self.logs.iter().any(|log| log.node.identity == *node && index < log.rest.start)
            || self.copied.as_ref().is_some_and(|pass| pass.has_passed(node, index))
    }

    /// Returns the time that all logs have reached; `None` at the end of the pass.
    pub(super) fn horizon(&self) -> Option<Millis> {
        let open = self.logs.iter().filter(|log| log.is_open()).map(|log| log.reached);
        open.chain(self.copied.as_ref().and_then(Pass::horizon)).min()
    }

    /// Returns the longest time from the issue of a request to its entry, in milliseconds.
    pub(super) fn latest_entry(&self) -> u64 {
        let window = self.logs.iter().map(|log| log.window).max().unwrap_or(0);
        // A node may accept a request at the end of its life, by a clock that is off, and then
        // still has to flush the entry.
        u64::from(MAX_TTL) + window + LOG_FLUSH_MILLIS
    }

    /// Returns whether a node could still log this use after the pass has begun.
    pub(super) fn is_in_flight(&self, used: &Use) -> bool {
        let ttl = used.request.as_ref().map_or(MAX_TTL, |request| request.head.ttl);
        let clocks = || self.logs.iter().filter_map(|log| Some((log.snapshot?.1, log.window)));
        // A hostile node could keep a use in flight forever by reporting an early time.
        let now = clocks().map(|(at, _)| at).max().unwrap_or_default().min((self.client.0.clock)());
        let earliest = Millis(now.0.saturating_sub(MAX_CLOCK_WINDOW));
        clocks().any(|(at, window)| {
            at.max(earliest) <= used.at.plus(u64::from(ttl) + window + LOG_FLUSH_MILLIS)
        })
    }

    /// Returns whether the pass sees a node's entries of this time.
    pub(super) fn covers(&self, node: &Member, at: Millis) -> bool {
        self.log(node).is_some_and(|log| {
            log.failure.is_none() && log.archived_until.is_none_or(|until| until <= at)
        })
    }

    /// Returns the node of the newest roster that has this index. Former logs come after theirs.
    pub(super) fn member(&self, index: NodeIndex) -> Option<&Member> {
        self.logs.iter().map(|log| &log.node).find(|node| node.index == index)
    }

    pub(super) fn unread(&self) -> Vec<Unread> {
        let unread = |log: &Log| match (&log.failure, log.archived_until) {
            (Some((unread, _)), _) => Some(unread.clone()),
            (None, Some(until)) if self.has_copy(&log.node, until) => None,
            // A log that answers is incomplete too, if part of the period is out of its reach.
            (None, Some(until)) => Some(Unread {
                node: NodeRef::from_roster(self.cluster.roster(), log.node.index),
                reason: format!(
                    "its {} entries of this period are archived, and the node could not read \
                     them all: uses before {until} may be missing",
                    if log.keeper.is_some() { "former identity's" } else { "older" }
                ),
                is_proven_fault: false,
                skipped_until: Some(until),
            }),
            (None, None) => None,
        };
        // A replaced node has no former log, and that is no fault: see `departed`. Beside copies, a
        // former log's gap is an uncovered period.
        let counts =
            |log: &&Log| log.keeper.is_none() || log.failure.is_none() && self.copied.is_none();
        self.logs.iter().filter(counts).filter_map(unread).collect()
    }

    /// Reads a page of each log that lags, so that all advance through time together.
    pub(super) async fn advance(&mut self) -> Result<Vec<Use>, Error> {
        let Some(horizon) = self.horizon() else { return Ok(Vec::new()) };
        let mut uses = self.read(|log, _| log.reached <= horizon).await;
        if let Some(pass) = &mut self.copied {
            let query = page::query(&self.client, self.selection.clone(), 0..u64::MAX, 0);
            uses.extend(pass.advance(horizon, &query, &mut self.verifier));
        }
        if self.copied.as_ref().is_none_or(|pass| pass.copies.all().is_empty()) {
            self.require_any()?;
        }
        Ok(uses)
    }

    /// Reads every log backwards until it has shown `count` uses that the filter keeps.
    pub(super) async fn newest(
        &mut self,
        count: usize,
        filter: &UseFilter,
    ) -> Result<Vec<Use>, Error> {
        let mut uses = HashMap::new();
        let mut shown: HashMap<PublicKey, HashSet<Hash>> = HashMap::new();
        let mut limit = u16::try_from(count).unwrap_or(u16::MAX);
        loop {
            let needs_more =
                |log: &Log| shown.get(&log.node.identity).map_or(0, HashSet::len) < count;
            if !self.logs.iter().any(|log| log.is_open() && needs_more(log)) {
                return Ok(uses.into_values().collect());
            }
            let read = self.read(|log, query| {
                query.newest_first = true;
                query.limit = query.limit.min(limit);
                needs_more(log)
            });
            for used in read.await {
                if filter.keeps(&used) {
                    // Count distinct requests, since a node logs a repeated one again.
                    shown.entry(used.entries[0].identity).or_default().insert(used.id);
                    used.merge_into(&mut uses);
                }
            }
            self.require_any()?;
            // If the first small page was not enough, matches are rare and larger pages pay.
            limit = limit.saturating_mul(2);
        }
    }

    /// Fails unless a node answers queries with this selection.
    pub(super) async fn probe(mut self) -> Result<(), Error> {
        self.read(|_, query| {
            // Every client may ask for an empty range. A log begins with an entry that is no use.
            query.indices = 0..1;
            true
        })
        .await;
        self.require_any()
    }

    /// Returns the cursor at the end of all logs.
    pub(super) async fn end(mut self) -> Result<UseCursor, Error> {
        self.read(|_, query| {
            // An empty range returns no entries, but still the signed size of the log.
            query.indices = 0..0;
            true
        })
        .await;
        self.require_any()?;
        let mut cursor = UseCursor::default();
        let mut now = (self.client.0.clock)();
        for log in &self.logs {
            let Some((size, at)) = log.snapshot else { continue };
            cursor.positions.push((log.node.identity, size));
            now = now.min(at);
        }
        // An unreachable node has no position, and must not deliver its whole past on its return.
        cursor.since = Some(Millis(now.0.saturating_sub(2 * MAX_CLOCK_WINDOW)));
        Ok(cursor)
    }

    /// Searches all logs for every entry about these uses, also outside the selected period.
    pub(super) async fn complete(&mut self, uses: Vec<&Use>) -> HashMap<Hash, Use> {
        let (exports, requests): (Vec<_>, Vec<_>) =
            uses.into_iter().partition(|used| used.export.is_some());
        let ids = |uses: Vec<&Use>| uses.iter().map(|used| (used.at, used.id)).collect();
        // A request carries its issue time into every log, while each node dates an export.
        let mut found = self.find(ids(requests), 0).await;
        found.extend(self.find(ids(exports), EXPORT_SPREAD).await);
        found
    }

    /// Searches all logs for these uses, up to `margin` milliseconds around their times.
    pub(super) async fn find(
        &mut self,
        mut wanted: Vec<(Millis, Hash)>,
        margin: u64,
    ) -> HashMap<Hash, Use> {
        // Sorted by time, each chunk spans a short period, which narrows the nodes' search.
        wanted.sort_unstable();
        let mut found = HashMap::new();
        for chunk in wanted.chunks(MAX_PAGE) {
            let mut selection = self.selection.clone();
            selection.since = chunk.first().map(|(at, _)| Millis(at.0.saturating_sub(margin)));
            // `until` is exclusive.
            selection.until = chunk.last().map(|(at, _)| at.plus(margin + 1));
            selection.ids = chunk.iter().map(|(_, id)| *id).collect();
            // The query's encoding requires strictly ascending identifiers.
            selection.ids.sort_unstable();
            selection.ids.dedup();
            if let Some(mut pass) = self.copied.as_ref().map(|pass| Pass::new(&pass.copies)) {
                let query = page::query(&self.client, selection.clone(), 0..u64::MAX, 0);
                while let Some(horizon) = pass.horizon() {
                    let uses = pass.advance(horizon, &query, &mut self.verifier);
                    uses.into_iter().for_each(|used| used.merge_into(&mut found));
                }
            }
            // The search has its own positions, so that it does not move those of this pass.
            let logs = self.logs.iter().map(|log| Log {
                failure: log.failure.clone(),
                keeper: log.keeper,
                ..Log::new(log.node)
            });
            let mut search = Self { logs: logs.collect(), ..Self::new(&self.client, selection) };
            search.only_lists = self.only_lists;
            search.add_former();
            while search.horizon().is_some() {
                search
                    .read(|_, _| true)
                    .await
                    .into_iter()
                    .for_each(|used| used.merge_into(&mut found));
            }
            // The absence of an entry means nothing in a log that this search could not read.
            for (log, searched) in self.logs.iter_mut().zip(search.logs) {
                log.failure = searched.failure;
                log.archived_until = log.archived_until.max(searched.archived_until);
            }
        }
        found
    }

    /// Reads one page of each open log that `choose` accepts. `choose` may adapt the query.
    async fn read(&mut self, choose: impl Fn(&Log, &mut UseQuery) -> bool) -> Vec<Use> {
        let client = &self.client;
        // A node keeps the logs of all its former identities, and admits only a few searches at once.
        let turns = self.logs.iter().map(|log| log.keeper.unwrap_or(log.node).index);
        let turns = &std::collections::BTreeMap::from_iter(
            turns.map(|node| (node, Semaphore::new(SEARCHES_AT_ONCE))),
        );
        let mut calls = Vec::new();
        for log in self.logs.iter_mut().filter(|log| log.is_open()) {
            let mut query = page::query(client, self.selection.clone(), log.rest.clone(), MAX_PAGE);
            if self.only_lists {
                query.nonce[8..16].copy_from_slice(&UseQuery::WANTS_LISTS);
            }
            if log.keeper.is_some() {
                query.ask_for_former(&log.node.identity);
            }
            if choose(log, &mut query) {
                calls.push(async move {
                    let asked = log.keeper.unwrap_or(log.node);
                    let _turn = turns[&asked.index].acquire().await;
                    let begun = Instant::now();
                    let page = page::fetch(client, &asked, &query).await;
                    log.fruitless += begun.elapsed();
                    (log, query, page)
                });
            }
        }
        // The pages arrive concurrently, and are verified in turn with one cache of signatures.
        let mut uses = Vec::new();
        for (log, query, page) in join_all(calls).await {
            let node = NodeRef::from_roster(self.cluster.roster(), log.node.index);
            let read = page.and_then(|page| {
                let (size, uses) = (self.verifier.verify(&log.node, &query, &page))
                    .map_err(|defect| page::blame(node.clone(), defect))?;
                log.note(&query, &page, size, &uses).map(|()| uses)
            });
            match read {
                Ok(read) => uses.extend(read),
                Err(error) => {
                    // One bad log does not end the pass. The caller finds it among the unread ones.
                    log.fail(node, &error);
                    if log.keeper.is_none() {
                        self.errors.add(error);
                    }
                }
            }
        }
        uses
    }

    /// Fails if no node has sent a page. An empty result would look like a key that nobody used.
    fn require_any(&mut self) -> Result<(), Error> {
        if self.logs.iter().any(|log| log.snapshot.is_some()) {
            return Ok(());
        }
        Err(mem::take(&mut self.errors).into_error())
    }

    fn log(&self, node: &Member) -> Option<&Log> {
        self.logs.iter().find(|log| log.node == *node)
    }
}

impl Log {
    fn new(node: Member) -> Self {
        Self {
            node,
            keeper: None,
            rest: 0..u64::MAX,
            reached: Millis(0),
            snapshot: None,
            checkpoint: String::new(),
            window: 0,
            archived_until: None,
            fruitless: Duration::ZERO,
            failure: None,
            is_gone: false,
        }
    }

    /// Returns whether the log has answered, and has had no gap so far.
    fn is_read(&self) -> bool {
        self.snapshot.is_some() && self.failure.is_none() && self.archived_until.is_none()
    }

    /// Returns whether this is a former log from which nothing more will come.
    fn is_over(&self) -> bool {
        self.keeper.is_some() && (self.is_gone || self.snapshot.is_some() && self.rest.is_empty())
    }

    fn is_open(&self) -> bool {
        self.failure.is_none() && (self.snapshot.is_none() || !self.rest.is_empty())
    }

    /// Moves beyond a verified page.
    fn note(
        &mut self,
        query: &UseQuery,
        page: &UsePage,
        size: u64,
        uses: &[Use],
    ) -> Result<(), Error> {
        // The first page fixes the end, or a pass over a busy log would never finish.
        let (end, _) = *self.snapshot.get_or_insert((size, page.at));
        self.rest = if page.rest.is_empty() { end..end } else { page.rest.clone() };
        self.checkpoint.clone_from(&page.checkpoint);
        // With a huge window, one node could keep every use in flight.
        self.window = page.window.min(MAX_CLOCK_WINDOW);
        // A backward search misses archived entries only if it comes that far.
        if !query.newest_first || page.rest.is_empty() {
            // `None` is less than any time, so a search without a start always misses some.
            let archived = page.archived_until.filter(|until| query.selection.since < Some(*until));
            self.archived_until = self.archived_until.max(archived);
        }
        if let Some(last) = uses.last() {
            self.reached = last.entries[0].at;
            self.fruitless = Duration::ZERO;
        }
        // A hostile node could claim a huge log, and send empty pages forever.
        if self.is_open() && self.fruitless > FRUITLESS_SEARCH {
            return Err(Error::Invalid(
                "the search takes too long; name a key or a shorter period".into(),
            ));
        }
        Ok(())
    }

    fn fail(&mut self, node: NodeRef, error: &Error) {
        let is_proven_fault =
            matches!(error, Error::Verification { culprit: Culprit::Nodes(_), .. });
        // An earlier release answers from its own log, which does not verify as the former one.
        self.is_gone = is_proven_fault
            || matches!(error, Error::Party { fault, .. } if fault.kind == FaultKind::NotFound);
        // The text may come from a hostile party, and goes to terminals.
        let reason = error.to_string().chars().filter(|c| !c.is_control()).take(300).collect();
        // At most a sixth of a follower's time goes into waiting for this node.
        let retry = Instant::now() + 5 * self.fruitless;
        self.failure = Some((Unread { node, reason, is_proven_fault, skipped_until: None }, retry));
    }
}

/// The longest time between two nodes' entries about one export: the life of an order.
const EXPORT_SPREAD: u64 = 30 * Millis::DAY;
