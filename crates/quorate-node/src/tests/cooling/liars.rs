//! Two lying nodes help the thieves, who can make a key with a threshold of two without any wait.

use super::*;
use crate::authority::{admission, answers};
use quorate_fixtures::{node_entry, signed_cluster};
use quorate_types::authority::{About, Acknowledgement, Query, query::Committees};

/// Four nodes under a rule. The first three hold the key with a threshold of three, and the last three
/// the thieves' key `own`.
fn four_nodes() -> World {
    let mut four = roster();
    four.nodes.push(node_entry(4, "Tejo", "PT"));
    let mut world = World::empty();
    world.cluster = signed_cluster(&four, &THIEVES);
    world.nodes = (1..=4).map(|n| world.join(&world.cluster, n)).collect();
    (0..4).for_each(|i| world.acquaint(i));
    let payroll = world.create_for(3, KEY, 1, Hash::default());
    world.give_birth(&payroll);
    submit(&world, 3, &payroll).unwrap();
    rule(&world, &[0, 1, 2, 3], None, WAIT);
    world.give_birth(&own(&world, 1, Hash::default()));
    world
}

fn own(world: &World, version: u32, predecessor: Hash) -> SignedOrder {
    let mut order = Order::from_bytes(&world.create("own", version, predecessor).0.body).unwrap();
    let Action::CreateKey(create) = &mut order.action else { panic!() };
    let nodes = world.cluster.roster().nodes[1..].iter();
    let members = nodes.map(|node| Member { index: node.index, identity: node.identity });
    create.committee = Committee::new(members.collect(), 2).unwrap();
    create.first_number += u64::from(version - 1) * order::NUMBERS_PER_ORDER;
    world.signed(order, &THIEVES)
}

/// Shows a node these peers' word that they have applied something.
fn claim(world: &World, i: usize, peers: &[usize], hash: Hash) {
    let query = Query { nonce: [9; 32], about: About::Orders(vec![hash], Committees::None) };
    let query = query.to_bytes();
    let answer = |peer: &usize| {
        let core = &world.nodes[*peer].core;
        let answers = answers::answer(&core.authority, &query).unwrap().answers;
        let mut body = Attested::<Acknowledgement>::from_bytes(&answers[0]).unwrap().body;
        body.holds = vec![Holds::Whole];
        core.local.attest(&query, body).to_bytes()
    };
    let answers = peers.iter().map(answer).collect();
    let request = quorate_rpc::v1::VouchRequest { query, answers };
    admission::vouch(&world.nodes[i].core.authority, &request).unwrap();
}

#[test]
fn low_threshold_of_a_new_key_ends_no_wait() {
    let world = four_nodes();
    let none = rule(&world, &[3], None, 0);
    let grant = order(&world, access(1, &[50, 51]), Hash::default());
    let (chain, next) = roster_with(&world, |next| next.quorum = 3);
    [none, hash(&world, &grant), next].into_iter().for_each(|h| claim(&world, 3, &[0, 1], h));
    assert_eq!(longest(&world.nodes[3].core), WAIT);
    waits(submit(&world, 3, &grant), "no operator has announced it");
    waits(put_roster(&world, 3, &chain), "no operator has announced it");
    claim(&world, 3, &[0, 1, 2], none);
    assert_eq!(longest(&world.nodes[3].core), 0);
}

#[test]
fn predecessor_gets_only_its_successors_acknowledgements() {
    let world = four_nodes();
    let grant = order(&world, access(1, &[50, 51]), Hash::default());
    let carrier = own(&world, 2, hash(&world, &grant));
    claim(&world, 2, &[0, 1], hash(&world, &carrier));
    let page = [VerifiedOrder::verify(&world.cluster, &carrier).unwrap()];
    let followed = chains::follow_verified(&world.nodes[2].core.orders, &page).unwrap();
    assert_eq!(followed.missing, hash(&world, &grant).as_bytes().to_vec());
    waits(submit(&world, 2, &grant), "no operator has announced it");
}
