//! Collects the nodes' sealed shares of an export. Any holder of the order may ask, because only
//! the recipient that the order names can open them.

use super::KeyDirectory;
use quorate_quorum::reads::Read;
use quorate_rpc::{
    Deadline, Fault, MAX_REQUEST_BYTES, bounded,
    v1::{ExportRequest, ExportResponse, NodeFailure, orders_client::OrdersClient},
};
use quorate_types::{Format, SealedShare, SignedOrder, VerifiedOrder};

impl KeyDirectory {
    /// Asks every node for its share of an export.
    pub(crate) async fn export(
        &self,
        request: ExportRequest,
        deadline: Deadline,
    ) -> Result<ExportResponse, Fault> {
        let signed =
            SignedOrder::from_bytes(&request.order).map_err(|e| Fault::invalid(e.to_string()))?;
        let mut order = VerifiedOrder::verify(&self.nodes.cluster(), &signed);
        if order.is_err() {
            // The order may name a roster that only the nodes know so far.
            self.nodes.learn_rosters(deadline).await;
            order = VerifiedOrder::verify(&self.nodes.cluster(), &signed);
        }
        if order.map_err(|e| Fault::invalid(e.to_string()))?.export().is_none() {
            return Err(Fault::invalid("the order exports no key"));
        }
        // The order is valid. The shares are sealed to its recipient, and unreadable here.
        let nodes = self.nodes.all();
        let outcome = self
            .nodes
            .pool
            .read(Read::Statement, &nodes, deadline, |node, channel| {
                let request = deadline.request(request.clone());
                async move {
                    let mut orders = bounded!(OrdersClient::new(channel), MAX_REQUEST_BYTES);
                    let answer = orders.export(request?).await?.into_inner();
                    let share = answer.shares.into_iter().next().unwrap_or_default();
                    match SealedShare::from_bytes(&share) {
                        // A node may send only its own share. The recipient checks the content.
                        Ok(sealed) if sealed.scope.node == node => Ok(share),
                        _ => Err(Fault::unavailable("the node's answer is no share of its own")),
                    }
                }
            })
            .await;
        let failures = outcome.failures.iter().map(|(node, fault)| NodeFailure {
            node: u32::from(node.get()),
            reason: fault.to_string(),
        });
        Ok(ExportResponse {
            failures: failures.collect(),
            shares: outcome.answers.into_iter().map(|(_, share)| share).collect(),
        })
    }
}
