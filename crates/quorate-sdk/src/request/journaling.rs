//! The journal's records about one request.

use super::{Call, Signed};
use crate::{error::Error, network::transport::Details};
use quorate_types::{Format, HeadWithClaims, JournalAnswer, JournalRecord, LogReceipt, NodeIndex};

impl Call<'_> {
    /// Makes a request durable in the journal, if there is one. After a failure the request must
    /// not be sent, because it would later look like a thief's.
    pub(super) async fn journal_request(&self, signed: &Signed) -> Result<(), Error> {
        let Some(journal) = &self.client.journal else { return Ok(()) };
        journal.append(self.record(signed, Vec::new())?).await
    }

    /// Records that these nodes have answered, each with its receipt if a valid one arrived.
    pub(super) async fn journal_answers(
        &self,
        signed: &Signed,
        nodes: Vec<NodeIndex>,
        details: &Details,
    ) -> Result<(), Error> {
        let Some(journal) = self.client.journal.as_ref().filter(|_| !nodes.is_empty()) else {
            return Ok(());
        };
        let committee = &self.key.public().committee;
        let answers = nodes.into_iter().filter_map(|node| committee.member(node)).map(|member| {
            // Only the first candidate is verified, however many a coordinator sends.
            let receipt = (details.iter())
                .filter_map(|(_, bytes)| LogReceipt::from_bytes(bytes).ok())
                .find(|receipt| receipt.node == member.index && receipt.request == signed.hash)
                .filter(|receipt| {
                    receipt.verify(self.cluster.fingerprint(), &member.identity).is_ok()
                });
            // The answer is recorded in any case, so a relay gains nothing by removing receipts.
            JournalAnswer { node: member.identity, receipt }
        });
        let record = self.record(signed, answers.collect())?;
        journal.append(record).await
    }

    fn record(&self, signed: &Signed, answers: Vec<JournalAnswer>) -> Result<JournalRecord, Error> {
        // Take the time from the signed bytes, since nodes' entries are found by that time.
        let head = HeadWithClaims::from_bytes(&signed.head).map_err(Error::internal)?.head;
        Ok(JournalRecord {
            fingerprint: *self.cluster.fingerprint(),
            request: signed.hash,
            at: head.issued_at,
            client: head.client,
            key: head.key,
            operation: head.operation,
            answers,
        })
    }
}
