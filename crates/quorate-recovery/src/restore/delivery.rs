//! What one new node gets of the chosen pieces, and how it opens that.

use super::{
    epoch::{self, Origin},
    layer::{Layered, Opening},
    pool::Offered,
};
use crate::{
    backup::MAX_CUSTODIANS,
    call::MAX_ITEMS,
    parcel::{Header, Opener, ShareId, addressed_to, read_commitments},
};
use quorate_crypto::{
    MAX_COMMITTEE, SecretScalar,
    hybrid::{CAPSULE_LEN, OpeningKey, SEALED_LEN},
    layer::LayerSecret,
    sharing::Commitments,
};
use quorate_types::{
    CodecError, EpochPublic, Format, Hash, KeyRecord, NodeIndex, Part, Reader, VerifiedKey,
    VerifiedOrder, Writer,
};
use std::cell::OnceCell;
use thiserror::Error;

/// The most parts of one item.
pub(crate) const MAX_PARTS: usize = MAX_COMMITTEE * MAX_CUSTODIANS;
/// The most capsules of one delivery.
const MAX_ENVELOPES: usize = MAX_PARTS;

/// One node's values for several versions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delivery {
    envelopes: Vec<Envelope>,
    /// The versions.
    pub items: Vec<Item>,
}

/// A parcel's header, with the receiver's capsule.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Envelope {
    header: Header,
    capsule: [u8; CAPSULE_LEN],
}

/// One node's values for one version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The hash of the move, which the node holds.
    pub order: Hash,
    /// The hash of the order that disables the key, which the node holds too.
    pub hold: Hash,
    /// The version's birth certificate.
    pub birth: KeyRecord,
    /// The new epoch's number.
    pub number: u64,
    /// The epoch whose shares were dealt.
    source: Hash,
    parts: Vec<Sealed>,
    /// Present exactly if the birth has a layer.
    layer: Option<Layered>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Sealed {
    /// A position in the delivery's envelopes.
    envelope: u16,
    member: NodeIndex,
    commitments: Vec<[u8; 32]>,
    value: [u8; SEALED_LEN],
}

/// A share of a recovered epoch.
#[derive(Debug)]
#[non_exhaustive]
pub struct Opened {
    /// The epoch, which the node has computed itself.
    pub public: EpochPublic,
    /// The node's share, verified against the epoch's commitments.
    pub share: SecretScalar,
    /// For a key with a layer, the secrets of the node's sets, verified likewise.
    pub pieces: Option<LayerSecret>,
}

/// The reason for which an item gives no share.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The conductor's fault: the item does not fit its order, or does not make the ordered key.
    #[error("the parts do not make the ordered key")]
    Malformed,
    /// The fault of dealers, or of the conductor: the values at these positions are wrong.
    #[error("the values at {0:?} do not match their commitments")]
    Wrong(Vec<u16>),
}

impl Delivery {
    /// Returns a function that opens items as the node `me`. It decapsulates each capsule once.
    ///
    /// The caller has verified the birth certificate, and that the order is a move which it holds.
    pub fn open<'a>(
        &'a self,
        me: NodeIndex,
        key: &'a OpeningKey,
    ) -> impl Fn(&Item, &VerifiedOrder, &VerifiedKey) -> Result<Opened, Refusal> + 'a {
        let openers: Vec<OnceCell<Opener>> =
            self.envelopes.iter().map(|_| OnceCell::new()).collect();
        move |item, order, birth| {
            let parts = self.decode(item, order, birth).ok_or(Refusal::Malformed)?;
            let dealt: Vec<_> = parts.iter().map(|(origin, dealt)| (*origin, dealt)).collect();
            let source = (&item.source, item.layer.as_ref().map(|layer| &layer.source));
            let public = epoch::public(order, birth, item.number, source, &dealt);
            let public = public.ok_or(Refusal::Malformed)?;
            // Each value is checked by itself. With only their sum checked, a dealer could cancel the
            // coefficients of the honest ones.
            let (mut values, mut wrong) = (Vec::with_capacity(parts.len()), Vec::new());
            let mut openings = Vec::with_capacity(parts.len());
            for ((at, sealed), (origin, dealt)) in (0..).zip(&item.parts).zip(dealt) {
                let envelope = usize::from(sealed.envelope);
                let Envelope { header, capsule } = &self.envelopes[envelope];
                let opener =
                    openers[envelope].get_or_init(|| Opener::new(header, capsule, me, key));
                let (key, version) = (public.key.clone(), public.version);
                let share = ShareId { key, version, epoch: item.source, member: origin.member };
                match opener.open(&share, public.suite, dealt, &sealed.value) {
                    Some(value) => values.push((origin, value)),
                    None => wrong.push(at),
                }
                openings.push(Opening { origin, share, opener });
            }
            if !wrong.is_empty() {
                return Err(Refusal::Wrong(wrong));
            }
            let commitments = public.decode_commitments().map_err(|_| Refusal::Malformed)?;
            let share = epoch::share(values).filter(|share| commitments.verify_share(me, share));
            let share = share.ok_or(Refusal::Malformed)?;
            let pieces = item.layer.as_ref().map(|l| l.open(me, &public.committee, &openings));
            Ok(Opened { public, share, pieces: pieces.transpose()? })
        }
    }

    fn decode(
        &self,
        item: &Item,
        order: &VerifiedOrder,
        birth: &VerifiedKey,
    ) -> Option<Vec<(Origin, Commitments)>> {
        let (to, first) = (order.reshare()?, birth.public());
        let fits = (&to.name, to.version, to.suite, to.purpose)
            == (&first.key, first.version, first.suite, first.purpose)
            && to.public_key == *first.public_key()
            && order.terms()?.numbers().contains(&item.number)
            && item.number > first.epoch.number
            && to.committee.continues(&first.committee)
            && item.layer.as_ref().map_or(to.committee.layer().is_none(), |layer| {
                layer.fits(&item.source, first, &to.committee, item.parts.len())
            });
        let decode = |sealed: &Sealed| {
            let header = &self.envelopes.get(usize::from(sealed.envelope))?.header;
            let custodian = header.custodian.map(|(_, index)| index);
            let (group, threshold) = (to.suite.group(), to.committee.threshold());
            let dealt = Commitments::from_bytes(group, threshold, &sealed.commitments).ok()?;
            (header.roster_hash == order.order().roster_hash)
                .then_some((Origin { member: sealed.member, custodian }, dealt))
        };
        let parts: Vec<_> =
            item.parts.iter().map(decode).collect::<Option<_>>().filter(|_| fits)?;
        parts.is_sorted_by(|a, b| a.0 < b.0).then_some(parts)
    }

    /// Adds a version. A value or a capsule that a dealer has left out becomes zeros, which the node
    /// rejects like any wrong one.
    pub(super) fn push(
        &mut self,
        receiver: NodeIndex,
        (order, hold, birth): (Hash, Hash, &KeyRecord),
        number: u64,
        chosen: &[&Offered<'_>],
    ) {
        let mut sealed = |offered: &&Offered<'_>| {
            let (parcel, piece) = (offered.parcel.body(), offered.piece);
            let capsule = *addressed_to(&parcel.capsules, receiver).unwrap_or(&[0; CAPSULE_LEN]);
            let envelope = Envelope { header: parcel.header.clone(), capsule };
            let at =
                self.envelopes.iter().position(|known| *known == envelope).unwrap_or_else(|| {
                    self.envelopes.push(envelope);
                    self.envelopes.len() - 1
                });
            Sealed {
                envelope: u16::try_from(at).unwrap_or(u16::MAX),
                member: piece.share.member,
                commitments: piece.commitments.clone(),
                value: *addressed_to(&piece.values, receiver).unwrap_or(&[0; SEALED_LEN]),
            }
        };
        let parts = chosen.iter().map(&mut sealed).collect();
        let source = chosen.first().map(|first| first.piece.share.epoch).unwrap_or_default();
        let layer = Layered::new(receiver, chosen);
        self.items.push(Item { order, hold, birth: birth.clone(), number, source, parts, layer });
    }
}

impl Part for Delivery {
    fn write(&self, w: &mut Writer) {
        w.list(&self.envelopes);
        w.list(&self.items);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            envelopes: r.list(MAX_ENVELOPES, "capsules")?,
            items: r.list(MAX_ITEMS, "items")?,
        })
    }
}

impl Format for Delivery {
    const KIND: &'static str = "QDLV";
}

impl Part for Envelope {
    fn write(&self, w: &mut Writer) {
        self.header.write(w);
        w.raw(&self.capsule);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { header: Part::read(r)?, capsule: r.array("capsule")? })
    }
}

impl Part for Item {
    fn write(&self, w: &mut Writer) {
        self.order.write(w);
        self.hold.write(w);
        self.birth.write(w);
        w.u64(self.number);
        self.source.write(w);
        w.list(&self.parts);
        if let Some(layer) = &self.layer {
            layer.write(w);
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let mut item = Self {
            order: Part::read(r)?,
            hold: Part::read(r)?,
            birth: Part::read(r)?,
            number: r.u64("epoch number")?,
            source: Part::read(r)?,
            parts: r.list(MAX_PARTS, "parts")?,
            layer: None,
        };
        if item.birth.certificate.public.committee.layer().is_some() {
            item.layer = Some(Layered::read(r, item.parts.len())?);
        }
        Ok(item)
    }
}

impl Part for Sealed {
    fn write(&self, w: &mut Writer) {
        w.u16(self.envelope);
        self.member.write(w);
        w.list(&self.commitments);
        w.raw(&self.value);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            envelope: r.u16("capsule")?,
            member: Part::read(r)?,
            commitments: read_commitments(r)?,
            value: r.array("sealed value")?,
        })
    }
}
