//! The service through which operators, readers and clients read uses.

use super::Api;
use crate::views::uses;
use quorate_rpc::v1::{ReadUsesRequest, ReadUsesResponse, uses_server::Uses};
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl Uses for Api {
    async fn read(
        &self,
        request: Request<ReadUsesRequest>,
    ) -> Result<Response<ReadUsesResponse>, Status> {
        // The caller may be a relay. `uses::read` authorises the reader who signed the query.
        let peer = self.peer(&request)?;
        let request = request.into_inner();
        self.run("uses", move |core| uses::read(core, peer, &request)).await.map(Response::new)
    }
}
