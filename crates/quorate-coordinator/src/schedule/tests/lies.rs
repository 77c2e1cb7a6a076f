//! Tests that fewer than `t` nodes can neither end a schedule nor excuse a missed ceremony.

use super::super::*;
use crate::{
    state::State,
    tests::{
        fixtures::{genesis, order, sign},
        mock::{Behaviour, start_all},
    },
};
use quorate_ceremony::fault::ORDER;

/// Returns clusters of 2 of 3 in which one node refuses with `code` and the others for another
/// reason, and one in which all give `code`. The first refusal names a failure, so the single node
/// takes each place in turn.
fn clusters(code: u16) -> impl Iterator<Item = (Arc<State>, bool)> {
    let [a, b] = [code, ORDER].map(Behaviour::Refuses);
    [([a, b, b], false), ([b, a, b], false), ([b, b, a], false), ([a, a, a], true)]
        .into_iter()
        .map(|(nodes, is_true)| (start_all(nodes, &[]), is_true))
}

#[tokio::test]
async fn one_node_cannot_end_a_rotation_schedule() {
    for (state, is_destroyed) in clusters(DESTROYED) {
        let cluster = state.cluster();
        let create = genesis(&cluster, 2).create_key().unwrap().clone();
        let until = Millis(10 * Millis::DAY);
        let rotate = RotateKey { create, from: Millis(1_000), every: 86_400, times: 1, until };
        let signed = sign(&order(&cluster, Action::RotateKey(rotate.clone())));
        let order = VerifiedOrder::verify(&cluster, &signed).unwrap();
        let slot = Slot::from_order(&order).unwrap();
        let next = state.scheduler.rotate_if_due(&slot, &order, &rotate, 0).await;
        assert_eq!(next.at == NEVER, is_destroyed);
        assert_eq!(state.metrics.text().contains("Failed"), !is_destroyed);
    }
}

#[tokio::test]
async fn one_node_cannot_end_a_refresh_schedule() {
    for (state, is_destroyed) in clusters(DESTROYED) {
        let order = genesis(&state.cluster(), 1);
        let slot = Slot::from_order(&order).unwrap();
        let repeat = Repeat { every: 86_400, times: 12, until: NEVER };
        let next = state.scheduler.reshare_if_due(&slot, &order, KeyVersion::FIRST, &repeat).await;
        assert_eq!(next == NEVER, is_destroyed);
    }
}

#[tokio::test]
async fn one_node_cannot_excuse_a_refresh_under_the_rule() {
    for (state, is_needless) in clusters(DESTROYED).chain(clusters(NOT_DUE)) {
        let version = ("payroll".parse().unwrap(), KeyVersion::FIRST);
        let failure = state.scheduler.refresh(false, version).await;
        assert_eq!(failure.is_none(), is_needless);
    }
}
