//! The carrier's calls over the channels of a pool.

use super::{SignerLink, carry};
use crate::{
    pool::{Outcome, Pool},
    repeat::if_unprocessed,
};
use quorate_host::sync::lock;
use quorate_rpc::{
    Channel, Deadline, Fault, MAX_CEREMONY_BYTES, bounded,
    v1::{
        AdvanceRequest, CloseRequest, NodeAnswer, NodeEvaluateRequest, RoundsResponse,
        rounds_client::RoundsClient,
    },
};
use quorate_types::NodeIndex;
use std::{pin::Pin, sync::Mutex};

impl Pool {
    /// Takes a request through all rounds at these signers. Refusals count as answers.
    pub async fn carry_rounds(
        &self,
        signers: &[NodeIndex],
        request: &NodeEvaluateRequest,
        deadline: Deadline,
    ) -> Outcome<NodeAnswer> {
        self.carry_rounds_among(signers, &[], request, deadline).await
    }

    /// Does [`Self::carry_rounds`] for a client that can choose other signers among `members`. It does
    /// not wait for a silent signer if enough of those answer. Not a stable interface.
    #[doc(hidden)]
    pub async fn carry_rounds_among(
        &self,
        signers: &[NodeIndex],
        members: &[NodeIndex],
        request: &NodeEvaluateRequest,
        deadline: Deadline,
    ) -> Outcome<NodeAnswer> {
        // Rounds take far longer than other calls, so they must not enter the estimates of speed.
        let link = |node: &NodeIndex| {
            let loss = self.can_spare(*node, signers.len(), members).then(|| self.loss(*node));
            let loss = Mutex::new(loss.map(|loss| Box::pin(loss) as Loss));
            (*node, Remote { channel: self.rounds_channel(*node), loss })
        };
        carry(signers.iter().map(link).collect(), request, deadline).await
    }
}

type Loss = Pin<Box<dyn Future<Output = Fault> + Send>>;

/// The way to a signer.
struct Remote {
    /// `None` if the roster no longer names the node.
    channel: Option<Channel>,
    /// Ends the first call. A signer that falls silent later has its time limit.
    loss: Mutex<Option<Loss>>,
}

impl Remote {
    fn client(&self) -> Result<RoundsClient<Channel>, Fault> {
        let channel = self
            .channel
            .clone()
            .ok_or_else(|| Fault::unavailable("the node has left the roster"))?;
        Ok(bounded!(RoundsClient::new(channel), MAX_CEREMONY_BYTES))
    }
}

impl SignerLink for Remote {
    async fn begin(
        &self,
        request: NodeEvaluateRequest,
        deadline: Deadline,
    ) -> Result<RoundsResponse, Fault> {
        let loss = lock(&self.loss).take();
        let begin = if_unprocessed(|| async {
            Ok(self.client()?.begin(deadline.request(request.clone())?).await?.into_inner())
        });
        tokio::select! {
            biased;
            begun = begin => begun,
            Some(fault) = async { Some(loss?.await) } => Err(fault),
        }
    }

    async fn advance(
        &self,
        request: AdvanceRequest,
        deadline: Deadline,
    ) -> Result<RoundsResponse, Fault> {
        let advance = || async {
            Ok(self.client()?.advance(deadline.request(request.clone())?).await?.into_inner())
        };
        if_unprocessed(advance).await
    }

    async fn close(&self, request: CloseRequest, deadline: Deadline) -> Result<NodeAnswer, Fault> {
        let close = || async {
            Ok(self.client()?.close(deadline.request(request.clone())?).await?.into_inner())
        };
        if_unprocessed(close).await
    }
}
