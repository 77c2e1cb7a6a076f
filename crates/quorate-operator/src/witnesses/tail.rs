//! The newest entries of one node's log.

use super::log::{LogEntry, LogView, Logs};
use crate::operator::Operator;
use quorate_rpc::FaultKind;
use quorate_sdk::{CoordinatorTransport, Culprit, Error, NodeRef};
use quorate_types::{AuditEntry, NodeIndex};
use quorate_witness::NodeLog;
use std::sync::Arc;

/// The end of a log. See [`Operator::log_tail`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogTail {
    /// The index of the first entry below.
    pub first: u64,
    /// Consecutive entries, oldest first.
    pub entries: Vec<AuditEntry>,
    /// Whether the entries are proven to be the newest under a fresh checkpoint of the node. If
    /// not, they rest on a coordinator's word.
    pub is_verified: bool,
}

impl Operator {
    /// Fetches the newest `count` entries that a node has not moved to its archive: 1,000 at most,
    /// and 20 if `count` is 0.
    ///
    /// Release 0.1.0 proves no entries, so check [`LogTail::is_verified`]. A coordinator's claim of
    /// that release counts only if the node confirms it, or if the node cannot be reached and this
    /// home has never verified the log.
    ///
    /// # Errors
    /// [`Error::Party`], [`Error::Verification`]; [`Error::Invalid`] for an unknown node.
    pub async fn log_tail(&self, node: NodeIndex, count: u32) -> Result<LogTail, Error> {
        let count = if count == 0 { USUAL_COUNT } else { count.min(MAX_COUNT) };
        self.reader.try_newer_roster().await;
        let logs = self.logs();
        let tail = match logs.state(node).await {
            Ok(view) => self.proven_tail(&logs, &view, count).await,
            Err(Error::Party { party, fault }) if fault.kind == FaultKind::Unimplemented => {
                return self.tail_without_relayed_proofs(&party, node, count).await;
            }
            Err(error) => Err(error),
        };
        tail.map_err(|error| self.reader.explain_outage(error))
    }

    /// Reads a log after `party` has claimed that it, or the node, lacks the service `Log`.
    async fn tail_without_relayed_proofs(
        &self,
        party: &str,
        node: NodeIndex,
        count: u32,
    ) -> Result<LogTail, Error> {
        let cluster = self.cluster();
        let entry = cluster.roster().node(node);
        let entry =
            entry.ok_or_else(|| Error::Invalid(format!("the roster has no node {node}")))?;
        // The claim is unsigned, and would let a coordinator switch the proofs off.
        let transport = CoordinatorTransport::to_node(self.identity(), entry)?;
        let direct = Logs::new(Arc::clone(&cluster), vec![Arc::new(transport)]);
        let is_confirmed = match direct.state(node).await {
            Ok(view) => return self.proven_tail(&direct, &view, count).await,
            // Any other fault may mean that only coordinators can reach the node.
            Err(Error::Party { fault, .. }) => fault.kind == FaultKind::Unimplemented,
            Err(error) => return Err(error),
        };
        let log = NodeLog::new(cluster.fingerprint(), entry);
        if !is_confirmed && self.client().inner().pins().audited(&log)?.head.is_some() {
            let offence =
                format!("relays no proofs of the log of node {node}, which has given some before");
            return Err(Error::coordinator(party, offence));
        }
        let (first, entries) = self.audit_tail(node, count).await?;
        Ok(LogTail { first, entries, is_verified: false })
    }

    async fn proven_tail(&self, logs: &Logs, view: &LogView, count: u32) -> Result<LogTail, Error> {
        let first = view.head.size.saturating_sub(count.into()).max(view.first);
        let decode = |entry: &LogEntry| {
            entry.decode().map_err(|error| Error::Verification {
                culprit: Culprit::Nodes(vec![NodeRef::from_roster(
                    self.cluster().roster(),
                    view.node,
                )]),
                what: format!("has logged entry {}, which does not parse: {error}", entry.index),
            })
        };
        let mut entries = Vec::new();
        loop {
            // Long entries need several pages. The head ends the last one.
            let page = logs.entries(view.node, &view.head, first + entries.len() as u64, 0).await?;
            if page.is_empty() {
                return Ok(LogTail { first, entries, is_verified: true });
            }
            for entry in &page {
                entries.push(decode(entry)?);
            }
        }
    }
}

/// The entries for a count of 0, as in the service `Audit`.
const USUAL_COUNT: u32 = 20;
/// The most entries in a tail, as in the service `Audit`: some 17 MB at the worst.
const MAX_COUNT: u32 = 1000;
