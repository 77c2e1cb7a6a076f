//! Follows the nodes' logs, and keeps the newest uses, refusals and those below their threshold.

use super::{
    activity::{Activity, Cell, Counted, Filter, client_of},
    orders::Orders,
};
use crate::{render::uses::tally_json, time::now, timing::CONSOLE_REVIEW};
use quorate_client::{
    Client, Error,
    audit::{Coverage, Outcome, Unread, Use, UseFilter, UseList, Uses},
};
use quorate_types::{Decision, Hash, Millis};
use serde_json::{Value, json};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Instant,
};

#[derive(Default)]
pub(super) struct Follower {
    stream: Option<Uses>,
    /// Selects all uses, or this client's if it may see no others.
    filter: UseFilter,
    window: Window,
    counted: Counted,
    /// The times of uses from before the start that have no verdict yet. The stream lacks them.
    open: BTreeMap<Hash, Millis>,
    reviewed: Option<Instant>,
}

/// The uses that the page shows, newest first.
#[derive(Clone, Default)]
pub(super) struct Window {
    recent: Vec<Arc<Use>>,
    /// Kept apart, so that they can be found among many granted uses.
    refused: Vec<Arc<Use>>,
    /// Kept apart, so that ordinary traffic cannot push an alarm out of sight.
    below: Vec<Arc<Use>>,
    /// Kept apart too: a node that hides a use may also withhold its log.
    undecided: Vec<Arc<Use>>,
    activity: Activity,
    unread: Vec<Unread>,
    /// The logs that had left at the start, and so are missing in the past that was read then.
    departed_before: Option<String>,
    /// Those that have left since, and have not been read to their end.
    departed: Option<String>,
    only_own: bool,
    /// Whether the logs have entries that are not read yet.
    pub(super) is_behind: bool,
}

impl Follower {
    /// Reads the uses logged since the last call.
    pub(super) async fn advance(&mut self, client: &Client) -> Result<Window, Error> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            // The first call loads the recent past and opens the stream.
            None => {
                self.filter = visible_uses(client).await?;
                self.window.only_own = self.filter.client.is_some();
                // The cursor comes first, so that no use falls between the past and the stream.
                let cursor = client.use_cursor().await?;
                let UseList { uses: past, departed, .. } =
                    client.last_uses(&self.filter, PAST).await?;
                self.window.departed_before = departed.map(|logs| logs.to_string());
                self.open = past.iter().filter(|u| is_open(u)).map(|u| (u.id, u.at)).collect();
                if let Some(oldest) = past.get(PAST - 1) {
                    self.window.activity.known_since = oldest.at;
                }
                self.window.add(past, &mut self.counted);
                self.stream.insert(client.follow_uses(&self.filter, &cursor).await?)
            }
        };
        // Read a bounded number of batches. The window is behind unless the stream runs dry.
        self.window.is_behind = true;
        for _ in 0..BATCHES {
            let Some(batch) = stream.next_batch().await? else {
                self.window.is_behind = false;
                break;
            };
            self.window.add(batch, &mut self.counted);
        }
        self.window.unread = stream.unread();
        if !self.window.is_behind {
            self.window.departed = stream.departed().map(ToString::to_string);
        }
        if self.reviewed.is_none_or(|at| at.elapsed() > CONSOLE_REVIEW) {
            self.review(client).await?;
        }
        Ok(self.window.clone())
    }

    /// Asks again about the open uses.
    async fn review(&mut self, client: &Client) -> Result<(), Error> {
        self.reviewed = Some(Instant::now());
        let Some(last) = self.open.values().max() else { return Ok(()) };
        // One search covers the time span of all open uses. Its end is exclusive.
        let mut filter = self.filter.clone();
        filter.since = self.open.values().min().copied();
        filter.until = Some(last.plus(1));
        let mut found = client.last_uses(&filter, PAST).await?.uses;
        found.retain(|used| self.open.contains_key(&used.id));
        for decided in found.iter().filter(|used| !is_open(used)) {
            self.open.remove(&decided.id);
        }
        self.window.add(found, &mut self.counted);
        Ok(())
    }
}

/// Returns the filter for all uses that the nodes show this home.
pub(super) async fn visible_uses(client: &Client) -> Result<UseFilter, Error> {
    let mut filter = UseFilter::default();
    filter.client = (!client.reads_all_uses().await?).then(|| client.identity());
    Ok(filter)
}

fn is_open(used: &Use) -> bool {
    matches!(used.coverage, Coverage::InFlight | Coverage::Undecided)
}

impl Window {
    fn add(&mut self, mut batch: Vec<Use>, counted: &mut Counted) {
        // A use comes again when a late log completes it, and its last form counts.
        let mut ids = BTreeSet::new();
        batch.reverse();
        batch.retain(|used| ids.insert(used.id));
        self.activity.add(&batch, counted, now());
        let batch: Vec<_> = batch.into_iter().map(Arc::new).collect();
        let with = |coverage| batch.iter().filter(|u| u.coverage == coverage).cloned().collect();
        let refused = batch.iter().filter(|u| u.outcome() == Outcome::Refused).cloned().collect();
        let lists = [
            (&mut self.below, with(Coverage::BelowThreshold), KEPT),
            (&mut self.undecided, with(Coverage::Undecided), KEPT),
            (&mut self.refused, refused, PAST),
            (&mut self.recent, batch, PAST),
        ];
        for (list, new, limit) in lists {
            // Removing the old form first also clears an alarm that a late log has resolved.
            list.retain(|used| !ids.contains(&used.id));
            list.extend(new);
            list.sort_by_key(|used| Reverse(used.at));
            list.truncate(limit);
        }
    }

    /// Returns what every view needs: the alarms, the last hour, and the very newest uses.
    pub(super) fn json(&self, orders: &Orders) -> Value {
        let list = |uses: &[Arc<Use>], most| {
            list_json(uses.iter().take(most).map(Arc::as_ref), Some(orders))
        };
        json!({
            "recent": list(&self.recent, LATEST), "below": list(&self.below, KEPT),
            "undecided": list(&self.undecided, KEPT),
            "chart": self.activity.chart(1, &Filter::default(), orders, now()),
            "kept": KEPT, "unread": unread_json(&self.unread), "behind": self.is_behind,
            "only_own": self.only_own,
            "departed": self.departed.as_ref().or(self.departed_before.as_ref()),
        })
    }

    /// Returns the uses and refusals that pass a filter, and their chart with bars of `minutes`.
    pub(super) fn search(&self, filter: &Filter, minutes: u64, orders: &Orders) -> Value {
        let list = |uses: &[Arc<Use>]| {
            let found = uses.iter().filter(|used| filter.admits(&Cell::new(used), orders));
            list_json(found.take(KEPT).map(Arc::as_ref), Some(orders))
        };
        json!({
            "recent": list(&self.recent), "refused": list(&self.refused), "searched": PAST,
            "chart": self.activity.chart(minutes, filter, orders, now()),
        })
    }
}

pub(super) fn list_json<'a>(
    uses: impl IntoIterator<Item = &'a Use>,
    orders: Option<&Orders>,
) -> Value {
    uses.into_iter().map(|used| use_json(used, orders)).collect()
}

fn use_json(used: &Use, orders: Option<&Orders>) -> Value {
    let mut granted = BTreeSet::new();
    let mut refusals = BTreeSet::new();
    // Reduce the nodes' entries to who granted the use, and the distinct reasons for refusals.
    for entry in &used.entries {
        match &entry.decision {
            Decision::Granted(_) => granted.insert(entry.node.get()),
            Decision::Refused(reason) => refusals.insert(reason.to_string()),
        };
    }
    // A tally is signed by its node, and its claims are only the figures.
    let request = used.request.as_ref().filter(|_| used.tally.is_none());
    let client = client_of(used);
    json!({
        "id": used.id.to_string(), "at": used.at.0, "key": used.key.as_str(),
        "version": used.version.get(), "operation": used.operation(),
        "client": client.map(|client| client.to_string()),
        "client_name": client.and_then(|client| orders?.client_name(&client)),
        "items": request.map(|request| request.head.item_count),
        "context": request.map(|request| request.head.context.pairs()),
        "claims": request.map(|request| request.claims.pairs()),
        "legal": !used.legal().is_empty(), "granted": granted, "refusals": refusals,
        "threshold": used.threshold, "coverage": used.coverage.as_str(),
        "tally": used.tally.as_ref().map(tally_json),
    })
}

pub(super) fn unread_json(unread: &[Unread]) -> Value {
    let log = |log: &Unread| json!({ "node": log.node.index.get(), "reason": log.reason, "fault": log.is_proven_fault });
    unread.iter().map(log).collect()
}

/// The uses in each list of the page. `quorate audit query` has all.
const KEPT: usize = 100;
/// The uses on the overview.
const LATEST: usize = 5;
/// The uses that filters search, and that are read from before the start: the most that the SDK returns.
const PAST: usize = 1000;
/// The batches that are read before the page gets an update.
const BATCHES: usize = 16;
