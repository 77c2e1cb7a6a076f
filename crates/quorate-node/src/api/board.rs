//! The service of the board.

use super::Api;
use crate::postings;
use quorate_board::call::Call;
use quorate_rpc::{
    Fault,
    v1::{BoardRequest, BoardResponse, board_server::Board},
};
use quorate_types::Format;
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl Board for Api {
    async fn call(
        &self,
        request: Request<BoardRequest>,
    ) -> Result<Response<BoardResponse>, Status> {
        let peer = self.peer(&request)?;
        let call = Call::from_bytes(&request.get_ref().call);
        // A client calls as itself. The node then decides what it may see and post.
        if !call.as_ref().is_ok_and(|call| call.viewer().is_some_and(|viewer| viewer.key == peer)) {
            self.conductor("board", &request)?;
        }
        let call = call.map_err(|e| Fault::invalid(e.to_string()))?;
        let reply = self.run("board", move |core| Ok(postings::call(core, &call)?.to_bytes()));
        Ok(Response::new(BoardResponse { reply: reply.await? }))
    }
}
