//! Types for the causes that the released [`Error`] can only carry as text.
//!
//! Programs match on all variants of `Error` and name all fields of [`Missing`], so neither can grow.
//! The SDK writes these texts itself, and no other module reads them. Only `quorate_rpc::reason`
//! knows the words of servers.

use super::{CiphertextError, Error, Missing, NodeRef, kind::ErrorKind};
use quorate_rpc::{
    FaultKind,
    reason::{Label, Reason},
};
use quorate_types::{KeyName, KeyVersion, RefusalReason};

/// The cause of a node's missing answer. Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingCause {
    /// The call to the node has failed in this way.
    Fault(FaultKind),
    /// The node has refused an item as invalid.
    InvalidItem,
    /// The node's release does not have the call.
    OlderRelease,
    /// The node lacks a canary.
    Canary,
    /// The node has bound the approval to another request.
    ApprovalSpent,
    /// Only the node's answer could tell a liar from a wrong item.
    Undecided,
    /// Nothing acts on the cause.
    Other,
}

impl MissingCause {
    /// Parses the label of a `NodeFailure`, or the SDK's own description.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn from_reason(reason: &str) -> Self {
        match Label::from_text(reason) {
            Some(Label::Fault(kind)) => Self::Fault(kind),
            Some(Label::OlderRelease) => Self::OlderRelease,
            _ if reason == FaultKind::PermissionDenied.as_str() => {
                Self::Fault(FaultKind::PermissionDenied)
            }
            _ if reason.ends_with(UNDECIDED) => Self::Undecided,
            Some(Label::Reason(Reason::ApprovalSpent)) => Self::ApprovalSpent,
            _ if reason.contains(&RefusalReason::InvalidItem.to_string()) => Self::InvalidItem,
            _ if reason.contains("canary") => Self::Canary,
            _ => Self::Other,
        }
    }
}

impl Missing {
    /// Returns the cause as a value. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn cause(&self) -> MissingCause {
        MissingCause::from_reason(&self.reason)
    }
}

impl Error {
    /// Returns whether a quorum lacks a node for this cause. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn misses_node(&self, cause: MissingCause) -> bool {
        matches!(self, Self::NoQuorum { missing, .. } if missing.iter().any(|m| m.cause() == cause))
    }

    /// Returns whether a workload could not get its statement. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn is_from_issuer(&self) -> bool {
        let Self::Party { party, .. } = self else { return false };
        party == TOKEN || party.split(' ').next() == Some(ISSUER)
    }

    /// Returns the key version that the newest seal voids. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn lost_version(&self) -> Option<(KeyName, KeyVersion)> {
        let Self::Invalid(message) = self else { return None };
        let mut words = message.strip_prefix(VOID_VERSION)?.split(' ');
        Some((words.next()?.parse().ok()?, KeyVersion::new(words.nth(1)?.parse().ok()?)?))
    }

    /// Returns the key that a ciphertext names, if it was refused because the reader
    /// [requires](crate::Client::requiring_key) another one.
    #[must_use]
    pub fn unexpected_key(&self) -> Option<KeyName> {
        let Self::Ciphertext(CiphertextError::Head(message)) = self else { return None };
        message.strip_prefix(OTHER_KEY)?.split_once(',')?.0.parse().ok()
    }

    /// Creates the error for a ciphertext of another key than the required one.
    pub(crate) fn other_key(actual: &KeyName, required: &KeyName) -> Self {
        CiphertextError::Head(format!("{OTHER_KEY}{actual}, not to {required}")).into()
    }

    /// Creates the error for an order that was not carried out, with the nodes that it lacks.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn ceremony(message: &str, silent: &[NodeRef]) -> Self {
        let nodes: Vec<String> = silent.iter().map(NodeRef::to_string).collect();
        Self::Ceremony(match nodes.is_empty() {
            // A message can end with a user's text, which must not pass for the list.
            true if awaited(message).is_some() => format!("{message}."),
            true => message.to_owned(),
            false => format!("{message}{AWAITS}{})", nodes.join(", ")),
        })
    }

    /// Returns the names of the nodes for whose silence a ceremony has failed.
    pub(super) fn awaited_nodes(&self) -> Option<Vec<&str>> {
        let Self::Ceremony(message) = self else { return None };
        awaited(message)
    }

    /// Returns whether the inbox has no order with the caller's ID.
    pub(super) fn is_unknown_order(&self) -> bool {
        matches!(self, Self::Invalid(message) if message.starts_with(NO_PENDING_ORDER))
    }

    /// Creates the error for a key version whose birth the newest seal voids.
    #[doc(hidden)]
    #[must_use]
    pub fn void_version(name: &KeyName, version: KeyVersion) -> Self {
        Self::Invalid(format!(
            "{VOID_VERSION}{name} version {version} is not among those that operators kept when \
             they recovered or sealed the cluster; look the key up again for its newest version"
        ))
    }

    /// Creates the error for a state that only a bug of this crate can cause.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn internal(cause: impl std::fmt::Display) -> Self {
        Self::Invalid(format!("{INTERNAL}{cause}"))
    }
}

fn awaited(message: &str) -> Option<Vec<&str>> {
    let (_, nodes) = message.strip_suffix(')')?.rsplit_once(AWAITS)?;
    // Every other part is a node's jurisdictions.
    let names = nodes.split(['(', ')']).step_by(2).flat_map(|part| part.split(','));
    Some(names.map(str::trim).filter(|name| !name.is_empty()).collect())
}

/// Classifies an [`Error::Invalid`], of which a few are not the caller's fault.
pub(super) fn kind_of_invalid(message: &str) -> ErrorKind {
    match message {
        SHARES_KEEP_MOVING | SIGNERS_KEEP_FAILING | TOO_FEW_NONCES => ErrorKind::Unavailable,
        NO_COORDINATOR => ErrorKind::Setup,
        _ if message.starts_with(NO_HOME) => ErrorKind::Setup,
        _ if message.starts_with(VOID_VERSION) => ErrorKind::UnknownKey,
        _ if message.starts_with(WAITS) => ErrorKind::Waiting,
        _ if message.starts_with(INTERNAL) => ErrorKind::Internal,
        _ => ErrorKind::InvalidInput,
    }
}

pub(crate) const SHARES_KEEP_MOVING: &str = "the shares of the key keep moving; try again";
pub(crate) const SIGNERS_KEEP_FAILING: &str =
    "no set of nodes signs together: each time another one fails; try again";
pub(crate) const TOO_FEW_NONCES: &str = "the nodes drew nonces, but no t of them enough; try again";
pub(crate) const NO_COORDINATOR: &str = "no coordinator is known: the roster names none";
pub(crate) const NO_HOME: &str = "a client needs a home directory";
/// The beginning of the message about an order that waits.
pub const WAITS: &str = "cooling-off: ";
/// The beginning of the message about an ID that the inbox lacks.
pub const NO_PENDING_ORDER: &str = "no pending order begins with";
pub(super) const OTHER_KEY: &str = "the ciphertext belongs to key ";
const AWAITS: &str = " (waiting for ";
const VOID_VERSION: &str = "the version is lost: key ";
const INTERNAL: &str = "internal error: ";

/// The parties that a workload's failures name. An issuer's address may follow.
pub(crate) const ISSUER: &str = "issuer";
pub(crate) const TOKEN: &str = "the workload's token";

/// Ends the reason of each node whose answer would decide between a liar and a wrong item.
pub(crate) const UNDECIDED: &str =
    " (its answer is needed to tell a wrong context or a damaged ciphertext from a lying node)";
