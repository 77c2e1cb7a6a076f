//! Carries the calls about backups and recoveries to nodes, and reads the nodes' papers.

use crate::{Pool, repeat::if_unprocessed};
use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use quorate_recovery::{Call, MAX_FETCHED, Paper, Papers, Register, Reply, VerifiedDecree};
use quorate_rpc::{
    Channel, Deadline, Fault, MAX_CEREMONY_BYTES, bounded,
    v1::{RecoveryRequest, recovery_client::RecoveryClient},
};
use quorate_types::{Attested, Cluster, Format, Hash, NodeIndex};
use std::collections::{BTreeMap, BTreeSet};

/// Makes a call at a node, or through a coordinator. Returns the reply's bytes.
///
/// # Errors
/// The fault of the party or of the connection.
pub async fn call(
    channel: Channel,
    request: RecoveryRequest,
    deadline: Deadline,
) -> Result<Vec<u8>, Fault> {
    let mut party = bounded!(RecoveryClient::new(channel), MAX_CEREMONY_BYTES);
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

impl Pool {
    /// Sends a canonical call to one node, and returns the reply's bytes.
    ///
    /// # Errors
    /// The node's fault; `Unimplemented` if it runs an earlier release.
    #[doc(hidden)]
    pub async fn call_node(
        &self,
        node: NodeIndex,
        bytes: Vec<u8>,
        deadline: Deadline,
    ) -> Result<Vec<u8>, Fault> {
        let unknown = || Fault::invalid(format!("the roster here has no node {node}"));
        let channel = self.channel(node).ok_or_else(unknown)?;
        let request = RecoveryRequest { node: 0, call: bytes };
        let call = if_unprocessed(move || call(channel.clone(), request.clone(), deadline));
        self.unless_silent(node, deadline, call).await
    }
}

/// What the nodes have signed about backups and recoveries, over a fresh nonce.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Registers {
    /// The nonce, with which the registers vouch in [`Call::Keep`].
    pub nonce: [u8; 32],
    /// Each node's signed register.
    pub by: BTreeMap<NodeIndex, Attested<Register>>,
    /// The nodes without one, each with the unsigned reason.
    pub silent: BTreeMap<NodeIndex, Fault>,
    /// The verified decrees that the newest operators have signed or most answering nodes list, with
    /// their notes.
    pub papers: Papers,
    /// The number of papers that most answering nodes list, and that none has delivered.
    pub withheld: usize,
}

impl Registers {
    /// Asks every node through `call`, and fetches the papers that `known` lacks.
    pub async fn read<F>(
        cluster: &Cluster,
        known: Papers,
        nonce: [u8; 32],
        call: impl Fn(NodeIndex, Call) -> F,
    ) -> Self
    where
        F: Future<Output = Result<Reply, Fault>>,
    {
        let (by, silent) = (BTreeMap::new(), BTreeMap::new());
        let mut read = Self { nonce, by, silent, papers: known, withheld: 0 };
        let mut replies = FuturesUnordered::new();
        for node in cluster.roster().nodes.iter().map(|node| node.index) {
            replies.push(call(node, Call::Read(nonce)).map(move |reply| (node, reply)));
        }
        let (question, mut nearest_first) = (Call::Read(nonce).to_bytes(), Vec::new());
        while let Some((node, reply)) = replies.next().await {
            match reply {
                Ok(Reply::Register(signed))
                    if signed.node == node
                        && signed.answers(&question, cluster.fingerprint(), cluster.roster()) =>
                {
                    read.by.insert(node, signed);
                    nearest_first.push(node);
                }
                Ok(_) => drop(read.silent.insert(node, Fault::unavailable("it has not signed"))),
                Err(fault) => drop(read.silent.insert(node, fault)),
            }
        }
        read.fetch(cluster, nearest_first, &call).await;
        read
    }

    /// Returns the nodes that list a paper.
    #[must_use]
    pub fn holders(&self, paper: &Hash) -> Vec<NodeIndex> {
        let holders = self.by.values().filter(|r| r.body.papers.binary_search(paper).is_ok());
        holders.map(|register| register.node).collect()
    }

    /// Returns the nodes that obey a backup order.
    #[must_use]
    pub fn obeying(&self, order: &Hash) -> Vec<NodeIndex> {
        self.by.values().filter(|r| r.body.obeys == Some(*order)).map(|r| r.node).collect()
    }

    async fn fetch<F>(
        &mut self,
        cluster: &Cluster,
        nodes: Vec<NodeIndex>,
        call: impl Fn(NodeIndex, Call) -> F,
    ) where
        F: Future<Output = Result<Reply, Fault>>,
    {
        let mut seen: BTreeSet<Hash> =
            self.papers.to_list().iter().map(|(hash, _)| *hash).collect();
        let mut notes = Vec::new();
        for node in nodes {
            let listed = self.by[&node].body.papers.iter();
            let lacking: Vec<Hash> = listed.filter(|hash| !seen.contains(hash)).copied().collect();
            for wanted in lacking.chunks(MAX_FETCHED) {
                let Ok(Reply::Papers(papers)) = call(node, Call::Fetch(wanted.to_vec())).await
                else {
                    break;
                };
                for paper in papers {
                    let Some(hash) = paper.hash().ok().filter(|h| wanted.contains(h)) else {
                        continue;
                    };
                    let is_settled = match paper {
                        Paper::Note(note) => {
                            notes.push(note);
                            true
                        }
                        // Another node's copy may have the signatures that this one lacks.
                        Paper::Decree(signed) => VerifiedDecree::verify(cluster, &signed)
                            .is_ok_and(|decree| self.believe(cluster, decree)),
                        _ => false,
                    };
                    seen.extend(is_settled.then_some(hash));
                }
            }
        }
        notes.into_iter().for_each(|note| drop(self.papers.add_note(note)));
        let listed: BTreeSet<&Hash> = self.by.values().flat_map(|r| &r.body.papers).collect();
        let is_withheld = |hash: &&Hash| !seen.contains(hash) && self.most_list(hash);
        self.withheld = listed.into_iter().filter(is_withheld).count();
    }

    fn believe(&mut self, cluster: &Cluster, decree: VerifiedDecree) -> bool {
        let is_believed =
            decree.is_signed_under(cluster.roster()) || self.most_list(&decree.hash());
        if is_believed {
            self.papers.add_decree(decree);
        }
        is_believed
    }

    fn most_list(&self, paper: &Hash) -> bool {
        2 * self.holders(paper).len() > self.by.len()
    }
}
