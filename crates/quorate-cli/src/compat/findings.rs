//! The earlier interface to findings, which forwards to the SDK. New programs call
//! [`Admin::health`](quorate_client::admin::Admin::health).

pub use crate::commands::check::CheckLevel as Severity;

use crate::{commands::check, failure::Failure};
use quorate_client::{
    ListedKey, NodeStatus,
    admin::{self, internal},
};
use quorate_quorum::holders::Obstacles;
use quorate_types::{Millis, PartyName, Roster};
use serde_json::{Value, json};

/// A problem or risk of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The severity, which `--check` compares with its limit.
    pub severity: Severity,
    /// The subject, as a fixed word for programs.
    pub about: &'static str,
    /// The problem, as a sentence without its full stop.
    pub text: String,
    /// The command that fixes the problem.
    pub mend: String,
}

impl Finding {
    /// One line for people.
    #[must_use]
    pub fn line(&self) -> String {
        format!("{}: {}", self.text, self.mend)
    }

    /// The finding as JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        json!({
            "severity": self.severity.word(), "about": self.about, "text": self.text,
            "mend": self.mend,
        })
    }

    fn from_sdk(finding: admin::Finding) -> Self {
        let severity = match finding.severity {
            admin::Severity::Notice => Severity::Notice,
            admin::Severity::Warning => Severity::Warning,
            _ => Severity::Critical,
        };
        Self { severity, about: finding.about, text: finding.text, mend: finding.mend }
    }
}

/// The facts that findings are computed from. Nodes and keys are a coordinator's unverified report.
#[derive(Clone, Copy, Debug)]
pub struct Known<'a> {
    /// The cluster's newest known roster.
    pub roster: &'a Roster,
    /// The status of each node; empty if unknown.
    pub nodes: &'a [NodeStatus],
    /// The cluster's keys; empty if unknown.
    pub keys: &'a [ListedKey],
    /// Coordinators that do not answer.
    pub silent: &'a [PartyName],
    /// Schedules that wait for a move or leave a version out, by key.
    pub ended: &'a [String],
    /// The current time, to find grants that expire soon.
    pub now: Millis,
}

impl<'a> Known<'a> {
    /// The earlier name of [`Self::from_roster`].
    #[doc(hidden)]
    #[must_use]
    pub const fn of(roster: &'a Roster) -> Self {
        Self::from_roster(roster)
    }

    /// The facts that are available offline.
    #[must_use]
    pub const fn from_roster(roster: &'a Roster) -> Self {
        Self { roster, nodes: &[], keys: &[], silent: &[], ended: &[], now: Millis(0) }
    }
}

/// Computes all findings, the most severe first.
#[must_use]
pub fn findings(known: Known<'_>) -> Vec<Finding> {
    let Known { roster, nodes, keys, silent, ended, now } = known;
    let found = internal::findings(internal::Known { roster, nodes, keys, silent, ended, now });
    found.into_iter().map(Finding::from_sdk).collect()
}

/// Computes only the findings about keys, the most severe first. The list alone does not show
/// that a node is in quarantine; [`findings`] takes the nodes' status too.
#[must_use]
pub fn of_keys(keys: &[ListedKey], now: Millis) -> Vec<Finding> {
    internal::key_findings(keys, &Obstacles::NONE, now).into_iter().map(Finding::from_sdk).collect()
}

/// The failure for `--check`, if any finding has at least that severity.
#[must_use]
pub fn attention(found: &[Finding], check: Option<Severity>) -> Option<Failure> {
    check::attention_for(found.iter().map(|finding| finding.severity.severity()), check)
        .map(Into::into)
}
