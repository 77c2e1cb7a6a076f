//! Finds the versions that a drain has missed, because they were made after its draft, and the
//! mandates that still name its node.
//!
//! A drain leaves no record but its moves. So this looks for a node that a version has left, and that
//! holds only versions which are newer than that order.

use crate::operator::Operator;
use futures_util::future::join_all;
use quorate_control::{
    findings::rules::mandates_on,
    snapshot::{Snapshot, health::Misplaced},
};
use quorate_sdk::{Key, ListedKey};
use quorate_types::{KeyName, KeyVersion, Millis, NodeEntry};

/// The most versions on other nodes that are read to find a move off one node.
const MAX_MOVED: usize = 4;
/// The most versions on one node that are read. The first one that is older ends the search.
const MAX_HELD: usize = 64;

pub(super) async fn search(
    operator: &Operator,
    snapshot: &Snapshot,
    keys: &[ListedKey],
) -> Vec<Misplaced> {
    let mut searches = Vec::new();
    for node in &snapshot.roster.nodes {
        let is_in_mandate = mandates_on(snapshot, node.index).next().is_some();
        searches.push(missed(operator, node, keys, is_in_mandate));
    }
    join_all(searches).await.into_iter().flatten().collect()
}

/// Returns `None` also if a version cannot be read, which has its own findings.
async fn missed(
    operator: &Operator,
    node: &NodeEntry,
    keys: &[ListedKey],
    is_in_mandate: bool,
) -> Option<Misplaced> {
    let (held, mut elsewhere) = versions(keys, node.index.get().into());
    // A version in its first epoch has never moved.
    elsewhere.retain(|version| version.epoch > 1 && (is_in_mandate || !held.is_empty()));
    elsewhere.truncate(MAX_MOVED);
    let mut life = None;
    for version in &elsewhere {
        let key = version.read(operator).await?;
        if key.ordered().committee.member(node.index).is_some()
            && key.public().committee.member(node.index).is_none()
        {
            let order = key.epoch().order().order();
            life = Some((order.issued_at, order.expires_at));
            break;
        }
    }
    let ((drafted, expires), mut is_meanwhile) = (life?, false);
    for version in held.iter().take(MAX_HELD) {
        let made = made_at(&version.read(operator).await?);
        if made < drafted {
            return None;
        }
        is_meanwhile |= made <= expires;
    }
    if held.is_empty() {
        return Some(Misplaced::Drained(node.index));
    }
    let keys = held.iter().map(|version| version.key.to_owned()).collect();
    is_meanwhile.then_some(Misplaced::Keys { node: node.index, keys })
}

/// A version as a coordinator lists it.
struct Listed<'a> {
    key: &'a str,
    version: u32,
    epoch: u64,
}

impl Listed<'_> {
    async fn read(&self, operator: &Operator) -> Option<Key> {
        let (name, version) = (KeyName::new(self.key).ok()?, KeyVersion::new(self.version)?);
        Box::pin(operator.version_in_force(&name, version)).await.ok()
    }
}

/// Returns the versions that a node shares, and the others.
fn versions(keys: &[ListedKey], node: u32) -> (Vec<Listed<'_>>, Vec<Listed<'_>>) {
    let (mut held, mut elsewhere) = (Vec::new(), Vec::new());
    for key in keys.iter().filter(|key| key.is_created() && !key.is_destroyed()) {
        let older = key.older.iter().map(|older| (older.version, older.epoch, &older.committee));
        for (version, epoch, committee) in older.chain([(key.version, key.epoch, &key.committee)]) {
            let list = if committee.contains(&node) { &mut held } else { &mut elsewhere };
            list.push(Listed { key: key.name.as_str(), version, epoch });
        }
    }
    (held, elsewhere)
}

/// Returns the time of a version's order, or its date in a schedule.
fn made_at(key: &Key) -> Millis {
    let order = key.verified().order();
    order.rotation().and_then(|rotate| rotate.due(key.version())).unwrap_or(order.order().issued_at)
}
