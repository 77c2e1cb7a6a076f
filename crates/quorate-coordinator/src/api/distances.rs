//! The `Distances` service, which tells clients the nodes that are near.

use crate::state::State;
use quorate_rpc::v1::{
    GetDistancesRequest, GetDistancesResponse, NodeDistance, distances_server::Distances,
};
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub(crate) struct DistancesService(pub(crate) Arc<State>);

#[tonic::async_trait]
impl Distances for DistancesService {
    /// Answers everybody. Judging the caller would cost the round trip that the answer saves, and a
    /// stranger learns the same by timing each node's refusal of a request.
    async fn get_distances(
        &self,
        _: Request<GetDistancesRequest>,
    ) -> Result<Response<GetDistancesResponse>, Status> {
        let nodes = &self.0.nodes;
        let nodes = nodes.all().into_iter().filter_map(|node| {
            let micros = u32::try_from(nodes.distance(node)?.as_micros()).unwrap_or(u32::MAX);
            Some(NodeDistance { node: node.get().into(), micros })
        });
        Ok(Response::new(GetDistancesResponse { nodes: nodes.collect() }))
    }
}
