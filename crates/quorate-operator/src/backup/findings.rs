//! The findings of `backup status`.

use super::{Arrangement, BackupState};
use crate::read::findings::facts::backup_store;
use quorate_control::{
    diagnostic::{Diagnostic, Field, Severity},
    findings::{about_nodes, backups, codes, ranked},
};
use quorate_sdk::{Finding, internal::BackupStatus};
use quorate_types::Millis;

impl Arrangement {
    /// Computes the findings about the backup, the most severe first. Those that rest on a
    /// coordinator's `report` say so.
    #[must_use]
    pub fn findings(&self, report: Option<&BackupStatus>, now: Millis) -> Vec<Finding> {
        let (mut found, mut pause) = (Vec::new(), None);
        match self.state() {
            BackupState::Off => found.push(Diagnostic::new(&codes::BACKUPS_OFF)),
            BackupState::Paused(reason) => found.push(backups::paused(*pause.insert(reason))),
            BackupState::On => {
                let (obeying, nodes) = (self.obeying(), &self.cluster.roster().nodes);
                let others = nodes.iter().filter(|n| !obeying.contains(&n.index)).map(|n| &n.name);
                found.extend(about_nodes(&codes::BACKUP_ORDER_UNCONFIRMED, others));
                found.extend(report.and_then(|report| self.about_store(report, now)));
            }
        }
        let papers = &self.registers.papers;
        found.extend(backups::generations(papers, &self.cluster, pause, Severity::Warning, now));
        Finding::list(ranked(found))
    }

    fn about_store(&self, report: &BackupStatus, now: Millis) -> Option<Diagnostic> {
        let is_current = report.order == self.newest().map(|newest| newest.hash());
        let store = is_current.then(|| backup_store(report));
        let mut found = backups::store(store.as_ref()).or_else(|| backups::stale(&store?, now))?;
        if found.is(&codes::BACKUP_INCOMPLETE) {
            found =
                Diagnostic { code: &codes::BACKUP_BEHIND, ..found.with("covered", report.covered) };
        }
        Some(
            found
                .with("coordinator", Field::detail(&report.coordinator))
                .advising(codes::AWAIT_PASS),
        )
    }
}
