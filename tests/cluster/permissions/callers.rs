//! Who may call what: the tables of `docs/protocol/callers.md`, cell by cell, at a whole cluster.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use base64::{Engine as _, engine::general_purpose::STANDARD};
use quorate_client::home::Home;
use quorate_crypto::{IdentityKey, PublicKey, envelope::Cost, hash::Label, merkle::merkle_root};
use quorate_node::KekSource;
use quorate_rpc::{
    Channel, DialOptions, Dialer, MAX_CEREMONY_BYTES, bounded, present_pass,
    v1::{
        self, audit_client::AuditClient, authority_client::AuthorityClient,
        backups_client::BackupsClient, bundles_client::BundlesClient,
        ceremony_client::CeremonyClient, chains_client::ChainsClient,
        cosigning_client::CosigningClient, custody_client::CustodyClient,
        history_client::HistoryClient, keys_client::KeysClient, log_client::LogClient,
        node_client::NodeClient, orders_client::OrdersClient, pairing_client::PairingClient,
        readers_client::ReadersClient, rounds_client::RoundsClient,
        schedule_ends_client::ScheduleEndsClient, schedules_client::SchedulesClient,
        shares_client::SharesClient, tls_client::TlsClient, witnesses_client::WitnessesClient,
    },
};
use quorate_tests::{Cluster, exited, left_pending, stock};
use quorate_types::{
    CoordinatorEntry, EncryptionContext, Endpoint, Fingerprint, Format, Hash, KeyVersion, Millis,
    Operation, Pass, RefusalReason, RequestHead, RequestId, SignedRefusal, keyfile,
    share_proof::ShareQuery,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
    time::{SystemTime, UNIX_EPOCH},
};
use tonic::{
    Code, Request, Status,
    service::{Interceptor, interceptor::InterceptedService},
};

/// Granted to the client, and to somebody else.
const OWN: &str = "payroll";
const OTHER: &str = "minutes";

/// A connection, and what goes with each call over it.
type Line = InterceptedService<Channel, Presents>;

/// The pass of a caller without a certificate.
#[derive(Clone)]
struct Presents(Option<Pass>);

impl Interceptor for Presents {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(pass) = &self.0 {
            present_pass(request.metadata_mut(), pass);
        }
        Ok(request)
    }
}

/// What came of a call that is about a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Seen {
    /// `PERMISSION_DENIED`.
    Denied,
    /// That there is no such key.
    Nothing,
    /// What was asked for; or the message was found wrong, whoever sent it.
    Answered,
}

impl Seen {
    fn new(answer: Result<bool, Status>) -> Self {
        match answer.map_err(|status| status.code()) {
            Ok(true) => Self::Answered,
            Ok(false) | Err(Code::NotFound) => Self::Nothing,
            Err(Code::PermissionDenied) => Self::Denied,
            Err(_) => Self::Answered,
        }
    }
}

/// One row: a call, and its cell for each column.
type Row = (String, BTreeMap<String, String>);

/// The rows of the table below a heading.
fn table(page: &str, heading: &str) -> Vec<Row> {
    let (_, section) = page.split_once(heading).expect(heading);
    let lines =
        section.lines().skip_while(|l| !l.starts_with('|')).take_while(|l| l.starts_with('|'));
    let cells = |line: &str| -> Vec<String> {
        line.trim_matches('|').split('|').map(|cell| cell.trim().replace('`', "")).collect()
    };
    let mut rows = lines.map(cells);
    let columns = rows.next().expect("a head");
    rows.skip(1)
        .map(|row| (row[0].clone(), columns[1..].iter().cloned().zip(row[1..].to_vec()).collect()))
        .collect()
}

/// The calls of these services, as their definitions name them.
fn defined(services: &[&str]) -> BTreeSet<String> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../proto/quorate/v1");
    let mut calls = BTreeSet::new();
    for file in fs::read_dir(dir).unwrap() {
        let text = fs::read_to_string(file.unwrap().path()).unwrap();
        let mut service = "";
        for line in text.lines() {
            if let Some(name) = line.strip_prefix("service ") {
                service = name.trim_end_matches(" {");
            }
            if let Some((name, _)) =
                line.trim().strip_prefix("rpc ").and_then(|l| l.split_once('('))
                && services.contains(&service)
            {
                calls.insert(format!("{service}.{name}"));
            }
        }
    }
    calls
}

async fn at_a_coordinator(call: &str, channel: Line, key: &str) -> Result<bool, Status> {
    let mut keys = bounded!(KeysClient::new(channel.clone()), MAX_CEREMONY_BYTES);
    let mut witnesses = WitnessesClient::new(channel.clone());
    let mut rooms = v1::rooms_client::RoomsClient::new(channel.clone());
    let name = key.to_owned();
    Ok(match call {
        "Keys.GetRoster" => {
            let answer = keys.get_roster(v1::GetRosterRequest::default()).await?;
            !answer.into_inner().rosters.is_empty()
        }
        "Keys.GetKey" => {
            let request = v1::GetKeyRequest { name, version: 0, fresh: false };
            !keys.get_key(request).await?.into_inner().record.is_empty()
        }
        "Keys.ListKeys" => {
            let page = keys.list_keys(v1::ListKeysRequest::default()).await?.into_inner();
            page.keys.iter().any(|k| k.name == key)
        }
        "Keys.KeyState" => {
            let state = keys.key_state(v1::KeyStateRequest { name }).await?.into_inner();
            !state.nodes.is_empty()
        }
        "Keys.Evaluate" => keys.evaluate(v1::EvaluateRequest::default()).await.map(|_| true)?,
        "Keys.Survey" => {
            let request = v1::SurveyKeyRequest { name, version: 0 };
            keys.survey(request).await.map(|_| true)?
        }
        "Keys.Status" => {
            let status = keys.status(v1::StatusRequest {}).await?.into_inner();
            !status.nodes.is_empty()
        }
        "Distances.GetDistances" => {
            let mut distances = v1::distances_client::DistancesClient::new(channel);
            let answer = distances.get_distances(v1::GetDistancesRequest {}).await?;
            !answer.into_inner().nodes.is_empty()
        }
        "Releases.ListEarlier" => {
            let mut releases = v1::releases_client::ReleasesClient::new(channel);
            releases.list_earlier(v1::ListEarlierRequest {}).await?.into_inner().since > 0
        }
        "Witnesses.Offer" => witnesses.offer(v1::OfferRequest::default()).await.map(|_| true)?,
        "Witnesses.Testify" => {
            witnesses.testify(v1::TestifyRequest::default()).await.map(|_| true)?
        }
        "Witnesses.Sweep" => witnesses.sweep(v1::SweepRequest::default()).await.map(|_| true)?,
        "Board.Call" => {
            let call = quorate_types::Format::to_bytes(&quorate_board::call::Call::Digests);
            let mut board = v1::board_client::BoardClient::new(channel);
            board.call(v1::BoardRequest { node: 1, call }).await.map(|_| true)?
        }
        "Recovery.Call" => {
            let call = quorate_recovery::Call::Read([0; 32]).to_bytes();
            let mut recovery = v1::recovery_client::RecoveryClient::new(channel);
            recovery.call(v1::RecoveryRequest { node: 1, call }).await.map(|_| true)?
        }
        "Backups.Status" => {
            let request = v1::BackupStatusRequest { renew: false, key: name };
            BackupsClient::new(channel).status(request).await.map(|_| true)?
        }
        "Backups.List" => BackupsClient::new(channel)
            .list(v1::BackupListRequest::default())
            .await
            .map(|_| true)?,
        "Backups.Read" => {
            // The cluster has no backup, so an admitted caller finds no file.
            let part = BackupsClient::new(channel).read(v1::BackupReadRequest::default()).await;
            part.err().filter(|status| status.code() != Code::NotFound).map_or(Ok(true), Err)?
        }
        "Fetches.Put" => {
            // An admitted caller is told that this is no report.
            let mut fetches = v1::fetches_client::FetchesClient::new(channel);
            let put = fetches.put(v1::PutFetchRequest::default()).await;
            put.err()
                .filter(|status| status.code() != Code::InvalidArgument)
                .map_or(Ok(true), Err)?
        }
        "KeyReports.Put" => {
            let mut reports = v1::key_reports_client::KeyReportsClient::new(channel);
            reports.put(v1::PutKeyReportRequest::default()).await.map(|_| true)?
        }
        "Fetches.Get" => {
            let mut fetches = v1::fetches_client::FetchesClient::new(channel);
            fetches.get(v1::GetFetchRequest {}).await.map(|_| true)?
        }
        "Tls.GetRoot" => {
            let mut tls = bounded!(TlsClient::new(channel), MAX_CEREMONY_BYTES);
            !tls.get_root(v1::GetTlsRootRequest {}).await?.into_inner().certificate.is_empty()
        }
        "Rooms.Open" => {
            // The room stays open for the calls that follow in the table.
            let request = v1::OpenRoomRequest { guests: Vec::new(), until: u64::MAX };
            rooms.open(request).await.map(|_| true)?
        }
        "Rooms.Put" => {
            let letter = v1::PutLetterRequest { is_last: true, ..Default::default() };
            rooms.put(letter).await.map(|_| true)?
        }
        "Rooms.List" => {
            !rooms.list(v1::ListLettersRequest {}).await?.into_inner().letters.is_empty()
        }
        "Rooms.Get" => rooms.get(v1::GetLetterRequest::default()).await.map(|_| true)?,
        other => return at_both(other, channel, key).await,
    })
}

async fn at_a_node(call: &str, channel: Line, key: &str) -> Result<bool, Status> {
    let mut node = bounded!(NodeClient::new(channel.clone()), MAX_CEREMONY_BYTES);
    let mut ceremony = bounded!(CeremonyClient::new(channel.clone()), MAX_CEREMONY_BYTES);
    let mut chains = bounded!(ChainsClient::new(channel.clone()), MAX_CEREMONY_BYTES);
    let mut pairing = PairingClient::new(channel.clone());
    let mut rounds = RoundsClient::new(channel.clone());
    let mut cosigning = CosigningClient::new(channel.clone());
    let (name, nothing) = (key.to_owned(), v1::StepRequest::default());
    Ok(match call {
        "Node.Evaluate" => node.evaluate(v1::NodeEvaluateRequest::default()).await.map(|_| true)?,
        "Node.GetKey" => {
            let request = v1::GetKeyRequest { name, version: 0, fresh: false };
            !node.get_key(request).await?.into_inner().record.is_empty()
        }
        "Node.ListKeys" => {
            let page = node.list_keys(v1::ListKeysRequest::default()).await?.into_inner();
            page.keys.iter().any(|k| k.name == key)
        }
        "Node.KeyState" => {
            let state = node.key_state(v1::KeyStateRequest { name }).await?.into_inner();
            !state.nodes.is_empty()
        }
        "Board.Call" => {
            let call = quorate_types::Format::to_bytes(&quorate_board::call::Call::Digests);
            let mut board = v1::board_client::BoardClient::new(channel);
            board.call(v1::BoardRequest { node: 0, call }).await.map(|_| true)?
        }
        "Recovery.Call" => {
            let call = quorate_types::Format::to_bytes(&quorate_recovery::Call::Read([0; 32]));
            let mut recovery = v1::recovery_client::RecoveryClient::new(channel);
            recovery.call(v1::RecoveryRequest { node: 0, call }).await.map(|_| true)?
        }
        "Node.Status" => node.status(v1::NodeStatusRequest {}).await.map(|_| true)?,
        "Node.Checkpoint" => {
            node.checkpoint(v1::CheckpointRequest::default()).await.map(|_| true)?
        }
        "Node.Witness" => node.witness(v1::WitnessRequest::default()).await.map(|_| true)?,
        "Node.Report" => node.report(v1::ReportRequest::default()).await.map(|_| true)?,
        "Pairing.ListPairs" => pairing.list_pairs(v1::ListPairsRequest {}).await.map(|_| true)?,
        "Pairing.Pair" => pairing.pair(v1::PairRequest::default()).await.map(|_| true)?,
        "Rounds.Begin" => rounds.begin(v1::NodeEvaluateRequest::default()).await.map(|_| true)?,
        "Rounds.Advance" => rounds.advance(v1::AdvanceRequest::default()).await.map(|_| true)?,
        "Rounds.Close" => rounds.close(v1::CloseRequest::default()).await.map(|_| true)?,
        "Chains.Read" => chains.read(v1::ReadChainRequest::default()).await.map(|_| true)?,
        "Chains.Follow" => chains.follow(v1::FollowChainRequest::default()).await.map(|_| true)?,
        "Readers.Readable" => {
            let mut readers = bounded!(ReadersClient::new(channel), MAX_CEREMONY_BYTES);
            readers.readable(v1::ReadableRequest::default()).await.map(|_| true)?
        }
        "Refreshes.ListDue" => {
            let mut refreshes = v1::refreshes_client::RefreshesClient::new(channel);
            refreshes.list_due(v1::ListDueRequest::default()).await.map(|_| true)?
        }
        "Rotations.Earliest" => {
            let mut rotations = v1::rotations_client::RotationsClient::new(channel);
            let request = v1::EarliestRotationRequest { key: "none".into(), every: 60 };
            rotations.earliest(request).await.map(|_| true)?
        }
        "Cosigning.Offer" => cosigning.offer(v1::OfferRequest::default()).await.map(|_| true)?,
        "Cosigning.Cosign" => cosigning.cosign(v1::CosignRequest::default()).await.map(|_| true)?,
        "Cosigning.Release" => {
            cosigning.release(v1::ReleaseRequest::default()).await.map(|_| true)?
        }
        "Cosigning.Testify" => {
            cosigning.testify(v1::TestifyRequest::default()).await.map(|_| true)?
        }
        "Cosigning.Waiting" => {
            // The node keeps the call of an admitted caller open.
            let call = cosigning.waiting(v1::WaitingRequest {});
            let ended = tokio::time::timeout(std::time::Duration::from_secs(1), call).await;
            ended.ok().transpose().map(|_| true)?
        }
        "Ceremony.Survey" => ceremony.survey(nothing).await.map(|_| true)?,
        "Ceremony.Prepare" => ceremony.prepare(nothing).await.map(|_| true)?,
        "Ceremony.Deal" => ceremony.deal(nothing).await.map(|_| true)?,
        "Ceremony.Receive" => ceremony.receive(nothing).await.map(|_| true)?,
        "Ceremony.Activate" => ceremony.activate(nothing).await.map(|_| true)?,
        "Ceremony.Retire" => ceremony.retire(nothing).await.map(|_| true)?,
        "Ceremony.Order" => ceremony.order(nothing).await.map(|_| true)?,
        other => return at_both(other, channel, key).await,
    })
}

async fn at_both(call: &str, channel: Line, key: &str) -> Result<bool, Status> {
    let mut orders = bounded!(OrdersClient::new(channel.clone()), MAX_CEREMONY_BYTES);
    let mut history = HistoryClient::new(channel.clone());
    let mut custody = CustodyClient::new(channel.clone());
    let mut shares = SharesClient::new(channel.clone());
    let mut schedules = SchedulesClient::new(channel.clone());
    let mut log = bounded!(LogClient::new(channel.clone()), MAX_CEREMONY_BYTES);
    let mut former = v1::former_logs_client::FormerLogsClient::new(channel.clone());
    let mut authority = AuthorityClient::new(channel.clone());
    let mut audit = bounded!(AuditClient::new(channel.clone()), MAX_CEREMONY_BYTES);
    Ok(match call {
        "Bundles.Evaluate" => {
            BundlesClient::new(channel).evaluate(v1::Bundle::default()).await.map(|_| true)?
        }
        "History.Read" => {
            let topics = vec![format!("key/{key}")];
            let request = v1::ReadHistoryRequest { topics, ..Default::default() };
            !history.read(request).await?.into_inner().orders.is_empty()
        }
        "History.Arrivals" => {
            let nodes = vec![v1::ArrivalsFrom { node: 1, after: Some(0) }];
            !history.arrivals(v1::ArrivalsRequest { nodes }).await?.into_inner().pages.is_empty()
        }
        "Orders.Submit" => orders.submit(v1::SubmitOrderRequest::default()).await.map(|_| true)?,
        "Orders.Deal" => orders.deal(v1::OwnerDealingRequest::default()).await.map(|_| true)?,
        "Orders.Export" => orders.export(v1::ExportRequest::default()).await.map(|_| true)?,
        "Orders.List" => {
            let page = orders.list(v1::ListOrdersRequest::default()).await?.into_inner();
            page.orders.iter().any(|o| o.windows(key.len()).any(|w| w == key.as_bytes()))
        }
        "Orders.Heads" => {
            let heads = orders.heads(v1::HeadsRequest { key: key.into() }).await?.into_inner();
            heads.key_head.iter().any(|byte| *byte != 0)
        }
        "ScheduleEnds.List" => {
            let mut ends = ScheduleEndsClient::new(channel.clone());
            ends.list(v1::ListEndsRequest::default()).await.map(|_| true)?
        }
        "Schedules.List" => {
            schedules.list(v1::ListSchedulesRequest::default()).await.map(|_| true)?
        }
        "Orders.GetRoster" => {
            let answer = orders.get_roster(v1::RosterRequest::default()).await?;
            !answer.into_inner().rosters.is_empty()
        }
        "Orders.PutRoster" => {
            orders.put_roster(v1::PutRosterRequest::default()).await.map(|_| true)?
        }
        "Custody.Canaries" => {
            let request = v1::CanariesRequest { nonce: vec![0; 32], deliver: Vec::new() };
            custody.canaries(request).await.map(|_| true)?
        }
        "Custody.Attest" => {
            let request = v1::AttestRequest { key: key.into(), challenge: vec![0; 32] };
            custody.attest(request).await.map(|_| true)?
        }
        "Shares.Ask" => {
            let query = ShareQuery::List { nonce: [0; 32], only: None, after: None }.to_bytes();
            shares.ask(v1::SharesRequest { node: 1, query }).await.map(|_| true)?
        }
        "Log.State" => {
            log.state(v1::LogStateRequest { node: 1, nonce: vec![0; 32] }).await.map(|_| true)?
        }
        "Log.Entries" => {
            let request = v1::LogEntriesRequest { node: 1, size: 1, from: 0, limit: 0 };
            log.entries(request).await?.into_inner().entries.len() == 1
        }
        "Log.Prove" => {
            let subject = Some(v1::log_prove_request::Subject::Index(0));
            log.prove(v1::LogProveRequest { node: 1, size: 1, subject }).await.map(|_| true)?
        }
        "Log.Tile" => {
            let request = v1::LogTileRequest { node: 1, size: 1, level: 0, index: 0 };
            log.tile(request).await?.into_inner().hashes.len() == 32
        }
        "FormerLogs.Tile" => {
            let request = v1::FormerTileRequest { node: 1, ..Default::default() };
            former.tile(request).await.map(|_| true)?
        }
        "Log.Search" => {
            let mut request = v1::LogSearchRequest { node: 1, size: 1, ..Default::default() };
            (request.to, request.until) = (u64::MAX, u64::MAX);
            log.search(request).await?.into_inner().entries.len() == 1
        }
        "Authority.Ask" => authority.ask(v1::AskNodesRequest::default()).await.map(|_| true)?,
        "Authority.Vouch" => authority.vouch(v1::VouchRequest::default()).await.map(|_| true)?,
        "Authority.ReadSeal" => {
            authority.read_seal(v1::SealRequest::default()).await.map(|_| true)?
        }
        "Authority.PutSeal" => {
            authority.put_seal(v1::PutSealRequest::default()).await.map(|_| true)?
        }
        "Audit.Tail" => audit.tail(v1::TailRequest { node: 1, count: 1 }).await.map(|_| true)?,
        other => panic!("the table has a call that the test does not make: {other}"),
    })
}

fn identity(cluster: &Cluster, home: &str) -> IdentityKey {
    Home::open(cluster.home(home)).unwrap().identity(None).unwrap()
}

/// Somebody of each column; two of the last.
fn callers(cluster: &Cluster) -> Vec<(&'static str, IdentityKey)> {
    let text = fs::read_to_string(cluster.home("coordinator").join("tls.key")).unwrap();
    let coordinator = keyfile::read(&text, None, &Cost::FLOOR).unwrap();
    let node = cluster.home("node-2");
    let kek = quorate_node::kek::load(&KekSource::File(node.join("kek"))).unwrap();
    let node = quorate_node::open_identity(&node.join("identity.key"), &kek).unwrap();
    vec![
        ("operator", identity(cluster, "operator-1")),
        ("coordinator", coordinator),
        ("node", node),
        ("client", identity(cluster, "client")),
        ("stranger", IdentityKey::from_seed(&[7; 32])),
        ("stranger", identity(cluster, "revoked")),
    ]
}

/// A new home with a key that nobody knows; gives what is printed of it.
fn keygen(cluster: &Cluster, name: &str) -> String {
    let (dir, roster) = (cluster.home(name), cluster.home("client").join("roster.json"));
    let (dir, roster) = (dir.to_str().unwrap(), roster.to_str().unwrap());
    let keygen = ["client", "keygen", "--name", name, "--dir", dir, "--roster", roster];
    let out = cluster.operator(&keygen);
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    String::from_utf8(out.stdout).unwrap().lines().next().unwrap().to_owned()
}

fn add_client(cluster: &Cluster, name: &str) {
    let key = keygen(cluster, name);
    order(cluster, &["client", "add", name, &key]);
}

fn order(cluster: &Cluster, args: &[&str]) {
    let out = cluster.operator(args);
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
}

/// A client with a key, another with another key, and one that was revoked.
fn cluster() -> Cluster {
    let cluster = Cluster::of(3).threshold(2).start();
    add_client(&cluster, "secretary");
    add_client(&cluster, "revoked");
    order(
        &cluster,
        &["key", "create", OWN, "--purpose=decrypt", "--client", "client", "--client", "revoked"],
    );
    order(&cluster, &["key", "create", OTHER, "--purpose=decrypt", "--client", "secretary"]);
    order(&cluster, &["client", "revoke", "revoked"]);
    cluster
}

fn dial(caller: &IdentityKey, endpoint: &Endpoint, key: PublicKey) -> Line {
    let dialer = Dialer::new(caller, DialOptions::default()).unwrap();
    InterceptedService::new(dialer.channel(endpoint.as_str(), key).unwrap(), Presents(None))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci"]
async fn each_caller_sees_what_the_tables_say() {
    let cluster = cluster();
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/protocol/callers.md");
    let page = fs::read_to_string(page).unwrap();
    let known = Home::open(cluster.home("client")).unwrap();
    let roster = known.cluster().roster();
    let (coordinator, node) = (&roster.coordinators[0], &roster.nodes[0]);
    let at_coordinator = (
        table(&page, "## At a coordinator"),
        &[
            "Keys",
            "Bundles",
            "Distances",
            "Tls",
            "Backups",
            "Fetches",
            "KeyReports",
            "Recovery",
            "Board",
            "Witnesses",
            "History",
            "Orders",
            "Audit",
            "Log",
            "FormerLogs",
            "Custody",
            "Shares",
            "Authority",
            "Schedules",
            "ScheduleEnds",
            "Rooms",
            "Releases",
        ][..],
    );
    let at_node = (
        table(&page, "## At a node"),
        &[
            "Node",
            "Bundles",
            "Readers",
            "Recovery",
            "Board",
            "Chains",
            "Cosigning",
            "Rounds",
            "Pairing",
            "Ceremony",
            "History",
            "Orders",
            "Audit",
            "Log",
            "FormerLogs",
            "Custody",
            "Shares",
            "Authority",
            "Schedules",
            "ScheduleEnds",
            "Refreshes",
            "Rotations",
        ][..],
    );
    for (rows, services) in [&at_coordinator, &at_node] {
        let named: BTreeSet<String> = rows.iter().map(|(call, _)| call.clone()).collect();
        assert_eq!(named, defined(services));
    }
    let mut wrong = Vec::new();
    for (who, identity) in callers(&cluster) {
        let coordinator = dial(&identity, &coordinator.endpoint, coordinator.tls_key);
        let node = dial(&identity, &node.endpoint, node.identity);
        for (call, cells) in &at_coordinator.0 {
            let own = Seen::new(at_a_coordinator(call, coordinator.clone(), OWN).await);
            let other = Seen::new(at_a_coordinator(call, coordinator.clone(), OTHER).await);
            wrong.extend(mismatch("coordinator", call, who, &cells[who], [own, other]));
        }
        for (call, cells) in &at_node.0 {
            let own = Seen::new(at_a_node(call, node.clone(), OWN).await);
            let other = Seen::new(at_a_node(call, node.clone(), OTHER).await);
            wrong.extend(mismatch("node", call, who, &cells[who], [own, other]));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// What is seen of the client's key and of another one, where that is not what the cell says.
fn mismatch(at: &str, call: &str, who: &str, cell: &str, seen: [Seen; 2]) -> Option<String> {
    let fits = match cell {
        "all" => seen == [Seen::Answered; 2],
        "own" => seen[0] == Seen::Answered && seen[1] != Seen::Answered,
        "proof" => !seen.contains(&Seen::Denied),
        "no" => seen == [Seen::Denied; 2],
        other => panic!("the table says {other}"),
    };
    (!fits).then(|| format!("{call} at a {at}, by a {who}: {cell} is said, {seen:?} is so"))
}

/// A stranger's request to decrypt under a key.
fn strangers(key: &str, fingerprint: &Fingerprint, id: u8, is_signed: bool) -> v1::EvaluateRequest {
    let (stranger, items) = (IdentityKey::from_seed(&[7; 32]), vec![vec![1; 32]]);
    let head = RequestHead {
        id: RequestId([id; 16]),
        issued_at: now(),
        ttl: 10_000,
        client: stranger.public(),
        key: key.parse().unwrap(),
        version: KeyVersion::FIRST,
        operation: Operation::Decrypt,
        context: EncryptionContext::default(),
        reply_key: [9; 32],
        prove: false,
        item_count: 1,
        items_root: Hash(merkle_root(&items).unwrap()),
    };
    let head = head.to_bytes();
    let signature = match is_signed {
        true => stranger.sign(Label::SIG_REQUEST, fingerprint.as_bytes(), &head).0.to_vec(),
        false => vec![0; 64],
    };
    v1::EvaluateRequest { head, signature, items, ..Default::default() }
}

/// What a coordinator says of a request: which nodes refuse it and why, and which fail.
async fn refusals(
    line: &Line,
    request: v1::EvaluateRequest,
) -> Result<(BTreeSet<(u32, RefusalReason)>, BTreeSet<(u32, String)>), Code> {
    let mut keys = bounded!(KeysClient::new(line.clone()), MAX_CEREMONY_BYTES);
    let answer = keys.evaluate(request).await.map_err(|status| status.code())?.into_inner();
    let refused = answer.answers.into_iter().map(|answer| match answer.outcome {
        Some(v1::node_answer::Outcome::Refusal(bytes)) => {
            (answer.node, SignedRefusal::from_bytes(&bytes).unwrap().refusal.reason)
        }
        other => panic!("{other:?}"),
    });
    let failed = answer.failures.into_iter().map(|failure| (failure.node, failure.reason));
    Ok((refused.collect(), failed.collect()))
}

/// Also of a key whose certificate the coordinator has at hand.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci"]
async fn evaluate_tells_strangers_of_no_key() {
    let cluster = cluster();
    let sealed = cluster.encrypt(OWN, b"used through the coordinator");
    assert!(cluster.decrypt(&sealed).status.success());
    let known = Home::open(cluster.home("client")).unwrap();
    let coordinator = &known.cluster().roster().coordinators[0];
    let line = dial(&IdentityKey::from_seed(&[7; 32]), &coordinator.endpoint, coordinator.tls_key);
    let mut id = 0;
    for is_signed in [true, false] {
        for (avoid, want) in [(vec![], 0), (vec![], 1), (vec![2], 0), (vec![1, 2, 3], 0)] {
            let mut seen = Vec::new();
            for key in [OWN, "nowhere"] {
                id += 1;
                let request = strangers(key, known.cluster().fingerprint(), id, is_signed);
                let request = v1::EvaluateRequest { avoid: avoid.clone(), want, ..request };
                seen.push(refusals(&line, request).await.unwrap());
            }
            assert_eq!(seen[0], seen[1], "signed: {is_signed}, avoid {avoid:?}, want {want}");
            let (refused, failed) = &seen[0];
            assert_eq!(refused.len() + failed.len(), 3 - avoid.len(), "{seen:?}");
        }
    }
}

/// Only `Keys` is there without a certificate, and shows the owner of a pass what its certificate would.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci"]
async fn a_pass_shows_what_its_owner_may_read() {
    let cluster = cluster();
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/protocol/callers.md");
    let rows = table(&fs::read_to_string(page).unwrap(), "## At a coordinator");
    let known = Home::open(cluster.home("client")).unwrap();
    let CoordinatorEntry { tls_key, endpoint, .. } = &known.cluster().roster().coordinators[0];
    let root = cluster.quorate("client", &["client", "tls-root", "--for", "coordinator"], b"");
    assert!(root.status.success(), "{}", String::from_utf8_lossy(&root.stderr));
    let root = fs::read_to_string(cluster.home("client").join("tls/coordinator.pem")).unwrap();
    let channel = stock::channel(endpoint, &root).await.unwrap();
    let printed = cluster.quorate("client", &["client", "pass", "--for", "coordinator"], b"");
    let printed = STANDARD.decode(printed.stdout.trim_ascii()).unwrap();
    let printed = Pass::from_bytes(&printed).unwrap();
    assert_eq!(printed.verify(tls_key, now(), known.cluster().fingerprint()), Ok(()));
    let callers = callers(&cluster).into_iter().map(|(who, identity)| (who, Some(identity)));
    let mut wrong = Vec::new();
    for (who, identity) in callers.chain([("stranger", None)]) {
        let fingerprint = known.cluster().fingerprint();
        let sign = |identity| Pass::sign(&identity, *tls_key, now(), 60_000, fingerprint);
        let line = InterceptedService::new(channel.clone(), Presents(identity.map(sign)));
        for (call, cells) in &rows {
            let own = Seen::new(at_a_coordinator(call, line.clone(), OWN).await);
            let other = Seen::new(at_a_coordinator(call, line.clone(), OTHER).await);
            let cell = if call.starts_with("Keys.") { &cells[who] } else { "no" };
            wrong.extend(mismatch(
                "coordinator without a certificate",
                call,
                who,
                cell,
                [own, other],
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn now() -> Millis {
    Millis(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci"]
async fn refused_strangers_are_told_what_to_do() {
    let cluster = Cluster::of(3).threshold(2).start();
    let known = Home::open(cluster.home("client")).unwrap();
    let coordinator = &known.cluster().roster().coordinators[0];
    let stranger =
        dial(&IdentityKey::from_seed(&[7; 32]), &coordinator.endpoint, coordinator.tls_key);
    let refused = at_a_coordinator("Keys.ListKeys", stranger.clone(), OWN).await.unwrap_err();
    assert!(refused.message().contains("quorate client add"), "{refused}");
    // Known from the moment of the order on, at a coordinator that has just started too.
    order(
        &cluster,
        &["client", "add", "new", &format!("{}", IdentityKey::from_seed(&[7; 32]).public())],
    );
    at_a_coordinator("Keys.ListKeys", stranger, OWN).await.unwrap();
}

#[test]
#[ignore = "ci"]
fn an_issuers_word_shows_its_keys() {
    let cluster = Cluster::of(3).threshold(2).start();
    order(&cluster, &["key", "create", OWN, "--purpose=decrypt", "--client=client"]);
    order(&cluster, &["key", "create", OTHER, "--purpose=decrypt", "--client=client"]);
    let issuer = keygen(&cluster, "issuer");
    order(&cluster, &["group", "issuer", "web", &issuer]);
    order(&cluster, &["key", "grant", OWN, "--group", "web"]);
    // No order names it.
    let machine = keygen(&cluster, "machine");
    let home = cluster.home("machine");
    let issue = ["client", "issue", "--group", "web", "--client", &machine, "--into"];
    let issue = cluster.quorate("issuer", &[&issue[..], &[home.to_str().unwrap()]].concat(), b"");
    assert!(issue.status.success(), "{}", String::from_utf8_lossy(&issue.stderr));
    for way in [&[][..], &["--direct"]] {
        let run =
            |args: &[&str], input: &[u8]| cluster.quorate("machine", &[way, args].concat(), input);
        let sealed = run(&["encrypt", "--key", OWN], b"from its first call on");
        assert!(sealed.status.success(), "{}", String::from_utf8_lossy(&sealed.stderr));
        assert_eq!(run(&["decrypt"], &sealed.stdout).stdout, b"from its first call on");
        // Whoever knows a key's name can write to those who may use it, and read nothing.
        let other = run(&["encrypt", "--key", OTHER], b"to its owners");
        assert!(other.status.success(), "{}", String::from_utf8_lossy(&other.stderr));
        let opened = run(&["decrypt"], &other.stdout);
        assert_eq!(opened.status.code(), Some(3), "{}", String::from_utf8_lossy(&opened.stderr));
        assert!(opened.stdout.is_empty());
        std::fs::remove_dir_all(home.join("pins")).unwrap();
    }
    let listed = cluster.quorate("machine", &["key", "list"], b"");
    let listed = String::from_utf8(listed.stdout).unwrap();
    assert!(listed.contains(OWN) && !listed.contains(OTHER), "{listed}");
}

#[test]
#[ignore = "ci"]
fn a_refreshed_key_of_few_nodes_stays_listed() {
    let mut cluster = Cluster::of(7).threshold(3).start();
    let placement = ["--committee", "3,4,5", "--threshold", "2", "--yes"];
    order(
        &cluster,
        &[&["key", "create", OWN, "--purpose=decrypt", "--client", "client"][..], &placement]
            .concat(),
    );
    order(&cluster, &["share", "refresh", OWN, "--yes"]);
    // Only its members still know its grant, and now they are at most half of any four answers.
    cluster.kill(5);
    let listed = String::from_utf8(cluster.client(&["key", "list"], b"").stdout).unwrap();
    assert!(listed.contains(OWN), "{listed}");
}

#[test]
#[ignore = "ci"]
fn a_stranger_imports_the_key_that_it_owns() {
    let cluster = Cluster::of(3).threshold(2).start();
    keygen(&cluster, "owner");
    let (key, paper) = (cluster.home("owner").join("scalar"), cluster.home("owner").join("order"));
    fs::write(&key, format!("05{:062}", 0)).unwrap();
    let (key, paper) = (key.to_str().unwrap(), paper.to_str().unwrap());
    let run = |args: &[&str], code| {
        let out = cluster.quorate("owner", args, b"");
        exited(&out, code);
    };
    let import = [
        "key",
        "import",
        OWN,
        "--from",
        key,
        "--threshold",
        "2",
        "--purpose=decrypt",
        "--no-client",
    ];
    run(&[&import[..], &["--order-out", paper]].concat(), 9);
    left_pending(&cluster.operator(&["order", "sign", paper, "--yes"]));
    run(&["key", "import", OWN, "--from", key, "--order", paper, "--yes"], 0);
    order(&cluster, &["key", "grant", OWN, "--client", "client"]);
    let sealed = cluster.encrypt(OWN, b"under an old key");
    assert_eq!(cluster.decrypt(&sealed).stdout, b"under an old key");
}
