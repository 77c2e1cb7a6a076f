//! Decides how many peers' word replaces a wait, or the signatures on a posting.
//!
//! The keys that a node serves are no measure for this. Without any wait, a quorum's keys can take the
//! node out of their committees, and give it a new key with a low threshold.

use super::{Authority, admission};
use crate::{
    lifecycle::states,
    local::Local,
    owner,
    records::{self, Read},
    sync::lock,
    timing::HIGHEST_THRESHOLD_AGE,
};
use quorate_rpc::Fault;
use quorate_types::{
    Attested, Committee, Format, Hash, KeyName, Terms, VerifiedOrder, authority::belief::Belief,
};
use std::{collections::BTreeMap, sync::Mutex, time::Duration};

/// The lowest threshold that a key can have.
const FEWEST_DEALERS: usize = 2;

/// The most keys whose thresholds are read anew each time, so that a new node's first orders count.
const FEW_KEYS: usize = 64;

/// The thresholds of all known keys, and the steady time at which they were read.
#[derive(Default)]
pub(crate) struct Known(Mutex<Option<(Option<Thresholds>, Duration)>>);

#[derive(Clone, Copy)]
struct Thresholds {
    lowest: usize,
    highest: usize,
}

impl Thresholds {
    fn and(self, other: Self) -> Self {
        Self { lowest: self.lowest.min(other.lowest), highest: self.highest.max(other.highest) }
    }
}

/// Returns one statement of each peer of the newest roster that has signed one for this question.
pub(crate) fn statements<'a, T: Format>(
    local: &Local,
    question: &[u8],
    signed: &'a [Attested<T>],
) -> Vec<&'a T> {
    let cluster = local.cluster();
    let valid = signed.iter().filter(|answer| {
        answer.node != local.index()
            && answer.answers(question, cluster.fingerprint(), cluster.roster())
    });
    let by_peer: BTreeMap<_, _> = valid.map(|answer| (answer.node, &answer.body)).collect();
    by_peer.into_values().collect()
}

/// Returns whether the node has joined a running cluster, and has no share.
pub(crate) fn is_newcomer(authority: &Authority) -> bool {
    authority.local.has_joined_after(1) && authority.keys.greatest_threshold().is_none()
}

/// Returns whether an order is part of the sealed past that a newcomer finds. It would take such an
/// order without any peer if the rules came later, so their coming first must not block its repair.
pub(crate) fn is_inherited(authority: &Authority, order: &VerifiedOrder) -> bool {
    let (cluster, seal) = (authority.local.cluster(), authority.seal.get());
    authority.local.has_joined_after(order.order().roster_version)
        && authority.vouched.peers(&order.hash(), &cluster.roster_hash()) >= FEWEST_DEALERS
        && Belief::new(&cluster, &seal).is_sealed(&order.hash())
        && is_newcomer(authority)
}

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
    if peers == 0 || owner::could_be_outside(local, peers)? {
        return Ok(false);
    }
    if peers >= local.cluster().roster().nodes.len() - 1 {
        return Ok(true);
    }
    let is_enough = peers >= admission::threshold(&authority.keys, key).map_err(failed)?;
    // Without shares that is a majority of the roster, in which dead and new nodes count too.
    if !is_enough && !is_newcomer(authority) {
        return Ok(false);
    }
    let known = key.map_or_else(|| of_all(authority), |name| of_key(local, name));
    Ok(known.map_err(failed)?.map_or(is_enough, |known| peers >= known.highest))
}

/// Returns whether so many peers could deal this node a share of some key. Their word must do for a
/// restriction, or the share could come where its rules cannot.
pub(crate) fn could_deal(authority: &Authority, peers: usize) -> Result<bool, Fault> {
    if peers < FEWEST_DEALERS {
        return Ok(false);
    }
    let known = of_all(authority).map_err(|e| e.fault(&authority.local))?;
    Ok(known.is_some_and(|known| peers >= known.lowest))
}

fn of_all(authority: &Authority) -> Read<Option<Thresholds>> {
    let local = &*authority.local;
    let (mut cached, now) = (lock(&authority.thresholds.0), local.now().steady);
    if let Some((all, _)) = cached.filter(|(_, at)| now < *at + HIGHEST_THRESHOLD_AGE) {
        return Ok(all);
    }
    let (mut all, mut keys) = (None, 0);
    for name in records::key_names_after(&*local.store, "") {
        all = of_key(local, &name?)?.into_iter().chain(all).reduce(Thresholds::and);
        keys += 1;
    }
    *cached = (keys > FEW_KEYS).then(|| (all, local.now().steady));
    Ok(all)
}

/// Returns `None` for a key that is destroyed or unknown.
fn of_key(local: &Local, name: &KeyName) -> Read<Option<Thresholds>> {
    let store = &*local.store;
    if states::tombstone(store, name)?.is_some() {
        return Ok(None);
    }
    let mut all = Vec::new();
    for birth in records::births(store, name)? {
        let record = records::newest(store, name, birth.certificate.public.version)?;
        all.push(of_committee(local, &record.unwrap_or(birth).certificate.public.committee));
    }
    // A node outside the committee may have the order alone.
    if all.is_empty()
        && let Some(signed) = records::newest_order(store, name, None)?
    {
        let order = records::parse_order(&signed)?;
        all.extend(Terms::stated(&order.action).map(|terms| of_committee(local, terms.committee)));
    }
    Ok(all.into_iter().reduce(Thresholds::and))
}

/// A key that is lost with its members' identities asks only for those that are left, or a majority.
fn of_committee(local: &Local, committee: &Committee) -> Thresholds {
    let cluster = local.cluster();
    let left = committee.members().iter().filter(|m| cluster.names(m.index, &m.identity)).count();
    let majority = cluster.roster().nodes.len() / 2 + 1;
    let threshold = committee.threshold().as_usize().min(left.max(majority));
    Thresholds { lowest: threshold, highest: threshold }
}
