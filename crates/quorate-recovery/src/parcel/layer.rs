//! The secrets of an RSA or hybrid key's layer, which travel beside its carrier's share.
//!
//! A node splits the secret of each of its sets among the custodians. In a recovery nobody deals
//! anew: a disk passes its secrets, and a custodian its parts of them, to the seats of each set.

use super::{Address, Depot, Opener, Piece, ShareId};
use crate::backup::{Generation, MAX_CUSTODIANS};
use quorate_crypto::{
    ShareIndex, Threshold,
    hash::{Label, hash32},
    hybrid::{Channel, TAG_LEN},
    layer::LayerSecret,
    rsa::deposit::{self, Secret},
};
use quorate_types::{
    CodecError, Committee, EpochPublic, Hash, Part, Reader, Writer, codec::ascending,
};
use std::collections::BTreeMap;

/// One set's secret in a piece.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetDealing {
    /// In a backup, the commitments to the polynomial beyond its constant; a hybrid key has none. In
    /// a recovery, a custodian states the hash of those that it has checked, and a disk nothing.
    pub commitments: Vec<u8>,
    /// The number of each receiver, ascending.
    pub numbers: Vec<SealedNumber>,
}

/// A number for one receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedNumber {
    /// The receiver's share index.
    pub receiver: ShareIndex,
    /// The number's hash, by which a custodian shows that it passes on what a node has signed.
    pub digest: Hash,
    /// The sealed number.
    pub bytes: Vec<u8>,
}

impl SetDealing {
    pub(crate) fn addressed_to(&self, receiver: ShareIndex) -> Option<&SealedNumber> {
        self.numbers.iter().find(|number| number.receiver == receiver)
    }
}

/// What identifies one set's dealing in a backup.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SetDigests {
    commitments: Hash,
    /// One for each custodian.
    numbers: Vec<Hash>,
}

/// A [`SetDealing`] before it is sealed.
pub(crate) struct Numbers {
    place: Vec<u8>,
    commitments: Vec<u8>,
    values: Vec<(ShareIndex, Secret)>,
}

impl Numbers {
    pub(super) fn seal(&self, channels: &BTreeMap<ShareIndex, Channel>) -> Option<SetDealing> {
        let seal = |(receiver, value): &(ShareIndex, Secret)| {
            let digest = digest(&self.place, value);
            let bytes = channels.get(receiver)?.seal_bytes(&digest.0, value);
            Some(SealedNumber { receiver: *receiver, digest, bytes })
        };
        let numbers = self.values.iter().map(seal).collect::<Option<_>>()?;
        Some(SetDealing { commitments: self.commitments.clone(), numbers })
    }
}

/// Hashes a number with its place. The hash determines the number, so it can bind the sealing key.
pub(super) fn digest(place: &[u8], value: &[u8]) -> Hash {
    Hash(hash32(Label::RECOVERY_NUMBER, &[place, value]))
}

impl Depot<'_> {
    /// Splits a member's secrets among the custodians of a generation.
    pub(super) fn split_all(
        &self,
        own: &LayerSecret,
        share: &ShareId,
        generation: &Hash,
        to: &Address,
    ) -> Option<Vec<Numbers>> {
        let split = |set: usize| {
            let (commitments, parts) = self.split(own, (share, set), generation, to)?;
            let values = to.receivers.iter().copied().zip(parts).collect();
            Some(Numbers { place: self.place(share, set), commitments, values })
        };
        self.sets_of(share.member).into_iter().map(split).collect()
    }

    /// Addresses a disk's secrets to the new nodes.
    pub(super) fn pass_whole(
        &self,
        own: &LayerSecret,
        share: &ShareId,
        to: &Committee,
    ) -> Option<Vec<Numbers>> {
        let wholes = self.sets_of(share.member).into_iter().map(|set| self.whole(own, set));
        Some(self.pass(&wholes.collect::<Option<Vec<_>>>()?, share, to))
    }

    /// Addresses a custodian's parts of a backup's piece to the new nodes.
    pub(crate) fn pass_parts(
        &self,
        parts: &[Secret],
        piece: &Piece,
        to: &Committee,
    ) -> Vec<Numbers> {
        let passed = self.pass(parts, &piece.share, to).into_iter().zip(piece.digests());
        let stated = |(numbers, backed): (Numbers, SetDigests)| Numbers {
            commitments: backed.commitments.0.to_vec(),
            ..numbers
        };
        passed.map(stated).collect()
    }

    /// Addresses one number for each of a member's sets to the new nodes in that set's seats, and to
    /// no other.
    fn pass(&self, values: &[Secret], share: &ShareId, to: &Committee) -> Vec<Numbers> {
        let seats = self.seats_of(to);
        let pass = |(set, value): (usize, &Secret)| {
            let seats = seats.iter().zip(to.indices());
            let seats = seats.filter(|(seat, _)| self.sets_of_seat(**seat).contains(&set));
            let values = seats.map(|(_, receiver)| (receiver, value.clone())).collect();
            Numbers { place: self.place(share, set), commitments: Vec::new(), values }
        };
        self.sets_of(share.member).into_iter().zip(values).map(pass).collect()
    }
}

impl Opener {
    /// Returns a custodian's parts of a backup's layer, if each has its hash and [fits](Depot::verify).
    /// Keys without a layer have none.
    pub(crate) fn open_layer(
        &self,
        piece: &Piece,
        epoch: &EpochPublic,
        threshold: Threshold,
    ) -> Option<Vec<Secret>> {
        if epoch.committee.layer().is_none() {
            return piece.layer.is_empty().then(Vec::new);
        }
        let depot = Depot::of(epoch)?;
        let sets = depot.sets_of(piece.share.member);
        if sets.len() != piece.layer.len() {
            return None;
        }
        let me = self.receiver();
        let open = |(set, dealt): (usize, &SetDealing)| {
            let part =
                self.open_number(&depot.place(&piece.share, set), dealt.addressed_to(me)?)?;
            depot.verify((set, threshold), &dealt.commitments, me, &part).then_some(part)
        };
        sets.into_iter().zip(&piece.layer).map(open).collect()
    }
}

impl Piece {
    /// Returns whether a backup's piece has a number of the right size for each of its member's sets
    /// and each custodian. For keys without a layer it must have none.
    #[must_use]
    pub fn has_layer_of(&self, epoch: &EpochPublic, generation: &Generation) -> bool {
        if epoch.committee.layer().is_none() {
            return self.layer.is_empty();
        }
        let Some(depot) = Depot::of(epoch) else { return false };
        let (commitments_len, part_len) = depot.lengths(generation.threshold());
        let is_whole = |dealt: &SetDealing| {
            let receivers = dealt.numbers.iter().map(|number| usize::from(number.receiver.get()));
            dealt.commitments.len() == commitments_len
                && receivers.eq(1..=generation.custodians().len())
                && dealt.numbers.iter().all(|n| n.bytes.len() == part_len + TAG_LEN)
        };
        self.layer.len() == depot.sets_of(self.share.member).len()
            && self.layer.iter().all(is_whole)
    }

    /// Returns the hashes of a backup's commitments and numbers, set by set.
    pub(crate) fn digests(&self) -> Vec<SetDigests> {
        let digests = |dealt: &SetDealing| SetDigests {
            commitments: Hash(hash32(Label::RECOVERY_NUMBER, &[&dealt.commitments])),
            numbers: dealt.numbers.iter().map(|number| number.digest).collect(),
        };
        self.layer.iter().map(digests).collect()
    }

    /// Returns whether a custodian's piece names the commitments and the numbers that it has in a
    /// backup with `digests`.
    pub(crate) fn passes_on(&self, digests: &[SetDigests], custodian: ShareIndex) -> bool {
        let at = usize::from(custodian.get()) - 1;
        let is_same = |(dealt, backed): (&SetDealing, &SetDigests)| {
            dealt.commitments == backed.commitments.0
                && dealt.numbers.iter().all(|number| backed.numbers.get(at) == Some(&number.digest))
        };
        self.layer.len() == digests.len() && self.layer.iter().zip(digests).all(is_same)
    }
}

impl Part for SetDealing {
    fn write(&self, w: &mut Writer) {
        w.bytes(&self.commitments);
        w.list(&self.numbers);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let commitments = r.bytes(deposit::MAX_COMMITMENTS_LEN, "commitments")?.to_vec();
        let numbers: Vec<SealedNumber> = r.list(MAX_CUSTODIANS, "sealed numbers")?;
        ascending(&numbers, "sealed numbers", |number| number.receiver)?;
        Ok(Self { commitments, numbers })
    }
}

impl Part for SealedNumber {
    fn write(&self, w: &mut Writer) {
        self.receiver.write(w);
        self.digest.write(w);
        w.bytes(&self.bytes);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            receiver: Part::read(r)?,
            digest: Part::read(r)?,
            bytes: r.bytes(deposit::MAX_PART_LEN + TAG_LEN, "sealed number")?.to_vec(),
        })
    }
}
