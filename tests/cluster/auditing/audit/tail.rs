//! `audit tail` through a coordinator that lies about logs, with the real one's key and address.

use super::run;
use quorate_client::Home;
use quorate_crypto::{IdentityKey, envelope::Cost};
use quorate_rpc::{
    Channel, Class, DialOptions, Dialer, Server,
    v1::{
        LogEntriesRequest, LogEntriesResponse, LogProveRequest, LogProveResponse, LogSearchRequest,
        LogSearchResponse, LogStateRequest, LogStateResponse, LogTileRequest, LogTileResponse,
        TailRequest, TailResponse,
        audit_server::{Audit, AuditServer},
        log_client::LogClient,
        log_server::{Log, LogServer},
    },
};
use quorate_tests::{Cluster, json, ok, stderr};
use quorate_types::{AuditEntry, Event, Format, Millis, Roster, keyfile};
use serde_json::{Value, json};
use std::{
    fs,
    process::Output,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};
use tonic::{Request, Response, Status};

const EDITED: u32 = 1;
const STALE: u32 = 2;
const PAGED: u32 = 3;
const DOWNGRADED: u32 = 4;

#[test]
fn lying_coordinator_cannot_falsify_a_tail() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    cluster.key("demo");
    ok(&run(&cluster, "operator-1", "audit verify"));
    cluster.stop_coordinator();
    let liar = Liar::new(&cluster);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _server = runtime.block_on(async {
        let address = liar.roster.coordinators[0].endpoint.as_str().parse().unwrap();
        (Server::builder(&liar.key).unwrap())
            .add_service(&Class::ceremony(), LogServer::new(liar.clone()))
            .add_service(&Class::ceremony(), AuditServer::new(liar.clone()))
            .serve(quorate_rpc::listen(address).unwrap(), std::future::pending())
            .unwrap()
    });

    for node in [EDITED, STALE] {
        fails(&tail(&cluster, node), &format!("an invalid answer about the log of node {node}"));
    }
    // Only the entries that are shown are fetched, and short pages lose none.
    let paged = verified(&tail(&cluster, PAGED));
    assert_eq!(liar.paged.load(Ordering::Relaxed), 3);
    let first = paged[0]["number"].as_u64().unwrap();
    assert!(first > 0 && paged[2]["number"] == first + 2, "{paged:?}");

    // The node itself disproves that it is of release 0.1.0. Without it, the home's pins do.
    verified(&tail(&cluster, DOWNGRADED));
    cluster.stop(4);
    fails(&tail(&cluster, DOWNGRADED), "relays no proofs of the log of node 4");
    fs::remove_dir_all(cluster.home("operator-1/pins")).unwrap();
    let unproven = tail(&cluster, DOWNGRADED);
    assert!(stderr(&unproven).contains("entries are unverified"), "{}", stderr(&unproven));
    let invented = json!([{ "number": 7, "at": 1, "event": "started", "verified": false }]);
    assert_eq!(json(&unproven), invented);
}

fn tail(cluster: &Cluster, node: u32) -> Output {
    run(cluster, "operator-1", &format!("--output json audit tail {node} -n 3"))
}

#[track_caller]
fn verified(output: &Output) -> Vec<Value> {
    let entries = json(output).as_array().unwrap().clone();
    assert!(entries.len() == 3 && entries.iter().all(|e| e["verified"] == true), "{entries:?}");
    assert!(!stderr(output).contains("unverified"), "{}", stderr(output));
    entries
}

#[track_caller]
fn fails(output: &Output, reason: &str) {
    assert_eq!(output.status.code(), Some(5), "{}", stderr(output));
    assert!(output.stdout.is_empty() && stderr(output).contains(reason), "{}", stderr(output));
}

#[derive(Clone)]
struct Liar {
    key: IdentityKey,
    roster: Roster,
    /// The number of entries of [`PAGED`] that were relayed.
    paged: Arc<AtomicUsize>,
}

impl Liar {
    fn new(cluster: &Cluster) -> Self {
        let key = fs::read_to_string(cluster.home("coordinator/tls.key")).unwrap();
        let key = keyfile::read(&key, None, &Cost::FLOOR).unwrap();
        let roster = Home::open(cluster.home("operator-1")).unwrap().cluster().roster().clone();
        Self { key, roster, paged: Arc::default() }
    }

    fn node(&self, node: u32) -> LogClient<Channel> {
        let entry = &self.roster.nodes[node as usize - 1];
        let dialer = Dialer::new(&self.key, DialOptions::default()).unwrap();
        LogClient::new(dialer.channel(entry.endpoint.as_str(), entry.identity).unwrap())
    }
}

type Answer<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Log for Liar {
    async fn state(&self, request: Request<LogStateRequest>) -> Answer<LogStateResponse> {
        let mut request = request.into_inner();
        match request.node {
            STALE => request.nonce = vec![0; 32],
            DOWNGRADED => return Err(Status::unimplemented("release 0.1.0")),
            _ => {}
        }
        Ok(Response::new(self.node(request.node).state(request).await?.into_inner()))
    }

    async fn entries(&self, request: Request<LogEntriesRequest>) -> Answer<LogEntriesResponse> {
        let request = LogEntriesRequest { limit: 2, ..request.into_inner() };
        let mut page = self.node(request.node).entries(request).await?.into_inner();
        if request.node == EDITED {
            page.entries[0] = invented();
        } else {
            self.paged.fetch_add(page.entries.len(), Ordering::Relaxed);
        }
        Ok(Response::new(page))
    }

    async fn prove(&self, _: Request<LogProveRequest>) -> Answer<LogProveResponse> {
        Err(Status::internal("a tail needs no separate proof"))
    }

    async fn tile(&self, _: Request<LogTileRequest>) -> Answer<LogTileResponse> {
        Err(Status::internal("a tail needs no tile"))
    }

    async fn search(&self, _: Request<LogSearchRequest>) -> Answer<LogSearchResponse> {
        Err(Status::internal("a tail needs no search"))
    }
}

#[tonic::async_trait]
impl Audit for Liar {
    async fn tail(&self, _: Request<TailRequest>) -> Answer<TailResponse> {
        let entries = vec![invented()];
        Ok(Response::new(TailResponse { first: 7, entries, head: vec![0; 32], length: 8 }))
    }
}

fn invented() -> Vec<u8> {
    AuditEntry { at: Millis(1), event: Event::Started }.to_bytes()
}
