//! The errors of a client whose parties or keys were replaced, as in a recovery.

use super::{Error, is_silence, kind};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{KeyName, KeyVersion};

/// The advice for a client that has reached nobody, and has found no newer roster.
pub(super) const ROSTER_ADVICE: &str = "If the cluster has moved or was recovered, this home may need a newer roster.json from an operator";

impl Error {
    /// Returns whether another key than the roster's has answered at a party's address.
    pub(crate) fn met_stranger(&self) -> bool {
        match self {
            Self::Party { fault, .. } => fault.kind == FaultKind::WrongPeer,
            Self::NoQuorum { missing, .. } => {
                missing.iter().any(|node| node.reason == FaultKind::WrongPeer.as_str())
            }
            _ => false,
        }
    }

    /// Adds advice to the error of a direct call, if it has reached no node of the roster.
    pub(crate) fn with_roster_advice(self) -> Self {
        match self {
            Self::Party { party, fault } if is_silence(fault.kind) => {
                let message = format!("{}. {ROSTER_ADVICE}", fault.message);
                Self::Party { party, fault: Fault { message, ..fault } }
            }
            other => other,
        }
    }

    /// Creates the error for a key version whose birth the newest seal voids.
    pub(crate) fn void_version(name: &KeyName, version: KeyVersion) -> Self {
        Self::Invalid(format!(
            "{}key {name} version {version} is not among those that operators kept when they \
             recovered or sealed the cluster; look the key up again for its newest version",
            kind::VOID_VERSION
        ))
    }
}
