//! Reads a section of the board from every node, and posts at every node.

use crate::{
    client::Client,
    error::{Error, Missing, NodeRef},
    timing::{BOARD_DETOUR, BOARD_TIMEOUT},
};
use futures_util::{
    StreamExt,
    future::{Either, join_all},
    stream::FuturesUnordered,
};
use quorate_board::{
    Posting, Section, SignedPosting, VerifiedPosting,
    call::{Call, Entry, Query, Reply},
};
use quorate_quorum::{
    Pool,
    board::{Reading, listing, parse},
};
use quorate_rpc::{Deadline, Fault, FaultKind};
use quorate_types::{Cluster, Format, Hash, NodeIndex};
use std::collections::BTreeMap;

/// What the nodes have signed about a posting that was sent to them. Not a stable interface.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Posted {
    /// The posting, as it was sent.
    pub posting: VerifiedPosting,
    /// The nodes that hold it durably.
    pub holders: BTreeMap<NodeIndex, Entry>,
    /// The other nodes, each with an unsigned reason.
    pub missing: Vec<Missing>,
    /// Those of them that are said to have refused it, as earlier releases do with a kind that they lack.
    pub refused_by: Vec<NodeIndex>,
}

impl Posted {
    /// Returns the number of nodes at which a quorum's signatures have confirmed the posting.
    #[must_use]
    pub fn confirmations(&self) -> usize {
        self.holders.values().filter(|entry| entry.confirmed.is_some()).count()
    }

    /// Returns whether the posting seeks a quorum's signatures, and no node has them yet.
    #[must_use]
    pub fn lacks_signatures(&self) -> bool {
        self.posting.notice().seeks_quorum() && self.confirmations() == 0
    }

    /// Records a posting that no node is known to have refused. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn new(
        posting: VerifiedPosting,
        holders: BTreeMap<NodeIndex, Entry>,
        missing: Vec<Missing>,
    ) -> Self {
        Self { posting, holders, missing, refused_by: Vec::new() }
    }
}

impl Client {
    /// Reads what this identity may see of a section, or of one posting in it. The caller decides
    /// whether enough nodes have answered. Not a stable interface.
    ///
    /// # Errors
    /// Fails if no node answers, unless the cluster is too old to have a board.
    #[doc(hidden)]
    pub async fn read_board(&self, section: Section, only: Option<Hash>) -> Result<Reading, Error> {
        let query = self.board_query(section, only).await?;
        let ask = |node, call: Call| async move { self.call_board(node, &call).await };
        let reading = Reading::read(&self.cluster(), &query, &Reading::default(), ask).await;
        if reading.by.is_empty() && !reading.is_unknown() {
            return Err(failure(reading.silent.into_values()));
        }
        Ok(reading)
    }

    /// Sends a posting to every node, through all coordinators at once. Not a stable interface.
    ///
    /// # Errors
    /// Fails if the posting is invalid, or no node takes it.
    #[doc(hidden)]
    pub async fn post(&self, signed: &SignedPosting) -> Result<Posted, Error> {
        self.post_beside(signed, None).await
    }

    /// Posts, and also calls directly those nodes for which no coordinator answers soon.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub async fn post_beside(
        &self,
        signed: &SignedPosting,
        direct: Option<&Pool>,
    ) -> Result<Posted, Error> {
        let section = Posting::from_bytes(&signed.0.body)?.notice.section();
        let query = self.board_query(section, Some(signed.hash())).await?;
        let cluster = self.cluster();
        let posting = VerifiedPosting::verify(&cluster, signed).map_err(invalid)?;
        let call = Call::Post(query.clone(), posting.signed().clone(), Vec::new()).to_bytes();
        let nodes: Vec<_> = cluster.roster().nodes.iter().map(|node| node.index).collect();
        let posts = nodes.iter().map(|node| self.post_at(&cluster, *node, &query, &call, direct));
        let (mut holders, mut faults) = (BTreeMap::new(), Vec::new());
        for (node, result) in nodes.iter().zip(join_all(posts).await) {
            match result {
                Ok(entry) => drop(holders.insert(*node, entry)),
                Err(fault) => faults.push((*node, fault)),
            }
        }
        if holders.is_empty() {
            return Err(failure(faults.into_iter().map(|(_, fault)| fault)));
        }
        let refusals = faults.iter().filter(|(_, fault)| fault.kind.is_decision());
        let refused_by = refusals.map(|(node, _)| *node).collect();
        let missing = faults.into_iter().map(|(node, fault)| Missing {
            node: NodeRef::from_roster(cluster.roster(), node),
            reason: reason(&fault),
        });
        Ok(Posted { posting, holders, missing: missing.collect(), refused_by })
    }

    /// Returns the node's first signed entry that any route delivers.
    async fn post_at(
        &self,
        cluster: &Cluster,
        node: NodeIndex,
        query: &Query,
        call: &[u8],
        direct: Option<&Pool>,
    ) -> Result<Entry, Fault> {
        let deadline = Deadline::after(BOARD_TIMEOUT);
        let routes = self.0.routes.in_order();
        let relayed =
            routes.iter().map(|route| route.transport().board(node, call.to_vec(), deadline));
        let detour = direct.map(|pool| async move {
            tokio::time::sleep(BOARD_DETOUR).await;
            pool.call_board(node, call.to_vec(), deadline).await
        });
        let mut calls: FuturesUnordered<_> =
            relayed.map(Either::Left).chain(detour.map(Either::Right)).collect();
        let mut faults = Vec::new();
        while let Some(reply) = calls.next().await {
            let entry = reply.and_then(|reply| {
                let listing = listing(cluster, node, query, parse(&reply)?)?.body;
                let entry = query.only.and_then(|hash| listing.entry(&hash).copied());
                entry.ok_or_else(|| Fault::unavailable("it does not list the posting"))
            });
            match entry {
                Ok(entry) => return Ok(entry),
                Err(fault) => faults.push(fault),
            }
        }
        Err(weightiest(faults.into_iter()))
    }

    /// Not a stable interface.
    #[doc(hidden)]
    pub async fn board_query(&self, section: Section, only: Option<Hash>) -> Result<Query, Error> {
        // A coordinator that withholds the roster must not keep a freeze from the nodes.
        let _ = tokio::time::timeout(BOARD_TIMEOUT, self.0.ask_roster_once()).await;
        let nonce = Query::marked_nonce(rand::random());
        Ok(Query { nonce, section, only, viewer: self.0.viewer().await? })
    }

    /// Makes one call to one node, through each route in turn. The fault is unsigned.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub async fn call_board(&self, node: NodeIndex, call: &Call) -> Result<Reply, Fault> {
        let mut faults = Vec::new();
        for route in self.0.routes.in_order() {
            let deadline = Deadline::after(BOARD_TIMEOUT);
            match route.transport().board(node, call.to_bytes(), deadline).await {
                Ok(reply) => return parse(&reply),
                Err(fault) => faults.push(fault),
            }
        }
        Err(weightiest(faults.into_iter()))
    }
}

fn invalid(error: quorate_board::PostingError) -> Error {
    Error::Invalid(error.to_string())
}

/// Prefers a refusal to an outage, since it says more.
fn weightiest(faults: impl Iterator<Item = Fault>) -> Fault {
    let weight = |fault: &Fault| (fault.kind.is_decision(), fault.kind == FaultKind::Unimplemented);
    faults.max_by_key(weight).unwrap_or_else(|| Fault::unavailable("no coordinator is known"))
}

/// Returns the error of a call to the board that no node has answered.
pub fn failure(faults: impl Iterator<Item = Fault>) -> Error {
    let fault = weightiest(faults);
    Error::party("the cluster", Fault::new(fault.kind, reason(&fault)))
}

fn reason(fault: &Fault) -> String {
    match fault.kind {
        FaultKind::Unimplemented => "it runs a release without this feature; upgrade it".into(),
        _ => quorate_types::text::one_line(&fault.message),
    }
}
