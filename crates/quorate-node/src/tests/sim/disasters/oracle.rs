//! Says what is recoverable, from the secrets on disks and in parcels. It opens parcels as
//! `docs/protocol/recovery.md` describes them, and uses no survey, plan or inventory.

use super::{Broken, Scene, require, ruin::Sources, site::Image};
use crate::{records, tests::fixture::public};
use quorate_ceremony::SecretKind;
use quorate_crypto::{
    PublicKey, SecretScalar, ShareIndex,
    hybrid::OpeningKey,
    sharing::{Commitments, reconstruct},
};
use quorate_recovery::{Contents, Piece, Seed, VersionId, epoch_id};
use quorate_store::{Store, Tree};
use quorate_types::{EpochPublic, Hash, KeyName, KeyVersion, NodeIndex, Part, Writer};
use std::collections::{BTreeMap, BTreeSet};

/// The bytes of a scalar.
pub(super) type Secret = [u8; 32];

#[derive(Default)]
pub(super) struct Oracle {
    /// Every share that was on a disk, with the epoch and the member whose commitment it matches.
    pub(super) shares: BTreeMap<Secret, (Hash, NodeIndex)>,
    pub(super) epochs: BTreeMap<Hash, EpochPublic>,
    /// The stored records that were verified.
    verified: BTreeSet<(Secret, Vec<u8>)>,
}

impl Oracle {
    /// Returns the shares on a disk.
    pub(super) fn read(&mut self, image: &Image) -> Vec<Secret> {
        let stored =
            image.disk.scan(Tree::Secrets, &[SecretKind::Share as u8], None, 1000).unwrap();
        let mut found = Vec::new();
        for (record, bytes) in stored {
            let share = SecretScalar::from_stored(&bytes).unwrap();
            if self.verified.insert((*share.to_bytes(), record.clone())) {
                self.learn(image, &record, &share);
            }
            found.push(*share.to_bytes());
        }
        found
    }

    /// Returns the versions with `t` shares of one epoch, each with the least such `t`.
    pub(super) fn recoverable<'a>(
        &mut self,
        disks: impl Iterator<Item = &'a Image>,
        backed: &[Secret],
    ) -> BTreeMap<VersionId, usize> {
        let on_disks: Vec<Secret> = disks.flat_map(|image| self.read(image)).collect();
        let mut members: BTreeMap<Hash, BTreeSet<NodeIndex>> = BTreeMap::new();
        for (epoch, member) in on_disks.iter().chain(backed).map(|share| self.shares[share]) {
            members.entry(epoch).or_default().insert(member);
        }
        let mut versions = BTreeMap::new();
        for (epoch, members) in members {
            let public = &self.epochs[&epoch];
            let t = public.committee.threshold().as_usize();
            if members.len() >= t {
                let least = versions.entry((public.key.clone(), public.version)).or_insert(t);
                *least = t.min(*least);
            }
        }
        versions
    }

    /// Enters a share, whose record is `tag ‖ key name ‖ 0 ‖ version ‖ number`.
    fn learn(&mut self, image: &Image, record: &[u8], share: &SecretScalar) {
        let (rest, number) = record.split_last_chunk().unwrap();
        let (rest, version) = rest.split_last_chunk().unwrap();
        let name: KeyName = str::from_utf8(&rest[1..rest.len() - 1]).unwrap().parse().unwrap();
        let version = KeyVersion::new(u32::from_be_bytes(*version)).unwrap();
        let attempt = records::attempt(&*image.disk, &name, version, u64::from_be_bytes(*number));
        let epoch = attempt.unwrap().unwrap().receipt().unwrap().public.clone();
        let member = image.cluster.entry_of(&public(image.identity)).unwrap().index;
        assert!(epoch.decode_commitments().unwrap().verify_share(member, share));
        // Attempts of a recovery with the same dealers have one polynomial, so their shares add up.
        let is_same =
            |(_, (id, _)): &(_, &(Hash, _))| self.epochs[id].commitments == epoch.commitments;
        let id = self.shares.iter().find(is_same).map_or(epoch_id(&epoch), |(_, (id, _))| *id);
        self.shares.insert(*share.to_bytes(), (id, member));
        self.epochs.insert(epoch_id(&epoch), epoch);
    }
}

/// Checks that nothing has become unrecoverable. It runs after every step.
pub(super) fn check_no_harm(scene: &mut Scene) -> Result<(), Broken> {
    let crashes = scene.site.notice_cuts();
    scene.met.add("trouble: crash", crashes);
    // The new nodes do not count here: operators must be able to give them up at any time.
    let left = scene.oracle.recoverable(scene.sources.disks.iter(), &scene.sources.backed);
    let gone: Vec<_> = scene.due.iter().filter(|version| !left.contains_key(version)).collect();
    require(gone.is_empty(), "no harm", || format!("the sources have lost {gone:?}"))?;
    let held = scene.oracle.recoverable(scene.site.homes(), &[]);
    let gone: Vec<_> = scene.back.iter().filter(|version| !held.contains_key(version)).collect();
    require(gone.is_empty(), "no harm", || format!("the new nodes lack {gone:?}"))
}

/// Returns the shares that the remaining seeds give together, without that of one custodian.
pub(super) fn open_backups(sources: &Sources, without: Option<PublicKey>) -> Vec<Secret> {
    let mut shares = Vec::new();
    for custodians in &sources.generations {
        let generation = &custodians.generation;
        let seeds = custodians.seeds.iter().filter(|seed| Some(seed.public()) != without);
        let holder =
            |seed: &Seed| (generation.index_of(&seed.public()).unwrap(), seed.opening_key());
        let holders: Vec<_> = seeds.map(holder).collect();
        let parcels = sources.parcels.iter().map(|parcel| parcel.body());
        for parcel in parcels.filter(|parcel| parcel.header.occasion == generation.hash()) {
            let opened: Vec<_> = holders.iter().map(|(at, key)| open(parcel, *at, key)).collect();
            for (at, piece) in parcel.pieces.iter().enumerate() {
                let values = holders.iter().zip(&opened);
                let values =
                    values.filter_map(|((index, _), all)| Some((*index, all[at].clone()?)));
                let share = reconstruct(&commitments(piece), &values.collect::<Vec<_>>());
                shares.extend(share.ok().map(|share| *share.to_bytes()));
            }
        }
    }
    shares
}

/// Tries a key on what a parcel has for one receiver. Returns a value for each piece.
pub(super) fn open(
    parcel: &Contents,
    receiver: ShareIndex,
    key: &OpeningKey,
) -> Vec<Option<SecretScalar>> {
    let mut info = Writer::new();
    parcel.header.write(&mut info);
    info.u16(receiver.get());
    let capsule = parcel.capsules.iter().find(|capsule| capsule.receiver == receiver);
    let channel = capsule.and_then(|capsule| key.channel(&capsule.bytes, &info.finish()));
    let value = |piece: &Piece| {
        let mut binding = Writer::new();
        piece.share.write(&mut binding);
        piece.suite.write(&mut binding);
        binding.list(&piece.commitments);
        let sealed = piece.values.iter().find(|value| value.receiver == receiver)?;
        channel.as_ref()?.open(&binding.finish(), piece.suite.group(), &sealed.bytes)
    };
    parcel.pieces.iter().map(value).collect()
}

/// Decodes a piece's commitments with the degree that they have, whatever was ordered.
fn commitments(piece: &Piece) -> Commitments {
    let (t, n) = (piece.commitments.len() as u16, piece.values.len());
    piece.decode(quorate_crypto::Threshold::new(t, n).unwrap()).unwrap()
}
