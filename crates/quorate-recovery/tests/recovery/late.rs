//! Keys that one recovery loses and a later one finds.

use crate::world::*;
use quorate_recovery::*;
use quorate_types::{authority::Holds, *};

/// Enters a recovery's roster and orders. The shares stay on the disks that have them.
fn carry_out(world: &mut World, choices: Choices) {
    let recovery = world.recover_with(choices).recovery;
    world.cluster = recovery.cluster().clone();
    world.files.add(&RosterChain(world.cluster.chain().to_vec()));
    world.files.add_seal(recovery.plan().seal());
    recovery.own_orders().for_each(|order| world.files.add(order.signed()));
}

/// Returns a world that was recovered without `payroll`, and that key's two versions.
fn bereft() -> (World, [Epoch; 2]) {
    let mut world = World::new();
    world.create_held("other");
    let first = world.create("payroll");
    let second = world.create_as(first.public().order, world.terms("payroll", SUITE, 2));
    carry_out(&mut world, choices());
    (world, [first, second])
}

fn adopting(chosen: &[&Epoch]) -> Choices {
    let id = |epoch: &&Epoch| {
        u64::from_be_bytes(*epoch.record.certificate.hash().0.first_chunk().unwrap())
    };
    let mut choices = choices();
    (choices.adopted, choices.chosen) = (vec![name("payroll")], chosen.iter().map(id).collect());
    choices
}

/// Checks that a plan has these versions of `payroll`, and continues the chain of no other key.
#[track_caller]
fn assert_keeps(world: &World, choices: Choices, kept: &[&Epoch]) {
    let recovery = world.recover_with(choices).recovery;
    let moves = recovery.moves().iter().filter_map(VerifiedOrder::reshare);
    let keys = moves.filter(|to| to.name == name("payroll")).map(|to| &to.public_key);
    assert!(keys.eq(kept.iter().map(|epoch| epoch.public().public_key())));
    let mut creations =
        recovery.plan().survey().orders_of(&name("payroll")).filter(|o| o.create_key().is_some());
    assert!(creations.all(|order| kept.iter().any(|epoch| epoch.public().order == order.hash())));
}

#[test]
fn a_lost_name_stays_reserved_until_saved() {
    let (mut world, [first, _]) = bereft();
    let reserved = |world: &World, choices| -> Vec<Hash> {
        world.plan(choices).unwrap().0.seal().entries().copied().filter(is_lost_name).collect()
    };
    // Only the seal still knows the key.
    let mut forgetful = World { files: Remains::default(), ..world.clone() };
    forgetful.files.add_seal(&world.files.seal(&world.cluster));
    let newer = forgetful.create("newer");
    (1..=3).for_each(|node| forgetful.list_shares(&key(10 + node), &[newer.share(node)]));
    assert_eq!(reserved(&forgetful, choices()), [lost_name(&name("payroll"))]);

    world.list(&[1, 2, 3], &[&first]);
    assert_eq!(reserved(&world, adopting(&[])), []);
}

#[test]
fn a_lost_key_reserves_its_aliases() {
    let mut world = World::new();
    world.create_held("other");
    let lost = world.create("payroll");
    for (key, alias) in [("payroll", "wages"), ("other", "misc")] {
        let aliases = vec![name(alias)];
        let state = SetKeyState { revision: 1, aliases, ..SetKeyState::initial(name(key)) };
        let order = world.order(Hash::default(), Action::SetKeyState(state)).hash();
        world.acknowledge(ALL, order, Holds::Whole);
    }
    let reserved = |world: &World, choices| {
        let plan = world.plan(choices).unwrap().0;
        ["payroll", "wages", "other", "misc"].map(|n| plan.seal().contains(&lost_name(&name(n))))
    };
    assert_eq!(reserved(&world, choices()), [true, true, false, false]);
    carry_out(&mut world, choices());
    world.list(&[1, 2, 3], &[&lost]);
    assert_eq!(reserved(&world, adopting(&[])), [false; 4]);
}

#[test]
fn operators_choose_between_two_keys_of_one_name() {
    let (mut world, [first, second]) = bereft();
    let newer = world.create("payroll");
    (1..=3).for_each(|node| world.list_shares(&key(10 + node), &[newer.share(node)]));
    let disabled = SetKeyState {
        revision: 1,
        disabled: Disabled::All,
        ..SetKeyState::initial(name("payroll"))
    };
    world.order(Hash::default(), Action::SetKeyState(disabled));
    let too_early = world.plan(adopting(&[&first])).unwrap_err().to_string();
    assert!(too_early.contains("no rival that this plan can save"), "{too_early}");

    world.list(&[1, 2, 3], &[&first, &second]);
    assert_keeps(&world, choices(), &[&newer]);
    assert_eq!(world.plan(adopting(&[])).unwrap_err(), PlanError::Clash(name("payroll")));
    assert!(world.plan(adopting(&[&first, &newer])).is_err());
    assert_keeps(&world, adopting(&[&newer]), &[&newer]);
    assert_keeps(&world, adopting(&[&first]), &[&first, &second]);
    let is_disabled = |kept| {
        world.plan(adopting(&[kept])).unwrap().0.survey().state(&name("payroll")).disabled.any()
    };
    assert!(is_disabled(&newer) && !is_disabled(&first));

    carry_out(&mut world, adopting(&[&first]));
    assert_keeps(&world, choices(), &[&first, &second]);
    let is_foreign = [1, 2, 3].map(|roster| world.survey().was_namesake(&name("payroll"), roster));
    assert_eq!(is_foreign, [false, true, false]);
}

#[test]
fn a_reused_number_costs_no_other_version() {
    let mut world = World::new();
    let first = world.create_held("payroll");
    let mut unknown = world.clone();
    let lost = unknown.create_as(first.public().order, world.terms("payroll", SUITE, 2));
    unknown.list(&[1, 2, 3], &[&lost]);
    carry_out(&mut world, choices());
    let newer = world.create_as(first.public().order, world.terms("payroll", SUITE, 2));
    (1..=3).for_each(|node| world.list_shares(&key(10 + node), &[newer.share(node)]));
    world.files.append(unknown.files);
    assert_keeps(&world, choices(), &[&first, &newer]);
    assert_keeps(&world, adopting(&[&lost]), &[&first, &lost]);
}

#[test]
fn a_returning_key_keeps_terms_and_withdrawals() {
    let mut world = World::new();
    let (other, birth) = (world.create_held("other"), world.create("payroll"));
    let drained = world.reshare(&birth, committee(&[1, 2, 3, 4], 3));
    world.files.add(&drained.record);
    let nobody = SetAccess { name: name("payroll"), revision: 1, grants: Vec::new() };
    let withdrawal = world.order(Hash::default(), Action::SetAccess(nobody)).hash();
    world.acknowledge(ALL, withdrawal, Holds::Whole);
    carry_out(&mut world, choices());
    world.reseal(&[other.record.certificate.hash()], |roster| roster.operators = operators(104));
    world.list(&[1, 2, 3], &[&drained]);
    let recovery = world.recover_with(adopting(&[])).recovery;
    assert_eq!(recovery.moves()[1].reshare().unwrap().committee.size(), 4);
    assert!(recovery.plan().seal().contains(&withdrawal));
}
