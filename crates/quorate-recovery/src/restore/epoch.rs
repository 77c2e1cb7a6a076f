//! Combines the parts of a recovery into an epoch, and into a share of it.

use crate::parcel::Depot;
use quorate_crypto::{
    SecretScalar, ShareIndex,
    dealing::{Weights, combine_share},
    hash::{Label, hash32},
    sharing::{Commitments, interpolate_commitments},
};
use quorate_types::{
    EpochName, EpochPublic, Hash, NodeIndex, Part, VerifiedKey, VerifiedOrder, Writer,
};

/// Where a part comes from: an old member's share, dealt by its disk or by one of its custodians.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Origin {
    pub(super) member: NodeIndex,
    pub(super) custodian: Option<ShareIndex>,
}

/// Returns the epoch that these parts of the epoch `source` make, ascending by origin; `None` unless
/// it has the ordered public key.
///
/// Its parent is the version's first epoch, the only one that new nodes know. Its context names the
/// epoch that was really dealt. `layered` is that epoch if it has a layer, whose secrets stay as they are.
pub(super) fn public(
    order: &VerifiedOrder,
    birth: &VerifiedKey,
    number: u64,
    (source, layered): (&Hash, Option<&EpochPublic>),
    parts: &[(Origin, &Commitments)],
) -> Option<EpochPublic> {
    let to = order.reshare()?;
    let dealt = parts.iter().map(|(origin, commitments)| (*origin, (*commitments).clone()));
    let sum = combine(dealt.collect(), |dealt| {
        interpolate_commitments(&dealt.iter().map(|(i, c)| (*i, c)).collect::<Vec<_>>())
    })?;
    // Σ λ·C_0 = Y: what was dealt is the key.
    if *sum.constant_bytes() != to.public_key {
        return None;
    }
    let inputs: [&[u8]; 3] = [&order.hash().0, &number.to_be_bytes(), source.as_bytes()];
    let context = Hash(hash32(Label::RECOVERY_CONTEXT, &inputs));
    let mut w = Writer::new();
    for (origin, commitments) in parts {
        origin.member.write(&mut w);
        w.option(origin.custodian.as_ref());
        w.list(commitments.bytes());
    }
    let bundle = Hash(hash32(Label::BUNDLE_HASH, &[context.as_bytes(), &w.finish()]));
    let mut commitments = sum.bytes().to_vec();
    if let Some(layered) = layered {
        commitments.extend(Depot::of(layered)?.words(&to.committee)?);
    }
    Some(EpochPublic {
        epoch: EpochName { number, bundle },
        parent: Some(birth.public().epoch),
        context,
        order: order.hash(),
        committee: to.committee.clone(),
        commitments,
        ..birth.public().clone()
    })
}

/// Returns a receiver's share from its values, with the weights of [`public`].
pub(super) fn share(values: Vec<(Origin, SecretScalar)>) -> Option<SecretScalar> {
    combine(values, |values| combine_share(values, Weights::LagrangeAtZero).ok())
}

/// Interpolates first each member's custodians, then the members.
fn combine<T: Clone>(
    parts: Vec<(Origin, T)>,
    interpolate: impl Fn(&[(ShareIndex, T)]) -> Option<T>,
) -> Option<T> {
    let member = |parts: &[(Origin, T)]| {
        let by_custodian = |(origin, part): &(Origin, T)| Some((origin.custodian?, part.clone()));
        let dealt = match parts {
            [(Origin { custodian: None, .. }, part)] => part.clone(),
            _ => interpolate(&parts.iter().map(by_custodian).collect::<Option<Vec<_>>>()?)?,
        };
        Some((parts.first()?.0.member, dealt))
    };
    let members = parts.chunk_by(|a, b| a.0.member == b.0.member).map(member);
    interpolate(&members.collect::<Option<Vec<_>>>()?)
}
