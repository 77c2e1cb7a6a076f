//! The reasons for which a step of a recovery stops.

use quorate_recovery::PlanError;
use quorate_sdk::{Error, FileError};
use quorate_types::{Hash, Millis, PartyName};
use std::path::PathBuf;
use thiserror::Error;

/// The failure of a step of a recovery. The step can be repeated.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RecoveryError {
    /// A call to the cluster has failed, or too few nodes take part.
    #[error(transparent)]
    Call(#[from] Error),
    /// The operator's SSH key has not signed.
    #[error(transparent)]
    Agent(#[from] crate::ssh_agent::AgentError),
    /// A file cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// There is no plan, or no signed one.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// The plan's file is damaged.
    #[error("{path}: {reason}; copy it again from the operator who wrote it")]
    DamagedPlan {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// The folder has a plan.
    #[error("{0} exists, and others may have signed it or dealt for it: name another folder")]
    Exists(PathBuf),
    /// The plan leaves out this many key versions, and the signer has not accepted that.
    #[error("the recovery would leave out key versions with too few shares: {0}")]
    LosesKeys(usize),
    /// The plan goes on without the newest seal, and the signer has not accepted that.
    #[error("the plan lacks the newest seal, so what former operators signed counts again")]
    LosesSeal,
    /// The signer has given no code for these new nodes.
    #[error("none of the given codes is that of {}", .0.iter().map(PartyName::as_str).collect::<Vec<_>>().join(", "))]
    Unconfirmed(Vec<PartyName>),
    /// The operator has signed another roster of the same version.
    #[error(
        "this operator has signed recovery {recovery:.16} in {folder} as roster version {version}, and \
         a second roster of that version would fork the cluster"
    )]
    Pledged {
        /// The version of both rosters.
        version: u32,
        /// The hash of the earlier recovery, in hexadecimal.
        recovery: String,
        /// The folder in which it was signed.
        folder: PathBuf,
        /// Whether it is known to have its quorum, so that it cannot be abandoned.
        is_complete: bool,
    },
    /// The home's key is no operator's.
    #[error("this home's key is no operator's of the cluster")]
    NotOperator,
    /// The recovery's orders are not valid now.
    #[error("{0}")]
    Untimely(String),
    /// No version has enough dealers.
    #[error("too few disks and custodians have dealt for any key version")]
    AwaitsDealers,
    /// The new nodes prove no version, so there is nothing to confirm.
    #[error("no key version is back")]
    NothingBack,
    /// Nodes lack an order without which keys must not come back.
    #[error("{0}")]
    Refused(String),
    /// No source has these freezes and rules with enough signatures, and the operator has neither
    /// kept nor dropped them.
    #[error("it is unknown whether these restrictions were in force: {}", .0.iter().map(|hash| hash.short()).collect::<Vec<_>>().join(", "))]
    Undecided(Vec<Hash>),
    /// The nodes have not signed what a confirmation rests on.
    #[error("{0}")]
    Unproven(String),
    /// The sources lack frames that this operator's fetch has listed in a backup.
    #[error("the backup has lost a part of what {0} has fetched, such as a freeze or a revocation")]
    IncompleteBackup(PartyName),
    /// The signer has given this code, and the plan has no whole backup with it.
    #[error("the plan has no whole backup with the code {0:?}")]
    OtherBackup(String),
    /// The plan's backup is older than the last one that the signer's home has fetched.
    #[error(
        "the backup is older than the copy that this home fetched at {fetched_at}, and lacks \
         {lacking} of its orders, rules and key versions"
    )]
    #[non_exhaustive]
    OlderBackup {
        /// The time of that fetch.
        fetched_at: Millis,
        /// The number of its entries that no source has.
        lacking: usize,
    },
}

impl RecoveryError {
    pub(super) fn io(path: impl Into<PathBuf>, error: std::io::Error) -> Self {
        Self::File(FileError::Io { path: path.into(), error })
    }
}
