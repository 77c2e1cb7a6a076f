//! Formats the deletions of single versions, and the nodes' receipts for them.

use super::{destruction::Destruction, times::time};
use quorate_types::{
    KeyVersion, SetKeyState,
    version_deletion::{VersionDeletions, VersionReceipt, by_time, ranges},
};
use serde_json::{Value, json};

/// Lists the deleted versions of a state, with a line for each time.
pub(crate) fn lines(state: &SetKeyState) -> Vec<String> {
    let line = |(at, versions)| format!("deletion    version {versions}: {}", time(at));
    by_time(&state.version_deletions()).into_iter().map(line).collect()
}

/// Lists them for the signers of an order.
pub(crate) fn order_lines(state: &SetKeyState) -> Vec<String> {
    let line = |(at, versions)| {
        format!("  deletion      {}: ALL SHARES OF VERSION {versions} ARE DESTROYED THEN", time(at))
    };
    by_time(&state.version_deletions()).into_iter().map(line).collect()
}

/// Describes which deletions a new state schedules or cancels.
pub(crate) fn changes(old: &SetKeyState, new: &SetKeyState) -> Vec<String> {
    let (old, new) = (old.version_deletions(), new.version_deletions());
    let mut scheduled: VersionDeletions = new.clone();
    scheduled.retain(|version, at| old.get(version) != Some(at));
    let schedules =
        |(at, versions)| format!("schedules the deletion of version {versions} for {}", time(at));
    let mut phrases: Vec<String> = by_time(&scheduled).into_iter().map(schedules).collect();
    let kept: Vec<KeyVersion> = old.into_keys().filter(|v| !new.contains_key(v)).collect();
    if !kept.is_empty() {
        phrases.push(format!("cancels the deletion of version {}", ranges(&kept)));
    }
    phrases
}

pub(crate) fn json(state: &SetKeyState) -> Value {
    let deletions = state.version_deletions().into_iter();
    deletions.map(|(version, at)| json!({ "version": version.get(), "at": at.0 })).collect()
}

/// Lists what the holders of these versions have signed.
pub(crate) fn receipts_json(receipts: &[VersionReceipt], versions: &[Destruction]) -> Value {
    let entries = receipts.iter().flat_map(|receipt| {
        let held = versions.iter().filter(|version| version.is_held_by(receipt.node));
        held.filter_map(|held| receipt.of(held.version)).map(|destroyed| {
            json!({
                "node": receipt.node.get(), "version": destroyed.version.get(),
                "destroyed_at": destroyed.at.0, "order": destroyed.order.to_string(),
            })
        })
    });
    entries.collect()
}
