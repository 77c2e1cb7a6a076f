//! The pieces of an RSA key in a ceremony. For other keys, every function does nothing.

use crate::{Fault, Plan, PrepareList};
use quorate_crypto::{
    SecretScalar,
    dealing::{Annex, AnnexShape, VerifiedDealing},
    rsa::{self, Layout, Pieces, Seats, Sharing},
};
use quorate_types::{EpochPublic, NodeIndex, layer::to_words};
use rand_core::CryptoRng;

/// Returns the RSA key that the attempt deals, and the layout of the new committee.
fn key(plan: &Plan) -> Option<(rsa::PublicKey, Layout)> {
    let committee = plan.committee();
    committee.layer()?.rsa_public_key().zip(committee.layout())
}

/// Returns the parent's sharing, and the seats that the dealers have in it.
fn origin(parent: &EpochPublic, list: &PrepareList) -> Option<(Sharing, Seats)> {
    let seats = list.dealers().iter().filter_map(|dealer| parent.committee.seat(*dealer));
    parent.rsa_sharing().zip(Seats::new(seats).ok())
}

fn decode(plan: &Plan, dealing: &VerifiedDealing) -> Option<rsa::Dealing> {
    let (key, layout) = key(plan)?;
    rsa::Dealing::from_bytes(&key, layout, dealing.annex()).ok()
}

/// Returns the lengths of the annex that each dealing must have.
pub(super) fn shape(plan: &Plan) -> Option<AnnexShape> {
    key(plan).map(|(key, layout)| rsa::Dealing::annex_shape(&key, layout))
}

/// Deals a node's part of the parent's pieces to the receivers.
pub(super) fn deal(
    plan: &Plan,
    list: &PrepareList,
    pieces: Option<&Pieces>,
    rng: &mut impl CryptoRng,
) -> Result<Option<Annex>, Fault> {
    let Some((_, layout)) = key(plan) else { return Ok(None) };
    let pieces = pieces.ok_or(Fault::SecretMissing("RSA key's pieces"))?;
    let dealt = plan
        .parent()
        .and_then(|parent| origin(parent.public(), list))
        .and_then(|(parent, dealers)| pieces.deal(&parent, dealers, layout, rng).ok())
        .ok_or(Fault::Alarm("the stored pieces do not deal"))?;
    let seats = list.receivers().iter().filter_map(|(index, _)| plan.committee().seat(index));
    Ok(Some(dealt.annex(seats)))
}

/// Returns whether an annex adds up to what its dealer owes: the whole key, or its part of the parent.
pub(super) fn adds_up(plan: &Plan, list: &PrepareList, dealing: &VerifiedDealing) -> bool {
    let verify = || {
        let dealt = decode(plan, dealing)?;
        let Some(parent) = plan.parent() else { return dealt.verify_owner().ok() };
        let (sharing, dealers) = origin(parent.public(), list)?;
        dealt.verify(&sharing, dealers, parent.public().committee.seat(dealing.dealer())?).ok()
    };
    key(plan).is_none() || verify().is_some()
}

/// Returns the words that follow the carrier's commitments; `None` if the dealings make another key.
pub(super) fn words(plan: &Plan, dealings: &[VerifiedDealing]) -> Option<Vec<[u8; 32]>> {
    if key(plan).is_none() {
        return Some(Vec::new());
    }
    let parent = plan.parent().and_then(|parent| parent.public().rsa_sharing());
    let dealt: Vec<_> = dealings.iter().map(|d| decode(plan, d)).collect::<Option<_>>()?;
    Some(to_words(&Sharing::combine(parent.as_ref(), &dealt).ok()?.to_bytes()))
}

/// Returns whether `secret` is what a dealing owes to a receiver.
pub(crate) fn is_valid(
    plan: &Plan,
    dealing: &VerifiedDealing,
    receiver: NodeIndex,
    secret: Option<&[u8]>,
) -> bool {
    key(plan).is_none() || secret.and_then(|s| checked(plan, dealing, receiver, s)).is_some()
}

fn checked(
    plan: &Plan,
    dealing: &VerifiedDealing,
    receiver: NodeIndex,
    secret: &[u8],
) -> Option<Pieces> {
    decode(plan, dealing)?.open(plan.committee().seat(receiver)?, secret).ok()
}

/// Opens and checks a receiver's pieces in every dealing. Fails with the first dealing that cheats.
pub(super) fn open<'a>(
    plan: &Plan,
    dealings: &'a [VerifiedDealing],
    receiver: NodeIndex,
    ceremony_key: &SecretScalar,
) -> Result<Vec<Pieces>, &'a VerifiedDealing> {
    if key(plan).is_none() {
        return Ok(Vec::new());
    }
    let open = |dealing: &'a VerifiedDealing| {
        let secret = dealing.open_annex(receiver, ceremony_key);
        secret.and_then(|secret| checked(plan, dealing, receiver, &secret)).ok_or(dealing)
    };
    dealings.iter().map(open).collect()
}

/// Adds what [`open`] returned.
pub(super) fn combine(parts: &[Pieces]) -> Result<Option<Pieces>, Fault> {
    let sum = (!parts.is_empty()).then(|| Pieces::combine(parts)).transpose();
    sum.map_err(|_| Fault::Alarm("verified pieces do not combine"))
}
