//! Brings the record of a move to the nodes that took no part in it, but hold an earlier record.
//!
//! A former member names the committee of its newest record, and operators prove their orders in every
//! committee that is named. So an outdated record would have them wait for nodes that hold no share.

use super::CatchUp;
use crate::{nodes::postman::StepAnswer, timing};
use quorate_ceremony::{RetireRequest, StepKind};
use quorate_host::sync::lock;
use quorate_rpc::Deadline;
use quorate_types::{EpochPublic, Format, KeyRecord, NodeIndex};
use std::sync::Arc;

impl CatchUp {
    /// Delivers `record` in the background, unless it only refreshes the epoch `before` it.
    pub(crate) fn inform_outsiders(self: &Arc<Self>, before: &EpochPublic, record: &KeyRecord) {
        let after = &record.certificate.public;
        let (old, new) = (&before.committee, &after.committee);
        // A move that is finished on a second try starts from its own result.
        let is_retry = before.epoch == after.epoch;
        if !is_retry && (old.members(), old.threshold()) == (new.members(), new.threshold()) {
            return;
        }
        let members = || old.members().iter().chain(new.members());
        let cluster = self.nodes.cluster();
        let nodes = cluster.roster().nodes.iter();
        let outsiders = nodes.filter(|node| members().all(|m| m.identity != node.identity));
        let outsiders: Vec<_> = outsiders.map(|node| node.index).collect();
        if !outsiders.is_empty() {
            tokio::spawn(Arc::clone(self).replace_records(outsiders, record.clone()));
        }
    }

    /// Leaves the nodes that do not answer to the next comparison of all epochs.
    async fn replace_records(self: Arc<Self>, nodes: Vec<NodeIndex>, record: KeyRecord) {
        let deadline = || Deadline::after(timing::STEP_CALL_TIMEOUT);
        let public = &record.certificate.public;
        let (key, version) = (public.key.clone(), public.version.get());
        let request = RetireRequest { record, birth: None }.to_bytes();
        let answers = self.directory.has_record(&nodes, &key, version, deadline()).await;
        lock(&self.unswept).extend(nodes.into_iter().filter(|node| !answers.contains_key(node)));
        for (node, _) in answers.into_iter().filter(|(_, has_record)| *has_record) {
            let sent = self.nodes.postman.send(node, StepKind::Retire, request.clone(), deadline());
            match sent.await {
                StepAnswer::Done(_) => {}
                StepAnswer::Fault { message, .. } => {
                    tracing::warn!(%node, %key, message, "a certificate was refused");
                }
                StepAnswer::Unreachable(_) => lock(&self.unswept).extend([node]),
            }
        }
    }
}
