//! The merge of all logs into one sequence of uses, in bounded memory.
//!
//! A node logs a request only while its own clock is near the request's issue time. So the logs
//! are read side by side, and a use leaves memory once all have come beyond that time. Before a use
//! counts as short of the threshold, all logs are searched for it again. That search makes the
//! result independent of clocks that jumped, of cursors, and of the limit on memory.

use super::{
    Coverage, Departed, Outcome, Uncovered, Unread, Use, UseFilter, copies::Pass,
    coverage::Committees, departed::departures, logs::Logs,
};
use crate::{client::Client, error::Error};
use quorate_crypto::PublicKey;
use quorate_types::{
    Hash, Millis, NodeIndex,
    uses::{MAX_CURSOR_USES, UseCursor, UseSelection},
};
use std::collections::{BTreeSet, HashMap};

/// The uses that match a filter, from [`Client::uses`] or [`Client::follow_uses`].
pub struct Uses {
    pub(super) logs: Logs,
    departed: Option<Departed>,
    committees: Committees,
    filter: UseFilter,
    /// The uses for which more entries may come.
    open: HashMap<Hash, Use>,
    follower: Option<Follower>,
    /// True once the caller has learned that the pass is over.
    has_ended: bool,
}

/// The state that lasts from one pass to the next.
#[derive(Default)]
struct Follower {
    /// The state in which the caller has received some of the open uses.
    delivered: HashMap<Hash, (Coverage, Outcome)>,
    /// The uses from the cursor that have not been found again yet.
    waiting: BTreeSet<(Millis, Hash)>,
    undecided: BTreeSet<(Millis, Hash)>,
    /// The logs that the previous pass could not read.
    unread: Option<Vec<NodeIndex>>,
    /// The identities that have left, and whose logs the follower has not read to their end.
    unfinished: Vec<PublicKey>,
}

impl Uses {
    pub(super) fn new(
        client: &Client,
        selection: UseSelection,
        filter: &UseFilter,
        from: Option<&UseCursor>,
    ) -> Self {
        let positions = from.map_or(&[][..], |cursor| &cursor.positions);
        let departed =
            Departed::find(&client.cluster(), selection.since, selection.until, positions, &[]);
        let mut logs = Logs::new(client, selection);
        logs.only_lists = filter.only_lists;
        if from.is_none() {
            logs.add_former();
            logs.copied = filter.copies.as_ref().map(Pass::new);
        }
        // With a cursor the stream follows the logs, and resumes the uses that were still open.
        let follower = from.map(|cursor| {
            let mut follower = Follower {
                waiting: cursor.waiting.iter().copied().collect(),
                undecided: cursor.undecided.iter().copied().collect(),
                ..Follower::default()
            };
            follower.resume(&mut logs, &cursor.positions);
            follower
        });
        Self {
            logs,
            departed,
            committees: Committees::default(),
            filter: filter.clone(),
            open: HashMap::new(),
            follower,
            has_ended: false,
        }
    }

    /// Returns the next uses, or `None` at the end of the logs. A follower pauses and calls again
    /// after `None` or an error. If it drops a running call, it must restart from a cursor.
    ///
    /// # Errors
    /// [`Error::Party`] or [`Error::Verification`] if no log at all can be read.
    pub async fn next_batch(&mut self) -> Result<Option<Vec<Use>>, Error> {
        // A follower's next pass continues where the last one ended, and includes new nodes.
        if let Some(follower) = self.follower.as_mut().filter(|_| self.has_ended) {
            self.logs.client.learn_nodes().await?;
            let positions = self.logs.positions();
            follower.resume(&mut self.logs, &positions);
            self.committees.begin_pass();
            self.has_ended = false;
        }
        // A search for short uses can end the pass too, and a query must still empty `open`.
        while self.logs.horizon().is_some() || (self.follower.is_none() && !self.open.is_empty()) {
            let read = self.logs.advance().await.inspect_err(|_| self.has_ended = true)?;
            // The uses of other clients need no verdict, and no place in a cursor.
            let read = read.into_iter().filter(|used| self.filter.has_client_of(used));
            read.for_each(|used| used.merge_into(&mut self.open));
            self.review().await;
            let mut batch = self.close().await;
            batch.extend(self.deliver_early().await);
            batch.retain(|used| self.filter.keeps(used));
            if !batch.is_empty() {
                batch.sort_by_key(|used| (used.at, used.id));
                return Ok(Some(batch));
            }
        }
        if let Some(follower) = &mut self.follower {
            follower.unread = Some(unread_nodes(&self.logs));
            follower.unfinished.retain(|identity| !self.logs.has_finished(identity));
            self.departed = Departed::new(&self.logs.cluster, &follower.unfinished);
        } else {
            self.departed =
                self.logs.departed(self.logs.selection.since, self.logs.selection.until);
        }
        self.has_ended = true;
        Ok(None)
    }

    /// Returns the logs that could not be read completely. For a follower, this is the newest state.
    #[must_use]
    pub fn unread(&self) -> Vec<Unread> {
        self.logs.unread()
    }

    /// Returns the logs of the period, or of the cursor, that have left the cluster. At the end of a
    /// pass, those that renewed nodes have shown are no longer among them.
    #[must_use]
    pub fn departed(&self) -> Option<&Departed> {
        self.departed.as_ref()
    }

    /// Returns the periods that no trusted log of some node covers, at the end of a pass with
    /// [copies](UseFilter::copies). Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn uncovered(&self) -> Vec<Uncovered> {
        self.logs.uncovered()
    }

    /// Returns the position after the batches so far. Store it once they have been processed.
    #[must_use]
    pub fn cursor(&self) -> UseCursor {
        let mut cursor = UseCursor::default();
        cursor.since = self.logs.selection.since;
        cursor.positions = self.logs.positions();
        // The positions are already beyond the open uses. Without their identifiers, a reader that
        // resumes here would never get them.
        let mut waiting = BTreeSet::new();
        for used in self.open.values() {
            let delivered = self.follower.as_ref().and_then(|f| f.delivered.get(&used.id));
            if !delivered.is_some_and(|state| is_final(*state, used)) {
                waiting.insert((used.at, used.id));
            }
        }
        if let Some(follower) = &self.follower {
            waiting.extend(&follower.waiting);
            cursor.undecided = follower.undecided.iter().copied().collect();
        }
        cursor.waiting = waiting.into_iter().take(MAX_CURSOR_USES).collect();
        cursor
    }

    /// Reopens a follower's earlier uses at the end of its first pass, and after a log has returned.
    async fn review(&mut self) {
        let Some(follower) = &mut self.follower else { return };
        if self.logs.horizon().is_some() || follower.unread == Some(unread_nodes(&self.logs)) {
            return;
        }
        let wanted = follower.waiting.union(&follower.undecided).copied().collect();
        let found = self.logs.find(wanted, 0).await;
        let is_complete = self.logs.unread().is_empty();
        // The only entry that grants a use may be in a log that is still away.
        let stays = |(_, id): &(Millis, Hash)| {
            !is_complete && found.get(id).is_none_or(|used| used.outcome() == Outcome::Refused)
        };
        // The caller has had these as undecided, and gets them again only if that changes.
        for (_, id) in follower.undecided.iter().filter(|(_, id)| found.contains_key(id)) {
            follower.delivered.entry(*id).or_insert((Coverage::Undecided, Outcome::Granted));
        }
        follower.waiting.retain(stays);
        follower.undecided.retain(stays);
        found.into_values().for_each(|used| used.merge_into(&mut self.open));
    }

    /// Removes the uses that get no further entries, and returns those that are news to the caller.
    async fn close(&mut self) -> Vec<Use> {
        let mut closed = self.take_closed();
        for used in &mut closed {
            self.committees.judge(&self.logs, used).await;
        }
        // Entries can lie before the cursor or outside the period, so search before any alarm.
        let (short, mut closed): (Vec<_>, Vec<_>) =
            closed.into_iter().partition(|used| used.coverage.is_short());
        let mut found = self.logs.complete(short.iter().collect()).await;
        for mut used in short {
            let mut earlier = Vec::new();
            if let Some(other) = found.remove(&used.id) {
                // Passed entries that this use lacks belong to an earlier delivery.
                let passed = other.entries.iter().filter(|e| {
                    e.is_granted()
                        && !used.entries.contains(e)
                        && self.logs.has_passed(&e.identity, e.index)
                });
                earlier.extend(passed.map(|entry| entry.node));
                used.merge(other);
            }
            self.committees.judge(&self.logs, &mut used).await;
            // A late entry about a request that was delivered with its quorum is no new use.
            // Copies may show no threshold, and then the first delivery has had all entries.
            let is_repeat = self.committees.is_certain_quorum(&used, &earlier)
                || self.logs.copied.is_some() && used.threshold.is_none() && !earlier.is_empty();
            if used.export.is_some() || !is_repeat {
                closed.push(used);
            }
        }
        if let Some(follower) = &mut self.follower {
            closed.retain(|used| follower.close(used));
        }
        closed
    }

    fn take_closed(&mut self) -> Vec<Use> {
        let (horizon, delay) = (self.logs.horizon(), self.logs.latest_entry());
        let is_closed = |used: &Use| {
            // A single query closes all uses at its end. A follower can wait for its next pass.
            horizon.is_none_or(|horizon| used.at.plus(delay) < horizon)
                && (self.follower.is_none() || !self.logs.is_in_flight(used))
        };
        let mut closed: Vec<Use> =
            self.open.extract_if(|_, used| is_closed(used)).map(|(_, used)| used).collect();
        if self.open.len() > MAX_OPEN {
            // A follower's short uses go last: they must stay until their requests have expired.
            let stays = |used: &Use| self.follower.is_some() && used.coverage.is_short();
            let mut oldest: Vec<_> =
                self.open.values().map(|used| (stays(used), used.at, used.id)).collect();
            oldest.sort_unstable();
            // Go down to half of the limit, so that the next page does not need another sort.
            oldest.truncate(self.open.len() - MAX_OPEN / 2);
            closed.extend(oldest.iter().filter_map(|(.., id)| self.open.remove(id)));
        }
        closed
    }

    /// Returns a follower's open uses that need no further entries.
    async fn deliver_early(&mut self) -> Vec<Use> {
        let Some(follower) = &mut self.follower else { return Vec::new() };
        let horizon = self.logs.horizon();
        let mut batch = Vec::new();
        for used in self.open.values_mut() {
            let is_delivered =
                follower.delivered.get(&used.id).is_some_and(|state| is_final(*state, used));
            // Wait until all logs have reached the use's time, so that it comes with their entries.
            if is_delivered || horizon.is_some_and(|horizon| horizon < used.at) {
                continue;
            }
            self.committees.judge(&self.logs, used).await;
            if !used.coverage.is_short() {
                follower.delivered.insert(used.id, (used.coverage, used.outcome()));
                batch.push(used.clone());
            }
        }
        batch
    }
}

impl Follower {
    /// Begins a pass, and notes the logs that have left since these positions.
    fn resume(&mut self, logs: &mut Logs, positions: &[(PublicKey, u64)]) {
        // The last pass may have finished a log and then failed.
        self.unfinished.retain(|identity| !logs.has_finished(identity));
        logs.resume(positions);
        let UseSelection { since, until, .. } = logs.selection;
        for (node, ..) in departures(&logs.cluster, since, until, positions) {
            if !self.unfinished.contains(&node.identity) {
                self.unfinished.push(node.identity);
            }
        }
    }

    /// Forgets a use unless it is undecided. Returns whether its state is news to the caller.
    fn close(&mut self, used: &Use) -> bool {
        let id = (used.at, used.id);
        // A log that returns may still decide the use, so `review` searches for it again.
        self.undecided.remove(&id);
        if matches!(used.coverage, Coverage::Undecided | Coverage::InFlight) {
            self.undecided.insert(id);
            if self.undecided.len() > MAX_CURSOR_USES {
                // The cursor must stay decodable, so the oldest use is given up.
                self.undecided.pop_first();
            }
        }
        self.delivered.remove(&used.id) != Some((used.coverage, used.outcome()))
    }
}

impl std::fmt::Debug for Uses {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Uses").field("selection", &self.logs.selection).finish_non_exhaustive()
    }
}

/// Returns whether a delivery still describes a use. One node's refusal must not mask a later grant.
fn is_final((coverage, outcome): (Coverage, Outcome), used: &Use) -> bool {
    !coverage.is_short() && outcome == used.outcome()
}

fn unread_nodes(logs: &Logs) -> Vec<NodeIndex> {
    logs.unread().iter().map(|unread| unread.node.index).collect()
}

/// The most open uses, about 30 MB. A cursor has room for these and for those of an earlier cursor.
const MAX_OPEN: usize = MAX_CURSOR_USES / 2;
