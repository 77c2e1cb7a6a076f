//! A node durably adopts rosters that extend its chain.

use super::fixture::*;
use crate::{
    ceremonies,
    orders::{self, Applied, rosters},
};
use quorate_ceremony::StepKind;
use quorate_fixtures::next_roster;
use quorate_rpc::{FaultKind, v1::step_result::Outcome};
use quorate_types::*;
use std::slice::from_ref;

/// The first node gets another identity.
fn replaced(roster: &mut Roster) {
    roster.nodes[0].identity = public(9);
}

fn moved(roster: &mut Roster) {
    roster.nodes[1].endpoint = "127.0.0.1:9999".parse().unwrap();
}

#[test]
fn longer_chain_survives_restart_with_an_old_file() {
    let mut world = World::empty();
    let second = next_roster(&world.cluster, &[101, 102], moved);
    let longer = world.cluster.extended(from_ref(&second)).unwrap().unwrap();
    let third = next_roster(&longer, &[102, 103], |r| r.nodes[1].name = "other".parse().unwrap());
    let (second, third) = (second.to_bytes(), third.to_bytes());
    let core = |world: &World| std::sync::Arc::clone(&world.nodes[0].core);
    // A gap is refused; the whole chain or what follows is taken, again or for the first time.
    let gap = rosters::put(&core(&world).orders, from_ref(&third)).unwrap_err();
    assert_eq!(gap.kind, FaultKind::InvalidArgument);
    assert_eq!(rosters::put(&core(&world).orders, from_ref(&second)).unwrap(), 2);
    assert_eq!(rosters::put(&core(&world).orders, &[second.clone(), third.clone()]).unwrap(), 3);
    assert_eq!(rosters::put(&core(&world).orders, from_ref(&second)).unwrap(), 3);
    // The fixture starts with the file of the beginning, as a node with an old file does.
    world.restart(0, LIMITS);
    assert_eq!(core(&world).local.cluster().roster().version, 1);
    rosters::load(&core(&world).orders).unwrap();
    assert_eq!(core(&world).local.cluster().roster().version, 3);
    let newest = core(&world).local.cluster().roster_hash();
    assert_eq!(rosters::after(&core(&world).local, 1), (3, vec![second, third], newest));
    assert_eq!(rosters::after(&core(&world).local, 3), (3, vec![], newest));
}

#[test]
fn undersigned_or_diverging_roster_chain_is_refused() {
    let world = World::empty();
    let core = &world.nodes[0].core;
    let put = |roster: &SignedRoster| rosters::put(&core.orders, &[roster.to_bytes()]);
    let few = put(&next_roster(&world.cluster, &[101], moved)).unwrap_err();
    assert!(few.message.contains("1 of 2 operators signed"), "{few}");
    assert_eq!(put(&next_roster(&world.cluster, &[101, 102], moved)).unwrap(), 2);
    let beside = put(&next_roster(&world.cluster, &[102, 103], replaced)).unwrap_err();
    assert!(beside.message.contains("another roster is known in this version"), "{beside}");
    assert_eq!(core.local.cluster().roster().version, 2);
    assert!(!core.local.removed());
    assert!(rosters::put(&core.orders, &[vec![1, 2, 3]]).is_err());
}

#[test]
fn replaced_node_stops_using_its_share() {
    let world = World::with_key();
    let core = &world.nodes[0].core;
    assert!(world.bring(0, &world.ask()).is_ok());
    let uses = world.nodes[0].uses();
    let roster = next_roster(&world.cluster, &[101, 102], replaced).to_bytes();
    rosters::put(&core.orders, &[roster]).unwrap();
    assert_eq!(core.state(), "removed");
    let fault = world.bring(0, &world.ask()).unwrap_err();
    assert_eq!(fault.kind, FaultKind::FailedPrecondition);
    assert_eq!(world.nodes[0].uses(), uses);
    // The removed node joins no ceremony, but still learns of new epochs.
    let not_member = |kind| {
        let results = ceremonies::run(core, kind, &[vec![1]]).unwrap();
        let Some(Outcome::Fault(fault)) = &results[0].outcome else { panic!("done") };
        fault.code == u32::from(quorate_ceremony::Fault::NotMember.code())
    };
    for kind in [StepKind::Prepare, StepKind::Deal, StepKind::Receive, StepKind::Activate] {
        assert!(not_member(kind), "{kind:?}");
    }
    assert!(!not_member(StepKind::Retire) && !not_member(StepKind::Survey));
    assert_eq!(world.nodes[1].core.state(), "serving");
}

/// A node accepts orders of any age under rosters from before it joined, but not under other
/// outdated rosters.
#[test]
fn only_new_nodes_accept_orders_of_earlier_rosters() {
    let world = World::empty();
    let order = world.signed(world.add_order(50, Hash::default()), &[101, 102]);
    let revoke = world.order(Action::RevokeClient { client: public(51) }, Hash::default());
    let revoke = world.signed(revoke, &[101, 102]);
    // Of the first node's place another identity takes possession, and the other way round.
    let second = next_roster(&world.cluster, &[101, 102], replaced);
    let longer = world.cluster.extended(from_ref(&second)).unwrap().unwrap();
    let back = next_roster(&longer, &[101, 102], |_| {});
    for node in &world.nodes[1..] {
        rosters::put(&node.core.orders, &[second.to_bytes(), back.to_bytes()]).unwrap();
        let fault = orders::submit(&node.core.orders, &order.to_bytes()).unwrap_err();
        assert!(fault.message.contains("newest known here is 3"), "{fault}");
        assert_eq!(orders::submit(&node.core.orders, &revoke.to_bytes()).unwrap().0, Applied::Now);
    }
    let joined = world.join(&longer, 9);
    assert_eq!(orders::submit(&joined.core.orders, &order.to_bytes()).unwrap().0, Applied::Now);
    assert!(joined.core.access.clients.status(&public(50)).is_some());
}
