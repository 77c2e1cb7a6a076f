//! Finds what a backup needs, each with the command that provides it.

use super::{Arrangement, BackupState, BackupStatus, error::list, millis};
use crate::{
    admin::{Finding, Severity, generation_findings},
    timing::BACKUP_STALE_AFTER,
};
use quorate_types::Millis;

const WAIT: &str = "quorate backup status --wait";

impl Arrangement {
    /// Computes the findings about the backup, the most severe first. Those that rest on a
    /// coordinator's `report` say so.
    #[must_use]
    pub fn findings(&self, report: Option<&BackupStatus>, now: Millis) -> Vec<Finding> {
        let mut found: Vec<Finding> = self.about_state().into_iter().collect();
        let (papers, is_paused) =
            (&self.registers.papers, matches!(self.state(), BackupState::Paused(_)));
        found.extend(generation_findings(papers, &self.cluster, is_paused, Severity::Warning, now));
        let report = report.filter(|_| self.state() == BackupState::On);
        found.extend(report.and_then(|report| self.about_folder(report, now)));
        found.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        found
    }

    fn about_state(&self) -> Option<Finding> {
        match self.state() {
            BackupState::Off => {
                Some(finding(Severity::Warning, "backups are off".into(), "quorate backup start"))
            }
            BackupState::Paused(_) => None,
            BackupState::On => {
                let (obeying, nodes) = (self.obeying(), &self.cluster.roster().nodes);
                let others =
                    list(nodes.iter().filter(|n| !obeying.contains(&n.index)).map(|n| &n.name));
                let text = format!("the backup order is not confirmed by {others}");
                (!others.is_empty())
                    .then(|| finding(Severity::Notice, text, "quorate cluster status"))
            }
        }
    }

    fn about_folder(&self, report: &BackupStatus, now: Millis) -> Option<Finding> {
        let is_fresh = |at: Millis| now <= at.plus(millis(BACKUP_STALE_AFTER));
        let fact = if report.order != self.newest().map(|newest| newest.hash()) {
            "it does not follow the newest backup order".to_owned()
        } else if report.backed_up < report.covered {
            let lacking = report.covered - report.backed_up;
            format!("{lacking} of {} covered versions have no backup", report.covered)
        } else if let Some(problem) = &report.problem {
            format!("its last pass left something out ({problem})")
        } else if !report.complete_at.is_some_and(is_fresh) {
            "no recent pass was complete".to_owned()
        } else {
            return None;
        };
        Some(finding(
            Severity::Warning,
            format!("{} reports that {fact}", report.coordinator),
            WAIT,
        ))
    }
}

fn finding(severity: Severity, text: String, mend: &str) -> Finding {
    Finding::new(severity, "backups", text, mend.to_owned())
}
