//! The committee, the threshold and the waivers with which a version returns.

use crate::{nodes::*, world::*};
use quorate_recovery::*;
use quorate_types::{authority::Holds, *};

/// Returns the planned threshold, and the origins of the committees that signers see beside it.
fn planned(world: &World) -> (u16, Vec<Origin>) {
    let (plan, _) = world.plan(choices()).unwrap();
    let threshold = Terms::from_action(&plan.moves()[0].action).unwrap().committee.threshold();
    (threshold.get(), plan.deviations().iter().map(|deviation| deviation.origin).collect())
}

#[test]
fn only_an_applied_reshare_sets_the_terms() {
    let mut world = World::new();
    let birth = world.create_held("payroll");
    assert_eq!(planned(&world), (3, vec![]));
    let raised = world.reshare(&birth, committee(ALL, 4));
    world.files.add(&raised.record.order);
    world.acknowledge(&[1, 2], raised.public().order, Holds::Whole);
    assert_eq!(planned(&world), (3, vec![Origin::Signed]));
    world.acknowledge(&[3], raised.public().order, Holds::Whole);
    assert_eq!(planned(&world), (4, vec![Origin::Held]));
    let ordered = world.recover();
    Nodes::new(&ordered).recover(&ordered.disks(&[1, 2, 3], &[&birth]), 0, &[&birth]);

    let lowered = world.reshare(&raised, committee(ALL, 2));
    world.files.add(&lowered.record.order);
    world.acknowledge(ALL, lowered.public().order, Holds::Whole);
    assert_eq!(planned(&world), (3, vec![Origin::Ordered]), "no dealer lowers its threshold");
}

#[test]
fn another_spelling_gives_no_provider_a_key() {
    let mut world = World::new();
    world.create_held("exposed");
    let terms = CreateKey { committee: committee(ALL, 4), ..world.terms("safe", SUITE, 1) };
    let safe = world.create_as(Hash::default(), terms);
    world.list(ALL, &[&safe]);
    for (node, provider) in (1..).zip(["Acme", "ACME Inc.", "acme GmbH", "Host4", "Host5"]) {
        let mut berth = berth(node, 10 + node).body().clone();
        berth.entry.provider = provider.parse().unwrap();
        world.files.add(&SignedBerth::sign(berth, &key(10 + node)));
    }
    let mut choices = choices();
    let refusal = Plan::write(&world.cluster, &mut world.files, choices.clone()).unwrap_err();
    assert!(refusal.to_string().contains("would hold 3 shares"), "{refusal}");
    choices.danger_concentrated = true;
    let plan = Plan::write(&world.cluster, &mut world.files, choices).unwrap();
    let terms = plan.moves().iter().filter_map(|order| Terms::from_action(&order.action));
    assert!(terms.map(|terms| terms.danger_concentrated).eq([true, false]));
}

#[test]
fn a_mark_frees_only_later_versions_after_a_hold() {
    let state = |revision, disabled| {
        Action::SetKeyState(SetKeyState { revision, disabled, ..SetKeyState::initial(name("k")) })
    };
    for (revision, binds) in
        [(2_000_001, Disabled::Versions(vec![KeyVersion::FIRST])), (2_000_002, Disabled::All)]
    {
        let mut order =
            World::new().sign(Hash::default(), state(revision, Disabled::All)).order().clone();
        order.nonce = authority::Lineage::default().to_nonce([9; 6]);
        assert_eq!(reinstated::binding(&order), order.action);
        reinstated::mark(&mut order, 1);
        assert_eq!(reinstated::binding(&order), state(revision, binds));
    }
}
