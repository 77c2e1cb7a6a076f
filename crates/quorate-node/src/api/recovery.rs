//! The service of backups and recoveries.

use super::Api;
use crate::recovery;
use quorate_recovery::Call;
use quorate_rpc::{
    Fault,
    v1::{RecoveryRequest, RecoveryResponse, recovery_server::Recovery},
};
use quorate_types::Format;
use tonic::{Request, Response, Status};

/// The longest call that only reads: a `Fetch` of 64 hashes fits.
const MAX_READING: usize = 4096;

#[tonic::async_trait]
impl Recovery for Api {
    async fn call(
        &self,
        request: Request<RecoveryRequest>,
    ) -> Result<Response<RecoveryResponse>, Status> {
        self.reader("recovery", &request)?;
        // Decoding verifies signatures, which a caller that may only read must not cause in bulk.
        let bytes = &request.get_ref().call;
        let only_reads = bytes.len() <= MAX_READING
            && matches!(Call::from_bytes(bytes), Ok(Call::Read(_) | Call::Fetch(_)));
        if !only_reads {
            self.conductor("recovery", &request)?;
        }
        let bytes = request.into_inner().call;
        let reply = self.run("recovery", move |core| {
            let call = Call::from_bytes(&bytes).map_err(|e| Fault::invalid(e.to_string()))?;
            let reply = recovery::call(core, call)?;
            core.local.metrics.count("recovery", "done");
            Ok(reply.to_bytes())
        });
        Ok(Response::new(RecoveryResponse { reply: reply.await? }))
    }
}
