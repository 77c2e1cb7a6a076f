//! Asks all nodes for canaries or for their view of a key, and joins the unverified answers.

use crate::{Outcome, Pool, reads::Read};
use quorate_rpc::{
    Deadline, Fault, MAX_REQUEST_BYTES, bounded, state_memberships,
    v1::{
        AttestRequest, AttestResponse, CanariesRequest, CanariesResponse,
        custody_client::CustodyClient,
    },
};
use quorate_types::{Canaries, Cluster, Format, roster::MAX_NODES};
use std::collections::BTreeSet;

impl Pool {
    /// Delivers canaries to all nodes and collects their reports. `statements` are the issuers'
    /// statements about the caller.
    ///
    /// # Errors
    /// A node's fault, if no node answers.
    pub async fn exchange_canaries(
        &self,
        message: &CanariesRequest,
        statements: &[Vec<u8>],
        deadline: Deadline,
    ) -> Result<CanariesResponse, Fault> {
        let call = |_, channel| {
            let mut request = deadline.request(message.clone());
            if let Ok(request) = &mut request {
                state_memberships(request.metadata_mut(), statements);
            }
            let mut node = bounded!(CustodyClient::new(channel), MAX_REQUEST_BYTES);
            async move { Ok(node.canaries(request?).await?.into_inner()) }
        };
        let mut reports = Vec::new();
        // Nearly all nodes send the same canaries.
        let mut canaries = BTreeSet::new();
        for answer in answers(self.read(Read::Statement, &self.indices(), deadline, call).await)? {
            // A node has one report, and must not crowd out those of others in `merge_canaries`.
            reports.extend(answer.reports.into_iter().take(1));
            canaries.extend(answer.canaries.into_iter().take(MAX_NODES));
        }
        Ok(CanariesResponse { reports, canaries: canaries.into_iter().collect() })
    }

    /// Collects the nodes' views of a key.
    ///
    /// # Errors
    /// A node's fault, if no node answers.
    pub async fn attest_key(
        &self,
        message: &AttestRequest,
        statements: &[Vec<u8>],
        deadline: Deadline,
    ) -> Result<AttestResponse, Fault> {
        let call = |_, channel| {
            let mut request = deadline.request(message.clone());
            if let Ok(request) = &mut request {
                state_memberships(request.metadata_mut(), statements);
            }
            let mut node = bounded!(CustodyClient::new(channel), MAX_REQUEST_BYTES);
            async move { Ok(node.attest(request?).await?.into_inner()) }
        };
        let answers = answers(self.read(Read::Statement, &self.indices(), deadline, call).await)?;
        // Take one view from each node, however many it has sent.
        Ok(AttestResponse { views: answers.filter_map(|mut answer| answer.views.pop()).collect() })
    }
}

/// Decodes and verifies the response to a request with this nonce.
#[must_use]
pub fn merge_canaries(
    cluster: &Cluster,
    nonce: &[u8; 32],
    response: &CanariesResponse,
) -> Canaries {
    let reports =
        response.reports.iter().take(MAX_NODES).filter_map(|b| Format::from_bytes(b).ok());
    let canaries = response.canaries.iter().filter_map(|bytes| Format::from_bytes(bytes).ok());
    Canaries::merge(cluster, nonce, reports, canaries)
}

fn answers<T>(outcome: Outcome<T>) -> Result<impl Iterator<Item = T>, Fault> {
    if outcome.answers.is_empty() {
        // A refusal is more informative than an outage.
        let faults = outcome.failures.into_iter().map(|(_, fault)| fault);
        let fault = faults.max_by_key(|fault| fault.kind.is_decision());
        return Err(fault.unwrap_or_else(|| Fault::unavailable("no node has answered")));
    }
    Ok(outcome.answers.into_iter().map(|(_, answer)| answer))
}
