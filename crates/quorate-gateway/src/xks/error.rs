//! Errors by the names of the specification. AWS shows its caller a text for the name, and writes
//! the message to CloudWatch.

use crate::{
    aws::sigv4::Rejection,
    base::{Failure, FailureKind, Outcome, json_response},
};
use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, header::ALLOW};
use serde_json::json;

#[derive(Debug, thiserror::Error)]
pub(super) enum XksError {
    #[error("no operation has this path")]
    Path,
    #[error("the method must be POST")]
    Method,
    #[error(transparent)]
    Signature(#[from] Rejection),
    #[error(transparent)]
    Failure(#[from] Failure),
}

impl Outcome for XksError {
    fn kind(&self) -> FailureKind {
        match self {
            Self::Path | Self::Method => FailureKind::Invalid,
            Self::Signature(_) => FailureKind::Unauthenticated,
            Self::Failure(failure) => failure.kind,
        }
    }
}

impl IntoResponse for XksError {
    fn into_response(self) -> Response {
        let (status, name) = match self {
            Self::Path => (StatusCode::NOT_FOUND, "InvalidUriPathException"),
            Self::Method => (StatusCode::METHOD_NOT_ALLOWED, "UnsupportedOperationException"),
            Self::Signature(_) | Self::Failure(_) => status_and_name(self.kind()),
        };
        let body = json!({ "errorName": name, "errorMessage": printable(&self.to_string()) });
        let mut response = json_response(status, &body);
        // HTTP requires a 405 to list the allowed methods.
        if status == StatusCode::METHOD_NOT_ALLOWED {
            response.headers_mut().insert(ALLOW, HeaderValue::from_static("POST"));
        }
        response
    }
}

fn status_and_name(kind: FailureKind) -> (StatusCode, &'static str) {
    use FailureKind as Kind;
    match kind {
        Kind::Invalid | Kind::BadSignature => (StatusCode::BAD_REQUEST, "ValidationException"),
        Kind::Disabled => (StatusCode::BAD_REQUEST, "InvalidStateException"),
        Kind::BadCiphertext => (StatusCode::BAD_REQUEST, "InvalidCiphertextException"),
        Kind::WrongPurpose => (StatusCode::BAD_REQUEST, "InvalidKeyUsageException"),
        Kind::Unauthenticated => (StatusCode::UNAUTHORIZED, "AuthenticationFailedException"),
        Kind::Denied => (StatusCode::FORBIDDEN, "AccessDeniedException"),
        Kind::NotFound => (StatusCode::NOT_FOUND, "KeyNotFoundException"),
        Kind::Throttled => (StatusCode::TOO_MANY_REQUESTS, "ThrottlingException"),
        Kind::TooLarge | Kind::Unsupported => {
            (StatusCode::NOT_IMPLEMENTED, "UnsupportedOperationException")
        }
        Kind::Unavailable => (StatusCode::SERVICE_UNAVAILABLE, "DependencyTimeoutException"),
        Kind::Verification | Kind::Internal => {
            (StatusCode::INTERNAL_SERVER_ERROR, "InternalException")
        }
    }
}

/// Fits a message to the specification: fewer than 512 characters, all of them printable ASCII.
fn printable(message: &str) -> String {
    message.chars().map(|c| if matches!(c, ' '..='~') { c } else { '?' }).take(511).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn messages_are_short_printable_ascii() {
        assert_eq!(super::printable("Zürich\n~"), "Z?rich?~");
        assert_eq!(super::printable(&"é".repeat(600)).len(), 511);
    }
}
