//! Deals values into parcels.

use super::{
    Addressed, Contents, Depot, Header, MAX_PIECES, Parcel, Piece, ShareId, binding, epoch_id,
    layer::Numbers,
};
use quorate_crypto::{
    IdentityKey, PublicKey, SecretScalar, ShareIndex, Threshold,
    hybrid::{Channel, SealingKey},
    layer::LayerSecret,
    sharing::Polynomial,
};
use quorate_types::{Committee, EpochPublic, Hash, Part, Suite, Writer};
use rand_core::CryptoRng;
use std::collections::{BTreeMap, BTreeSet};

/// A share from a node's store.
#[derive(Debug)]
pub struct Share {
    /// The public values of its epoch.
    pub public: EpochPublic,
    /// The share.
    pub secret: SecretScalar,
    /// For a key with a layer, the secrets of the member's sets.
    pub pieces: Option<LayerSecret>,
}

impl Share {
    /// Names the share; `None` unless the epoch's commitments prove it to be this node's.
    #[must_use]
    pub fn prove(&self, node: &PublicKey) -> Option<ShareId> {
        let public = &self.public;
        let member = public.committee.members().iter().find(|m| m.identity == *node)?.index;
        if public.committee.layer().is_some() {
            Depot::of(public)?.are_of(member, self.pieces.as_ref()?).then_some(())?;
        }
        public.decode_commitments().ok()?.verify_share(member, &self.secret).then(|| ShareId {
            key: public.key.clone(),
            version: public.version,
            epoch: epoch_id(public),
            member,
        })
    }

    /// Readies the share for the custodians of a generation.
    pub(crate) fn to_backup<'a>(
        &self,
        node: &PublicKey,
        generation: &Hash,
        to: &'a Address,
    ) -> Option<Value<'a>> {
        self.to_value(node, to, |depot, own, share| depot.split_all(own, share, generation, to))
    }

    /// Readies the share for the new nodes of a recovery.
    pub(crate) fn to_rescue<'a>(&self, node: &PublicKey, to: &'a Destination) -> Option<Value<'a>> {
        self.to_value(node, &to.address, |depot, own, share| {
            depot.pass_whole(own, share, &to.committee)
        })
    }

    fn to_value<'a>(
        &self,
        node: &PublicKey,
        to: &'a Address,
        layer: impl FnOnce(&Depot<'_>, &LayerSecret, &ShareId) -> Option<Vec<Numbers>>,
    ) -> Option<Value<'a>> {
        let (share, secret) = (self.prove(node)?, self.secret.clone());
        let layer = match Depot::of(&self.public) {
            Some(depot) => layer(&depot, self.pieces.as_ref()?, &share)?,
            None => Vec::new(),
        };
        Some(Value { share, suite: self.public.suite, secret, layer, to })
    }
}

/// The receivers of a piece, ascending, and the number of them that can use it.
#[derive(Debug)]
pub(crate) struct Address {
    pub(crate) threshold: Threshold,
    pub(crate) receivers: Vec<ShareIndex>,
}

/// What a signed move states about its version.
#[derive(Debug)]
pub(crate) struct Destination {
    pub(crate) public_key: [u8; 32],
    pub(crate) committee: Committee,
    /// The committee's members and threshold.
    pub(crate) address: Address,
}

/// A verified value to deal.
pub(crate) struct Value<'a> {
    pub(crate) share: ShareId,
    pub(crate) suite: Suite,
    pub(crate) secret: SecretScalar,
    pub(crate) layer: Vec<Numbers>,
    pub(crate) to: &'a Address,
}

/// Deals values to the receivers' `keys`.
pub(crate) fn deal(
    header: &Header,
    dealer: &IdentityKey,
    keys: &BTreeMap<ShareIndex, &SealingKey>,
    values: &[Value<'_>],
    rng: &mut impl CryptoRng,
) -> Vec<Parcel> {
    let parcel = |values: &[Value<'_>]| {
        let receivers: BTreeSet<_> = values.iter().flat_map(|value| &value.to.receivers).collect();
        let (mut capsules, mut channels) = (Vec::new(), BTreeMap::new());
        for (&receiver, key) in keys.iter().filter(|(index, _)| receivers.contains(index)) {
            let (capsule, channel) = key.channel(&header.info(receiver), dealer, rng);
            capsules.push(Addressed { receiver, bytes: *capsule });
            channels.insert(receiver, channel);
        }
        let pieces = values.iter().filter_map(|value| piece(header, &channels, value)).collect();
        Parcel::sign(Contents { header: header.clone(), capsules, pieces }, dealer)
    };
    values.chunks(MAX_PIECES).map(parcel).collect()
}

fn piece(
    header: &Header,
    channels: &BTreeMap<ShareIndex, Channel>,
    value: &Value<'_>,
) -> Option<Piece> {
    let scope = scope(&header.occasion, &value.share);
    let polynomial = Polynomial::from_share(value.to.threshold, &value.secret, &scope).ok()?;
    let commitments = polynomial.commit(value.suite.group()).bytes().to_vec();
    let binding = binding(&value.share, value.suite, &commitments);
    let seal = |&receiver| {
        let bytes = channels.get(&receiver)?.seal(&binding, &polynomial.evaluate(receiver));
        Some(Addressed { receiver, bytes })
    };
    let values = value.to.receivers.iter().map(seal).collect::<Option<_>>()?;
    let layer = value.layer.iter().map(|numbers| numbers.seal(channels));
    let layer = layer.collect::<Option<_>>()?;
    Some(Piece { share: value.share.clone(), suite: value.suite, commitments, values, layer })
}

/// Returns what a polynomial's coefficients are hashed from, beside its constant.
///
/// The occasion fixes the receivers' keys. The time and the roster are left out, so that a dealer that
/// is asked again deals the same polynomial.
pub(super) fn scope(occasion: &Hash, share: &ShareId) -> Vec<u8> {
    let mut scope = Writer::new();
    occasion.write(&mut scope);
    share.write(&mut scope);
    scope.finish()
}
