//! The service `News`, which relays a client's question to a node.

use crate::{state::State, timing};
use quorate_board::news::AnyQuestion;
use quorate_rpc::{
    Deadline, Fault, Peer,
    v1::{NewsRequest, NewsResponse, news_server::News},
};
use quorate_types::NodeIndex;
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// The coordinator's `News` service.
#[derive(Debug, Clone)]
pub(crate) struct NewsService(pub(crate) Arc<State>);

#[tonic::async_trait]
impl News for NewsService {
    async fn changes(
        &self,
        request: Request<NewsRequest>,
    ) -> Result<Response<NewsResponse>, Status> {
        let deadline = Deadline::from_metadata(request.metadata(), timing::REQUEST_TIMEOUT);
        let peer = Peer::from_request(&request).map(|peer| peer.key);
        let NewsRequest { node, question } = request.into_inner();
        let parsed =
            AnyQuestion::from_bytes(&question).map_err(|e| Fault::invalid(e.to_string()))?;
        // The node sees only the coordinator, and tells the viewer the names of its keys.
        if peer != Some(parsed.viewer().key) {
            return Err(Fault::denied("a client asks for news as itself").into());
        }
        let node = quorate_rpc::index("node", node).map_err(Fault::from)?;
        let node = NodeIndex::new(node).map_err(|e| Fault::invalid(e.to_string()))?;
        // A node's fault travels in the response, or callers would take it for this coordinator's.
        Ok(Response::new(
            match self.0.nodes.pool.ask_news(node, question, deadline.for_collecting()).await {
                Ok(answer) => NewsResponse { answer, failure: None },
                Err(fault) => NewsResponse { answer: Vec::new(), failure: Some(fault.into()) },
            },
        ))
    }
}
