//! Decides how many peers' word replaces a wait, or the signatures on a posting.
//!
//! The keys that a node serves are no measure for this. Without any wait, a quorum's keys can take the
//! node out of their committees, and give it a new key with a low threshold.

use super::{Authority, admission};
use crate::{
    lifecycle::states,
    records::{self, Read},
    sync::lock,
    timing::HIGHEST_THRESHOLD_AGE,
};
use quorate_rpc::Fault;
use quorate_store::Store;
use quorate_types::{Hash, KeyName, Terms};
use std::{sync::Mutex, time::Duration};

/// The highest threshold of all known keys, and the steady time at which it was read.
#[derive(Default)]
pub(crate) struct Highest(Mutex<Option<(usize, Duration)>>);

/// Returns whether an order, roster or posting has waited at an honest peer.
pub(crate) fn has_waited(
    authority: &Authority,
    hash: &Hash,
    key: Option<&KeyName>,
) -> Result<bool, Fault> {
    let peers = authority.vouched.peers(hash, &authority.local.cluster().roster_hash());
    include_honest(authority, peers, key)
}

/// Returns whether one of so many peers is honest, by the thresholds of all versions of a key, or of
/// all keys that the node knows.
pub(crate) fn include_honest(
    authority: &Authority,
    peers: usize,
    key: Option<&KeyName>,
) -> Result<bool, Fault> {
    let local = &*authority.local;
    let failed = |e: records::RecordError| e.fault(local);
    // Finding a threshold can read all keys, so each step waits until it is needed.
    if peers == 0 || peers < admission::threshold(&authority.keys, key).map_err(failed)? {
        return Ok(false);
    }
    if peers >= local.cluster().roster().nodes.len() - 1 {
        return Ok(true);
    }
    let needed = key.map_or_else(|| of_all(authority), |name| of_key(&*local.store, name));
    Ok(peers >= needed.map_err(failed)?)
}

fn of_all(authority: &Authority) -> Read<usize> {
    let (store, now) = (&*authority.local.store, authority.local.now().steady);
    let mut cached = lock(&authority.highest.0);
    if let Some((highest, _)) = cached.filter(|(_, at)| now < *at + HIGHEST_THRESHOLD_AGE) {
        return Ok(highest);
    }
    let mut highest = 0;
    for name in records::key_names_after(store, "") {
        highest = highest.max(of_key(store, &name?)?);
    }
    *cached = Some((highest, authority.local.now().steady));
    Ok(highest)
}

/// Returns 0 for a key that is destroyed or unknown.
fn of_key(store: &dyn Store, name: &KeyName) -> Read<usize> {
    if states::tombstone(store, name)?.is_some() {
        return Ok(0);
    }
    let mut highest = 0;
    for birth in records::births(store, name)? {
        let record = records::newest(store, name, birth.certificate.public.version)?;
        let committee = record.unwrap_or(birth).certificate.public.committee;
        highest = highest.max(committee.threshold().as_usize());
    }
    // A node outside the committee may have the order alone.
    if highest == 0
        && let Some(signed) = records::newest_order(store, name, None)?
    {
        let order = records::parse_order(&signed)?;
        highest = Terms::stated(&order.action).map_or(0, |t| t.committee.threshold().as_usize());
    }
    Ok(highest)
}
