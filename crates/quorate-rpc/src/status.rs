//! Errors on the wire: the only place that maps to and from gRPC status.
//!
//! Outages have no reliable code: a refused TLS certificate arrives as `UNKNOWN`, and a lost
//! connection as any of three codes. So this module lists the codes that are *decisions*, which a
//! retry would not change, and treats all others as outages.

use crate::{
    channel::DialError,
    fields::FieldError,
    reason::{self, Reason},
    timing,
    v1::PipelineStatus,
};
use std::{error::Error, fmt, time::Duration};
use tonic::{Code, Status, metadata::MetadataValue};

/// The reason why a call failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum FaultKind {
    /// The caller's message is invalid in any state of the server.
    InvalidArgument,
    /// Signature or key is missing or wrong.
    Unauthenticated,
    /// The caller lacks the permission.
    PermissionDenied,
    /// The requested object does not exist.
    NotFound,
    /// A different object already has this name or position.
    AlreadyExists,
    /// The server's state or version does not allow the call.
    FailedPrecondition,
    /// A message exceeds its size limit.
    OutOfRange,
    /// The peer has no such method, because it is older or has another role.
    Unimplemented,
    /// The peer is overloaded, or a quota is used up.
    ResourceExhausted,
    /// The peer is not serving or not reachable.
    Unavailable,
    /// No answer arrived in time.
    DeadlineExceeded,
    /// A bug of the peer or of the transport.
    Internal,
    /// The peer's store is damaged.
    DataLoss,
    /// Another key answers at the peer's address. Only the dialling side sees this kind.
    WrongPeer,
    /// The node is in quarantine. Only the node sees this kind; callers get `Unavailable`.
    Quarantined,
}

impl FaultKind {
    /// Returns a constant label for logs, metrics and `NodeFailure.reason`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::InvalidArgument => "invalid",
            Self::Unauthenticated => "unauthenticated",
            Self::PermissionDenied => "denied",
            Self::NotFound => "not found",
            Self::AlreadyExists => "exists",
            Self::FailedPrecondition => "precondition",
            Self::OutOfRange => "too large",
            Self::Unimplemented => "unimplemented",
            Self::ResourceExhausted => "overloaded",
            Self::Unavailable => "unreachable",
            Self::DeadlineExceeded => "timed out",
            Self::Internal => "internal",
            Self::DataLoss => "damaged",
            Self::WrongPeer => "wrong peer",
            Self::Quarantined => "quarantined",
        }
    }

    /// Returns whether the peer has decided: the same call gets the same answer from it.
    #[must_use]
    pub const fn is_decision(self) -> bool {
        matches!(
            self,
            Self::InvalidArgument
                | Self::Unauthenticated
                | Self::PermissionDenied
                | Self::NotFound
                | Self::AlreadyExists
                | Self::FailedPrecondition
                | Self::OutOfRange
                | Self::Unimplemented
        )
    }

    const fn code(self) -> Code {
        match self {
            Self::InvalidArgument => Code::InvalidArgument,
            Self::Unauthenticated => Code::Unauthenticated,
            Self::PermissionDenied => Code::PermissionDenied,
            Self::NotFound => Code::NotFound,
            Self::AlreadyExists => Code::AlreadyExists,
            Self::FailedPrecondition => Code::FailedPrecondition,
            Self::OutOfRange => Code::OutOfRange,
            Self::Unimplemented => Code::Unimplemented,
            Self::ResourceExhausted => Code::ResourceExhausted,
            // gRPC has no codes for a wrong peer or for quarantine.
            Self::Unavailable | Self::WrongPeer | Self::Quarantined => Code::Unavailable,
            Self::DeadlineExceeded => Code::DeadlineExceeded,
            Self::Internal => Code::Internal,
            Self::DataLoss => Code::DataLoss,
        }
    }

    const fn from_code(code: Code) -> Self {
        match code {
            Code::InvalidArgument => Self::InvalidArgument,
            Code::Unauthenticated => Self::Unauthenticated,
            Code::PermissionDenied => Self::PermissionDenied,
            Code::NotFound => Self::NotFound,
            Code::AlreadyExists => Self::AlreadyExists,
            Code::FailedPrecondition => Self::FailedPrecondition,
            Code::OutOfRange => Self::OutOfRange,
            Code::Unimplemented => Self::Unimplemented,
            Code::ResourceExhausted => Self::ResourceExhausted,
            // tonic reports its own time limits as cancelled.
            Code::DeadlineExceeded | Code::Cancelled => Self::DeadlineExceeded,
            Code::DataLoss => Self::DataLoss,
            Code::Internal => Self::Internal,
            // A refused handshake and a connection that was cut arrive with these codes.
            Code::Unavailable | Code::Unknown | Code::Aborted | Code::Ok => Self::Unavailable,
        }
    }
}

/// The retry that a fault allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retry {
    /// No retry, because the fault is a decision.
    Never,
    /// Ask another peer, or this one later; requests are idempotent by their id.
    Elsewhere,
    /// Like `Elsewhere`, but this peer asks for a pause first.
    After(Duration),
}

/// A failed call, to be sent or as received. The text is for people: constant words and
/// names, never a secret and never the caller's bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// The category of the fault.
    pub kind: FaultKind,
    /// A line for people that states the rule and the remedy.
    pub message: String,
    /// A pause that the server asks for.
    pub retry_after: Option<Duration>,
}

impl Fault {
    /// Creates the fault of a node that withholds its answer for lack of cosignatures.
    #[must_use]
    pub fn not_cosigned() -> Self {
        Reason::NotCosigned.fault(FaultKind::FailedPrecondition, "")
    }

    /// Returns the constant text for `NodeFailure.reason`.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        // Only our own constants are passed on, never a text that a node has chosen.
        match Reason::from_fault(self) {
            Some(Reason::NotCosigned) => Reason::NotCosigned.phrase(),
            // The wire has one code for both, but a node in quarantine is running.
            Some(Reason::Quarantined) if self.kind == FaultKind::Unavailable => {
                FaultKind::Quarantined.as_str()
            }
            _ => self.kind.as_str(),
        }
    }

    /// Creates a fault of this kind.
    #[must_use]
    pub fn new(kind: FaultKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), retry_after: None }
    }

    /// Creates the fault for an invalid message.
    #[must_use]
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(FaultKind::InvalidArgument, message)
    }

    /// Creates the fault for a missing permission.
    #[must_use]
    pub fn denied(message: impl Into<String>) -> Self {
        Self::new(FaultKind::PermissionDenied, message)
    }

    /// Creates the refusal for an identity that the cluster does not know.
    #[must_use]
    pub fn stranger() -> Self {
        Reason::UnknownClient.fault(
            FaultKind::PermissionDenied,
            ", or was revoked: an operator makes it known with `quorate client add`, an issuer \
             with a new statement; a revoked client needs a new key",
        )
    }

    /// Creates the refusal for a caller with neither a certificate nor a pass.
    #[must_use]
    pub fn anonymous() -> Self {
        Self::denied(
            "this call needs a pass in the header quorate-pass-bin (`quorate client pass` prints one), or a connection \
             with a client certificate",
        )
    }

    /// Creates the refusal for a client that asks about a key without a grant.
    #[must_use]
    pub fn not_granted() -> Self {
        let advice = ": an operator does that with `quorate key grant`";
        Reason::NotGranted.fault(FaultKind::PermissionDenied, advice)
    }

    /// Creates the fault for an outage.
    #[must_use]
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(FaultKind::Unavailable, message)
    }

    /// Creates the fault for an overload, which asks the caller to pause.
    #[must_use]
    pub fn overloaded(message: impl Into<String>, pause: Duration) -> Self {
        Self { retry_after: Some(pause), ..Self::new(FaultKind::ResourceExhausted, message) }
    }

    /// Returns whether the peer has certainly not processed the call. Any call may then be repeated
    /// at once, even one that is not idempotent.
    #[must_use]
    pub fn is_unprocessed(&self) -> bool {
        self.kind == FaultKind::Unavailable && self.retry_after == Some(Duration::ZERO)
    }

    /// Returns the retry that this fault allows.
    #[must_use]
    pub fn retry(&self) -> Retry {
        match (self.kind.is_decision(), self.retry_after) {
            (true, _) => Retry::Never,
            (false, None) => Retry::Elsewhere,
            (false, Some(pause)) => Retry::After(pause),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.kind.as_str(), self.message)
    }
}

impl Error for Fault {}

impl From<FieldError> for Fault {
    fn from(error: FieldError) -> Self {
        let kind = match error {
            FieldError::Version { .. } => FaultKind::FailedPrecondition,
            _ => FaultKind::InvalidArgument,
        };
        Self::new(kind, error.to_string())
    }
}

impl From<FieldError> for Status {
    fn from(error: FieldError) -> Self {
        Fault::from(error).into()
    }
}

impl From<Fault> for Status {
    fn from(fault: Fault) -> Self {
        let reason = Reason::from_fault(&fault);
        let mut status = Self::new(fault.kind.code(), fault.message);
        if let Some(reason) = reason {
            reason.write(status.metadata_mut());
        }
        if let Some(pause) = fault.retry_after {
            let millis = u64::try_from(pause.as_millis()).unwrap_or(timing::MAX_RETRY_PAUSE_MILLIS);
            status.metadata_mut().insert(PUSHBACK, MetadataValue::from(millis));
        }
        status
    }
}

impl From<&Status> for Fault {
    fn from(status: &Status) -> Self {
        // Only local errors have a source, so a peer's status cannot pose as a dial error.
        if let Some(dial) = source_of::<DialError>(status) {
            return Self::new(dial.kind(), dial.to_string());
        }
        // In both cases the server has not begun the call, so any call may be repeated.
        if source_of::<h2::Error>(status).is_some_and(is_refused)
            || source_of::<hyper::Error>(status).is_some_and(hyper::Error::is_canceled)
        {
            let text = "the connection ended, or was full, before the call was taken";
            // A pause of zero is the mark that `is_unprocessed` looks for.
            return Self { retry_after: Some(Duration::ZERO), ..Self::unavailable(text) };
        }
        let pause = status.metadata().get(PUSHBACK).and_then(|v| v.to_str().ok()?.parse().ok());
        Self {
            kind: FaultKind::from_code(status.code()),
            message: printable(&reason::with_stated(status.metadata(), status.message())),
            // The peer chooses the pause, so it is capped.
            retry_after: pause
                .map(|ms: u64| Duration::from_millis(ms.min(timing::MAX_RETRY_PAUSE_MILLIS))),
        }
    }
}

impl From<Status> for Fault {
    fn from(status: Status) -> Self {
        Self::from(&status)
    }
}

impl From<Fault> for PipelineStatus {
    fn from(fault: Fault) -> Self {
        let millis = |pause: Duration| u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
        let retry_after_millis = fault.retry_after.map(millis);
        Self { code: fault.kind.code().into(), message: fault.message, retry_after_millis }
    }
}

impl From<PipelineStatus> for Fault {
    fn from(received: PipelineStatus) -> Self {
        // By way of `Status`, the peer's text and pause get the same limits as in a unary call.
        let mut status = Status::new(received.code.into(), received.message);
        if let Some(millis) = received.retry_after_millis {
            status.metadata_mut().insert(PUSHBACK, MetadataValue::from(millis));
        }
        status.into()
    }
}

/// gRPC's standard header for a requested pause (gRFC A6).
const PUSHBACK: &str = "grpc-retry-pushback-ms";
/// The most characters of a peer's message that are kept.
const MAX_MESSAGE: usize = 512;

/// Truncates a peer's text and replaces its control characters.
fn printable(text: &str) -> String {
    // The text ends up in logs and on terminals, where it could forge lines or escape sequences.
    let text: String = text.chars().take(MAX_MESSAGE).collect();
    let text = text.replace(char::is_control, "\u{fffd}");
    quorate_host::visible::text(&text).chars().take(MAX_MESSAGE).collect()
}

/// Returns whether the peer has refused a stream, or announced by GOAWAY that it will not process
/// it (RFC 9113, section 8.7).
fn is_refused(error: &h2::Error) -> bool {
    let reason = error.reason();
    reason == Some(h2::Reason::REFUSED_STREAM)
        || (error.is_go_away() && error.is_remote() && reason == Some(h2::Reason::NO_ERROR))
}

fn source_of<E: Error + 'static>(status: &Status) -> Option<&E> {
    // tonic and hyper wrap the original error in several layers.
    let mut next = status.source();
    while let Some(error) = next {
        if let Some(found) = error.downcast_ref() {
            return Some(found);
        }
        next = error.source();
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quarantine_is_not_reported_as_unreachable() {
        assert_eq!(Fault::unavailable("in quarantine for good: a copy").reason(), "quarantined");
        assert_eq!(Fault::unavailable("connection refused").reason(), "unreachable");
    }

    const ALL: [FaultKind; 13] = [
        FaultKind::InvalidArgument,
        FaultKind::Unauthenticated,
        FaultKind::PermissionDenied,
        FaultKind::NotFound,
        FaultKind::AlreadyExists,
        FaultKind::FailedPrecondition,
        FaultKind::OutOfRange,
        FaultKind::Unimplemented,
        FaultKind::ResourceExhausted,
        FaultKind::Unavailable,
        FaultKind::DeadlineExceeded,
        FaultKind::Internal,
        FaultKind::DataLoss,
    ];

    #[test]
    fn every_kind_survives_the_wire() {
        for kind in ALL {
            let fault = Fault::new(kind, "because");
            assert_eq!(Fault::from(Status::from(fault.clone())), fault);
        }
    }

    #[test]
    fn a_pause_survives_and_is_capped() {
        let fault = Fault::overloaded("class requests is full", Duration::from_millis(50));
        let back = Fault::from(Status::from(fault));
        assert_eq!(back.retry(), Retry::After(Duration::from_millis(50)));
        let greedy = Fault::overloaded("go away", Duration::from_secs(86_400));
        let back = Fault::from(Status::from(greedy));
        assert_eq!(back.retry(), Retry::After(Duration::from_secs(10)));
    }

    #[test]
    fn refused_streams_may_be_asked_again_at_once() {
        let fault =
            |reason: h2::Reason| Fault::from(Status::from_error(Box::new(h2::Error::from(reason))));
        assert!(fault(h2::Reason::REFUSED_STREAM).is_unprocessed());
        assert!(!fault(h2::Reason::CANCEL).is_unprocessed());
        assert!(!Fault::unavailable("down").is_unprocessed());
    }

    #[test]
    fn decisions_are_never_retried_and_outages_are() {
        for code in (0..=16).map(Code::from).filter(|c| *c != Code::Ok) {
            let retry = Fault::from(Status::new(code, "")).retry();
            let decided = matches!(
                code,
                Code::InvalidArgument
                    | Code::NotFound
                    | Code::AlreadyExists
                    | Code::PermissionDenied
                    | Code::FailedPrecondition
                    | Code::OutOfRange
                    | Code::Unimplemented
                    | Code::Unauthenticated
            );
            assert_eq!(retry == Retry::Never, decided, "{code:?}");
        }
    }

    #[test]
    fn a_peers_text_cannot_drive_the_terminal() {
        let status = Status::internal(format!("\u{1b}[2Jgone\n{}", "x".repeat(10_000)));
        let fault = Fault::from(status);
        assert!(!fault.message.contains(['\u{1b}', '\n']));
        assert_eq!(fault.message.chars().count(), MAX_MESSAGE);
    }
}
