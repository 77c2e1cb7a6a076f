//! Formats the deletions of single versions, and the nodes' receipts for them.

use super::{parties, times::time};
use crate::time::now;
use quorate_types::{
    KeyVersion, Roster, SetKeyState,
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

/// Says for each node what it has destroyed, and what it still owes. It owes nothing for a version
/// that does not exist, as after a recovery.
pub(crate) fn receipt_lines(
    state: &SetKeyState,
    receipts: &[VersionReceipt],
    roster: &Roster,
    exists: impl Fn(KeyVersion) -> bool,
) -> Vec<String> {
    let mut due = state.version_deletions();
    due.retain(|version, _| exists(*version));
    due.retain(|version, at| *at <= now() || receipts.iter().any(|r| r.of(*version).is_some()));
    let mut lines = Vec::new();
    for node in &roster.nodes {
        let name = parties::node(roster, node.index);
        let own = receipts.iter().find(|receipt| receipt.node == node.index);
        let done = own.map_or(&[][..], |receipt| &receipt.versions);
        if let Some(last) = done.iter().map(|destroyed| destroyed.at).max() {
            let versions = ranges(&Vec::from_iter(done.iter().map(|d| d.version)));
            lines.push(format!(
                "node        {name}: has destroyed its shares of version {versions}, {} (signed receipt)",
                time(last)
            ));
        }
        let is_owed = |version: &KeyVersion| own.and_then(|r| r.of(*version)).is_none();
        let owed: Vec<KeyVersion> = due.keys().copied().filter(is_owed).collect();
        if !owed.is_empty() {
            lines.push(format!(
                "node        {name}: NO RECEIPT FOR VERSION {} YET: it must run this release, its \
                 own wait must be over, and the other nodes must agree; bring silent nodes back, or \
                 confirm by scheduling the deletion again",
                ranges(&owed)
            ));
        }
    }
    lines
}

pub(crate) fn receipts_json(receipts: &[VersionReceipt]) -> Value {
    let entries = receipts.iter().flat_map(|receipt| {
        receipt.versions.iter().map(|destroyed| {
            json!({
                "node": receipt.node.get(), "version": destroyed.version.get(),
                "destroyed_at": destroyed.at.0, "order": destroyed.order.to_string(),
            })
        })
    });
    entries.collect()
}
