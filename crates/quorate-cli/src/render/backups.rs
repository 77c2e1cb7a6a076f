//! The orders about backups and recoveries, and what a key's records show about them.

use super::times::time;
use quorate_recovery::{Decree, Decreed, Finding, Note, is_move, recovery_between};
use quorate_types::{Cluster, Millis, VerifiedEpoch, VerifiedKey};
use serde_json::{Value, json};

/// No key has a lower threshold.
pub(crate) const LOWEST_THRESHOLD: usize = 2;

/// The first and the current epoch of a key version.
type Version<'a> = (&'a VerifiedKey, &'a VerifiedEpoch);

/// Returns the lowest threshold in these records; without any, the lowest that exists.
pub(crate) fn least_threshold<'a>(versions: impl Iterator<Item = Version<'a>>) -> usize {
    let epochs = versions.flat_map(|(birth, current)| [birth.public(), current.public()]);
    epochs.map(|public| public.committee.threshold().as_usize()).min().unwrap_or(LOWEST_THRESHOLD)
}

/// The newest recovery that a key has gone through.
pub(crate) struct Recovered {
    roster_version: u32,
    at: Millis,
}

impl Recovered {
    pub(crate) fn find<'a>(
        cluster: &Cluster,
        versions: impl Iterator<Item = Version<'a>>,
    ) -> Option<Self> {
        let rosters = versions.filter_map(|(birth, current)| {
            let order = current.order().order();
            let moved = is_move(order).then_some(order.roster_version);
            moved.or(recovery_between(birth.public().epoch.number, current.name().number))
        });
        let roster_version = rosters.max()?;
        let (roster, _) = cluster.roster_at(roster_version)?;
        Some(Self { roster_version, at: roster.written_at })
    }

    pub(crate) fn sentence(&self) -> String {
        format!(
            "It was recovered {} (roster version {}). The former nodes' disks may hold shares of old \
             epochs until they are erased, and no refresh makes those worthless.",
            time(self.at),
            self.roster_version
        )
    }

    pub(crate) fn json(&self) -> Value {
        json!({ "roster_version": self.roster_version, "at": self.at.0 })
    }
}

pub(super) fn decree(decree: &Decree) -> Vec<String> {
    let Decreed::Backup(order) = &decree.decreed else {
        return vec![format!("RECOVER THE CLUSTER under roster version {}", decree.roster_version)];
    };
    let Some(generation) = &order.generation else { return vec!["STOP BACKUPS".into()] };
    let keys: Vec<String> = order.coverage.patterns().iter().map(ToString::to_string).collect();
    let mut lines = vec![format!("BACK UP {}", keys.join(", "))];
    for card in generation.custodians() {
        lines.push(format!("  custodian     {} ({})", card.body().name, card.author()));
    }
    lines
        .push(format!("  threshold     any {} can restore the keys", generation.threshold().get()));
    lines
}

pub(super) fn note(note: &Note) -> String {
    match note.finding {
        Finding::Checked { good, bad, .. } => format!("BACKUP CHECKED: {good} good, {bad} bad"),
        _ => "SEED DESTROYED".into(),
    }
}
