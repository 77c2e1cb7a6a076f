//! The deletion of single versions of a key.

use super::{Admin, AdminError};
use crate::operator::Operator;
use quorate_sdk::Key;
use quorate_types::{
    KeyName, KeyVersion, Millis, Order, SetKeyState, key_state::DELETION_WAIT,
    version_deletion::ranges,
};
use std::time::Duration;

/// Nodes count the shortest wait from the order's time, which is read a little later.
const MARGIN: u64 = 60_000;

impl Admin<'_> {
    /// Drafts the order that disables older versions of a key now, and destroys their shares after
    /// `wait`: 7 to 30 days, or less for a key with the right to a quick deletion. A second order
    /// after that time confirms that silent members are gone.
    /// [`Client::version_receipts`](quorate_sdk::Client::version_receipts) shows the result.
    ///
    /// # Errors
    /// [`AdminError::Invalid`] for such a wait, and for a version that does not exist, is the newest,
    /// or still signs. Otherwise as [`Admin::change_state`].
    pub async fn schedule_version_deletion(
        &self,
        key: &KeyName,
        versions: &[KeyVersion],
        wait: Duration,
    ) -> Result<Order, AdminError> {
        let (current, mut state) = self.read_state(key).await?;
        let wait = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
        delete_versions(self.operator, &mut state, versions, wait).await?;
        self.draft_state(&current, state)
    }

    /// Drafts the order that cancels the deletion of versions. They stay disabled.
    ///
    /// # Errors
    /// [`AdminError::Invalid`] for a version that awaits no deletion, or is destroyed. Otherwise as
    /// [`Admin::change_state`].
    pub async fn cancel_version_deletion(
        &self,
        key: &KeyName,
        versions: &[KeyVersion],
    ) -> Result<Order, AdminError> {
        let (current, mut state) = self.read_state(key).await?;
        if !keep_versions(self.operator, &mut state, versions).await? && !current.is_forked() {
            return Err(AdminError::Invalid(not_scheduled(key, versions)));
        }
        self.draft_state(&current, state)
    }
}

/// Lists versions for deletion after `wait` milliseconds.
///
/// # Errors
/// As [`Admin::schedule_version_deletion`].
pub async fn delete_versions(
    operator: &Operator,
    state: &mut SetKeyState,
    versions: &[KeyVersion],
    wait: u64,
) -> Result<(), AdminError> {
    let (client, name) = (operator.client(), state.name.clone());
    if let Some(at) = state.deletion {
        return Err(AdminError::PendingDeletion(name, at));
    }
    let newest = client.inner().newest_key(&name, true).await?;
    let created = client.versions(&newest).await?;
    check_versions(state, &Vec::from_iter(created.iter().map(Key::version)), versions)?;
    if wait > *DELETION_WAIT.end() {
        return Err(AdminError::invalid("a deletion waits for 30 days at most"));
    }
    let shortest = *DELETION_WAIT.start();
    if wait < shortest && !created.iter().all(|key| key.ordered().rights.quick_deletion) {
        return Err(AdminError::Invalid(format!(
            "key {name} was not made with the right to a quick deletion: it waits for 7 days at least"
        )));
    }
    let mut deletions = state.version_deletions();
    let nodes = operator.cluster().roster().nodes.len();
    let receipts = client.version_receipts(name.as_str()).await?;
    let is_done = |v: &&KeyVersion| {
        deletions.contains_key(v) && receipts.iter().filter_map(|r| r.of(**v)).count() == nodes
    };
    let open: Vec<KeyVersion> = versions.iter().filter(|v| !is_done(v)).copied().collect();
    let now = client.inner().now();
    let at = now.plus(if wait < shortest { wait } else { wait.max(shortest + MARGIN) });
    deletions.extend(open.into_iter().map(|version| (version, at)));
    set(state, &deletions, now)
}

/// Refuses to delete a version that does not exist, or that clients need for new work.
fn check_versions(
    state: &SetKeyState,
    created: &[KeyVersion],
    wanted: &[KeyVersion],
) -> Result<(), AdminError> {
    let name = &state.name;
    let (Some((newest, older)), false) = (created.split_last(), wanted.is_empty()) else {
        return Err(AdminError::invalid("name a version to delete"));
    };
    let signing = older.last().filter(|_| state.demands().holds_back(*newest));
    for version in wanted {
        let rule = if version == newest {
            let place = if older.is_empty() { "only" } else { "newest" };
            format!(
                "version {version} is the {place} version of {name}: run `quorate key rotate {name}` \
                 and move its data first, or delete the whole key by naming no version"
            )
        } else if Some(version) == signing {
            format!(
                "version {version} of {name} still signs, since {newest} is only published: run \
                 `quorate key rotate {name}` first"
            )
        } else if !older.contains(version) {
            format!("{name} has no version {version}; it has {}", ranges(created))
        } else {
            continue;
        };
        return Err(AdminError::Invalid(rule));
    }
    Ok(())
}

/// Takes versions off the list of deletions. Returns false if none is on it.
///
/// # Errors
/// As [`Admin::cancel_version_deletion`].
pub async fn keep_versions(
    operator: &Operator,
    state: &mut SetKeyState,
    versions: &[KeyVersion],
) -> Result<bool, AdminError> {
    let (client, name) = (operator.client(), state.name.clone());
    let mut deletions = state.version_deletions();
    let (listed, others): (Vec<_>, Vec<_>) =
        versions.iter().copied().partition(|version| deletions.contains_key(version));
    if listed.is_empty() {
        return Ok(false);
    }
    if !others.is_empty() {
        return Err(AdminError::Invalid(not_scheduled(&name, &others)));
    }
    // A few nodes must not be able to prevent a cancellation with false receipts.
    let most = operator.cluster().roster().nodes.len() / 2 + 1;
    let receipts = client.version_receipts(name.as_str()).await?;
    for version in listed {
        if receipts.iter().filter_map(|receipt| receipt.of(version)).count() >= most {
            return Err(AdminError::Invalid(format!(
                "version {version} of {name} was destroyed, and nothing brings it back"
            )));
        }
        deletions.remove(&version);
    }
    set(state, &deletions, client.inner().now()).map(|()| true)
}

/// Says that these versions await no deletion.
#[must_use]
pub fn not_scheduled(name: &KeyName, versions: &[KeyVersion]) -> String {
    let numbers: Vec<String> = versions.iter().map(ToString::to_string).collect();
    format!("version {} of {name} is not scheduled for deletion", numbers.join(", "))
}

fn set(
    state: &mut SetKeyState,
    deletions: &quorate_types::version_deletion::VersionDeletions,
    now: Millis,
) -> Result<(), AdminError> {
    state.set_version_deletions(deletions, now).map_err(|e| AdminError::Invalid(e.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Demands;

    #[test]
    fn versions_that_new_work_needs_are_refused() {
        let all =
            |numbers: &[u32]| Vec::from_iter(numbers.iter().filter_map(|n| KeyVersion::new(*n)));
        let mut state = SetKeyState::initial("k".parse().unwrap());
        let mut demands = Demands::default();
        demands.publish_ahead = KeyVersion::new(2);
        state.set_demands(demands);
        let check = |created: &[u32], wanted: &[u32]| {
            check_versions(&state, &all(created), &all(wanted)).map_err(|e| e.to_string())
        };
        assert_eq!(check(&[1, 3, 4], &[1]), Ok(()));
        for (created, wanted, rule) in [
            (&[1][..], &[1][..], "the only version"),
            (&[1, 3, 4], &[1, 4], "the newest version"),
            (&[1, 3, 4], &[3], "still signs"),
            (&[1, 3, 4], &[2], "it has 1,3-4"),
            (&[1, 3, 4], &[], "name a version"),
        ] {
            assert!(check(created, wanted).unwrap_err().contains(rule), "{rule}");
        }
    }
}
