//! What a key's records show about its backups and recoveries.

use super::times::time;
use quorate_recovery::{is_move, recovery_between};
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
