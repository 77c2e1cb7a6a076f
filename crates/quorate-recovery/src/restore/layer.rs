//! What one new node gets of a layer's secrets, and how it joins them.
//!
//! Any `t` old seats have every set among them, so the members that deal the carrier deal these too.

use super::{Refusal, epoch::Origin, pool::Offered};
use crate::parcel::{Depot, Opener, SealedNumber, ShareId, epoch_id, may_return};
use quorate_crypto::{
    ShareIndex,
    layer::LayerSecret,
    rsa::deposit::{MAX_SETS_OF_SEAT, Secret},
};
use quorate_types::{CodecError, Committee, EpochPublic, Hash, NodeIndex, Part, Reader, Writer};
use std::collections::BTreeSet;

/// The numbers of one version for one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Layered {
    /// The epoch that was dealt, with the commitments to its secrets.
    pub(super) source: EpochPublic,
    /// One for each part of the item.
    parts: Vec<Numbers>,
}

/// For each set of a part's member, the node's number. It has none of the sets that lack its seat.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Numbers(Vec<Option<SealedNumber>>);

/// A part of an item, with the node's end of its parcel.
pub(super) struct Opening<'a> {
    pub(super) origin: Origin,
    pub(super) share: ShareId,
    pub(super) opener: &'a Opener,
}

impl Layered {
    /// Picks a node's numbers from the chosen pieces; `None` for a key without a layer.
    pub(super) fn new(receiver: NodeIndex, chosen: &[&Offered<'_>]) -> Option<Self> {
        let source = chosen.first()?.source;
        let numbers = |offered: &&Offered<'_>| {
            let sets = offered.piece.layer.iter();
            Numbers(sets.map(|dealt| dealt.addressed_to(receiver).cloned()).collect())
        };
        let parts = source.committee.layer().map(|_| chosen.iter().map(numbers).collect())?;
        Some(Self { source: source.clone(), parts })
    }

    /// Returns whether the epoch is the one that dealers have named, shares the key of `birth`, and
    /// may come back with `to`.
    pub(super) fn fits(
        &self,
        source: &Hash,
        birth: &EpochPublic,
        to: &Committee,
        parts: usize,
    ) -> bool {
        epoch_id(&self.source) == *source
            && may_return(&self.source.committee, to)
            && self.parts.len() == parts
            && Depot::of(&self.source).is_some_and(|depot| depot.is_sound(birth))
    }

    /// Returns the secrets of the seat that `me` has in `to`, each checked against its commitment.
    /// One honest member of a set is enough.
    pub(super) fn open(
        &self,
        me: NodeIndex,
        to: &Committee,
        parts: &[Opening<'_>],
    ) -> Result<LayerSecret, Refusal> {
        let depot = Depot::of(&self.source).ok_or(Refusal::Malformed)?;
        let seat = to.indices().position(|index| index == me).ok_or(Refusal::Malformed)?;
        let before = depot.seats_of(to);
        let parts: Vec<Placed<'_>> =
            (0..).zip(parts).zip(&self.parts).map(|((at, part), own)| (at, part, own)).collect();
        let (mut wholes, mut wrong) = (Vec::new(), BTreeSet::new());
        for set in depot.sets_of_seat(*before.get(seat).ok_or(Refusal::Malformed)?) {
            let mut suspects = Vec::new();
            let mut members = parts.chunk_by(|a, b| a.1.origin.member == b.1.origin.member);
            match members.find_map(|member| join(&depot, set, member, &mut suspects)) {
                Some(whole) => wholes.push(whole),
                None => wrong.extend(suspects),
            }
        }
        if !wrong.is_empty() {
            return Err(Refusal::Wrong(wrong.into_iter().collect()));
        }
        depot.assemble(to, seat, &wholes).ok_or(Refusal::Malformed)
    }

    pub(super) fn write(&self, w: &mut Writer) {
        self.source.write(w);
        self.parts.iter().for_each(|numbers| numbers.write(w));
    }

    pub(super) fn read(r: &mut Reader<'_>, parts: usize) -> Result<Self, CodecError> {
        let source = Part::read(r)?;
        Ok(Self { source, parts: (0..parts).map(|_| Part::read(r)).collect::<Result<_, _>>()? })
    }
}

/// A part with its position in the item, and its numbers.
type Placed<'a> = (u16, &'a Opening<'a>, &'a Numbers);

/// Joins a set's secret from one member's parts. If that fails, `suspects` gets the parts at fault.
fn join(
    depot: &Depot<'_>,
    set: usize,
    member: &[Placed<'_>],
    suspects: &mut Vec<u16>,
) -> Option<Secret> {
    let place = depot.sets_of(member.first()?.1.origin.member).iter().position(|s| *s == set)?;
    // A disk's number is the only part of a polynomial of degree 0.
    let alone = ShareIndex::new(1).ok()?;
    let mut values = Vec::new();
    for (at, part, numbers) in member {
        let sealed = numbers.0.get(place).and_then(Option::as_ref);
        match sealed
            .and_then(|sealed| part.opener.open_number(&depot.place(&part.share, set), sealed))
        {
            Some(value) => values.push((part.origin.custodian.unwrap_or(alone), value)),
            None => suspects.push(*at),
        }
    }
    if values.len() < member.len() {
        return None;
    }
    let whole = depot.join(set, &values);
    // Every number is the one that the member has signed, so the member has lied.
    suspects.extend(member.iter().filter(|_| whole.is_none()).map(|(at, ..)| *at));
    whole
}

impl Part for Numbers {
    fn write(&self, w: &mut Writer) {
        w.u16(u16::try_from(self.0.len()).unwrap_or(u16::MAX));
        self.0.iter().for_each(|number| w.option(number.as_ref()));
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let got = usize::from(r.u16("sets")?);
        if got > MAX_SETS_OF_SEAT {
            return Err(CodecError::TooLong { what: "sets", max: MAX_SETS_OF_SEAT, got });
        }
        (0..got).map(|_| r.option("sealed number")).collect::<Result<_, _>>().map(Self)
    }
}
