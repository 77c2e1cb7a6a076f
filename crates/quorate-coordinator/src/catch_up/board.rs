//! Brings each node the postings and signatures that its peers hold (`docs/protocol/board.md`).

mod vetoes;

use super::CatchUp;
use crate::{nodes::Nodes, timing};
use futures_util::future::join_all;
use quorate_board::{
    Notice, Section, VerifiedPosting,
    call::{Call, Query, Reply},
    cooling::{Stage, Veto, can_give, replaced_vetoes},
    lasting::SECTIONS,
    vetoed::Vetoed,
};
use quorate_host::sync::lock;
use quorate_quorum::{
    board::{Reading, listing, parse},
    cooling::stages,
};
use quorate_rpc::{Deadline, Fault};
use quorate_types::{Attested, Cluster, Format, Hash, NodeIndex};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};

/// The most announced moves that a returning node gets before it serves. The others follow.
const MOVES_BEFORE_SERVING: usize = 128;

/// The last readings of the board, and the means to make the nodes' boards equal.
#[derive(Debug)]
pub(crate) struct Spreader {
    nodes: Arc<Nodes>,
    last: Mutex<BTreeMap<Section, Last>>,
    vetoed: Mutex<BTreeMap<NodeIndex, Attested<Vetoed>>>,
    /// The roster under which each node has answered [`Call::ExtendPolicy`].
    extended: Mutex<BTreeMap<NodeIndex, Hash>>,
    posted: Notify,
}

#[derive(Debug)]
struct Last {
    /// The roster under which the postings were verified.
    roster: Hash,
    /// The nodes' digests before the reading.
    digests: BTreeMap<NodeIndex, Hash>,
    at: Instant,
    reading: Arc<Reading>,
}

/// Keeps the boards equal, for as long as the coordinator runs.
pub(crate) async fn run(catch_up: Arc<CatchUp>, readers: Arc<crate::readers::Readers>) {
    let board = &catch_up.board;
    loop {
        let began = Instant::now();
        board.spread(&board.nodes.all(), Deadline::after(timing::ORDER_TIMEOUT)).await;
        if let Some(reading) = board.reading(Section::Cooling) {
            readers.name(&reading, began);
        }
        let _ = timeout(timing::BOARD_INTERVAL, board.posted.notified()).await;
        // The author is still calling the other nodes.
        sleep(timing::BOARD_LINGER).await;
    }
}

/// Returns the postings that every node should have, with the moves last. A move that waits nowhere
/// any more is left out, or nodes would get back what they have swept away.
fn worth_spreading(section: Section, reading: &Reading) -> Vec<&VerifiedPosting> {
    let stated = stages(reading).take_while(|_| section == Section::Waiting);
    let open = stated.flat_map(|(_, stages)| stages.0);
    let open = open.filter(|(_, stage)| matches!(stage, Stage::Waits(_) | Stage::Due));
    let open: BTreeSet<Hash> = open.map(|(hash, _)| hash).collect();
    let mut postings = Vec::from_iter(reading.postings.values().map(|posting| &**posting));
    postings.retain(|posting| !posting.is_move() || open.contains(&posting.hash()));
    if section == Section::Cooling {
        // A node that has never seen an ended veto would stop the orders that came after its end.
        let replaced = replaced_vetoes(&reading.sheet());
        postings.retain(|posting| {
            let vetoes_everything =
                matches!(posting.notice(), Notice::Veto(Veto { order: None, .. }));
            !(vetoes_everything && replaced.contains(&posting.hash()))
        });
    }
    // A posting can refer to an earlier one.
    postings.sort_by_key(|posting| (posting.is_move(), posting.posting().issued_at));
    postings
}

impl Spreader {
    pub(crate) fn new(nodes: Arc<Nodes>) -> Self {
        Self {
            nodes,
            last: Mutex::default(),
            vetoed: Mutex::default(),
            extended: Mutex::default(),
            posted: Notify::new(),
        }
    }

    /// Makes the next comparison come soon.
    pub(crate) fn note_posting(&self) {
        self.posted.notify_one();
    }

    /// Returns the newest reading of a section, which is some seconds old.
    pub(crate) fn reading(&self, section: Section) -> Option<Arc<Reading>> {
        lock(&self.last).get(&section).map(|last| Arc::clone(&last.reading))
    }

    /// Returns whether a node lacked a freeze or a rule at the last reading, or was not part of it.
    pub(super) fn may_lack_rules(&self, node: NodeIndex) -> bool {
        let (roster, all) = (self.nodes.cluster().roster_hash(), lock(&self.last));
        SECTIONS.iter().any(|section| {
            let Some(last) = all.get(section).filter(|last| last.roster == roster) else {
                return true;
            };
            let own = last.reading.by.get(&node);
            last.reading.postings.iter().any(|(hash, posting)| {
                let entry = own.and_then(|own| own.body.entry(hash));
                entry.is_none_or(|entry| entry.copy != posting.copy_hash())
            })
        })
    }

    /// Brings these nodes what they lack. Returns whether the time sufficed.
    pub(crate) async fn spread(&self, to: &[NodeIndex], deadline: Deadline) -> bool {
        let cluster = self.nodes.cluster();
        let nodes = self.nodes.all();
        let soon = deadline.within(timing::BOARD_DIGEST_TIMEOUT);
        let replies =
            join_all(nodes.iter().map(|node| self.call(*node, Call::Digests, soon))).await;
        let answered = nodes.into_iter().zip(replies).filter_map(|(node, reply)| match reply {
            Ok(Reply::Digests(digests)) => Some((node, digests)),
            _ => None,
        });
        let answered: BTreeMap<NodeIndex, Vec<Hash>> = answered.collect();
        let digests = |at: usize| -> BTreeMap<NodeIndex, Hash> {
            answered.iter().filter_map(|(node, all)| Some((*node, *all.get(at)?))).collect()
        };
        let vetoed = digests(Section::ALL.len());
        // Only nodes of release 0.1.1 lack that digest.
        let is_upgraded = vetoed.len() == answered.len();
        // Vetoes go before what they have ended.
        self.spread_vetoes(vetoed, to, deadline).await;
        // Announcements come last, since those of a drain can use up the time.
        let others = Section::ALL.into_iter().filter(|section| *section != Section::Waiting);
        for section in others.chain([Section::Waiting]) {
            if let Some(reading) =
                self.read(&cluster, section, digests(section as usize), to, deadline).await
            {
                let mut postings = worth_spreading(section, &reading);
                if to.len() == 1 {
                    let moves = postings.partition_point(|posting| !posting.is_move());
                    postings.truncate(moves + MOVES_BEFORE_SERVING);
                }
                let bring = |node| self.bring(&cluster, &reading, &postings, node, deadline);
                join_all(to.iter().copied().map(bring)).await;
            }
        }
        if is_upgraded && 2 * answered.len() > cluster.roster().nodes.len() {
            let roster = cluster.roster_hash();
            join_all(answered.keys().map(|node| self.extend_policy(*node, roster, deadline))).await;
        }
        Instant::now() < deadline.instant()
    }

    async fn extend_policy(&self, node: NodeIndex, roster: Hash, deadline: Deadline) {
        let is_done = lock(&self.extended).get(&node) == Some(&roster);
        let soon = deadline.within(timing::BOARD_DIGEST_TIMEOUT);
        if !is_done && self.call(node, Call::ExtendPolicy, soon).await.is_ok() {
            lock(&self.extended).insert(node, roster);
        }
    }

    /// Reads a section, unless nothing has changed and no node can gain from it.
    async fn read(
        &self,
        cluster: &Cluster,
        section: Section,
        digests: BTreeMap<NodeIndex, Hash>,
        to: &[NodeIndex],
        deadline: Deadline,
    ) -> Option<Arc<Reading>> {
        let roster = cluster.roster_hash();
        let are_equal = digests.values().collect::<BTreeSet<_>>().len() <= 1;
        let known = match lock(&self.last).get(&section).filter(|last| last.roster == roster) {
            // Nodes may refuse a posting for good. A returning node never waits for the retry.
            Some(last)
                if last.digests == digests
                    && (are_equal || (to.len() > 1 && last.at.elapsed() < timing::BOARD_RETRY)) =>
            {
                return None;
            }
            Some(last)
                if section == Section::Waiting
                    && to.len() > 1
                    && last.at.elapsed()
                        < timing::between_readings(last.reading.postings.len()) =>
            {
                return None;
            }
            Some(last) => Arc::clone(&last.reading),
            None => Arc::default(),
        };
        let nonce = Query::marked_nonce(rand::random());
        let query = Query { nonce, section, only: None, viewer: None };
        let asked = &digests;
        let ask = |node, call| async move {
            if !asked.contains_key(&node) {
                return Err(Fault::unavailable("it sent no digests"));
            }
            self.call(node, call, deadline.within(timing::BOARD_READ_TIMEOUT)).await
        };
        let reading = Arc::new(Reading::read(cluster, &query, &known, ask).await);
        // A spreading to one node leaves the others to the next round.
        // So does a reading of announcements that has run out of time, since due orders follow from it.
        let is_cut_short = section == Section::Waiting
            && reading.unheard().iter().any(|node| digests.contains_key(node));
        let digests =
            if (to.len() > 1 || are_equal) && !is_cut_short { digests } else { BTreeMap::new() };
        let last = Last { roster, digests, at: Instant::now(), reading: Arc::clone(&reading) };
        lock(&self.last).insert(section, last);
        Some(reading)
    }

    async fn bring(
        &self,
        cluster: &Cluster,
        reading: &Reading,
        postings: &[&VerifiedPosting],
        node: NodeIndex,
        until: Deadline,
    ) {
        let Some(own) = reading.by.get(&node) else { return };
        let mut giving = Vec::new();
        for posting in postings {
            let entry = own.body.entry(&posting.hash());
            let confirmers = reading.holders(posting.hash()).filter(|(_, e)| e.confirmed.is_some());
            let mut confirmers: Vec<NodeIndex> = confirmers.map(|(peer, _)| peer).collect();
            if confirmers.contains(&node) {
                confirmers.clear();
            }
            if entry.is_some_and(|entry| entry.copy == posting.copy_hash()) && confirmers.is_empty()
            {
                continue;
            }
            match self.post(cluster, node, posting, &confirmers, until).await {
                Ok(_) if can_give(posting.notice()) && !confirmers.is_empty() => {
                    giving.push(posting.hash())
                }
                Ok(_) => {}
                Err(fault) if fault.kind.is_decision() => {
                    let posting = posting.hash().short();
                    tracing::debug!(%node, %posting, %fault, "a node refuses a posting");
                }
                Err(_) => return,
            }
        }
        // A node that comes late counts no wait of its own.
        self.nodes.vouch(node, &giving, until.within(timing::BOARD_DIGEST_TIMEOUT)).await;
    }

    /// Posts at one node, with the word of the peers that have confirmed the posting.
    async fn post(
        &self,
        cluster: &Cluster,
        node: NodeIndex,
        posting: &VerifiedPosting,
        confirmers: &[NodeIndex],
        deadline: Deadline,
    ) -> Result<Reply, Fault> {
        let (section, only) = (posting.notice().section(), Some(posting.hash()));
        let query = &Query { nonce: rand::random(), section, only, viewer: None };
        let soon = deadline.within(timing::BOARD_DIGEST_TIMEOUT);
        let vouchers = confirmers.iter().map(|peer| async move {
            listing(cluster, *peer, query, self.call(*peer, Call::List(query.clone()), soon).await?)
        });
        let vouchers = join_all(vouchers).await.into_iter().flatten().collect();
        self.call(node, Call::Post(query.clone(), posting.signed().clone(), vouchers), deadline)
            .await
    }

    async fn call(&self, node: NodeIndex, call: Call, deadline: Deadline) -> Result<Reply, Fault> {
        parse(&self.nodes.pool.call_board(node, call.to_bytes(), deadline).await?)
    }
}
