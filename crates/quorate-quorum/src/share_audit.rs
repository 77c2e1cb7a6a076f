//! Has every member of every key prove that it holds its share, one page of keys at a time.
//!
//! The nodes' lists only show which keys exist. Who must prove what follows from the certified
//! epoch, so a node that has forgotten a key altogether is found too.

mod listing;
mod proving;
mod tally;

pub use tally::{Loss, NodeTally, ShareAudit, Shortfall};

use crate::timing::SHARE_RECHECK_PAUSE;
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{
    Attested, Cluster, EpochPublic, Format, KeyName, NodeIndex,
    share_proof::{ShareId, ShareQuery, ShareReport},
};
use rand::Rng;
use std::{pin::Pin, sync::Arc};

/// The pending answer of a node: an attested `ShareReport`.
pub type Reply = Pin<Box<dyn Future<Output = Result<Vec<u8>, Fault>> + Send>>;

/// Sends a canonical `ShareQuery` to a node.
pub type Carrier = Arc<dyn Fn(NodeIndex, Vec<u8>) -> Reply + Send + Sync>;

/// One audit of shares under one fresh challenge.
pub struct ShareAuditor {
    asker: Asker,
    only: Option<KeyName>,
    audit: ShareAudit,
}

#[derive(Clone)]
struct Asker {
    cluster: Arc<Cluster>,
    carrier: Carrier,
    nonce: [u8; 32],
}

impl ShareAuditor {
    /// Begins an audit of one key or of all.
    #[must_use]
    pub fn new(cluster: Arc<Cluster>, carrier: Carrier, only: Option<KeyName>) -> Self {
        let mut nonce = [0; 32];
        rand::rng().fill_bytes(&mut nonce);
        Self { asker: Asker { cluster, carrier, nonce }, only, audit: ShareAudit::default() }
    }

    /// Audits all pages.
    ///
    /// # Errors
    /// As [`Self::page`].
    pub async fn run(mut self) -> Result<ShareAudit, Fault> {
        let mut cursor = self.page(None).await?;
        while cursor.is_some() {
            cursor = self.page(cursor).await?;
        }
        Ok(self.audit)
    }

    /// Returns the results of the pages so far.
    #[must_use]
    pub fn audit(&self) -> &ShareAudit {
        &self.audit
    }

    /// Returns the audit's challenge.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn nonce(&self) -> [u8; 32] {
        self.asker.nonce
    }

    /// Drops the results without a failure, for a caller that needs only their number.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn forget_whole(&mut self) {
        self.audit.whole.clear();
    }

    /// Audits the key versions that follow `after`. Returns the next cursor, or `None` at the end.
    ///
    /// # Errors
    /// A node's fault, if no node lists its keys.
    pub async fn page(&mut self, after: Option<ShareId>) -> Result<Option<ShareId>, Fault> {
        let (epochs, next) = self.list(after.clone()).await?;
        let mut doubtful = self.settle(epochs.into_values().collect(), |_| false).await;
        // A refresh may have erased a share since the list was made. So a share counts as missing
        // only if it is missing twice, and its epoch is still current after that.
        for round in 1..=MAX_ROUNDS {
            if doubtful.is_empty() {
                break;
            }
            tokio::time::sleep(SHARE_RECHECK_PAUSE).await;
            let (mut current, _) = self.list(after.clone()).await?;
            let mut again = Vec::new();
            let mut repeated = Vec::new();
            for (public, shortfall, is_repeated) in doubtful {
                let newer = current.remove(&(public.key.clone(), public.version));
                match newer.filter(|newer| newer.epoch > public.epoch) {
                    // The shares have moved meanwhile, so the missing one may have been erased
                    // rightly.
                    Some(_) if round == MAX_ROUNDS => self.audit.add(shortfall.while_moving()),
                    Some(newer) => again.push(newer),
                    // The epoch is still current, and its second proof has confirmed the loss.
                    None if is_repeated => self.audit.add(shortfall),
                    None if round == MAX_ROUNDS => self.audit.add(shortfall.while_moving()),
                    None => {
                        repeated.push(shortfall.share);
                        again.push(public);
                    }
                }
            }
            doubtful = self.settle(again, |share| repeated.contains(share)).await;
        }
        Ok(next)
    }

    /// Collects proofs and counts the clear results. Returns the epochs with a missing share, each
    /// with whether this was its second proof.
    async fn settle(
        &mut self,
        epochs: Vec<EpochPublic>,
        is_repeated: impl Fn(&ShareId) -> bool,
    ) -> Vec<(EpochPublic, Shortfall, bool)> {
        let mut doubtful = Vec::new();
        for (public, result) in self.prove(epochs).await {
            // Only these losses can come from a race with a ceremony or a deletion.
            if result.failed.values().any(|loss| matches!(loss, Loss::Missing | Loss::Deleted)) {
                let is_repeated = is_repeated(&result.share);
                doubtful.push((public, result, is_repeated));
            } else {
                self.audit.add(result);
            }
        }
        doubtful
    }

    /// Returns the nodes that are still asked. A silent one would delay every page.
    fn responsive(&self) -> Vec<NodeIndex> {
        let nodes = self.asker.cluster.roster().nodes.iter().map(|node| node.index);
        nodes.filter(|node| !self.audit.silent.contains_key(node)).collect()
    }
}

impl Asker {
    /// Asks a node, and verifies that the report is its answer to this query.
    async fn ask(&self, node: NodeIndex, query: &ShareQuery) -> Result<ShareReport, Fault> {
        let question = query.to_bytes();
        let mut answer = (self.carrier)(node, question.clone()).await;
        // A node goes on reading a large disk after the call has ended, and keeps the result.
        let patience = if matches!(query, ShareQuery::Prove { .. }) { MAX_TIMEOUTS } else { 0 };
        for _ in 0..patience {
            if answer.as_ref().is_err_and(|fault| fault.kind == FaultKind::DeadlineExceeded) {
                answer = (self.carrier)(node, question.clone()).await;
            }
        }
        let cluster = &self.cluster;
        // The carrier is not trusted: the signature must be this node's, and cover the nonce.
        let report = Attested::<ShareReport>::from_bytes(&answer?).ok().filter(|report| {
            report.node == node
                && report.answers(&question, cluster.fingerprint(), cluster.roster())
        });
        report.map(|report| report.body).ok_or_else(invalid_answer)
    }
}

fn invalid_answer() -> Fault {
    Fault::unavailable("its answer does not verify")
}

/// The most times that a page is listed again while its shares move.
const MAX_ROUNDS: usize = 6;
/// The most repetitions of a call for a proof that times out.
const MAX_TIMEOUTS: usize = 5;
