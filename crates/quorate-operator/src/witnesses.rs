//! The nodes' cosignatures of one another's logs, and the verification of all logs against them.
//!
//! [`Operator::witnessed_logs`] reads what the witnesses know. [`Operator::verify_logs`] also
//! compares it with fresh checkpoints, and checks the entries.

mod entries;
mod finding;
pub mod log;
mod relays;
pub(crate) mod tail;
mod verify;

pub use finding::{LogFinding, Problem};
pub use quorate_quorum::{OutsideError, OutsideWitness};
#[doc(hidden)]
pub use quorate_witness::Witnessed;
pub use quorate_witness::{Evidence, Flaw, NodeLog};
pub use verify::{Verification, VerifiedLog, VerifyOptions};

use crate::operator::Operator;
use quorate_sdk::{
    Error,
    internal::{CALL_TIMEOUT, PROBE_TIMEOUT},
};
use quorate_types::{Millis, NodeIndex};
use quorate_witness::{Cosignature, Mark, SignedHead};
use relays::Relays;

/// The verified testimonies of all witnesses, by log.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct WitnessedLogs {
    /// The log of each node of the newest roster.
    pub logs: Vec<WitnessedLog>,
    /// The witnesses without a valid testimony, each with the reason.
    pub silent: Vec<(NodeIndex, String)>,
    /// The silent witnesses that run an older release, or are reached through a coordinator that
    /// does. This is unverified.
    pub outdated: Vec<NodeIndex>,
}

/// The witnesses' knowledge of one log.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct WitnessedLog {
    /// The node whose log this is.
    pub node: NodeIndex,
    /// The newest cosignature of each witness.
    pub cosigned: Vec<Cosigned>,
    /// The witnesses that have long had no fresh checkpoint of the log.
    pub overdue_at: Vec<NodeIndex>,
    /// The proof that the node has rewound or forked its log.
    pub evidence: Option<Evidence>,
}

/// A verified cosignature.
#[derive(Clone, Debug)]
pub struct Cosigned {
    /// The node that has cosigned.
    pub witness: NodeIndex,
    /// The number of entries under the checkpoint.
    pub size: u64,
    /// The time of the cosignature, by the witness's clock.
    pub at: Millis,
    head: SignedHead,
    cosignature: Cosignature,
    marks: Vec<Mark>,
}

impl Operator {
    /// Fetches and verifies every node's testimony about its peers' logs. This changes nothing.
    ///
    /// # Errors
    /// [`Error::Party`] if this identity is not an operator's.
    pub async fn witnessed_logs(&self) -> Result<WitnessedLogs, Error> {
        Ok(Relays::new(self, CALL_TIMEOUT).await?.witnessed(false).await)
    }

    /// Fetches only evidence and overdue logs, which is quick in a cluster of any size.
    ///
    /// # Errors
    /// As [`Operator::witnessed_logs`].
    pub async fn log_alarms(&self) -> Result<WitnessedLogs, Error> {
        Ok(Relays::new(self, PROBE_TIMEOUT).await?.witnessed(true).await)
    }
}

impl Relays {
    async fn witnessed(&self, alarms_only: bool) -> WitnessedLogs {
        // Begin with an empty record for each log, and fill them from the testimonies.
        let logs = self.cluster.roster().nodes.iter().map(|entry| WitnessedLog {
            node: entry.index,
            cosigned: Vec::new(),
            overdue_at: Vec::new(),
            evidence: None,
        });
        let mut collected =
            WitnessedLogs { logs: logs.collect(), silent: Vec::new(), outdated: Vec::new() };
        for (NodeLog { node: witness, .. }, testimony) in
            self.each(|relays, log| relays.testimony(log, alarms_only)).await
        {
            let testimony = match testimony {
                Ok(testimony) => testimony,
                Err(silence) => {
                    collected.outdated.extend(silence.is_outdated.then_some(witness));
                    collected.silent.push((witness, silence.reason));
                    continue;
                }
            };
            // A testimony is one witness's view of all logs. Regroup it by log.
            for log in &mut collected.logs {
                log.overdue_at.extend(testimony.overdue.contains(&log.node).then_some(witness));
                let Some(seen) = testimony.observations.iter().find(|o| o.node == log.node) else {
                    continue;
                };
                // Evidence proves itself, so that of a single witness is enough.
                log.evidence = log.evidence.take().or_else(|| seen.evidence.clone());
                log.cosigned.extend(seen.cosigned.map(|(head, cosignature)| Cosigned {
                    witness,
                    size: head.tree.size,
                    at: cosignature.at(),
                    head,
                    cosignature,
                    marks: seen.marks.clone(),
                }));
            }
        }
        collected
    }
}
