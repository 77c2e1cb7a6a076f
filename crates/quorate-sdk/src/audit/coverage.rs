//! The comparison of a use's entries with the threshold that the key had at that time.

use super::{Outcome, Use, UseEntry, logs::Logs, page};
use quorate_types::{
    Committee, Decision, KeyName, Member, Millis, NodeIndex, Operation, VerifiedOrder, terms::Terms,
};
use std::collections::{HashMap, HashSet};

/// The result of comparing the number of logs that show a use with the key's threshold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Coverage {
    /// At least `t` nodes have logged the use as granted.
    Quorum,
    /// Fewer than `t` nodes have, even if every unread log contains it. Either the request failed
    /// halfway, or the other nodes that took part hide it.
    BelowThreshold,
    /// Fewer than `t` nodes have, and the request may still reach more.
    InFlight,
    /// The result depends on a log or an order that could not be read.
    Undecided,
    /// No share was used: nodes refused the request, or only drew nonces.
    NotNeeded,
}

impl Coverage {
    /// Returns the name of the coverage in JSON documents.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Quorum => "quorum",
            Self::BelowThreshold => "below_threshold",
            Self::InFlight => "in_flight",
            Self::Undecided => "undecided",
            Self::NotNeeded => "not_needed",
        }
    }

    pub(super) const fn is_short(self) -> bool {
        !matches!(self, Self::Quorum | Self::NotNeeded)
    }
}

/// The committees of past epochs. They come from operators' orders, so no node can lower a `t`.
#[derive(Default)]
pub(super) struct Committees {
    orders: HashMap<KeyName, Vec<VerifiedOrder>>,
    /// The node, key and day of each request for orders in this pass.
    asked: HashSet<(NodeIndex, KeyName, u64)>,
}

impl Committees {
    /// Permits new requests for orders, since shares may have moved.
    pub(super) fn begin_pass(&mut self) {
        self.asked.clear();
    }

    /// Sets the threshold and the coverage of a use.
    pub(super) async fn judge(&mut self, logs: &Logs, used: &mut Use) {
        // Drawing nonces yields no signature, and a refusal nothing, so neither needs a quorum.
        let draws =
            used.request.as_ref().is_some_and(|r| r.head.operation == Operation::SignCommit);
        if draws || used.outcome() == Outcome::Refused {
            used.coverage = Coverage::NotNeeded;
            return;
        }
        // The orders are only a cache, which starts over when it is full.
        if self.orders.len().max(self.asked.len()) > MAX_KEYS {
            *self = Self::default();
        }
        // Each granting entry names an epoch, whose order states the committee and threshold.
        for entry in &used.entries {
            if entry.is_granted() && self.order(used, entry).is_none() {
                self.fetch(logs, used, entry.node).await;
            }
        }
        let committees = self.candidates(used);
        // A replacement has the same index, but its log is not the former member's.
        let granted = || used.entries.iter().filter(|entry| entry.is_granted());
        let has_logged =
            |m: &Member| granted().any(|e| e.identity == m.identity && !e.is_unwitnessed);
        // An unread or archived log might contain the entry, so it must not cause an alarm.
        let may_have = |m: &Member| {
            granted().any(|e| e.identity == m.identity)
                || !(logs.covers(m, used.at) || logs.has_copy(m, used.at.plus(logs.latest_entry())))
        };
        let met = committees.iter().find(|committee| is_quorum(committee, has_logged));
        used.coverage = if met.is_some() {
            Coverage::Quorum
        } else if logs.is_in_flight(used) {
            Coverage::InFlight
        } else if committees.is_empty() || committees.iter().any(|c| is_quorum(c, may_have)) {
            Coverage::Undecided
        } else {
            Coverage::BelowThreshold
        };
        used.threshold = met.or(committees.first()).map(|committee| committee.threshold().get());
    }

    /// Returns whether these nodes are a quorum of every committee that may have served the use.
    pub(super) fn is_certain_quorum(&self, used: &Use, nodes: &[NodeIndex]) -> bool {
        let committees = self.candidates(used);
        !committees.is_empty()
            && committees.iter().all(|c| is_quorum(c, |m| nodes.contains(&m.index)))
    }

    /// Returns the committees that may have served a use.
    fn candidates(&self, used: &Use) -> Vec<&Committee> {
        let mut committees = Vec::new();
        for (order, terms) in used.entries.iter().filter_map(|entry| self.order(used, entry)) {
            committees.push(terms.committee);
            // During a grace period nodes also answer under the old epoch, and log only the new.
            let grace_ends = order.order().expires_at.plus(1000 * u64::from(terms.grace));
            if used.at <= grace_ends {
                // Ranges of epoch numbers rise along the chain, so this finds the order before.
                let earlier = self
                    .terms(used)
                    .map(|(_, t)| t)
                    .filter(|t| t.first_number < terms.first_number);
                committees.extend(earlier.max_by_key(|t| t.first_number).map(|t| t.committee));
            }
        }
        committees
    }

    /// Returns the order under which the epoch of an entry was made.
    fn order(&self, used: &Use, entry: &UseEntry) -> Option<(&VerifiedOrder, Terms<'_>)> {
        let Decision::Granted(epoch) = entry.decision else { return None };
        // Each order reserves a range of epoch numbers, so the number identifies the order.
        self.terms(used).find(|(_, terms)| terms.numbers().contains(&epoch.number))
    }

    fn terms(&self, used: &Use) -> impl Iterator<Item = (&VerifiedOrder, Terms<'_>)> {
        let orders = self.orders.get(&used.key).into_iter().flatten();
        orders.filter_map(|order| {
            Some((order, Terms::of_version(&order.order().action, used.version)?))
        })
    }

    /// Asks the node that logged an unknown epoch for the key's orders up to that time.
    async fn fetch(&mut self, logs: &Logs, used: &Use, node: NodeIndex) {
        let Some(member) = logs.member(node).filter(|member| logs.covers(member, used.at)) else {
            return;
        };
        // A node that withholds the order must not cost one call for each of its uses.
        if !self.asked.insert((node, used.key.clone(), used.at.0 / Millis::DAY)) {
            return;
        }
        // The rest of this day, and another for the clocks of operators.
        let until = Some(used.at.plus(2 * Millis::DAY));
        let Ok(orders) = page::orders(&logs.client, member, &used.key, until).await else { return };
        let known = self.orders.entry(used.key.clone()).or_default();
        for order in orders.iter().filter_map(|o| VerifiedOrder::verify(&logs.cluster, o).ok()) {
            let is_new = known.iter().all(|other| other.hash() != order.hash());
            // `terms` compares only versions, so another key's order could supply a lower `t`.
            if is_new && order.order().action.key() == Some(&used.key) {
                known.push(order);
            }
        }
    }
}

fn is_quorum(committee: &Committee, counts: impl Fn(&Member) -> bool) -> bool {
    committee.members().iter().filter(|member| counts(member)).count()
        >= committee.threshold().as_usize()
}

/// The most keys whose orders stay in memory. Beyond that they are fetched again.
const MAX_KEYS: usize = 50_000;
