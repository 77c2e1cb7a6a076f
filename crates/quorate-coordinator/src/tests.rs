//! Tests of a coordinator's services against three mock nodes, one of which hangs or lies.

pub(crate) mod dealers;
pub(crate) mod estate;
pub(crate) mod fixtures;
mod lists;
mod lookups;
pub(crate) mod mock;
mod relay;
mod scale;

use crate::{
    api::{backups::BackupsService, keys::KeysService, orders::OrdersService},
    timing,
};
use fixtures::*;
use mock::{Behaviour, start};
use quorate_rpc::{
    Deadline, Peer,
    v1::{keys_server::Keys, orders_server::Orders, *},
};
use quorate_types::{Format, Roster};
use tonic::Request;

fn request<T>(caller: u8, message: T) -> Request<T> {
    let mut request = Request::new(message);
    let peer = Peer { key: key(caller).public(), addr: ([127, 0, 0, 1], 0).into() };
    request.extensions_mut().insert(peer);
    request
}

fn deadline() -> Deadline {
    Deadline::after(timing::CATCH_UP_TIMEOUT)
}

#[tokio::test]
async fn client_lists_keys_while_a_node_hangs() {
    let service = KeysService(start(Behaviour::Hangs));
    let page = service.list_keys(request(CLIENT, ListKeysRequest::default())).await.unwrap();
    assert_eq!(page.get_ref().keys[0].name, "payroll");
}

#[tokio::test]
async fn client_lists_orders_while_a_node_hangs() {
    let service = OrdersService(start(Behaviour::Hangs));
    let page = service.list(request(CLIENT, ListOrdersRequest::default())).await.unwrap();
    assert_eq!(page.get_ref().orders, [genesis(&service.0.cluster(), 1).signed().to_bytes()]);
}

#[tokio::test]
async fn survey_reaches_others_while_a_node_hangs() {
    let service = KeysService(start(Behaviour::Hangs));
    let message = SurveyKeyRequest { name: "payroll".into(), version: 1 };
    let survey = service.survey(request(OPERATOR, message)).await.unwrap().into_inner();
    let answers: Vec<_> = survey.nodes.into_iter().map(|node| node.answer).collect();
    assert_eq!(answers, [vec![], vec![2], vec![3]]);
}

#[tokio::test]
async fn roster_reaches_others_while_a_node_hangs() {
    let service = OrdersService(start(Behaviour::Hangs));
    let cluster = service.0.cluster();
    let next = Roster { version: 2, previous: cluster.roster_hash(), ..cluster.roster().clone() };
    let rosters = vec![sign_roster(&next, cluster.fingerprint()).to_bytes()];
    let response = service.put_roster(request(OPERATOR, PutRosterRequest { rosters })).await;
    assert_eq!(response.unwrap().get_ref().missing, [1]);
}

#[tokio::test]
async fn newer_record_does_not_hide_requested_version() {
    let state = start(Behaviour::Lies);
    let known = state.fresh_record(&"payroll".parse().unwrap(), 1, deadline()).await.unwrap();
    assert_eq!(known.public().version.get(), 1);
}

#[tokio::test]
async fn record_of_departed_members_is_fetched_again() {
    let (state, name) = (start(Behaviour::Honest), "payroll".parse().unwrap());
    let is_cached = async || {
        let first = state.directory.record(&name, 1, deadline()).await.unwrap();
        std::sync::Arc::ptr_eq(&first, &state.directory.record(&name, 1, deadline()).await.unwrap())
    };
    assert!(is_cached().await);
    let cluster = state.cluster();
    let mut next =
        Roster { version: 2, previous: cluster.roster_hash(), ..cluster.roster().clone() };
    (next.nodes[0].identity, next.nodes[1].identity) = (key(41).public(), key(42).public());
    let rosters = vec![sign_roster(&next, cluster.fingerprint()).to_bytes()];
    let service = OrdersService(state.clone());
    service.put_roster(request(OPERATOR, PutRosterRequest { rosters })).await.unwrap();
    assert!(!is_cached().await);
}

#[tokio::test]
async fn wrong_page_does_not_block_a_catch_up() {
    let state = start(Behaviour::Lies);
    let order = genesis(&state.cluster(), 1).hash();
    assert_eq!(state.catch_up.bring_chain(node(3), &order, deadline()).await, Ok((1, None)));
}

#[tokio::test]
async fn oversized_report_does_not_block_an_inquiry() {
    let state = start(Behaviour::Lies);
    let checkpoint = state.pool.carry_inquiry(node(3), b"inquiry", deadline()).await.unwrap();
    assert_eq!(checkpoint.told, [2]);
}

#[tokio::test]
async fn refused_ceremony_is_counted_as_failed() {
    use tokio_stream::StreamExt;
    let service = OrdersService(start(Behaviour::Honest));
    let order = genesis(&service.0.cluster(), 1).signed().to_bytes();
    let response = service.submit(request(OPERATOR, SubmitOrderRequest { order, deals: false }));
    let mut progress: Vec<_> = response.await.unwrap().into_inner().collect().await;
    assert_eq!(progress.pop().unwrap().unwrap().step, "failed");
    let metrics = service.0.metrics.text();
    assert!(metrics.contains("ceremonies_total{outcome=\"Failed\"} 1"), "{metrics}");
}

#[tokio::test]
async fn clients_only_read_through_the_relay() {
    use quorate_recovery::Call;
    use recovery_server::Recovery;
    let service = BackupsService(dealers::Dealers::start().1);
    let (read, back) = (Call::Read([1; 32]), Call::Back(Default::default(), Vec::new()));
    for (caller, call, passes) in [
        (CLIENT, &read, true),
        (CLIENT, &back, false),
        (COORDINATOR, &back, false),
        (OPERATOR, &back, true),
    ] {
        let message = RecoveryRequest { node: 2, call: call.to_bytes() };
        let refusal = service.call(request(caller, message)).await.err().map(|s| s.code());
        assert_eq!(refusal, (!passes).then_some(tonic::Code::PermissionDenied));
    }
}

#[tokio::test]
async fn move_of_a_recovery_is_not_submitted() {
    let service = OrdersService(start(Behaviour::Honest));
    let mut moved = dealers::Dealers::refresh_order(&service.0.cluster());
    moved.nonce[..4].copy_from_slice(b"QRCV");
    let message = SubmitOrderRequest { order: sign(&moved).to_bytes(), deals: false };
    let refusal = service.submit(request(OPERATOR, message)).await.unwrap_err();
    assert!(refusal.message().contains("quorate recovery run"), "{refusal}");
}

#[tokio::test]
async fn healthcheck_passes_with_a_long_roster_chain() {
    let channel = start(Behaviour::Honest).pool.channel(node(1)).unwrap();
    crate::api::healthcheck::probe(channel, deadline()).await.unwrap();
}
