//! The real placement and coordinator with many keys on many mock nodes.

use super::{
    deadline,
    estate::{Estate, roster},
    fixtures::{CLIENT, OPERATOR, key, node},
    mock::{Behaviour, start},
    request,
};
use crate::{
    api::{keys::KeysService, orders::OrdersService},
    state::State,
};
use quorate_rpc::{
    Deadline,
    v1::{
        EvaluateRequest, HeadsRequest, ListKeysRequest, ListKeysResponse, keys_server::Keys,
        orders_server::Orders,
    },
};
use quorate_types::{
    placement::{Placement, PlacementError, Shape},
    *,
};
use rand::{SeedableRng, rngs::StdRng};
use std::{
    collections::{BTreeMap, HashSet},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci"]
async fn placed_keys_are_spread_listed_and_reached() {
    simulate(16, 600).await;
}

/// `cargo test --release -p quorate-coordinator --lib million -- --ignored --nocapture`
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: takes minutes"]
async fn million_keys_are_spread_listed_and_reached() {
    simulate(128, 1_000_000).await;
}

async fn simulate(nodes: u8, keys: usize) {
    let (estate, state) = Estate::start(nodes, keys);
    check_spread(estate.cluster.roster(), &estate.committees);
    let mut page = ListKeysRequest { page_size: 250, after: String::new() };
    for (at, committees) in (0..).step_by(250).zip(estate.committees.chunks(250)) {
        let listed = read_page(&state, &page).await;
        assert_eq!(listed.keys.len(), committees.len());
        for (number, key) in (at..).zip(listed.keys) {
            assert_eq!((&*key.name, &*key.state), (Estate::name(number).as_str(), "active"));
            assert_eq!((key.serving, key.unsettled), (members(&estate.committees[number]), vec![]));
        }
        page.after = listed.next;
    }
    assert_eq!(page.after, "");

    let service = KeysService(state);
    for number in (0..keys).step_by(keys / 100) {
        let response = service.evaluate(request(CLIENT, use_of(Estate::name(number)))).await;
        let answers = response.unwrap().into_inner().answers;
        let members = members(&estate.committees[number]);
        assert!(answers.len() >= 3 && answers.iter().all(|answer| members.contains(&answer.node)));
    }
}

/// Reads a page again if it lacks a member, but only if a busy machine has delayed it for so long that
/// a node may count as silent.
async fn read_page(state: &State, page: &ListKeysRequest) -> ListKeysResponse {
    const LEAST_SILENCE: Duration = Duration::from_secs(1);
    for _ in 0..10 {
        let begun = Instant::now();
        let listed = state.directory.list_keys(page.clone(), deadline()).await.unwrap();
        let is_whole = listed.keys.iter().all(|key| key.serving == key.committee);
        if is_whole || begun.elapsed() < LEAST_SILENCE {
            return listed;
        }
        println!("the page after {:?} lacks a node after {:?}", page.after, begun.elapsed());
    }
    panic!("ten readings of the page after {:?} lack a node", page.after);
}

fn check_spread(roster: &Roster, committees: &[Committee]) {
    let mut loads: BTreeMap<_, usize> = roster.nodes.iter().map(|node| (node.index, 0)).collect();
    for committee in committees {
        check_rules(roster, committee);
        committee.indices().for_each(|member| *loads.entry(member).or_default() += 1);
    }
    let (least, most) = (loads.values().min().unwrap(), loads.values().max().unwrap());
    let distinct = committees.iter().collect::<HashSet<_>>().len();
    println!("{} keys on {distinct} committees, {least} to {most} on a node", committees.len());
    assert!(distinct >= 100 && most - least <= 20);
}

fn check_rules(roster: &Roster, committee: &Committee) {
    let owners = Ownership::from_roster(roster, committee);
    assert_eq!(owners.concentrated().chain(owners.fragile()).next(), None);
}

fn members(committee: &Committee) -> Vec<u32> {
    committee.indices().map(|member| member.get().into()).collect()
}

pub(super) fn use_of(name: KeyName) -> EvaluateRequest {
    let head = RequestHead {
        id: RequestId([1; 16]),
        issued_at: Millis(1),
        ttl: 30_000,
        client: key(CLIENT).public(),
        key: name,
        version: KeyVersion::FIRST,
        operation: Operation::Decrypt,
        context: EncryptionContext::default(),
        reply_key: [2; 32],
        prove: false,
        item_count: 1,
        items_root: Hash::default(),
    };
    EvaluateRequest { head: head.to_bytes(), items: vec![vec![0]], ..Default::default() }
}

#[test]
fn full_roster_is_loaded_evenly_within_rules() {
    let roster = roster(1..=128);
    let mut placement = Placement::new(&roster, |_| Some(0));
    let rng = &mut StdRng::seed_from_u64(2);
    let placed = (0..3000).map(|_| placement.place(Shape::new(3, 5), rng).unwrap());
    check_spread(&roster, &placed.collect::<Vec<_>>());
    // No two members of these may share a country, so a node under two countries fits less often.
    (0..300).for_each(|_| check_rules(&roster, &placement.place(Shape::new(4, 5), rng).unwrap()));
}

#[test]
fn understated_load_attracts_only_twice_the_keys() {
    let load = |index| Some(if index == node(1) { 0 } else { u64::MAX });
    let mut placement = Placement::new(&roster(1..=100), load);
    let rng = &mut StdRng::seed_from_u64(3);
    let placed = (0..4000).map(|_| placement.place(Shape::new(3, 5), rng).unwrap());
    // An even part would be 200.
    let attracted = placed.filter(|committee| committee.member(node(1)).is_some()).count();
    assert!((300..460).contains(&attracted), "{attracted}");
}

#[test]
fn placement_names_what_the_roster_lacks() {
    // These five nodes have one provider.
    let mut placement =
        Placement::new(&roster(1..=40), |index| (index.get() % 8 == 0).then_some(0));
    let mut place = |shape| placement.place(shape, &mut rand::rng());
    assert_eq!(place(Shape::new(3, 6)), Err(PlacementError::FewNodes { size: 6, available: 5 }));
    let mut shape = Shape::new(4, 5);
    assert_eq!(
        place(shape),
        Err(PlacementError::FewHolders { per_provider: 3, per_jurisdiction: 1 })
    );
    (shape.danger_concentrated, shape.acknowledge_fragile) = (true, true);
    assert_eq!(members(&place(shape).unwrap()), [8, 16, 24, 32, 40]);
}

#[tokio::test]
async fn lapse_of_a_committee_leaves_its_key_active() {
    let (estate, state) = Estate::start(8, 1);
    let committee = members(&estate.committees[0]);
    estate.lapses.lock().unwrap().clone_from(&committee);
    let page = ListKeysRequest { page_size: 10, after: String::new() };
    let listed = state.directory.list_keys(page, deadline()).await.unwrap();
    assert_eq!((&*listed.keys[0].state, &listed.keys[0].serving), ("active", &committee));
    assert!(estate.lapses.lock().unwrap().is_empty());
}

#[tokio::test]
async fn liar_hides_no_order_behind_its_digests() {
    let (estate, state) = Estate::start(8, 2100);
    let missed = state.orders.gather_missed(node(3), deadline()).await.unwrap();
    assert!(missed.orders.is_empty());
    let missed = state.orders.gather_missed(node(2), deadline()).await.unwrap();
    assert_eq!(missed.orders, [estate.orders[0].signed().to_bytes()]);
    assert!(estate.orders_sent.load(Relaxed) < 100, "only one bucket differs");

    assert_eq!(state.orders.gather(deadline(), |_| true).await.unwrap().orders.len(), 2100);
    assert!(estate.orders_sent.load(Relaxed) < 2400, "most orders are read once");
}

#[tokio::test]
async fn unfinished_reading_of_orders_is_no_success() {
    let (estate, state) = Estate::start(8, 2100);
    state.orders.measure_orders(&[node(3)], deadline()).await;
    let soon = || Deadline::after(Duration::from_secs(3));
    *estate.endless.lock().unwrap() = vec![1, 3, 4, 5, 6, 7, 8];
    assert!(!state.catch_up.bring_orders(node(2), soon()).await);
    assert!(state.orders.gather(soon(), |_| true).await.is_err());
}

#[tokio::test]
async fn lagging_head_costs_no_reading_of_all_orders() {
    let (estate, state) = Estate::start(8, 3);
    let heads = HeadsRequest { key: Estate::name(0).to_string() };
    let heads = OrdersService(state).heads(request(OPERATOR, heads)).await.unwrap();
    assert_eq!(heads.get_ref().key_head, estate.orders[0].hash().0);
    assert_eq!(estate.orders_sent.load(Relaxed), 0);
}

#[tokio::test]
async fn forged_record_in_a_batch_is_ignored() {
    let (estate, state) = Estate::start(8, 12);
    let _ceremonies = [(); 32].map(|()| state.postman.ceremony());
    let mut lookups = JoinSet::new();
    for name in (0..12).map(Estate::name) {
        let state = Arc::clone(&state);
        lookups
            .spawn(async move { (state.fresh_record(&name, 1, deadline()).await.unwrap(), name) });
    }
    for (known, name) in lookups.join_all().await {
        assert_eq!((&known.public().key, known.public().epoch.number), (&name, 1));
    }
    assert!((8..48).contains(&estate.batches.load(Relaxed)));
}

#[tokio::test]
async fn nodes_without_batched_lookups_are_asked_singly() {
    let state = start(Behaviour::Honest);
    let _ceremonies = [(); 32].map(|()| state.postman.ceremony());
    let known = state.fresh_record(&"payroll".parse().unwrap(), 1, deadline()).await.unwrap();
    assert_eq!(known.public().key.as_str(), "payroll");
}
