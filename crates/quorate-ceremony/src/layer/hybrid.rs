//! The seats of a hybrid key in a ceremony: contributions in a genesis, copies in a reshare.
//!
//! Both travel in boxes under ML-KEM. No complaint opens a box, because its secrets outlast the epoch.

use super::{Receiver, receiving::Keyed};
use crate::{
    DealRequest, Fault, Plan, PrepareList,
    member::{Findings, Me},
};
use quorate_crypto::{
    dealing::{Annex, AnnexShape, VerifiedDealing},
    kem::{self, BOX_OVERHEAD},
    layer::LayerSecret,
    seats::{Layout, Seats},
    subsets::{
        SeatSecret, Sharing,
        dealing::{Announcement, Content, Contributions},
        set_len, sets_of_seat,
    },
};
use quorate_types::{CodecError, Committee, EpochPublic, NodeIndex, Purpose, layer::to_words};
use rand_core::CryptoRng;
use zeroize::Zeroizing;

/// An attempt at an epoch of a hybrid key.
pub(super) struct Attempt<'a> {
    plan: &'a Plan,
    layout: Layout,
    decrypts: bool,
}

impl<'a> Attempt<'a> {
    /// Returns `None` for other keys.
    pub(super) fn new(plan: &'a Plan) -> Option<Self> {
        let layout = plan.committee().seating().and(plan.committee().layout())?;
        Some(Self { plan, layout, decrypts: plan.terms().purpose == Purpose::Decrypt })
    }

    pub(super) fn shape(&self) -> AnnexShape {
        let (public, slot) = match self.plan.parent() {
            None => (Announcement::encoded_len(self.layout, self.decrypts), 32),
            Some(_) => (0, set_len(self.layout)),
        };
        AnnexShape { public, secret: BOX_OVERHEAD + slot * sets_of_seat(self.layout) }
    }

    pub(super) fn deal(
        &self,
        me: &Me<'_>,
        list: &PrepareList,
        findings: &Findings<'_>,
        rng: &mut impl CryptoRng,
    ) -> Result<Annex, Fault> {
        let receivers = self.receivers(list, findings.request)?;
        let seats = receivers.iter().map(|(_, seat, _)| *seat);
        let (public, contents): (_, Vec<Content>) = if self.plan.parent().is_some() {
            let own = findings.layer.and_then(LayerSecret::hybrid);
            let own = own.ok_or(Fault::SecretMissing("hybrid key's seat"))?;
            (Vec::new(), seats.map(|seat| own.copies(self.layout, seat)).collect())
        } else {
            let seat = self.plan.committee().seat(me.index).ok_or(Fault::NotMember)?;
            let own =
                Contributions::draw(self.layout, seat, list.ctx().as_bytes(), me.identity, rng);
            (own.announce(self.decrypts).to_bytes(), seats.map(|seat| own.content(seat)).collect())
        };
        let boxes = receivers.iter().zip(&contents).map(|((node, _, key), content)| {
            Zeroizing::new(key.seal(&context(list.ctx().as_bytes(), me.index, *node), content, rng))
        });
        Ok(Annex { public, secrets: boxes.collect() })
    }

    /// Returns each receiver with its seat and its verified key from the request to deal.
    fn receivers(
        &self,
        list: &PrepareList,
        request: &[u8],
    ) -> Result<Vec<(NodeIndex, usize, kem::PublicKey)>, Fault> {
        let (_, keys) = Keyed::open::<DealRequest>(request)?;
        let seated = list.answers().iter().filter_map(|answer| {
            let seat = self.plan.committee().seat(answer.node)?;
            let signed = keys.iter().find(|key| key.node == answer.node);
            let key = signed.and_then(|key| key.verify(self.plan, answer)).ok_or_else(|| {
                let rule = format!("that of node {} is missing, or not signed by it", answer.node);
                Fault::from(CodecError::invalid("receiving key", rule))
            });
            Some(key.map(|key| (answer.node, seat, key)))
        });
        seated.collect()
    }

    pub(super) fn is_well_formed(&self, dealing: &VerifiedDealing) -> bool {
        self.plan.parent().is_some() || self.announcement(dealing).is_some()
    }

    pub(super) fn words(&self, dealings: &[VerifiedDealing]) -> Option<Vec<[u8; 32]>> {
        if let Some(parent) = self.plan.parent() {
            return parent.public().layer_sharing().map(to_words);
        }
        let all: Vec<_> = dealings.iter().map(|d| self.announcement(d)).collect::<Option<_>>()?;
        Some(to_words(&Sharing::from_announcements(self.layout, &all)?.to_bytes()))
    }

    pub(super) fn open(
        &self,
        epoch: &EpochPublic,
        dealings: &[VerifiedDealing],
        Receiver { index, ceremony_key, findings }: &Receiver<'_>,
    ) -> Result<SeatSecret, Fault> {
        let seed = findings.receiving_seed.ok_or(Fault::SecretMissing("receiving key"))?;
        let key = kem::SecretKey::from_seed(seed);
        let placed = epoch.hybrid_sharing().zip(epoch.committee.seat(*index));
        let (sharing, seat) = placed.ok_or(Fault::Alarm("a verified bundle has no seats"))?;
        let mut contents = Vec::with_capacity(dealings.len());
        for dealing in dealings {
            let context = context(dealing.ctx(), dealing.dealer(), *index);
            let sealed = dealing.open_annex(*index, ceremony_key);
            let content = sealed.and_then(|sealed| key.open(&context, &sealed));
            // A genesis needs every contribution. In a reshare, any holder's copy will do.
            if let Some(announcement) = self.announcement(dealing)
                && !content.as_ref().is_some_and(|content| announcement.is_kept_by(seat, content))
            {
                return Err(accuse(&[dealing.dealer()]));
            }
            contents.extend(self.dealers().seat(dealing.dealer()).zip(content));
        }
        let joined = match self.plan.parent() {
            None => SeatSecret::from_contributions(&sharing, seat, &contents),
            Some(_) => SeatSecret::from_copies(&sharing, seat, &contents),
        };
        joined.map_err(|set| accuse(&self.holders(set, dealings)))
    }

    /// Returns what a dealer of a genesis has published.
    fn announcement(&self, dealing: &VerifiedDealing) -> Option<Announcement> {
        let seat = self.plan.committee().seat(dealing.dealer())?;
        Announcement::from_bytes(self.layout, seat, self.decrypts, dealing.annex())
    }

    fn dealers(&self) -> &Committee {
        self.plan.parent().map_or(self.plan.committee(), |parent| &parent.public().committee)
    }

    fn holders(&self, set: Seats, dealings: &[VerifiedDealing]) -> Vec<NodeIndex> {
        let holds = |node: &NodeIndex| self.dealers().seat(*node).is_some_and(|s| set.contains(s));
        dealings.iter().map(VerifiedDealing::dealer).filter(holds).collect()
    }
}

fn context(ctx: &[u8; 32], dealer: NodeIndex, receiver: NodeIndex) -> Vec<u8> {
    [&ctx[..], &dealer.get().to_be_bytes(), &receiver.get().to_be_bytes()].concat()
}

fn accuse(dealers: &[NodeIndex]) -> Fault {
    let nodes: Vec<_> = dealers.iter().map(|dealer| format!("node {dealer}")).collect();
    let rule = format!(
        "those from {} are wrong, unless the node that says so lies; nobody else can check it",
        nodes.join(" and ")
    );
    CodecError::invalid("secrets of the hybrid key", rule).into()
}
