//! Budgets: of logged refusals, of a group's grant, and of a log whose old entries are archived.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::membership::renewal::{administer, prepare};
use quorate_client::{Client, EncryptionContext, Error, KeyVersion};
use quorate_tests::{Cluster, eventually, json, ok, stderr};
use serde_json::Value;
use std::{
    env, fs,
    path::{Path, PathBuf},
    process::{Command, Output},
    time::{Duration, Instant},
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn refusals_beyond_a_budget_are_counted() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    ok(&run(&cluster, "operator-1", "key create ids --purpose derive --client client"));
    ok(&run(&cluster, "operator-1", &format!("client add {}", keygen(&cluster, "pest"))));
    ok(&run(&cluster, "operator-1", &format!("group issuer web {}", keygen(&cluster, "issuer"))));
    fs::create_dir(cluster.home("client").join("journal")).unwrap();
    ok(&run(&cluster, "client", DERIVE));
    let machines: Vec<_> = (0..8).map(|n| admit(&cluster, &format!("web-{n}"))).collect();
    // Eight machines stay within their own budgets, and exceed that of their issuer.
    for (home, times) in machines.iter().map(|home| (&home[..], 17)).chain([("pest", 136)]) {
        let client = Client::open(cluster.home(home)).unwrap();
        for _ in 0..times {
            let error = client
                .derive_version("ids", KeyVersion::FIRST, b"a", &large_context())
                .await
                .err()
                .unwrap();
            assert!(matches!(error, Error::Refused { .. }), "{error}");
        }
    }
    // The counts of the last minute are only in memory until the stop.
    restart(&mut cluster, Cluster::stop);

    let listing = json(&run(&cluster, "operator-1", "--output json audit query --outcome refused"));
    let uses = listing["uses"].as_array().unwrap();
    let entries = |used: &Value| used["entries"].as_array().unwrap().len() as u64;
    let logged: u64 = uses.iter().filter(|used| used["tally"].is_null()).map(entries).sum();
    assert!(logged * 7000 <= 3 * (128 + 512) * 1024, "{logged} entries");
    // A refusal takes two of the three nodes.
    assert!(logged + listing["counted"].as_u64().unwrap() >= 2 * 2 * 136, "{}", listing["counted"]);
    assert!(uses.iter().any(|used| used["tally"]["party"] == "issuer"));
    for (home, words) in
        [("operator-1", "--client pest"), ("operator-1", "--key ids"), ("pest", "")]
    {
        let text = ok(&run(&cluster, home, &format!("audit query {words}")));
        assert!(text.contains("COUNTED ") && text.contains(" of client "), "{home}");
    }
    let tails = (1..=3).map(|n| ok(&run(&cluster, "operator-1", &format!("audit tail {n}"))));
    assert!(tails.collect::<String>().contains("COUNTED "));
    assert!(
        ok(&run(&cluster, "operator-1", "audit export --format cef")).contains("refusals_counted")
    );
    let report = json(&run(&cluster, "operator-1", &reconcile(&cluster)));
    assert!(report["result"] == "clean" && report["tallies"]["total"].as_u64() > Some(1));
    ok(&run(&cluster, "operator-1", "audit verify"));
    released_commands_succeed(
        &cluster,
        &[
            "audit tail 1",
            "audit verify",
            "audit query --check",
            "audit query --client pest --check",
        ],
    );

    a_groups_limit_counts_for_all_members(&mut cluster, &machines);
}

fn a_groups_limit_counts_for_all_members(cluster: &mut Cluster, machines: &[String]) {
    ok(&run(cluster, "operator-1", "key grant ids --group web --per-day 2"));
    let served = |cluster: &Cluster, homes: &[String]| {
        homes.iter().filter(|home| run(cluster, home, DERIVE).status.success()).count()
    };
    let day = || std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() / 86_400;
    let begun = day();
    let before = served(cluster, &machines[..4]);
    restart(cluster, Cluster::kill);
    // Three nodes allow two uses each, and a use takes two of them.
    let (all, days) = (before + served(cluster, &machines[4..]), 1 + day() - begun);
    assert!(before >= 2 && all as u64 <= 3 * days, "{before} and {all} uses");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn queries_find_archived_uses() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    ok(&run(&cluster, "operator-1", "key create ids --purpose derive --client client"));
    ok(&run(&cluster, "operator-1", "key create rare --purpose derive --client client"));
    let archive = cluster.home("archive");
    fs::create_dir(&archive).unwrap();
    let upload = format!("command = ['cp', '-R', '.', {archive:?}]\nlocation = 'a bucket'");
    for (node, place) in [(1, "folder".to_owned()), (2, format!("{upload}\nread_from"))] {
        let settings = format!("{place} = {archive:?}\nbudget_mib = 1\ninterval_seconds = 1\n");
        fs::write(cluster.home(&format!("node-{node}")).join("archive.toml"), settings).unwrap();
    }
    restart(&mut cluster, Cluster::stop);
    // Without node 3, the other two log every use.
    cluster.stop(3);
    fs::create_dir(cluster.home("client").join("journal")).unwrap();
    let client = Client::open(cluster.home("client")).unwrap();
    client
        .derive_version("rare", KeyVersion::FIRST, b"a", &EncryptionContext::default())
        .await
        .unwrap();
    for _ in 0..USES {
        client.derive_version("ids", KeyVersion::FIRST, b"a", &large_context()).await.unwrap();
    }
    cluster.start_node(3);
    cluster.wait_until_serving();
    let begun = Instant::now();
    let oldest = |node| cluster.home(node).join(format!("store/audit/audit-{:020}", 0));
    while oldest("node-1").exists() || oldest("node-2").exists() {
        assert!(begun.elapsed() < Duration::from_secs(300), "no entry has left the nodes");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }

    for (filter, count) in [("", USES + 1), ("--key rare", 1), ("--key rare --last 5", 1)] {
        let words = format!("--output json audit query --check {filter}");
        let listing = json(&run(&cluster, "operator-1", &words));
        let uses = listing["uses"].as_array().unwrap();
        assert!(uses.len() == count && uses.iter().all(|used| used["coverage"] == "quorum"));
    }
    assert_eq!(json(&run(&cluster, "operator-1", &reconcile(&cluster)))["result"], "clean");
    released_commands_succeed(&cluster, &["audit query --check"]);

    // A disk that has lost its oldest entries is trusted only together with its archive.
    run(&cluster, "operator-1", "audit verify");
    let disk = |more: &str| {
        let from = format!("--from {} {more}", cluster.home("node-1").display());
        let words = format!("--output json audit query --key rare {from}");
        let listing = json(&run(&cluster, "operator-1", &words));
        listing["copies"].as_array().unwrap().iter().find(|c| c["first"] != 0).unwrap().clone()
    };
    let joined = disk(&format!("--from {}", folder(&archive, "node-1-").display()));
    assert!(joined["trusted"].as_u64() > Some(USES as u64) && disk("")["trusted"] == 0, "{joined}");

    // A changed bundle is a gap that the node reports. It is no fault of the node, and no alarm.
    let bundle = folder(&archive, "node-1-").join("tile/entries/000");
    let mut bytes = fs::read(&bundle).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&bundle, bytes).unwrap();
    assert_gaps(&cluster, &[1]);
    fs::rename(folder(&archive, "node-2-"), cluster.home("unmounted")).unwrap();
    assert_gaps(&cluster, &[1, 2]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn former_logs_leave_the_home_within_the_budget() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    ok(&run(&cluster, "operator-1", "key create ids --purpose derive --client client"));
    let archive = cluster.home("archive");
    fs::create_dir(&archive).unwrap();
    // With nodes 3 and 4 away, the other two log every use: more than 1 MiB.
    (3..=4).for_each(|node| _ = cluster.stop(node));
    let client = Client::open(cluster.home("client")).unwrap();
    for _ in 0..USES / 2 {
        client.derive_version("ids", KeyVersion::FIRST, b"a", &large_context()).await.unwrap();
    }
    (3..=4).for_each(|node| cluster.start_node(node));
    cluster.wait_until_serving();

    // The copy has several bundles of the first log, and nothing of the second.
    ok(&run(
        &cluster,
        "operator-1",
        &format!("audit archive {} 1", cluster.home("copy").display()),
    ));
    ok(&run(&cluster, "operator-1", "key describe ids --alias tokens"));
    let upload = format!("command = ['cp', '-R', '.', {archive:?}]\nlocation = 'a bucket'");
    for (node, place) in [(1, "folder".to_owned()), (2, format!("{upload}\nread_from"))] {
        let (card, code) = prepare(&cluster, node);
        ok(&run(&cluster, "operator-1", &format!("cluster renew {node} {card} {code} --yes")));
        ok(&administer(&cluster, node, "erase-former"));
        let (home, prefix) = (cluster.home(&format!("node-{node}")), format!("node-{node}-"));
        let former = folder(&home.join("former-logs"), &prefix);
        assert!(former.join("tile/entries/000").exists());
        // An operator's copy gets all bundles of the former log.
        let (copy, name) = (cluster.home("copy"), former.file_name().unwrap().to_str().unwrap());
        let line = format!("audit archive {} {node}", copy.display());
        assert!(ok(&run(&cluster, "operator-1", &line)).contains(name));
        assert!(ok(&run(&cluster, "operator-1", &format!("{line} --verify"))).contains(name));
        // The old identity has archived nothing, so the home has the only copy.
        let settings = format!("{place} = {archive:?}\nbudget_mib = 1\ninterval_seconds = 1\n");
        fs::write(home.join("archive.toml"), settings).unwrap();
        cluster.stop(node);
        cluster.start_node(node);
        cluster.wait_until_serving();
        eventually("the former log leaves the home", || !former.join("tile/entries").exists());
        let verify = format!("--output json audit archive {} {node} --verify", archive.display());
        let verified = ok(&run(&cluster, "operator-1", &verify));
        assert!(verified.contains(former.file_name().unwrap().to_str().unwrap()), "{verified}");
    }

    let listing = json(&run(&cluster, "operator-1", "--output json audit query --check"));
    let uses = listing["uses"].as_array().unwrap();
    assert_eq!(uses.len(), USES / 2);
    assert!(uses.iter().all(|used| used["granted_at"] == 2));

    // Without the archive, an export is incomplete, and names the command that completes it.
    let unmounted = cluster.home("unmounted");
    fs::rename(&archive, &unmounted).unwrap();
    fs::write(&archive, "").unwrap();
    let cursor = format!("audit export --no-orders --cursor {}", cluster.home("cursor").display());
    let partial = run(&cluster, "operator-1", &cursor);
    let warning = stderr(&partial);
    assert_eq!(partial.status.code(), Some(6), "{warning}");
    let until = warning.split_once("--until ").unwrap().1.split(' ').next().unwrap();
    // Only a new entry makes a node write to its archive.
    ok(&run(&cluster, "operator-1", "key create later --purpose derive --client client"));
    eventually("the status names the failing archive", || {
        let status = run(&cluster, "operator-1", "cluster status").stdout;
        String::from_utf8_lossy(&status).contains("cannot be archived")
    });
    fs::remove_file(&archive).unwrap();
    fs::rename(&unmounted, &archive).unwrap();
    let rest =
        ok(&run(&cluster, "operator-1", &format!("audit export --no-orders --until {until}")));
    assert!(rest.lines().count() >= USES / 2);
}

fn assert_gaps(cluster: &Cluster, nodes: &[u64]) {
    for filter in ["--key rare", "--key rare --last 5"] {
        let output =
            run(cluster, "operator-1", &format!("--output json audit query --check {filter}"));
        assert_eq!(output.status.code(), Some(6), "{}", stderr(&output));
        let listing: Value = serde_json::from_slice(&output.stdout).unwrap();
        let unread = listing["unread"].as_array().unwrap();
        assert_eq!(
            unread.iter().map(|log| log["node"].as_u64().unwrap()).collect::<Vec<_>>(),
            nodes
        );
        assert!(
            unread.iter().all(|log| log["reason"].as_str().unwrap().contains("uses before 20"))
        );
        assert_eq!(listing["flagged"], 0, "{listing}");
    }
}

/// Returns the command that compares the client's journal with the logs.
fn reconcile(cluster: &Cluster) -> String {
    format!("--output json audit reconcile {}", cluster.home("client/journal").display())
}

/// Runs an operator's commands, and a reconciliation, with the programs of a release.
fn released_commands_succeed(cluster: &Cluster, commands: &[&str]) {
    let Some(dir) = env::var_os("QUORATE_OLD_BINARIES") else { return };
    let quorate = || Command::new(Path::new(&dir).join("quorate"));
    // Release 0.1.0 reads no uses.
    if !quorate().args(["audit", "query", "--help"]).output().unwrap().status.success() {
        return;
    }
    let reconcile = reconcile(cluster);
    for words in commands.iter().copied().chain([reconcile.as_str()]) {
        ok(&quorate()
            .arg("--home")
            .arg(cluster.home("operator-1"))
            .args(words.split(' '))
            .output()
            .unwrap());
    }
}

fn restart<T>(cluster: &mut Cluster, end: fn(&mut Cluster, u16) -> T) {
    for node in 1..=3 {
        end(cluster, node);
        cluster.start_node(node);
    }
    cluster.wait_until_serving();
}

fn folder(archive: &Path, prefix: &str) -> PathBuf {
    let mut paths = fs::read_dir(archive).unwrap().map(|entry| entry.unwrap().path());
    paths.find(|path| path.file_name().unwrap().to_string_lossy().starts_with(prefix)).unwrap()
}

/// Creates a home, and returns its `NAME=KEY`.
fn keygen(cluster: &Cluster, name: &str) -> String {
    let (dir, roster) = (cluster.home(name), cluster.home("operator-1").join("roster.json"));
    let (dir, roster) = (dir.to_str().unwrap(), roster.to_str().unwrap());
    let words = ["client", "keygen", "--name", name, "--dir", dir, "--roster", roster];
    ok(&cluster.quorate(name, &words, b"")).lines().next().unwrap().to_owned()
}

/// Creates a machine that the issuer admits to the group, and returns its home.
fn admit(cluster: &Cluster, name: &str) -> String {
    let (key, home) = (keygen(cluster, name), cluster.home(name));
    let words = ["client", "issue", "--group", "web", "--client", &key, "--into"];
    ok(&cluster.quorate("issuer", &[&words[..], &[home.to_str().unwrap()]].concat(), b""));
    name.to_owned()
}

fn large_context() -> EncryptionContext {
    EncryptionContext::from_pairs((0..7).map(|n| (n.to_string(), "x".repeat(1000)))).unwrap()
}

fn run(cluster: &Cluster, home: &str, words: &str) -> Output {
    cluster.quorate(home, &words.split_whitespace().collect::<Vec<_>>(), b"")
}

const DERIVE: &str = "derive --key ids --key-version 1 --encoding hex";
/// Enough large entries to fill two bundles.
const USES: usize = 600;
