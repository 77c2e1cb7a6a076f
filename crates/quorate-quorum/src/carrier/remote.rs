//! The carrier's calls over the channels of a pool.

use super::{SignerLink, carry};
use crate::pool::{Outcome, Pool};
use quorate_rpc::{
    Channel, Deadline, Fault, MAX_CEREMONY_BYTES, bounded,
    v1::{
        AdvanceRequest, CloseRequest, NodeAnswer, NodeEvaluateRequest, RoundsResponse,
        rounds_client::RoundsClient,
    },
};
use quorate_types::NodeIndex;

impl Pool {
    /// Takes a request through all rounds at these signers. Refusals count as answers.
    pub async fn carry_rounds(
        &self,
        signers: &[NodeIndex],
        request: &NodeEvaluateRequest,
        deadline: Deadline,
    ) -> Outcome<NodeAnswer> {
        // Rounds take far longer than other calls, so they must not enter the estimates of speed.
        let links =
            signers.iter().map(|node| (*node, Remote(self.rounds_channel(*node)))).collect();
        carry(links, request, deadline).await
    }
}

/// The channel to a signer, if the roster still names it.
struct Remote(Option<Channel>);

impl Remote {
    fn client(&self) -> Result<RoundsClient<Channel>, Fault> {
        let channel =
            self.0.clone().ok_or_else(|| Fault::unavailable("the node has left the roster"))?;
        Ok(bounded!(RoundsClient::new(channel), MAX_CEREMONY_BYTES))
    }
}

impl SignerLink for Remote {
    async fn begin(
        &self,
        request: NodeEvaluateRequest,
        deadline: Deadline,
    ) -> Result<RoundsResponse, Fault> {
        Ok(self.client()?.begin(deadline.request(request)?).await?.into_inner())
    }

    async fn advance(
        &self,
        request: AdvanceRequest,
        deadline: Deadline,
    ) -> Result<RoundsResponse, Fault> {
        Ok(self.client()?.advance(deadline.request(request)?).await?.into_inner())
    }

    async fn close(&self, request: CloseRequest, deadline: Deadline) -> Result<NodeAnswer, Fault> {
        Ok(self.client()?.close(deadline.request(request)?).await?.into_inner())
    }
}
