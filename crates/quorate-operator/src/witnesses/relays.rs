//! The calls for offers and testimonies. Each tries the coordinators in turn, until one relays a
//! statement that the node has signed over the caller's nonce.

use crate::{operator::Operator, timing::SWEEP_TIMEOUT};
use quorate_quorum::Pool;
use quorate_rpc::{
    Channel, Deadline, Fault, FaultKind, MAX_REQUEST_BYTES, bounded,
    v1::{
        OfferRequest, SweepRequest, TestifyRequest, cosigning_client::CosigningClient,
        witnesses_client::WitnessesClient,
    },
};
use quorate_sdk::{CoordinatorTransport, Error, internal::PROBE_TIMEOUT};
use quorate_types::{Cluster, Format};
use quorate_witness::{Evidence, NodeLog, Nonce, Offer, SignedTestimony, Testimony};
use std::{sync::Arc, time::Duration};
use tokio::task::JoinSet;

/// An operator's ways to the nodes of one roster.
#[derive(Clone)]
pub(super) struct Relays {
    pub(super) cluster: Arc<Cluster>,
    coordinators: Vec<Arc<CoordinatorTransport>>,
    nodes: Arc<Pool>,
    timeout: Duration,
}

/// The reason why no valid statement of a node has arrived.
#[derive(Default)]
pub(super) struct Silence {
    pub(super) reason: String,
    pub(super) is_outdated: bool,
}

impl Relays {
    pub(super) async fn new(operator: &Operator, timeout: Duration) -> Result<Self, Error> {
        // The nodes can still be examined under the known roster.
        if let Err(error) = operator.client().inner().ask_roster_once().await {
            tracing::debug!(target: "quorate_client::evidence::witnesses::relays", %error, "cannot adopt a newer roster");
        }
        let cluster = operator.cluster();
        if !operator.reads_all() {
            return Err(Error::party(
                "the cluster",
                Fault::denied("witnesses are shown to operators"),
            ));
        }
        let nodes = Arc::new(Pool::from_roster(cluster.roster(), operator.identity())?);
        Ok(Self {
            cluster,
            coordinators: operator.reader.links().coordinators.clone(),
            nodes,
            timeout,
        })
    }

    /// Makes a call for all nodes at once, and returns the results in the roster's order.
    pub(super) async fn each<F>(
        &self,
        call: impl Fn(Self, NodeLog) -> F,
    ) -> Vec<(NodeLog, F::Output)>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let mut calls = JoinSet::new();
        for log in NodeLog::all(&self.cluster) {
            let result = call(self.clone(), log);
            calls.spawn(async move { (log, result.await) });
        }
        let mut results = calls.join_all().await;
        results.sort_by_key(|(log, _)| log.node);
        results
    }

    /// Fetches a witness's testimony, and keeps the observations that verify.
    pub(super) async fn testimony(
        self,
        witness: NodeLog,
        alarms_only: bool,
    ) -> Result<Testimony, Silence> {
        // The witness signs this nonce, so a relay cannot show a testimony from before an alarm.
        let nonce: Nonce = rand::random();
        let call = move |channel, deadline: Deadline| async move {
            let node = witness.node.get().into();
            let request = TestifyRequest { node, nonce: nonce.to_vec(), alarms_only };
            let response = relay(channel).testify(deadline.request(request)?).await?;
            let signed = SignedTestimony::from_bytes(&response.get_ref().testimony).ok();
            Ok(signed.and_then(|signed| signed.open(&witness, &nonce, alarms_only)))
        };
        let mut testimony = self.ask(self.timeout, call).await?;
        // A witness with another roster honestly reports on another identity.
        testimony.observations.retain(|seen| seen.is_valid(&self.cluster, witness.node));
        Ok(testimony)
    }

    /// Fetches an offer with valid links from all `sizes` that the log has reached.
    pub(super) async fn offer(
        self,
        log: NodeLog,
        nonce: Nonce,
        sizes: Vec<u64>,
    ) -> Result<Offer, Silence> {
        let request = &OfferRequest { node: log.node.get().into(), nonce: nonce.to_vec(), sizes };
        let call = move |channel, deadline: Deadline| async move {
            let response = relay(channel).offer(deadline.request(request.clone())?).await?;
            Ok(verified_offer(&response.get_ref().offer, &log, request))
        };
        self.ask(self.timeout, call).await
    }

    /// Returns whether the node makes a valid offer when no coordinator is in between.
    pub(super) async fn offers_directly(&self, log: &NodeLog, sizes: Vec<u64>) -> bool {
        let request = OfferRequest { node: 0, nonce: rand::random::<Nonce>().to_vec(), sizes };
        let Some(channel) = self.nodes.channel(log.node) else { return false };
        let mut node = bounded!(CosigningClient::new(channel), MAX_REQUEST_BYTES);
        let Ok(Ok(response)) =
            tokio::time::timeout(PROBE_TIMEOUT, node.offer(request.clone())).await
        else {
            return false;
        };
        verified_offer(&response.get_ref().offer, log, &request).is_some()
    }

    /// Asks a coordinator to carry checkpoints and evidence. Only testimonies show whether it did.
    pub(super) async fn sweep(&self, evidence: &[Evidence]) {
        let call = move |channel, deadline: Deadline| async move {
            let request =
                SweepRequest { evidence: evidence.iter().map(Format::to_bytes).collect() };
            Ok(Some(relay(channel).sweep(deadline.request(request)?).await?))
        };
        if let Err(Silence { reason, .. }) = self.ask(SWEEP_TIMEOUT, call).await {
            tracing::debug!(target: "quorate_client::evidence::witnesses::relays", reason, "no coordinator has carried the checkpoints");
        }
    }

    /// Returns the first result that verifies. `call` returns `None` for one that does not.
    async fn ask<T, F>(
        &self,
        timeout: Duration,
        call: impl Fn(Channel, Deadline) -> F,
    ) -> Result<T, Silence>
    where
        F: Future<Output = Result<Option<T>, Fault>>,
    {
        let mut reasons = Vec::new();
        let mut is_outdated = false;
        for coordinator in &self.coordinators {
            let deadline = Deadline::after(timeout);
            // Only constant words are reported, since a hostile party writes a fault's message.
            let reason =
                match coordinator.line().call(deadline, |channel| call(channel, deadline)).await {
                    Ok(Some(result)) => return Ok(result),
                    Ok(None) => "a statement that does not verify",
                    Err(fault) if fault.kind == FaultKind::Unimplemented => {
                        is_outdated = true;
                        "an older release"
                    }
                    Err(fault) => fault.kind.as_str(),
                };
            reasons.push(format!("through {}: {reason}", coordinator.name()));
        }
        Err(Silence { reason: reasons.join("; "), is_outdated })
    }
}

fn verified_offer(bytes: &[u8], log: &NodeLog, request: &OfferRequest) -> Option<Offer> {
    let offer = Offer::from_bytes(bytes).ok()?;
    // A log cannot link from a size that it lacks. The caller treats that as a rewind.
    let is_linked = |size: &u64| *size > offer.head.tree.size || offer.tree_at(*size).is_some();
    (request.nonce == offer.nonce && offer.is_signed(log) && request.sizes.iter().all(is_linked))
        .then_some(offer)
}

fn relay(channel: Channel) -> WitnessesClient<Channel> {
    bounded!(WitnessesClient::new(channel), MAX_REQUEST_BYTES)
}
