//! Finds what a backup needs, each with the command that provides it.

use super::{Arrangement, BackupState, BackupStatus, Pause, error::list, millis};
use crate::{
    admin::{Finding, Severity},
    timing::{BACKUP_STALE_AFTER, GENERATION_NOTICE},
};
use quorate_recovery::{Finding as Stated, GenerationAccount};
use quorate_types::Millis;

const START: &str = "quorate backup start, with new seeds";
const COVER: &str = "quorate backup cover";
const WAIT: &str = "quorate backup status --wait";

impl Arrangement {
    /// Computes the findings about the backup, the most severe first. Those that rest on a
    /// coordinator's `report` say so.
    #[must_use]
    pub fn findings(&self, report: Option<&BackupStatus>, now: Millis) -> Vec<Finding> {
        let mut found: Vec<Finding> = self.about_state().into_iter().collect();
        if let Some(current) = self.current() {
            found
                .extend([seeds(current), checks(current), due(current, now)].into_iter().flatten());
            found.extend(faults(current));
        }
        found.extend(self.lingering().into_iter().map(|account| lingering(account, now)));
        let report = report.filter(|_| self.state() == BackupState::On);
        found.extend(report.and_then(|report| self.about_folder(report, now)));
        found.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        found
    }

    fn about_state(&self) -> Option<Finding> {
        let (text, mend) = match self.state() {
            BackupState::Off => ("backups are off", "quorate backup start"),
            BackupState::Paused(Pause::Recovery) => ("backups are paused since a recovery", START),
            BackupState::Paused(Pause::Operators) => {
                ("backups are paused, since their order's signers are operators no more", COVER)
            }
            BackupState::Paused(Pause::Undelivered) => {
                ("backups are paused, since most nodes did not get their order in time", COVER)
            }
            BackupState::On => {
                let (obeying, nodes) = (self.obeying(), &self.cluster.roster().nodes);
                let others =
                    list(nodes.iter().filter(|n| !obeying.contains(&n.index)).map(|n| &n.name));
                let text = format!("the backup order is not confirmed by {others}");
                let mend = "quorate cluster status";
                return (!others.is_empty()).then(|| finding(Severity::Notice, text, mend));
            }
        };
        Some(finding(Severity::Warning, text.to_owned(), mend))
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

fn seeds(account: &GenerationAccount) -> Option<Finding> {
    let (number, destroyed) = (account.generation.number(), account.destroyed.len());
    let (severity, effect) = match account.has_ended() {
        true => (Severity::Critical, "so it restores nothing"),
        false => (Severity::Warning, "although it is in force"),
    };
    let text = format!("generation {number} has lost {destroyed} of its seeds, {effect}");
    (destroyed > 0).then(|| finding(severity, text, START))
}

fn checks(account: &GenerationAccount) -> Option<Finding> {
    let (number, k) = (account.generation.number(), account.generation.threshold().as_usize());
    let content = account.content_custodians().count();
    let text = format!("{content} of the {k} custodians needed have checked generation {number}");
    let mend = "quorate custodian check DIR --out NOTE, then quorate backup submit NOTE";
    (content < k).then(|| finding(Severity::Warning, text, mend))
}

/// Reports the custodians whose newest check has found a fault.
fn faults(account: &GenerationAccount) -> impl Iterator<Item = Finding> {
    account.generation.custodians().iter().filter_map(|card| {
        let Stated::Checked { bad, faulty, .. } =
            &account.checks.get(card.author())?.body().finding
        else {
            return None;
        };
        let (name, faulty) = (&card.body().name, faulty.len());
        let text = format!("{name} reports {bad} bad versions and {faulty} faulty dealers");
        let severity = if *bad > 0 { Severity::Warning } else { Severity::Notice };
        let mend = "quorate backup fetch DIR, and have the custodian check again";
        (*bad > 0 || faulty > 0).then(|| finding(severity, text, mend))
    })
}

fn due(account: &GenerationAccount, now: Millis) -> Option<Finding> {
    let (number, ends_at) = (account.generation.number(), account.generation.ends_at());
    let severity = if ends_at <= now { Severity::Warning } else { Severity::Notice };
    let text = format!("the seeds of generation {number} are due to be replaced at {ends_at}");
    (ends_at <= now.plus(millis(GENERATION_NOTICE))).then(|| finding(severity, text, START))
}

fn lingering(account: &GenerationAccount, now: Millis) -> Finding {
    let generation = &account.generation;
    let text = format!(
        "generation {} still restores what it was dealt, until {} more of its seeds are destroyed",
        generation.number(),
        generation.seeds_to_destroy().saturating_sub(account.destroyed.len())
    );
    let severity = if generation.ends_at() <= now { Severity::Warning } else { Severity::Notice };
    finding(severity, text, "quorate custodian destroy DIR --out NOTE")
}

fn finding(severity: Severity, text: String, mend: &str) -> Finding {
    Finding::new(severity, "backup", text, mend.to_owned())
}
