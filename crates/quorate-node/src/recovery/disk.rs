//! Reads what a store can give to a recovery. A damaged record costs only itself.
//!
//! Nothing here is trusted: shares are checked against their commitments, and a survey verifies the rest.

use crate::{
    authority::answers,
    local::counts::{Counts, Mark},
    records::{self, tag},
};
use quorate_board::{
    Notice, Posting,
    lasting::{self, Lasting},
    sheet::Stored,
};
use quorate_ceremony::Attempt;
use quorate_crypto::IdentityKey;
use quorate_recovery::{
    Acknowledged, Inventory, MAX_LISTED, Paper, Remains, SealPart, Share, SignedInventory, epoch_id,
};
use quorate_store::{MAX_KEY, Store, StoreError, Tree};
use quorate_types::{
    AuditEntry, Cluster, EpochPublic, Format, Hash, KeyRecord, Millis, RosterChain, SignedOrder,
    SignedRoster, authority::Holds, order::order_hash,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// The records that are read at once.
const PAGE: usize = 256;
/// The most failed reads of one tag. It ends the search in a store of which nothing can be read.
const MAX_FAILURES: usize = 1 << 16;

/// Returns the longest valid beginning of the stored roster chain.
#[must_use]
pub fn rosters(store: &dyn Store) -> Option<Cluster> {
    let chain: Vec<SignedRoster> = values(store, Tree::Orders, tag::ROSTER).collect();
    (1..=chain.len()).rev().find_map(|length| Cluster::from_genesis(&chain[..length]).ok())
}

/// Returns every stored share that matches its commitments: also pending ones, and those that a seal
/// has put aside.
#[must_use]
pub fn shares(store: &dyn Store, identity: &IdentityKey) -> Vec<Share> {
    // An epoch is in its attempt and in its record, so one of the two may be damaged.
    let attempts = values::<Attempt>(store, Tree::Records, tag::ATTEMPT);
    let received = attempts.filter_map(|attempt| Some(attempt.receipt()?.public.clone()));
    let epochs = received.chain(key_records(store).map(|record| record.certificate.public));
    let epochs: BTreeMap<Hash, EpochPublic> = epochs.map(|e| (epoch_id(&e), e)).collect();
    let node = identity.public();
    let share = |public: EpochPublic| {
        let stored =
            records::share_with_pieces(store, &public.key, public.version, public.epoch.number);
        let (secret, pieces) = stored.ok()??;
        Some(Share { public, secret, pieces }).filter(|share| share.prove(&node).is_some())
    };
    epochs.into_values().filter_map(share).collect()
}

/// Returns a store's part of an offer, which has no secret. `cluster` is the node's roster chain, and
/// `shares` are those of [`shares`].
#[must_use]
pub fn list(
    store: &dyn Store,
    identity: &IdentityKey,
    cluster: &Cluster,
    shares: &[Share],
) -> Remains {
    let mut remains = Remains::default();
    remains.add(&RosterChain(cluster.chain().to_vec()));
    seal_parts(store, cluster).for_each(|part| remains.add(&part));
    let mut holds = add_orders(store, cluster, &mut remains);
    holds.extend(add_postings(store, &mut remains));
    if let Some(node) = cluster.entry_of(&identity.public()) {
        let pages = Acknowledged::sign(cluster, node.index, identity, &holds);
        pages.iter().for_each(|page| remains.add(page));
    }
    key_records(store).for_each(|record| remains.add(&record));
    values::<Paper>(store, Tree::Orders, tag::PAPER).for_each(|paper| remains.add(&paper));
    shares.iter().for_each(|share| remains.add(&share.public));
    let node = identity.public();
    let held: Vec<_> = shares.iter().filter_map(|share| share.prove(&node)).collect();
    let (log_length, _) = store.audit_head();
    let (fingerprint, logged_at) = (*cluster.fingerprint(), logged_at(store, log_length));
    // A disk without shares still appears in the plan.
    for page in held.chunks(MAX_LISTED).chain(held.is_empty().then_some(&held[..])) {
        let page = Inventory { fingerprint, log_length, logged_at, shares: page.to_vec() };
        remains.add(&SignedInventory::sign(page, identity));
    }
    remains
}

fn logged_at(store: &dyn Store, length: u64) -> Millis {
    let last = store.audit_read(length.saturating_sub(1), 1).unwrap_or_default();
    let entry = last.first().and_then(|(_, leaf)| AuditEntry::from_bytes(leaf).ok());
    entry.map(|entry| entry.at).unwrap_or_default()
}

/// Adds the orders, except those that were cut from a chain, and returns how the node holds them. Other
/// orders that do not hold here may still withdraw something.
fn add_orders(store: &dyn Store, cluster: &Cluster, remains: &mut Remains) -> Vec<(Hash, Holds)> {
    let mut held = Vec::new();
    for signed in values::<SignedOrder>(store, Tree::Orders, tag::ORDER) {
        let Ok(order) = records::parse_order(&signed) else { continue };
        let hash = order_hash(cluster.fingerprint(), &signed.0.body);
        if order.chain().is_some() && records::is_cut(store, &hash).unwrap_or(false) {
            continue;
        }
        remains.add(&signed);
        held.extend(answers::holds(store, &hash).ok().map(|holds| (hash, holds)));
    }
    held
}

/// Adds the postings that restrict, last or wait, and returns the thaws and what has passed its
/// cooling-off.
pub(super) fn add_postings(store: &dyn Store, remains: &mut Remains) -> Vec<(Hash, Holds)> {
    let marks = Counts::load(store, Duration::ZERO).map(|counts| counts.marks).unwrap_or_default();
    let mut passed = Vec::new();
    for Stored { signed, confirmed, .. } in values(store, Tree::Orders, tag::POSTING) {
        let Ok(Posting { notice, .. }) = Posting::from_bytes(&signed.0.body) else { continue };
        if notice.lasts() && confirmed.is_some() {
            let has_passed = marks.get(&signed.hash()) == Some(&Mark::Passed);
            let has_acted = has_passed || matches!(notice, Notice::Thaw(_));
            passed.extend(has_acted.then(|| (signed.hash(), Holds::Whole)));
            remains.add(&Lasting { signed, has_passed });
        } else if lasting::acts_alone(&notice) || matches!(notice, Notice::Announcement(_)) {
            remains.add(&signed);
        }
    }
    passed
}

fn key_records(store: &dyn Store) -> impl Iterator<Item = KeyRecord> + '_ {
    let tags = [tag::BIRTH, tag::NEWEST, tag::HELD_BIRTH, tag::HELD_NEWEST];
    tags.into_iter().flat_map(move |tag| values(store, Tree::Records, tag))
}

/// Iterates over the parts of the seals that rosters of the chain name.
fn seal_parts(store: &dyn Store, cluster: &Cluster) -> impl Iterator<Item = SealPart> + use<> {
    let rosters = (1..=cluster.roster().version).filter_map(|version| cluster.roster_at(version));
    let nonces: BTreeSet<[u8; 32]> = rosters.map(|(roster, _)| roster.nonce).collect();
    intact(store, Tree::Orders, tag::SEAL).into_iter().filter_map(move |(key, content)| {
        let (nonce, part) = key.get(1..)?.split_first_chunk::<32>()?;
        let part = u32::from_be_bytes(part.try_into().ok()?);
        nonces.contains(nonce).then_some(SealPart { nonce: *nonce, part, content })
    })
}

fn values<F: Format>(store: &dyn Store, tree: Tree, tag: u8) -> impl Iterator<Item = F> + use<F> {
    intact(store, tree, tag).into_values().filter_map(|bytes| F::from_bytes(&bytes).ok())
}

/// Returns the public records of a tag that can be read.
fn intact(store: &dyn Store, tree: Tree, tag: u8) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let (mut found, mut prefixes, mut failures) = (BTreeMap::new(), vec![vec![tag]], 0);
    while let Some(prefix) = prefixes.pop() {
        if scan(store, tree, &prefix, &mut found).is_ok() {
            continue;
        }
        // A scan fails as a whole and does not name the damaged key. Longer prefixes close in on it.
        if let Ok(Some(value)) = store.get(tree, &prefix) {
            found.insert(prefix.clone(), value.to_vec());
        }
        failures += 1;
        if prefix.len() < MAX_KEY && failures < MAX_FAILURES {
            prefixes.extend((0..=u8::MAX).map(|byte| [&prefix[..], &[byte]].concat()));
        }
    }
    found
}

fn scan(
    store: &dyn Store,
    tree: Tree,
    prefix: &[u8],
    found: &mut BTreeMap<Vec<u8>, Vec<u8>>,
) -> Result<(), StoreError> {
    let mut after = None;
    loop {
        let page = store.scan(tree, prefix, after.as_deref(), PAGE)?;
        let Some((last, _)) = page.last() else { return Ok(()) };
        after = Some(last.clone());
        found.extend(page.into_iter().map(|(key, value)| (key, value.to_vec())));
    }
}
