//! The periods in which a node served, and for which the reader has no trusted log of it.

use super::{LogCopies, rosters};
use quorate_crypto::PublicKey;
use quorate_types::{Cluster, Member, Millis, NodeIndex};
use std::{collections::BTreeSet, ops::Range};

/// A period that the logs of some nodes do not cover. Not a stable interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Uncovered {
    /// Its start.
    pub since: Millis,
    /// Its end; `None` if it lasts until now.
    pub until: Option<Millis>,
    /// The nodes whose logs are lacking.
    pub nodes: BTreeSet<NodeIndex>,
    /// Whether these are all nodes that served then.
    pub is_total: bool,
}

impl Uncovered {
    /// Returns whether a whole quorum may be among the nodes. No key has a threshold below two.
    #[must_use]
    pub fn may_hide_uses(&self) -> bool {
        self.nodes.len() >= 2
    }
}

/// The time of one identity, and the part of it that no log covers.
struct Service {
    node: NodeIndex,
    served: Range<Millis>,
    lacks: Range<Millis>,
}

impl LogCopies {
    /// Returns the uncovered parts of the selected period. `served_from` returns the time from which on
    /// a running node has shown an identity's log. An entry can be `delay` milliseconds later than its use.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn uncovered(
        &self,
        cluster: &Cluster,
        selected: (Option<Millis>, Option<Millis>),
        delay: u64,
        served_from: impl Fn(&Member) -> Option<Millis>,
    ) -> Vec<Uncovered> {
        let mut services = Vec::new();
        for node in cluster.roster().nodes.iter().chain(cluster.departed()) {
            let (index, identity) = (node.index, &node.identity);
            let mut own = rosters(cluster).skip_while(|r| r.node_by_identity(identity).is_none());
            let joined = own.next().map_or(Millis(0), |roster| roster.written_at);
            // A node serves until the roster without it is submitted. Only logs show when that was.
            let left = own.find(|r| r.node_by_identity(identity).is_none()).map_or(OPEN, |next| {
                let successor = next.node(index).and_then(|node| self.begin(&node.identity));
                let seen = self.last_seen.get(identity).copied();
                successor.max(self.end(identity)).max(seen).unwrap_or_default().max(next.written_at)
            });
            let served_from = served_from(&Member { index, identity: *identity });
            let trusted = self.trusted_until(identity);
            let begin = self.begin(identity).filter(|_| trusted.or(served_from).is_some());
            let begin = begin.unwrap_or(joined);
            // Whole seconds keep logs that end together from cutting a period into slivers.
            let covered =
                trusted.map(|at| Millis(at.0.saturating_sub(delay) / 1000 * 1000).max(begin));
            let lacks = covered.unwrap_or(begin)..served_from.unwrap_or(OPEN).min(left);
            services.push(Service { node: index, served: begin..left, lacks });
        }
        periods(&services, selected.0.unwrap_or_default()..selected.1.unwrap_or(OPEN))
    }

    /// Returns the time of an identity's first entry.
    fn begin(&self, identity: &PublicKey) -> Option<Millis> {
        let whole = self.intact(identity).filter(|copy| copy.source.entries.start == 0);
        whole.max_by_key(|copy| copy.trusted)?.time_of(0)
    }

    /// Returns the time just after the last entry that a copy has. More may have followed it.
    fn end(&self, identity: &PublicKey) -> Option<Millis> {
        let copies = self.intact(identity);
        copies.filter_map(|c| Some(c.time_of(c.source.entries.end.checked_sub(1)?)?.plus(1))).max()
    }
}

/// Cuts a period wherever the lacking logs change.
fn periods(services: &[Service], selected: Range<Millis>) -> Vec<Uncovered> {
    let ranges = services.iter().flat_map(|s| [&s.served, &s.lacks]).chain([&selected]);
    let mut cuts: BTreeSet<_> = ranges.flat_map(|range| [range.start, range.end]).collect();
    cuts.retain(|at| selected.start <= *at && *at <= selected.end);
    let mut periods: Vec<Uncovered> = Vec::new();
    for (&since, &until) in cuts.iter().zip(cuts.iter().skip(1)) {
        let lacking = services.iter().filter(|service| service.lacks.contains(&since));
        let nodes: BTreeSet<_> = lacking.map(|service| service.node).collect();
        let is_total =
            services.iter().all(|s| !s.served.contains(&since) || nodes.contains(&s.node));
        let until = Some(until).filter(|until| *until != OPEN);
        match periods.last_mut().filter(|last| last.until == Some(since)) {
            Some(last) if last.nodes == nodes && last.is_total == is_total => last.until = until,
            _ if nodes.is_empty() => {}
            Some(last) if last.is_total && is_total => {
                last.until = until;
                last.nodes.extend(nodes);
            }
            _ => periods.push(Uncovered { since, until, nodes, is_total }),
        }
    }
    periods
}

/// The end of a period that lasts.
const OPEN: Millis = Millis(u64::MAX);
