//! Failed operations.

use super::identifier::DerivedId;
use crate::base::{Failure, FailureKind, Outcome};
use std::fmt::Display;

pub(super) type Result<T> = std::result::Result<T, Error>;

/// A failure with the Result Reason that the client gets.
#[derive(Debug, thiserror::Error)]
#[error("{failure}")]
pub(super) struct Error {
    pub(super) reason: Reason,
    failure: Failure,
}

/// The Result Reasons in use. KMIP 1.0 has them all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    ItemNotFound = 0x01,
    ResponseTooLarge = 0x02,
    InvalidMessage = 0x04,
    OperationNotSupported = 0x05,
    MissingData = 0x06,
    InvalidField = 0x07,
    FeatureNotSupported = 0x08,
    CryptographicFailure = 0x0a,
    PermissionDenied = 0x0c,
    KeyFormatTypeNotSupported = 0x10,
    GeneralFailure = 0x100,
}

impl Error {
    pub(super) fn new(reason: Reason, message: impl Display) -> Self {
        let kind = match reason {
            Reason::ItemNotFound => FailureKind::NotFound,
            Reason::ResponseTooLarge => FailureKind::TooLarge,
            Reason::InvalidMessage | Reason::MissingData | Reason::InvalidField => {
                FailureKind::Invalid
            }
            Reason::OperationNotSupported
            | Reason::FeatureNotSupported
            | Reason::KeyFormatTypeNotSupported => FailureKind::Unsupported,
            Reason::CryptographicFailure => FailureKind::BadCiphertext,
            Reason::PermissionDenied => FailureKind::Denied,
            Reason::GeneralFailure => FailureKind::Internal,
        };
        Self { reason, failure: Failure::new(kind, message) }
    }

    pub(super) fn invalid(message: impl Display) -> Self {
        Self::new(Reason::InvalidField, message)
    }

    pub(super) fn unsupported(feature: impl Display, cure: &str) -> Self {
        Self::new(Reason::FeatureNotSupported, format!("{feature} is not supported: {cure}"))
    }

    pub(super) fn denied(message: impl Display) -> Self {
        Self::new(Reason::PermissionDenied, message)
    }

    pub(super) fn destroyed() -> Self {
        Self::new(Reason::ItemNotFound, "the object was destroyed")
    }

    /// Reports an identifier for which the store has no object of this client.
    pub(super) fn unknown(id: &str) -> Self {
        if DerivedId::parse(id).is_none() {
            return Self::no_object();
        }
        // A gateway has issued it, so the key probably exists, and its client must not replace it.
        let message = "the store has no such key of this client: check --store, --key and the name \
                       in the certificate, or see --recover";
        Self::new(Reason::GeneralFailure, message)
    }

    pub(super) fn no_object() -> Self {
        Self::new(Reason::ItemNotFound, "this client has no object with this identifier")
    }
}

impl Outcome for Error {
    fn kind(&self) -> FailureKind {
        self.failure.kind
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        let reason = match failure.kind {
            FailureKind::Denied | FailureKind::Disabled => Reason::PermissionDenied,
            // Never Item Not Found: a client could answer that by replacing its key.
            _ => Reason::GeneralFailure,
        };
        Self { reason, failure }
    }
}

impl From<quorate_sdk::Error> for Error {
    fn from(error: quorate_sdk::Error) -> Self {
        Failure::from(error).into()
    }
}
