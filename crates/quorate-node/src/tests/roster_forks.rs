//! Forks of rosters: nodes on the losing side switch over, and revert the orders of that side.

use super::fixture::*;
use crate::{
    lifecycle::{due, states},
    orders::{self, Applied, chains, rosters},
    records::{self, ClientStatus},
};
use quorate_fixtures::{next_roster, operator_entry};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::*;
use std::{slice::from_ref, sync::atomic::Ordering};

/// The next roster of a chain.
fn next(cluster: &Cluster, change: impl FnOnce(&mut Roster)) -> SignedRoster {
    next_roster(cluster, &[101, 102], change)
}

fn longer(cluster: &Cluster, next: &SignedRoster) -> Cluster {
    cluster.extended(from_ref(next)).unwrap().unwrap()
}

fn moved(port: u16) -> impl FnOnce(&mut Roster) {
    move |roster| roster.nodes[1].endpoint = format!("127.0.0.1:{port}").parse().unwrap()
}

fn bytes(cluster: &Cluster) -> Vec<Vec<u8>> {
    cluster.chain()[1..].iter().map(Format::to_bytes).collect()
}

/// The chain that ends a fork beside `falls`, and that chain.
fn sides(cluster: &Cluster) -> (Cluster, Cluster) {
    let stays = longer(cluster, &next(cluster, moved(9001)));
    let falls = longer(cluster, &next(cluster, moved(9002)));
    let hash = falls.roster_hash();
    let end = next(&stays, |roster| *roster = roster.clone().without(&hash));
    (longer(&stays, &end), falls)
}

fn under(cluster: &Cluster, mut order: Order) -> Order {
    (order.roster_version, order.roster_hash) = (cluster.roster().version, cluster.roster_hash());
    order
}

fn submit(world: &World, order: &SignedOrder) -> Result<Applied, Fault> {
    orders::submit(&world.nodes[0].core.orders, &order.to_bytes()).map(|(applied, _)| applied)
}

fn signed_under(world: &World, cluster: &Cluster, order: Order) -> SignedOrder {
    world.signed(under(cluster, order), &[101, 102])
}

fn hash(cluster: &Cluster, order: &SignedOrder) -> Hash {
    VerifiedOrder::verify(cluster, order).unwrap().hash()
}

fn state(name: &str, revision: u64) -> SetKeyState {
    SetKeyState { revision, ..SetKeyState::initial(name.parse().unwrap()) }
}

fn set(world: &World, state: SetKeyState) -> Order {
    world.order(Action::SetKeyState(state), Hash::default())
}

#[test]
fn digests_follow_orders_that_come_and_fall() {
    let world = World::with_key();
    let core = &world.nodes[0].core;
    let digests = || orders::digests(&core.orders).unwrap();
    let before = digests();
    let (ended, falls) = sides(&world.cluster);
    rosters::put(&core.orders, &bytes(&falls)).unwrap();
    submit(&world, &signed_under(&world, &falls, set(&world, state(KEY, 1)))).unwrap();
    assert_eq!(digests().orders, before.orders + 1);
    rosters::put(&core.orders, &bytes(&ended)).unwrap();
    assert_eq!(digests(), before);
}

#[test]
fn orders_under_fallen_roster_count_no_more() {
    let mut world = World::with_key();
    let core = |world: &World| std::sync::Arc::clone(&world.nodes[0].core);
    let (ended, falls) = sides(&world.cluster);
    rosters::put(&core(&world).orders, &bytes(&falls)).unwrap();
    let head = world.add(51).hash();
    let name: KeyName = KEY.parse().unwrap();
    let disabled =
        SetKeyState { revision: 1, disabled: Disabled::All, ..SetKeyState::initial(name.clone()) };
    let given = [
        world.add_order(52, head),
        world.order(Action::RevokeClient { client: public(51) }, head),
        world.order(Action::SetKeyState(disabled), Hash::default()),
    ];
    let given = given.map(|order| world.signed(under(&falls, order), &[101, 102]).to_bytes());
    for order in &given {
        assert_eq!(orders::submit(&core(&world).orders, order).unwrap().0, Applied::Now);
    }
    assert!(world.bring(0, &world.ask()).is_ok_and(|reply| reply.outcome() != "granted"));

    assert_eq!(rosters::put(&core(&world).orders, &bytes(&ended)).unwrap(), 3);
    // A coordinator delivers the orders that the winning side has applied meanwhile.
    let stays = longer(&world.cluster, &ended.chain()[1]);
    let missed = world.signed(under(&stays, world.add_order(53, head)), &[101, 102]);
    let missed_hash = VerifiedOrder::verify(&ended, &missed).unwrap().hash();
    assert!(orders::submit(&core(&world).orders, &given[0]).is_err());
    for peer in &world.nodes[1..] {
        rosters::put(&peer.core.orders, &bytes(&stays)).unwrap();
        orders::submit(&peer.core.orders, &missed.to_bytes()).unwrap();
    }
    world.vouch(0, &[1, 2], &[missed_hash]);
    assert_eq!(orders::submit(&core(&world).orders, &missed.to_bytes()).unwrap().0, Applied::Now);
    for _ in 0..2 {
        let core = core(&world);
        assert_eq!(core.local.cluster().roster_hash(), ended.roster_hash());
        assert_eq!(core.access.clients.status(&public(52)), None);
        assert_eq!(
            core.access.clients.status(&public(51)),
            Some(ClientStatus::Revoked),
            "for ever"
        );
        assert!(states::held(&*core.local.store, &name).unwrap().is_none());
        assert_eq!(orders::heads(&core.local, "").unwrap().0, missed_hash);
        assert_eq!(orders::list(&core.local, 0, 0).unwrap().0.len(), 4, "three clients and a key");
        assert!(given.iter().all(|order| orders::submit(&core.orders, order).is_err()));
        assert!(world.bring(0, &world.ask()).is_ok());
        // The same after a restart with the first roster's file.
        drop(core);
        world.restart(0, LIMITS);
        rosters::load(&world.nodes[0].core.orders).unwrap();
        crate::node::startup::load(&world.nodes[0].core).unwrap();
    }
}

#[test]
fn roster_with_moved_keys_does_not_fall() {
    let mut world = World::with_key();
    let (ended, falls) = sides(&world.cluster);
    for node in &world.nodes {
        rosters::put(&node.core.orders, &bytes(&falls)).unwrap();
    }
    let first = world.cluster.clone();
    world.cluster = falls.clone();
    let create = world.create("photos", 1, Hash::default());
    let mut order = under(&falls, Order::from_bytes(&create.0.body).unwrap());
    order.nonce = [4; 32];
    let born = world.give_birth(&world.signed(order, &[101, 102]));
    assert_eq!(born.certificate.public.key.as_str(), "photos");
    let fault = rosters::put(&world.nodes[0].core.orders, &bytes(&ended)).unwrap_err();
    assert_eq!(fault.kind, FaultKind::FailedPrecondition);
    assert!(fault.message.contains("(photos), and would be lost"), "{fault}");
    assert_eq!(world.nodes[0].core.local.cluster().roster_hash(), falls.roster_hash());
    world.cluster = first;
    assert!(world.bring(0, &world.ask()).is_ok());
}

#[test]
fn former_operators_revoke_nobody() {
    let world = World::empty();
    let core = &world.nodes[0].core;
    let revoke = world.order(Action::RevokeClient { client: public(50) }, Hash::default());
    let revoke = world.signed(revoke, &[101, 102]).to_bytes();
    let others = next(&world.cluster, |roster| {
        let operator = |i: u8| operator_entry(&format!("new-{i}"), 110 + i);
        roster.operators = (1..=3).map(operator).collect();
    });
    rosters::put(&core.orders, &[others.to_bytes()]).unwrap();
    let refused = orders::submit(&core.orders, &revoke).unwrap_err();
    assert!(refused.message.contains("make a new order"), "{refused}");
    assert_eq!(core.access.clients.status(&public(50)), None);
    // Unless peers sign that they have applied it: a node may have missed it.
    let hashes =
        [1, 2].map(|peer| orders::submit(&world.nodes[peer].core.orders, &revoke).unwrap().1);
    world.vouch(0, &[1, 2], &hashes);
    assert_eq!(orders::submit(&core.orders, &revoke).unwrap().0, Applied::Now);
}

#[test]
fn waiting_order_of_a_discarded_roster_is_refused() {
    let world = World::with_key();
    let core = &world.nodes[0].core;
    let (ended, falls) = sides(&world.cluster);
    rosters::put(&core.orders, &bytes(&falls)).unwrap();
    let head = world.add(51).hash();
    let fallen = signed_under(&world, &falls, world.add_order(52, head));
    let verified = orders::read(&core.local, &fallen.to_bytes()).unwrap();
    let page = chains::linked(&core.local, &[fallen.to_bytes()]).unwrap();
    rosters::put(&core.orders, &bytes(&ended)).unwrap();
    assert!(orders::submit_verified(&core.orders, &verified).is_err());
    assert!(chains::follow_verified(&core.orders, &page).is_err());
    // The chain goes on.
    let next = signed_under(&world, &ended, world.add_order(53, head));
    assert_eq!(submit(&world, &next), Ok(Applied::Now));
}

#[test]
fn restoring_prefers_the_state_that_keeps_the_key() {
    for keeps_first in [false, true] {
        let world = World::with_key();
        let (ended, falls) = sides(&world.cluster);
        let deletion = Some(Millis(START + 8 * Millis::DAY));
        let deletes = set(&world, SetKeyState { deletion, ..state(KEY, 1) });
        let both = [deletes, set(&world, state(KEY, 1))];
        let both = both.map(|order| world.signed(order, &[101, 102]));
        let [first, second] = if keeps_first { [1, 0] } else { [0, 1] };
        assert_eq!(submit(&world, &both[first]), Ok(Applied::Now));
        assert_eq!(submit(&world, &both[second]).is_ok(), !keeps_first);
        rosters::put(&world.nodes[0].core.orders, &bytes(&falls)).unwrap();
        let newer = signed_under(&world, &falls, set(&world, state(KEY, 2)));
        assert_eq!(submit(&world, &newer), Ok(Applied::Now));
        rosters::put(&world.nodes[0].core.orders, &bytes(&ended)).unwrap();
        let held = states::held(&*world.nodes[0].store, &KEY.parse().unwrap()).unwrap().unwrap();
        assert_eq!(held.state, state(KEY, 1));
        world.open(0, &world.bring(0, &world.ask()).unwrap());
    }
}

/// A key that may be deleted quickly, whose deletion was cancelled under a roster at node 1; and the
/// rosters with which that one falls.
fn cancelled_under_fallen() -> (World, Cluster) {
    let world = World::empty();
    let (ended, falls) = sides(&world.cluster);
    let mut create = Order::from_bytes(&world.create(KEY, 1, Hash::default()).0.body).unwrap();
    let Action::CreateKey(created) = &mut create.action else { unreachable!() };
    created.rights.quick_deletion = true;
    assert_eq!(submit(&world, &world.signed(create, &[101, 102])), Ok(Applied::Now));
    let deletion = Some(Millis(START + 60_000));
    let deletes = set(&world, SetKeyState { deletion, ..state(KEY, 1) });
    assert_eq!(submit(&world, &world.signed(deletes, &[101, 102])), Ok(Applied::Now));
    rosters::put(&world.nodes[0].core.orders, &bytes(&falls)).unwrap();
    let keeps = signed_under(&world, &falls, set(&world, state(KEY, 2)));
    assert_eq!(submit(&world, &keeps), Ok(Applied::Now));
    (world, ended)
}

fn waits_until(world: &World) -> Option<Millis> {
    due::waiting(&*world.nodes[0].store, &KEY.parse().unwrap()).unwrap()
}

/// A deletion whose cancellation has fallen can be cancelled again, also of a key that is deleted quickly.
#[test]
fn deletion_that_comes_back_waits_for_a_week() {
    let (world, ended) = cancelled_under_fallen();
    world.clock.pass(Millis::DAY);
    rosters::put(&world.nodes[0].core.orders, &bytes(&ended)).unwrap();
    let waits = waits_until(&world);
    assert!(waits > Some(Millis(START + 7 * Millis::DAY)), "{waits:?}");
}

#[test]
fn restored_deletion_waits_a_week_despite_slow_clock() {
    let (world, ended) = cancelled_under_fallen();
    world.clock.jump_to(START - 20 * Millis::DAY);
    rosters::put(&world.nodes[0].core.orders, &bytes(&ended)).unwrap();
    assert_eq!(waits_until(&world), Some(Millis(u64::MAX)));
    // Once the clock is right, peers confirm it.
    world.clock.jump_to(START + Millis::DAY);
    world.clock.pass(3_601_000);
    world.destroy(0).unwrap();
    world.clock.pass(11_000);
    world.destroy(0).unwrap();
    let waits = waits_until(&world).unwrap();
    let week = Millis(START + 8 * Millis::DAY);
    assert!(waits > week && waits < week.plus(Millis::DAY), "{waits:?}");
}

/// Forks a chain into `first` and `second`, and resolves it for `second` under a losing roster.
fn decided_under_fallen(is_second_fallen: bool) -> (World, Cluster, [SignedOrder; 2]) {
    let world = World::with_key();
    let (ended, falls) = sides(&world.cluster);
    let head = world.add(51).hash();
    let first = world.signed(world.add_order(61, head), &[101, 102]);
    assert_eq!(submit(&world, &first), Ok(Applied::Now));
    let second = world.add_order(62, head);
    let second = if is_second_fallen { under(&falls, second) } else { second };
    let second = world.signed(second, &[101, 102]);
    // The node notes the fork as long as the order's roster is its newest.
    assert!(submit(&world, &second).is_err());
    rosters::put(&world.nodes[0].core.orders, &bytes(&falls)).unwrap();
    assert!(submit(&world, &second).is_err());
    let resolve = ResolveFork {
        chain: ChainId::Policy,
        stays: hash(&falls, &second),
        falls: hash(&falls, &first),
    };
    let resolve = world.order(Action::ResolveFork(resolve.clone()), resolve.stays);
    assert_eq!(submit(&world, &signed_under(&world, &falls, resolve)), Ok(Applied::Now));
    assert_eq!(orders::heads(&world.nodes[0].core.local, "").unwrap().0, hash(&falls, &second));
    rosters::put(&world.nodes[0].core.orders, &bytes(&ended)).unwrap();
    (world, ended, [first, second])
}

#[test]
fn order_cut_by_a_discarded_resolution_is_restored() {
    let (world, ended, [first, _]) = decided_under_fallen(true);
    let core = &world.nodes[0].core;
    assert_eq!(submit(&world, &first), Ok(Applied::Before));
    assert_eq!(core.access.clients.status(&public(61)), Some(ClientStatus::Known));
    assert_eq!(core.access.clients.status(&public(62)), None);
    let next = signed_under(&world, &ended, world.add_order(63, hash(&ended, &first)));
    assert_eq!(submit(&world, &next), Ok(Applied::Now));
}

#[test]
fn discarded_resolution_reopens_its_fork() {
    let (world, ended, [first, second]) = decided_under_fallen(false);
    let refused = submit(&world, &first).unwrap_err();
    assert!(refused.message.contains("quorate order resolve"), "{refused}");
    let (stays, falls) = (hash(&ended, &first), hash(&ended, &second));
    let resolve = ResolveFork { chain: ChainId::Policy, stays, falls };
    let resolve = world.order(Action::ResolveFork(resolve), stays);
    assert_eq!(submit(&world, &signed_under(&world, &ended, resolve)), Ok(Applied::Now));
    let next = signed_under(&world, &ended, world.add_order(63, stays));
    assert_eq!(submit(&world, &next), Ok(Applied::Now));
}

#[test]
fn refused_order_of_a_discarded_roster_blocks_nothing() {
    let world = World::with_key();
    let (ended, falls) = sides(&world.cluster);
    let head = world.add(51).hash();
    let first = world.signed(world.add_order(61, head), &[101, 102]);
    assert_eq!(submit(&world, &first), Ok(Applied::Now));
    rosters::put(&world.nodes[0].core.orders, &bytes(&falls)).unwrap();
    assert!(submit(&world, &signed_under(&world, &falls, world.add_order(62, head))).is_err());
    rosters::put(&world.nodes[0].core.orders, &bytes(&ended)).unwrap();
    let next = signed_under(&world, &ended, world.add_order(63, hash(&ended, &first)));
    assert_eq!(submit(&world, &next), Ok(Applied::Now));
}

/// The disk is full at any point of the end of a fork, and has room when the rosters come again.
#[test]
fn retried_roster_switch_leaves_no_stale_memory() {
    for commits in 0.. {
        let world = World::with_key();
        let core = &world.nodes[0].core;
        let (ended, falls) = sides(&world.cluster);
        rosters::put(&core.orders, &bytes(&falls)).unwrap();
        let group = SetGroup {
            name: "crew".parse().unwrap(),
            revision: 1,
            members: vec![GroupMember { client: public(53), name: "ann".parse().unwrap() }],
            issuers: Vec::new(),
        };
        let disabled = SetKeyState { disabled: Disabled::All, ..state(KEY, 1) };
        for order in [
            world.add_order(52, world.add(51).hash()),
            world.order(Action::SetGroup(group), Hash::default()),
            set(&world, disabled),
        ] {
            assert_eq!(submit(&world, &signed_under(&world, &falls, order)), Ok(Applied::Now));
        }
        assert!(world.bring(0, &world.ask()).is_ok_and(|reply| reply.outcome() != "granted"));
        let store = &world.nodes[0].store;
        let most = store.commits.load(Ordering::SeqCst) + commits;
        store.most_commits.store(most, Ordering::SeqCst);
        let is_first_enough = rosters::put(&core.orders, &bytes(&ended)).is_ok();
        store.most_commits.store(0, Ordering::SeqCst);
        rosters::put(&core.orders, &bytes(&ended)).unwrap();
        assert_eq!(core.access.clients.status(&public(52)), None, "{commits}");
        assert!(!core.access.groups.know(&public(53)), "{commits}");
        world.open(0, &world.bring(0, &world.ask()).unwrap());
        if is_first_enough {
            assert!(commits > 2, "it takes several commits");
            return;
        }
    }
}

/// A read fails at any point of the end of a fork.
#[test]
fn memory_follows_stored_rosters_despite_failed_reads() {
    let world = World::with_key();
    let (core, store) = (&world.nodes[0].core, &world.nodes[0].store);
    let (ended, falls) = sides(&world.cluster);
    rosters::put(&core.orders, &bytes(&falls)).unwrap();
    for reads in 1.. {
        let most = store.reads.load(Ordering::SeqCst) + reads;
        store.most_reads.store(most, Ordering::SeqCst);
        let is_done = rosters::put(&core.orders, &bytes(&ended)).is_ok();
        store.most_reads.store(0, Ordering::SeqCst);
        let stored = Cluster::from_genesis(&records::rosters(&**store).unwrap()).unwrap();
        assert_eq!(stored.roster_hash(), core.local.cluster().roster_hash(), "{reads}");
        if is_done {
            assert!(reads > 10, "it takes many reads");
            return;
        }
    }
}

#[test]
fn alias_goes_back_to_its_key() {
    // The keys' orders come in every sequence of their hashes.
    for nonce in 0..8 {
        let world = World::empty();
        let (ended, falls) = sides(&world.cluster);
        for name in ["one", "two"] {
            assert_eq!(submit(&world, &world.create(name, 1, Hash::default())), Ok(Applied::Now));
        }
        let prod: KeyName = "prod".parse().unwrap();
        let aliases = vec![prod.clone()];
        let before = set(&world, SetKeyState { aliases: aliases.clone(), ..state("one", 1) });
        assert_eq!(submit(&world, &world.signed(before, &[101, 102])), Ok(Applied::Now));
        rosters::put(&world.nodes[0].core.orders, &bytes(&falls)).unwrap();
        for moved in [state("one", 2), SetKeyState { aliases, ..state("two", 1) }] {
            let order = Order { nonce: [nonce; 32], ..set(&world, moved) };
            assert_eq!(submit(&world, &signed_under(&world, &falls, order)), Ok(Applied::Now));
        }
        rosters::put(&world.nodes[0].core.orders, &bytes(&ended)).unwrap();
        let key = states::alias(&*world.nodes[0].store, &prod).unwrap();
        assert_eq!(key.unwrap().as_str(), "one", "{nonce}");
    }
}

/// More changes than the store takes at once.
#[test]
fn many_discarded_states_with_aliases_are_reverted() {
    let world = World::empty();
    let (ended, falls) = sides(&world.cluster);
    let names: Vec<String> = (0..260).map(|at| format!("key-{at:03}")).collect();
    for name in &names {
        assert_eq!(submit(&world, &world.create(name, 1, Hash::default())), Ok(Applied::Now));
    }
    rosters::put(&world.nodes[0].core.orders, &bytes(&falls)).unwrap();
    for name in &names {
        let aliases = (b'a'..=b'p').map(|n| format!("{name}-{}", char::from(n)).parse().unwrap());
        let named = SetKeyState { aliases: aliases.collect(), ..state(name, 1) };
        let order = signed_under(&world, &falls, set(&world, named));
        assert_eq!(submit(&world, &order), Ok(Applied::Now));
    }
    assert_eq!(rosters::put(&world.nodes[0].core.orders, &bytes(&ended)), Ok(3));
    let alias = states::alias(&*world.nodes[0].store, &"key-000-a".parse().unwrap()).unwrap();
    assert_eq!(alias, None);
}

#[test]
fn roster_file_that_is_refused_stops_no_start() {
    let mut world = World::with_key();
    let (ended, falls) = sides(&world.cluster);
    let stays = longer(&world.cluster, &ended.chain()[1]);
    for node in &world.nodes {
        rosters::put(&node.core.orders, &bytes(&falls)).unwrap();
    }
    world.cluster = falls.clone();
    let create = world.create("photos", 1, Hash::default());
    let order = under(&falls, Order::from_bytes(&create.0.body).unwrap());
    world.give_birth(&world.signed(order, &[101, 102]));
    // With the newest roster `photos` would be lost; the one before it ends no fork.
    for file in [ended, stays] {
        world.cluster = file;
        world.start_again(0, LIMITS);
        rosters::load(&world.nodes[0].core.orders).unwrap();
        assert_eq!(world.nodes[0].core.local.cluster().roster_hash(), falls.roster_hash());
        world.acquaint(0);
    }
}
