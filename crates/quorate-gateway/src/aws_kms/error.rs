//! Errors by the names from which AWS's libraries choose an exception and decide to retry.

use crate::{
    aws::sigv4::Rejection,
    base::{Failure, FailureKind, Outcome, json_response},
};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use quorate_sdk::ErrorKind;
use serde_json::json;
use std::fmt::Display;

#[derive(Debug, thiserror::Error)]
#[error("{failure}")]
pub(super) struct KmsError {
    name: &'static str,
    failure: Failure,
}

impl KmsError {
    /// Returns an error for which AWS has a more specific name than that of its kind.
    pub(super) fn named(name: &'static str, kind: FailureKind, message: impl Display) -> Self {
        Self { name, failure: Failure::new(kind, message) }
    }

    pub(super) fn new(kind: FailureKind, message: impl Display) -> Self {
        Failure::new(kind, message).into()
    }

    pub(super) fn invalid(message: impl Display) -> Self {
        Self::new(FailureKind::Invalid, message)
    }

    pub(super) fn unsupported(feature: &str, reason: &str) -> Self {
        Self::new(FailureKind::Unsupported, format!("{feature} is not supported: {reason}"))
    }

    pub(super) fn limit(message: impl Display) -> Self {
        Self::named("LimitExceededException", FailureKind::TooLarge, message)
    }

    /// Returns the error for a parameter that breaks a rule, in the words of AWS.
    pub(super) fn constraint(parameter: &str, value: Option<&str>, rule: &str) -> Self {
        let shown = value.map(|value| value.escape_default().take(256).collect::<String>());
        let value = shown.map(|value| format!(" '{value}'")).unwrap_or_default();
        Self::invalid(format!(
            "1 validation error detected: Value{value} at '{parameter}' failed to satisfy \
             constraint: Member must {rule}"
        ))
    }

    pub(super) fn not_among(parameter: &str, value: &str, choices: &[&str]) -> Self {
        let rule = format!("satisfy enum value set: [{}]", choices.join(", "));
        Self::constraint(parameter, Some(value), &rule)
    }

    /// Returns the error for a key that is deleted or awaits its deletion.
    pub(super) fn deleted(message: impl Display) -> Self {
        Self::named("KMSInvalidStateException", FailureKind::Disabled, message)
    }
}

impl From<Failure> for KmsError {
    fn from(failure: Failure) -> Self {
        let name = match failure.kind {
            FailureKind::Invalid | FailureKind::TooLarge => "ValidationException",
            FailureKind::Unsupported => "UnsupportedOperationException",
            FailureKind::Unauthenticated => "UnrecognizedClientException",
            FailureKind::Denied => "AccessDeniedException",
            FailureKind::Throttled => "ThrottlingException",
            FailureKind::Disabled => "DisabledException",
            FailureKind::WrongPurpose => "InvalidKeyUsageException",
            FailureKind::NotFound => "NotFoundException",
            FailureKind::BadCiphertext => "InvalidCiphertextException",
            FailureKind::BadSignature => "KMSInvalidSignatureException",
            FailureKind::Unavailable => "DependencyTimeoutException",
            FailureKind::Verification | FailureKind::Internal => "KMSInternalException",
        };
        Self { name, failure }
    }
}

impl From<quorate_sdk::Error> for KmsError {
    fn from(error: quorate_sdk::Error) -> Self {
        match error.kind() {
            // `FailureKind` counts these as disabled, but AWS has another exception for them.
            ErrorKind::PendingDeletion | ErrorKind::Destroyed => Self::deleted(error),
            ErrorKind::OlderVersion => {
                Self::deleted(format!("{error}; the key's name or alias leads to its new id"))
            }
            _ => Failure::from(error).into(),
        }
    }
}

impl From<Rejection> for KmsError {
    fn from(rejection: Rejection) -> Self {
        let name = match rejection {
            Rejection::Missing => "MissingAuthenticationTokenException",
            Rejection::Malformed(_) => "IncompleteSignatureException",
            Rejection::UnknownAccessKey => "UnrecognizedClientException",
            Rejection::Scope(_) | Rejection::Expired | Rejection::Mismatch => {
                "InvalidSignatureException"
            }
        };
        Self::named(name, FailureKind::Unauthenticated, rejection)
    }
}

impl Outcome for KmsError {
    fn kind(&self) -> FailureKind {
        self.failure.kind
    }
}

impl IntoResponse for KmsError {
    fn into_response(self) -> Response {
        let status = match self.kind() {
            FailureKind::Unauthenticated => StatusCode::UNAUTHORIZED,
            // AWS's libraries retry after a 500, so they ride out a short loss of the quorum.
            FailureKind::Unavailable | FailureKind::Verification | FailureKind::Internal => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            // AWS KMS uses 400 even for a missing key or throttling. Clients go by the name.
            _ => StatusCode::BAD_REQUEST,
        };
        exception(status, self.name, &self.failure.message)
    }
}

/// Returns the answer to a successful dry run, which has the form of an error.
pub(super) fn dry_run_succeeded() -> Response {
    let message = "the request would have succeeded, but DryRun is set";
    exception(StatusCode::BAD_REQUEST, "DryRunOperationException", message)
}

fn exception(status: StatusCode, name: &str, message: &str) -> Response {
    json_response(status, &json!({ "__type": name, "message": message }))
}
