//! Has the nodes prove that their disks hold their shares.

use crate::{operator::Operator, timing::SHARE_PROOF_TIMEOUT};
use quorate_quorum::share_audit::{Carrier, ShareAudit, ShareAuditor};
use quorate_rpc::Deadline;
use quorate_sdk::{Error, internal::first_success};
use quorate_types::KeyName;
use std::sync::Arc;

impl Operator {
    /// Has every member prove that its disk holds its share of one key, or of all keys. The proofs
    /// are verified here. Each node rereads its whole store for this call.
    ///
    /// # Errors
    /// [`Error::Party`] if no node answers. Lost shares and silent nodes are part of the result.
    pub async fn prove_shares(&self, key: Option<&KeyName>) -> Result<ShareAudit, Error> {
        self.client().refresh_roster().await?;
        let audit = first_success(
            self.reader.links().coordinators.clone(),
            |_| true,
            |coordinator| async move {
                let relay = Arc::clone(&coordinator);
                // The coordinator only relays queries and reports. The auditor runs here.
                let carrier: Carrier = Arc::new(move |node, query| {
                    let relay = Arc::clone(&relay);
                    let deadline = Deadline::after(SHARE_PROOF_TIMEOUT);
                    Box::pin(async move { relay.ask_shares(node, &query, deadline).await })
                });
                let audit = ShareAuditor::new(self.cluster(), carrier, key.cloned()).run().await;
                audit.map_err(|fault| Error::party(coordinator.name(), fault))
            },
        );
        audit.await.map_err(|error| self.reader.explain_outage(error))
    }
}
