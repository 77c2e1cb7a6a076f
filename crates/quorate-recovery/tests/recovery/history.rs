//! What a plan believes of the past, and what it carries over.

use crate::{nodes::*, world::*};
use quorate_recovery::*;
use quorate_types::{authority::belief::Belief, *};

fn add_client(world: &mut World, predecessor: Hash, client: u8) -> Hash {
    let (name, client) = (format!("client-{client}").parse().unwrap(), key(client).public());
    world.order(predecessor, Action::AddClient { name, client }).hash()
}

fn set_state(world: &mut World, key: &str, change: impl FnOnce(&mut SetKeyState)) {
    let mut state = SetKeyState { revision: 1, ..SetKeyState::initial(name(key)) };
    change(&mut state);
    let order = world.order(Hash::default(), Action::SetKeyState(state));
    world.acknowledge(ALL, order.hash(), authority::Holds::Whole);
}

fn carried(ordered: &Ordered) -> Vec<Hash> {
    let verify = |signed| VerifiedOrder::verify(ordered.recovery.cluster(), signed).unwrap();
    ordered.recovery.carried().iter().map(|signed| verify(signed).hash()).collect()
}

fn predecessor(ordered: &Ordered) -> Hash {
    ordered.recovery.moves()[0].order().predecessor
}

/// Returns a world whose operators were replaced after they had created `payroll`, and the world of the
/// former operators.
fn handed_over() -> (World, World, Epoch) {
    let mut world = World::new();
    let (payroll, former) = (world.create_held("payroll"), world.clone());
    // With the third entry, a plan's own seal cannot stand in for this one.
    let entries = [payroll.record.certificate.hash(), payroll.public().order, Hash([1; 32])];
    world.reseal(&entries, |roster| roster.operators = operators(104));
    (world, former, payroll)
}

#[test]
fn former_operators_add_no_order_and_no_key() {
    let (mut world, mut former, payroll) = handed_over();
    add_client(&mut former, Hash::default(), 50);
    set_state(&mut former, "payroll", |state| state.deletion = Some(NOW));
    let planted = former.create_held("planted");
    world.files.append(former.files);
    let ordered = world.recover();
    let plan = ordered.recovery.plan();
    assert_eq!(*plan.fates(), [(payroll.id(), Fate::Saved)].into());
    assert_eq!(carried(&ordered), [payroll.public().order]);
    let doubts = plan.survey().doubts();
    assert_eq!((doubts.unbelieved_orders, &doubts.unbelieved_keys), (3, &[name("planted")].into()));

    let mut choices = choices();
    choices.adopted = vec![name("planted")];
    let ordered = world.recover_with(choices);
    let keys = [&payroll, &planted];
    Nodes::new(&ordered).recover(&ordered.disks(&[1, 2, 3], &keys), 0, &keys);
}

#[test]
fn a_lost_seal_voids_no_key() {
    let (mut world, _, payroll) = handed_over();
    assert!(!world.survey().doubts().lacks_seal);
    world.files.remove::<SealPart>();
    assert_eq!(world.plan(choices()).unwrap_err(), PlanError::LostSeal(2));
    let mut choices = choices();
    choices.accept_lost_seal = true;
    let ordered = world.recover_with(choices);
    assert!(ordered.recovery.plan().survey().doubts().lacks_seal);
    Nodes::new(&ordered).recover(&ordered.disks(&[1, 2, 3], &[&payroll]), 0, &[&payroll]);
}

#[test]
fn a_version_with_two_public_keys_is_unused() {
    let mut world = World::new();
    let (payroll, _) = (world.create_held("payroll"), world.create_held("payroll"));
    assert_eq!(world.survey().doubts().ambiguous, [payroll.id()].into());
    assert_eq!(world.plan(choices()).unwrap_err(), PlanError::Nothing);
}

#[test]
fn a_deleted_key_returns_only_if_revived() {
    let mut world = World::new();
    let (deleted, waiting) = (world.create_held("deleted"), world.create_held("waiting"));
    set_state(&mut world, "deleted", |state| state.deletion = Some(NOW));
    set_state(&mut world, "waiting", |state| state.deletion = Some(NOW.plus(1)));
    let ordered = world.recover();
    assert_eq!(ordered.recovery.plan().fates()[&deleted.id()], Fate::Deleted(NOW));
    assert!(ordered.consent.versions().eq([&waiting.id()]));

    let mut choices = choices();
    choices.revived = vec![name("deleted")];
    let ordered = world.recover_with(choices);
    assert_eq!((ordered.consent.order().revived, ordered.consent.versions().len()), (1, 2));
    assert!(ordered.recovery.holds().iter().all(|o| o.key_state().unwrap().deletion.is_none()));
}

#[test]
fn keys_return_disabled_above_every_pinned_number() {
    let mut world = World::new();
    world.create_held("payroll");
    set_state(&mut world, "payroll", |state| state.description = "monthly".into());
    let revoked = world.order(Hash::default(), Action::RevokeClient { client: key(50).public() });
    let ordered = world.recover();
    let ([hold], [moved]) = (ordered.recovery.holds(), ordered.recovery.moves()) else { panic!() };
    let state = hold.key_state().unwrap();
    assert_eq!((&state.disabled, state.revision), (&Disabled::All, 2_000_000));
    assert_eq!(state.description, "monthly");
    assert_eq!(moved.reshare().unwrap().first_number, 2_000_000_000);
    assert!(is_move(moved.order()) && !is_move(hold.order()));
    assert!(carried(&ordered).contains(&revoked.hash()));
    assert_eq!(ordered.consent.order().state_at, revoked.order().issued_at);
}

#[test]
fn a_plan_cannot_lose_a_disabled_version() {
    let mut world = World::new();
    world.create_held("payroll");
    let disabled = Disabled::Versions(vec![KeyVersion::FIRST]);
    set_state(&mut world, "payroll", |state| state.disabled = disabled);
    add_client(&mut world, Hash::default(), 50);
    let (_, mut file) = world.plan(choices()).unwrap();
    Plan::read(&world.cluster, &file).unwrap();

    let orders: Vec<SignedOrder> = file.all().collect();
    file.remove::<SignedOrder>();
    let verified = orders.iter().map(|order| VerifiedOrder::verify(&world.cluster, order).unwrap());
    verified.filter(|order| order.key_state().is_none()).for_each(|order| file.add(order.signed()));
    assert_eq!(Plan::read(&world.cluster, &file).unwrap_err(), PlanError::Differs);
}

#[test]
fn a_lost_version_stays_out_of_the_seal() {
    let mut world = World::new();
    let first = world.create_held("payroll");
    let second = world.create_as(first.public().order, world.terms("payroll", SUITE, 2));
    world.list(&[1, 2], &[&second]);
    let ordered = world.recover();
    let plan = ordered.recovery.plan();
    assert_eq!((plan.fates()[&second.id()], ordered.consent.order().lost), (Fate::Lost, 1));
    let belief = Belief::new(ordered.recovery.cluster(), plan.seal());
    let is_believed = |epoch: &Epoch| belief.birth(&epoch.record.verify(&world.cluster).unwrap());
    assert!(is_believed(&first) && !is_believed(&second));
    // Its number is not given out again.
    assert_eq!(ordered.recovery.moves()[0].reshare().unwrap().newest, second.id().1);
}

#[test]
fn an_alias_goes_to_its_newest_claim() {
    let mut world = World::new();
    for (key, aliases) in [("b", vec!["own", "pay"]), ("a", vec!["c", "pay"]), ("c", vec![])] {
        world.create_held(key);
        set_state(&mut world, key, |state| state.aliases = aliases.into_iter().map(name).collect());
    }
    let ordered = world.recover();
    let holds = ordered.recovery.holds().iter();
    let aliases: Vec<_> = holds.map(|hold| hold.key_state().unwrap().aliases.clone()).collect();
    assert_eq!(aliases, [vec![name("pay")], vec![name("own")], vec![]]);
}

#[test]
fn a_chain_is_carried_up_to_its_gap() {
    let mut world = World::new();
    let first = world.create_held("payroll");
    let missing = world.refresh(&first);
    let third = world.refresh(&missing);
    world.files.add(&third.record);
    let ordered = world.recover();
    assert_eq!(carried(&ordered), [first.public().order]);
    assert_eq!(predecessor(&ordered), first.public().order);

    world.files.add(&missing.record.order);
    let ordered = world.recover();
    assert_eq!(carried(&ordered), [&first, &missing, &third].map(|epoch| epoch.public().order));
    assert_eq!(predecessor(&ordered), third.public().order);
}

#[test]
fn a_version_behind_a_gap_comes_back() {
    let mut world = World::new();
    let first = world.create_held("payroll");
    let missing = world.refresh(&first);
    let terms = CreateKey { first_number: 4097, ..world.terms("payroll", SUITE, 2) };
    let second = world.create_as(missing.public().order, terms);
    world.list(&[1, 2, 3], &[&second]);
    let ordered = world.recover();
    assert_eq!((carried(&ordered), predecessor(&ordered)), (vec![], Hash::default()));
    let moves = ordered.recovery.moves();
    assert_eq!(moves[1].order().predecessor, moves[0].hash());
    let keys = [&first, &second];
    Nodes::new(&ordered).recover(&ordered.disks(&[1, 2, 3], &keys), 0, &keys);
}

#[test]
fn a_fork_is_carried_as_operators_resolved_it() {
    let mut world = World::new();
    let birth = world.create_held("payroll");
    let created = birth.public().order;
    let (kept, dropped) = (world.refresh(&birth), world.refresh(&birth));
    let later = world.refresh(&dropped);
    [&kept, &dropped, &later].iter().for_each(|epoch| world.files.add(&epoch.record.order));
    let [kept, dropped, later] = [kept, dropped, later].map(|epoch| epoch.public().order);
    let [stays, falls] = [50, 51].map(|client| add_client(&mut world, Hash::default(), client));
    let follower = add_client(&mut world, falls, 52);
    assert_eq!(carried(&world.recover()), [falls, follower, created, dropped, later]);

    let forks = [(ChainId::Policy, stays, falls), (ChainId::Key(name("payroll")), kept, dropped)];
    for (chain, stays, falls) in forks {
        world.order(stays, Action::ResolveFork(ResolveFork { chain, stays, falls }));
    }
    let ordered = world.recover();
    assert_eq!((carried(&ordered), predecessor(&ordered)), (vec![stays, created, kept], kept));
}

#[test]
fn versions_that_were_due_keep_their_numbers() {
    // The number of versions, the end of the schedule, or the time of the plan limits them.
    let (soon, late) = (START.plus(3_600_000), NOW.plus(Millis::DAY));
    for (from, until, newest) in
        [(START, NOW, 4), (START, soon, 3), (NOW, late, 2), (late, late, 1)]
    {
        let mut world = World::new();
        let first = world.create_held("payroll");
        let create = world.terms("payroll", SUITE, 2);
        let rotate = RotateKey { create, from, every: 3600, times: 3, until };
        world.order(Hash::default(), Action::RotateKey(rotate));
        let ordered = world.recover();
        assert_eq!(ordered.recovery.moves()[0].reshare().unwrap().newest.get(), newest);
        Nodes::new(&ordered).recover(&ordered.disks(&[1, 2, 3], &[&first]), 0, &[&first]);
    }
}

#[test]
fn a_schedule_precedes_the_orders_that_need_it() {
    let mut world = World::new();
    let first = world.create_held("payroll");
    let create = world.terms("payroll", SUITE, 2);
    let rotate = RotateKey { create, from: START, every: 3600, times: 3, until: NOW };
    let schedule = world.order(Hash::default(), Action::RotateKey(rotate));
    let second = Epoch::birth(&schedule, 2);
    world.files.add(&second.record);
    world.list(&[1, 2, 3], &[&second]);
    let fifth = world.create_as(first.public().order, world.terms("payroll", SUITE, 5));
    let ordered = world.recover();
    assert_eq!(carried(&ordered), [first.public().order, schedule.hash(), fifth.public().order]);
    let keys = [&first, &second];
    Nodes::new(&ordered).recover(&ordered.disks(&[1, 2, 3], &keys), 0, &keys);
}

#[test]
fn a_deleted_version_returns_only_if_revived() {
    let mut world = World::new();
    let first = world.create_held("payroll");
    let terms = world.terms("payroll", first.public().suite, 2);
    let second = world.create_as(first.public().order, terms);
    world.list(&[1, 2, 3], &[&first, &second]);
    let deletions = [(KeyVersion::FIRST, NOW)].into();
    set_state(&mut world, "payroll", |state| state.set_version_deletions(&deletions, NOW).unwrap());
    let ordered = world.recover();
    assert_eq!(ordered.recovery.plan().fates()[&first.id()], Fate::Deleted(NOW));
    assert!(ordered.consent.versions().eq([&second.id()]));

    let mut choices = choices();
    choices.revived = vec![name("payroll")];
    let ordered = world.recover_with(choices);
    assert_eq!(ordered.consent.versions().len(), 2);
    assert_eq!(ordered.recovery.holds()[0].key_state().unwrap().version_deletions(), deletions);
}
