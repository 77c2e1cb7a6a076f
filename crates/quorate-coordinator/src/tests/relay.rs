//! When the relay gives up on a node that answers nothing.

use super::{
    fixtures::{CLIENT, node},
    mock::{Behaviour, start_all},
    scale::use_of,
};
use crate::readers::Caller;
use quorate_rpc::{Deadline, v1::EvaluateRequest};
use quorate_types::{Format, Operation, RequestHead};
use std::time::Duration;

/// Returns whether a request to the silent node 1 and its `peers` ends long before its time limit.
async fn ends_early(peers: Behaviour, operation: Operation, avoid: &[u32], limit: u64) -> bool {
    let state = start_all([Behaviour::Silent, peers, peers], &[]);
    let request = use_of("payroll".parse().unwrap());
    let head = RequestHead { operation, ..RequestHead::from_bytes(&request.head).unwrap() };
    let request = EvaluateRequest { head: head.to_bytes(), avoid: avoid.to_vec(), ..request };
    state.directory.record(&head.key, 1, super::deadline()).await.unwrap();
    state.nodes.pool.silence(node(1)).await;
    let limit = Duration::from_secs(limit);
    let (caller, deadline) = (Caller::new(&super::request(CLIENT, ())), Deadline::after(limit));
    let response = state.relay.evaluate(None, caller, request, deadline).await.unwrap();
    assert!(response.failures.iter().any(|failure| failure.node == 1), "{response:?}");
    deadline.remaining() > limit / 2
}

#[tokio::test]
async fn silent_node_is_awaited_only_if_its_answer_could_help() {
    let (honest, denies) = (Behaviour::Honest, Behaviour::Denies);
    let ends = tokio::join!(
        ends_early(honest, Operation::Sign, &[3], 120),
        ends_early(honest, Operation::SignDigest, &[3], 120),
        ends_early(denies, Operation::Decrypt, &[], 120),
        ends_early(honest, Operation::Decrypt, &[3], 1),
    );
    assert_eq!(ends, (true, true, true, false));
}
