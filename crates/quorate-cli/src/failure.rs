//! Exit codes, and the failure that the released functions of this crate return.
//!
//! Programs name all fields of [`Failure`], so it has no room for an error code. Commands use the
//! private module `error`.

pub use crate::error::code;

use crate::error;
use serde_json::Value;
use std::fmt;

/// The failure of a command.
#[derive(Clone, Debug)]
pub struct Failure {
    /// A one-line explanation for people.
    pub message: String,
    /// The process's exit code.
    pub code: u8,
    /// Structured data for the JSON output.
    pub details: Details,
}

/// The nodes involved in a failure, and its remedy.
#[derive(Clone, Debug, Default)]
pub struct Details {
    /// The nodes that refused, gave no answer or broke the protocol.
    pub nodes: Vec<Value>,
    /// The command that solves the problem, if there is one.
    pub advice: Option<&'static str>,
}

impl Failure {
    /// A failure with this exit code.
    pub fn with_code(code: u8, message: impl fmt::Display) -> Self {
        Self { message: message.to_string(), code, details: Details::default() }
    }

    /// A failure with the general exit code.
    pub fn new(message: impl fmt::Display) -> Self {
        Self::with_code(code::FAILED, message)
    }

    /// The command line is wrong.
    pub fn usage(message: impl fmt::Display) -> Self {
        Self::with_code(code::USAGE, message)
    }

    /// A proof, signature or format does not verify.
    pub fn verification(message: impl fmt::Display) -> Self {
        Self::with_code(code::VERIFICATION, message)
    }

    /// An I/O error on the file or stream named `what`.
    pub fn io(what: impl fmt::Display, error: &std::io::Error) -> Self {
        error::Failure::io(what, error).into()
    }

    /// The failure as a JSON document, with `kind`, `message`, `nodes` and `advice`.
    #[must_use]
    pub fn json(&self) -> Value {
        error::Failure::from(self.clone()).json_with(Value::Null)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&error::Failure::from(self.clone()), f)
    }
}

impl From<error::Failure> for Failure {
    fn from(error::Failure { message, code, details }: error::Failure) -> Self {
        Self { message, code, details: Details { nodes: details.nodes, advice: details.advice } }
    }
}

impl From<Failure> for error::Failure {
    fn from(Failure { message, code, details: Details { nodes, advice } }: Failure) -> Self {
        Self {
            message,
            code,
            details: error::Details { nodes, advice, ..error::Details::default() },
        }
    }
}

macro_rules! conversions {
    ($($source:ty,)*) => {$(
        impl From<$source> for Failure {
            fn from(source: $source) -> Self {
                error::Failure::from(source).into()
            }
        }
    )*};
}

conversions! {
    quorate_client::Error,
    quorate_client::MandateError,
    quorate_client::admin::AdminError,
    quorate_client::admin::RosterChangeError,
    quorate_client::backup::BackupError,
    quorate_client::ordering::OrderingError,
    quorate_client::recovery::RecoveryError,
    quorate_client::ssh_agent::AgentError,
}
