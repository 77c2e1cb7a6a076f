//! The classification of errors that programs act on.

use super::{Error, released};
use crate::timing::now;
use quorate_rpc::FaultKind;
use quorate_types::{RefusalReason, Why};
use std::{fmt, time::Duration};

/// The class of an [`enum@Error`]. Later releases may add classes, so a `match` needs a `_` arm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// An argument is malformed or exceeds a limit.
    InvalidInput,
    /// The ciphertext is damaged, or belongs to another cluster, key or context.
    InvalidCiphertext,
    /// The signature is not valid for this key and message.
    InvalidSignature,
    /// The cluster has no such key or version.
    UnknownKey,
    /// The key's purpose does not allow the operation.
    WrongPurpose,
    /// Only a newer version of the key may perform the operation.
    OlderVersion,
    /// The client is unknown or revoked, has no grant, or does not meet a condition of its grant.
    Denied,
    /// Operators have disabled the key or this version.
    Disabled,
    /// Operators have scheduled the key's deletion, and can still cancel it.
    PendingDeletion,
    /// The nodes have destroyed the key.
    Destroyed,
    /// The request exceeds what the grant's limit leaves for this minute or day.
    RateLimited,
    /// Fewer than `t` nodes gave a usable answer.
    NoQuorum,
    /// The coordinators or nodes are unreachable or overloaded, or failed during the call.
    Unavailable,
    /// The call exceeded its time limit.
    Timeout,
    /// The nodes refused the request's time, and their clocks differ from this machine's.
    Clock,
    /// A coordinator or node sent data that does not verify, or the roster chain does not verify.
    Tampering,
    /// The coordinator or node does not offer the call, usually because its release is older.
    Incompatible,
    /// An order or call is not valid in the cluster's current state, or its ceremony failed.
    Rejected,
    /// The home directory, the identity key, a pin or the client's configuration is unusable.
    Setup,
    /// The caller's reader or writer failed.
    Io,
    /// The SDK has a bug.
    Internal,
    /// The order is announced, and waits for its cooling-off.
    Waiting,
}

impl ErrorKind {
    /// Returns a stable name in snake case, for logs and the labels of metrics.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::InvalidInput => "invalid_input",
            Self::InvalidCiphertext => "invalid_ciphertext",
            Self::InvalidSignature => "invalid_signature",
            Self::UnknownKey => "unknown_key",
            Self::WrongPurpose => "wrong_purpose",
            Self::OlderVersion => "older_version",
            Self::Denied => "denied",
            Self::Disabled => "disabled",
            Self::PendingDeletion => "pending_deletion",
            Self::Destroyed => "destroyed",
            Self::RateLimited => "rate_limited",
            Self::NoQuorum => "no_quorum",
            Self::Unavailable => "unavailable",
            Self::Timeout => "timeout",
            Self::Clock => "clock",
            Self::Tampering => "tampering",
            Self::Incompatible => "incompatible",
            Self::Rejected => "rejected",
            Self::Setup => "setup",
            Self::Io => "io",
            Self::Internal => "internal",
            Self::Waiting => "waiting",
        }
    }

    /// Returns whether the same call may succeed later without any change by the caller.
    #[must_use]
    pub const fn is_retryable(self) -> bool {
        matches!(self, Self::RateLimited | Self::NoQuorum | Self::Unavailable | Self::Timeout)
    }

    const fn from_refusal(reason: RefusalReason) -> Self {
        use RefusalReason as Reason;
        match reason {
            Reason::UnknownKey => Self::UnknownKey,
            Reason::NotGranted | Reason::GrantExpired | Reason::UnknownClient => Self::Denied,
            Reason::WrongPurpose => Self::WrongPurpose,
            Reason::OlderVersion => Self::OlderVersion,
            Reason::Disabled => Self::Disabled,
            Reason::PendingDeletion => Self::PendingDeletion,
            Reason::Destroyed => Self::Destroyed,
            Reason::Clock => Self::Clock,
            Reason::Expired => Self::Timeout,
            Reason::InvalidItem => Self::InvalidInput,
            Reason::ItemsMismatch => Self::Tampering,
            // `Busy` becomes a refusal only at a grant's limit. Overloaded nodes count as missing.
            Reason::Busy => Self::RateLimited,
            // The next call has a new request id and new nonces, and follows moved shares.
            Reason::Replayed | Reason::NoShare | Reason::NonceGone | Reason::TooManyNonces => {
                Self::Unavailable
            }
        }
    }

    const fn from_fault(kind: FaultKind) -> Self {
        match kind {
            FaultKind::InvalidArgument | FaultKind::OutOfRange => Self::InvalidInput,
            FaultKind::Unauthenticated | FaultKind::PermissionDenied => Self::Denied,
            FaultKind::NotFound => Self::UnknownKey,
            FaultKind::AlreadyExists | FaultKind::FailedPrecondition => Self::Rejected,
            FaultKind::Unimplemented => Self::Incompatible,
            FaultKind::DeadlineExceeded => Self::Timeout,
            // These concern one server, so the next call may reach a healthy one.
            FaultKind::ResourceExhausted
            | FaultKind::Unavailable
            | FaultKind::Internal
            | FaultKind::DataLoss
            | FaultKind::WrongPeer
            | FaultKind::Quarantined => Self::Unavailable,
        }
    }
}

impl fmt::Display for ErrorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Error {
    /// Returns the class of the error. Prefer it to the variants: one cause can arrive in several
    /// variants, depending on whether the client, a coordinator or the nodes noticed it.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            // The requests of a client whose clock is slow have expired before they are sent.
            Self::Refused { reason: RefusalReason::Expired, .. }
                if self.clock_ahead().is_some_and(|millis| millis >= 1000) =>
            {
                ErrorKind::Clock
            }
            Self::Refused { reason, .. } => ErrorKind::from_refusal(*reason),
            Self::Party { fault, .. } => ErrorKind::from_fault(fault.kind),
            Self::Invalid(message) => released::kind_of_invalid(message),
            Self::WrongPurpose { .. } => ErrorKind::WrongPurpose,
            Self::NoQuorum { .. } => ErrorKind::NoQuorum,
            Self::Verification { .. } | Self::Roster(_) => ErrorKind::Tampering,
            Self::Ciphertext(_) => ErrorKind::InvalidCiphertext,
            Self::Signature { .. } => ErrorKind::InvalidSignature,
            Self::UnknownKey { .. } => ErrorKind::UnknownKey,
            Self::Order(_) | Self::Import(_) | Self::Ceremony(_) => ErrorKind::Rejected,
            Self::Home(error) if error.is_verification() => ErrorKind::Tampering,
            Self::Home(_) | Self::KeyFile(_) | Self::Pin(_) => ErrorKind::Setup,
            Self::Io { .. } => ErrorKind::Io,
        }
    }

    /// Returns whether the same call may succeed later. The client has already tried the other
    /// nodes and coordinators, so pause first, for [`Error::retry_after`] if that is known.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        self.kind().is_retryable() || self.awaited_nodes().is_some()
    }

    /// Returns the time until a grant's limit is reset, or the pause that a server asked for.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        if let Self::Party { fault, .. } = self {
            // A server may attach a pause to a decision, which no waiting changes.
            return fault.retry_after.filter(|_| self.is_retryable());
        }
        let Why::Limit { window, retry_at, .. } = self.unmet()? else { return None };
        let remaining = Duration::from_millis(retry_at.0.saturating_sub(now().0));
        // `retry_at` comes from the nodes' clocks. No wait needs to be longer than one window.
        Some(remaining.min(Duration::from_millis(window.length())))
    }
}
