//! The two halves of a threshold signature at a node: commitments to nonces, then a signature
//! share for a message and an exact set of signers.
//!
//! Each request passes through this module twice: it is checked during the decision, and executed
//! once the audit entry is durable. Only then are nonces drawn or taken. A taken pair never
//! returns, so a crash or a refusal wastes it but cannot cause a second use.

use super::{
    Keys, ReadyKey, Share, ShareKind, load_key,
    nonces::{Full, NonceScope},
};
use crate::{
    access::{Authentic, Denial, bad_item},
    entropy,
};
use quorate_crypto::{
    ShareIndex,
    frost::{COMMITMENTS_LEN, KeyShare, NonceCommitments, NoncePair, SHARE_LEN, SigningSet},
};
use quorate_types::{
    EpochName, Format, KeyName, Operation, RefusalReason, RequestHead,
    signing::{NonceHandle, NonceOrder, SignItem, SignerCommitments},
};
use std::collections::BTreeMap;

/// Messages to sign, checked: every set names this node, members of the epoch's committee only,
/// and at least `t` of them with commitments that are points.
pub(crate) struct Signing {
    epoch: EpochName,
    handles: Vec<NonceHandle>,
    sets: Vec<SigningSet>,
}

/// A key's share of an epoch, ready to sign.
struct Ready<'a> {
    share: &'a Share,
    key: &'a KeyShare,
}

/// Parses and checks the single item of a request for nonces.
pub(crate) fn nonce_order(items: &[Vec<u8>], key: &ReadyKey) -> Result<NonceOrder, Denial> {
    let [item] = items else { return Err(bad_item(1)) };
    let order = NonceOrder::from_bytes(item).map_err(|_| bad_item(0))?;
    // Refuse an epoch that is not served now, before the request is logged as granted.
    ready(key, &order.epoch)?;
    Ok(order)
}

/// Parses and checks the items of a request to sign. No hint can change the verdict.
pub(crate) fn sign_items(
    keys: &Keys,
    items: &[Vec<u8>],
    hints: &[u8],
    key: &ReadyKey,
) -> Result<Signing, Denial> {
    let mut signing: Option<Signing> = None;
    let mut hints = hints.as_chunks().0.iter();
    for (at, bytes) in items.iter().enumerate() {
        let item = SignItem::from_bytes(bytes).map_err(|_| bad_item(at))?;
        let Ready { share, .. } = ready(key, &item.epoch)?;
        let committee = &share.public.committee;
        // The signers must be at least `t` members of this epoch's committee.
        let members = item.signers.iter().all(|s| committee.member(s.node).is_some());
        let enough = item.signers.len() >= committee.threshold().as_usize();
        // RFC 9591 §5.2: a signer must find itself in the list of commitments.
        let signer = item.signers.iter().find(|signer| signer.node == keys.local.index());
        let Some(signer) = signer.filter(|_| members && enough) else { return Err(bad_item(at)) };
        let signers = signers(keys, &item.signers, &mut hints).ok_or(bad_item(at))?;
        let set = SigningSet::new(&item.message, signers);
        let signing = signing.get_or_insert_with(|| Signing {
            epoch: item.epoch,
            handles: Vec::new(),
            sets: Vec::new(),
        });
        // The answer is sealed and logged under a single epoch.
        if signing.epoch != item.epoch {
            return Err(bad_item(at));
        }
        signing.handles.push(signer.handle);
        signing.sets.push(set);
    }
    signing.ok_or(bad_item(0))
}

/// The words of an answer, and the hints for the commitments among them.
pub(crate) type Hinted = (Vec<[u8; 32]>, Vec<[u8; 32]>);

/// Draws the requested nonces, and returns their handles and commitments, and the hints.
pub(crate) fn draw(
    keys: &Keys,
    request: &Authentic,
    key: &ReadyKey,
    order: &NonceOrder,
) -> Result<Hinted, Denial> {
    let Ready { key, .. } = ready(key, &order.epoch)?;
    let scope = scope(&request.head, order.epoch);
    let count = usize::from(order.count);
    let rng = &mut entropy::rng();
    let drawn = keys
        .nonces
        .draw(&scope, count, key, keys.local.now(), rng)
        .map_err(|Full| Denial::from(RefusalReason::TooManyNonces))?;
    let words = (drawn.iter())
        .flat_map(|(handle, points)| SignerCommitments::words(handle, points.to_bytes()));
    let hints: Vec<_> = drawn.iter().filter_map(|(_, points)| points.hints()).collect();
    Ok((words.collect(), hints.as_flattened().as_chunks().0.to_vec()))
}

/// Consumes every pair that the request names, and signs only if all were present.
pub(crate) fn sign(
    keys: &Keys,
    request: &Authentic,
    key: &ReadyKey,
    signing: &Signing,
) -> Result<Vec<[u8; SHARE_LEN]>, Denial> {
    let scope = scope(&request.head, signing.epoch);
    // Remove the pairs before any step can fail, so that no path leaves one usable.
    let nonce_pairs = keys.nonces.take(&scope, &signing.handles, keys.local.now());
    let Ready { key, .. } = ready(key, &signing.epoch)?;
    let first_missing = nonce_pairs.iter().position(Option::is_none);
    // The pairs that were present are dropped here, so a retry needs fresh nonces for all items.
    if let Some(at) = first_missing {
        let item = u16::try_from(at).ok();
        return Err(Denial { item, ..RefusalReason::NonceGone.into() });
    }
    let pairs: Vec<NoncePair> = nonce_pairs.into_iter().flatten().collect();
    let shares = keys.evaluator.sign(key, pairs, &signing.sets);
    let shares = shares.into_iter().enumerate().map(|(at, s)| s.map_err(|_| bad_item(at)));
    shares.collect()
}

/// Drops the nonces that a step of a ceremony has made useless. An epoch keeps its own through the
/// earlier steps, or no signature could finish during a ceremony.
pub(crate) fn prune(keys: &Keys, name: &KeyName) {
    keys.nonces.prune(name, |version, epoch| {
        let loaded = keys.cache.get(name, version, || load_key(&keys.local, name, version));
        let Ok(Some(key)) = loaded else { return false };
        key.refuses_to(Operation::Sign).is_none() && ready(&key, epoch).is_ok()
    });
}

impl Signing {
    pub(crate) const fn epoch(&self) -> EpochName {
        self.epoch
    }
}

/// The share of a served epoch.
fn ready<'a>(key: &'a ReadyKey, epoch: &EpochName) -> Result<Ready<'a>, Denial> {
    let share = key.shares().iter().find(|share| share.public.epoch == *epoch);
    let Some(share) = share else { return Err(RefusalReason::NoShare.into()) };
    let ShareKind::Edwards(key) = &share.kind else {
        return Err(RefusalReason::WrongPurpose.into());
    };
    Ok(Ready { share, key })
}

/// Decodes the signers' commitments; `None` if one is not a pair of valid points.
fn signers<'a>(
    keys: &Keys,
    signers: &[SignerCommitments],
    hints: &mut impl Iterator<Item = &'a [u8; COMMITMENTS_LEN]>,
) -> Option<BTreeMap<ShareIndex, NonceCommitments>> {
    let mut decoded = BTreeMap::new();
    for signer in signers {
        // This node's own commitments are decoded already.
        let cached =
            if signer.node == keys.local.index() { keys.nonces.known(signer) } else { None };
        let hints = hints.next();
        let points =
            cached.or_else(|| NonceCommitments::from_hinted(&signer.commitments, hints).ok())?;
        decoded.insert(signer.node, points);
    }
    Some(decoded)
}

fn scope(head: &RequestHead, epoch: EpochName) -> NonceScope {
    NonceScope { client: head.client, key: head.key.clone(), version: head.version, epoch }
}
