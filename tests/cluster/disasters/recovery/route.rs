//! The ways through the runbook, as its prose describes them.

use crate::installation::deployment::{self, Step, sections};

/// The commands that one symptom calls for.
pub(crate) struct Route {
    /// The headings, in the order of reading.
    sections: &'static [&'static str],
    /// Parts of the lines that do not apply, each written as `MACHINE: COMMAND`.
    skipped: &'static [&'static str],
}

/// The routes of two operators. Together they must have every command of the way with files.
pub(super) const ROUTES: [&Route; 4] = [&ONE_DISK, &RESCUE, &RESTORE, &BAD_RELEASE];

pub(super) const ONE_DISK: Route = Route { sections: &[GUIDE, "One disk is lost"], skipped: &[] };

pub(super) const BAD_RELEASE: Route =
    Route { sections: &[GUIDE, "A bad release stops every node"], skipped: &[] };

/// The disks suffice, and the coordinator has survived.
pub(super) const RESCUE: Route = Route {
    sections: &[GUIDE, "All nodes were restored from snapshots", DISKS, COMMON, AFTERWARDS],
    skipped: &[CUSTODIAN, NEW_COORDINATOR],
};

/// Only the backup and paper are left.
pub(super) const RESTORE: Route = Route {
    sections: &["The operators' keys are lost", CLEAN, COMMON, AFTERWARDS],
    skipped: &[PLAN_FROM_OFFERS],
};

/// A rescue by a single operator, up to the confirmation.
pub(crate) const RESCUE_ALONE: Route =
    Route { sections: &[DISKS, COMMON], skipped: &[CUSTODIAN, NEW_COORDINATOR, BOB] };

/// A restore by a single operator whose home has survived, up to the confirmation.
pub(crate) const RESTORE_ALONE: Route =
    Route { sections: &[CLEAN, COMMON], skipped: &[PLAN_FROM_OFFERS, BOB] };

/// The same restore by two operators.
pub(crate) const RESTORE_TOGETHER: Route =
    Route { sections: &[CLEAN, COMMON], skipped: &[PLAN_FROM_OFFERS] };

impl Route {
    pub(super) fn steps(&self) -> Vec<Step> {
        let mut steps = sections(&page(), self.sections);
        for part in self.skipped {
            let before = steps.len();
            steps.retain(|step| !line(step).contains(part));
            assert!(steps.len() < before, "the route has no `{part}` to skip");
        }
        steps
    }
}

/// Returns both pages as one, in which the second's title is a section.
pub(super) fn page() -> String {
    ["recover/disaster-recovery", "recover/offline-recovery"].map(deployment::page).join("#")
}

pub(super) fn line(step: &Step) -> String {
    format!("{}: {}", step.machine, step.command)
}

const GUIDE: &str = "Disaster recovery";
const DISKS: &str = "Offers from old disks";
const CLEAN: &str = "Offers from clean machines";
const COMMON: &str = "Recover the keys";
const AFTERWARDS: &str = "After a recovery";

const BOB: &str = "bob: ";
const CUSTODIAN: &str = "carol: ";
const NEW_COORDINATOR: &str = "coordinator-3: ";
const PLAN_FROM_OFFERS: &str = "recovery plan offers --out";
