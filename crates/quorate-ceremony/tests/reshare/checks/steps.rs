//! Offers, ended attempts, complaints, and the order of a recovery.

use super::{SAME, scene::*};
use crate::{
    owner::{Dealer, Owner},
    reshare::lure::refresh,
    rig::*,
};
use quorate_ceremony::*;
use quorate_crypto::{
    complaint::{Complaint, Verdict},
    dealing::deal_owned_annexed,
    rsa::PrivateKey,
};
use quorate_recovery::Refusal;
use quorate_types::*;

#[test]
fn only_the_holder_of_a_share_offers_to_deal() {
    let mut world = World::new();
    let held = created(&mut world);
    let offers = |world: &mut World, lacks_share| {
        let request = first_attempt(&held, &refresh(world, &held, 4, None));
        let me =
            Me { cluster: &world.cluster, index: index(1), identity: &world.nodes[&index(1)].key };
        let repair = Repair { lacks_share, ..Repair::default() };
        let (findings, state) = (Findings { repair, ..Findings::default() }, world.state(1, 1025));
        let (request, rng) = (Request::Prepare(request), &mut world.rng);
        let step = perform_repairing(&me, &subject(1025), &state, &request, findings, START, rng);
        let reply = PrepareReply::from_bytes(&step.send.unwrap());
        let Ok(PrepareReply::Prepared(answer)) = reply else { panic!("{reply:?}") };
        answer.commitment.is_some()
    };
    assert!(offers(&mut world, false) && !offers(&mut world, true));
    assert!(!offers(&mut World::new(), false));
    // A new identity does not deal even if the old disk is still there, and nobody takes its offer.
    replace(&mut world, &[1]);
    assert!(!offers(&mut world, false));
    let parent = held.birth.verify_epoch(&world.cluster).unwrap();
    let offer = Some(parent.name().bundle.0);
    let plan = Plan::reshare(refresh(&world, &held, 4, None), 1025, parent).unwrap();
    let answer = PrepareAnswer::sign(&plan.id(), index(1), [0; 32], offer, &key(51));
    assert_eq!(prepare_list::verify_answer(&plan, &answer), Err(ListFault::Commitment(index(1))));
}

#[test]
fn birth_ends_other_attempts_but_not_their_answers() {
    let mut world = World::new();
    let held = made_up_key(&world);
    let [first, second] = [1, 2].map(|number| world.prepare(&held.order, number));
    let (image, dealing) = (world.disk(1).clone(), world.deal_one(1, 1, &first));
    let birth = record(&held.order, made_up(&held.order, None, 2), &OTHERS, &OTHERS);
    retire(&mut world, &held, &birth).unwrap();
    assert!(dealing.is_ok() && world.deal_one(1, 1, &first) == dealing);
    // The node keeps the ceremony key of the birth's number, but only to receive.
    *world.disk(1) = image;
    retire(&mut world, &held, &birth).unwrap();
    assert_eq!(world.deal_one(1, 2, &second), Err(Fault::Closed));

    *world.disk(1) = Default::default();
    retire(&mut world, &held, &birth).unwrap();
    let too_early = || Err(Fault::TooEarly { missing: "prepare" });
    let unprepared = [1, 2, 3].map(|number| world.deal_one(1, number, &first[1..]));
    assert_eq!(unprepared, [Err(Fault::Closed), too_early(), too_early()]);
}

#[test]
fn newer_order_ends_the_receiving_of_a_bundle() {
    let (mut world, held, lure) = super::prepared();
    let own = super::request(&lure, &[1, 2, 3, 4], &[1, 2, 3]);
    let bundle = super::dealt(&mut world, &held, &own);
    let other = super::request(&lure, &ALL, &[4, 5]);
    let mixed = ReceiveRequest {
        answers: other.answers,
        bundle: bundle.bundle[1..].to_vec(),
        ..bundle.clone()
    };
    assert!(matches!(world.receive_one(1, &mixed), Err(Fault::NumberUsed { .. })));
    let list = PrepareList::verify(&lure.plan, own.answers, own.dealers).unwrap();
    assert_eq!(Bundle::verify(&lure.plan, &list, &mixed.bundle).err(), Some(BundleFault::Dealers));

    let held = super::Key { order: lure.plan.order().clone(), ..held };
    let newer = held.order(&world, &SAME);
    for node in [1, 4] {
        world.ask(node, StepKind::Prepare, &first_attempt(&held, &newer).to_bytes()).unwrap();
    }
    // Node 1 has dealt and keeps its secrets. Node 4 has erased them.
    let superseded = ChainFault::Superseded { head: newer.hash() };
    assert_eq!(world.receive_one(1, &bundle), Err(Fault::Chain(superseded)));
    assert_eq!(world.receive_one(4, &bundle), Err(Fault::Closed));
}

/// Prepares an import, and returns the request to receive without its dealing.
fn importing(world: &mut World, owner: &Owner, order: &VerifiedOrder) -> (Dealer, ReceiveRequest) {
    let (subject, answers) = (subject(1), world.prepare(order, 1));
    let deal = DealRequest { subject, answers, dealers: vec![NodeIndex::OWNER] };
    let dealer = Dealer::of(owner, world, order, &deal.to_bytes());
    let DealRequest { subject, answers, .. } = deal;
    (dealer, ReceiveRequest { subject, answers, bundle: Vec::new(), parent: None })
}

fn verdict(plan: &Plan, request: &ReceiveRequest, complaint: &Complaint, signer: u16) -> Verdict {
    let list = PrepareList::verify(plan, request.answers.clone(), request.dealers()).unwrap();
    let (ctx, identity) = (list.ctx(), key(signer as u8));
    let hash = request.bundle[0].hash(ctx);
    let signed = SignedComplaint::sign(
        plan.fingerprint(),
        ctx,
        NodeIndex::OWNER,
        &hash,
        complaint,
        &identity,
    );
    bundle::judge(plan, request, index(signer), &signed).unwrap()
}

#[test]
fn complaint_belongs_to_one_receiver_and_one_dealing() {
    let mut world = World::new();
    let owner = Owner::of(&mut world, Suite::Tdh2Ristretto255);
    let order = owner.order(&world);
    let (dealer, mut request) = importing(&mut world, &owner, &order);
    let astray = dealer.astray(&mut world, 1);
    let [bad, good] = [&astray, dealer.list.receivers()].map(|receivers| {
        let dealing = dealer.deal(&mut world, &owner.secret, 3, receivers);
        vec![dealer.sign(&world, dealing)]
    });
    request.bundle = bad;
    let Ok(ReceiveAnswer::Complaint(signed)) = world.receive_one(1, &request) else { panic!() };
    let (plan, complaint) =
        (world.plan(&order, 1), Complaint::from_bytes(&signed.complaint).unwrap());
    let verdicts = [1, 2].map(|signer| verdict(&plan, &request, &complaint, signer));
    assert_eq!(verdicts, [Verdict::DealerLied, Verdict::ReceiverLied]);
    request.bundle = good;
    assert!(matches!(world.receive_one(1, &request), Err(Fault::NumberUsed { .. })));
}

#[test]
fn complaint_about_valid_pieces_convicts_its_author() {
    let (mut world, rsa) = (World::new(), PrivateKey::generate(2048).unwrap());
    let owner = Owner { key: key(77), secret: rsa.carrier_secret(), suite: Suite::FrostEd25519 };
    let draft = owner.draft(&world, |ImportKey { create, .. }| {
        create.committee = create.committee.clone().with_layer(Some(rsa.public().into())).unwrap();
    });
    let order = verified(&world, &draft);
    let (plan, (dealer, mut request)) =
        (world.plan(&order, 1), importing(&mut world, &owner, &order));
    let annex = rsa.deal_with_coins(plan.committee().layout().unwrap(), b"").annex(0..5);
    let params = dealer.params(3, dealer.list.receivers());
    let dealing = deal_owned_annexed(&params, &owner.secret, Some(&annex)).unwrap();
    request.bundle = vec![dealer.sign(&world, dealing.to_bytes())];
    let dealing = bundle::verify_dealing(&plan, &dealer.list, &request.bundle[0]).unwrap();
    let secret = world.state(1, 1).secrets.ceremony_key.unwrap();
    let complaint = dealing.complain_annexed(index(1), &secret, |_| false, &mut world.rng).unwrap();
    assert_eq!(verdict(&plan, &request, &complaint, 1), Verdict::ReceiverLied);
}

#[test]
fn recovery_opens_nothing_without_its_own_move() {
    let mut world = World::new();
    let held = made_up_key(&world);
    // The nonce marks the move of a recovery.
    let as_move = |world: &World, order: &VerifiedOrder| {
        let mut draft = order.order().clone();
        draft.nonce[..4].copy_from_slice(b"QRCV");
        verified(world, &draft)
    };
    let refusal = |world: &World, order: &VerifiedOrder, node: u16, state: &VersionState| {
        let me = Me {
            cluster: &world.cluster,
            index: index(node),
            identity: &world.nodes[&index(node)].key,
        };
        let moved = Move { order, birth: &held.birth };
        recover(&me, &subject(1025), state, moved, |_| Err(Refusal::Malformed), START).send.err()
    };
    let (plain, blank) = (held.order(&world, &SAME), &VersionState::default());
    let first = as_move(&world, &plain);
    assert_eq!(refusal(&world, &first, 1, blank), None);
    assert_eq!(refusal(&world, &plain, 1, blank), Some(Fault::WrongAction));
    let other = as_move(&world, &moving(&world, &held, |r| r.name = "other".parse().unwrap()));
    assert_eq!(refusal(&world, &other, 1, blank), Some(Fault::Subject));
    let frozen = Some(Frozen { what: Forgery::Active, evidence: Vec::new() });
    let frozen = VersionState { frozen, ..VersionState::default() };
    assert_eq!(refusal(&world, &first, 1, &frozen), Some(Fault::Frozen));

    replace(&mut world, &[1]);
    assert_eq!(refusal(&world, &first, 1, blank), Some(Fault::NotMember));
    let second = as_move(&world, &refresh(&world, &held, 4, None));
    assert_eq!(refusal(&world, &second, 2, blank), None);
    // Under a later roster, only a node that the move's own roster has brought goes on.
    replace(&mut world, &[]);
    assert_eq!(refusal(&world, &second, 1, blank), None);
    assert_eq!(refusal(&world, &second, 2, blank), Some(Fault::Roster { here: 3, order: 2 }));
}
