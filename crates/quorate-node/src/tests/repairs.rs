//! Early refreshes for a member that has lost its share.

use super::fixture::*;
use crate::{custody::share_proofs, records, repairs};
use quorate_ceremony::{Conductor, Descent, Outcome, Pace, SecretKind};
use quorate_store::{Batch, Store, Tree};
use quorate_types::{share_proof::ShareId, share_repair::LossEvidence, *};
use std::sync::Arc;

/// A key whose shares are refreshed every ten days.
struct Scheduled {
    world: World,
    order: SignedOrder,
    newest: KeyRecord,
}

impl Scheduled {
    fn new() -> Self {
        let world = World::with_key();
        let birth = world.record().clone();
        let mut order =
            Order::from_bytes(&world.refresh_order(&birth, &birth.order).0.body).unwrap();
        let until = order.issued_at.plus(100 * Millis::DAY);
        if let Action::Reshare(to) = &mut order.action {
            to.repeat = Some(Repeat { every: 10 * 86_400, times: 20, until });
        }
        let order = world.signed(order, &[101, 103]);
        let newest = world.move_shares(&order, Descent { birth, newest: None }, |_| {});
        Self { world, order, newest }
    }

    /// Tries the schedule's next run, and returns whether the shares have moved.
    fn refresh(&mut self) -> bool {
        let cluster = Arc::new(self.world.cluster.clone());
        let order = VerifiedOrder::verify(&cluster, &self.order).unwrap();
        let birth = self.world.record().clone();
        let descent = Descent { birth, newest: Some(self.newest.clone()) };
        let conductor = Conductor::again(cluster, order, descent, Pace::default()).unwrap();
        let outcome = self.world.conduct_rounds(100, conductor, |_| {});
        let Some(Outcome::Moved { record, .. }) = outcome else { return false };
        self.newest = *record;
        true
    }
}

/// Removes the first node's share of an epoch.
fn lose(world: &World, record: &KeyRecord) {
    let public = &record.certificate.public;
    let version = records::version_key(SecretKind::Share as u8, &public.key, public.version);
    let place = [&version[..], &public.epoch.number.to_be_bytes()].concat();
    world.nodes[0].store.commit(Batch::new().delete(Tree::Secrets, place)).unwrap();
}

/// Returns the first node's statement about its share of an epoch.
fn statement(world: &World, record: &KeyRecord) -> LossEvidence {
    let (nonce, share) = ([7; 32], ShareId::from(&record.certificate.public));
    let query = LossEvidence::query(nonce, &share).to_bytes();
    let report = share_proofs::answer(&world.nodes[0].core.custody, &query).unwrap();
    let evidence = LossEvidence { nonce, share, report: Attested::from_bytes(&report).unwrap() };
    LossEvidence::from_bytes(&evidence.to_bytes()).unwrap()
}

/// Shows evidence to all nodes, and counts those that accept it.
fn show(world: &World, evidence: &LossEvidence) -> usize {
    world.nodes.iter().filter(|node| repairs::permit(&node.core, evidence).is_ok()).count()
}

#[test]
fn lost_share_allows_one_early_refresh_per_interval() {
    let mut key = Scheduled::new();
    lose(&key.world, &key.newest);
    assert!(!key.refresh(), "no node has seen evidence");
    assert_eq!(show(&key.world, &statement(&key.world, &key.newest)), 3);
    let before = key.newest.certificate.public.epoch.number;
    assert!(key.refresh());
    let share = ShareId::from(&key.newest.certificate.public);
    assert_eq!(share.epoch.number, before + 1, "the member did not offer to deal");
    assert!(records::stored_share(&*key.world.nodes[0].store, &share).unwrap().is_some());
    assert!(!key.refresh(), "the permit was for one epoch");

    lose(&key.world, &key.newest);
    key.world.clock.pass(2 * Millis::DAY);
    assert_eq!(show(&key.world, &statement(&key.world, &key.newest)), 0);
    key.world.clock.pass(7 * Millis::DAY);
    assert!(key.refresh(), "the regular run is due");
    lose(&key.world, &key.newest);
    key.world.clock.pass(2 * Millis::DAY);
    assert_eq!(show(&key.world, &statement(&key.world, &key.newest)), 3);
    key.world.clock.pass(Millis::DAY);
    assert!(!key.refresh(), "the permit has expired");
}

#[test]
fn only_a_signed_current_loss_is_evidence() {
    let key = Scheduled::new();
    let world = &key.world;
    assert_eq!(show(world, &statement(world, &key.newest)), 0, "the share is held");
    assert_eq!(show(world, &statement(world, world.record())), 0, "the epoch is past");
    lose(world, &key.newest);
    let mut framed = statement(world, &key.newest);
    framed.report.node = NodeIndex::new(2).unwrap();
    assert_eq!(show(world, &framed), 0);
}

#[test]
fn loss_without_a_schedule_permits_nothing() {
    let world = World::with_key();
    lose(&world, world.record());
    assert_eq!(show(&world, &statement(&world, world.record())), 0);
}
