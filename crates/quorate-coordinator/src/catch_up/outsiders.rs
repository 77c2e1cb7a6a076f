//! Brings the record of a move to the nodes that took no part in it, but hold an earlier record.
//!
//! A former member names the committee of its newest record, and operators prove their orders in every
//! committee that is named. So an outdated record would have them wait for nodes that hold no share.

use super::CatchUp;
use crate::{nodes::postman::StepAnswer, timing};
use quorate_ceremony::{RetireRequest, StepKind};
use quorate_rpc::Deadline;
use quorate_types::{Committee, Format, KeyRecord, NodeIndex};
use std::sync::Arc;

impl CatchUp {
    /// Delivers `record` in the background, if its committee differs from the one `before` it.
    pub(crate) fn inform_outsiders(self: &Arc<Self>, before: &Committee, record: &KeyRecord) {
        let after = &record.certificate.public.committee;
        if (before.members(), before.threshold()) == (after.members(), after.threshold()) {
            return;
        }
        let members = || before.members().iter().chain(after.members());
        let cluster = self.nodes.cluster();
        let nodes = cluster.roster().nodes.iter();
        let outsiders = nodes.filter(|node| members().all(|m| m.identity != node.identity));
        let outsiders: Vec<_> = outsiders.map(|node| node.index).collect();
        if !outsiders.is_empty() {
            tokio::spawn(Arc::clone(self).replace_records(outsiders, record.clone()));
        }
    }

    async fn replace_records(self: Arc<Self>, nodes: Vec<NodeIndex>, record: KeyRecord) {
        let deadline = || Deadline::after(timing::STEP_CALL_TIMEOUT);
        let public = &record.certificate.public;
        let (key, version) = (public.key.clone(), public.version.get());
        let request = RetireRequest { record, birth: None }.to_bytes();
        for node in self.directory.record_holders(&nodes, &key, version, deadline()).await {
            let sent = self.nodes.postman.send(node, StepKind::Retire, request.clone(), deadline());
            // A node that is away gets the record in its next catch-up.
            if let StepAnswer::Fault { message, .. } = sent.await {
                tracing::warn!(%node, %key, message, "a certificate was refused");
            }
        }
    }
}
