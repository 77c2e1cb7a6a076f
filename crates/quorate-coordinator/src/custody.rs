//! Watches at intervals that the nodes still have their shares, and their canaries.

pub(crate) mod canaries;
mod repairs;
pub(crate) mod share_proofs;

use crate::{metrics::Metrics, nodes::Nodes, schedule::Schedules};
use quorate_quorum::repeat::if_unprocessed;
use quorate_rpc::{
    Deadline, Fault, MAX_REQUEST_BYTES, bounded,
    v1::{SharesRequest, shares_client::SharesClient},
};
use quorate_types::{Millis, NodeIndex};
use std::sync::{Arc, atomic::AtomicU64};

/// The regular checks of shares and canaries.
#[derive(Debug)]
pub(crate) struct CustodyWatch {
    nodes: Arc<Nodes>,
    schedules: Schedules,
    metrics: Metrics,
    /// The milliseconds between two audits of shares; 0 for none.
    pub(crate) share_proof_interval: AtomicU64,
}

impl CustodyWatch {
    pub(crate) fn new(nodes: Arc<Nodes>, schedules: Schedules, metrics: Metrics) -> Self {
        Self { nodes, schedules, metrics, share_proof_interval: AtomicU64::new(Millis::DAY) }
    }

    /// Sends a `ShareQuery`, or a request for a repair, to a node.
    pub(crate) async fn ask_shares(
        &self,
        node: NodeIndex,
        query: Vec<u8>,
        deadline: Deadline,
    ) -> Result<Vec<u8>, Fault> {
        // The call bypasses the pool's estimates, to which a disk check would look like a slow node.
        let channel = self.nodes.pool.channel(node);
        let channel =
            channel.ok_or_else(|| Fault::invalid("the roster has no node with this index"))?;
        let request = SharesRequest { node: node.get().into(), query };
        let call = if_unprocessed(move || {
            let mut client = bounded!(SharesClient::new(channel.clone()), MAX_REQUEST_BYTES);
            let request = deadline.request(request.clone());
            async move { Ok(client.ask(request?).await?.into_inner().report) }
        });
        self.nodes.pool.unless_silent(node, deadline, call).await
    }
}
