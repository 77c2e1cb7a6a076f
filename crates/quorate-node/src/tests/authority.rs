//! Former operators and retired nodes' keys, a coordinator that withholds policy, and consents.

use crate::{
    authority::{admission, answers},
    ceremonies,
    clock::Clock,
    deletion::inquiry,
    keys,
    lifecycle::states,
    orders::{self, rosters},
    records::{self, values},
    requests::Reply,
    tests::fixture::{KEY, START, World, key, public},
};
use quorate_ceremony::{
    Conductor, Descent, Pace, StepKind,
    fault::AWAITS_POLICY,
    message::{ReceiveRequest, RetireRequest},
};
use quorate_fixtures::signed_roster;
use quorate_rpc::{
    FaultKind,
    v1::{PutSealRequest, VouchRequest, step_result::Outcome},
};
use quorate_types::{
    authority::{
        About, Acknowledgement, Effect, Holds, Lineage, Query, Seal, lineage::prefix,
        policy::dealing_nonce, query::Committees,
    },
    *,
};
use std::sync::Arc;

/// Gives all nodes the next roster, which has these entries in its seal.
pub(super) fn change_roster(
    world: &mut World,
    sealed: Option<&[Hash]>,
    change: impl FnOnce(&mut Roster),
) {
    let mut roster = Roster {
        version: 2,
        previous: world.cluster.roster_hash(),
        ..world.cluster.roster().clone()
    };
    change(&mut roster);
    let seal = sealed.map(|entries| Seal::new(&entries.iter().copied().collect()).unwrap());
    roster.nonce = seal.as_ref().map_or(roster.nonce, Seal::nonce);
    let signed = signed_roster(&roster, world.cluster.fingerprint(), &[101, 102]);
    world.cluster = world.cluster.extended(std::slice::from_ref(&signed)).unwrap().unwrap();
    for node in &world.nodes {
        rosters::put(&node.core.orders, &[signed.to_bytes()]).unwrap();
        let Some(seal) = &seal else { continue };
        assert_eq!(node.core.state(), "quarantined", "the roster came without its seal");
        for part in 0..seal.parts() {
            let (nonce, content) = (seal.nonce().to_vec(), seal.part(part).unwrap());
            rosters::put_seal(&node.core.orders, &PutSealRequest { nonce, part, content }).unwrap();
        }
    }
}

fn listed(world: &World) -> Vec<Hash> {
    let orders = records::order_hashes(&*world.nodes[0].store, 0).map(|listed| listed.unwrap().1);
    orders.chain([world.record().certificate.hash()]).collect()
}

/// The record of a move to nodes 1 and 2 that no ceremony has made.
fn forged_move(world: &World) -> KeyRecord {
    let birth = world.record();
    let mut order = Order::from_bytes(&world.refresh_order(birth, &birth.order).0.body).unwrap();
    let Action::Reshare(to) = &mut order.action else { panic!("it moves shares") };
    to.committee = Committee::new(to.committee.members()[..2].to_vec(), 2).unwrap();
    to.q = 2;
    let epoch = EpochName { number: to.first_number, ..birth.certificate.public.epoch };
    let committee = to.committee.clone();
    let order = VerifiedOrder::verify(&world.cluster, &world.signed(order, &[101, 102])).unwrap();
    let parent = Some(birth.certificate.public.epoch);
    let public = EpochPublic {
        epoch,
        parent,
        order: order.hash(),
        committee,
        ..birth.certificate.public.clone()
    };
    let signers = [1, 2].map(|n| (NodeIndex::new(n.into()).unwrap(), key(n)));
    let receipts = signers.iter().map(|(node, key)| public.sign_receipt(*node, key)).collect();
    let actives = signers.iter().map(|(node, key)| public.sign_active(*node, key)).collect();
    KeyRecord {
        order: order.signed().clone(),
        certificate: Certificate { public, receipts },
        actives,
    }
}

#[test]
fn former_signers_make_no_node_erase() {
    let retire_nodes: fn(&mut Roster) = |roster| {
        (roster.nodes[0].identity, roster.nodes[1].identity) = (public(11), public(12));
    };
    let remove_operators: fn(&mut Roster) = |roster| {
        (roster.operators[0].key, roster.operators[1].key) = (public(111), public(112));
    };
    for (change, is_sealed) in
        [retire_nodes, remove_operators].into_iter().flat_map(|c| [(c, false), (c, true)])
    {
        let mut world = World::with_key();
        let record = forged_move(&world);
        assert!(record.verify_epoch(&world.cluster).is_ok());
        let entries = listed(&world);
        if is_sealed {
            // Nodes that the roster removes are not asked.
            world.nodes.drain(..2);
        }
        change_roster(&mut world, is_sealed.then_some(&entries), change);
        let core = &world.nodes.last().unwrap().core;
        let request = RetireRequest { record, birth: None }.to_bytes();
        let result = ceremonies::run(core, StepKind::Retire, &[request]).unwrap().remove(0);
        assert!(matches!(result.outcome, Some(Outcome::Fault(_))), "sealed: {is_sealed}");
        let key = keys::load_key(&core.local, &KEY.parse().unwrap(), KeyVersion::FIRST).unwrap();
        assert_eq!(key.unwrap().share().unwrap().public.epoch.number, 1);
    }
}

#[test]
fn void_shares_serve_no_new_order() {
    for purpose in [Purpose::Derive, Purpose::Decrypt] {
        let mut world = World::with_key();
        let again = world.create_to(purpose, 2, KEY, 1, Hash::default());
        change_roster(&mut world, Some(&[]), |roster| {
            (roster.operators[0].key, roster.operators[1].key) = (public(111), public(112));
        });
        let mut again = Order::from_bytes(&again.0.body).unwrap();
        (again.roster_version, again.roster_hash) = (2, world.cluster.roster_hash());
        let (core, name) = (&world.nodes[0].core, KEY.parse().unwrap());
        orders::submit(&core.orders, &world.signed(again, &[111, 112]).to_bytes()).unwrap();
        let standing = records::epochs(&*world.nodes[0].store, &name, KeyVersion::FIRST).unwrap();
        assert_eq!(standing.serves().count(), 1, "a later seal may adopt the share");
        let key = keys::load_key(&core.local, &name, KeyVersion::FIRST).unwrap().unwrap();
        assert_eq!((key.create().purpose, key.shares().len()), (purpose, 0));
    }
}

#[test]
fn receiver_waits_for_its_dealers_revocations() {
    let mut world = World::with_key();
    let birth = world.record().clone();
    let revoke = world.order(Action::RevokeClient { client: public(50) }, Hash::default());
    let revoke = world.signed(revoke, &[101, 102]).to_bytes();
    let mut order = Order::from_bytes(&world.refresh_order(&birth, &birth.order).0.body).unwrap();
    for node in &world.nodes[..2] {
        orders::submit(&node.core.orders, &revoke).unwrap();
    }
    let entries = listed(&world);
    change_roster(&mut world, Some(&entries), |_| {});
    (order.roster_version, order.roster_hash) = (2, world.cluster.roster_hash());
    let Action::Reshare(to) = &mut order.action else { panic!("it moves shares") };
    to.committee = Committee::new(to.committee.members().to_vec(), 3).unwrap();
    let order = VerifiedOrder::verify(&world.cluster, &world.signed(order, &[101, 102])).unwrap();
    let descent = Descent { birth, newest: None };
    let cluster = Arc::new(world.cluster.clone());
    let mut conductor =
        Conductor::reshare(cluster, order, vec![], descent, Pace::default()).unwrap();
    let request = 'dealt: loop {
        for send in conductor.poll(Millis(START)) {
            if send.ticket.step == StepKind::Receive {
                break 'dealt send.request.to_vec();
            }
            let core = &world.nodes[usize::from(send.ticket.node.get()) - 1].core;
            let result = ceremonies::run(core, send.ticket.step, &[send.request.to_vec()]).unwrap();
            let Some(Outcome::Done(answer)) = &result[0].outcome else { panic!("{result:?}") };
            conductor.on_answer(&send.ticket, Ok(answer), Millis(START));
        }
    };
    let receiver = &world.nodes[2].core;
    let receive = || ceremonies::run(receiver, StepKind::Receive, std::slice::from_ref(&request));
    let waits = || matches!(receive().unwrap().remove(0).outcome, Some(Outcome::Fault(f)) if f.code == u32::from(AWAITS_POLICY));
    let dealings = ReceiveRequest::from_bytes(&request).unwrap().bundle;
    let hand_over = || {
        dealings.iter().try_for_each(|dealing| {
            let about = About::Policy(KEY.parse().unwrap());
            let query = Query { nonce: dealing_nonce(dealing), about }.to_bytes();
            let dealer = &world.nodes[usize::from(dealing.dealer.get()) - 1].core;
            let answers = answers::answer(&dealer.authority, &query).unwrap().answers;
            admission::vouch(&receiver.authority, &VouchRequest { query, answers })
        })
    };
    assert!(waits());
    assert_eq!(hand_over().unwrap_err().kind, FaultKind::FailedPrecondition);
    assert!(waits());
    orders::submit(&receiver.orders, &revoke).unwrap();
    assert!(waits(), "it must also be shown that nothing else is missing");
    hand_over().unwrap();
    assert!(matches!(receive().unwrap()[0].outcome, Some(Outcome::Done(_))));
    assert!(matches!(world.bring(2, &world.ask()), Ok(Reply::Refused(..))));
}

#[test]
fn withdrawal_outlives_the_void_order_that_replaced_it() {
    let mut world = World::with_key();
    let name: KeyName = KEY.parse().unwrap();
    let order = |world: &World, revision, disabled, before, merges: &[Hash]| {
        let withdraws = disabled == Disabled::All;
        let effect = Effect { gives: !withdraws, withdraws, cancels: false };
        let nonce =
            Lineage { effect, merges: merges.iter().map(prefix).collect() }.to_nonce([1; 6]);
        let state = SetKeyState { revision, disabled, ..SetKeyState::initial(name.clone()) };
        let order = Order { nonce, ..world.order(Action::SetKeyState(state), before) };
        let signed = world.signed(order, &[101, 102]).to_bytes();
        orders::submit(&world.nodes[0].core.orders, &signed).unwrap().1
    };
    let is_disabled = |world: &World| {
        let initial = Action::SetKeyState(SetKeyState::initial(name.clone()));
        let value = values::read(&*world.nodes[0].store, &Revised::KeyState(name.clone())).unwrap();
        matches!(value.allowed(&initial), Action::SetKeyState(s) if s.disabled == Disabled::All)
    };
    let enabled = || Disabled::Versions(Vec::new());
    let disable = order(&world, 1, Disabled::All, Hash::default(), &[]);
    let beside = order(&world, 2, enabled(), Hash::default(), &[]);
    assert!(is_disabled(&world));
    let entries = listed(&world);
    order(&world, 3, enabled(), beside, &[disable]);
    assert!(!is_disabled(&world));
    change_roster(&mut world, Some(&entries), |roster| {
        (roster.operators[0].key, roster.operators[1].key) = (public(111), public(112));
    });
    assert!(is_disabled(&world));
}

/// Orders a state as today's commands do, at these nodes.
fn order_state(
    world: &World,
    nodes: &[usize],
    revision: u64,
    before: Hash,
    wait: Option<u64>,
) -> Hash {
    let now = world.clock.now().wall;
    let deletion = wait.map(|days| now.plus(days * Millis::DAY));
    let state = SetKeyState { revision, deletion, ..SetKeyState::initial(KEY.parse().unwrap()) };
    let deletes = deletion.is_some();
    let effect = Effect { gives: deletes, withdraws: deletes, cancels: !deletes };
    let nonce = Lineage { effect, merges: vec![] }.to_nonce([1; 6]);
    let order = world.order(Action::SetKeyState(state), before);
    let order = Order { nonce, issued_at: now, expires_at: now.plus(Millis::DAY), ..order };
    let signed = world.signed(order, &[101, 102]).to_bytes();
    let submit = |i: &usize| orders::submit(&world.nodes[*i].core.orders, &signed).unwrap().1;
    nodes.iter().map(submit).collect::<Vec<_>>()[0]
}

/// Lets node 1 ask node 2 about its deletions for some days. Returns whether it has destroyed the key.
fn destroys_within(world: &World, days: u64) -> bool {
    let core = &world.nodes[0].core;
    for _ in 0..days {
        crate::deletion::destroy::sweep(&core.deletion).unwrap();
        if let Some(asked) = core.deletion.inquiries.question(&core.local) {
            let (report, _) = inquiry::report(&world.nodes[1].core.quarantine, &asked).unwrap();
            inquiry::accept_reports(&core.deletion, &[report]).unwrap();
        }
        world.clock.pass(11_000);
        crate::deletion::destroy::sweep(&core.deletion).unwrap();
        world.clock.pass(Millis::DAY);
    }
    states::tombstone(&*core.local.store, &KEY.parse().unwrap()).unwrap().is_some()
}

#[test]
fn too_few_consents_need_a_second_order() {
    let world = World::with_key();
    let first = order_state(&world, &[0, 1], 1, Hash::default(), Some(7));
    assert!(!destroys_within(&world, 60));
    order_state(&world, &[0, 1], 2, first, Some(7));
    assert!(destroys_within(&world, 20));
}

#[test]
fn member_signs_consent_or_cancellation() {
    let world = World::with_key();
    let deletion = order_state(&world, &[0, 1, 2], 1, Hash::default(), Some(7));
    assert!(!destroys_within(&world, 9));
    // The consent counts also if the cancellation does not follow that deletion directly.
    let postponed = order_state(&world, &[1, 2], 2, deletion, Some(30));
    let cancellation = order_state(&world, &[1, 2], 3, postponed, None);
    let about = About::Orders(vec![cancellation], Committees::None);
    let query = Query { nonce: [1; 32], about }.to_bytes();
    let holds = [1, 2].map(|i| {
        let answer =
            answers::answer(&world.nodes[i].core.authority, &query).unwrap().answers.remove(0);
        Attested::<Acknowledgement>::from_bytes(&answer).unwrap().body.holds[0]
    });
    assert_eq!(holds, [Holds::No, Holds::Whole], "only node 2 has consented");
    assert!(matches!(world.bring(1, &world.ask()), Ok(Reply::Sealed(..))), "it still obeys");
}
