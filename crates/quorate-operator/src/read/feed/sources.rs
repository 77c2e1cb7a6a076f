//! Reads where nodes keep the decisions that are no orders, and says what is missing.

use super::Gap;
use crate::{operator::Operator, read::Board, timing::COOLING_DETOUR};
use futures_util::future::join_all;
use quorate_board::{Section, call::Call, cooling::subject, ended::Ended};
use quorate_quorum::{
    Pool,
    board::{Reading, parse},
    recovery::Registers,
};
use quorate_rpc::{BoxFuture, Deadline, Fault, FaultKind};
use quorate_sdk::internal::BOARD_TIMEOUT;
use quorate_types::{Cluster, Format, Hash, Millis, NodeIndex};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::time::timeout;

/// The nodes' signed answers at one time. The default has none.
#[derive(Default)]
pub(super) struct Sources {
    pub(super) cluster: Option<Arc<Cluster>>,
    pub(super) now: Millis,
    pub(super) live: Board,
    pub(super) ended: Board,
    pub(super) registers: Option<Registers>,
    /// Whether nodes hold the orders whose announcements have ended, if they have answered.
    pub(super) applied: BTreeMap<Hash, bool>,
    /// Whether `ended` was read after `live`, and not taken from an earlier reading.
    pub(super) has_fresh_ended: bool,
}

impl Sources {
    /// Fetches only what `last` lacks. It lists the ended postings again on request, and if the board
    /// has changed.
    pub(super) fn read<'a>(
        operator: &'a Operator,
        last: &'a Self,
        with_ended: bool,
    ) -> BoxFuture<'a, Self> {
        Box::pin(async move {
            // The nodes' listings reveal a roster that this fails to fetch.
            let _ = timeout(BOARD_TIMEOUT, operator.client().refresh_roster()).await;
            let (cluster, blank) = (operator.cluster(), Self::default());
            let roster = last.cluster.as_ref().map(|cluster| cluster.roster_hash());
            let last = if roster == Some(cluster.roster_hash()) { last } else { &blank };
            let known = last.registers.as_ref().map(|r| r.papers.clone()).unwrap_or_default();
            let call = |node, call| async move {
                let reply = timeout(2 * BOARD_TIMEOUT, operator.call_node(node, &call)).await;
                reply.unwrap_or_else(|_| Err(Fault::unavailable("no answer in time")))
            };
            let (live, registers) = tokio::join!(
                read_board(operator, &last.live, false),
                Registers::read(&cluster, known, rand::random(), call)
            );
            let mut sources = Self {
                has_fresh_ended: with_ended
                    || last.ended.is_empty()
                    || hashes(&live) != hashes(&last.live),
                cluster: Some(cluster),
                now: operator.client().inner().now(),
                live,
                ended: last.ended.clone(),
                registers: Some(registers),
                applied: last.applied.clone(),
            };
            if sources.has_fresh_ended {
                sources.read_ended(operator).await;
            }
            sources
        })
    }

    async fn read_ended(&mut self, operator: &Operator) {
        self.ended = read_board(operator, &self.ended, true).await;
        let Some(waiting) = self.ended.get(&Section::Waiting) else { return };
        let orders: Vec<Hash> = waiting.postings.values().map(|posting| subject(posting)).collect();
        let holders = operator.acknowledgements(&orders).await.unwrap_or_default();
        self.applied = holders.into_iter().map(|(order, by)| (order, !by.is_empty())).collect();
    }

    /// Returns whether some node has answered each question, or is too old for it.
    pub(super) fn is_read(&self) -> bool {
        let is_old = |silent: &BTreeMap<NodeIndex, Fault>| silent.values().any(is_earlier_release);
        self.live.values().chain(self.ended.values()).all(|r| !r.by.is_empty() || is_old(&r.silent))
            && self.registers.iter().all(|r| !r.by.is_empty() || is_old(&r.silent))
    }

    /// Returns whether most nodes have answered, and nothing that they hold is kept from the reader.
    pub(super) fn is_mostly_read(&self) -> bool {
        self.live.values().all(|reading| reading.by.len() > reading.silent.len())
            && self.registers.iter().all(|read| read.by.len() > read.silent.len())
            && self.withheld().is_empty()
    }

    /// Returns what is unknown about the time from `since`.
    pub(super) fn gaps(&self, since: Option<Millis>) -> Vec<Gap> {
        let outages = Vec::from_iter(self.silent().into_iter().chain(self.withheld())).join(", ");
        let outage = Some(outages).filter(|reason| !reason.is_empty());
        let outage = outage.map(|reason| Gap {
            what: "whole list of waiting orders",
            reason,
            is_outage: true,
        });
        let lasting = self.lost_past(since).map(|reason| Gap {
            what: "whole history",
            reason,
            is_outage: false,
        });
        outage.into_iter().chain(lasting).collect()
    }

    fn silent(&self) -> BTreeSet<String> {
        let Some(registers) = &self.registers else { return BTreeSet::new() };
        let ended = self.ended.values().filter(|_| self.has_fresh_ended);
        // That a node is old is unsigned, so it excuses only a cluster that has no board at all.
        let live = self.live.values().filter(|r| !r.is_unknown()).flat_map(|r| &r.silent);
        let has_board = !self.live.values().all(Reading::is_unknown);
        let silent = ended.flat_map(|r| &r.silent).filter(|(_, fault)| !is_earlier_release(fault));
        let silent = silent.chain(live).chain(registers.silent.iter().filter(|_| has_board));
        let named = silent.map(|(node, _)| format!("node {node} does not answer"));
        if self.is_read() { named.collect() } else { ["no node answers".into()].into() }
    }

    fn withheld(&self) -> BTreeSet<String> {
        let (Some(cluster), Some(registers)) = (&self.cluster, &self.registers) else {
            return BTreeSet::new();
        };
        let mut found = BTreeSet::new();
        // A posting can end between its listing and its fetching.
        let ended = hashes(&self.ended);
        let withheld = self.live.values().chain(self.ended.values()).flat_map(|r| &r.withheld);
        let withheld = withheld.filter(|hash| !ended.contains(hash)).take(MAX_NAMED);
        found.extend(withheld.map(|hash| format!("{} is withheld", hash.short())));
        found.extend((registers.withheld > 0).then(|| "a backup order is withheld".into()));
        let chain = (1..=cluster.roster().version).filter_map(|at| Some(cluster.roster_at(at)?.1));
        let chain: BTreeSet<Hash> = chain.collect();
        let listings = self.live.values().flat_map(|reading| reading.by.values());
        let ahead = listings.filter(|listing| !chain.contains(&listing.body.roster));
        found.extend(ahead.map(|listing| format!("node {} has an unknown roster", listing.node)));
        found
    }

    /// Says why ended postings may be missing although every node answers.
    fn lost_past(&self, since: Option<Millis>) -> Option<String> {
        let cluster = self.cluster.as_ref()?;
        let is_old = |r: &Reading| r.by.is_empty() && r.silent.values().any(is_earlier_release);
        if self.ended.values().any(is_old) {
            return Some(format!("until they are upgraded, the servers show no {ENDED}"));
        }
        let lacks_until = |reading: &Reading| {
            let times = reading.by.values().map(|listing| {
                let stated = Ended::from_bytes(&listing.body.annex);
                stated.map_or(self.now, |s| s.lacks_until).max(joined(cluster, listing.node))
            });
            times.min()
        };
        let until = self.ended.values().filter_map(lacks_until).max()?;
        (until > since.unwrap_or_default())
            .then(|| format!("from before {until}, today's nodes may lack {ENDED}"))
    }
}

async fn read_board(operator: &Operator, last: &Board, is_ended: bool) -> Board {
    let sections: Vec<_> = Section::ALL.into_iter().filter(|s| s.is_logged()).collect();
    let mut readings = Vec::new();
    for section in &sections {
        readings.push(read_section(operator, *section, last.get(section), is_ended));
    }
    sections.into_iter().zip(join_all(readings).await).collect()
}

/// Reads a section, and calls directly the nodes that the coordinators keep silent.
pub(super) async fn read_section(
    operator: &Operator,
    section: Section,
    last: Option<&Reading>,
    is_ended: bool,
) -> Reading {
    let (client, blank) = (operator.client(), Reading::default());
    let Ok(query) = client.board_query(section, None).await else { return blank };
    let (cluster, last) = (&operator.cluster(), last.unwrap_or(&blank));
    let ask = |node, call: Call| async move {
        let fault = match client.call_board(node, &call).await {
            Ok(reply) => return Ok(reply),
            Err(fault) => fault,
        };
        let Ok(pool) = Pool::from_roster(cluster.roster(), operator.identity()) else {
            return Err(fault);
        };
        let direct = pool.call_board(node, call.to_bytes(), Deadline::after(COOLING_DETOUR)).await;
        parse(&direct.map_err(|_| fault)?)
    };
    match is_ended {
        true => Reading::read_ended(cluster, &query, last, ask).await,
        false => Reading::read(cluster, &query, last, ask).await,
    }
}

fn hashes(board: &Board) -> BTreeSet<Hash> {
    board.values().flat_map(|reading| reading.postings.keys().copied()).collect()
}

/// Returns the time of the roster that brought a node's identity; 0 for a founder.
fn joined(cluster: &Cluster, node: NodeIndex) -> Millis {
    let identity = cluster.roster().node(node).map(|node| node.identity);
    let mut rosters =
        (1..=cluster.roster().version).filter_map(|at| Some(cluster.roster_at(at)?.0));
    let first = rosters.find(|roster| roster.node(node).map(|node| node.identity) == identity);
    first.filter(|roster| roster.version > 1).map_or(Millis(0), |roster| roster.written_at)
}

/// An earlier release lacks the service, or cannot parse the call.
fn is_earlier_release(fault: &Fault) -> bool {
    matches!(fault.kind, FaultKind::Unimplemented | FaultKind::InvalidArgument)
}

const ENDED: &str = "freezes, vetoes, rules, mandates and waits that have ended";
/// The most withheld postings that a gap names.
const MAX_NAMED: usize = 8;
