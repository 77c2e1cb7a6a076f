//! The errors of the SDK, and the parties that they name.

mod ciphertext;
#[doc(hidden)]
pub mod codes;
pub(crate) mod deletion;
mod diagnosis;
pub(crate) mod home;
mod import;
pub(crate) mod kind;
mod pin;
pub(crate) mod refusal;
pub(crate) mod released;
mod replaced;

pub use self::{ciphertext::CiphertextError, home::HomeError, import::ImportError, pin::PinError};

use quorate_rpc::{Fault, FaultKind, reason::Reason};
use quorate_types::{
    CertificateError, CodecError, Jurisdiction, KeyFileError, KeyName, KeyVersion, NodeIndex,
    Operation, OrderError, PartyName, Purpose, RefusalReason, Roster, RosterError, Why,
};
use std::{fmt, io};
use thiserror::Error;

/// A node with its name and jurisdictions, for messages and reports.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeRef {
    /// The node's index in the roster.
    pub index: NodeIndex,
    /// The node's name; `None` if it has left the roster.
    pub name: Option<PartyName>,
    /// The jurisdictions that can compel the node: its location and its provider's home.
    pub jurisdictions: Vec<Jurisdiction>,
}

impl NodeRef {
    /// Looks a node up in a roster.
    #[must_use]
    pub fn from_roster(roster: &Roster, index: NodeIndex) -> Self {
        let node = roster.node(index);
        Self {
            index,
            name: node.map(|n| n.name.clone()),
            jurisdictions: node
                .map(|n| n.jurisdictions().into_iter().cloned().collect())
                .unwrap_or_default(),
        }
    }
}

impl fmt::Display for NodeRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{name}")?,
            None => write!(f, "node {}", self.index)?,
        }
        for (at, jurisdiction) in self.jurisdictions.iter().enumerate() {
            write!(f, "{}{jurisdiction}", if at == 0 { " (" } else { ", " })?;
        }
        f.write_str(if self.jurisdictions.is_empty() { "" } else { ")" })
    }
}

/// A node that gave no usable answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    /// The node whose answer is missing.
    pub node: NodeRef,
    /// A short description, such as "unreachable", "timed out" or the node's refusal.
    pub reason: String,
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.node, self.reason)
    }
}

/// The party to blame for data that does not verify.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Culprit {
    /// The relaying party, which delivered invalid data or withheld newer data.
    Coordinator(String),
    /// Nodes whose own messages are the evidence.
    Nodes(Vec<NodeRef>),
}

impl fmt::Display for Culprit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Coordinator(name) => f.write_str(name),
            Self::Nodes(nodes) => f.write_str(&join(nodes)),
        }
    }
}

/// The failure of an operation. It displays as one line for people; programs use [`Error::kind`]
/// or [`Error::code`].
#[derive(Debug, Error)]
pub enum Error {
    /// Nodes signed refusals, and too few others remain for a quorum. Without nodes, the client itself
    /// has refused to encrypt under a version that is disabled, awaits deletion or is destroyed.
    #[error("refused: {}{}", refusal::rule(*.reason, nodes), refusers(nodes, *.item))]
    Refused {
        /// The reason that most of the refusing nodes gave.
        reason: RefusalReason,
        /// The nodes that gave this reason.
        nodes: Vec<NodeRef>,
        /// The position of the refused item in its request, from 0.
        item: Option<usize>,
    },
    /// The key's purpose does not allow the operation, so no node was asked.
    #[error("refused: key {name} is to {purpose} and nothing else; it cannot {operation}")]
    WrongPurpose {
        /// The name of the key.
        name: KeyName,
        /// The purpose of the key.
        purpose: Purpose,
        /// The operation that the caller requested.
        operation: Operation,
    },
    /// Too few nodes answer.
    #[error("no quorum: {got} of the {needed} nodes needed answered; missing: {}", join(missing))]
    NoQuorum {
        /// Nodes without an answer.
        missing: Vec<Missing>,
        /// The key's threshold `t`.
        needed: usize,
        /// The number of usable answers of one epoch.
        got: usize,
    },
    /// A coordinator or nodes sent data that does not verify.
    #[error("verification failed: {culprit} {what}")]
    Verification {
        /// The party to blame.
        culprit: Culprit,
        /// The culprit's action, as the rest of a sentence.
        what: String,
    },
    /// The ciphertext is damaged, or does not match the cluster, key or context.
    #[error(transparent)]
    Ciphertext(#[from] CiphertextError),
    /// The signature is not valid for this key and message.
    #[error("verification failed: under key {name} version {version}: {reason}")]
    Signature {
        /// The name of the key.
        name: KeyName,
        /// The version that was used to verify.
        version: KeyVersion,
        /// The check that failed.
        reason: String,
    },
    /// A roster chain that the caller supplied does not verify.
    #[error(transparent)]
    Roster(#[from] RosterError),
    /// The cluster has no such key or version.
    #[error("the cluster has no key {name}{}", version.map_or(String::new(), |v| format!(" version {v}")))]
    UnknownKey {
        /// The name that was requested.
        name: KeyName,
        /// The version asked for; `None` for the newest.
        version: Option<KeyVersion>,
    },
    /// A coordinator or node was unreachable, or rejected the call.
    #[error("{party}: {fault}")]
    Party {
        /// The name of the coordinator or node.
        party: String,
        /// The failure of the call.
        fault: Fault,
    },
    /// The order is invalid or has expired.
    #[error(transparent)]
    Order(#[from] OrderError),
    /// The owner of an imported key refused to deal it.
    #[error("nothing was dealt: {0}")]
    Import(#[from] ImportError),
    /// The order was delivered, but its ceremony did not finish.
    #[error("the order was not carried out: {0}")]
    Ceremony(String),
    /// The home directory is unusable.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The identity key does not open.
    #[error(transparent)]
    KeyFile(#[from] KeyFileError),
    /// A pin cannot be read or stored.
    #[error(transparent)]
    Pin(#[from] PinError),
    /// An argument is invalid, or no other variant fits; [`Error::kind`] distinguishes the cases.
    #[error("{0}")]
    Invalid(String),
    /// A stream cannot be read or written.
    #[error("{what}: {error}")]
    Io {
        /// The activity that failed.
        what: &'static str,
        /// The error of the reader or writer.
        error: io::Error,
    },
}

impl Error {
    /// Returns the exit code of the command `quorate`: 3 for a refusal by policy, 4 for no quorum,
    /// 5 for a failed verification, and otherwise 1.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Refused { .. } | Self::WrongPurpose { .. } => 3,
            Self::Party { .. } if self.is_denied() => 3,
            Self::NoQuorum { .. } => 4,
            Self::Verification { .. }
            | Self::Ciphertext(_)
            | Self::Signature { .. }
            | Self::Roster(_) => 5,
            Self::Home(error) if error.is_verification() => 5,
            _ if self.kind() == kind::ErrorKind::Waiting => 8,
            _ => 1,
        }
    }

    /// Returns the condition of a grant that a refused request did not meet. For a limit, this
    /// includes the time to ask again. Available for the newest 1,024 refusals of the process.
    #[must_use]
    pub fn unmet(&self) -> Option<Why> {
        let Self::Refused { nodes, .. } = self else { return None };
        refusal::details(nodes).unmet
    }

    /// Returns by how many milliseconds the nodes' clocks were ahead of the client's (negative:
    /// behind), if they refused a request for its time. Available for the newest 1,024 refusals.
    #[must_use]
    pub fn clock_ahead(&self) -> Option<i64> {
        let Self::Refused { nodes, .. } = self else { return None };
        refusal::details(nodes).clock_ahead
    }

    /// Returns whether the call could succeed through another coordinator.
    pub(crate) fn may_succeed_elsewhere(&self) -> bool {
        match self {
            // A coordinator cannot prove that a key is absent. Its decisions do not bind other
            // coordinators either, which may run another release.
            Self::NoQuorum { .. } | Self::UnknownKey { .. } | Self::Party { .. } => true,
            Self::Verification { culprit, .. } => matches!(culprit, Culprit::Coordinator(_)),
            // A coordinator can cause these refusals by delaying or repeating a request.
            Self::Refused { reason, .. } => matches!(
                reason,
                RefusalReason::Clock | RefusalReason::Expired | RefusalReason::Replayed
            ),
            _ => false,
        }
    }

    /// Returns whether the call was refused for overload, by the cluster or by this client's queue.
    /// [`Error::retry_after`] then has the pause, and the kind is [`kind::ErrorKind::Unavailable`].
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.overload_pause().is_some()
    }

    /// Returns the pause that an overloaded party has asked for.
    pub(crate) fn overload_pause(&self) -> Option<std::time::Duration> {
        let Self::Party { fault, .. } = self else { return None };
        fault.retry_after.filter(|_| fault.kind == FaultKind::ResourceExhausted)
    }

    /// Returns whether a party was unreachable or temporarily unable to serve.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn is_outage(&self) -> bool {
        matches!(self, Self::Party { fault, .. } if fault.retry() != quorate_rpc::Retry::Never)
    }

    /// Returns whether a party denied a call, because it does not know this identity or the
    /// identity has no grant. [`kind::ErrorKind::Denied`] also covers the nodes' signed refusals.
    #[must_use]
    pub fn is_denied(&self) -> bool {
        matches!(self, Self::Party { fault, .. } if fault.kind == FaultKind::PermissionDenied)
    }

    /// Returns whether no node that answered has the key, whether or not the others may. Not a stable
    /// interface.
    #[doc(hidden)]
    #[must_use]
    pub fn is_key_unseen(&self) -> bool {
        matches!(self, Self::UnknownKey { .. }) || self.is_key_unreachable()
    }

    /// Returns whether no node that answered has the key, and the others may.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn is_key_unreachable(&self) -> bool {
        matches!(self, Self::Party { fault, .. } if Reason::KeyUnreachable.explains(fault))
    }

    /// Ranks errors by how much they explain. Among several parties' errors the highest is
    /// reported.
    pub(crate) fn weight(&self) -> u8 {
        match self {
            Self::Verification { .. } => 5,
            Self::Refused { .. } => 4,
            Self::NoQuorum { .. } => 3,
            // A party that responds explains more than an unreachable one.
            Self::Party { fault, .. } => u8::from(!is_silence(fault.kind) || self.is_key_unseen()),
            _ => 2,
        }
    }

    /// Adds advice to the most informative error of `asked` coordinators, if none was reachable.
    pub(crate) fn with_outage_advice(self, asked: usize) -> Self {
        let Self::Party { party, fault } = self else { return self };
        // Silence has the lowest weight, so it is reported only if every coordinator was silent.
        if !is_silence(fault.kind) {
            return Self::Party { party, fault };
        }
        let party = match asked {
            0 | 1 => format!("{party}, the only coordinator that was asked"),
            n => format!("none of {n} coordinators answers"),
        };
        let message =
            format!("{}; {WITHOUT_COORDINATOR}. {}", fault.message, replaced::ROSTER_ADVICE);
        Self::Party { party, fault: Fault { message, ..fault } }
    }

    /// Not a stable interface.
    #[doc(hidden)]
    pub fn party(party: &str, mut fault: Fault) -> Self {
        // On the wire this outage is "not found", as earlier clients expect.
        if Reason::KeyUnreachable.explains(&fault) {
            fault.kind = FaultKind::Unavailable;
        }
        Self::Party { party: party.to_owned(), fault }
    }

    /// Not a stable interface.
    #[doc(hidden)]
    pub fn coordinator(party: &str, what: impl Into<String>) -> Self {
        Self::Verification { culprit: Culprit::Coordinator(party.to_owned()), what: what.into() }
    }
}

/// The advice for when no coordinator answers.
const WITHOUT_COORDINATOR: &str = "the nodes may still answer: bypass the coordinators with \
                                   --direct. If all are lost, operators put another one in their \
                                   place: docs/recover/runbooks.md, \"Every coordinator is lost\"";

/// Returns whether a fault means that the party itself never responded.
pub const fn is_silence(kind: FaultKind) -> bool {
    matches!(kind, FaultKind::Unavailable | FaultKind::DeadlineExceeded | FaultKind::WrongPeer)
}

impl From<CodecError> for Error {
    fn from(error: CodecError) -> Self {
        Self::Invalid(error.to_string())
    }
}

/// Blames `party` for a record that does not verify.
pub(crate) fn bad_record(party: &str, name: &KeyName, error: &CertificateError) -> Error {
    Error::coordinator(party, format!("sent a record of key {name} that does not verify: {error}"))
}

/// Formats a list as `a, b and c`.
fn join<T: fmt::Display>(items: &[T]) -> String {
    let texts: Vec<String> = items.iter().map(T::to_string).collect();
    match texts.split_last() {
        None => "nobody".into(),
        Some((only, [])) => only.clone(),
        Some((last, rest)) => format!("{} and {last}", rest.join(", ")),
    }
}

fn refusers(nodes: &[NodeRef], item: Option<usize>) -> String {
    match (nodes, item) {
        ([], None) => String::new(),
        (_, None) => format!(" ({})", join(nodes)),
        (_, Some(item)) => format!(" ({}; item {item})", join(nodes)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_of_all_coordinators_is_explained() {
        let silent = || Error::party("first", Fault::unavailable("connection refused"));
        let text = silent().with_outage_advice(2).to_string();
        assert!(text.starts_with("none of 2 coordinators answers: unreachable: "), "{text}");
        assert!(text.contains("--direct") && text.contains("docs/recover/runbooks.md"), "{text}");
        let denied = Error::party("second", Fault::denied("no"));
        assert!(denied.weight() > silent().weight());
        assert_eq!(denied.with_outage_advice(2).to_string(), "second: denied: no");
    }
}
