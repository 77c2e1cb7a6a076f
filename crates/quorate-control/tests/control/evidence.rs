//! Missing evidence never counts as absence.

use crate::{
    requests::{self, Request, allows, covering},
    world::{self, NOW, Rng, cases},
};
use quorate_board::{
    Held, Notice, Posting, Section, SignedPosting, VerifiedPosting, approvals, mandate,
};
use quorate_control::{
    assemble::{Inventory, Listed, Nodes, Postings, Reports, assemble},
    decision::Decision,
    diff::{Fact, diff},
    snapshot::{Doubt, Snapshot, Unknown},
};
use quorate_types::{
    Action, Format, Grantee, Hash, KeyGrant, KeyVersion, Millis, Order, Reshare, Revised,
    RotateKey, SetAccess, SetGroup, authority::Link,
};

#[test]
fn access_that_a_quorum_serves_is_never_overlooked() {
    cases(1500, overlooks_nothing);
}

#[test]
#[ignore = "tool: 100,000 cases, which `.ci/long control` runs optimised"]
fn properties_of_evidence_hold_at_length() {
    cases(100_000, overlooks_nothing);
}

/// Five nodes hold different parts of one key's history, and some of them answer.
fn overlooks_nothing(rng: &mut Rng) {
    let (name, mut cluster) = (world::key_name(0), world::empty());
    let create = world::version(rng, &cluster, name.clone());
    let (mut orders, mut states) = (Vec::new(), Vec::new());
    for at in 0..=rng.below(5) {
        orders.push(cluster.draft(match rng.below(5) {
            _ if at == 0 => Action::CreateKey(create.clone()),
            0 => Action::RevokeClient { client: world::client(at - 1).client },
            1 => Action::SetGroup(world::group(rng, world::group_name(0))),
            _ => Action::SetAccess(world::access(rng, name.clone())),
        }));
        cluster.enact(&orders[at]);
        states.push(cluster.clone());
    }
    let last = orders.len() - 1;
    let reached = [(); 5].map(|()| if rng.chance(65) { last } else { rng.below(last + 1) });
    let answering = Vec::from_iter((1..=5).filter(|_| rng.chance(80)));
    let at = |node: u16| reached[usize::from(node) - 1];
    let holders = |order| Vec::from_iter(answering.iter().copied().filter(|n| at(*n) >= order));
    let held = Vec::from_iter((0..).zip(orders).map(|(number, order)| (order, holders(number))));
    let seen = observe(&reports(&held, &answering));
    if answering.len() < 3 {
        return assert!(seen.keys.is_err() && seen.clients.is_err() && seen.groups.is_err());
    }
    if answering.len() == 5 && reached == [last; 5] {
        let mut changes = diff(&seen, &cluster);
        // A prediction remembers the clients that only a replaced grant has named.
        changes.retain(|change| !matches!(change.after, Some(Fact::Client(_))));
        assert!(changes.is_empty() && seen.doubts.is_empty(), "{changes:#?} {:?}", seen.doubts);
    }
    for request in requests::sample(rng).iter().filter(|request| request.key == name) {
        let serving = create.committee.indices().filter(|n| allows(&states[at(n.get())], request));
        if serving.count() >= create.committee.threshold().as_usize() {
            assert!(allows(&seen, request) || is_doubted(&seen, request), "{request:?}");
        }
    }
}

/// Returns whether a snapshot states a doubt that could account for a request.
fn is_doubted(seen: &Snapshot, request: &Request) -> bool {
    seen.doubts.iter().any(|doubt| match doubt {
        Doubt::Disputed(subject @ Revised::Access(_)) => {
            let mut rivals =
                seen.settings[subject].rivals.iter().flat_map(|r| covering(r, request));
            rivals.any(
                |to| !matches!(to, Grantee::Client { client, .. } if *client != request.client),
            )
        }
        other => matches!(other, Doubt::SilentQuorum(_) | Doubt::Disputed(Revised::Group(_))),
    })
}

fn nodes(indices: &[u16]) -> Nodes {
    indices.iter().copied().map(world::node).collect()
}

/// Returns the reports of nodes that hold some orders, and the first version of the first key.
fn reports(held: &[(Decision, Vec<u16>)], answering: &[u16]) -> Reports {
    let listed = held.iter().map(|(decision, _)| Listed {
        link: Link { hash: decision.stamp.order, order: decision.order().unwrap().clone() },
        is_mandated: false,
        has_fallen: false,
    });
    let orders = held.iter().filter(|(_, by)| !by.is_empty());
    let inventory = Inventory {
        answered: nodes(answering),
        orders: orders.map(|(decision, by)| (decision.stamp.order, nodes(by))).collect(),
        versions: [(world::key_name(0), [(KeyVersion::FIRST, nodes(answering))].into())].into(),
        ..Inventory::default()
    };
    Reports {
        orders: Some(Ok(listed.collect())),
        inventory: Some(Ok(inventory)),
        ..Reports::default()
    }
}

fn observe(reports: &Reports) -> Snapshot {
    assemble(world::empty().cluster, NOW, reports)
}

const ALL: [u16; 5] = [1, 2, 3, 4, 5];

/// Returns the creation of a key, a drain of its fifth node, and a refresh.
fn drained() -> [Decision; 3] {
    let (cluster, terms) =
        (world::empty(), world::creation(world::key_name(0), world::committee(&ALL, 3)));
    let after = |earlier: &Decision, first_number| {
        let moved =
            Reshare { first_number, ..world::reshare(&terms, world::committee(&ALL[..4], 3)) };
        let order = cluster.draft(Action::Reshare(moved)).order().unwrap().clone();
        Decision::from_order(Order { predecessor: earlier.stamp.order, ..order })
    };
    let created = cluster.draft(Action::CreateKey(terms.clone()));
    let drain = after(&created, 2000);
    let refresh = after(&drain, 4000);
    [created, drain, refresh]
}

#[test]
fn terms_follow_the_chain_that_nodes_hold() {
    let [created, drain, refresh] = drained();
    let mut held = [(created, ALL.to_vec()), (drain.clone(), vec![]), (refresh, vec![])];
    let newest = |held: &[_]| {
        let version =
            observe(&reports(held, &ALL)).key(&world::key_name(0)).unwrap().newest().clone();
        (version.terms.committee.size(), version.moved)
    };
    assert_eq!(newest(&held), (5, None), "a coordinator alone adds no order");
    held[2].1 = ALL.to_vec();
    assert_eq!(newest(&held), (4, Some(drain.stamp)));
}

#[test]
fn last_order_of_a_schedule_decides() {
    let (cluster, [created, ..]) = (world::empty(), drained());
    let mut create = created.order().unwrap().action.create_key().unwrap().clone();
    create.version = KeyVersion::new(2).unwrap();
    let (mut held, mut predecessor) = (vec![(created, ALL.to_vec())], Hash::default());
    for times in [5, 0, 7, 0] {
        create.first_number += 1024;
        let rotate = RotateKey {
            create: create.clone(),
            from: NOW,
            every: 60,
            times,
            until: NOW.plus(600_000),
        };
        let order = cluster.draft(Action::RotateKey(rotate)).order().unwrap().clone();
        let next = Decision::from_order(Order { predecessor, ..order });
        predecessor = next.stamp.order;
        held.push((next, ALL.to_vec()));
        let seen = observe(&reports(&held, &ALL));
        let running = seen.running_rotation(seen.key(&create.name).unwrap());
        assert_eq!(running.map_or(0, |rotation| rotation.schedule.times), times);
    }
    // Nodes do not list a superseded order, and the one before it is still not the last.
    held.remove(2);
    let seen = observe(&reports(&held, &ALL));
    assert_eq!(seen.running_rotation(seen.key(&create.name).unwrap()), None);
    assert!(seen.doubts.is_empty());
    // The gap could hide a fork once nodes disagree.
    held[3].1 = vec![1, 2, 3];
    let missing = held[2].0.order().unwrap().predecessor;
    assert!(observe(&reports(&held, &ALL)).doubts.contains(&Doubt::Order(missing)));
}

#[test]
fn withheld_orders_and_unanswered_rules_are_unknown() {
    let mut reports = reports(&drained().map(|order| (order, ALL.to_vec())), &ALL);
    reports.orders.as_mut().unwrap().as_mut().unwrap().pop();
    let annexes = nodes(&[1, 2]).into_iter().map(|node| (node, Vec::new())).collect();
    reports.board.insert(Section::Cooling, Ok(Postings { annexes, ..Postings::default() }));
    let seen = observe(&reports);
    assert_eq!(seen.keys, Err(Unknown::Withheld));
    assert_eq!(seen.rules, Err(Unknown::TooFewNodes { answered: 2, nodes: 5 }));
    assert_eq!(seen.mandates, Err(Unknown::OutOfScope));
}

#[test]
fn schedule_outlasts_a_later_move() {
    let ([created, drain, _], name) = (drained(), world::key_name(0));
    let mut create = world::creation(name.clone(), world::committee(&ALL, 3));
    (create.version, create.first_number) = (KeyVersion::new(2).unwrap(), 1025);
    let rotate = RotateKey { create, from: NOW, every: 60, times: 5, until: NOW.plus(600_000) };
    let held = [created, world::empty().draft(Action::RotateKey(rotate)), drain];
    let seen = observe(&reports(&held.map(|order| (order, ALL.to_vec())), &ALL));
    assert!(seen.running_rotation(seen.key(&name).unwrap()).is_some());
}

#[test]
fn silent_nodes_are_a_quorum_only_of_a_version_that_exists() {
    let ([created, ..], name, second) =
        (drained(), world::key_name(0), KeyVersion::new(2).unwrap());
    let mut create = world::creation(name.clone(), world::committee(&[3, 4, 5], 2));
    (create.version, create.first_number) = (second, 1025);
    let order = world::empty().draft(Action::CreateKey(create)).order().unwrap().clone();
    let rotated = Decision::from_order(Order { predecessor: created.stamp.order, ..order });
    let mut reports = reports(&[created, rotated].map(|order| (order, vec![1, 2, 3])), &[1, 2, 3]);
    assert!(observe(&reports).doubts.is_empty());
    let inventory = reports.inventory.as_mut().unwrap().as_mut().unwrap();
    inventory.versions.get_mut(&name).unwrap().insert(second, nodes(&[3]));
    assert!(observe(&reports).doubts.contains(&Doubt::SilentQuorum(name)));
}

#[test]
fn client_is_forgotten_only_with_a_replaced_list_of_grants() {
    let group = |number| {
        let members = vec![world::client(number)];
        Action::SetGroup(SetGroup { members, ..SetGroup::initial(world::group_name(0)) })
    };
    let access = |number| {
        let to = world::client(number);
        let grants = vec![KeyGrant::new(Grantee::Client { client: to.client, name: to.name })];
        Action::SetAccess(SetAccess { name: world::key_name(0), revision: 0, grants })
    };
    let create = world::creation(world::key_name(0), world::committee(&ALL, 3));
    let mut cluster = world::empty();
    let held =
        [Action::CreateKey(create), group(0), group(1), access(2), access(3)].map(|action| {
            let order = cluster.draft(action);
            cluster.enact(&order);
            (order, ALL.to_vec())
        });
    let known = Vec::from_iter(observe(&reports(&held, &ALL)).clients.unwrap().into_keys());
    assert_eq!(known, [0, 1, 3].map(|number| world::client(number).client));
}

/// Returns whether a rule or a mandate is believed, and whether it is doubted, if so many of five
/// nodes have confirmed it and so many state that it is in force.
fn belief(notice: &Notice, confirming: usize, stating: usize) -> (bool, bool) {
    let cluster = world::empty().cluster;
    let signed = SignedPosting::unsigned(&Posting::new(&cluster, NOW, Millis::DAY, notice.clone()));
    let (hash, posting) = (signed.hash(), VerifiedPosting::verify(&cluster, &signed).unwrap());
    let annex = match notice {
        Notice::Mandate(_) => {
            mandate::InForce(vec![mandate::Used { posting: hash, keys: 0 }]).to_bytes()
        }
        _ => approvals::InForce(vec![hash]).to_bytes(),
    };
    let mut postings = Postings::default();
    postings
        .sheet
        .0
        .insert(hash, Held { posting: posting.into(), arrived: NOW, confirmed: Some(NOW) });
    postings.confirmed.insert(hash, nodes(&ALL[..confirming]));
    postings.annexes.extend(ALL.map(|at| (world::node(at), Vec::new())));
    postings.annexes.extend(ALL[..stating].iter().map(|at| (world::node(*at), annex.clone())));
    let board = [(notice.section(), Ok(postings))].into();
    let seen = observe(&Reports { board, ..Reports::default() });
    let believed = seen.approvals.iter().flatten().count() + seen.mandates.iter().flatten().count();
    (believed == 1, seen.doubts.contains(&Doubt::Order(hash)))
}

#[test]
fn posting_is_believed_of_most_nodes_and_doubted_if_a_quorum_may_differ() {
    cases(1, |rng| {
        let rule = Notice::ApprovalRule(world::approval(rng, &world::empty()));
        let beliefs = [4, 3, 2, 1].map(|count| belief(&rule, count, count));
        assert_eq!(beliefs, [(true, false), (true, true), (false, true), (false, false)]);
        let mut terms = world::mandate(rng);
        let beliefs = [3, 2, 1].map(|count| belief(&Notice::Mandate(terms.clone()), 5, count));
        assert_eq!(beliefs, [(true, false), (false, true), (false, false)]);
        // Nodes no longer state a mandate that has expired.
        terms.until = Some(Millis(NOW.0 - 1));
        assert_eq!(belief(&Notice::Mandate(terms), 5, 0), (true, false));
    });
}
