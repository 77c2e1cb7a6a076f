//! Single checks of a reshare's steps, each with a request that only it refuses.

mod chains;
mod erasure;
mod forgeries;
mod scene;
mod steps;

use super::{key::*, lure::*};
use crate::rig::*;
use quorate_ceremony::{bundle::JudgeFault, *};
use quorate_crypto::{Signature, complaint::COMPLAINT_LEN};
use quorate_types::*;

const SAME: To<'_> = To { nodes: &[1, 2, 3, 4, 5], t: 3, q: 4 };

/// Prepares a move in which node 5 leaves.
fn prepared() -> (World, Key, Lure) {
    let mut world = World::new();
    let held = Key::born(&mut world);
    let order = held.order(&world, &To { nodes: &[1, 2, 3, 4], t: 2, q: 3 });
    let lure = Lure::first(&mut world, &held, &order);
    (world, held, lure)
}

fn request(lure: &Lure, nodes: &[u16], dealers: &[u16]) -> DealRequest {
    DealRequest {
        subject: subject(lure.plan.number()),
        answers: nodes.iter().map(|node| lure.answers[usize::from(node - 1)].clone()).collect(),
        dealers: dealers.iter().map(|dealer| index(*dealer)).collect(),
    }
}

fn dealt(world: &mut World, held: &Key, request: &DealRequest) -> ReceiveRequest {
    let deal = |dealer: &NodeIndex| {
        let bytes = world.ask(dealer.get(), StepKind::Deal, &request.to_bytes()).unwrap();
        SignedDealing::from_bytes(&bytes).unwrap()
    };
    ReceiveRequest {
        subject: request.subject.clone(),
        answers: request.answers.clone(),
        bundle: request.dealers.iter().map(deal).collect(),
        parent: Some(Box::new(held.newest.clone())),
    }
}

#[test]
fn list_needs_q_receivers_and_t_dealers_who_offered() {
    let (_, _, lure) = prepared();
    let verify = |r: DealRequest| PrepareList::verify(&lure.plan, r.answers, r.dealers).err();
    let fault = |nodes: &[u16], dealers: &[u16]| verify(request(&lure, nodes, dealers));
    assert_eq!(fault(&[1, 2, 3, 5], &[1, 2, 5]), None);
    // Node 5 receives nothing. It does not count for `q`, and is listed only to deal.
    assert_eq!(fault(&[1, 2, 5], &[1, 2, 5]), Some(ListFault::Members));
    assert_eq!(fault(&[1, 2, 3, 5], &[1, 2, 3]), Some(ListFault::Members));
    assert_eq!(fault(&[1, 2, 3, 5, 5], &[1, 2, 5]), Some(ListFault::Members));
    // The parent's threshold counts, not the new one.
    assert_eq!(fault(&[1, 2, 3], &[1, 2]), Some(ListFault::Dealers));
    assert_eq!(fault(&[1, 2, 3], &[1, 2, 2]), Some(ListFault::Dealers));
    assert_eq!(fault(&[1, 2, 3], &[1, 2, 4]), Some(ListFault::Dealers));
    for (offer, expected) in
        [(None, ListFault::Dealers), (Some([9; 32]), ListFault::Commitment(index(1)))]
    {
        let mut request = request(&lure, &[1, 2, 3], &[1, 2, 3]);
        let point = request.answers[0].ceremony_key;
        request.answers[0] = PrepareAnswer::sign(&lure.plan.id(), index(1), point, offer, &key(1));
        assert_eq!(verify(request), Some(expected));
    }
}

#[test]
fn only_dealers_deal_and_only_members_receive() {
    let (mut world, held, lure) = prepared();
    let list = request(&lure, &[1, 2, 3, 4, 5], &DEALERS);
    assert_eq!(world.ask(1, StepKind::Deal, &list.to_bytes()), Err(Fault::NotDealer));
    let bundle = dealt(&mut world, &held, &list);
    assert_eq!(world.receive_one(5, &bundle), Err(Fault::NotMember));
    assert!(matches!(world.receive_one(1, &bundle), Ok(ReceiveAnswer::Receipt(_))));
}

#[test]
fn dealer_receives_only_under_its_own_choice_of_dealers() {
    let (mut world, held, lure) = prepared();
    let own = request(&lure, &[1, 2, 3, 4], &[1, 2, 3]);
    world.ask(1, StepKind::Deal, &own.to_bytes()).unwrap();
    let other = dealt(&mut world, &held, &request(&lure, &[1, 2, 3, 4], &[2, 3, 4]));
    assert_eq!(world.receive_one(1, &other), Err(Fault::Bundle(BundleFault::Dealers)));
}

#[test]
fn attempt_keeps_the_parent_that_was_prepared() {
    let mut world = World::new();
    let mut held = Key::born(&mut world);
    held.reshare(&mut world, &SAME);
    let order = held.order(&world, &SAME);
    let lure = Lure::first(&mut world, &held, &order);
    let earlier = Descent { birth: held.birth.clone(), newest: None };
    let again = ask_to_prepare(&mut world, 1, &order, lure.plan.number(), earlier);
    assert!(matches!(again, Err(Fault::NumberUsed { .. })), "{again:?}");
    let bundle = dealt(&mut world, &held, &request(&lure, &[1, 2, 3, 4, 5], &DEALERS));
    for parent in [None, Some(Box::new(held.birth.clone()))] {
        let request = ReceiveRequest { parent, ..bundle.clone() };
        assert_eq!(world.receive_one(1, &request), Err(Fault::Parent));
    }
}

#[test]
fn parent_must_belong_to_the_birth() {
    let mut world = World::new();
    let mut held = Key::born(&mut world);
    held.reshare(&mut world, &SAME);
    let order = held.order(&world, &SAME);
    let number = order.terms().unwrap().first_number;
    // The same order has made another public key there.
    let descent = Descent { birth: Key::born(&mut World::seeded(2)).birth, ..held.descent() };
    assert_eq!(ask_to_prepare(&mut world, 1, &order, number, descent), Err(Fault::Parent));
}

#[test]
fn unsigned_complaint_convicts_nobody() {
    let (mut world, held, lure) = prepared();
    let bundle = dealt(&mut world, &held, &request(&lure, &[1, 2, 3, 4, 5], &DEALERS));
    let (complaint, signature) = ([0; COMPLAINT_LEN], Signature([0; 64]));
    let framed = SignedComplaint { dealer: index(3), complaint, signature };
    let verdict = bundle::judge(&lure.plan, &bundle, index(1), &framed);
    assert_eq!(verdict.err(), Some(JudgeFault::Unsigned));
}

/// Node 5 has missed a refresh after its first step, and learns of it from the next.
#[test]
fn only_valid_forgeries_in_a_parent_freeze_the_key() {
    let mut world = World::new();
    let mut held = Key::born(&mut world);
    let order = held.order(&world, &SAME);
    let mut conductor = held.conductor(&world, &order);
    let outcome = world.run(&mut conductor, |_, ticket, _| {
        let is_away = ticket.node == index(5) && ticket.step > StepKind::Prepare;
        is_away.then_some(Err(Failure::Unreachable))
    });
    assert_eq!(held.moved(order, outcome).absent, [5]);
    let (order, image) = (held.order(&world, &SAME), world.disk(5).clone());
    let (number, public) = (order.terms().unwrap().first_number, &held.newest.certificate.public);
    for what in [Forgery::Receipt, Forgery::Active] {
        for signer in [5, 4] {
            let mut record = held.newest.clone();
            match what {
                Forgery::Active => record.actives.push(public.sign_active(index(5), &key(signer))),
                _ => record.certificate.receipts.push(public.sign_receipt(index(5), &key(signer))),
            }
            let descent = Descent { newest: Some(record), ..held.descent() };
            *world.disk(5) = image.clone();
            let is_prepared = ask_to_prepare(&mut world, 5, &order, number, descent).is_ok();
            let frozen = world.state(5, 1).frozen.map(|frozen| frozen.what);
            assert_eq!((is_prepared, frozen), (signer == 4, (signer == 5).then_some(what)));
        }
    }
}

/// A forged birth would fix another public key at a member that is still creating the version.
#[test]
fn forged_birth_in_a_descent_freezes_the_key() {
    let mut thief = World::seeded(2);
    let forged = Key::born(&mut thief);
    let order = forged.order(&thief, &SAME);
    let number = order.terms().unwrap().first_number;
    let mut world = World::new();
    world.prepare_one(1, &forged.order, 1).unwrap();
    let fault = ask_to_prepare(&mut world, 1, &order, number, forged.descent()).unwrap_err();
    assert!(matches!(fault, Fault::Impersonated(seen) if seen.what == Forgery::Active));
}
