//! Enters into a survey which shares are on disks, and which are in backups.

use super::{Source, Survey};
use crate::{
    parcel::{Parcel, ShareId},
    remains::{Disk, SignedInventory},
};
use quorate_crypto::PublicKey;
use quorate_types::{Hash, KeyName, Millis};

impl Survey {
    /// Returns the epoch of a share.
    #[must_use]
    pub fn source(&self, share: &ShareId) -> Option<&Source> {
        self.versions.get(&(share.key.clone(), share.version))?.sources.get(&share.epoch)
    }

    /// Returns the time of the newest parcel for a generation, by its dealer's clock.
    #[must_use]
    pub fn dealt_at(&self, generation: &Hash) -> Option<Millis> {
        self.dealt_at.get(generation).copied()
    }

    pub(crate) fn parcels_for(&self, generation: &Hash) -> impl Iterator<Item = &Parcel> {
        self.parcels.iter().filter(move |parcel| parcel.body().header.occasion == *generation)
    }

    pub(super) fn add_inventory(&mut self, signed: &SignedInventory) {
        let (inventory, identity) = (signed.body(), *signed.author());
        if inventory.fingerprint != *self.cluster.fingerprint()
            || self.cluster.entry_of(&identity).is_none()
        {
            return;
        }
        let (log_length, logged_at) = (inventory.log_length, inventory.logged_at);
        self.disks.insert(Disk { identity, log_length, logged_at });
        for share in &inventory.shares {
            if let Some(source) = self.own_source(share, &identity) {
                source.held.insert(share.member);
            }
        }
    }

    /// Returns whether the parcel is a node's for a generation.
    pub(super) fn add_backup(&mut self, parcel: &Parcel, adopted: &[KeyName]) -> bool {
        let header = &parcel.body().header;
        let Some(account) = self.papers.generation(&header.occasion) else { return false };
        if !parcel.belongs_to(&self.cluster)
            || header.custodian.is_some()
            || self.cluster.entry_of(&header.dealer).is_none()
        {
            return false;
        }
        let (generation, has_ended) = (account.generation.clone(), account.has_ended());
        for piece in &parcel.body().pieces {
            let member = piece.share.member;
            let Some(source) = self.own_source(&piece.share, &header.dealer) else { continue };
            let Ok(epoch) = source.public.decode_commitments() else { continue };
            // C_{d,0} = Y_d: the node has dealt its share, and nothing else.
            let commitments = (piece.decode(generation.threshold()))
                .filter(|_| piece.suite == source.public.suite)
                .filter(|_| piece.has_layer_of(&source.public, &generation))
                .filter(|dealt| dealt.constant() == epoch.verifying_key(member));
            let Some(commitments) = commitments else {
                self.doubts.faulty_dealers.insert(header.dealer);
                continue;
            };
            source.add_polynomial(header.occasion, piece, commitments);
            if !has_ended || adopted.contains(&piece.share.key) {
                source.restorable.insert(member);
            }
        }
        let newest = self.dealt_at.entry(header.occasion).or_default();
        *newest = header.at.max(*newest);
        true
    }

    /// Notes the hybrid versions whose members contradict each other, and who is outvoted.
    pub(super) fn compare_dealers(&mut self) {
        for (id, version) in &self.versions {
            for source in version.sources.values() {
                let committee = &source.public.committee;
                for dealt in source.agreements.values().filter(|dealt| dealt.is_disputed()) {
                    self.doubts.disputed.insert(id.clone());
                    let outvoted = dealt.outvoted(committee).into_iter();
                    let outvoted = outvoted.filter_map(|member| committee.member(member));
                    self.doubts.faulty_dealers.extend(outvoted.map(|member| member.identity));
                }
            }
        }
    }

    /// Returns the epoch of a share, if it is this node's.
    fn own_source(&mut self, share: &ShareId, node: &PublicKey) -> Option<&mut Source> {
        let version = self.versions.get_mut(&(share.key.clone(), share.version))?;
        let source = version.sources.get_mut(&share.epoch)?;
        (source.public.committee.member(share.member)?.identity == *node).then_some(source)
    }
}
