//! Records without a ceremony behind them, and nodes that leave the roster.

use crate::{reshare::key::*, rig::*};
use quorate_ceremony::*;
use quorate_types::*;
use std::sync::Arc;

/// Enough nodes for `q` = 4, without node 1.
pub(super) const OTHERS: [u16; 4] = [2, 3, 4, 5];
pub(super) const ALL: [u16; 5] = [1, 2, 3, 4, 5];

pub(super) fn version(number: u32) -> KeyVersion {
    KeyVersion::new(number).unwrap()
}

pub(super) fn verified(world: &World, order: &Order) -> VerifiedOrder {
    VerifiedOrder::verify(&world.cluster, &sign(order, &[101, 102])).unwrap()
}

/// Returns a key of 3 of 5 with `q` = 4.
pub(super) fn created(world: &mut World) -> Key {
    let order = world.order(|create| create.q = 4);
    let birth = born(world.conduct(&order));
    Key { newest: birth.clone(), birth, order, earlier: Vec::new() }
}

/// Returns such a key, of which no node has heard.
pub(super) fn made_up_key(world: &World) -> Key {
    let order = world.order(|create| create.q = 4);
    let birth = record(&order, made_up(&order, None, 1), &OTHERS, &OTHERS);
    Key { newest: birth.clone(), birth, order, earlier: Vec::new() }
}

pub(super) fn made_up(
    order: &VerifiedOrder,
    parent: Option<&KeyRecord>,
    number: u64,
) -> EpochPublic {
    let terms = Terms::stated(&order.order().action).unwrap();
    EpochPublic {
        fingerprint: order.order().fingerprint,
        key: terms.name.clone(),
        version: terms.version,
        suite: terms.suite,
        purpose: terms.purpose,
        epoch: EpochName { number, bundle: Hash([0xb0; 32]) },
        parent: parent.map(|parent| parent.certificate.public.epoch),
        context: Hash([0xc0; 32]),
        order: order.hash(),
        committee: terms.committee.clone(),
        commitments: vec![*terms.public_key.unwrap_or(&[1; 32]), [2; 32], [3; 32]],
    }
}

/// Signs with the nodes' first identities.
pub(super) fn record(
    order: &VerifiedOrder,
    public: EpochPublic,
    receipts: &[u16],
    actives: &[u16],
) -> KeyRecord {
    let receipts =
        receipts.iter().map(|i| public.sign_receipt(index(*i), &key(*i as u8))).collect();
    let actives = actives.iter().map(|i| public.sign_active(index(*i), &key(*i as u8))).collect();
    KeyRecord {
        order: order.signed().clone(),
        certificate: Certificate { public, receipts },
        actives,
    }
}

/// Lets the other nodes make up a refresh, which node 1 has missed.
pub(super) fn refreshed_by_others(world: &World, held: &mut Key) {
    let order = held.order(world, &super::SAME);
    let public = made_up(&order, Some(&held.newest), order.terms().unwrap().first_number);
    held.newest = record(&order, public, &OTHERS, &OTHERS);
    held.earlier.push(std::mem::replace(&mut held.order, order).signed().clone());
}

/// Adds a roster in which these nodes have new identities. They keep their disks.
pub(super) fn replace(world: &mut World, nodes: &[u16]) {
    let mut roster = world.cluster.roster().clone();
    (roster.version, roster.previous) = (roster.version + 1, world.cluster.roster_hash());
    for node in nodes {
        roster.nodes[usize::from(node - 1)].identity = key(50 + *node as u8).public();
        world.nodes.get_mut(&index(*node)).unwrap().key = key(50 + *node as u8);
    }
    let next = world.cluster.extended(&[sign_roster(&roster, world.cluster.fingerprint())]);
    world.cluster = Arc::new(next.unwrap().unwrap());
}

/// Returns the request for the first attempt of a reshare, with the key's earlier orders.
pub(super) fn first_attempt(held: &Key, order: &VerifiedOrder) -> PrepareRequest {
    PrepareRequest {
        order: order.signed().clone(),
        earlier: held.earlier.iter().chain([held.order.signed()]).cloned().collect(),
        number: order.terms().unwrap().first_number,
        descent: Some(Box::new(held.descent())),
        scheduled: None,
    }
}

pub(super) fn prepare(world: &mut World, request: &PrepareRequest) -> Result<PrepareReply, Fault> {
    let reply = world.ask(1, StepKind::Prepare, &request.to_bytes())?;
    Ok(PrepareReply::from_bytes(&reply).unwrap())
}

/// Returns whether node 1 serves the epoch afterwards.
pub(super) fn retire(world: &mut World, held: &Key, record: &KeyRecord) -> Result<bool, Fault> {
    let request = RetireRequest { record: record.clone(), birth: Some(held.birth.clone()) };
    let answer = world.ask(1, StepKind::Retire, &request.to_bytes())?;
    Ok(RetireAnswer::from_bytes(&answer).unwrap().serving)
}

pub(super) fn forgery(world: &World) -> Option<Forgery> {
    world.state(1, 1).frozen.map(|frozen| frozen.what)
}

/// Returns a schedule whose only version, the second, is due now and refreshed every hour.
pub(super) fn rotation(world: &World) -> VerifiedOrder {
    let create = CreateKey { version: version(2), first_number: 5001, q: 4, ..create_key() };
    let rotate = RotateKey { create, from: world.now, every: 3600, times: 1, until: world.now };
    let mut draft = Order { action: Action::RotateKey(rotate), ..world.draft(None, |_| {}) };
    let until = world.now.plus(Millis::DAY);
    schedule::state_refresh(&mut draft, &schedule::for_new_versions(3600, until));
    verified(world, &draft)
}

/// Returns the order after the key's newest, with a changed reshare.
pub(super) fn moving(
    world: &World,
    held: &Key,
    change: impl FnOnce(&mut Reshare),
) -> VerifiedOrder {
    let mut draft = held.draft(world, &super::SAME);
    let Action::Reshare(reshare) = &mut draft.action else { panic!() };
    change(reshare);
    verified(world, &draft)
}
