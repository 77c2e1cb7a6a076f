//! The freezes and rules of the cluster that a recovered node succeeds.
//!
//! They were confirmed by nodes that are gone, so operators must give them again. A node whose home has
//! this file serves nothing until a quorum states that they have.

use super::home::{self, HomeError};
use quorate_board::{
    Notice, Posting,
    lasting::{self, Lasting},
};
use quorate_crypto::PublicKey;
use quorate_recovery::Remains;
use quorate_types::{Action, Cluster, Format, KeyName, Order, SignedOrder};
use std::{collections::BTreeSet, fs, io, path::Path};

pub(super) const FILE: &str = "restrictions.qvol";
/// The largest file, in bytes: a full section of the largest postings.
const MAX_FILE: u64 = 1 << 30;

/// Stores the lasting postings of a plan if any restricts, and otherwise removes an earlier plan's.
pub(crate) fn write(home: &Path, postings: &[Lasting]) -> Result<(), HomeError> {
    let path = home.join(FILE);
    if lasting::any_restricts(postings) {
        let mut volume = Remains::default();
        postings.iter().for_each(|posting| volume.add(posting));
        return home::replace(&path, &volume.to_volume(), 0o644);
    }
    match fs::remove_file(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(HomeError::io("remove", &path)),
    }
}

/// Returns whether the home has the file, or may have it.
pub(crate) fn exist(home: &Path) -> bool {
    home.join(FILE).try_exists().unwrap_or(true)
}

/// Adds the postings that no confirmation has settled to `listed`, which has what the node's store
/// offers. Returns a warning if some cannot be read.
///
/// Only the node can tell: once a signer of the confirmation has left, a later recovery no longer
/// trusts its thaw, and would bring back what operators had lifted or dropped.
pub(crate) fn offer(
    home: &Path,
    cluster: &Cluster,
    node: &PublicKey,
    listed: &mut Remains,
) -> Option<String> {
    let path = exist(home).then(|| home.join(FILE))?;
    let mut earlier = Remains::default();
    let damage = match home::read(&path, MAX_FILE) {
        Ok(bytes) => earlier.add_volume(&bytes),
        Err(error) => return Some(error.to_string()),
    };
    let recovered = confirmed_keys(cluster, node, listed);
    for frame in earlier.all::<Lasting>() {
        if !recovered.as_ref().is_some_and(|keys| is_settled(&frame, keys)) {
            listed.add(&frame);
        }
    }
    damage.map(|damage| format!("{}: {damage}", path.display()))
}

/// Returns the keys that have moved since the node's recovery began; `None` if that is unconfirmed.
fn confirmed_keys(
    cluster: &Cluster,
    node: &PublicKey,
    listed: &Remains,
) -> Option<BTreeSet<KeyName>> {
    let joined = cluster.joined_at(node)?;
    let (_, roster) = cluster.roster_at(joined)?;
    let is_confirmed = listed.all::<Lasting>().any(
        |frame| matches!(notice(&frame), Some(Notice::Thaw(thaw)) if thaw.lifts.contains(&roster)),
    );
    let orders = listed.all::<SignedOrder>().filter_map(|o| Order::from_bytes(&o.0.body).ok());
    let moved = orders.filter_map(|order| match &order.action {
        Action::Reshare(to) if order.roster_version >= joined => Some(to.name.clone()),
        _ => None,
    });
    is_confirmed.then(|| moved.collect())
}

/// A confirmation passes over the keys that stayed out, which a later recovery can adopt. Any thaw may
/// belong to one of their freezes.
fn is_settled(frame: &Lasting, recovered: &BTreeSet<KeyName>) -> bool {
    match notice(frame) {
        None | Some(Notice::Thaw(_)) => false,
        Some(notice) => lasting::key_of(&notice).is_none_or(|key| recovered.contains(key)),
    }
}

fn notice(frame: &Lasting) -> Option<Notice> {
    Posting::from_bytes(&frame.signed.0.body).ok().map(|posting| posting.notice)
}
