//! Failures of commands: a line for people, and an exit code and a JSON document for programs.

use quorate_client::{
    Culprit, Error, FaultKind, MissingCause, NodeRef,
    error_codes::{self as codes, Code, Diagnostic},
};
use quorate_types::{RefusalReason, Why};
use serde_json::{Value, json};
use std::{fmt, io::ErrorKind};

/// Exit codes of `quorate`.
pub mod code {
    /// Any failure without a more specific code.
    pub const FAILED: u8 = 1;
    /// The command line is wrong.
    pub const USAGE: u8 = 2;
    /// Nodes refused by policy.
    pub const REFUSED: u8 = 3;
    /// Too few nodes answer.
    pub const NO_QUORUM: u8 = 4;
    /// A proof, signature or ciphertext does not verify.
    pub const VERIFICATION: u8 = 5;
    /// With `--check`: the command did its work, and found something that needs attention.
    pub const ATTENTION: u8 = 6;
    /// `audit find`: the logs rule out a use.
    pub const NOT_FOUND: u8 = 7;
    /// The order is announced, and waits for its cooling-off.
    pub const WAITING: u8 = 8;
    /// The order is proposed or in a file, or needs another step by people.
    pub const PENDING: u8 = 9;
    /// The reader closed the output early, as `head` does. Shells report the same code for SIGPIPE.
    /// No message is printed.
    pub const UNREAD: u8 = 141;
}

/// The failure of a command.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    /// A one-line explanation for people.
    pub(crate) message: String,
    /// The process's exit code.
    pub(crate) code: u8,
    /// Structured data for the JSON output.
    pub(crate) details: Details,
}

/// The nodes involved in a failure, and its remedy.
#[derive(Clone, Debug, Default)]
pub(crate) struct Details {
    /// The nodes that refused, gave no answer or broke the protocol.
    pub(crate) nodes: Vec<Value>,
    /// The command that solves the problem, if there is one.
    pub(crate) advice: Option<&'static str>,
    /// The error code with its fields, if more is known than the exit code says.
    pub(crate) cause: Option<Box<Diagnostic>>,
    /// For a plan that has failed in part: what waits, and what is not done.
    pub(crate) plan: Option<Box<Value>>,
    /// Whether another order has taken the place of the one that failed, so that no retry helps.
    pub(crate) is_stale: bool,
}

impl Failure {
    /// A failure with this exit code.
    pub(crate) fn with_code(code: u8, message: impl fmt::Display) -> Self {
        Self { message: message.to_string(), code, details: Details::default() }
    }

    /// A failure with the general exit code.
    pub(crate) fn new(message: impl fmt::Display) -> Self {
        Self::with_code(code::FAILED, message)
    }

    /// The command line is wrong.
    pub(crate) fn usage(message: impl fmt::Display) -> Self {
        Self::with_code(code::USAGE, message)
    }

    /// A proof, signature or format does not verify.
    pub(crate) fn verification(message: impl fmt::Display) -> Self {
        Self::with_code(code::VERIFICATION, message)
    }

    /// A signature is malformed or false. The error code is that of the SDK.
    pub(crate) fn invalid_signature(message: impl fmt::Display) -> Self {
        Self::verification(message).diagnosed(Diagnostic::new(&codes::INVALID_SIGNATURE))
    }

    /// The input is no ciphertext. The error code is that of the SDK.
    pub(crate) fn invalid_ciphertext(message: impl fmt::Display) -> Self {
        Self::verification(message).diagnosed(Diagnostic::new(&codes::INVALID_CIPHERTEXT))
    }

    /// An I/O error on the file or stream named `what`.
    pub(crate) fn io(what: impl fmt::Display, error: &std::io::Error) -> Self {
        // Rust ignores SIGPIPE, so a reader that has gone shows up as this error.
        let code = if error.kind() == ErrorKind::BrokenPipe { code::UNREAD } else { code::FAILED };
        Self::with_code(code, format!("{what}: {error}")).diagnosed(Diagnostic::new(&codes::IO))
    }

    /// Replaces the message by one that is built from it.
    pub(crate) fn reworded(self, reword: impl FnOnce(&str) -> String) -> Self {
        Self { message: reword(&self.message), ..self }
    }

    /// Sets the remedy, and leaves the message as it is.
    pub(crate) fn advising(mut self, advice: &'static str) -> Self {
        self.details.advice = Some(advice);
        self
    }

    /// Puts the name of the file that the failure is about before its message.
    pub(crate) fn in_file(self, file: &std::path::Path) -> Self {
        self.reworded(|message| format!("{}: {message}", file.display()))
    }

    /// Sets the error code, the fields and the remedy.
    pub(crate) fn diagnosed(mut self, cause: Diagnostic) -> Self {
        self.details.cause = Some(Box::new(cause));
        self
    }

    /// Returns a failure with the same codes, for a command of which this one is a part.
    pub(crate) fn summarized(&self, message: impl fmt::Display) -> Self {
        Self::with_code(self.code, message).diagnosed(self.diagnostic())
    }

    /// Returns the failure with the highest exit code. A wait must not hide a real failure.
    pub(crate) fn worst<'a>(failures: impl IntoIterator<Item = &'a Self>) -> Option<&'a Self> {
        failures.into_iter().max_by_key(|failure| (failure.code != code::WAITING, failure.code))
    }

    /// Returns the cause, or else the general error code of the exit code.
    pub(crate) fn diagnostic(&self) -> Diagnostic {
        self.details.cause.as_deref().cloned().unwrap_or_else(|| Diagnostic::new(self.row().3))
    }

    /// The document that replaces the message on stderr with `--output json`.
    pub(crate) fn json(&self) -> Value {
        self.json_with(self.diagnostic().json())
    }

    /// The document with these further fields.
    pub(crate) fn json_with(&self, mut error: Value) -> Value {
        error["kind"] = json!(self.row().1);
        error["message"] = json!(self.message);
        error["nodes"] = json!(self.details.nodes);
        error["advice"] = json!(self.details.advice);
        if let Some(plan) = &self.details.plan {
            error["plan"] = Value::clone(plan);
        }
        json!({ "error": error })
    }

    fn row(&self) -> Row {
        CODES.into_iter().find(|(code, ..)| *code == self.code).unwrap_or(CODES[0])
    }
}

/// An exit code, its `kind` in JSON, its meaning in the help, and its general error code.
type Row = (u8, &'static str, &'static str, &'static Code);

static CODES: [Row; 10] = [
    (code::FAILED, "failed", "failed", &codes::FAILED),
    (code::USAGE, "usage", "usage", &codes::INVALID_INPUT),
    (code::REFUSED, "refused", "refused by policy", &codes::DENIED),
    (code::NO_QUORUM, "no_quorum", "no quorum", &codes::NO_QUORUM),
    (code::VERIFICATION, "verification", "verification failed", &codes::UNVERIFIED),
    (code::ATTENTION, "attention", "something needs attention (with --check)", &codes::ATTENTION),
    (code::NOT_FOUND, "failed", "not found (audit find)", &codes::NOT_FOUND),
    (code::WAITING, "waiting", "waits for its cooling-off", &codes::WAITING),
    (code::PENDING, "pending", "not in effect yet", &codes::PENDING),
    (code::UNREAD, "failed", "the output was closed", &codes::IO),
];

/// Lists the exit codes for the help and the manual pages.
pub(crate) fn exit_codes() -> String {
    let failures = CODES.map(|(code, _, meaning, _)| format!("{code} {meaning}"));
    format!("Exit codes: 0 done, {}", failures.join(", "))
}

impl From<quorate_client::ssh_agent::AgentError> for Failure {
    fn from(error: quorate_client::ssh_agent::AgentError) -> Self {
        Self::new(format!("nothing is signed: {error}"))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let cause = Some(Box::new(error.diagnostic()));
        let details =
            Details { nodes: nodes(&error), advice: help(&error), cause, ..Details::default() };
        let code = match &error {
            Error::Io { error, .. } if error.kind() == ErrorKind::BrokenPipe => code::UNREAD,
            error => error.exit_code(),
        };
        Self { message: error.to_string(), code, details }
    }
}

/// The nodes that an error names, each with its reason.
fn nodes(error: &Error) -> Vec<Value> {
    match error {
        Error::Refused { nodes, .. } => {
            nodes.iter().map(|node| node_json(node, Some("refused"))).collect()
        }
        Error::NoQuorum { missing, .. } => {
            missing.iter().map(|m| node_json(&m.node, Some(&m.reason))).collect()
        }
        Error::Verification { culprit: Culprit::Nodes(nodes), .. } => {
            nodes.iter().map(|node| node_json(node, None)).collect()
        }
        _ => Vec::new(),
    }
}

pub(crate) fn node_json(node: &NodeRef, reason: Option<&str>) -> Value {
    let name = node.name.as_ref().map(ToString::to_string);
    json!({ "node": node.index.get(), "name": name, "reason": reason })
}

/// The command that ends a refusal or an outage, if there is one.
fn help(error: &Error) -> Option<&'static str> {
    // Outages with a known cause come first: quarantine, and missing canaries.
    if error.misses_node(MissingCause::Fault(FaultKind::Quarantined)) {
        return Some(
            "nodes are in quarantine, and quorate cluster status says why; nodes that have started \
             wait for a coordinator; where none is left, an operator's command ends that: \
             quorate --direct cluster status",
        );
    }
    let silent = [FaultKind::Unavailable, FaultKind::WrongPeer].map(MissingCause::Fault);
    if let Error::NoQuorum { missing, got: 0, .. } = error
        && missing.iter().all(|node| silent.contains(&node.cause()))
    {
        return Some(
            "no node answers as the roster names it; if the nodes have moved or were recovered, \
             the coordinator or this home may need a newer roster.json",
        );
    }
    let unmet = error.unmet();
    if let Some(Why::Frozen(_)) = unmet {
        return Some("operators see who can lift it with quorate freeze list");
    }
    if let Some(Why::Approval(_)) = unmet {
        return Some("quorate key show KEY names the approvers");
    }
    if error.misses_node(MissingCause::Canary) || matches!(unmet, Some(Why::Canary(_))) {
        return Some(
            "see quorate canary list; administrators renew with quorate canary sign NODE, or \
             operators lift the demand: quorate key require KEY --no-canaries",
        );
    }
    let Error::Refused { reason, nodes, .. } = error else { return None };
    // Checked first, because a new grant does not help if the group statement is at fault.
    if let Some(Why::Statement(_)) = unmet {
        return Some("the issuer renews it: quorate client issue");
    }
    if let Some(Why::Operation | Why::Required(_) | Why::Claim(_)) = unmet {
        return Some("the request must meet the grant's conditions: quorate key access KEY");
    }
    match reason {
        RefusalReason::NotGranted | RefusalReason::GrantExpired => Some(
            "an operator can grant the key at any time: quorate key grant KEY --client NAME (see: \
             quorate key access KEY). A new grant may still wait: quorate order waiting",
        ),
        RefusalReason::UnknownClient => Some(
            "keys are used from a client's home, not an operator's. An operator makes a client \
                 known: quorate client add NAME PUBLIC-KEY; a revoked client needs a new key",
        ),
        // The client's own refusal names the command already.
        RefusalReason::Disabled if !nodes.is_empty() => {
            Some("quorate key enable KEY (after a recovery: quorate recovery confirm DIR)")
        }
        RefusalReason::PendingDeletion => Some("quorate key cancel-deletion KEY [--version N]"),
        _ => None,
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        self.details.advice.map_or(Ok(()), |advice| write!(f, "; {advice}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_client::Missing;
    use quorate_types::NodeIndex;

    #[test]
    fn json_names_missing_nodes_and_advice() {
        let index = NodeIndex::new(3).expect("an index");
        let node = NodeRef { index, name: None, jurisdictions: vec![] };
        let missing = vec![Missing { node, reason: "quarantined".into() }];
        let failure = Failure::from(Error::NoQuorum { missing, needed: 2, got: 1 });
        let json = &failure.json()["error"];
        assert_eq!(json["kind"], "no_quorum");
        assert_eq!(json["nodes"][0], json!({ "node": 3, "name": null, "reason": "quarantined" }));
        let advice = json["advice"].as_str().expect("advice");
        assert!(advice.ends_with("quorate --direct cluster status"), "{advice}");
        assert!(!failure.message.contains(advice) && failure.to_string().ends_with(advice));
    }
}
