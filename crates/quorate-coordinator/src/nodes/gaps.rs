//! The key versions of which a member was seen without its share. Some of them await their completion.

use quorate_host::sync::lock;
use quorate_types::{KeyName, KeyVersion, NodeIndex};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
    time::Duration,
};
use tokio::time::Instant;

/// The most versions of either kind in memory. Later catch-ups and audits find the others again.
const MAX_VERSIONS: usize = 128 * 1024;

pub(crate) type Version = (KeyName, KeyVersion);

/// The versions to look at. All of it is a hint, which a restart forgets and the catch-ups restore.
#[derive(Default)]
pub(crate) struct Gaps(Mutex<Noted>);

#[derive(Default)]
struct Noted {
    open: BTreeMap<Version, Gap>,
    /// Versions that no order completes, so that a node without shares costs one look at each.
    dismissed: BTreeSet<Version>,
}

struct Gap {
    /// The committee, once it is known.
    members: Vec<NodeIndex>,
    due: Instant,
    failures: u32,
    /// Whether only the refresh rule allows its completion.
    needs_rule: bool,
}

impl Gaps {
    /// Notes that a member lacks its share of a version.
    pub(crate) fn note(&self, version: Version) {
        let mut noted = lock(&self.0);
        if noted.open.len() < MAX_VERSIONS && !noted.dismissed.contains(&version) {
            let gap =
                Gap { members: Vec::new(), due: Instant::now(), failures: 0, needs_rule: false };
            noted.open.entry(version).or_insert(gap);
        }
    }

    /// Notes a version that has just been born without a member. A recovery may have freed its name.
    pub(crate) fn note_birth(&self, version: Version) {
        lock(&self.0).dismissed.remove(&version);
        self.note(version);
    }

    /// Returns some versions that are due, and have no member that is known to be `away`.
    pub(crate) fn due(
        &self,
        away: &BTreeSet<NodeIndex>,
        has_rule: bool,
        most: usize,
    ) -> Vec<Version> {
        let (noted, now) = (lock(&self.0), Instant::now());
        let is_due = |gap: &Gap| {
            (has_rule || !gap.needs_rule)
                && gap.due <= now
                && !gap.members.iter().any(|m| away.contains(m))
        };
        let due = noted.open.iter().filter(|(_, gap)| is_due(gap));
        due.take(most).map(|(version, _)| version.clone()).collect()
    }

    /// Keeps a version back while one of these members is away.
    pub(crate) fn await_members(&self, version: &Version, members: Vec<NodeIndex>) {
        if let Some(gap) = lock(&self.0).open.get_mut(version) {
            gap.members = members;
        }
    }

    /// Keeps a version back while the cluster has no refresh rule.
    pub(crate) fn await_rule(&self, version: &Version) {
        if let Some(gap) = lock(&self.0).open.get_mut(version) {
            gap.needs_rule = true;
        }
    }

    /// Puts a version off after a failure. `pause` gets the number of earlier ones.
    pub(crate) fn put_off(&self, version: &Version, pause: impl FnOnce(u32) -> Duration) {
        if let Some(gap) = lock(&self.0).open.get_mut(version) {
            gap.due = Instant::now() + pause(gap.failures);
            gap.failures = gap.failures.saturating_add(1);
        }
    }

    /// Forgets a version until it is noted again.
    pub(crate) fn forget(&self, version: &Version) {
        lock(&self.0).open.remove(version);
    }

    /// Ignores a version from now on.
    pub(crate) fn dismiss(&self, version: Version) {
        let mut noted = lock(&self.0);
        noted.open.remove(&version);
        if noted.dismissed.len() >= MAX_VERSIONS {
            noted.dismissed.clear();
        }
        noted.dismissed.insert(version);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gap_waits_for_members_and_after_failures() {
        let (gaps, node) = (Gaps::default(), NodeIndex::new(5).unwrap());
        let version: Version = ("k".parse().unwrap(), KeyVersion::FIRST);
        let due = |away: &[NodeIndex]| gaps.due(&away.iter().copied().collect(), true, 8).len();
        gaps.note(version.clone());
        assert_eq!(due(&[node]), 1, "its committee is not known yet");
        gaps.await_members(&version, vec![node]);
        assert_eq!((due(&[node]), due(&[])), (0, 1));
        gaps.await_rule(&version);
        assert_eq!((gaps.due(&BTreeSet::new(), false, 8).len(), due(&[])), (0, 1));
        gaps.put_off(&version, |_| Duration::from_secs(3600));
        gaps.note(version.clone());
        assert_eq!(due(&[]), 0, "a member cannot hurry it by another report");
        gaps.dismiss(version.clone());
        gaps.note(version);
        assert_eq!(due(&[]), 0);
    }
}
