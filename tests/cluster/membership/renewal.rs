//! Renewals of nodes' identities, with three operators, of whom two must sign.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod early;
mod guards;
mod mandates;
mod options;
mod seating;
mod terms;

use crate::disasters::recovery::appoint_custodians;
use quorate_audit::{LogCheckpoint, Note, TreeHead, VerifierKey};
use quorate_node::{Config, kek};
use quorate_tests::{
    Cluster, binary, eventually, json, left_pending, left_pending_json, ok, stderr,
};
use serde_json::{Value, json};
use std::{
    fs,
    process::{Command, Output},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

pub(crate) const ALICE: &str = "operator-1";
pub(crate) const BOB: &str = "operator-2";
const CAROL: &str = "operator-3";
const FAILED: i32 = 1;
const USAGE: i32 = 2;
const REFUSED: i32 = 3;
const NO_QUORUM: i32 = 4;
const WAITING: i32 = 8;
const HOUR: Duration = Duration::from_secs(3600);
const LIMIT: Duration = Duration::from_secs(120);

fn run(cluster: &Cluster, home: &str, line: &str) -> Output {
    cluster.quorate(home, &line.split(' ').collect::<Vec<_>>(), b"")
}

#[track_caller]
fn report(cluster: &Cluster, home: &str, line: &str) -> Value {
    json(&run(cluster, home, &format!("--output json {line}")))
}

/// Returns the report of a command whose order needs another signature.
#[track_caller]
fn proposal(cluster: &Cluster, home: &str, line: &str) -> Value {
    left_pending_json(&run(cluster, home, &format!("--output json {line}")))
}

/// Has Alice propose a command, and Bob approve it.
#[track_caller]
pub(crate) fn order(cluster: &Cluster, line: &str) -> Output {
    // A freeze is in effect with one signature.
    let first = if line.starts_with("freeze") { report } else { proposal };
    let proposed = first(cluster, ALICE, line);
    run(cluster, BOB, &format!("order approve {} --yes", proposed["order"].as_str().unwrap()))
}

pub(crate) fn admin_command(cluster: &Cluster, node: u16, line: &str) -> Command {
    let home = format!("node-{node}");
    let mut program = cluster.command(&home, binary("quorate-node").to_str().unwrap());
    program.args(line.split(' ')).arg("--home").arg(cluster.home(&home));
    program
}

pub(crate) fn administer(cluster: &Cluster, node: u16, line: &str) -> Output {
    admin_command(cluster, node, line).output().unwrap()
}

/// Makes a node's next identity. Returns the option with its card, and the one with its code.
pub(crate) fn prepare(cluster: &Cluster, node: u16) -> (String, String) {
    prepare_by(cluster, node, "renew")
}

fn prepare_by(cluster: &Cluster, node: u16, line: &str) -> (String, String) {
    let (made, card) = (administer(cluster, node, line), cluster.home(&format!("{node}.card")));
    fs::write(&card, ok(&made)).unwrap();
    let code = stderr(&made).lines().find_map(|l| Some(l.strip_prefix("code: ")?.to_owned()));
    (format!("--node-file {}", card.display()), format!("--code {}", code.unwrap()))
}

#[track_caller]
fn has(text: &str, words: &str) {
    assert!(text.contains(words), "no {words:?} in: {text}");
}

#[track_caller]
fn ends(output: &Output, code: i32, words: &str) {
    assert_eq!(output.status.code(), Some(code), "{}", stderr(output));
    has(&stderr(output), words);
}

/// Decrypts a file again and again while `work` runs, and signs it with these keys. Fails if one
/// request does.
fn under_traffic(
    cluster: &mut Cluster,
    sealed: &[u8],
    signing: &[&str],
    work: impl FnOnce(&mut Cluster),
) {
    let file = cluster.home("sealed");
    fs::write(&file, sealed).unwrap();
    let command = |args: &[&str]| {
        let mut client = cluster.command("client", binary("quorate").to_str().unwrap());
        client.arg("--home").arg(cluster.home("client")).args(args).arg(&file);
        client
    };
    let mut client = command(&["decrypt"]);
    let mut signers: Vec<_> = signing.iter().map(|key| command(&["sign", "--key", key])).collect();
    // A panic of `work` drops the sender too.
    let (working, ended) = mpsc::channel::<()>();
    let traffic = thread::spawn(move || {
        loop {
            assert_eq!(ok(&client.output().unwrap()), "payroll");
            signers.iter_mut().for_each(|signer| drop(ok(&signer.output().unwrap())));
            if ended.recv_timeout(Duration::from_millis(200)) != Err(RecvTimeoutError::Timeout) {
                return;
            }
        }
    });
    work(cluster);
    drop(working);
    traffic.join().unwrap();
}

#[test]
#[ignore = "ci"]
fn renewal_keeps_keys_serving_and_survives_interruptions() {
    let mut cluster = Cluster::of(5).threshold(3).operators(3).clocks().start();
    ok(&order(&cluster, &appoint_custodians(&cluster)));
    ok(&order(&cluster, "key create k --purpose decrypt --client client"));
    ok(&order(&cluster, "key schedule-rotation k --every 30d"));
    ok(&order(&cluster, "share schedule k --every 1h --times 9"));
    ok(&order(&cluster, "mandate give shop/ --client client --quota 9"));
    ok(&run(&cluster, "client", "key create shop/a --purpose decrypt"));
    ok(&order(&cluster, "cooling-off set 3s"));
    let sealed = cluster.encrypt("k", b"payroll");
    let (card, code) = prepare(&cluster, 3);
    let begin = format!("cluster renew node-3 {card} {code} --yes");
    with_nodes_away(&mut cluster, &sealed, &begin);

    // One operator stops refreshes, and the key serves on.
    let halt = ok(&run(&cluster, CAROL, "freeze dealings node-3 --reason snapshot"));
    has(&halt, "freeze dealing to node-3 (identity ");
    ends(&run(&cluster, ALICE, &begin), REFUSED, "its disk had this next identity");
    let (card, code) = prepare_by(&cluster, 3, "renew --fresh");
    signs_once(&cluster, &card, &code);
    eventually("the cooling-off ends", || has_cooled_off(&cluster));
    let mut log = cluster.tail("coordinator");
    cluster.pass(2 * HOUR);
    assert!(log.wait_for(&["dealing to node 3 is frozen"], LIMIT).is_some());
    cluster.wait_until_serving();

    let identity = cluster.home("node-3").join("identity.key");
    let old = fs::read(&identity).unwrap();
    under_traffic(&mut cluster, &sealed, &[], interrupted_moves);
    assert_ne!(fs::read(&identity).unwrap(), old);
    assert!(!cluster.home("node-3").join("former").exists());
    carries_on(&mut cluster, &sealed);
}

fn has_cooled_off(cluster: &Cluster) -> bool {
    let waiting = report(cluster, CAROL, "order waiting");
    let mut orders = waiting["orders"].as_array().unwrap().iter().filter(|o| o["stage"] == "due");
    orders.any(|o| o["nodes"].as_array().unwrap().iter().all(|node| node["stage"] == "due"))
}

/// Leaves a use that needed node 3's log. Meanwhile neither a halt nor a renewal is safe.
fn with_nodes_away(cluster: &mut Cluster, sealed: &[u8], begin: &str) {
    cluster.kill(5);
    let partial = run(cluster, CAROL, "--output json freeze dealings 3 --reason snapshot");
    assert_eq!(partial.status.code(), Some(NO_QUORUM), "{}", stderr(&partial));
    eventually("four nodes serve", || report(cluster, ALICE, "cluster status")["serving"] == 4);
    let refused = run(cluster, ALICE, begin);
    ends(&refused, REFUSED, "--accept-no-spare does not end that wait");
    has(&stderr(&refused), "THE MOVE WAITS for node-5");
    cluster.kill(4);
    assert_eq!(ok(&cluster.decrypt(sealed)), "payroll");
    (4..=5).for_each(|node| cluster.start_node(node));
    cluster.wait_until_serving();
}

fn signs_once(cluster: &Cluster, card: &str, code: &str) {
    assert_eq!(report(cluster, CAROL, "cluster renew")["next"], 1);
    let unnamed = run(cluster, ALICE, &format!("cluster renew {card} {code} --yes"));
    ends(&unnamed, USAGE, "the node that is due is node-1");
    let wrong = "--code 0000-0000-0000-0000-0000 --yes";
    let mistyped = run(cluster, ALICE, &format!("cluster renew 3 {card} {wrong}"));
    ends(&mistyped, REFUSED, "the code does not fit");

    let proposed = run(cluster, ALICE, &format!("cluster renew node-3 {card} {code} --yes"));
    has(&left_pending(&proposed), "signed by 1 of 2");
    let covered = "2 moves of key versions, 1 schedule of versions, the mandate for shop/";
    has(&stderr(&proposed), covered);
    has(&stderr(&proposed), "dealing to node-3 is halted. Go on only if");
    ends(&run(cluster, BOB, &format!("cluster renew 3 {wrong}")), REFUSED, "nothing is signed");
    let waiting = proposal(cluster, BOB, "cluster renew --yes");
    assert_eq!(waiting["signatures"], 1);
    for line in ["cluster status", "order pending"] {
        has(&ok(&run(cluster, BOB, line)), "quorate cluster renew node-3 --code CODE");
    }
    let plain = run(cluster, BOB, &format!("order approve {}", waiting["order"].as_str().unwrap()));
    has(&stderr(&plain), "quorate cluster renew node-3 --code CODE");
    ends(&run(cluster, BOB, &format!("cluster renew 3 {code} --yes")), WAITING, "order veto");
}

/// Carol has no terminal and never says `--yes`, so she signs nothing of the renewal.
fn interrupted_moves(cluster: &mut Cluster) {
    // A folder in the place of the switch's last file ends the node in the middle of it.
    let obstacle = cluster.home("node-3").join("renewed.roster");
    fs::create_dir_all(obstacle.join("full")).unwrap();
    let mut command = cluster.start_quorate(CAROL, &["cluster", "renew"]);
    assert!(!cluster.wait_for_end(3, LIMIT).success());
    command.kill().unwrap();
    command.wait().unwrap();
    fs::remove_dir_all(obstacle).unwrap();
    cluster.start_node(3);
    cluster.wait_until_serving();

    let halt = report(cluster, CAROL, "freeze dealings node-4 --reason doubt");
    let halted = run(cluster, CAROL, "cluster renew");
    assert!(!halted.status.success());
    has(&stderr(&halted), "dealing to node 4 is frozen");
    ends(&administer(cluster, 3, "erase-former"), FAILED, "k version 1, shop/a version 1");
    let (card, code) = prepare(cluster, 1);
    let second = run(cluster, ALICE, &format!("cluster renew {card} {code} --yes"));
    ends(&second, REFUSED, "the renewal of node-3 is still open");

    ok(&run(cluster, CAROL, &format!("freeze lift {}", halt["order"].as_str().unwrap())));
    let closed = report(cluster, CAROL, "cluster renew");
    assert_eq!((&closed["stage"], &closed["erase_at"]), (&json!("closed"), &json!(3)), "{closed}");
    let warning = "the old home of node-3 is not erased";
    has(&ok(&run(cluster, CAROL, "cluster status")), warning);
    has(&ok(&run(cluster, CAROL, "freeze list")), "which has left the roster");
    let seized = report(cluster, CAROL, "drill seize 3 --key k --tries 2");
    assert_eq!(seized["identities"]["former"], json!([3]), "{seized}");
    assert_eq!(seized["keys"].as_array().unwrap().len(), 2, "the old share and the new: {seized}");
    // A former identity has signed the key's birth, so the drill needs the seal to get this far.
    for key in seized["keys"].as_array().unwrap() {
        let outcome = key["attempts"][0]["request"]["outcome"].as_str();
        assert!(matches!(outcome, Some("no-quorum" | "refused")), "{seized}");
    }
    ok(&administer(cluster, 3, "erase-former"));
    assert!(!ok(&run(cluster, CAROL, "cluster status")).contains(warning));
    assert_eq!(report(cluster, CAROL, "cluster renew")["erase_at"], Value::Null);
}

fn carries_on(cluster: &mut Cluster, sealed: &[u8]) {
    ok(&run(cluster, "client", "key create shop/b --purpose decrypt"));
    let status = report(cluster, ALICE, "cluster status");
    assert_eq!(status["backups"]["state"], "on", "{status}");
    let findings = status["findings"].as_array().unwrap();
    let subjects = ["mandates", "schedules", "identities"];
    assert!(!findings.iter().any(|f| subjects.iter().any(|s| f["about"] == *s)), "{status}");
    has(&ok(&run(cluster, ALICE, "share status k")), "scheduled: every 1 h");

    let uses = report(cluster, ALICE, "audit query --key k --outcome granted");
    let entries = uses["uses"][0]["entries"].as_array().unwrap();
    assert_eq!(entries.len(), 3, "{uses}");
    assert!(entries.iter().any(|entry| entry["node"] == 3), "{uses}");

    // The new identity's share is needed now, and the schedule of versions has followed it.
    cluster.pass(31 * 24 * HOUR);
    eventually("the schedule rotates the key", || {
        report(cluster, ALICE, "key list --prefix k")[0]["version"] == 2
    });
    (1..=2).for_each(|node| cluster.kill(node));
    assert_eq!(ok(&cluster.decrypt(sealed)), "payroll");
}

#[test]
#[ignore = "ci"]
fn renewal_waits_for_a_node_without_keys() {
    let cluster = &mut Cluster::of(4).threshold(2).start();
    let (card, code) = prepare(cluster, 4);
    cluster.stop(4);
    let line = format!("--output json cluster renew 4 {card} {code} --yes");
    let renewing = cluster.start_quorate(ALICE, &line.split(' ').collect::<Vec<_>>());
    eventually("the roster is in effect", || {
        report(cluster, "client", "cluster status")["roster_version"] == 2
    });
    cluster.start_node(4);
    assert_eq!(json(&renewing.wait_with_output().unwrap())["stage"], "closed");
}

#[test]
#[ignore = "long"]
fn reader_sees_what_a_renewal_leaves() {
    let cluster = &Cluster::of(4).threshold(2).start();
    let file = cluster.home("cluster.toml");
    let [dir, roster] = ["ci", "client/roster.json"].map(|p| cluster.home(p).display().to_string());
    let ci =
        report(cluster, ALICE, &format!("client keygen --dir {dir} --name ci --roster {roster}"));
    fs::write(&file, format!("[clients]\nci = {}\n[rules]\nreaders = [\"ci\"]\n", ci["key"]))
        .unwrap();
    ok(&run(cluster, ALICE, &format!("apply {} --yes", file.display())));
    ok(&run(cluster, ALICE, "mandate give shop/ --client client --quota 9"));
    ok(&run(cluster, ALICE, "cooling-off set 8s"));
    let (card, code) = prepare(cluster, 3);
    ends(&run(cluster, ALICE, &format!("cluster renew 3 {card} {code} --yes")), WAITING, "veto");
    eventually("the renewal goes on", || {
        run(cluster, ALICE, "cluster renew --yes").status.success()
    });
    let findings = report(cluster, "ci", "doctor")["findings"].to_string();
    has(&findings, "home_not_erased");
    assert!(!findings.contains("order_waiting"), "{findings}");
    ok(&run(cluster, "client", "key create shop/a --purpose decrypt"));
}

#[test]
#[ignore = "ci"]
fn archive_fetches_the_former_log() {
    let cluster = Cluster::of(3).threshold(2).start();
    let logs = cluster.home("logs");
    let archive = |more| run(&cluster, ALICE, &format!("audit archive {}{more}", logs.display()));
    let key = &json(&archive(" --output json"))["logs"][0]["log_key"];
    let key: VerifierKey = key.as_str().unwrap().parse().unwrap();
    let config = Config::load(&cluster.home("node-1")).unwrap();
    let old = kek::open_identity(&config.identity, &kek::load(&config.kek).unwrap()).unwrap();
    cluster.key("k");
    let (card, code) = prepare(&cluster, 1);
    ok(&run(&cluster, ALICE, &format!("cluster renew 1 {card} {code} --accept-no-spare --yes")));
    ends(&archive(""), 6, "is served once the old home is erased");
    ok(&administer(&cluster, 1, "erase-former"));
    let kept = fs::read_dir(cluster.home("node-1/former-logs")).unwrap().next().unwrap().unwrap();
    let (name, copy) = (kept.file_name().into_string().unwrap(), logs.join(kept.file_name()));
    let checkpoint = |dir: &std::path::Path| fs::read_to_string(dir.join("checkpoint")).unwrap();
    let archived = checkpoint(&copy);
    assert_ne!(archived, checkpoint(&kept.path()));
    // An archive that the former log contradicts is evidence, and stays as it is.
    for (size, verdict) in [(1, "was forked"), (1 << 20, "was rewound")] {
        let text = LogCheckpoint::new(key.name(), TreeHead { size, root: [7; 32] }).text();
        let mut note = Note::new(text.clone()).unwrap();
        note.add(key.signature(old.sign_note(&text).unwrap().0.to_vec()));
        fs::write(copy.join("checkpoint"), note.to_string()).unwrap();
        ends(&archive(""), 5, verdict);
        assert_eq!(checkpoint(&copy), note.to_string());
    }
    fs::write(copy.join("checkpoint"), archived).unwrap();
    has(&ok(&archive("")), &name);
    assert_eq!(checkpoint(&copy), checkpoint(&kept.path()));
    assert!(!ok(&archive("")).contains(&name), "a complete log is not fetched again");

    // Lost files come again. If the node lacks them too, the command says so.
    fs::remove_dir_all(copy.join("tile/entries")).unwrap();
    ok(&archive(""));
    has(&ok(&archive(" --verify")), &name);
    for dir in [&copy, &kept.path()] {
        fs::remove_dir_all(dir.join("tile/entries")).unwrap();
    }
    ends(&archive(""), 6, "lacks entries of a former identity");
}

#[test]
#[ignore = "ci"]
fn status_keeps_a_suspect_halted_and_stopped() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    ok(&order(&cluster, "freeze dealings node-2 --reason snapshot"));
    cluster.kill(2);
    let status = || ok(&run(&cluster, ALICE, "cluster status"));
    eventually("the status names the offline node", || status().contains("node-2 does not answer"));
    let status = status();
    has(&status, "node-2 does not answer: dealing to it is halted");
    has(&status, "dealing to node-2 (identity ");
    has(&status, "keep it until node-2 has a new identity");
}

#[test]
#[ignore = "ci"]
fn renewal_neither_hides_nor_exhausts_canaries() {
    let cluster = Cluster::of(3).threshold(2).start();
    let ada = format!("--dir {} --name ada", cluster.home("ada").display());
    let roster = cluster.home("client").join("roster.json");
    let made =
        ok(&run(&cluster, "ada", &format!("client keygen {ada} --roster {}", roster.display())));
    let ada = made.split_whitespace().find(|word| word.starts_with("ada=")).unwrap();
    for node in 1..=3 {
        ok(&run(&cluster, ALICE, &format!("canary appoint {node} {ada}")));
        ok(&run(&cluster, "ada", &format!("canary sign {node} --yes")));
    }
    cluster.key("k");
    ok(&run(&cluster, ALICE, "key require k --canaries"));
    let renew = |node| {
        let (card, code) = prepare(&cluster, node);
        run(&cluster, ALICE, &format!("cluster renew {node} {card} {code} --accept-no-spare --yes"))
    };
    let first = renew(1);
    has(&ok(&first), "node-1 has no canary");
    has(&stderr(&first), &format!("quorate canary appoint node-1 {ada}"));
    ends(&renew(2), REFUSED, "too few others hold for keys that demand them: k");
    ok(&run(&cluster, "ada", "canary withdraw 3 --yes"));
    ends(&renew(3), REFUSED, "the canary of node-3 is withdrawn");
}

#[test]
#[ignore = "long: takes six renewals"]
fn round_renews_every_node_in_turn() {
    let mut cluster = Cluster::of(5).threshold(3).operators(3).start();
    ok(&order(&cluster, &appoint_custodians(&cluster)));
    ok(&order(&cluster, "key create k --purpose decrypt --client client"));
    ok(&order(&cluster, "key create post --purpose decrypt --hybrid --client client"));
    ok(&order(&cluster, "key create release --purpose sign --client client"));
    ok(&order(&cluster, "key create token --suite ecdsa-p256 --client client"));
    ok(&order(&cluster, "mandate give shop/ --client client --quota 9"));
    ok(&order(&cluster, "cooling-off set 3s"));
    let [sealed, hybrid] = ["k", "post"].map(|key| cluster.encrypt(key, b"payroll"));
    under_traffic(&mut cluster, &sealed, &["release", "token"], |cluster| {
        for node in [1, 2, 3, 4, 5, 1] {
            assert_eq!(report(cluster, CAROL, "cluster renew")["next"], node);
            let (card, code) = prepare(cluster, node);
            left_pending(&run(cluster, ALICE, &format!("cluster renew {card} {code} --yes")));
            ends(&run(cluster, BOB, &format!("cluster renew {code} --yes")), WAITING, "order veto");
            eventually("the cooling-off ends", || has_cooled_off(cluster));
            assert_eq!(report(cluster, CAROL, "cluster renew")["stage"], "closed");
            ok(&administer(cluster, node, "erase-former"));
        }
    });
    assert_eq!(ok(&cluster.decrypt(&hybrid)), "payroll");
    ok(&run(&cluster, "client", "key create shop/a --purpose decrypt"));
    assert_eq!(report(&cluster, ALICE, "cluster status")["backups"]["state"], "on");
    assert_eq!(report(&cluster, ALICE, "audit query --key k")["flagged"], 0);
}
