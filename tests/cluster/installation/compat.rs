//! What users stored with an earlier release stays readable. `tests/compat/make.sh` packed a cluster of that release
//! with all that its operators and clients made; the programs of today open it.

use crate::{
    auditing::console::Console,
    disasters::recovery::{RESCUE_ALONE, Reader},
    keys::holders::{assert_has, copy},
};
use quorate_crypto::frost;
use quorate_tests::{Cluster, binary, eventually, reserved_address, stderr};
use serde_json::Value;
use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    process::{Child, Command, Output, Stdio},
    time::Duration,
};

const RELEASE: &str = "0.1.0";
/// The first release with grants, groups and issuers, named by its commit.
const WITH_GRANTS: &str = "9aaa669";
/// The first release with cosigned logs and journals.
const WITH_EVIDENCE: &str = "58ccc4c";
/// The first release with seals, lineages and an index of orders.
const WITH_SEALS: &str = "380958e";
/// The first release with RSA keys, hybrid keys and destroyed versions.
const WITH_LAYERS: &str = "2749939";
/// An early build of 0.1.2, the first whose nodes keep vetoes, and the postings that have left the board.
const WITH_FEED: &str = "0.1.2";
/// The first release with renewals, halts of dealings, and the owner's rule.
const WITH_RENEWALS: &str = "97c53de";
/// The release 0.1.2, with plans, keys of RSA-OAEP and gateways' stores.
const WITH_PLANS: &str = "0aeb894";
/// The release 0.1.3, with quick rollbacks, decisions in the logs, and signed copies of backups.
const WITH_ROLLBACKS: &str = "8e029a8";
/// The release 0.1.4, with pages of records, declarations, and allowances for one ceremony.
const WITH_PAGES: &str = "6afe244";
/// An early build of 0.2.0, the first whose tokens name their store, and whose homes keep confirmed states.
const WITH_KEY_STATES: &str = "0.2.0";
const DAY: Duration = Duration::from_secs(86_400);
/// Of each thing that was encrypted or derived.
const CONTEXT: [&str; 2] = ["--context", "app=crm"];

fn ok(out: Output) -> Vec<u8> {
    assert!(out.status.success(), "{}", stderr(&out));
    out.stdout
}

fn text(out: Output) -> String {
    String::from_utf8(ok(out)).expect("text")
}

/// What was made when the cluster was packed.
fn made(cluster: &Cluster, name: &str) -> Vec<u8> {
    fs::read(cluster.home("made").join(name)).expect(name)
}

fn path(cluster: &Cluster, name: &str) -> String {
    cluster.home("made").join(name).to_str().expect("a path in UTF-8").to_owned()
}

fn decrypt(cluster: &Cluster, name: &str) -> Output {
    let args = [&["decrypt"][..], &CONTEXT].concat();
    cluster.client(&args, &made(cluster, &format!("{name}.qrt")))
}

fn opens(cluster: &Cluster, name: &str) {
    let out = decrypt(cluster, name);
    assert!(out.status.success(), "{name}: {}", stderr(&out));
    assert!(out.stdout == made(cluster, "plain.txt"), "{name} opens to something else");
}

fn is_refused(cluster: &Cluster, name: &str, why: &str) {
    let out = decrypt(cluster, name);
    assert_eq!(out.status.code(), Some(3), "{name}: {}", stderr(&out));
    assert!(stderr(&out).contains(why), "{name}: {}", stderr(&out));
}

fn json_lines(bytes: &[u8]) -> Vec<Value> {
    let lines = std::str::from_utf8(bytes).expect("text").lines();
    lines.map(|line| serde_json::from_str(line).expect("a line of JSON")).collect()
}

/// Lines with what `plaintexts` has too, in their order.
fn lines_open(cluster: &Cluster, name: &str, plaintexts: &[Value]) {
    let args = [&["decrypt", "--jsonl"][..], &CONTEXT].concat();
    let opened = json_lines(&ok(cluster.client(&args, &made(cluster, name))));
    let opened: Vec<&Value> = opened.iter().map(|line| &line["plaintext"]).collect();
    assert_eq!(opened, plaintexts.iter().collect::<Vec<_>>(), "{name}");
}

fn ciphertexts_open(cluster: &Cluster) {
    // Of both versions, from before and after shares moved; under an alias; under every kind of key.
    for name in
        ["files-v1", "files-v2", "files-v2-moved", "alias", "vault", "spare", "clockwork", "relic"]
    {
        opens(cluster, name);
    }
    let big: String = (1..=16_000).map(|n| format!("{n}\n")).collect();
    assert!(ok(decrypt(cluster, "big")) == big.as_bytes(), "a file of several chunks");
    let rows = ["cm93IDE=", "cm93IDI=", "cm93IDM="].map(Value::from);
    for name in ["rows.jsonl", "rows-vault.jsonl"] {
        lines_open(cluster, name, &rows);
    }
    for name in ["datakeys-files.jsonl", "datakeys-vault.jsonl"] {
        let keys = json_lines(&made(cluster, name));
        let keys: Vec<Value> = keys.iter().map(|line| line["plaintext"].clone()).collect();
        lines_open(cluster, name, &keys);
    }
}

fn secrets_are_the_same(cluster: &Cluster) {
    for version in ["1", "2"] {
        let args = ["derive", "--key", "ids", "--key-version", version, "--encoding", "hex"];
        let derived = ok(cluster.client(&[&args[..], &CONTEXT].concat(), b"alice@example.org"));
        assert!(derived == made(cluster, &format!("derived-v{version}.hex")), "version {version}");
    }
}

fn signatures_hold(cluster: &Cluster) {
    let message = path(cluster, "plain.txt");
    for (key, version) in [("release", "1"), ("release", "2"), ("legacy", "1")] {
        for form in ["raw", "ssh", "minisign"] {
            let signature = path(cluster, &format!("{key}-v{version}.{form}"));
            let args = ["verify", "--key", key, "--key-version", version, "--signature"];
            let out = cluster.client(&[&args[..], &[&signature, &message]].concat(), b"");
            assert!(out.status.success(), "{key} {version} {form}: {}", stderr(&out));
        }
    }
    let pem = text(cluster.client(&["key", "show", "release", "--version", "1", "--pem"], b""));
    assert_eq!(pem.as_bytes(), made(cluster, "release-v1.pem"));
    ok(cluster.client(&["sign", "--key", "release", &message], b""));
    // The key that its owner had before signs for it still.
    let signature = ok(cluster.client(&["sign", "--key", "legacy", &message], b""));
    let signature = signature.try_into().expect("64 bytes");
    let public = public_key(&made(cluster, "old.pub.pem"));
    frost::verify(&public, &made(cluster, "plain.txt"), &signature).expect("its owner's key");
}

/// What a PEM file of an Ed25519 public key ends with.
fn public_key(pem: &[u8]) -> [u8; 32] {
    use base64::{Engine, engine::general_purpose::STANDARD};
    let body = std::str::from_utf8(pem).expect("text").lines().nth(1).expect("one line of base64");
    let der = STANDARD.decode(body).expect("base64");
    *der.last_chunk().expect("a key")
}

fn people_find_what_they_ordered(cluster: &Cluster) {
    let shown = text(cluster.client(&["key", "show", "documents"], b""));
    assert!(shown.contains("files"), "an alias: {shown}");
    let tagged = text(cluster.operator(&["key", "list", "--tag", "env=prod"]));
    assert!(tagged.contains("files") && !tagged.contains("vault"), "{tagged}");
    for (key, is) in [("legacy", "imported"), ("relic", "imported"), ("spare", "exported")] {
        let owners = text(cluster.client(&["who-owns", key], b""));
        assert!(
            owners.contains(&format!("Whoever has {key} outside of its nodes")),
            "{is}: {owners}"
        );
    }
    let roster = text(cluster.operator(&["cluster", "show"]));
    assert!(roster.contains("version 2"), "{roster}");
    let orders = text(cluster.operator(&["order", "list"]));
    assert!(orders.lines().count() > 30, "{orders}");
    for node in ["1", "4"] {
        let log = text(cluster.operator(&["audit", "tail", node, "--count", "1000"]));
        assert!(log.lines().count() > 20, "{log}");
    }
}

fn clients_are_who_they_were(cluster: &Cluster) {
    let (file, args) = (path(cluster, "passphrase"), [&["decrypt"][..], &CONTEXT].concat());
    let env = [("QUORATE_PASSPHRASE_FILE", file.as_str())];
    let opened = cluster.quorate_with("laptop", &env, &args, &made(cluster, "files-v2.qrt"));
    assert!(ok(opened) == made(cluster, "plain.txt"));
    let revoked = cluster.quorate("gone", &args, &made(cluster, "files-v2.qrt"));
    assert_eq!(revoked.status.code(), Some(3), "{}", stderr(&revoked));
}

/// What opens for ever.
fn all_is_there(cluster: &Cluster) {
    ciphertexts_open(cluster);
    secrets_are_the_same(cluster);
    signatures_hold(cluster);
    people_find_what_they_ordered(cluster);
    clients_are_who_they_were(cluster);
}

/// Shares that the earlier release made move on, and what was encrypted before opens.
fn keys_live_on(cluster: &Cluster) {
    // The fourth node was away at the end.
    ok(cluster.operator(&["share", "repair", "4"]));
    ok(cluster.operator(&["key", "rotate", "files"]));
    let status = text(cluster.operator(&["share", "status", "files"]));
    assert!(status.contains("version 3"), "{status}");
    for name in ["files-v1", "files-v2", "files-v2-moved"] {
        opens(cluster, name);
    }
}

/// No shares of an exported key move until its export is over.
fn close_export(cluster: &Cluster, key: &str) {
    let orders = text(cluster.operator(&["--output", "json", "order", "list"]));
    let orders: Value = serde_json::from_str(&orders).expect("one JSON document");
    let of_key = |o: &&Value| o["action"] == "export-key" && o["name"] == key;
    let order = orders.as_array().and_then(|all| all.iter().find(of_key)).expect("an export");
    let hash = order["hash"].as_str().expect("a hash");
    ok(cluster.operator(&["key", "export", key, "--close", hash]));
}

#[test]
fn stored_things_open_a_day_later() {
    let cluster = Cluster::of(4).open_pack(RELEASE, DAY);
    all_is_there(&cluster);
    opens(&cluster, "brief");
    is_refused(&cluster, "closed", "disabled");
    ok(cluster.operator(&["key", "enable", "closed"]));
    opens(&cluster, "closed");
    is_refused(&cluster, "leaving", "waits for its deletion");
    ok(cluster.operator(&["key", "cancel-deletion", "leaving"]));
    opens(&cluster, "leaving");
    // What was signed and not submitted, and what was exported and not put together again.
    ok(cluster.operator(&["order", "submit", &path(&cluster, "later.order")]));
    let sealed = cluster.encrypt("later", b"from an order on file");
    assert_eq!(ok(cluster.decrypt(&sealed)), b"from an order on file");
    let (recipient, again) = (path(&cluster, "recipient.key"), path(&cluster, "again.key"));
    let args = ["key", "combine", "spare", "--recipient-key", &recipient, "--out", &again];
    ok(cluster.client(&args, b""));
    assert!(made(&cluster, "again.key") == made(&cluster, "spare.key"));
    close_export(&cluster, "spare");
    keys_live_on(&cluster);
}

#[test]
#[ignore = "long"]
fn stored_things_open_after_400_days() {
    let cluster = Cluster::of(4).open_pack(RELEASE, 400 * DAY);
    all_is_there(&cluster);
    is_refused(&cluster, "brief", "the grant has expired");
    // Each node asks its peers before it destroys a key, and refuses every use meanwhile.
    eventually("the key is deleted", || {
        let out = decrypt(&cluster, "leaving");
        assert_eq!(out.status.code(), Some(3), "{}", stderr(&out));
        stderr(&out).contains("was deleted")
    });
    let late = cluster.operator(&["order", "submit", &path(&cluster, "later.order")]);
    assert!(
        !late.status.success() && stderr(&late).contains("it has expired"),
        "{}",
        stderr(&late)
    );
    // Standing orders go on: a version is due, and is born.
    // Further versions follow every few seconds, so a slow machine may never see the second as newest.
    let show = ["--output", "json", "key", "show", "clockwork"];
    eventually("a version is born by itself", || {
        quorate_tests::json(&cluster.client(&show, b""))["version"].as_u64().unwrap() >= 2
    });
    opens(&cluster, "clockwork");
    // A repair would try to move a key that only some nodes have destroyed.
    let list = ["--output", "json", "key", "list", "--prefix", "leaving"];
    eventually("all nodes have destroyed the key", || {
        quorate_tests::json(&cluster.operator(&list))[0]["state"] == "destroyed"
    });
    keys_live_on(&cluster);
}

#[test]
fn stored_grants_groups_and_issuers_hold() {
    let cluster = Cluster::of(4).open_pack(WITH_GRANTS, DAY);
    all_is_there(&cluster);
    opens(&cluster, "team");
    is_refused(&cluster, "claimed", "team");
    let args = [&["decrypt"][..], &CONTEXT].concat();
    let issued = cluster.quorate("machine", &args, &made(&cluster, "team.qrt"));
    assert!(ok(issued) == made(&cluster, "plain.txt"));
    close_export(&cluster, "spare");
    keys_live_on(&cluster);
}

#[test]
fn stored_logs_journals_and_demands_hold() {
    let cluster = Cluster::of(4).open_pack(WITH_EVIDENCE, DAY);
    let journal = path(&cluster, "journal");
    let reconcile = ["audit", "reconcile", &journal, "--key", "witnessed", "--since", "30d"];
    ok(cluster.operator(&reconcile));
    opens(&cluster, "witnessed");
    // The journal lacks that use.
    assert_eq!(cluster.operator(&reconcile).status.code(), Some(5));
    ok(cluster.operator(&["audit", "verify"]));
    all_is_there(&cluster);
}

#[test]
fn stored_seals_and_lineages_hold() {
    let cluster = Cluster::of(4).open_pack(WITH_SEALS, DAY);
    all_is_there(&cluster);
    opens(&cluster, "team");
    let status = text(cluster.operator(&["cluster", "status"]));
    assert!(!status.contains("seal"), "{status}");
    let history = text(cluster.operator(&["order", "list", "--key", "team"]));
    assert!(history.contains("LOSES client laptop"), "{history}");
    close_export(&cluster, "spare");
    keys_live_on(&cluster);
}

#[test]
fn stored_layers_and_destructions_hold() {
    let cluster = Cluster::of(4).open_pack(WITH_LAYERS, DAY);
    is_refused(&cluster, "lasting-v1", "was deleted");
    for key in ["lasting", "lasting-wrap", "rsa"] {
        ok(cluster.operator(&["share", "refresh", key, "--yes"]));
    }
    opens(&cluster, "lasting");
    opens(&cluster, "lasting-wrap");
    // PKCS#1 v1.5 is deterministic.
    let again = cluster.client(&["sign", "--key", "rsa", &path(&cluster, "plain.txt")], b"");
    assert!(ok(again) == made(&cluster, "rsa.sig"));
}

#[test]
fn stored_vetoes_and_ended_freezes_hold() {
    // The veto itself has long expired.
    let cluster = Cluster::of(4).open_pack(WITH_FEED, 60 * DAY);
    let feed = text(cluster.operator(&["order", "list"]));
    for (what, fate) in [("END THE COOLING-OFF", "(vetoed)"), ("freeze key files", "(ended)")] {
        assert!(feed.lines().any(|line| line.contains(what) && line.ends_with(fate)), "{feed}");
    }
    opens(&cluster, "files-v2-moved");
}

#[test]
fn stored_renewals_halts_and_owners_hold() {
    // The halt lasts for a day.
    let mut cluster = Cluster::of(4).open_pack(WITH_RENEWALS, DAY / 2);
    copy(&cluster, "operator-1", "untouched");
    // The one use so far has needed the former log of node 3.
    let cursor = path(&cluster, "export.cursor");
    let export = |cursor: &str| {
        let args = ["audit", "export", "--key", "renewed", "--no-orders", "--cursor", cursor];
        let out = cluster.operator(&args);
        (stderr(&out), json_lines(&ok(out)))
    };
    let (warnings, uses) = export(&cursor);
    let [used] = &uses[..] else { panic!("not one use: {uses:?}") };
    assert_eq!((used["coverage"].as_str(), &warnings[..]), (Some("quorum"), ""), "{used}");
    assert_eq!(export(&cursor), (String::new(), Vec::new()), "a former log comes once");
    assert_eq!(export(&path(&cluster, "new.cursor")).1, uses);
    opens(&cluster, "renewed");

    let halted = cluster.operator(&["share", "refresh", "renewed"]);
    assert_has(&stderr(&halted), "dealing to node 4 is frozen");
    let owners = text(cluster.client(&["who-owns", "renewed"], b""));
    assert_has(&owners, "Nobody can use renewed without a node of yours, since its creation");

    cluster.kill(4);
    let console = Console::start(&cluster, "operator-1");
    let state = console.wait(|feeds| {
        feeds["nodes"]["data"][3]["state"] == "unreachable"
            && feeds["freezes"]["data"]["rows"][0]["suspect"] == "node-4"
            && feeds["owner"]["data"]["confirmed"] == true
    });
    assert_has(&state["findings"].to_string(), "leave it stopped");
    let (_, key) = console.get("/api/key?name=renewed");
    assert_eq!(key["owner"]["headline"].as_str(), owners.lines().next(), "{key}");

    cluster.stop_coordinator();
    (1..=3).for_each(|node| cluster.kill(node));
    let pinned = cluster.quorate("untouched", &["--output", "json", "cluster", "owner"], b"");
    assert_eq!(quorate_tests::json(&pinned)["owner"]["own"], serde_json::json!([1, 2]));
}

#[test]
fn stored_plans_and_gateway_stores_hold() {
    let cluster = Cluster::of(4).open_pack(WITH_PLANS, DAY / 2);
    ciphertexts_open(&cluster);
    secrets_are_the_same(&cluster);
    signatures_hold(&cluster);
    clients_are_who_they_were(&cluster);
    // This pack has the owner's rule, under which the report has another form.
    for (key, history) in [("legacy", "IMPORTED"), ("relic", "IMPORTED"), ("spare", "EXPORTED")] {
        assert_has(&text(cluster.client(&["who-owns", key], b"")), history);
    }
    opens(&cluster, "shop");
    let rsa = cluster.client(&["decrypt", "--key", "inbox", &path(&cluster, "inbox.rsa")], b"");
    assert!(ok(rsa) == made(&cluster, "plain.txt"));
    // The reader finds the rules and the mandate as the file states them.
    ok(cluster.quorate("auditor", &["plan", "--check", &partial_file(&cluster)], b""));

    let restore = ["store", "copy", "copy.store", "--to", "restored/", "--store-key", "vault"];
    ok(gateway(&cluster, &restore).output().unwrap());
    for store in ["store", "restored"] {
        secret_has_both_versions(&cluster, store);
    }
}

#[test]
fn stored_vetoes_waits_and_rollbacks_hold() {
    // The vetoed and the waiting orders have not expired.
    let mut cluster = Cluster::of(4).open_pack(WITH_ROLLBACKS, DAY / 2);
    for name in ["files-v1", "files-v2-moved", "vault", "lasting", "shop"] {
        opens(&cluster, name);
    }
    assert_has(
        &text(cluster.operator(&["backup", "verify", &path(&cluster, "backup")])),
        "verified",
    );

    // One order has a veto of its own. The other fell to a veto of everything, which has ended.
    for (file, why) in
        [("vetoed.order", "is vetoed; operator-1: unasked"), ("swept.order", "is vetoed")]
    {
        assert_has(&stderr(&cluster.operator(&["order", "submit", &path(&cluster, file)])), why);
    }
    let grant = String::from_utf8(made(&cluster, "waiting.id")).expect("text");
    let assert_fates = |fate: &str| {
        let feed = text(cluster.operator(&["order", "list", "--key", "guarded"]));
        let decisions = [(grant.trim(), fate), ("guarded: 1 h", fate), ("VETO of all", "(ended)")];
        for (what, fate) in decisions {
            assert!(feed.lines().any(|line| line.contains(what) && line.ends_with(fate)), "{feed}");
        }
    };
    assert_fates("(waits)");

    // Only the grants that the nodes remember let this order pass in a second, and not in two days.
    is_refused(&cluster, "undone", "grant");
    let restored = cluster.operator(&["key", "grant", "undone", "--client", "client"]);
    assert!(matches!(restored.status.code(), Some(0 | 8)), "{}", stderr(&restored));
    eventually("the grant is back", || decrypt(&cluster, "undone").status.success());

    // The stored end does not shut out its author's next veto.
    ok(cluster.operator(&["order", "veto", "--all"]));
    assert_fates("(vetoed)");
    is_refused(&cluster, "guarded", "grant");

    // Without a cluster, only the log on a disk has the text of these decisions.
    cluster.stop_coordinator();
    (1..=4).for_each(|node| cluster.kill(node));
    let disk = cluster.home("node-1");
    let logged = text(cluster.operator(&["order", "list", "--from", disk.to_str().unwrap()]));
    for decision in ["freeze key files", "COOLING-OFF of key guarded: 2 d", "END OF A VETO"] {
        assert_has(&logged, decision);
    }
}

#[test]
fn stored_pages_and_declarations_hold() {
    // The freeze has not expired.
    let cluster = Cluster::of(4).open_pack(WITH_PAGES, DAY / 2);
    ciphertexts_open(&cluster);
    secrets_are_the_same(&cluster);
    signatures_hold(&cluster);
    clients_are_who_they_were(&cluster);
    opens(&cluster, "lenient");
    assert_has(&text(cluster.operator(&["freeze", "list"])), "remembered");

    let page =
        json_lines(&ok(cluster.client(&["decrypt", "--jsonl"], &made(&cluster, "page.jsonl"))));
    let plaintexts: Vec<_> = page.iter().map(|line| line["plaintext"].as_str()).collect();
    assert_eq!(plaintexts, [Some("cm93IDE="), Some("cm93IDI=")]);
    assert_has(&text(cluster.operator(&["who-owns", "files"])), "Tagus Hosting");
    tokens_are_as_they_were(&cluster);
}

#[test]
fn stored_tokens_and_key_states_hold() {
    let mut cluster = Cluster::of(4).open_pack(WITH_KEY_STATES, DAY / 2);
    opens(&cluster, "files-v2-moved");
    tokens_are_as_they_were(&cluster);

    // The home knows without the cluster that the key is disabled.
    cluster.stop_coordinator();
    let refused = cluster.client(&["encrypt", "--key", "closed"], b"new");
    assert_eq!(refused.status.code(), Some(3), "{}", stderr(&refused));
}

#[test]
#[ignore = "long"]
fn reader_is_not_denied_after_a_restart() {
    let mut cluster = Cluster::of(4).open_pack(WITH_PLANS, DAY / 2);
    let file = partial_file(&cluster);
    // The coordinator's first reading of the readers finds no node.
    cluster.stop_coordinator();
    (1..=4).for_each(|node| assert!(cluster.stop(node).success()));
    cluster.start_coordinator();
    (1..=4).for_each(|node| cluster.start_node(node));
    eventually("the nodes serve", || {
        cluster.operator(&["plan", "--check", &file]).status.success()
    });
    ok(cluster.quorate("auditor", &["plan", "--check", &file], b""));
}

fn gateway(cluster: &Cluster, args: &[&str]) -> Command {
    let mut command =
        cluster.command("client", binary("quorate-gateway").to_str().expect("a path in UTF-8"));
    command.args(args).arg("--home").arg(cluster.home("client")).current_dir(cluster.home("made"));
    command
}

/// A process that ends with its test.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A Transit gateway on a store of the pack.
struct Transit {
    address: String,
    _server: Server,
}

impl Transit {
    fn start(cluster: &Cluster, store: &str) -> Self {
        let address = reserved_address().to_string();
        let mut transit = gateway(cluster, &["transit", "--listen", &address, "--store", store]);
        transit.args(["--token-file", "token", "--kv-key", "vault"]).stderr(Stdio::null());
        let server = Server(transit.spawn().expect("the gateway starts"));
        eventually("the gateway listens", || TcpStream::connect(&address).is_ok());
        Self { address, _server: server }
    }

    /// Returns the whole response to a request for a version of the secret.
    fn read_secret(&self, token: &[u8], version: u32) -> String {
        let (address, token) = (&self.address, std::str::from_utf8(token).expect("text").trim());
        let mut stream = TcpStream::connect(address).expect("it listens");
        let request = format!("GET /v1/secret/data/db?version={version} HTTP/1.0");
        write!(stream, "{request}\r\nHost: {address}\r\nX-Vault-Token: {token}\r\n\r\n")
            .expect("a request");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("a response");
        response
    }
}

fn secret_has_both_versions(cluster: &Cluster, store: &str) {
    let (transit, token) = (Transit::start(cluster, store), made(cluster, "token"));
    for (version, value) in [(1, "first"), (2, "second")] {
        assert_has(&transit.read_secret(&token, version), &format!(r#""password":"{value}""#));
    }
}

fn tokens_are_as_they_were(cluster: &Cluster) {
    let transit = Transit::start(cluster, "store");
    assert_has(&transit.read_secret(&made(cluster, "issued.token"), 1), r#""password":"first""#);
    assert_has(&transit.read_secret(&made(cluster, "revoked.token"), 1), "403 Forbidden");
}

#[test]
#[ignore = "long"]
fn stored_things_outlive_the_first_seal() {
    for release in [RELEASE, WITH_EVIDENCE] {
        let cluster = Cluster::of(4).open_pack(release, 20 * DAY);
        // The fifth node has left the roster.
        let before = cluster.operator(&["cluster", "status"]);
        assert!(text(before).contains("nodes can still sign for the past"), "{release}");
        ok(cluster.operator(&["cluster", "seal", "--yes"]));
        let after = text(cluster.operator(&["cluster", "status"]));
        assert!(!after.contains("seal"), "{release}: {after}");
        ciphertexts_open(&cluster);
        secrets_are_the_same(&cluster);
        signatures_hold(&cluster);
        clients_are_who_they_were(&cluster);
        is_refused(&cluster, "closed", "disabled");
        is_refused(&cluster, "leaving", "waits for its deletion");
        close_export(&cluster, "spare");
        keys_live_on(&cluster);
    }
}

#[test]
#[ignore = "long"]
fn stored_shares_are_rescued() {
    for release in [RELEASE, WITH_SEALS] {
        let mut cluster = Cluster::of(4).open_pack(release, DAY);
        Reader::new(&mut cluster, &RESCUE_ALONE).finish();
        ciphertexts_open(&cluster);
        secrets_are_the_same(&cluster);
        signatures_hold(&cluster);
        is_refused(&cluster, "closed", "disabled");
        is_refused(&cluster, "leaving", "disabled");
    }
}

/// Needs the earlier release's programs, in the folder that `QUORATE_OLD_BINARIES` names.
#[test]
#[ignore = "long"]
fn clients_of_both_releases_outlive_an_upgrade() {
    let Some(old) = std::env::var_os("QUORATE_OLD_BINARIES") else {
        return eprintln!("skipped: QUORATE_OLD_BINARIES names no folder with an earlier release");
    };
    let mut cluster = Cluster::of(4).binaries(old.as_ref()).open_pack(RELEASE, DAY);
    let sealed = made(&cluster, "files-v1.qrt");
    let args = [&["decrypt"][..], &CONTEXT].concat();
    for part in ["node-1", "node-2", "node-3", "node-4", "coordinator"] {
        match part.strip_prefix("node-").and_then(|index| index.parse().ok()) {
            Some(index) => {
                assert!(cluster.stop(index).success());
                both_open(&cluster, &args, &sealed, part);
                cluster.start_node_as(index, Command::new(binary("quorate-node")));
            }
            None => {
                assert!(cluster.stop_coordinator().success());
                cluster.start_coordinator_as(Command::new(binary("quorate-coordinator")));
            }
        }
        cluster.wait_until_serving();
        both_open(&cluster, &args, &sealed, part);
        let moved = cluster.planned_quorate("operator-1", &["share", "refresh", "clockwork"], b"");
        assert!(moved.status.success(), "after {part}: {}", stderr(&moved));
    }
    all_is_there(&cluster);
}

fn both_open(cluster: &Cluster, args: &[&str], sealed: &[u8], part: &str) {
    let plain = made(cluster, "plain.txt");
    let earlier = cluster.planned_quorate("client", args, sealed);
    let today = cluster.client(args, sealed);
    for (release, out) in [("earlier", earlier), ("today's", today)] {
        assert!(out.stdout == plain, "{release} client, upgrading {part}: {}", stderr(&out));
    }
}

/// Returns a copy of the pack's `cluster.toml` which says that it omits the keys.
fn partial_file(cluster: &Cluster) -> String {
    let stored = std::fs::read_to_string(path(cluster, "cluster.toml")).expect("the stored file");
    let copy = path(cluster, "partial.toml");
    std::fs::write(&copy, format!("authoritative = false\n{stored}")).expect("a writable file");
    copy
}
