//! The seats of a hybrid version, at running nodes.

use crate::tests::fixture::{KEY, LIMITS, World, public};
use quorate_ceremony::{Conductor, Descent, Outcome, Pace};
use quorate_types::{
    Action, Committee, Format, Hash, Member, NodeIndex, Order, SignedOrder, VerifiedOrder,
};
use std::sync::Arc;

/// Returns the same committee, after a move that has given a newcomer the place of one member.
fn after_visit(committee: &Committee, place: usize) -> Committee {
    let mut members = committee.members().to_vec();
    members[place] = Member { index: NodeIndex::new(9).unwrap(), identity: public(9) };
    let visited = Committee::new(members, 2).unwrap().continuing(committee).unwrap();
    committee.clone().continuing(&visited).unwrap()
}

#[test]
fn an_unfinished_move_binds_later_seatings() {
    let mut world = World::empty();
    let mut create = Order::from_bytes(&world.create(KEY, 1, Hash::default()).0.body).unwrap();
    let Action::CreateKey(key) = &mut create.action else { panic!("it creates a key") };
    key.committee = key.committee.clone().into_hybrid().unwrap();
    let create = world.signed(create, &[101, 103]);
    let birth = world.give_birth(&create);
    let run = |world: &World, before: &SignedOrder, place: usize, rounds: usize| {
        let mut order = Order::from_bytes(&world.refresh_order(&birth, before).0.body).unwrap();
        let Action::Reshare(to) = &mut order.action else { panic!("it moves shares") };
        to.committee = after_visit(&to.committee, place);
        let signed = world.signed(order, &[101, 103]);
        let order = VerifiedOrder::verify(&world.cluster, &signed).unwrap();
        let (cluster, descent) =
            (world.cluster.clone(), Descent { birth: birth.clone(), newest: None });
        let conductor =
            Conductor::reshare(Arc::new(cluster), order, Vec::new(), descent, Pace::default());
        (signed, world.conduct_rounds(rounds, conductor.unwrap(), |_| {}))
    };
    // The survey and the prepare step.
    let (unfinished, outcome) = run(&world, &create, 0, 2);
    assert!(outcome.is_none());
    (0..3).for_each(|node| world.restart(node, LIMITS));

    let (_, outcome) = run(&world, &unfinished, 1, 100);
    let Some(Outcome::Failed { reason, .. }) = outcome else { panic!("{outcome:?}") };
    assert!(reason.to_string().contains("node 9 was given another seat"), "{reason}");
    assert!(matches!(run(&world, &unfinished, 0, 100).1, Some(Outcome::Moved { .. })));
}
