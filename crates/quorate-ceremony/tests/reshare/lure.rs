//! An attempt that a test conducts by hand, with answers forged under copied identities.

use super::key::*;
use crate::rig::*;
use quorate_ceremony::*;
use quorate_crypto::{
    IdentityKey, SecretScalar,
    dealing::VerifiedDealing,
    hash::Label,
    kem::{self, KEY_LEN},
};
use quorate_types::*;

/// The dealers of every list.
pub(crate) const DEALERS: [u16; 3] = [3, 4, 5];

/// A node, its ML-KEM key and its signature, as they end the prepare reply of a hybrid key.
const RECEIVING_KEY_LEN: usize = 2 + KEY_LEN + 64;

/// An attempt for which nodes 1 to 5 have prepared.
pub(crate) struct Lure {
    pub(crate) plan: Plan,
    pub(crate) answers: Vec<PrepareAnswer>,
    /// Empty unless the key is hybrid.
    receiving_keys: Vec<Vec<u8>>,
}

/// A dealing, with the ceremony keys that the thief has put on its list.
pub(crate) struct Loot {
    pub(crate) dealing: VerifiedDealing,
    pub(crate) ceremony_keys: Vec<(NodeIndex, SecretScalar)>,
}

impl Lure {
    /// Prepares a reshare of the key's newest epoch.
    pub(crate) fn new(world: &mut World, key: &Key, order: &VerifiedOrder, number: u64) -> Self {
        let parent = key.newest.verify_epoch(&world.cluster).unwrap();
        let plan = Plan::reshare(order.clone(), number, parent).unwrap();
        let (mut answers, mut receiving_keys) = (Vec::new(), Vec::new());
        for node in 1..=5 {
            let reply = ask_to_prepare(world, node, order, number, key.descent()).unwrap();
            let mut message = &reply[..];
            if plan.terms().scheme().is_hybrid() {
                receiving_keys.push(reply[reply.len() - RECEIVING_KEY_LEN..].to_vec());
                message = Reader::new(&reply[6..]).bytes(usize::MAX, "message").unwrap();
            }
            let Ok(PrepareReply::Prepared(answer)) = PrepareReply::from_bytes(message) else {
                panic!("node {node} has not prepared");
            };
            answers.push(answer);
        }
        Self { plan, answers, receiving_keys }
    }

    /// Prepares the first attempt of an order.
    pub(crate) fn first(world: &mut World, key: &Key, order: &VerifiedOrder) -> Self {
        Self::new(world, key, order, order.terms().unwrap().first_number)
    }

    /// The nodes whose identities in this attempt are among the copies.
    pub(crate) fn exposed<'a>(&self, copies: &'a [IdentityKey]) -> Vec<(u16, &'a IdentityKey)> {
        let copy =
            |node| copies.iter().find(|c| self.plan.identity(index(node)) == Some(&c.public()));
        (1..=5).filter_map(|node| Some((node, copy(node)?))).collect()
    }

    /// Asks a real node to deal, with each copy in the place of its node. The dealer's own answer
    /// stays, since it would notice a forged one.
    pub(crate) fn spring(
        &self,
        world: &mut World,
        dealer: u16,
        copies: &[(u16, &IdentityKey)],
    ) -> Result<Loot, Fault> {
        let (mut answers, mut receiving_keys) = (self.answers.clone(), self.receiving_keys.clone());
        let mut ceremony_keys = Vec::new();
        for &(node, identity) in copies.iter().filter(|(node, _)| *node != dealer) {
            let (at, secret) = (usize::from(node - 1), SecretScalar::random(&mut world.rng));
            let (id, offer) = (self.plan.id(), answers[at].commitment);
            answers[at] = PrepareAnswer::sign(&id, index(node), public(&secret), offer, identity);
            if let Some(key) = receiving_keys.get_mut(at) {
                *key = self.receiving_key(&answers[at], identity);
            }
            ceremony_keys.push((index(node), secret));
        }
        let dealers = DEALERS.map(index).to_vec();
        let request = DealRequest { subject: subject(self.plan.number()), answers, dealers };
        let bytes = world.ask(dealer, StepKind::Deal, &enclose(&request, &receiving_keys))?;
        let list = PrepareList::verify(&self.plan, request.answers, request.dealers).unwrap();
        let signed = SignedDealing::from_bytes(&bytes).unwrap();
        let dealing = bundle::verify_dealing(&self.plan, &list, &signed).unwrap();
        Ok(Loot { dealing, ceremony_keys })
    }

    fn receiving_key(&self, answer: &PrepareAnswer, identity: &IdentityKey) -> Vec<u8> {
        let key = *kem::SecretKey::from_seed(&kem::Seed::new([7; 64])).public().as_bytes();
        let node = answer.node.get().to_be_bytes();
        let said = [&self.plan.id().hash().0[..], &node, &answer.ceremony_key, &key].concat();
        let fingerprint = self.plan.fingerprint().as_bytes();
        let signature = identity.sign(Label::SIG_RECEIVING_KEY, fingerprint, &said);
        [&node[..], &key, &signature.0].concat()
    }
}

pub(crate) fn ask_to_prepare(
    world: &mut World,
    node: u16,
    order: &VerifiedOrder,
    number: u64,
    descent: Descent,
) -> Result<Vec<u8>, Fault> {
    let (order, descent) = (order.signed().clone(), Some(Box::new(descent)));
    let request = PrepareRequest { order, earlier: Vec::new(), number, descent, scheduled: None };
    world.ask(node, StepKind::Prepare, &request.to_bytes())
}

/// Returns the order of a refresh, which keeps the key's layer.
pub(crate) fn refresh(world: &World, key: &Key, q: u16, repeat: Option<Repeat>) -> VerifiedOrder {
    let mut draft = key.draft(world, &To { nodes: &[1, 2, 3, 4, 5], t: 3, q });
    let Action::Reshare(reshare) = &mut draft.action else { panic!() };
    // A renewal has changed some identities.
    let member = |i| Member { index: index(i), identity: world.nodes[&index(i)].key.public() };
    let committee = Committee::new((1..=5).map(member).collect(), 3).unwrap();
    reshare.committee = committee.continuing(&key.newest.certificate.public.committee).unwrap();
    reshare.repeat = repeat;
    VerifiedOrder::verify(&world.cluster, &sign(&draft, &[101, 102])).unwrap()
}

fn enclose(request: &DealRequest, receiving_keys: &[Vec<u8>]) -> Vec<u8> {
    if receiving_keys.is_empty() {
        return request.to_bytes();
    }
    let mut w = Writer::new();
    w.raw(b"QCKY\0\x01");
    w.bytes(&request.to_bytes());
    w.u16(5);
    w.raw(&receiving_keys.concat());
    w.finish()
}
