//! Counts uses and refusals by the minute, and selects among them for the page's filters.

use super::orders::Orders;
use quorate_client::{
    PublicKey,
    audit::{Coverage, Outcome, Use},
};
use quorate_types::{Hash, KeyName, Millis, NodeIndex};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap, VecDeque};

/// The requests that the console has seen.
#[derive(Clone, Default)]
pub(super) struct Activity {
    counts: BTreeMap<Cell, u64>,
    /// Earlier requests were never read, or their counts were dropped.
    pub(super) known_since: Millis,
}

/// The requests that are counted together. The minute comes first, so the oldest cell is the least.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cell {
    minute: u64,
    key: KeyName,
    client: Option<PublicKey>,
    operation: &'static str,
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Granted,
    Refused,
    /// Refusals that this node only counted.
    Tallied(NodeIndex),
}

/// Remembers how recent uses were counted, since a use comes again when a late log adds to it.
#[derive(Default)]
pub(super) struct Counted {
    cells: HashMap<Hash, (Cell, u64)>,
    oldest_first: VecDeque<Hash>,
}

/// What the viewer has asked for.
#[derive(Default)]
pub(super) struct Filter {
    /// Each of these lower-case words must occur in the key, the client or the operation.
    pub(super) words: String,
    pub(super) outcome: Option<Outcome>,
}

impl Activity {
    pub(super) fn add(&mut self, uses: &[Use], counted: &mut Counted, now: Millis) {
        // Drawing nonces only prepares a signature, which is counted itself.
        let is_counted = |u: &&Use| u.coverage != Coverage::NotNeeded || u.granted_at() == 0;
        for used in uses.iter().filter(is_counted) {
            let requests = used.tally.as_ref().map_or(1, |tally| tally.count);
            self.count(used.id, Cell::new(used), requests, counted, now);
        }
    }

    fn count(&mut self, id: Hash, mut cell: Cell, requests: u64, seen: &mut Counted, now: Millis) {
        // A clock that is ahead must not hide a use beyond the end of the chart.
        cell.minute = cell.minute.min(now.0 / MINUTE);
        match seen.cells.insert(id, (cell.clone(), requests)) {
            Some((earlier, requests)) => {
                self.counts.entry(earlier).and_modify(|sum| *sum = sum.saturating_sub(requests));
            }
            None => seen.oldest_first.push_back(id),
        }
        if seen.oldest_first.len() > MAX_CELLS
            && let Some(oldest) = seen.oldest_first.pop_front()
        {
            seen.cells.remove(&oldest);
        }
        let sum = self.counts.entry(cell).or_default();
        *sum = sum.saturating_add(requests);
        if self.counts.len() > MAX_CELLS
            && let Some((dropped, _)) = self.counts.pop_first()
        {
            self.known_since = self.known_since.max(Millis((dropped.minute + 1) * MINUTE));
        }
    }

    /// Returns the bars of a chart that ends now, each `minutes` wide.
    pub(super) fn chart(
        &self,
        minutes: u64,
        filter: &Filter,
        orders: &Orders,
        now: Millis,
    ) -> Value {
        let first = (now.0 / MINUTE / minutes + 1).saturating_sub(BARS) * minutes;
        let mut bars = vec![BTreeMap::<Kind, u64>::new(); BARS as usize];
        let shown =
            self.counts.iter().filter(|(c, _)| c.minute >= first && filter.admits(c, orders));
        for (cell, requests) in shown {
            if let Some(bar) = bars.get_mut(((cell.minute - first) / minutes) as usize) {
                let sum = bar.entry(cell.kind).or_default();
                *sum = sum.saturating_add(*requests);
            }
        }
        let bar = |mut sums: BTreeMap<Kind, u64>| {
            let granted = sums.remove(&Kind::Granted).unwrap_or(0);
            let refused = sums.remove(&Kind::Refused).unwrap_or(0);
            // Several nodes tally the same requests, so their sum would overstate them.
            [granted, refused.saturating_add(sums.into_values().max().unwrap_or(0))]
        };
        json!({
            "from": first * MINUTE, "step": minutes * MINUTE, "known_since": self.known_since.0,
            "bars": bars.into_iter().map(bar).collect::<Vec<_>>(),
        })
    }
}

impl Cell {
    pub(super) fn new(used: &Use) -> Self {
        let kind = match (used.outcome(), used.tally.as_ref().and(used.entries.first())) {
            (Outcome::Granted, _) => Kind::Granted,
            (Outcome::Refused, Some(entry)) => Kind::Tallied(entry.node),
            (Outcome::Refused, None) => Kind::Refused,
        };
        let (key, operation) = (used.key.clone(), used.operation());
        Self { minute: used.at.0 / MINUTE, key, client: client_of(used), operation, kind }
    }
}

/// Returns the client that a use is about. A tally is signed by its node instead.
pub(super) fn client_of(used: &Use) -> Option<PublicKey> {
    used.tally.as_ref().map_or(used.client(), |tally| tally.party.identity())
}

impl Filter {
    pub(super) fn admits(&self, cell: &Cell, orders: &Orders) -> bool {
        let outcome = if cell.kind == Kind::Granted { Outcome::Granted } else { Outcome::Refused };
        let name = || cell.client.and_then(|client| orders.client_name(&client)).unwrap_or("");
        let occurs = |word: &str| {
            let texts = [cell.key.as_str(), name(), cell.operation];
            texts.iter().any(|text| text.to_lowercase().contains(word))
                // A short word such as `db` would match identities by chance.
                || word.len() >= 8 && cell.client.is_some_and(|c| c.to_string().starts_with(word))
        };
        self.outcome.is_none_or(|wanted| wanted == outcome)
            && self.words.split_whitespace().all(occurs)
    }
}

const MINUTE: u64 = 60_000;
const BARS: u64 = 60;
/// The most cells, and the most uses whose repetition is recognized: a few megabytes each.
const MAX_CELLS: usize = 20_000;

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Millis = Millis(30_000 * MINUTE);

    fn chart(uses: impl IntoIterator<Item = (u32, u64, Kind, u64)>, filter: &Filter) -> Value {
        let (mut activity, mut counted) = (Activity::default(), Counted::default());
        for (number, minute, kind, requests) in uses {
            let mut id = [0; 32];
            id[..4].copy_from_slice(&number.to_be_bytes());
            let key = KeyName::new("payroll").unwrap();
            let cell = Cell { minute, key, client: None, operation: "decrypt", kind };
            activity.count(Hash(id), cell, requests, &mut counted, NOW);
        }
        assert!(activity.counts.len().max(counted.cells.len()) <= MAX_CELLS);
        activity.chart(1, filter, &Orders::default(), NOW)
    }

    #[test]
    fn repeated_uses_and_tallies_count_once() {
        let node = |index| Kind::Tallied(NodeIndex::new(index).unwrap());
        let uses = [
            (1, 30_000, Kind::Refused, 1),
            (1, 30_000, Kind::Granted, 1),
            (2, u64::MAX, Kind::Refused, 1),
            (3, 30_000, node(1), 40),
            (4, 30_000, node(2), 38),
        ];
        let last = |words: &str, outcome| {
            chart(uses, &Filter { words: words.into(), outcome })["bars"][59].clone()
        };
        assert_eq!(last("", None), json!([1, 41]));
        assert_eq!(last("pay decr", Some(Outcome::Refused)), json!([0, 41]));
        assert_eq!(last("pay sign", None), json!([0, 0]));
    }

    #[test]
    fn dropped_counts_become_unknown() {
        let uses = (0..=MAX_CELLS as u32).map(|at| (at, u64::from(at), Kind::Granted, 1));
        assert_eq!(chart(uses, &Filter::default())["known_since"], MINUTE);
    }
}
