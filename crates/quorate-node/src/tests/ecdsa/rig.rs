//! Three nodes with an ECDSA key, and a client and a carrier that tests move step by step.

use crate::{
    core::Core,
    keys::ecdsa::{Exchange, Progress},
    orders,
    requests::{Reply, rounds},
    tests::fixture::{Ask, World, public},
};
use quorate_ceremony::Descent;
use quorate_crypto::ecdsa::{Partial, ROUNDS, Signature, combine};
use quorate_rpc::v1::{AdvanceRequest, SealedLetter};
use quorate_types::{
    ecdsa::{EcdsaItem, EcdsaStatus, EcdsaTask, PresignatureHandle},
    *,
};
use std::sync::Arc;

pub(super) const PAIR: &[usize] = &[0, 1];

/// The opened words of an answer, or a refusal.
pub(super) type Opened = Result<Vec<[u8; 32]>, RefusalReason>;
/// Letters as they arrive, each with its receiver.
pub(super) type Mail = Vec<(usize, SealedLetter)>;

pub(super) struct Rig {
    pub(super) world: World,
    birth: KeyRecord,
    newest: Option<KeyRecord>,
    revision: u64,
}

impl Rig {
    pub(super) fn new(suite: Suite) -> Self {
        let world = World::with_key();
        let order = world.create_to(Purpose::Sign, 2, "authority", 1, Hash::default());
        let mut order = Order::from_bytes(&order.0.body).unwrap();
        let Action::CreateKey(create) = &mut order.action else { panic!("it creates a key") };
        create.suite = suite;
        let birth = world.give_birth(&world.signed(order, &[101, 102]));
        Self { world, birth, newest: None, revision: 0 }
    }

    pub(super) fn core(&self, node: usize) -> &Arc<Core> {
        &self.world.nodes[node].core
    }

    pub(super) fn public(&self) -> &EpochPublic {
        &self.newest.as_ref().unwrap_or(&self.birth).certificate.public
    }

    /// Moves the shares, and calls `meanwhile` before each step of the ceremony.
    pub(super) fn reshare(&mut self, threshold: u16, mut meanwhile: impl FnMut(&Self)) {
        let before = &self.newest.as_ref().unwrap_or(&self.birth).order;
        let order = self.world.refresh_order(&self.birth, before);
        let mut order = Order::from_bytes(&order.0.body).unwrap();
        let Action::Reshare(to) = &mut order.action else { panic!("it moves shares") };
        to.committee = Committee::new(to.committee.members().to_vec(), threshold).unwrap();
        let order = self.world.signed(order, &[101, 102]);
        let descent = Descent { birth: self.birth.clone(), newest: self.newest.clone() };
        self.newest = Some(self.world.move_shares(&order, descent, |_| meanwhile(self)));
    }

    /// Gives both clients the same grant.
    pub(super) fn grant(&mut self, change: impl Fn(&mut KeyGrant)) {
        self.revision += 1;
        let name = self.public().key.clone();
        let mut access = SetAccess { name, revision: self.revision, grants: Vec::new() };
        for client in [50, 51] {
            let name = format!("client-{client}").parse().unwrap();
            let mut grant = KeyGrant::new(Grantee::Client { client: public(client), name });
            change(&mut grant);
            access.put(grant);
        }
        self.order(Action::SetAccess(access));
    }

    pub(super) fn set_state(&mut self, change: impl FnOnce(&mut SetKeyState)) {
        self.revision += 1;
        let mut state = SetKeyState::initial(self.public().key.clone());
        state.revision = self.revision;
        change(&mut state);
        self.order(Action::SetKeyState(state));
    }

    pub(super) fn order(&self, action: Action) {
        let order = self.world.signed(self.world.order(action, Hash::default()), &[101, 102]);
        for node in &self.world.nodes {
            orders::submit(&node.core.orders, &order.to_bytes()).unwrap();
        }
    }

    pub(super) fn ask(&self, signers: &[usize], tasks: Vec<EcdsaTask>) -> Ask {
        let operation = tasks[0].operation();
        let signers: Vec<_> = signers.iter().copied().map(index).collect();
        let epoch = self.public().epoch;
        let items = tasks.into_iter().map(|task| EcdsaItem::new(epoch, signers.clone(), task));
        let mut ask = self.world.ask_for(items.map(|item| item.to_bytes()).collect());
        ask.head.key = self.public().key.clone();
        ask.head.operation = operation;
        ask
    }

    /// Has each signer decide a request.
    pub(super) fn send(&self, signers: &[usize], ask: &Ask) -> Vec<Opened> {
        signers.iter().map(|&node| self.open(node, &self.world.bring(node, ask).unwrap())).collect()
    }

    pub(super) fn refusal(&self, ask: &Ask) -> RefusalReason {
        self.world.refused(0, ask).reason
    }

    pub(super) fn letters(&self, signers: &[usize], ask: &Ask, round: usize) -> Mail {
        let mut mail = Mail::new();
        for (node, exchange) in self.exchanges(signers, ask) {
            let Progress::Letters(letters) = exchange.progress(round as u32) else { continue };
            let peer = node as u32 + 1;
            let letters = letters.into_iter();
            mail.extend(letters.map(|l| (l.peer as usize - 1, SealedLetter { peer, ..l })));
        }
        // Offers come after the letters of all attempts.
        mail.sort_by_key(|(_, letter)| letter.attempt == u32::MAX);
        mail
    }

    /// Delivers a round twice, which must compute it only once.
    pub(super) fn deliver(&self, signers: &[usize], ask: &Ask, round: usize, mail: &Mail) {
        for (node, exchange) in self.exchanges(signers, ask) {
            let letters = mail.iter().filter(|(to, _)| *to == node).map(|(_, l)| l.clone());
            let round = round as u32;
            let delivery =
                AdvanceRequest { round, letters: letters.collect(), ..Default::default() };
            exchange.deliver(delivery.clone(), self.core(node).local.now());
            rounds::abort_if_stopped(&self.core(node).requests, &exchange);
            exchange.compute();
            assert!(!exchange.deliver(delivery, self.core(node).local.now()));
        }
    }

    /// Returns the answers of the signers at which the request is open.
    pub(super) fn end(&self, signers: &[usize], ask: &Ask) -> Vec<Opened> {
        let mut answers = Vec::new();
        for (node, exchange) in self.exchanges(signers, ask) {
            let reply =
                rounds::conclude(&self.core(node).requests, &exchange, index(node)).unwrap();
            assert!(rounds::conclude(&self.core(node).requests, &exchange, index(node)).is_err());
            answers.push(self.open(node, &reply));
        }
        answers
    }

    /// Takes a request to [`PAIR`] through all rounds.
    pub(super) fn run(&self, ask: &Ask, mut tamper: impl FnMut(usize, &mut Mail)) -> Vec<Opened> {
        assert!(self.send(PAIR, ask).iter().all(Result::is_ok));
        for round in 0..ROUNDS {
            let mut mail = self.letters(PAIR, ask, round);
            tamper(round, &mut mail);
            self.deliver(PAIR, ask, round, &mail);
        }
        self.end(PAIR, ask)
    }

    pub(super) fn presign(&self, count: u16) -> Vec<PresignatureHandle> {
        handles(&self.run(&self.ask(PAIR, vec![EcdsaTask::Presign { count }]), |_, _| {}))
    }

    /// Combines the shares of an item, and verifies the result under the key that was born.
    pub(super) fn signature(
        &self,
        answers: &[Opened],
        item: usize,
        digest: &[u8; 32],
    ) -> Signature {
        let mut partials = Vec::new();
        for (at, answer) in answers.iter().enumerate() {
            assert_eq!(status(answer), EcdsaStatus::Done);
            let bytes = answer.as_ref().unwrap()[1 + 3 * item..][..3].concat();
            partials.push((index(at), Partial::from_bytes(bytes.try_into().unwrap())));
        }
        let key = self.birth.certificate.public.ecdsa_public_key().unwrap();
        combine(&key, digest, &partials).unwrap()
    }

    pub(super) fn last_logged(&self) -> (Operation, Decision) {
        let event = self.world.nodes[0].audit().pop().unwrap().event;
        let Event::Request { head, decision, .. } = event else { panic!("not a request") };
        (RequestHead::from_bytes(&head).unwrap().operation, decision)
    }

    fn exchanges(&self, signers: &[usize], ask: &Ask) -> Vec<(usize, Arc<Exchange>)> {
        let hash = hash(ask);
        let signers = signers.iter();
        signers.filter_map(|&n| Some((n, self.core(n).keys.ecdsa.exchange(&hash).ok()?))).collect()
    }

    fn open(&self, node: usize, reply: &Reply) -> Opened {
        match reply {
            Reply::Sealed(..) | Reply::Bundled => Ok(self.world.open(node, reply).1.partials),
            Reply::Refused(reason, _) | Reply::Unmet(reason, ..) => Err(*reason),
        }
    }
}

pub(super) fn hash(ask: &Ask) -> Hash {
    RequestHead::hash(&ask.cluster, &ask.head.to_bytes())
}

pub(super) fn index(node: usize) -> NodeIndex {
    NodeIndex::new(node as u16 + 1).unwrap()
}

pub(super) fn status(answer: &Opened) -> EcdsaStatus {
    EcdsaStatus::from_word(&answer.as_ref().unwrap()[0]).unwrap()
}

pub(super) fn handles(answers: &[Opened]) -> Vec<PresignatureHandle> {
    assert!(answers.iter().all(|a| *a == answers[0] && status(a) == EcdsaStatus::Done));
    answers[0].as_ref().unwrap()[1..].iter().copied().map(PresignatureHandle).collect()
}

pub(super) fn message(message: &[u8]) -> EcdsaTask {
    EcdsaTask::Message(message.to_vec())
}

pub(super) fn presigned(handle: PresignatureHandle, message: &[u8]) -> EcdsaTask {
    EcdsaTask::Presigned { handle, message: message.to_vec() }
}
