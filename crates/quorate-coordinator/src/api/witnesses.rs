//! The `Witnesses` service, through which operators reach the nodes' checkpoints and testimonies.

use crate::{state::State, timing};
use quorate_rpc::{
    Deadline, Fault, Peer,
    v1::{
        OfferRequest, OfferResponse, SweepRequest, SweepResponse, TestifyRequest, TestifyResponse,
        witnesses_server::Witnesses,
    },
};
use quorate_types::{Format, NodeIndex, roster::MAX_NODES};
use quorate_witness::Evidence;
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// The coordinator's `Witnesses` service.
pub(crate) struct WitnessesService(pub(crate) Arc<State>);

#[tonic::async_trait]
impl Witnesses for WitnessesService {
    async fn offer(
        &self,
        request: Request<OfferRequest>,
    ) -> Result<Response<OfferResponse>, Status> {
        let (request, deadline) = self.admit(request)?;
        let node = node(request.get_ref().node)?;
        let mut client = self.0.carrier.cosigning(node)?;
        let call = async move { Ok(client.offer(request).await?.into_inner()) };
        Ok(Response::new(self.0.pool.unless_silent(node, deadline, call).await?))
    }

    async fn testify(
        &self,
        request: Request<TestifyRequest>,
    ) -> Result<Response<TestifyResponse>, Status> {
        let until = Deadline::from_metadata(request.metadata(), timing::SWEEP_STEP_TIMEOUT);
        // A reader's `doctor` must see the alarms that an operator's sees.
        let is_reader = request.get_ref().alarms_only
            && self.0.readers.is_reader(Peer::from_request(&request), until).await?;
        let (request, deadline) = if is_reader { forward(request)? } else { self.admit(request)? };
        let node = node(request.get_ref().node)?;
        let mut client = self.0.carrier.cosigning(node)?;
        let call = async move { Ok(client.testify(request).await?.into_inner()) };
        Ok(Response::new(self.0.pool.unless_silent(node, deadline, call).await?))
    }

    async fn sweep(
        &self,
        request: Request<SweepRequest>,
    ) -> Result<Response<SweepResponse>, Status> {
        let evidence = self.admit(request)?.0.into_inner().evidence;
        // The operator's evidence is verified and kept first, so that this sweep spreads it.
        self.0.carrier.keep_evidence(
            evidence.iter().take(MAX_NODES).filter_map(|e| Evidence::from_bytes(e).ok()),
        );
        // Another carrier may have advanced some witnesses in the middle of the first sweep.
        if !self.0.carrier.sweep().await {
            self.0.carrier.sweep().await;
        }
        Ok(Response::new(SweepResponse {}))
    }
}

impl WitnessesService {
    /// Checks the caller, whom the node cannot see, and returns the next hop's request and deadline.
    fn admit<T>(&self, request: Request<T>) -> Result<(Request<T>, Deadline), Fault> {
        let peer = Peer::from_request(&request);
        if !peer.is_some_and(|peer| self.0.cluster().roster().is_operator(&peer.key)) {
            return Err(Fault::denied("witnesses are shown to operators"));
        }
        forward(request)
    }
}

fn forward<T>(request: Request<T>) -> Result<(Request<T>, Deadline), Fault> {
    let deadline = Deadline::from_metadata(request.metadata(), timing::SWEEP_STEP_TIMEOUT);
    // The new request carries the deadline, and none of the caller's other metadata.
    Ok((deadline.request(request.into_inner())?, deadline))
}

fn node(index: u32) -> Result<NodeIndex, Fault> {
    NodeIndex::new(quorate_rpc::index("node", index)?).map_err(|e| Fault::invalid(e.to_string()))
}
