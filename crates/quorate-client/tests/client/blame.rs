//! Every lie, in every operation and position. One node never ends a call that others can answer,
//! and the coordinator is blamed only if fewer than `t` lying nodes cannot explain the evidence.

use crate::{
    cluster::{Coordinator, index},
    node::Behaviour,
    operation::{OPERATIONS, Operation, Scene},
};
use quorate_client::{
    Culprit, Error, NodeRef,
    transport::{Question, Replies, Reply, ReplyOutcome},
};
use quorate_types::RefusalReason;
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// The ways in which a node can fail a request, and whether its reply proves a lie.
fn lies() -> Vec<(Behaviour, bool)> {
    let plain = [
        (Behaviour::Lies, true),
        (Behaviour::Junk, true),
        (Behaviour::Short, true),
        (Behaviour::Garbles, false),
        (Behaviour::AtLimit, false),
        (Behaviour::AsksForContext, false),
        (Behaviour::NextEpoch, false),
        (Behaviour::OldAnswerKey, false),
        (Behaviour::Leaves, false),
        (Behaviour::Down, false),
    ];
    let refusals = RefusalReason::ALL.iter().flat_map(|reason| {
        let proven = *reason == RefusalReason::InvalidItem;
        [(Behaviour::Refuses(*reason), proven), (Behaviour::RefusesToSign(*reason), proven)]
    });
    plain.into_iter().chain(refusals).collect()
}

/// Whether a node with this behaviour does anything wrong there.
fn shows(behaviour: Behaviour, operation: Operation) -> bool {
    let late = matches!(behaviour, Behaviour::Leaves | Behaviour::RefusesToSign(_));
    operation == Operation::Sign || !late
}

fn indices(nodes: &[NodeRef]) -> Vec<usize> {
    nodes.iter().map(|n| usize::from(n.index.get())).collect()
}

#[tokio::test]
#[ignore = "ci"]
async fn lying_nodes_end_no_call() {
    let scene = Scene::new().await;
    for operation in OPERATIONS {
        for (lie, proven) in lies().into_iter().filter(|(lie, _)| shows(*lie, operation)) {
            // Up to `t − 1` of them, all among the first that are asked.
            for places in [&[1][..], &[2], &[3], &[1, 3]] {
                let row = format!("{operation:?}, {lie:?} at {places:?}");
                places.iter().for_each(|node| scene.fake.behave(*node, lie));
                let client = scene.fake.client(&[scene.fake.coordinator("coordinator")]);
                let report = scene.run(&client, operation).await;
                let report = report.unwrap_or_else(|error| panic!("{row}: {error}"));
                assert!(indices(&report.nodes).iter().all(|i| !places.contains(i)), "{row}");
                assert_eq!(indices(&report.liars), if proven { places } else { &[] }, "{row}");
                places.iter().for_each(|node| scene.fake.behave(*node, Behaviour::Honest));
            }
        }
    }
}

/// A liar and two outages leave no quorum; the coordinator has done nothing.
#[tokio::test]
async fn honest_coordinators_are_never_blamed() {
    let scene = Scene::new().await;
    [4, 5].iter().for_each(|node| scene.fake.behave(*node, Behaviour::Down));
    let patience = |lie| {
        let busy = RefusalReason::Busy;
        lie == Behaviour::Refuses(busy) || lie == Behaviour::RefusesToSign(busy)
    };
    for operation in OPERATIONS {
        for (lie, _) in lies() {
            if !shows(lie, operation) || patience(lie) {
                continue;
            }
            scene.fake.behave(2, lie);
            let client = scene.fake.client(&[scene.fake.coordinator("coordinator")]);
            let error = scene.run(&client, operation).await.unwrap_err();
            assert!(matches!(error, Error::NoQuorum { .. }), "{operation:?}, {lie:?}: {error}");
            assert!(error.to_string().contains("node-2 (CH)"), "{operation:?}, {lie:?}: {error}");
        }
    }
}

type Cheat = fn(&mut Coordinator);

fn changes_items(coordinator: &mut Coordinator) {
    coordinator.question = Some(Box::new(|question: &mut Question| {
        let mut items = question.items.to_vec();
        let last = items[0].len() - 1;
        items[0][last] ^= 1;
        question.items = items.into();
    }));
}

fn replies(coordinator: &mut Coordinator, change: fn(&mut Replies)) {
    coordinator.replies = Some(Box::new(change));
}

fn garbles(coordinator: &mut Coordinator) {
    replies(coordinator, |r| {
        r.answers.iter_mut().for_each(|a| a.outcome = ReplyOutcome::Sealed(vec![0; 300]));
    });
}

fn relabels(coordinator: &mut Coordinator) {
    replies(coordinator, |r| r.answers.iter_mut().for_each(|a| a.node = a.node % 5 + 1));
}

fn invents_nodes(coordinator: &mut Coordinator) {
    replies(coordinator, |r| r.answers.iter_mut().for_each(|a| a.node += 200));
}

fn drops(coordinator: &mut Coordinator) {
    replies(coordinator, |r| r.answers.clear());
}

/// A coordinator's manipulations of all replies, and whether each would need `t` lying nodes.
const CHEATS: [(Cheat, bool); 5] = [
    (changes_items, true),
    (garbles, true),
    (relabels, true),
    (invents_nodes, true),
    (drops, false),
];

#[tokio::test]
async fn cheating_coordinators_are_blamed_and_replaced() {
    let scene = Scene::new().await;
    for operation in OPERATIONS {
        for (row, (cheat, traceable)) in CHEATS.into_iter().enumerate() {
            let mut cheater = Coordinator::honest("mallory", &scene.fake);
            cheat(&mut cheater);
            let cheater = Arc::new(cheater);
            let both = scene.fake.client(&[Arc::clone(&cheater), scene.fake.coordinator("alice")]);
            let report = scene.run(&both, operation).await;
            let report = report.unwrap_or_else(|e| panic!("{operation:?}, cheat {row}: {e}"));
            assert!(report.liars.is_empty(), "{operation:?}, cheat {row}: {:?}", report.liars);

            let error = scene.run(&scene.fake.client(&[cheater]), operation).await.unwrap_err();
            let blamed = match &error {
                Error::Verification { culprit: Culprit::Coordinator(name), .. } => {
                    name == "mallory"
                }
                Error::NoQuorum { .. } => false,
                other => panic!("{operation:?}, cheat {row}: {other}"),
            };
            assert_eq!(blamed, traceable, "{operation:?}, cheat {row}: {error}");
        }
    }
}

/// Replies that no node would send, one at a time: a lying node could have done each.
#[tokio::test]
async fn one_spoilt_reply_costs_one_node() {
    let scene = Scene::new().await;
    for operation in OPERATIONS {
        let mut cheater = Coordinator::honest("mallory", &scene.fake);
        cheater.replies = Some(Box::new(|replies: &mut Replies| {
            let of_first = |reply: &&mut Reply| reply.node == u32::from(index(1).get());
            if let Some(reply) = replies.answers.iter_mut().find(of_first) {
                reply.outcome = ReplyOutcome::Refused(vec![0; 300]);
            }
        }));
        let client = scene.fake.client(&[Arc::new(cheater)]);
        let report = scene.run(&client, operation).await.unwrap();
        assert_eq!((indices(&report.nodes), indices(&report.liars)), (vec![2, 3, 4], vec![]));
    }
}

/// Nodes refuse requests that a coordinator has delayed, so the client tries another coordinator.
#[tokio::test]
async fn refusals_of_late_requests_go_elsewhere() {
    let scene = Scene::new().await;
    let late = Behaviour::Refuses(RefusalReason::Expired);
    (1..=5).for_each(|node| scene.fake.behave(node, late));
    let slow = Coordinator::honest("slow", &scene.fake);
    let fake = Arc::clone(&scene.fake);
    let mut quick = Coordinator::honest("quick", &scene.fake);
    let asked = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&asked);
    quick.question = Some(Box::new(move |_| {
        count.fetch_add(1, Ordering::Relaxed);
        (1..=5).for_each(|node| fake.behave(node, Behaviour::Honest));
    }));
    let client = scene.fake.client(&[Arc::new(slow), Arc::new(quick)]);
    scene.run(&client, Operation::Decrypt).await.unwrap();
    assert_eq!(asked.load(Ordering::Relaxed), 1);
}
