//! The shapes in which no key can be used without its owner's nodes.

use crate::fixtures::*;
use quorate_types::{
    owner::{OwnNodes, OwnerError},
    placement::{Placement, Shape},
    *,
};
use rand::{SeedableRng, rngs::StdRng};

/// Nodes 1 to `own` are the owner's, in one country. The others each have a provider and a country.
fn roster(own: u16, outside: u16) -> Roster {
    let entry = |i: u16| {
        let (provider, land) = match i.checked_sub(own + 1) {
            None => ("Owner".to_owned(), "AT"),
            Some(at) => (format!("Provider {i}"), PLACES[usize::from(at)].1),
        };
        NodeEntry {
            index: index(i),
            name: format!("node-{i}").parse().unwrap(),
            endpoint: format!("127.0.0.1:{}", 7400 + i).parse().unwrap(),
            provider: provider.parse().unwrap(),
            location: land.parse().unwrap(),
            home: land.parse().unwrap(),
            identity: public(i as u8),
        }
    };
    Roster { nodes: (1..=own + outside).map(entry).collect(), ..genesis() }
}

fn named(cluster: &Cluster, own: &[u8], threshold: u16) -> OwnNodes {
    OwnNodes::new(cluster, &own.iter().map(|n| public(*n)).collect::<Vec<_>>(), threshold)
}

/// Gives a node a new identity, and perhaps another provider.
fn replaced(cluster: &Cluster, node: usize, identity: u8, provider: &str) -> Cluster {
    let mut next = cluster.roster().clone();
    (next.version, next.previous) = (next.version + 1, cluster.roster_hash());
    next.nodes[node - 1].identity = public(identity);
    next.nodes[node - 1].provider = provider.parse().unwrap();
    cluster.extended(&[sign_roster(&next, cluster.fingerprint(), &[101, 102])]).unwrap().unwrap()
}

#[test]
fn every_accepted_quorum_has_both_sides() {
    let cluster = cluster_of(&roster(4, 3));
    let own = named(&cluster, &[1, 2, 3, 4], 4);
    let nodes = |set: u16| (1..=7).filter(|i| set >> (i - 1) & 1 == 1).collect::<Vec<u16>>();
    let mut accepted = 0;
    for set in 1..128 {
        let members = nodes(set);
        for t in 2..=members.len() {
            let quorums = (1..128).filter(|part| part & !set == 0 && nodes(*part).len() == t);
            let is_mixed = quorums.into_iter().all(|q| q & 0b000_1111 != 0 && q & 0b111_0000 != 0);
            let verdict = own.check(&committee(&members, t as u16));
            assert_eq!(verdict.is_ok(), is_mixed && t >= 4, "{t} of {members:?}");
            accepted += usize::from(verdict.is_ok());

            let nearest = own.nearest(cluster.roster(), (t, members.len()), &[]).unwrap();
            assert_eq!(own.check(&nearest), Ok(()));
            assert!(nearest.threshold().as_usize() < nearest.size(), "it has a node to spare");
        }
    }
    assert!(accepted > 0);
    let preferred = [2, 3, 4, 5, 6, 7].map(index);
    let nearest = own.nearest(cluster.roster(), (3, 6), &preferred);
    assert_eq!(nearest, Some(committee(&[2, 3, 4, 5, 6, 7], 4)));
}

#[test]
fn earlier_key_is_repaired_and_gets_no_worse() {
    let own = named(&cluster_of(&roster(3, 3)), &[1, 2, 3], 4);
    let earlier = committee(&[1, 2, 3, 4, 5], 3);
    assert!(own.check(&earlier).is_err());
    assert_eq!(own.check_move(&earlier, &earlier), Ok(()));
    assert_eq!(own.check_move(&earlier, &committee(&[1, 2, 3, 4, 6], 3)), Ok(()));
    assert!(own.check_move(&earlier, &committee(&[1, 2, 4, 5, 6], 3)).is_err());
    assert!(own.check_move(&committee(&[1, 2, 3, 4, 5, 6], 4), &earlier).is_err());
}

#[test]
fn neither_side_gains_shares_against_the_rule() {
    let own = named(&cluster_of(&roster(3, 4)), &[1, 2, 3], 4);
    let (earlier, more_own) = (committee(&[1, 2, 4, 5], 3), committee(&[1, 2, 3, 4, 5], 3));
    assert_eq!(
        own.check_move(&earlier, &more_own),
        Err(OwnerError::Threshold { least: 4, got: 3 })
    );
    let more_outside = committee(&[1, 4, 5, 6, 7], 4);
    assert_eq!(own.check_move(&earlier, &more_outside), Err(OwnerError::Outside(4)));
}

#[test]
fn roster_keeps_two_own_nodes() {
    let all = roster(3, 3);
    let own = named(&cluster_of(&all), &[1, 2, 3], 4);
    assert_eq!(own.outside(&all), [4, 5, 6].map(index));
    let without = |gone: usize| Roster { nodes: all.nodes[gone..].to_vec(), ..all.clone() };
    assert_eq!(own.check_change(&all, &without(1)), Ok(()));
    assert_eq!(own.check_change(&all, &without(2)), Err(OwnerError::FewOwn(1)));
    // A roster that has crossed with the rule may stay as it is.
    assert_eq!(own.check_change(&without(2), &without(2)), Ok(()));
}

#[test]
fn site_is_fragile_only_if_no_outside_node_is_part_of_the_risk() {
    let mut nodes = roster(3, 3);
    let own = named(&cluster_of(&nodes), &[1, 2, 3], 4);
    let all = committee(&[1, 2, 3, 4, 5, 6], 4);
    assert!(own.is_site_fragile(&nodes, &all));
    assert!(!own.is_site_fragile(&nodes, &committee(&[1, 2, 4, 5, 6], 3)), "it survives any loss");
    assert!(!own.is_site_fragile(&nodes, &committee(&[1, 2, 3, 4], 4)), "it needs node 4 too");
    nodes.nodes[3].location = "AT".parse().unwrap();
    assert!(!own.is_site_fragile(&nodes, &all), "node 4 is in the owner's country");
}

#[test]
fn change_of_index_makes_no_successor() {
    let first = cluster_of(&roster(3, 3));
    // An outside node takes an own node's index; or a new node does, while the own node stays.
    for (at_own, at_outside) in [(4, 14), (11, 1)] {
        let mut next = first.roster().clone();
        next.nodes[0].identity = public(at_own);
        next.nodes[3].identity = public(at_outside);
        let mut own = named(&first, &[1, 2, 3], 4);
        own.follow(first.roster(), &next);
        assert!(!own.contains(&public(at_own)), "{at_own}");
    }
}

#[test]
fn seats_of_former_outside_nodes_still_count() {
    let own = named(&cluster_of(&roster(4, 4)), &[1, 2, 3, 4], 4);
    let born = committee(&[1, 2, 5, 6, 7], 4).into_hybrid().unwrap();
    let home = committee(&[1, 2, 3, 5, 6], 4).continuing(&born).unwrap();
    assert_eq!(own.check_move(&born, &home), Ok(()));
    // Three outside members again, but the newcomer has the seat of an own node.
    let next = committee(&[1, 3, 5, 6, 8], 4);
    assert_eq!(own.check(&next), Ok(()));
    let next = next.continuing(&home).unwrap();
    assert_eq!(own.check_move(&home, &next), Err(OwnerError::Seats(4)));
}

#[test]
fn successor_is_own_only_with_the_same_provider() {
    let first = cluster_of(&roster(3, 3));
    let renewed = replaced(&replaced(&first, 1, 11, "Owner"), 1, 12, "OWNER, Inc.");
    for names in [[1, 2, 3], [12, 2, 3]] {
        let own = named(&renewed, &names, 4);
        assert!([1, 11, 12].iter().all(|n| own.contains(&public(*n))), "{names:?}");
        assert_eq!(own.check_change(first.roster(), renewed.roster()), Ok(()));
    }
    let sold = replaced(&first, 1, 11, "Provider 9");
    let own = named(&sold, &[1, 2, 3], 4);
    let too_many = Err(OwnerError::Roster { most: 3, got: 4 });
    assert_eq!(own.check_change(first.roster(), sold.roster()), too_many);
    let lost = own.check_recovery(first.roster(), sold.roster());
    assert_eq!(lost, Err(OwnerError::Successor(index(1), "Owner".into())));
    // The owner's name on an outside node's card makes it no own node.
    let posing = replaced(&first, 4, 14, "Owner");
    assert!(!named(&posing, &[1, 2, 3], 4).contains(&public(14)));
}

#[test]
fn placement_gives_neither_side_a_threshold() {
    let cluster = cluster_of(&roster(6, 3));
    let own = named(&cluster, &[1, 2, 3, 4, 5, 6], 4);
    let mut waiving = Shape::new(4, 6);
    (waiving.danger_concentrated, waiving.acknowledge_fragile) = (true, true);
    let mut rng = StdRng::seed_from_u64(1);
    let mut keeps = |mut placement: Placement, shape| {
        (0..50).all(|_| placement.place(shape, &mut rng).is_ok_and(|c| own.check(&c).is_ok()))
    };
    let free = || Placement::new(cluster.roster(), |_| Some(0));
    for shape in [Shape::new(4, 6), waiving] {
        assert!(keeps(free().with_own_nodes(&own), shape));
        assert!(!keeps(free(), shape));
    }
}
