//! The seats of a hybrid key in a genesis and in moves, with dealers and conductors that lie.

use super::key::*;
use crate::rig::*;
use quorate_ceremony::*;
use quorate_crypto::{hash::Label, subsets::SeatSecret};
use quorate_types::*;

const SAME: To<'_> = To { nodes: &[1, 2, 3, 4, 5], t: 3, q: 4 };

pub(crate) fn genesis(world: &World, purpose: Purpose, is_hybrid: bool) -> VerifiedOrder {
    world.order(|create| {
        (create.suite, create.purpose, create.q) = (purpose.suite(), purpose, 4);
        if is_hybrid {
            create.committee = create.committee.clone().into_hybrid().unwrap();
        }
    })
}

pub(crate) fn created(order: VerifiedOrder, outcome: Outcome) -> Key {
    let birth = born(outcome);
    Key { newest: birth.clone(), birth, order, earlier: Vec::new() }
}

/// Returns the order that moves a key, with the seating continued from `earlier`.
pub(crate) fn move_from(
    world: &World,
    key: &Key,
    to: &To<'_>,
    earlier: &Committee,
) -> VerifiedOrder {
    let mut draft = key.draft(world, to);
    let Action::Reshare(reshare) = &mut draft.action else { panic!() };
    reshare.committee = reshare.committee.clone().continuing(earlier).unwrap();
    VerifiedOrder::verify(&world.cluster, &sign(&draft, &[101, 102])).unwrap()
}

pub(crate) fn seat(world: &World, key: &Key, node: u16) -> Option<SeatSecret> {
    world.nodes[&index(node)].disk.pieces(&subject(1), key.number())?.hybrid().cloned()
}

pub(crate) fn hybrid(world: &mut World) -> Key {
    let order = genesis(world, Purpose::Decrypt, true);
    let outcome = world.conduct(&order);
    created(order, outcome)
}

fn moved(world: &mut World, key: &mut Key, to: &To<'_>, down: u16) -> Moved {
    let order = move_from(world, key, to, &key.newest.certificate.public.committee);
    let mut conductor = key.conductor(world, &order);
    let away = |ticket: &Ticket| (ticket.node.get() == down).then_some(Err(Failure::Unreachable));
    let outcome = world.run(&mut conductor, |_, ticket, _| away(ticket));
    key.moved(order, outcome)
}

/// Separates a request to deal from its receiving keys.
fn enclosed(request: &[u8]) -> DealRequest {
    let message = Reader::new(&request[6..]).bytes(usize::MAX, "message").unwrap();
    DealRequest::from_bytes(message).unwrap()
}

/// Has node 2 sign its dealing after `change` has been at it, and a receipt without looking.
fn spoilt(
    world: &mut World,
    plan: &Plan,
    (ticket, request): (&Ticket, &[u8]),
    change: impl Fn(&mut [u8]),
) -> Meddled {
    (ticket.node == index(2)).then_some(())?;
    if ticket.step == StepKind::Receive {
        let request = ReceiveRequest::from_bytes(request).unwrap();
        let list = PrepareList::verify(plan, request.answers.clone(), request.dealers()).unwrap();
        let public = Bundle::verify(plan, &list, &request.bundle).unwrap().public().clone();
        let signature = public.sign_receipt(index(2), &key(2));
        return Some(
            Ok(ReceiveAnswer::Receipt(Box::new(Receipt { public, signature })).to_bytes()),
        );
    }
    (ticket.step == StepKind::Deal).then_some(())?;
    let mut signed = SignedDealing::from_bytes(&world.carry(ticket, request).unwrap()).unwrap();
    change(&mut signed.dealing);
    let request = enclosed(request);
    let list = PrepareList::verify(plan, request.answers, request.dealers).unwrap();
    let said = [&list.ctx().0[..], &[0, 2], &signed.hash(list.ctx()).0].concat();
    signed.signature = key(2).sign(Label::SIG_DEALING, plan.fingerprint().as_bytes(), &said);
    Some(Ok(signed.to_bytes()))
}

/// The annex ends with the box for the last receiver.
fn last_box(dealing: &mut [u8]) {
    dealing[dealing.len() - 40] ^= 1;
}

#[test]
fn seats_pass_to_newcomers_and_back_to_their_own_holders() {
    let mut world = World::of(7, 1);
    let mut key = hybrid(&mut world);
    let sharing = key.birth.certificate.public.hybrid_sharing().unwrap();
    assert_eq!(moved(&mut world, &mut key, &SAME, 3).absent, [3]);
    // Node 3 is repaired, and node 6 takes the seat of node 1, which is gone.
    for (nodes, down, seats) in
        [([2, 3, 4, 5, 6], 1, [1, 2, 3, 4, 0]), ([1, 2, 4, 5, 7], 0, [0, 1, 3, 4, 2])]
    {
        let result = moved(&mut world, &mut key, &To { nodes: &nodes, t: 3, q: 5 }, down);
        assert_eq!((result.absent.len(), result.culprits.len()), (0, 0));
        for (node, number) in nodes.into_iter().zip(seats) {
            let seat = seat(&world, &key, node).unwrap();
            assert!(seat.is_of(&sharing, number), "node {node}");
            assert_eq!(*seat.seat_key().public(), sharing.seat_keys()[number]);
        }
    }
    assert!(seat(&world, &key, 6).is_none());
    let now = &key.newest.certificate.public.committee;
    assert_eq!(now.seating().unwrap().holders().len(), 7);
    let refusal = |nodes, t| committee(nodes, t).continuing(now).unwrap_err();
    assert_eq!(refusal(&[1, 2, 4, 5, 6], 3), LayerError::SameSeat(index(1), index(6)));
    assert_eq!(refusal(&[1, 2, 4, 5, 7], 2), LayerError::Reshaped { t: 3, n: 5 });
    assert_eq!(refusal(&[1, 2, 4, 5], 3), LayerError::Reshaped { t: 3, n: 5 });

    // An order that forgets holders could seat node 6 anew, and one without the layer would drop it.
    let (to, first) = (To { nodes: &[1, 2, 4, 5, 6], t: 3, q: 5 }, &key.birth.certificate.public);
    for order in [move_from(&world, &key, &to, &first.committee), key.order(&world, &to)] {
        let parent = key.newest.verify_epoch(&world.cluster).unwrap();
        let number = order.terms().unwrap().first_number;
        assert!(matches!(Plan::reshare(order, number, parent), Err(Fault::Parent)));
    }
}

#[test]
fn a_wrong_copy_stops_no_move() {
    let mut world = World::new();
    let mut key = hybrid(&mut world);
    let order = move_from(&world, &key, &SAME, &key.newest.certificate.public.committee);
    let parent = key.newest.verify_epoch(&world.cluster).unwrap();
    let plan = Plan::reshare(order.clone(), order.terms().unwrap().first_number, parent).unwrap();
    let mut conductor = key.conductor(&world, &order);
    let outcome =
        world.run(&mut conductor, |w, t, request| spoilt(w, &plan, (t, request), last_box));
    assert_eq!(key.moved(order, outcome).absent, [2]);
    let sharing = key.newest.certificate.public.hybrid_sharing().unwrap();
    assert!(seat(&world, &key, 5).unwrap().is_of(&sharing, 4));
}

#[test]
fn a_spoilt_box_or_seat_key_creates_no_version() {
    let run = |change: &dyn Fn(&mut [u8])| {
        let mut world = World::new();
        let order = genesis(&world, Purpose::Decrypt, true);
        let (plan, mut conductor) = (Plan::new(order.clone(), 1).unwrap(), world.conductor(&order));
        let outcome =
            world.run(&mut conductor, |w, t, request| spoilt(w, &plan, (t, request), change));
        assert!((1..=5).all(|node| world.state(node, 1).standing.active.is_none()));
        outcome
    };
    // Four receipts would be `q`.
    let Outcome::Failed { reason, .. } = run(&last_box) else { panic!("a key was born") };
    assert!(reason.to_string().contains("those from node 2 are wrong"), "{reason}");
    // The seat's key follows the dealing and six commitments. No coefficient has all bits set.
    let invalid = |dealing: &mut [u8]| dealing[164 + 32 * 3 + 50 * 5 + 32 * 6..][..2].fill(0xff);
    assert!(matches!(culprit(run(&invalid)), (2, Blame::Dealing(_))));
}

#[test]
fn nobody_deals_to_a_missing_or_foreign_receiving_key() {
    let strip = |request: &[u8]| enclosed(request).to_bytes();
    let swap = |request: &[u8]| {
        let mut request = request.to_vec();
        let (end, entry) = (request.len() - 64, 2 + 1184 + 64);
        request.copy_within(end - entry - 1184..end - entry, end - 1184);
        request
    };
    for change in [&strip as &dyn Fn(&[u8]) -> Vec<u8>, &swap] {
        let mut world = World::new();
        let mut conductor = world.conductor(&genesis(&world, Purpose::Wrap, true));
        let outcome = world.run(&mut conductor, |world, ticket, request| {
            (ticket.step == StepKind::Deal).then(|| world.carry(ticket, &change(request)))
        });
        let Outcome::Failed { reason, .. } = outcome else { panic!("a key was born") };
        assert!(reason.to_string().contains("receiving key"), "{reason}");
    }
}

#[test]
fn every_step_repeats_its_answer() {
    let mut world = World::new();
    let mut conductor = world.conductor(&genesis(&world, Purpose::Decrypt, true));
    born(world.run(&mut conductor, |world, ticket, request| {
        let first = world.carry(ticket, request).unwrap();
        assert_eq!(world.carry(ticket, request).unwrap(), first, "{}", ticket.step);
        Some(Ok(first))
    }));
}

#[test]
fn only_small_committees_of_keys_for_stored_data_are_hybrid() {
    for (nodes, t) in [(&[1, 2, 3, 4, 5, 6, 7, 8][..], 4), (&[1, 2, 3], 3)] {
        let refused = committee(nodes, t).into_hybrid().unwrap_err();
        assert_eq!(refused, LayerError::HybridSize { t, n: nodes.len() });
    }
    let world = World::new();
    for (purpose, exportable, rule) in [
        (Purpose::Derive, false, "wraps or decrypts"),
        (Purpose::Sign, false, "wraps or decrypts"),
        (Purpose::Wrap, true, "cannot be exported"),
    ] {
        let draft = world.draft(None, |create| {
            (create.suite, create.purpose) = (purpose.suite(), purpose);
            create.rights.exportable = exportable;
            create.committee = create.committee.clone().into_hybrid().unwrap();
        });
        let refused = VerifiedOrder::verify(&world.cluster, &sign(&draft, &[101, 102]));
        assert!(refused.unwrap_err().to_string().contains(rule), "{purpose}");
    }
}
