//! The SDK's errors, as the classes of `quorate.errors` that the pure engine raises for them.

use pyo3::prelude::*;
use quorate_sdk::{
    CodecError, Culprit, Error, ErrorKind, Fault, FaultKind, MandateError, NodeRef, Why,
    error_codes::Diagnostic,
};
use serde_json::{Value, json};

/// The name of a class, the message, and the error's attributes as a JSON object.
#[derive(Clone, IntoPyObject)]
pub(crate) struct Failure(&'static str, String, String);

impl Failure {
    pub(crate) fn invalid(message: impl ToString) -> Self {
        Self::new("InvalidError", &message, &json!({}))
    }

    pub(crate) fn ciphertext(message: impl ToString) -> Self {
        Self::new("CiphertextError", &message, &json!({}))
    }

    pub(crate) fn inherited() -> Self {
        Self::new(
            "QuorateError",
            &"the call began before a fork, and runs in the parent",
            &json!({}),
        )
    }

    pub(crate) fn cut_off() -> Self {
        Self::new("PartyError", &"the program has closed the call's connection", &json!({}))
    }

    pub(crate) fn unfinished() -> Self {
        Self::new("QuorateError", &"internal error: the call ended without a result", &json!({}))
    }

    fn diagnosed(
        class: &'static str,
        message: &impl ToString,
        mut attributes: Value,
        diagnostic: &Diagnostic,
    ) -> Self {
        attributes["diagnostic"] = diagnostic.json();
        Self::new(class, message, &attributes)
    }

    fn new(class: &'static str, message: &impl ToString, attributes: &Value) -> Self {
        Self(class, message.to_string(), attributes.to_string())
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let plain = |class| (class, json!({}));
        let (class, attributes) = match &error {
            Error::Refused { reason, nodes, .. } => {
                let unmet = error.unmet().as_ref().map(unmet);
                let attributes =
                    json!({ "nodes": texts(nodes), "code": reason.code(), "unmet": unmet });
                ("RefusedError", attributes)
            }
            Error::NoQuorum { missing, needed, got } => {
                let attributes = json!({ "got": got, "needed": needed, "missing": texts(missing) });
                ("NoQuorumError", attributes)
            }
            Error::Verification { culprit, .. } => {
                let nodes = match culprit {
                    Culprit::Nodes(nodes) => indices(nodes),
                    Culprit::Coordinator(_) => Vec::new(),
                };
                ("VerificationError", json!({ "culprit": culprit.to_string(), "nodes": nodes }))
            }
            Error::UnknownKey { name, version } => {
                let version = version.map(|version| version.get());
                ("UnknownKeyError", json!({ "name": name.as_str(), "version": version }))
            }
            Error::Party { fault, .. } if error.is_from_issuer() => ("IssuerError", flags(fault)),
            Error::Party { .. } if error.is_key_unseen() => plain("KeyUnreachableError"),
            Error::Party { fault, .. } => ("PartyError", flags(fault)),
            Error::Ceremony(_) => plain("PartyError"),
            Error::WrongPurpose { .. } => plain("WrongPurposeError"),
            Error::Ciphertext(_) => plain("CiphertextError"),
            Error::Signature { .. } => plain("SignatureError"),
            Error::Order(_) => plain("OrderError"),
            Error::Roster(_) => plain("RosterError"),
            Error::Home(_) if error.kind() == ErrorKind::Tampering => plain("RosterError"),
            // The errors of a caller's streams never pass the SDK, so `Io` is the journal's.
            Error::Home(_) | Error::KeyFile(_) | Error::Pin(_) | Error::Io { .. } => {
                plain("HomeError")
            }
            Error::Invalid(_) | Error::Import(_) => match error.lost_version() {
                Some((name, version)) => {
                    ("VoidVersionError", json!({ "name": name.as_str(), "version": version.get() }))
                }
                None if error.kind() == ErrorKind::Internal => plain("QuorateError"),
                None => plain("InvalidError"),
            },
        };
        Self::diagnosed(class, &error, attributes, &error.diagnostic())
    }
}

impl From<MandateError> for Failure {
    fn from(error: MandateError) -> Self {
        let (message, diagnostic) = (error.to_string(), error.diagnostic());
        let (class, attributes) = match error {
            MandateError::Call(error) => return error.into(),
            MandateError::NoMandate(name) => ("NoMandateError", json!({ "name": name.as_str() })),
            MandateError::Exists(name) => ("KeyExistsError", json!({ "name": name.as_str() })),
            MandateError::NoKey(name) => ("NoMandatedKeyError", json!({ "name": name.as_str() })),
            MandateError::Contended(name) => ("ContendedError", json!({ "name": name.as_str() })),
            MandateError::Quota(_) => ("QuotaError", json!({})),
            MandateError::Outside(_) => ("OutsideMandateError", json!({})),
            MandateError::Barred(_) => ("BarredError", json!({})),
            MandateError::Unproven { key, got, needed, missing, .. } => {
                let missing: Vec<u16> = missing.iter().map(|node| node.get()).collect();
                let attributes = json!({ "name": key.as_str(), "got": got, "needed": needed, "missing": missing });
                ("UnprovenError", attributes)
            }
            _ => ("MandateError", json!({})),
        };
        Self::diagnosed(class, &message, attributes, &diagnostic)
    }
}

impl From<CodecError> for Failure {
    fn from(error: CodecError) -> Self {
        Self::invalid(error)
    }
}

pub(crate) fn indices(nodes: &[NodeRef]) -> Vec<u16> {
    nodes.iter().map(|node| node.index.get()).collect()
}

fn texts(items: &[impl ToString]) -> Vec<String> {
    items.iter().map(ToString::to_string).collect()
}

fn unmet(why: &Why) -> Value {
    let retry_at = if let Why::Limit { retry_at, .. } = why { retry_at.0 } else { 0 };
    let approval = if let Why::Approval(defect) = why { Some(*defect as u8) } else { None };
    json!({ "retry_at": retry_at, "rule": why.to_string(), "approval": approval })
}

fn flags(fault: &Fault) -> Value {
    json!({
        "not_found": fault.kind == FaultKind::NotFound,
        "late": fault.kind == FaultKind::DeadlineExceeded,
        "unimplemented": fault.kind == FaultKind::Unimplemented,
        "silent": matches!(fault.kind, FaultKind::Unavailable | FaultKind::WrongPeer),
        "denied": fault.kind == FaultKind::PermissionDenied,
    })
}
