//! The errors of a client whose parties or keys were replaced, as in a recovery.

use super::{Error, Missing, is_silence, kind};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{KeyName, KeyVersion};

/// The advice for a client that has reached nobody, and has found no newer roster.
pub(super) const ROSTER_ADVICE: &str = "If the cluster has moved or was recovered, this home may need a newer roster.json from an operator";

impl Error {
    /// Returns whether another key than the roster's has answered at a party's address.
    pub(crate) fn met_stranger(&self) -> bool {
        match self {
            Self::Party { fault, .. } => fault.kind == FaultKind::WrongPeer,
            Self::NoQuorum { missing, .. } => missing.iter().any(|m| has(m, FaultKind::WrongPeer)),
            _ => false,
        }
    }

    /// Adds advice to the error of a direct call, if it has reached no node of the roster.
    pub(crate) fn with_roster_advice(mut self) -> Self {
        let is_gone = |m: &Missing| has(m, FaultKind::WrongPeer) || has(m, FaultKind::Unavailable);
        let text = match &mut self {
            Self::Party { fault: Fault { kind, message, .. }, .. } if is_silence(*kind) => message,
            Self::NoQuorum { missing, got: 0, .. } if missing.iter().all(is_gone) => {
                // The error has no field for advice, and its text ends with this reason.
                let Some(last) = missing.last_mut() else { return self };
                &mut last.reason
            }
            _ => return self,
        };
        *text = format!("{text}. {ROSTER_ADVICE}");
        self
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

fn has(missing: &Missing, kind: FaultKind) -> bool {
    missing.reason.starts_with(kind.as_str())
}
