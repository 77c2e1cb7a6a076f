//! Responses in OpenBao's envelopes.

use super::{document::Document, fields::SecretJson, form, route::parameter};
use crate::base::{Failure, FailureKind, RetryHeader, json_response};
use axum::{
    body::Bytes,
    response::{IntoResponse, Response},
};
use http::StatusCode;
use quorate_sdk::Millis;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// A status with a JSON body.
pub(super) struct Reply {
    status: StatusCode,
    body: SecretJson,
    /// It replaces the body's `data`.
    secret: Option<Document>,
    retry: Option<RetryHeader>,
}

impl Reply {
    /// Returns a reply without an envelope.
    pub(super) fn bare(status: StatusCode, body: Value) -> Self {
        Self { status, body: SecretJson(body), secret: None, retry: None }
    }

    /// Returns the envelope of a success.
    pub(super) fn data(data: Value) -> Self {
        let envelope = json!({
            "request_id": request_id(), "lease_id": "", "renewable": false, "lease_duration": 0,
            "wrap_info": null, "warnings": null, "auth": null,
        });
        // `json!` would copy the data and drop the original unwiped.
        Self::bare(StatusCode::OK, envelope).with("data", data)
    }

    /// Returns the envelope of a stored secret.
    pub(super) fn secret(data: Document) -> Self {
        Self { secret: Some(data), ..Self::data(Value::Null) }
    }

    /// Returns the part of a list that a query's `after` and `limit` select.
    pub(super) fn page(names: &BTreeSet<String>, query: Option<&str>) -> Result<Self, Failure> {
        let after = form::unescape(parameter(query, "after").unwrap_or_default().as_bytes());
        let after = after.ok_or_else(|| Failure::invalid("after must be escaped UTF-8"))?;
        let limit = parameter(query, "limit").filter(|limit| !limit.is_empty()).unwrap_or("0");
        let limit: i64 =
            limit.parse().map_err(|_| Failure::invalid("limit must be a whole number"))?;
        let limit = usize::try_from(limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
        let names: Vec<_> = names.iter().filter(|name| **name > *after).take(limit).collect();
        // OpenBao answers an empty list with 404.
        Ok(if names.is_empty() { Self::nothing() } else { Self::data(json!({ "keys": names })) })
    }

    pub(super) fn error(status: StatusCode, message: &str) -> Self {
        Self::bare(status, json!({ "errors": [message] }))
    }

    /// Returns a 404 without a message, which clients read as an empty result.
    pub(super) fn nothing() -> Self {
        Self::bare(StatusCode::NOT_FOUND, json!({ "errors": [] }))
    }

    pub(super) fn no_content() -> Self {
        Self::data(Value::Null).with_status(StatusCode::NO_CONTENT)
    }

    pub(super) fn wrong_method() -> Self {
        Self::error(StatusCode::METHOD_NOT_ALLOWED, "unsupported operation")
    }

    /// Returns the reply for a path below no mount.
    pub(super) fn no_handler() -> Self {
        Self::error(
            StatusCode::NOT_FOUND,
            "no handler for route: no engine is enabled at this path",
        )
    }

    /// Adds a warning to an envelope. As in OpenBao, a reply without content then gets a body.
    pub(super) fn warn(&mut self, text: &str) {
        match self.body.0.get_mut("warnings") {
            Some(Value::Array(warnings)) => warnings.push(text.into()),
            Some(none) => *none = json!([text]),
            None => return,
        }
        if self.status == StatusCode::NO_CONTENT {
            self.status = StatusCode::OK;
        }
    }

    /// Adds a warning unless that would change the status, which callers may compare with Vault's.
    pub(super) fn remark(&mut self, text: &str) {
        if self.status != StatusCode::NO_CONTENT {
            self.warn(text);
        }
    }

    /// Sets a field of the envelope.
    pub(super) fn with(mut self, field: &str, value: Value) -> Self {
        self.body.0[field] = value;
        self
    }

    pub(super) fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    pub(super) fn with_retry(self, retry: Option<RetryHeader>) -> Self {
        Self { retry, ..self }
    }
}

impl From<Failure> for Reply {
    fn from(failure: Failure) -> Self {
        // Clients recognize a refusal by OpenBao's words.
        let prefix = if failure.kind == FailureKind::Denied { "permission denied: " } else { "" };
        Self::error(status(failure.kind), &format!("{prefix}{}", failure.message))
            .with_retry(failure.retry_header())
    }
}

impl IntoResponse for Reply {
    fn into_response(self) -> Response {
        if self.status == StatusCode::NO_CONTENT {
            return self.status.into_response();
        }
        let mut response = json_response(self.status, &self.body.0);
        if let Some(secret) = self.secret {
            let body = Document::from_value(&self.body.0).with("data", secret);
            *response.body_mut() = Bytes::from_owner(body.to_bytes()).into();
        }
        (self.retry, response).into_response()
    }
}

/// Returns the status that OpenBao's clients expect for a failure.
pub(super) fn status(kind: FailureKind) -> StatusCode {
    match kind {
        FailureKind::Invalid
        | FailureKind::Unsupported
        | FailureKind::Disabled
        | FailureKind::WrongPurpose
        | FailureKind::NotFound
        | FailureKind::BadCiphertext
        | FailureKind::BadSignature => StatusCode::BAD_REQUEST,
        // OpenBao answers a bad token with 403, not 401, and clients log in again on that status.
        FailureKind::Unauthenticated | FailureKind::Denied => StatusCode::FORBIDDEN,
        FailureKind::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        FailureKind::Throttled => StatusCode::TOO_MANY_REQUESTS,
        FailureKind::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        FailureKind::Verification | FailureKind::Internal => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// Formats a time as in RFC 3339.
pub(super) fn timestamp(time: Millis) -> String {
    time.to_string().replace(' ', "T")
}

/// Returns random digits in the layout of a UUID.
fn request_id() -> String {
    let digits = hex::encode(rand::random::<[u8; 16]>());
    [0..8, 8..12, 12..16, 16..20, 20..32].map(|group| &digits[group]).join("-")
}
