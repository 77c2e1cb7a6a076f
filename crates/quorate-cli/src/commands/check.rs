//! The option `--check`, which turns findings into an exit code.

use crate::{
    error::{Failure, code},
    io::output::count,
};
use quorate_client::admin::{Finding, Severity};

/// The least severity of a finding that fails `--check`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum CheckLevel {
    /// One more failure would cause a recoverable outage.
    Notice,
    /// One more failure could cause a permanent loss.
    Warning,
    /// Something is already lost or unavailable.
    Critical,
}

impl CheckLevel {
    /// The severity's name in JSON.
    #[must_use]
    pub const fn word(self) -> &'static str {
        self.severity().word()
    }

    pub(crate) const fn severity(self) -> Severity {
        match self {
            Self::Notice => Severity::Notice,
            Self::Warning => Severity::Warning,
            Self::Critical => Severity::Critical,
        }
    }
}

/// The failure for `--check`, if any finding has at least that severity.
pub(crate) fn attention(found: &[Finding], check: Option<CheckLevel>) -> Option<Failure> {
    attention_for(found.iter().map(|finding| finding.severity), check)
}

/// Like [`attention`], for a report that shows its problems in a table.
pub(crate) fn attention_for(
    severities: impl IntoIterator<Item = Severity>,
    check: Option<CheckLevel>,
) -> Option<Failure> {
    let least = check?.severity();
    let grave = severities.into_iter().filter(|severity| *severity >= least).count();
    let message = count(grave, "finding needs attention", "findings need attention");
    (grave > 0).then(|| Failure::with_code(code::ATTENTION, message))
}

/// Like [`attention`], but an incomplete check fails at every severity.
pub(crate) fn verdict(
    found: &[Finding],
    unchecked: &[String],
    check: Option<CheckLevel>,
) -> Option<Failure> {
    // Without `--check`, a gap does not affect the exit code.
    let gap = check.and(unchecked.first());
    attention(found, check).or_else(|| gap.map(|gap| Failure::with_code(code::ATTENTION, gap)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_control::{diagnostic::Diagnostic, findings::codes};

    #[test]
    fn only_grave_enough_findings_fail_the_check() {
        let lines =
            Finding::list([&codes::KEY_BELOW_THRESHOLD, &codes::KEY_DEGRADED].map(Diagnostic::new));
        assert!(attention(&lines, Some(CheckLevel::Critical)).is_some_and(|f| f.code == 6));
        assert!(attention(&lines[1..], Some(CheckLevel::Critical)).is_none());
        assert!(attention(&lines[1..], Some(CheckLevel::Warning)).is_some());
        assert!(attention(&lines, None).is_none());
    }
}
