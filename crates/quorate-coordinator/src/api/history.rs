//! The `History` service, which reads orders by topic.

use crate::{
    readers::{About, Caller, Reader},
    state::State,
    timing,
};
use quorate_rpc::{
    Deadline, Fault, KnownSuites,
    v1::{
        ArrivalsRequest, ArrivalsResponse, ReadHistoryRequest, ReadHistoryResponse,
        history_server::History,
    },
};
use quorate_types::{
    Format,
    history::{Position, Topic},
};
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// The coordinator's `History` service.
#[derive(Debug, Clone)]
pub(crate) struct HistoryService(pub(crate) Arc<State>);

#[tonic::async_trait]
impl History for HistoryService {
    async fn read(
        &self,
        request: Request<ReadHistoryRequest>,
    ) -> Result<Response<ReadHistoryResponse>, Status> {
        let deadline =
            Deadline::from_metadata(request.metadata(), timing::ORDER_TIMEOUT).for_collecting();
        let reader = self.0.readers.reader(Caller::new(&request), deadline).await?;
        let suites = KnownSuites::from_metadata(request.metadata());
        let request = request.into_inner();
        let topics =
            Topic::parse_all(&request.topics).map_err(|e| Fault::invalid(e.to_string()))?;
        let after = Position::from_slice(&request.after);
        if after.is_none() && !request.after.is_empty() {
            return Err(Fault::invalid("after is empty, or the next of an earlier page").into());
        }
        // Whole topics are refused, since the cursor of a filtered page would reveal other orders.
        let mut readable = topics.clone();
        self.0.readers.keep_readable(&reader, &mut readable, about, deadline).await?;
        if readable.len() < topics.len() {
            return Err(Fault::not_granted().into());
        }
        let page = self.0.orders.history(&topics, after, request.page_size, deadline).await?;
        let mut orders = page.orders.iter().map(|order| order.signed().to_bytes()).collect();
        suites.retain_orders(&mut orders);
        Ok(Response::new(ReadHistoryResponse {
            orders,
            next: page.next.map(Position::to_vec).unwrap_or_default(),
            has_unregistered: page.has_unregistered,
        }))
    }

    async fn arrivals(
        &self,
        request: Request<ArrivalsRequest>,
    ) -> Result<Response<ArrivalsResponse>, Status> {
        let deadline =
            Deadline::from_metadata(request.metadata(), timing::ORDER_TIMEOUT).for_collecting();
        if !matches!(self.0.readers.reader(Caller::new(&request), deadline).await?, Reader::Party) {
            return Err(Fault::denied("this is for the parties of the roster").into());
        }
        let suites = KnownSuites::from_metadata(request.metadata());
        let mut arrivals = self.0.orders.arrivals(request.get_ref(), deadline).await?;
        arrivals.pages.iter_mut().for_each(|page| suites.retain_orders(&mut page.orders));
        Ok(Response::new(arrivals))
    }
}

fn about(topic: &Topic) -> About {
    match topic {
        Topic::Key(name) => About::Key(name.to_string()),
        Topic::Client(client) => About::Client(*client),
        _ => About::Others,
    }
}
