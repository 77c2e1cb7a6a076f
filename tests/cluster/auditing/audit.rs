//! The reading of key uses: queries, journals, exports and watches, also against hostile parties.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod find;
mod following;
mod hostile;
pub(crate) mod measure;
mod privacy;
mod relay;
mod revocation_lists;
mod tail;
mod trail;

use quorate_client::{Claims, Client, EncryptionContext, Home, IdentityKey, KeyVersion};
use quorate_node::{Config, kek};
use quorate_tests::{Cluster, json, ok, stderr};
use serde_json::{Value, json};
use std::{fs, process::Output, time::Duration};

/// A time after which no node accepts an earlier request.
const SETTLED: Duration = Duration::from_secs(120);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn honest_use_raises_no_alarm() {
    let mut cluster = Cluster::of(5).threshold(3).clocks().start();
    ok(&run(&cluster, "operator-1", "key create ids --purpose derive --client client"));
    ok(&run(&cluster, "operator-1", "key create release --purpose sign --client client"));
    name_readers(&cluster, &["client"]);
    use_with_journal(&cluster).await;
    filters_select_uses(&cluster);
    other_clients_are_found_by_reconciliation(&cluster);
    skewed_clocks_split_no_use(&cluster);

    ok(&run(
        &cluster,
        "operator-1",
        "share reshare ids --committee 1,2,3,4,5 --threshold 4 --acknowledge-fragile",
    ));
    ok(&run(&cluster, "client", "derive --key ids --key-version 1 --encoding hex"));
    cluster.pass(SETTLED);
    let uses = query(&cluster, "operator-1", "--key ids --outcome granted --check");
    assert_eq!([&uses[0]["threshold"], &uses.last().unwrap()["threshold"]], [3, 4]);

    cluster.kill(u16::try_from(uses[0]["entries"][0]["node"].as_u64().unwrap()).unwrap());
    let listing = ending(6, &run(&cluster, "operator-1", "--output json audit query --check"));
    assert_eq!(listing["flagged"], 0, "{listing}");
    assert_eq!(listing["unread"][0]["node"], uses[0]["entries"][0]["node"]);
    let report = ending(6, &run(&cluster, "client", "--output json audit reconcile --key release"));
    assert_eq!(report["result"], "incomplete");
}

#[test]
#[ignore = "ci"]
fn query_for_decryptions_names_clients_and_includes_wrap_keys() {
    let cluster = Cluster::of(3).threshold(2).start();
    for purpose in ["decrypt", "wrap"] {
        ok(&run(
            &cluster,
            "operator-1",
            &format!("key create {purpose} --purpose {purpose} --client client"),
        ));
        let (plain, sealed) = (cluster.home("plain"), cluster.home(&format!("{purpose}.qrt")));
        fs::write(&plain, "payroll").unwrap();
        let (plain, sealed) = (plain.display(), sealed.display());
        ok(&run(&cluster, "client", &format!("encrypt --key {purpose} {plain} --out {sealed}")));
        assert_eq!(ok(&run(&cluster, "client", &format!("decrypt {sealed}"))), "payroll");
    }
    ok(&run(&cluster, "operator-1", "key create ids --purpose derive --client client"));
    ok(&run(&cluster, "client", "derive --key ids --key-version 1 --encoding hex"));

    for (filter, operations) in [
        ("--operation decrypt", &["decrypt", "wrap", "wrap"][..]),
        ("--operation decrypt --key wrap", &["wrap", "wrap"]),
        ("--operation decrypt --last 1", &["wrap"]),
        ("--operation derive", &["derive"]),
    ] {
        let uses = query(&cluster, "operator-1", filter);
        let listed: Vec<_> = uses.iter().map(|used| used["operation"].as_str().unwrap()).collect();
        assert_eq!(listed, operations, "{filter}");
        assert!(uses.iter().all(|used| used["client_name"] == "client"), "{uses:?}");
    }
    let text = run(&cluster, "operator-1", "audit query --operation decrypt");
    assert!(ok(&text).lines().all(|line| line.ends_with("; client client")), "{}", ok(&text));
    assert!(stderr(&text).contains("2 uses of wrap keys that may have"), "{}", stderr(&text));
    let events = ok(&run(&cluster, "operator-1", "audit export --operation decrypt --format cef"));
    assert_eq!(events.matches(" duser=client").count(), 3, "{events}");
    assert_eq!(
        query(&cluster, "client", "--key ids --client client")[0]["client_name"],
        Value::Null
    );
}

/// Several processes share a journal, which also has the records of nonce draws.
async fn use_with_journal(cluster: &Cluster) {
    let journal = cluster.home("client").join("journal");
    let derive = [
        "derive",
        "--key",
        "ids",
        "--key-version=1",
        "--encoding",
        "hex",
        "--journal",
        journal.to_str().unwrap(),
    ];
    let processes = [(); 3].map(|()| cluster.start_quorate("client", &derive));
    for process in processes {
        ok(&process.wait_with_output().unwrap());
    }
    // The home has the folder now, so every program that opens it keeps the journal.
    let client = Client::open(cluster.home("client")).unwrap();
    for _ in 0..5 {
        client.sign("release", b"v1").await.unwrap();
    }
    let claims = Claims::from_pairs([("legal.authority", "District court")]).unwrap();
    let context = EncryptionContext::from_pairs([("tenant", "b\n\x1b[2J")]).unwrap();
    client
        .with_claims(claims)
        .derive_version("ids", KeyVersion::FIRST, b"a", &context)
        .await
        .unwrap();

    let report = json(&run(cluster, "client", "--output json audit reconcile"));
    assert_eq!(report["result"], "clean", "{report}");
    assert!(
        report["matched"].as_u64() > Some(9) && report["confirmed"].as_u64() > Some(27),
        "{report}"
    );

    // A file takes the place of the folder. `filters_select_uses` shows that nothing was sent.
    fs::write(cluster.home("taken"), "").unwrap();
    let blocked = Client::builder().home(cluster.home("client")).journal(cluster.home("taken"));
    let error = blocked
        .build()
        .unwrap()
        .derive_version("ids", KeyVersion::FIRST, b"a", &context)
        .await
        .err()
        .unwrap();
    assert!(error.to_string().contains("the journal cannot be written"), "{error}");
}

fn filters_select_uses(cluster: &Cluster) {
    ok(&run(cluster, "operator-1", "key describe ids --alias tokens"));
    for (filter, count) in [
        ("--key tokens", 4),
        ("--operation sign --client client", 5),
        ("--outcome refused", 0),
        ("--until 1h", 0),
        ("--key ids --direct --last 2", 2),
    ] {
        assert_eq!(query(cluster, "client", filter).len(), count, "{filter}");
    }
    assert_eq!(
        query(cluster, "client", "--key ids -n 1")[0]["legal"],
        json!({ "authority": "District court" })
    );
    let text = ok(&run(cluster, "client", "audit query --legal"));
    assert!(
        text.contains("LEGAL PROCESS") && text.lines().count() == 1 && !text.contains('\x1b'),
        "{text}"
    );
    let mistyped = run(cluster, "operator-1", "audit query --key idz");
    assert!(stderr(&mistyped).contains("no key has the name idz"), "{}", stderr(&mistyped));
}

fn other_clients_are_found_by_reconciliation(cluster: &Cluster) {
    let (home, roster) = (cluster.home("tenant"), cluster.home("operator-1").join("roster.json"));
    let keygen = [
        "client",
        "keygen",
        "--name",
        "tenant",
        "--dir",
        home.to_str().unwrap(),
        "--roster",
        roster.to_str().unwrap(),
    ];
    let card = ok(&cluster.quorate("tenant", &keygen, b""));
    let is_denied = |words| run(cluster, "tenant", words).status.code() == Some(3);
    assert!(is_denied("audit query"));
    ok(&cluster.operator(&["client", "add", card.lines().next().unwrap()]));
    ok(&run(cluster, "operator-1", "key grant ids --client tenant --context tenant=a"));
    for home in ["client", "tenant"] {
        ok(&run(
            cluster,
            home,
            "derive --key ids --key-version 1 --encoding hex --context tenant=a",
        ));
    }
    ok(&run(cluster, "operator-1", "key ungrant ids --client tenant"));
    assert_eq!(query(cluster, "tenant", "").len(), 1, "its own request stays visible");

    assert!(is_denied("derive --key ids --key-version 1 --encoding hex"));
    let report = ending(5, &run(cluster, "client", "--output json audit reconcile"));
    assert_eq!(totals(&report), [0, 1, 0], "{report}");
    assert!(report["attempts"]["total"].as_u64() > Some(0), "{report}");
}

/// The entries of a use lie on both sides of a period that contains only its issue time.
fn skewed_clocks_split_no_use(cluster: &Cluster) {
    for (node, by) in [("node-1", 9000), ("node-2", -9000), ("node-3", 9000)] {
        cluster.shift_clock(node, by);
    }
    ok(&run(cluster, "client", "derive --key ids --key-version 1 --encoding hex"));
    let used = query(cluster, "client", "--key ids").pop().unwrap();
    let time = used["time"].as_str().unwrap();
    let after = query(cluster, "client", &format!("--key ids --since {time}"));
    assert!(after.len() == 1 && after[0]["coverage"] == "quorum", "{after:?}");
    let before = query(cluster, "client", &format!("--key ids --until {time}"));
    assert!(before.iter().all(|other| other["id"] != used["id"]));
}

/// Lets the clients of these homes, and no others, read all requests.
fn name_readers(cluster: &Cluster, homes: &[&str]) {
    let mut text = format!("authoritative = false\n[rules]\nreaders = {homes:?}\n[clients]\n");
    for home in homes {
        let identity = Home::open(cluster.home(home)).unwrap().identity(None).unwrap().public();
        text += &format!("{home} = \"{identity}\"\n");
    }
    let file = cluster.home("readers.toml");
    fs::write(&file, text).unwrap();
    ok(&cluster.operator(&["apply", file.to_str().unwrap(), "--yes"]));
}

fn identity(cluster: &Cluster, node: u16) -> IdentityKey {
    let config = Config::load(&cluster.home(&format!("node-{node}"))).unwrap();
    kek::open_identity(&config.identity, &kek::load(&config.kek).unwrap()).unwrap()
}

fn run(cluster: &Cluster, home: &str, words: &str) -> Output {
    cluster.quorate(home, &words.split_whitespace().collect::<Vec<_>>(), b"")
}

#[track_caller]
fn query(cluster: &Cluster, home: &str, filter: &str) -> Vec<Value> {
    let listing = json(&run(cluster, home, &format!("--output json audit query {filter}")));
    listing["uses"].as_array().unwrap().clone()
}

/// Returns the JSON output of a command that must end with this exit code.
#[track_caller]
fn ending(code: i32, output: &Output) -> Value {
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(code), "{text}{}", stderr(output));
    serde_json::from_str(&text).unwrap()
}

fn totals(report: &Value) -> [u64; 3] {
    ["impersonated", "foreign", "unlogged"].map(|kind| report[kind]["total"].as_u64().unwrap())
}
