//! Asks every node what it holds of one key version, for operators.

use super::KeyDirectory;
use crate::{nodes::postman::StepAnswer, timing};
use quorate_ceremony::{StepKind, SurveyRequest};
use quorate_quorum::reads::Read;
use quorate_rpc::{
    Deadline, Fault,
    v1::{NodeSurvey, SurveyKeyResponse},
};
use quorate_types::{Format, KeyName, KeyVersion};

impl KeyDirectory {
    /// Asks every node which epochs of a key version it holds.
    pub(crate) async fn survey_key(
        &self,
        name: &KeyName,
        version: u32,
        deadline: Deadline,
    ) -> Result<SurveyKeyResponse, Fault> {
        let record = self.fresh_record(name, version, deadline);
        let (version, nodes) = match KeyVersion::new(version) {
            Some(version) => {
                let (known, nodes) = tokio::join!(record, self.surveys(name, version, deadline));
                known.map(|_| (version, nodes))?
            }
            // The record resolves version 0, so that all nodes are asked about the same version.
            None => {
                let version = record.await?.birth.create().version;
                (version, self.surveys(name, version, deadline).await)
            }
        };
        Ok(SurveyKeyResponse { version: version.get(), nodes })
    }

    async fn surveys(
        &self,
        name: &KeyName,
        version: KeyVersion,
        deadline: Deadline,
    ) -> Vec<NodeSurvey> {
        let request = SurveyRequest { key: name.clone(), version, bundle: 0 }.to_bytes();
        let deadline = deadline.within(timing::LOOKUP_TIMEOUT);
        let call = |node, _| {
            let (postman, request) = (self.nodes.postman.clone(), request.clone());
            async move {
                match postman.send(node, StepKind::Survey, request, deadline).await {
                    StepAnswer::Done(bytes) => Ok((bytes, String::new())),
                    StepAnswer::Fault { message, .. } => Ok((Vec::new(), message)),
                    StepAnswer::Unreachable(fault) => Err(fault),
                }
            }
        };
        // Nodes outside the committee are asked too, since they may hold shares of old epochs.
        let outcome = self.nodes.pool.read(Read::Survey, &self.nodes.all(), deadline, call).await;
        let failures = outcome.failures.into_iter();
        let failures = failures.map(|(node, f)| (node, (Vec::new(), f.kind.as_str().to_owned())));
        let surveys =
            outcome.answers.into_iter().chain(failures).map(|(node, (answer, reason))| {
                NodeSurvey { node: u32::from(node.get()), answer, reason }
            });
        let mut surveys: Vec<_> = surveys.collect();
        surveys.sort_by_key(|survey| survey.node);
        surveys
    }
}
