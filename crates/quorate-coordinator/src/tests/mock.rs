//! Nodes on loopback with canned answers about one key, `payroll`.

use super::fixtures::{COORDINATOR, cluster, genesis, key, node, record};
use super::{dealers::Dealers, estate::Estate};
use crate::{state::State, timing};
use quorate_ceremony::SurveyAnswer;
use quorate_rpc::{
    Class, MAX_REQUEST_BYTES, Server,
    v1::{step_result::Outcome, *},
};
use quorate_types::{
    BootId, Checkpoint, Cluster, Extent, Format, Hash, Millis, PeerReport, SignedCheckpoint,
    SignedPeerReport, VerifiedOrder,
};
use std::{future::pending, sync::Arc};
use tokio::net::TcpListener;
use tonic::{Request, Response, Status};

#[derive(Clone, Copy)]
pub(crate) enum Behaviour {
    Honest,
    /// Accepts calls and never answers.
    Hangs,
    /// Accepts connections, and answers not even a ping.
    Silent,
    /// Shows version 2 of the key in place of version 1, and sends oversized reports.
    Lies,
    /// Answers requests for keys with this function.
    Lists(fn(&ListKeysRequest) -> ListKeysResponse),
    /// Reports that a client may read no key, and refuses its requests.
    Denies,
    /// Holds no order, and fails whenever it is brought one.
    DropsOrders,
    /// Reports the key's birth in a survey, and refuses to prepare with this code.
    Refuses(u16),
    /// Is one of many nodes with many keys.
    Among(&'static Estate),
    /// Keeps papers, and deals its share to custodians.
    Deals(&'static Dealers),
}

/// Starts three nodes and returns a coordinator's state for them. Nodes 2 and 3 are honest.
pub(crate) fn start(first: Behaviour) -> Arc<State> {
    start_with_keys(first, &["payroll".into()])
}

/// Starts nodes that list these sorted names. Clients may read those without `hidden` in them.
pub(super) fn start_with_keys(first: Behaviour, names: &[String]) -> Arc<State> {
    start_all([first, Behaviour::Honest, Behaviour::Honest], names)
}

/// Starts three nodes that take part in backups.
pub(super) fn start_dealers(dealers: &'static Dealers) -> Arc<State> {
    start_all([Behaviour::Deals(dealers); 3], &[])
}

pub(crate) fn start_all(behaviours: [Behaviour; 3], names: &[String]) -> Arc<State> {
    let listeners = [(); 3].map(|()| quorate_rpc::listen(([127, 0, 0, 1], 0).into()).unwrap());
    let cluster = cluster(listeners.each_ref().map(|port| port.local_addr().unwrap().port()));
    for ((index, listener), behaviour) in (1..).zip(listeners).zip(behaviours) {
        let mock = Mock { index, behaviour, cluster: cluster.clone(), names: names.to_vec() };
        serve(mock, listener);
    }
    let name = "coordinator".parse().unwrap();
    Arc::new(State::new(cluster, &key(COORDINATOR), name, timing::DEFAULT_STEP_TIMEOUT).unwrap())
}

/// Starts a node of an estate.
pub(super) fn start_among(estate: &'static Estate, index: u8, listener: TcpListener) {
    let cluster = estate.cluster.clone();
    serve(
        Mock { index, behaviour: Behaviour::Among(estate), cluster, names: Vec::new() },
        listener,
    );
}

fn serve(mock: Mock, listener: TcpListener) {
    if matches!(mock.behaviour, Behaviour::Silent) {
        tokio::spawn(async move { (pending::<()>().await, listener) });
        return;
    }
    let class = Class::ceremony();
    let server = match mock.behaviour {
        Behaviour::Among(_) => Server::builder(&Estate::identity(mock.index.into()))
            .unwrap()
            .add_service(&class, epochs_server::EpochsServer::new(mock.clone()))
            .add_service(&class, lookups_server::LookupsServer::new(mock.clone())),
        Behaviour::Deals(_) => Server::builder(&key(mock.index))
            .unwrap()
            .add_service(&class, recovery_server::RecoveryServer::new(mock.clone()))
            .add_service(&class, history_server::HistoryServer::new(mock.clone())),
        // The others lack those services, like nodes of an earlier release.
        _ => Server::builder(&key(mock.index)).unwrap(),
    };
    server
        .add_service(&class, node_server::NodeServer::new(mock.clone()))
        .add_service(&class, keys_server::KeysServer::new(mock.clone()))
        .add_service(&class, orders_server::OrdersServer::new(mock.clone()))
        .add_service(&class, chains_server::ChainsServer::new(mock.clone()))
        .add_service(&class, readers_server::ReadersServer::new(mock.clone()))
        .add_service(&class, ceremony_server::CeremonyServer::new(mock))
        .serve(listener, pending())
        .unwrap();
}

#[derive(Clone)]
struct Mock {
    index: u8,
    behaviour: Behaviour,
    cluster: Cluster,
    names: Vec<String>,
}

impl Mock {
    fn estate(&self) -> Option<&Estate> {
        match self.behaviour {
            Behaviour::Among(estate) => Some(estate),
            _ => None,
        }
    }

    fn dealers(&self) -> Option<&Dealers> {
        match self.behaviour {
            Behaviour::Deals(dealers) => Some(dealers),
            _ => None,
        }
    }

    fn genesis(&self) -> VerifiedOrder {
        genesis(&self.cluster, if matches!(self.behaviour, Behaviour::Lies) { 2 } else { 1 })
    }

    fn orders(&self) -> Vec<Vec<u8>> {
        if matches!(self.behaviour, Behaviour::DropsOrders) {
            return Vec::new();
        }
        vec![self.genesis().signed().to_bytes()]
    }

    fn signed_checkpoint(&self) -> Vec<u8> {
        let checkpoint = Checkpoint {
            node: node(self.index),
            boots: 1,
            boot: BootId([1; 16]),
            started: Millis(1),
            began: Extent::default(),
            extent: Extent::default(),
            head: Hash::default(),
            at: Millis(1),
        };
        SignedCheckpoint::sign(checkpoint, self.cluster.fingerprint(), &key(self.index)).to_bytes()
    }

    fn peer_report(&self) -> Vec<u8> {
        if matches!(self.behaviour, Behaviour::Lies) {
            // This fits into a message alone, but not beside another report.
            return vec![0; MAX_REQUEST_BYTES - 16];
        }
        let report = PeerReport {
            from: node(self.index),
            to: node(3),
            nonce: [0; 32],
            at: Millis(1),
            keys: Vec::new(),
            holds: Vec::new(),
        };
        SignedPeerReport::sign(report, self.cluster.fingerprint(), &key(self.index)).to_bytes()
    }
}

/// Implements a service. A method with a closure returns its result, and the others the default.
macro_rules! service {
    ($service:path; $($method:ident($request:ty) -> $response:ty $(= $answer:expr)?;)* $({ $($rest:tt)* })?) => {
        #[tonic::async_trait]
        impl $service for Mock {
            $(async fn $method(&self, call: Request<$request>) -> Result<Response<$response>, Status> {
                if matches!(self.behaviour, Behaviour::Hangs) {
                    return pending().await;
                }
                let answers: &[fn(&Self, $request) -> $response] = &[$($answer)?];
                let answer = answers.first().map(|answer| answer(self, call.into_inner()));
                let mut response = Response::new(answer.unwrap_or_default());
                quorate_rpc::haste::state_ordered(response.metadata_mut(), 1);
                Ok(response)
            })*
            $($($rest)*)?
        }
    };
}

service! {
    node_server::Node;
    get_key(GetKeyRequest) -> GetKeyResponse = |mock, request| {
        if let Some(estate) = mock.estate() {
            return estate.record(mock.index, &request.name);
        }
        if let Some(dealers) = mock.dealers() {
            return dealers.record(&mock.cluster);
        }
        GetKeyResponse { record: record(&mock.genesis()).to_bytes(), ..Default::default() }
    };
    list_keys(ListKeysRequest) -> ListKeysResponse = |mock, request| match mock.behaviour {
        Behaviour::Lists(list) => list(&request),
        Behaviour::Among(estate) => estate.keys(mock.index, &request),
        Behaviour::Deals(dealers) => dealers.keys(mock.index),
        _ => page(mock.names.iter().cloned(), &request),
    };
    report(ReportRequest) -> ReportResponse = |mock, _| {
        ReportResponse { report: mock.peer_report(), orders: Vec::new() }
    };
    checkpoint(CheckpointRequest) -> CheckpointResponse = |mock, request| {
        // The answer names the peers whose reports have arrived.
        let reports = request.reports.iter().flat_map(|bytes| SignedPeerReport::from_bytes(bytes));
        let told = reports.map(|signed| signed.report.from.get().into()).collect();
        let checkpoint = mock.signed_checkpoint();
        CheckpointResponse { checkpoint, told, quarantined: true, ..Default::default() }
    };
    evaluate(NodeEvaluateRequest) -> NodeAnswer = |mock, _| {
        let outcome = match mock.behaviour {
            Behaviour::Denies => Some(node_answer::Outcome::Refusal(Vec::new())),
            _ => mock.estate().map(|_| node_answer::Outcome::Sealed(Vec::new())),
        };
        NodeAnswer { node: mock.index.into(), outcome, ..Default::default() }
    };
    key_state(KeyStateRequest) -> KeyStateResponse;
    status(NodeStatusRequest) -> NodeHealth;
    witness(WitnessRequest) -> WitnessResponse;
}

service! {
    orders_server::Orders;
    list(ListOrdersRequest) -> ListOrdersResponse = |mock, request| {
        if let Some(estate) = mock.estate() {
            return estate.orders(mock.index, &request);
        }
        ListOrdersResponse { orders: mock.orders(), next: 0 }
    };
    get_roster(RosterRequest) -> RosterResponse = |_, _| {
        RosterResponse { version: 1, ..Default::default() }
    };
    put_roster(PutRosterRequest) -> PutRosterResponse = |_, request| {
        PutRosterResponse { version: 1 + request.rosters.len() as u32, missing: Vec::new() }
    };
    deal(OwnerDealingRequest) -> OwnerDealingResponse;
    export(ExportRequest) -> ExportResponse;
    heads(HeadsRequest) -> HeadsResponse = |mock, request| {
        if let Some(estate) = mock.estate() {
            return estate.heads(mock.index, &request.key);
        }
        HeadsResponse { key_order: mock.genesis().signed().to_bytes(), ..Default::default() }
    };
    {
        type SubmitStream = tokio_stream::Empty<Result<OrderProgress, Status>>;

        async fn submit(
            &self,
            _: Request<SubmitOrderRequest>,
        ) -> Result<Response<Self::SubmitStream>, Status> {
            if matches!(self.behaviour, Behaviour::DropsOrders) {
                return Err(Status::unavailable("the node is busy"));
            }
            Ok(Response::new(tokio_stream::empty()))
        }
    }
}

service! {
    lookups_server::Lookups;
    records(StepRequest) -> StepResponse = |mock, request| {
        mock.estate().unwrap().records(mock.index, &request)
    };
    order_digests(OrderDigestsRequest) -> OrderDigestsResponse = |mock, _| {
        mock.estate().unwrap().digests(mock.index)
    };
    chain_heads(StepRequest) -> StepResponse;
}

service! {
    chains_server::Chains;
    read(ReadChainRequest) -> ReadChainResponse = |mock, request| {
        if let Some(estate) = mock.estate() {
            return estate.chain(mock.index, &request.order);
        }
        ReadChainResponse { orders: mock.orders() }
    };
    follow(FollowChainRequest) -> FollowChainResponse = |mock, request| {
        let applied = u32::from(request.orders == mock.orders());
        FollowChainResponse { applied, ..Default::default() }
    };
}

service! {
    readers_server::Readers;
    readable(ReadableRequest) -> ReadableResponse = |mock, request| {
        let denies = matches!(mock.behaviour, Behaviour::Denies);
        let own = (0..).zip(request.keys).filter(|(_, name)| !denies && !name.contains("hidden"));
        let own = own.map(|(at, _)| at).collect();
        ReadableResponse { reader: Reader::Client.into(), own, unknown: Vec::new() }
    };
}

service! {
    ceremony_server::Ceremony;
    order(StepRequest) -> StepResponse = |_, _| step(Outcome::Done(Vec::new()));
    survey(StepRequest) -> StepResponse = |mock, _| {
        let birth = Some(record(&mock.genesis()));
        step(Outcome::Done(match mock.behaviour {
            Behaviour::Refuses(_) => SurveyAnswer { birth, ..Default::default() }.to_bytes(),
            _ => vec![mock.index],
        }))
    };
    prepare(StepRequest) -> StepResponse = |mock, _| {
        let code = match mock.behaviour {
            Behaviour::Refuses(code) => code,
            _ => quorate_ceremony::fault::NOT_DUE,
        };
        step(Outcome::Fault(StepFault { code: code.into(), ..Default::default() }))
    };
    deal(StepRequest) -> StepResponse;
    receive(StepRequest) -> StepResponse;
    activate(StepRequest) -> StepResponse;
    retire(StepRequest) -> StepResponse = |mock, request| {
        mock.estate().map(|estate| estate.retire(&request)).unwrap_or_default()
    };
}

service! {
    epochs_server::Epochs;
    served(ServedEpochsRequest) -> ServedEpochs = |mock, request| {
        mock.estate().unwrap().served(request.after)
    };
    superseded(ServedEpochs) -> ServedEpochs = |mock, page| {
        mock.estate().unwrap().superseded(mock.index, page)
    };
}

service! {
    recovery_server::Recovery;
    call(RecoveryRequest) -> RecoveryResponse = |mock, request| {
        let reply = mock.dealers().unwrap().answer(mock.index, &mock.cluster, &request.call);
        RecoveryResponse { reply: reply.to_bytes() }
    };
}

service! {
    history_server::History;
    arrivals(ArrivalsRequest) -> ArrivalsResponse = |mock, request| {
        mock.dealers().unwrap().arrivals(mock.index, request.nodes[0].after)
    };
    read(ReadHistoryRequest) -> ReadHistoryResponse;
}

// A coordinator whose roster chain exceeds the 4 MiB that gRPC accepts by default.
service! {
    keys_server::Keys;
    get_roster(GetRosterRequest) -> GetRosterResponse = |_, request| {
        let rosters = (request.after.unwrap_or(0)..500).map(|_| vec![0; 10_000]).collect();
        GetRosterResponse { rosters, version: None }
    };
    get_key(GetKeyRequest) -> GetKeyResponse;
    list_keys(ListKeysRequest) -> ListKeysResponse;
    key_state(KeyStateRequest) -> KeyStateResponse;
    evaluate(EvaluateRequest) -> EvaluateResponse;
    survey(SurveyKeyRequest) -> SurveyKeyResponse;
    status(StatusRequest) -> StatusResponse;
}

/// Returns a page of sorted names, cut as a node cuts it.
pub(super) fn page(
    names: impl IntoIterator<Item = String>,
    request: &ListKeysRequest,
) -> ListKeysResponse {
    let later = names.into_iter().filter(|name| *name > request.after);
    let mut later = later.map(|name| KeySummary { name, ..Default::default() });
    let keys: Vec<_> = later.by_ref().take(request.page_size as usize).collect();
    let next = later.next().and(keys.last()).map(|key| key.name.clone()).unwrap_or_default();
    ListKeysResponse { keys, next }
}

fn step(outcome: Outcome) -> StepResponse {
    StepResponse { results: vec![StepResult { outcome: Some(outcome) }] }
}
