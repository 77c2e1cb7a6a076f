//! Which orders and epochs a party believes.
//!
//! A signature verifies for ever, also after its signer has left. A seal ends that: what was signed
//! before it counts only if the seal lists it, or if those who signed are still there.

use super::Seal;
use crate::{
    cluster::roster::Cluster,
    committees::committee::Committee,
    encoding::codec::{Part, Writer},
    epochs::certificate::{EpochPublic, VerifiedEpoch, VerifiedKey},
    ids::Hash,
    orders::order::VerifiedOrder,
};
use quorate_crypto::{
    PublicKey,
    hash::{Label, hash32},
};

/// A roster chain, with the parts of its newest seal that a party has. A missing part proves nothing.
#[derive(Clone, Copy, Debug)]
pub struct Belief<'a> {
    cluster: &'a Cluster,
    seal: &'a Seal,
}

impl<'a> Belief<'a> {
    /// Pairs a chain with a seal. A seal other than the chain's newest proves nothing.
    #[must_use]
    pub fn new(cluster: &'a Cluster, seal: &'a Seal) -> Self {
        Self { cluster, seal }
    }

    /// Returns whether the newest seal has an entry.
    #[must_use]
    pub fn is_sealed(&self, entry: &Hash) -> bool {
        self.seal.nonce() == self.cluster.sealing_roster().nonce && self.seal.contains(entry)
    }

    /// Returns whether an order is believed. A sealed mandate stands for its signers, since its holder
    /// goes on working while a roster is signed and cools off.
    #[must_use]
    pub fn order(&self, order: &VerifiedOrder) -> bool {
        self.is_sealed(&order.hash())
            || stands_without_seal(self.cluster, order)
            || order.warrant().is_some_and(|warrant| self.is_sealed(&warrant.posting_hash()))
    }

    /// Returns whether the first epoch of a key version is believed.
    #[must_use]
    pub fn birth(&self, birth: &VerifiedKey) -> bool {
        self.is_sealed(&birth.record().certificate.hash())
            || self.order(birth.order()) && self.has_an_honest_signer(birth.epoch())
    }

    /// Returns whether an epoch of a believed key version is believed.
    #[must_use]
    pub fn epoch(&self, birth: &VerifiedKey, epoch: &VerifiedEpoch) -> bool {
        let public = epoch.public();
        // A refresh needs no believed order, so one that ran during the sealing stays in service.
        let is_refresh =
            || public.committee == birth.public().committee || self.is_sealed(&lineup(public));
        self.is_sealed(&epoch.record().certificate.hash())
            || (self.order(epoch.order()) || is_refresh()) && self.has_an_honest_signer(epoch)
    }

    /// Returns whether `t` signers of an epoch have not left before the newest seal. The keys of
    /// retired nodes could otherwise sign any epoch under an order that once named them.
    fn has_an_honest_signer(&self, epoch: &VerifiedEpoch) -> bool {
        let counts = |identity: &PublicKey| {
            self.cluster.since_seal().any(|roster| roster.node_by_identity(identity).is_some())
        };
        has_signers(epoch, epoch.public().committee.threshold().as_usize(), counts)
    }
}

/// Returns whether a quorum of the newest roster's operators has signed an order.
#[must_use]
pub fn is_by_newest_operators(cluster: &Cluster, order: &VerifiedOrder) -> bool {
    let names_newest = order.order().roster_hash == cluster.roster_hash();
    !order.is_mandated() && (names_newest || order.is_signed_under(cluster.roster()))
}

/// Returns whether an order would be believed if the newest seal did not have it. No other order of
/// operators destroys a key.
#[must_use]
pub fn stands_without_seal(cluster: &Cluster, order: &VerifiedOrder) -> bool {
    let sealing = cluster.sealing_roster();
    // A roster without a seal voids nothing, so the sealing roster's operators still count.
    order.order().roster_version >= sealing.version
        || order.is_signed_under(sealing)
        || order.is_signed_under(cluster.roster())
}

/// Returns whether at least `needed` nodes of the newest roster have signed an epoch active.
#[must_use]
pub fn has_current_signers(cluster: &Cluster, epoch: &VerifiedEpoch, needed: usize) -> bool {
    has_signers(epoch, needed, |identity| cluster.roster().node_by_identity(identity).is_some())
}

/// Returns whether the record of a `later` epoch permits erasing a share of the committee `held`.
///
/// No seal is asked: an erasure needs nodes that hold the key now, not nodes that once did.
#[must_use]
pub fn permits_erasure(cluster: &Cluster, later: &VerifiedEpoch, held: &Committee) -> bool {
    has_current_signers(cluster, later, usize::from(later.terms().q))
        && (later.public().committee == *held || is_by_newest_operators(cluster, later.order()))
}

/// Returns the entry of a seal that covers all refreshes of an epoch: key, public key and committee.
#[must_use]
pub fn lineup(public: &EpochPublic) -> Hash {
    let mut w = Writer::new();
    public.key.write(&mut w);
    public.version.write(&mut w);
    w.raw(public.public_key());
    public.committee.write(&mut w);
    Hash(hash32(Label::SEAL_LINEUP, &[public.fingerprint.as_bytes(), &w.finish()]))
}

/// Returns the entries of a seal on which the belief in an epoch may depend.
#[must_use]
pub fn entries(epoch: &VerifiedEpoch) -> [Hash; 3] {
    [epoch.record().certificate.hash(), lineup(epoch.public()), epoch.order().hash()]
}

fn has_signers(epoch: &VerifiedEpoch, needed: usize, counts: impl Fn(&PublicKey) -> bool) -> bool {
    let public = epoch.public();
    // The record has `q` valid signatures of members, and no rule needs more.
    if public.committee.members().iter().all(|member| counts(&member.identity)) {
        return true;
    }
    // A record may also carry invalid signatures, so each one that counts is verified again.
    let signers = epoch.record().actives.iter().filter(|signature| {
        let member = public.committee.member(signature.node);
        member.is_some_and(|member| counts(&member.identity)) && public.verifies_active(signature)
    });
    signers.take(needed).count() == needed
}
