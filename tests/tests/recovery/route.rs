//! The ways through the runbook, as its prose describes them.

use crate::deployment::{Step, console_steps};
use quorate_tests::repository;
use std::fs;

/// The commands that one symptom calls for.
pub(crate) struct Route {
    /// The headings, in the order of reading.
    sections: &'static [&'static str],
    /// Parts of the lines that do not apply, each written as `MACHINE: COMMAND`.
    skipped: &'static [&'static str],
}

/// The routes of two operators. Together they must have every command of the page.
pub(super) const ROUTES: [&Route; 4] = [&ONE_DISK, &RESCUE, &RESTORE, &BAD_RELEASE];

pub(super) const ONE_DISK: Route = Route { sections: &[GUIDE, "One disk is lost"], skipped: &[] };

pub(super) const BAD_RELEASE: Route =
    Route { sections: &[GUIDE, "A bad release stops every node"], skipped: &[] };

/// The disks suffice, and the coordinator has survived.
pub(super) const RESCUE: Route = Route {
    sections: &[GUIDE, "All nodes were restored from snapshots", DISKS, COMMON],
    skipped: &[CUSTODIAN, NEW_COORDINATOR],
};

/// Only the backup and paper are left.
pub(super) const RESTORE: Route = Route {
    sections: &["The operators' keys are lost", RANSOMWARE, COMMON],
    skipped: &[PLAN_FROM_OFFERS],
};

/// A rescue by a single operator, up to the confirmation.
pub(crate) const RESCUE_ALONE: Route =
    Route { sections: &[DISKS, COMMON], skipped: &[CUSTODIAN, NEW_COORDINATOR, BOB, REFRESH] };

/// A restore by a single operator whose home has survived, up to the confirmation.
pub(crate) const RESTORE_ALONE: Route =
    Route { sections: &[RANSOMWARE, COMMON], skipped: &[PLAN_FROM_OFFERS, BOB, REFRESH] };

/// The same restore by two operators.
pub(crate) const RESTORE_TOGETHER: Route = Route {
    sections: &[RANSOMWARE, COMMON],
    skipped: &[PLAN_FROM_OFFERS, REFRESH, "order sign refresh", "order submit refresh"],
};

impl Route {
    pub(super) fn steps(&self) -> Vec<Step> {
        let page = page();
        let steps = self.sections.iter().flat_map(|title| console_steps(section(&page, title)));
        let mut steps: Vec<Step> = steps.collect();
        for part in self.skipped {
            let before = steps.len();
            steps.retain(|step| !line(step).contains(part));
            assert!(steps.len() < before, "the route has no `{part}` to skip");
        }
        steps
    }
}

pub(super) fn page() -> String {
    fs::read_to_string(repository().join("docs/recovery.md")).unwrap()
}

pub(super) fn line(step: &Step) -> String {
    format!("{}: {}", step.machine, step.command)
}

fn section<'a>(page: &'a str, title: &str) -> &'a str {
    let mut sections = page.trim_start_matches("# ").split("\n## ");
    let section = sections.find(|section| section.lines().next() == Some(title));
    section.unwrap_or_else(|| panic!("the runbook has no section `{title}`"))
}

const GUIDE: &str = "Bring keys back";
const DISKS: &str = "Three disks are lost";
const RANSOMWARE: &str = "Ransomware";
const COMMON: &str = "The common steps";

const BOB: &str = "bob: ";
const CUSTODIAN: &str = "carol: ";
const NEW_COORDINATOR: &str = "coordinator-3: ";
const PLAN_FROM_OFFERS: &str = "recovery plan offers --out";
const REFRESH: &str = "share refresh";
