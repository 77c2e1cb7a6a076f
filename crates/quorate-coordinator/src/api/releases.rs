//! The `Releases` service, which names the clients that may run an earlier release.

use crate::{
    readers::{Caller, Reader},
    state::State,
    timing,
};
use quorate_rpc::{
    Deadline, Fault,
    v1::{ListEarlierRequest, ListEarlierResponse, releases_server::Releases},
};
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub(crate) struct ReleasesService(pub(crate) Arc<State>);

#[tonic::async_trait]
impl Releases for ReleasesService {
    async fn list_earlier(
        &self,
        request: Request<ListEarlierRequest>,
    ) -> Result<Response<ListEarlierResponse>, Status> {
        let deadline = Deadline::from_metadata(request.metadata(), timing::REQUEST_TIMEOUT);
        if !matches!(self.0.readers.reader(Caller::new(&request), deadline).await?, Reader::Party) {
            return Err(Fault::denied("only the parties of the roster list callers").into());
        }
        Ok(Response::new(self.0.readers.earlier.list()))
    }
}
