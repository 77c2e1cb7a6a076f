//! Verifies a large backup in parts, so that only a few hundred keys are in memory at a time.
//!
//! A part is a range of key names. It has those keys' orders and records, and the frames that concern all
//! keys. Parcels and acknowledgements can be about several parts, and are read one at a time.

use super::{
    frames::{Frame, Frames},
    summary::{Dealers, Summary},
};
use quorate_crypto::PublicKey;
use quorate_recovery::{Acknowledged, Paper, Parcel, Remains, SealPart, Survey};
use quorate_types::{
    Action, Cluster, EpochPublic, Format, Hash, KeyName, KeyRecord, Order, SignedOrder,
    order::order_hash,
};
use std::collections::{BTreeMap, BTreeSet};

/// What a frame is about: a key, or else clients and groups, which go to the first part.
type Name = Option<KeyName>;

/// The frames about one name, as positions in the index.
#[derive(Default)]
struct Share {
    frames: Vec<u32>,
    /// The start of the hash of each order.
    orders: Vec<u64>,
    bytes: usize,
}

#[derive(Default)]
struct Part {
    /// Its first name; all up to the next part's belong to it.
    first: Name,
    frames: BTreeSet<u32>,
    bytes: usize,
}

/// Surveys parts of about `part_bytes` each. The first compares the roster `chains`.
pub(super) fn summarise(
    index: &Frames,
    cluster: &Cluster,
    chains: &Remains,
    part_bytes: usize,
) -> Summary {
    let (common, shares) = sort(index, cluster);
    let (mut parts, mut owners) = (vec![Part::default()], Vec::new());
    for (name, share) in shares {
        if parts.last().is_some_and(|last| last.bytes >= part_bytes) {
            parts.push(Part { first: name, ..Part::default() });
        }
        let last = parts.len() - 1;
        parts[last].frames.extend(share.frames);
        parts[last].bytes += share.bytes;
        owners.extend(share.orders.into_iter().map(|order| (order, last)));
    }
    owners.sort_unstable();
    // Two orders whose hashes begin alike only make two parts read the same page.
    let owners_of = |order: &Hash| {
        let (start, from) = (start(order), owners.partition_point(|(o, _)| *o < start(order)));
        owners[from..].iter().take_while(move |(other, _)| *other == start).map(|(_, part)| *part)
    };
    let mut signers = BTreeMap::<PublicKey, u32>::new();
    for (at, frame) in (0..).zip(index.all()) {
        let Some(page) = index.decode::<Acknowledged>(frame) else { continue };
        page.entries()
            .for_each(|(o, _)| owners_of(&o).for_each(|p| _ = parts[p].frames.insert(at)));
        signers.extend(page.signer(cluster).map(|node| (node.identity, at)));
    }
    let survey_all = |highest| {
        let (mut summary, mut thresholds) = (Summary::default(), BTreeSet::new());
        for (number, part) in parts.iter().enumerate() {
            // It matters to every order which nodes acknowledge anything at all.
            let frames = part.frames.iter().chain(signers.values());
            let frames = Vec::from_iter(frames.map(|at| &index.all()[*at as usize]));
            let is_kept = |frame: &&Frame| !frame.is::<Parcel>() && !frame.is::<Acknowledged>();
            let mut remains = index.load(frames.iter().copied().filter(is_kept));
            remains.append(common.clone());
            if number == 0 {
                remains.append(chains.clone());
            }
            let next = parts.get(number + 1).and_then(|next| next.first.as_ref());
            let has = |key: &KeyName| {
                part.first.as_ref() <= Some(key) && next.is_none_or(|next| key < next)
            };
            let mut dealers = Dealers::default();
            let parcels = frames.iter().filter_map(|frame| index.decode(frame));
            let parcels = parcels.inspect(|parcel| dealers.add(cluster, parcel, has));
            let pages = frames.iter().filter_map(|frame| index.decode(frame));
            let is_own = |order: &Hash| owners_of(order).any(|owner| owner == number);
            let survey =
                Survey::of_part(cluster.clone(), &remains, (pages, is_own), parcels, highest);
            thresholds.insert(survey.highest_threshold());
            summary.add(&survey, dealers);
        }
        (summary, thresholds)
    };
    let (summary, mut thresholds) = survey_all(None);
    // Whether a version without a record was deleted depends on the threshold of all other keys.
    if thresholds.len() > 1 && !summary.unrecorded.is_empty() {
        return survey_all(thresholds.pop_last().flatten()).0;
    }
    summary
}

/// Returns the frames that every part needs, and those about each name.
fn sort(index: &Frames, cluster: &Cluster) -> (Remains, BTreeMap<Name, Share>) {
    let (mut common, mut shares) = (seals(index, cluster), BTreeMap::<Name, Share>::new());
    common.append(index.load(index.all().iter().filter(|frame| frame.is::<Paper>())));
    let hash = |order: &SignedOrder| order_hash(cluster.fingerprint(), &order.0.body);
    for (at, frame) in (0..).zip(index.all()) {
        let mut add = |name: Name, order: Option<Hash>, bytes: usize| {
            let share = shares.entry(name).or_default();
            share.frames.push(at);
            share.orders.extend(order.as_ref().map(start));
            share.bytes += bytes;
        };
        if let Some(signed) = index.decode::<SignedOrder>(frame) {
            let Ok(order) = Order::from_bytes(&signed.0.body) else { continue };
            // Whether a holder may give a grant depends on who was in a group.
            if matches!(order.action, Action::SetGroup(_)) {
                common.add(&signed);
            }
            add(order.action.key().cloned(), Some(hash(&signed)), frame.length);
        } else if let Some(record) = index.decode::<KeyRecord>(frame) {
            add(Some(record.certificate.public.key), Some(hash(&record.order)), frame.length);
        } else if let Some(public) = index.decode::<EpochPublic>(frame) {
            add(Some(public.key), None, frame.length);
        } else if let Some(parcel) = index.decode::<Parcel>(frame) {
            let pieces = &parcel.body().pieces;
            pieces
                .iter()
                .for_each(|p| add(Some(p.share.key.clone()), None, frame.length / pieces.len()));
        }
    }
    (common, shares)
}

/// Reads the newest seal, or all if a part of that is lost.
fn seals(index: &Frames, cluster: &Cluster) -> Remains {
    let (mut newest, nonce) = (Remains::default(), cluster.seal().nonce());
    let parts = index.all().iter().filter_map(|frame| index.decode::<SealPart>(frame));
    parts.filter(|part| part.nonce == nonce).for_each(|part| newest.add(&part));
    match newest.seal(cluster).missing() {
        None => newest,
        Some(_) => index.load(index.all().iter().filter(|frame| frame.is::<SealPart>())),
    }
}

fn start(hash: &Hash) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|at| hash.0[at]))
}
