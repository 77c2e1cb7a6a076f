//! Carries log checkpoints between the nodes, which cosign them.
//!
//! A *sweep* shows every log to every node. A *release* shows one log to as few nodes as its
//! waiting answers need. Nodes verify everything, so a carrier can only delay.

mod outside;
mod tasks;

pub(crate) use outside::read_witnesses;
pub(crate) use tasks::spawn_tasks;

use crate::{
    metrics::Metrics,
    nodes::Nodes,
    timing::{RELEASE_STEP_TIMEOUT, SWEEP_STEP_TIMEOUT},
};
use quorate_host::sync::lock;
use quorate_quorum::reads::Read;
use quorate_rpc::{
    Channel, Deadline, Fault, MAX_REQUEST_BYTES, array32, bounded,
    v1::{CosignRequest, OfferRequest, ReleaseRequest, cosigning_client::CosigningClient},
};
use quorate_types::{Format, NodeIndex, roster::MAX_NODES};
use quorate_witness::{
    CosignedHead, Evidence, NodeLog, Nonce, Observation, Offer, SignedHead, joint_nonce,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

/// A coordinator's connections and hints for cosigning.
#[derive(Debug)]
pub(crate) struct Carrier {
    nodes: Arc<Nodes>,
    metrics: Metrics,
    /// The unverified state of each witness, from its last response.
    witnesses: Mutex<BTreeMap<NodeIndex, WitnessState>>,
    /// The size that each node last reported of its own log.
    sizes: Mutex<BTreeMap<NodeIndex, u64>>,
    /// Verified evidence, which every witness should get.
    evidence: Mutex<BTreeMap<NodeIndex, Evidence>>,
    /// Two sweeps at once would make each other's links useless.
    sweeping: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct WitnessState {
    challenge: Nonce,
    heads: BTreeMap<NodeIndex, Option<SignedHead>>,
}

impl Carrier {
    pub(crate) fn new(nodes: Arc<Nodes>, metrics: Metrics) -> Self {
        Self {
            nodes,
            metrics,
            witnesses: Mutex::default(),
            sizes: Mutex::default(),
            evidence: Mutex::default(),
            sweeping: tokio::sync::Mutex::default(),
        }
    }

    fn challenges(&self, witnesses: &[NodeIndex]) -> Vec<Nonce> {
        let states = lock(&self.witnesses);
        witnesses.iter().filter_map(|witness| Some(states.get(witness)?.challenge)).collect()
    }

    /// Returns the checkpoint of a node's log that a witness has last cosigned.
    fn head(&self, witness: NodeIndex, node: NodeIndex) -> Option<SignedHead> {
        *lock(&self.witnesses).get(&witness)?.heads.get(&node)?
    }

    fn request(&self, witness: NodeIndex, offers: &[Offer], challenges: &[Nonce]) -> CosignRequest {
        let trimmed = offers.iter().filter(|offer| offer.node != witness).map(|offer| {
            // A witness needs only the link from the size that it has last cosigned.
            let size = self.head(witness, offer.node).map_or(0, |head| head.tree.size);
            offer.for_size(size).to_bytes()
        });
        CosignRequest {
            offers: trimmed.collect(),
            challenges: challenges.iter().map(|challenge| challenge.to_vec()).collect(),
            evidence: lock(&self.evidence).values().map(Format::to_bytes).collect(),
        }
    }

    /// Shows every reachable node's log to all others. Returns whether they cosigned all offers
    /// against which there is no evidence.
    pub(crate) async fn sweep(self: &Arc<Self>) -> bool {
        let _turn = self.sweeping.lock().await;
        let cluster = self.nodes.cluster();
        // Evidence is about an identity, so it does not count against a node's replacement.
        lock(&self.evidence).retain(|node, evidence| {
            NodeLog::find(&cluster, *node).is_some_and(|log| evidence.convicts(&log))
        });
        // An empty request fetches each witness's challenge and checkpoints.
        let nodes = self.show_all(&self.nodes.all(), &[], &[]).await;
        let challenges = self.challenges(&nodes);
        // One nonce over all challenges lets a single offer be fresh for every witness.
        let nonce = joint_nonce(&challenges);
        let deadline = Deadline::after(SWEEP_STEP_TIMEOUT);
        let offer = |node, _| Arc::clone(self).offer_to_peers(node, nonce, deadline);
        let offers = self.nodes.cosigning.read(Read::Upkeep, &nodes, deadline, offer).await.answers;
        let offers: Vec<Offer> = offers.into_iter().map(|(_, offer)| offer).collect();
        let convicted = lock(&self.evidence).len();
        // Each witness gets all offers in one call, which costs it one flush at most.
        let witnesses = self.show_all(&nodes, &offers, &challenges).await;
        if lock(&self.evidence).len() > convicted {
            // Spread the new evidence: a witness that had seen less of the log has noticed nothing.
            self.show_all(&witnesses, &[], &[]).await;
        }
        let is_convicted = |node| lock(&self.evidence).contains_key(&node);
        offers.iter().filter(|offer| !is_convicted(offer.node)).all(|offer| {
            witnesses.iter().filter(|witness| **witness != offer.node).all(|witness| {
                let head = self.head(*witness, offer.node);
                // A larger size counts too, since another carrier may have brought a later
                // checkpoint.
                head.is_some_and(|head| head.tree.size >= offer.head.tree.size)
            })
        })
    }

    /// Shows offers to witnesses, and returns those that have answered.
    async fn show_all(
        self: &Arc<Self>,
        witnesses: &[NodeIndex],
        offers: &[Offer],
        challenges: &[Nonce],
    ) -> Vec<NodeIndex> {
        let deadline = Deadline::after(SWEEP_STEP_TIMEOUT);
        let show = |witness, _| {
            Arc::clone(self).show(witness, self.request(witness, offers, challenges), deadline)
        };
        let outcome = self.nodes.cosigning.read(Read::Upkeep, witnesses, deadline, show).await;
        outcome.answers.into_iter().map(|(witness, _)| witness).collect()
    }

    /// Brings a node up to `wanted` cosignatures of its newest checkpoint, and returns their number.
    async fn release(self: &Arc<Self>, node: NodeIndex, wanted: usize) -> Result<usize, Fault> {
        let log = self.log_of(node)?;
        let peers: Vec<NodeIndex> =
            self.nodes.all().into_iter().filter(|peer| *peer != node).collect();
        // Releases are fresh too, because under load they overtake every sweep.
        let challenges = self.challenges(&peers);
        let deadline = Deadline::after(RELEASE_STEP_TIMEOUT);
        let offer =
            Arc::clone(self).offer_to_peers(node, joint_nonce(&challenges), deadline).await?;
        let head = offer.head;
        let cosign = |witness, _| {
            let request = self.request(witness, std::slice::from_ref(&offer), &challenges);
            let shown = Arc::clone(self).show(witness, request, deadline);
            let cluster = self.nodes.cluster();
            async move {
                let cosigned = shown.await?.pop().and_then(|observation| observation.cosigned);
                // Without this check a fast liar would always take an honest witness's place.
                (cosigned.map(|(_, cosignature)| cosignature))
                    .filter(|c| c.witness == witness && c.counts(&cluster, &log, &head))
                    .ok_or_else(|| Fault::denied("the witness has not cosigned"))
            }
        };
        let answers = self.nodes.cosigning.ask(&peers, wanted, deadline, cosign).await.answers;
        let count = answers.len();
        // Even too few are delivered, since other waiting answers may need fewer.
        let cosigned = CosignedHead::new(head, answers.into_iter().map(|(_, c)| c).collect());
        let request = ReleaseRequest { cosigned: cosigned.to_bytes() };
        self.cosigning(node)?
            .release(Deadline::after(RELEASE_STEP_TIMEOUT).request(request)?)
            .await?;
        Ok(count)
    }

    /// Fetches one offer with a link for every witness, so that all see the same checkpoint.
    async fn offer_to_peers(
        self: Arc<Self>,
        node: NodeIndex,
        nonce: Nonce,
        deadline: Deadline,
    ) -> Result<Offer, Fault> {
        let log = self.log_of(node)?;
        let known: Vec<SignedHead> =
            self.nodes.all().into_iter().filter_map(|witness| self.head(witness, node)).collect();
        let sizes: BTreeSet<u64> = known.iter().map(|head| head.tree.size).collect();
        let offer = self.offer(&log, nonce, sizes.into_iter().collect(), deadline).await?;
        // A witness's claim of a longer log counts only with the node's own signature.
        let is_ahead =
            |head: &&SignedHead| head.tree.size > offer.head.tree.size && head.is_signed(&log);
        if let Some(ahead) = known.iter().find(is_ahead) {
            // A short offer alone could be an old one. This nonce proves that it is the later.
            let later =
                self.offer(&log, ahead.later_nonce(), vec![ahead.tree.size], deadline).await?;
            self.keep_evidence(Evidence::find(ahead, &later));
        }
        Ok(offer)
    }

    async fn offer(
        &self,
        log: &NodeLog,
        nonce: Nonce,
        sizes: Vec<u64>,
        deadline: Deadline,
    ) -> Result<Offer, Fault> {
        let request = deadline.request(OfferRequest { node: 0, nonce: nonce.to_vec(), sizes })?;
        let response = self.cosigning(log.node)?.offer(request).await?;
        let offer = Offer::from_bytes(&response.get_ref().offer).ok();
        (offer.filter(|offer| offer.nonce == nonce && offer.is_signed(log)))
            .ok_or_else(|| Fault::unavailable("the node's offer does not verify"))
    }

    /// Sends a request to a witness, and remembers its response.
    async fn show(
        self: Arc<Self>,
        witness: NodeIndex,
        request: CosignRequest,
        deadline: Deadline,
    ) -> Result<Vec<Observation>, Fault> {
        let response =
            self.cosigning(witness)?.cosign(deadline.request(request)?).await?.into_inner();
        // Only nodes of the roster are kept, so a witness cannot fill this coordinator's memory.
        let observations: Vec<Observation> = (response.observations.iter().take(MAX_NODES))
            .filter_map(|bytes| Observation::from_bytes(bytes).ok())
            .filter(|observation| self.log_of(observation.node).is_ok())
            .collect();
        self.keep_evidence(observations.iter().filter_map(|o| o.evidence.clone()));
        let mut states = lock(&self.witnesses);
        let state = states.entry(witness).or_default();
        state.challenge = array32("challenge", &response.challenge)?;
        state.heads.extend(observations.iter().map(|o| (o.node, o.head())));
        Ok(observations)
    }

    pub(crate) fn keep_evidence(&self, found: impl IntoIterator<Item = Evidence>) {
        for evidence in found {
            let node = evidence.node();
            let is_new = !lock(&self.evidence).contains_key(&node);
            // Evidence is verified, so that no witness can frame a peer.
            if is_new && self.log_of(node).is_ok_and(|log| evidence.convicts(&log)) {
                tracing::warn!(%node, "alarm: the node {evidence}");
                lock(&self.evidence).insert(node, evidence);
            }
        }
    }

    fn log_of(&self, node: NodeIndex) -> Result<NodeLog, Fault> {
        NodeLog::find(&self.nodes.cluster(), node).ok_or_else(unknown_node)
    }

    pub(crate) fn cosigning(&self, node: NodeIndex) -> Result<CosigningClient<Channel>, Fault> {
        let channel = self.nodes.cosigning.channel(node).ok_or_else(unknown_node)?;
        Ok(bounded!(CosigningClient::new(channel), MAX_REQUEST_BYTES))
    }
}

fn unknown_node() -> Fault {
    Fault::invalid("the roster has no node with this index")
}
