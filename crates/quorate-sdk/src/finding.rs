//! The released form of a finding. The rules are in `quorate_control::findings`.

use quorate_diagnostic::{self as diagnostic, Diagnostic};
use serde_json::Value;

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Severity {
    /// One more failure would cause a recoverable outage.
    Notice,
    /// One more failure could cause a permanent loss.
    Warning,
    /// Something is already lost or unavailable.
    Critical,
}

impl Severity {
    /// The severity's name in JSON.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Notice => "notice",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

/// A problem or risk of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// How urgent the finding is.
    pub severity: Severity,
    /// The subject, as a fixed word for programs.
    pub about: &'static str,
    /// The problem, as a sentence without its full stop.
    pub text: String,
    /// The command that fixes the problem.
    pub mend: String,
    /// The stable name of the problem's kind (`docs/reference/diagnostics.md`).
    pub code: &'static str,
    diagnostic: Diagnostic,
}

impl Finding {
    /// Renders a diagnostic. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn new(diagnostic: Diagnostic) -> Self {
        let severity = match diagnostic.severity {
            diagnostic::Severity::Notice => Severity::Notice,
            diagnostic::Severity::Warning => Severity::Warning,
            diagnostic::Severity::Critical => Severity::Critical,
        };
        let (about, code) = (diagnostic.code.subject, diagnostic.code.name);
        let (text, mend) = (diagnostic.text(), diagnostic.advice_text());
        Self { severity, about, text, mend, code, diagnostic }
    }

    /// Renders several. Not a stable interface.
    #[doc(hidden)]
    pub fn list(diagnostics: impl IntoIterator<Item = Diagnostic>) -> Vec<Self> {
        diagnostics.into_iter().map(Self::new).collect()
    }

    /// Returns the diagnostic that was rendered. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn diagnostic(&self) -> &Diagnostic {
        &self.diagnostic
    }

    /// One line for people.
    #[must_use]
    pub fn line(&self) -> String {
        format!("{}: {}", self.text, self.mend)
    }

    /// The finding as JSON, with its code, its fields and its remedy.
    #[must_use]
    pub fn json(&self) -> Value {
        let mut json = self.diagnostic.json();
        json["severity"] = self.severity.word().into();
        json["about"] = self.about.into();
        json["text"] = self.text.as_str().into();
        json["mend"] = self.mend.as_str().into();
        json
    }
}
