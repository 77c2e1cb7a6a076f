//! Carries the calls about the board to nodes, and reads a section from all of them.

use crate::{Pool, repeat::if_unprocessed};
use futures_util::{FutureExt, StreamExt, future::join_all, stream::FuturesUnordered};
use quorate_board::{
    Held, Sheet, VerifiedPosting,
    call::{Call, Entry, Listing, MAX_FETCHED, Query, Reply},
};
use quorate_rpc::{
    Channel, Deadline, Fault, FaultKind, MAX_CEREMONY_BYTES, bounded,
    v1::{BoardRequest, board_client::BoardClient},
};
use quorate_types::{Attested, Cluster, Format, Hash, Millis, NodeIndex};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The most concurrent calls for the postings of one node.
const FETCHES_AT_ONCE: usize = 8;

/// Makes a call at a node, or through a coordinator. Returns the reply's bytes.
///
/// # Errors
/// The fault of the party or of the connection.
pub async fn call(
    channel: Channel,
    request: BoardRequest,
    deadline: Deadline,
) -> Result<Vec<u8>, Fault> {
    let mut party = bounded!(BoardClient::new(channel), MAX_CEREMONY_BYTES);
    let response =
        tokio::time::timeout_at(deadline.instant(), party.call(deadline.request(request)?));
    let response = response.await.map_err(|_| Fault::unavailable("no answer in time"))?;
    Ok(response?.into_inner().reply)
}

/// Parses a node's reply.
///
/// # Errors
/// Fails for bytes that are no reply.
pub fn parse(reply: &[u8]) -> Result<Reply, Fault> {
    Reply::from_bytes(reply).map_err(|e| Fault::unavailable(format!("its reply is invalid: {e}")))
}

/// Returns the listing in a reply, if that node has signed it for this query.
///
/// # Errors
/// Fails for any other reply.
pub fn listing(
    cluster: &Cluster,
    node: NodeIndex,
    query: &Query,
    reply: Reply,
) -> Result<Attested<Listing>, Fault> {
    listing_for(cluster, node, &query.to_bytes(), reply)
}

fn listing_for(
    cluster: &Cluster,
    node: NodeIndex,
    question: &[u8],
    reply: Reply,
) -> Result<Attested<Listing>, Fault> {
    match reply {
        Reply::Listing(listing)
            if listing.node == node
                && listing.answers(question, cluster.fingerprint(), cluster.roster()) =>
        {
            Ok(listing)
        }
        _ => Err(Fault::unavailable("its reply is not signed by it")),
    }
}

impl Pool {
    /// Sends a canonical call about the board to one node, and returns the reply's bytes.
    ///
    /// # Errors
    /// The node's fault; `Unimplemented` if it runs an earlier release.
    #[doc(hidden)]
    pub async fn call_board(
        &self,
        node: NodeIndex,
        bytes: Vec<u8>,
        deadline: Deadline,
    ) -> Result<Vec<u8>, Fault> {
        let unknown = || Fault::invalid(format!("the roster here has no node {node}"));
        let channel = self.channel(node).ok_or_else(unknown)?;
        let request = BoardRequest { node: 0, call: bytes };
        let call = if_unprocessed(move || call(channel.clone(), request.clone(), deadline));
        self.unless_silent(node, deadline, call).await
    }
}

/// What the nodes have signed about one section, over a fresh nonce.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Reading {
    /// The listing of each node that answered.
    pub by: BTreeMap<NodeIndex, Attested<Listing>>,
    /// The other nodes, each with an unsigned reason.
    pub silent: BTreeMap<NodeIndex, Fault>,
    /// The listed postings, each with the signatures of all its copies.
    pub postings: BTreeMap<Hash, Arc<VerifiedPosting>>,
    /// The listed postings of which nobody supplied a valid copy.
    pub withheld: BTreeSet<Hash>,
    /// The hashes of the copies that went into `postings`.
    copies: BTreeSet<Hash>,
}

impl Reading {
    /// Asks every node of the roster. `last` is a reading under the same roster, whose postings need
    /// not be fetched again.
    pub async fn read<F>(
        cluster: &Cluster,
        query: &Query,
        last: &Self,
        ask: impl Fn(NodeIndex, Call) -> F,
    ) -> Self
    where
        F: Future<Output = Result<Reply, Fault>>,
    {
        Self::gather(cluster, query, &query.to_bytes(), last, ask).await
    }

    /// Like [`Self::read`], for the postings that have left the board. Not a stable interface.
    #[doc(hidden)]
    pub async fn read_ended<F>(
        cluster: &Cluster,
        query: &Query,
        last: &Self,
        ask: impl Fn(NodeIndex, Call) -> F,
    ) -> Self
    where
        F: Future<Output = Result<Reply, Fault>>,
    {
        let list = Call::ListEnded(query.clone());
        let ask = |node, call| match call {
            Call::Fetch(query, hashes) => ask(node, Call::FetchEnded(query, hashes)),
            _ => ask(node, list.clone()),
        };
        Self::gather(cluster, query, &list.to_bytes(), last, ask).await
    }

    async fn gather<F>(
        cluster: &Cluster,
        query: &Query,
        question: &[u8],
        last: &Self,
        ask: impl Fn(NodeIndex, Call) -> F,
    ) -> Self
    where
        F: Future<Output = Result<Reply, Fault>>,
    {
        let mut replies = FuturesUnordered::new();
        for node in cluster.roster().nodes.iter().map(|node| node.index) {
            replies.push(ask(node, Call::List(query.clone())).map(move |reply| (node, reply)));
        }
        let mut reading = Self::default();
        // In the sequence of the answers, so that the nearest node is asked for the postings.
        let mut listed: Vec<(NodeIndex, Vec<Entry>)> = Vec::new();
        while let Some((node, reply)) = replies.next().await {
            match reply.and_then(|reply| listing_for(cluster, node, question, reply)) {
                Ok(listing) => {
                    listed.push((node, listing.body.entries.clone()));
                    reading.by.insert(node, listing);
                }
                Err(fault) => drop(reading.silent.insert(node, fault)),
            }
        }
        for entry in listed.iter().flat_map(|(_, entries)| entries) {
            if let Some(known) = last.postings.get(&entry.hash) {
                reading.postings.insert(entry.hash, Arc::clone(known));
                reading.copies.extend(last.copies.get(&entry.copy));
            }
        }
        for (node, entries) in &listed {
            let lacking = entries.iter().filter(|entry| !reading.copies.contains(&entry.copy));
            let lacking: Vec<Hash> = lacking.map(|entry| entry.hash).collect();
            let mut chunks = lacking.chunks(MAX_FETCHED);
            // A node that lists what it cannot show costs one call, or later one round of calls.
            for at_once in std::iter::once(1).chain(std::iter::repeat(FETCHES_AT_ONCE)) {
                let round = Vec::from_iter(chunks.by_ref().take(at_once));
                let fetch =
                    |hashes: &&[Hash]| ask(*node, Call::Fetch(query.clone(), hashes.to_vec()));
                let replies = join_all(Vec::from_iter(round.iter().map(fetch))).await;
                let taken = round.iter().zip(replies);
                let taken =
                    taken.map(|(hashes, reply)| reading.take(cluster, query, hashes, reply));
                if taken.filter(|has_taken| *has_taken).count() < at_once {
                    break;
                }
            }
        }
        let hashes = listed.iter().flat_map(|(_, entries)| entries).map(|entry| entry.hash);
        reading.withheld = hashes.filter(|hash| !reading.postings.contains_key(hash)).collect();
        reading
    }

    /// Adds the announcements that have left the board, and of which nodes still state a stage. Their
    /// signers may have left too. Not a stable interface.
    #[doc(hidden)]
    pub async fn add_lapsed<F>(
        &mut self,
        cluster: &Cluster,
        query: &Query,
        ask: impl Fn(NodeIndex, Call) -> F,
    ) where
        F: Future<Output = Result<Reply, Fault>>,
    {
        let stated: Vec<_> = crate::cooling::stages(self).collect();
        for (node, stages) in &stated {
            // No signature of today's operators vouches for these, so one node's word is too little.
            let is_seconded = |hash: &Hash| {
                stated.iter().any(|(other, stages)| other != node && stages.0.contains_key(hash))
            };
            let mut lacking: Vec<Hash> = stages.0.keys().copied().collect();
            lacking.retain(|hash| !self.postings.contains_key(hash) && is_seconded(hash));
            for hashes in lacking.chunks(MAX_FETCHED) {
                let reply = ask(*node, Call::Fetch(query.clone(), hashes.to_vec())).await;
                let Ok(Reply::Postings(copies)) = reply else { break };
                let asked = copies.iter().filter(|copy| hashes.contains(&copy.hash()));
                let valid = asked.filter_map(|copy| VerifiedPosting::verify(cluster, copy).ok());
                let valid = valid.filter(|posting| posting.notice().section() == query.section);
                let before = self.postings.len();
                self.postings.extend(valid.map(|posting| (posting.hash(), Arc::new(posting))));
                if self.postings.len() == before {
                    break;
                }
            }
        }
    }

    /// Adds fetched copies. Returns whether any was valid.
    fn take(
        &mut self,
        cluster: &Cluster,
        query: &Query,
        asked: &[Hash],
        reply: Result<Reply, Fault>,
    ) -> bool {
        let Ok(Reply::Postings(copies)) = reply else { return false };
        let mut has_taken = false;
        for copy in copies.iter().filter(|copy| asked.contains(&copy.hash())) {
            let Ok(new) = VerifiedPosting::verify(cluster, copy) else { continue };
            if new.notice().section() != query.section || new.signers().is_empty() {
                continue;
            }
            has_taken = true;
            self.copies.insert(copy.copy_hash());
            let merged = match self.postings.get(&new.hash()) {
                Some(known) => known.merged(cluster, &new),
                None => Some(new),
            };
            self.postings.extend(merged.map(|posting| (posting.hash(), Arc::new(posting))));
        }
        has_taken
    }

    /// Returns the nodes that list a posting, with what they say of it.
    pub fn holders(&self, hash: Hash) -> impl Iterator<Item = (NodeIndex, &Entry)> {
        self.by.iter().filter_map(move |(node, l)| Some((*node, l.body.entry(&hash)?)))
    }

    /// Returns the section as one node holds it, but with the signatures of all copies.
    #[must_use]
    pub fn sheet_of(&self, node: NodeIndex) -> Sheet {
        let entries = self.by.get(&node).into_iter().flat_map(|listing| &listing.body.entries);
        let held = entries.filter_map(|entry| {
            let posting = Arc::clone(self.postings.get(&entry.hash)?);
            Some((entry.hash, Held { posting, arrived: entry.arrived, confirmed: entry.confirmed }))
        });
        Sheet(held.collect())
    }

    /// Returns the section as the nodes hold it together, with the medians of their times. A posting
    /// counts as confirmed if a node says so and today's quorum has signed, or if most nodes say so.
    #[must_use]
    pub fn sheet(&self) -> Sheet {
        let held = self.postings.iter().map(|(hash, posting)| {
            let arrived = median(self.holders(*hash).map(|(_, entry)| entry.arrived).collect());
            let times: Vec<_> = self.holders(*hash).filter_map(|(_, e)| e.confirmed).collect();
            let is_believed = posting.has_quorum() || 2 * times.len() > self.by.len();
            let confirmed = median(times).filter(|_| is_believed);
            let arrived = arrived.unwrap_or_default();
            (*hash, Held { posting: Arc::clone(posting), arrived, confirmed })
        });
        Sheet(held.collect())
    }

    /// Returns the nodes that gave no list, or whose postings did not all arrive. The connection can
    /// break between the two.
    #[must_use]
    pub fn unheard(&self) -> BTreeSet<NodeIndex> {
        let cut_off = self.withheld.iter().flat_map(|hash| self.holders(*hash));
        cut_off.map(|(node, _)| node).chain(self.silent.keys().copied()).collect()
    }

    /// Refuses a reading from which the absence of a posting cannot be concluded.
    ///
    /// # Errors
    /// `Unavailable` if most nodes are [unheard](Self::unheard).
    pub fn require_half(&self) -> Result<(), Fault> {
        if 2 * self.unheard().len() > self.by.len() + self.silent.len() && !self.is_unknown() {
            return Err(Fault::unavailable("too few nodes show all their records; try again"));
        }
        Ok(())
    }

    /// Returns whether no node answered because they, or the coordinators, know no board.
    #[must_use]
    pub fn is_unknown(&self) -> bool {
        self.by.is_empty() && self.silent.values().any(|f| f.kind == FaultKind::Unimplemented)
    }
}

fn median(mut times: Vec<Millis>) -> Option<Millis> {
    times.sort_unstable();
    times.get(times.len() / 2).copied()
}
