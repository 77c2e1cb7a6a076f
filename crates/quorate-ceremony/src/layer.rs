//! The part of each step that concerns a layer. For a key without one, every function does nothing.
//!
//! A layer's secrets travel in the annexes of its carrier's dealings, and rest in one record with the
//! carrier's share. So an epoch has both or neither, at every node.

mod hybrid;
pub(crate) mod receiving;
mod rsa;

use crate::{
    Fault, Plan, PrepareList,
    member::{Findings, Me},
};
use quorate_crypto::{
    SecretScalar,
    dealing::{Annex, AnnexShape, VerifiedDealing},
    layer::LayerSecret,
};
use quorate_types::{EpochPublic, NodeIndex};
use rand_core::CryptoRng;
use zeroize::Zeroizing;

pub(crate) use rsa::is_valid;

/// The length of a carrier's stored share.
const SHARE_LEN: usize = 32;

/// Returns the stored form of a share with the secret of its layer.
///
/// Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn join_share(share: &SecretScalar, layer: Option<&LayerSecret>) -> Zeroizing<Vec<u8>> {
    let share = share.to_stored();
    match layer {
        Some(layer) => Zeroizing::new([&share[..], &layer.to_stored()[..]].concat()),
        None => share,
    }
}

/// Undoes [`join_share`]; `None` for damaged bytes.
///
/// Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn split_share(stored: &[u8]) -> Option<(SecretScalar, Option<LayerSecret>)> {
    if let Some(share) = SecretScalar::from_stored(stored) {
        return Some((share, None));
    }
    let (share, layer) = stored.split_at_checked(SHARE_LEN)?;
    Some((SecretScalar::from_stored(share)?, Some(LayerSecret::from_stored(layer)?)))
}

/// Returns the lengths of the annex that each dealing must have.
pub(crate) fn shape(plan: &Plan) -> Option<AnnexShape> {
    hybrid::Attempt::new(plan).map(|attempt| attempt.shape()).or_else(|| rsa::shape(plan))
}

/// Returns the annex of a node's dealing.
pub(crate) fn deal(
    me: &Me<'_>,
    plan: &Plan,
    list: &PrepareList,
    findings: &Findings<'_>,
    rng: &mut impl CryptoRng,
) -> Result<Option<Annex>, Fault> {
    match hybrid::Attempt::new(plan) {
        Some(attempt) => attempt.deal(me, list, findings, rng).map(Some),
        None => rsa::deal(plan, list, findings.layer.and_then(LayerSecret::rsa), rng),
    }
}

/// Returns whether the public part of an annex is what its dealer owes.
pub(crate) fn adds_up(plan: &Plan, list: &PrepareList, dealing: &VerifiedDealing) -> bool {
    match hybrid::Attempt::new(plan) {
        Some(attempt) => attempt.is_well_formed(dealing),
        None => rsa::adds_up(plan, list, dealing),
    }
}

/// Returns the words that follow the carrier's commitments; `None` if the dealings make another key.
pub(crate) fn words(plan: &Plan, dealings: &[VerifiedDealing]) -> Option<Vec<[u8; 32]>> {
    match hybrid::Attempt::new(plan) {
        Some(attempt) => attempt.words(dealings),
        None => rsa::words(plan, dealings),
    }
}

/// The reason for which a receiver gets no secret of the layer.
pub(crate) enum Unopened<'a> {
    /// A complaint about this dealing proves its dealer's fault.
    Cheated(&'a VerifiedDealing),
    /// Nothing proves a fault.
    Refused(Fault),
}

/// A receiver with its secrets for the attempt.
pub(crate) struct Receiver<'a> {
    pub(crate) index: NodeIndex,
    pub(crate) ceremony_key: &'a SecretScalar,
    pub(crate) findings: &'a Findings<'a>,
}

/// Opens, checks and joins what the dealings of `epoch` hold for a receiver.
pub(crate) fn open<'a>(
    plan: &Plan,
    epoch: &EpochPublic,
    dealings: &'a [VerifiedDealing],
    receiver: &Receiver<'_>,
) -> Result<Option<LayerSecret>, Unopened<'a>> {
    if let Some(attempt) = hybrid::Attempt::new(plan) {
        let seat = attempt.open(epoch, dealings, receiver).map_err(Unopened::Refused)?;
        return Ok(Some(LayerSecret::Hybrid(seat)));
    }
    let parts = rsa::open(plan, dealings, receiver.index, receiver.ceremony_key);
    let pieces = rsa::combine(&parts.map_err(Unopened::Cheated)?).map_err(Unopened::Refused)?;
    Ok(pieces.map(LayerSecret::Rsa))
}
