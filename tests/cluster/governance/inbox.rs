//! Three operators, of whom two must sign, work without files.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_client::{
    Operator,
    board::{Inbox, Papers, Stage},
    operator::Via,
};
use quorate_tests::{Cluster, json, left_pending, left_pending_json, ok, stderr};
use serde_json::Value;
use std::{
    fs,
    io::{BufRead, BufReader},
    process::{Child, Output},
    time::Duration,
};

const ALICE: &str = "operator-1";
const BOB: &str = "operator-2";
const CAROL: &str = "operator-3";

fn run(cluster: &Cluster, home: &str, line: &str) -> Output {
    cluster.quorate(home, &line.split(' ').collect::<Vec<_>>(), b"")
}

/// Runs a command as Alice, and returns the ID of its proposal.
fn propose(cluster: &Cluster, line: &str) -> String {
    let report = left_pending_json(&run(cluster, ALICE, &format!("--output json {line}")));
    assert_eq!(report["done"], false, "{report}");
    report["order"].as_str().unwrap().to_owned()
}

fn approve(cluster: &Cluster, home: &str, id: &str) -> Output {
    run(cluster, home, &format!("order approve {id} --yes"))
}

/// Returns the stages of the listed orders.
fn stages(cluster: &Cluster) -> Vec<String> {
    let list = json(&run(cluster, CAROL, "--output json order pending"));
    list.as_array().unwrap().iter().map(|entry| entry["stage"].as_str().unwrap().into()).collect()
}

#[track_caller]
fn fails(output: &Output, code: i32, words: &str) {
    assert_eq!(output.status.code(), Some(code), "{}", stderr(output));
    assert!(stderr(output).contains(words), "{}", stderr(output));
}

/// Makes a client's home, and returns `NAME=KEY`.
fn keygen(cluster: &Cluster, name: &str) -> String {
    let (dir, roster) = (cluster.home(name), cluster.home(ALICE).join("roster.json"));
    let (dir, roster) = (dir.to_str().unwrap(), roster.to_str().unwrap());
    let args = ["client", "keygen", "--dir", dir, "--name", name, "--roster", roster];
    let output = std::process::Command::new(quorate_tests::binary("quorate")).args(args).output();
    ok(&output.unwrap()).lines().next().unwrap().to_owned()
}

#[test]
fn operators_propose_and_approve_without_files() {
    let cluster = Cluster::of(3).threshold(2).operators(3).start();
    an_application_gets_its_key(&cluster);
    rejected_withdrawn_and_stale_orders_are_not_signed(&cluster);
    no_order_is_stranded(&cluster);
    a_watch_survives_failures_and_restarts(&cluster);
    sets_and_postings_take_the_same_way(&cluster);
    an_overtaken_end_of_a_mandate_is_stale(&cluster);
    overtaken_rules_are_stale(&cluster);
    a_successor_without_its_rule_is_reported(&cluster);
    an_approver_reads_an_early_veto(&cluster);
    backups_and_rosters_take_the_same_way(&cluster);
}

#[test]
fn failed_reshare_is_stale_after_a_later_one() {
    let mut cluster = Cluster::of(5).threshold(3).operators(3).start();
    ok(&approve(
        &cluster,
        BOB,
        &propose(&cluster, "key create k --purpose decrypt --client client"),
    ));
    cluster.kill(5);
    let failed = propose(&cluster, "share refresh k");
    fails(&approve(&cluster, BOB, &failed), 1, "--allow-absent-once 1");
    assert_eq!(stages(&cluster), ["ready"]);

    ok(&approve(&cluster, BOB, &propose(&cluster, "share refresh k --allow-absent 1 --yes")));
    assert_eq!(stages(&cluster), ["stale"]);
    let status = run(&cluster, CAROL, "cluster status");
    assert!(!String::from_utf8_lossy(&status.stdout).contains(&failed), "{status:?}");
    ok(&run(&cluster, ALICE, &format!("order reject {failed} --reason replaced")));
    assert!(stages(&cluster).is_empty());
}

fn an_application_gets_its_key(cluster: &Cluster) {
    let id = propose(
        cluster,
        &format!("key create k --purpose decrypt --new-client {}", keygen(cluster, "shop")),
    );
    let status = json(&run(cluster, BOB, "--output json cluster status"));
    let mend = format!("quorate order approve {id}");
    let is_notice =
        |finding: &Value| finding["mend"] == mend.as_str() && finding["severity"] == "notice";
    assert!(status["findings"].as_array().unwrap().iter().any(is_notice), "{status}");
    assert!(left_pending(&approve(cluster, ALICE, &id)).contains("1 of 2"), "nobody counts twice");
    fails(&run(cluster, BOB, &format!("order approve {id}")), 2, "needs a terminal");
    fails(&approve(cluster, BOB, &id[..4]), 2, "8 digits");
    assert!(!approve(cluster, "client", &id).status.success());
    assert_eq!(stages(cluster), ["open"]);

    let approved = approve(cluster, BOB, &id);
    assert_eq!(ok(&approved).trim(), "done: k");
    let shown = stderr(&approved);
    assert!(shown.contains("ADD CLIENT shop") && shown.contains("CREATE KEY k"), "{shown}");
    let (_, key) = shown.split_once("CREATE KEY k").unwrap();
    let labels = key.lines().skip(1).filter_map(|line| line.strip_prefix("  ")?.split("  ").next());
    assert_eq!(labels.collect::<Vec<_>>(), ["held by", "used by", "signed"], "{shown}");
    let id = propose(cluster, "key create risky --purpose decrypt --client client --exportable");
    let risky = approve(cluster, ALICE, &id);
    assert!(stderr(&risky).contains("EXPORTABLE"), "{}", stderr(&risky));
    assert!(ok(&run(cluster, BOB, &format!("order pending {id}"))).contains("  epochs  "));
    ok(&run(cluster, ALICE, &format!("order reject {id} --reason tried")));
    let sealed = cluster.quorate("shop", &["encrypt", "--key", "k"], b"secret").stdout;
    assert_eq!(ok(&cluster.quorate("shop", &["decrypt"], &sealed)), "secret");
    assert_eq!(cluster.decrypt(&sealed).status.code(), Some(3), "only the new client has a grant");

    let id = propose(cluster, &format!("key grant k --new-client {}", keygen(cluster, "crm")));
    let approved = approve(cluster, CAROL, &id);
    assert!(stderr(&approved).contains("GAINS         client crm"), "{}", stderr(&approved));
    assert_eq!(ok(&cluster.quorate("crm", &["decrypt"], &sealed)), "secret");
    assert!(stages(cluster).is_empty());
}

fn rejected_withdrawn_and_stale_orders_are_not_signed(cluster: &Cluster) {
    let [first, second] =
        [5, 6].map(|n| propose(cluster, &format!("key grant k --client client --days {n}")));
    ok(&run(cluster, BOB, &format!("order reject {} --reason too-long", &first[..6])));
    let approved = approve(cluster, CAROL, &first);
    assert!(stderr(&approved).contains("by operator-2: too-long"), "{}", stderr(&approved));
    assert_eq!(ok(&approved).trim(), "done");
    assert_eq!(stages(cluster), ["stale"]);
    fails(&approve(cluster, BOB, &second), 2, "stale");
    ok(&run(cluster, ALICE, &format!("order reject {second} --reason overtaken")));
    fails(&approve(cluster, BOB, &second), 2, "withdrawn");

    // An unrelated grant makes a withdrawal stale, and does not end its warning.
    let ungrant = propose(cluster, "key ungrant k --client crm");
    ok(&approve(cluster, BOB, &propose(cluster, "key grant k --client client --days 7")));
    assert_eq!(stages(cluster), ["stale"]);
    let status = json(&run(cluster, BOB, "--output json cluster status"));
    let warns = |f: &Value| f["severity"] == "warning" && f.to_string().contains(&ungrant[..16]);
    assert!(status["findings"].as_array().unwrap().iter().any(warns), "{status}");
    ok(&run(cluster, ALICE, &format!("order reject {ungrant} --reason overtaken")));

    let third = propose(cluster, "key disable k");
    for home in [BOB, CAROL] {
        assert_eq!(stages(cluster), ["open"]);
        ok(&run(cluster, home, &format!("order reject {third} --reason in-use")));
    }
    assert!(stages(cluster).is_empty());
}

fn no_order_is_stranded(cluster: &Cluster) {
    // Bob signs and submits nothing, and even reports that he has.
    let id = propose(cluster, "key create late --purpose decrypt --client shop");
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let bob = Operator::open(cluster.home(BOB), None, &Via::default()).unwrap();
        let inbox = Inbox::new(&bob);
        let signed = inbox.approve(&inbox.find(&id).await.unwrap()).await.unwrap();
        assert_eq!(signed.stage, Stage::Ready);
        inbox.close(&signed).await.unwrap();

        let Papers::Orders(orders) = signed.papers else { panic!("no orders") };
        for count in [200, 201] {
            let large = Papers::Orders(vec![orders[0].clone(); count]);
            let error = inbox.propose(&large, Duration::from_secs(60)).await.unwrap_err();
            assert!(error.to_string().contains("200 orders and 64 KiB"), "{error}");
        }
    });
    assert_eq!(stages(cluster), ["ready"]);
    assert_eq!(ok(&approve(cluster, ALICE, &id)).trim(), "done: late");
    assert_eq!(ok(&approve(cluster, CAROL, &id)).trim(), "done before");

    let id = propose(cluster, "key create raced --purpose decrypt --client shop");
    let racers =
        [BOB, CAROL].map(|home| cluster.start_quorate(home, &["order", "approve", &id, "--yes"]));
    for racer in racers {
        assert!(ok(&racer.wait_with_output().unwrap()).starts_with("done"));
    }
    assert!(stages(cluster).is_empty());
}

/// A running watch, which ends with the test.
struct Watch(Child);

impl Watch {
    /// Its program fails once, and then prints what it gets.
    fn start(cluster: &Cluster) -> Self {
        let (cursor, mark) = (cluster.home("cursor"), cluster.home("failed"));
        let (cursor, mark) = (cursor.to_str().unwrap(), mark.to_str().unwrap());
        let script = r#"[ -e "$0" ] || { touch "$0"; exit 1; }; cat"#;
        let watch = ["order", "pending", "--watch", "--interval", "1s", "--cursor", cursor];
        Self(
            cluster.start_quorate(CAROL, &[&watch[..], &["--", "sh", "-c", script, mark]].concat()),
        )
    }

    fn event(&mut self) -> Value {
        let mut line = String::new();
        BufReader::with_capacity(1, self.0.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        serde_json::from_str(&line).unwrap()
    }

    /// Waits until its first reading is delivered and stored.
    fn settle(&mut self) {
        let mut lines = BufReader::new(self.0.stderr.as_mut().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap() == "watching the inbox"));
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn a_watch_survives_failures_and_restarts(cluster: &Cluster) {
    let id = propose(cluster, "key describe k --tag team=shop");
    let mut watch = Watch::start(cluster);
    let event = watch.event();
    assert!(event["id"].as_str().unwrap().starts_with(&id) && event["stage"] == "open", "{event}");
    watch.settle();
    drop(watch);
    let missed = propose(cluster, "key describe late --tag team=shop");
    ok(&run(cluster, ALICE, &format!("order reject {missed} --reason typo")));
    let event = Watch::start(cluster).event();
    assert!(event["id"].as_str().unwrap().starts_with(&missed), "{event}");
    assert_eq!(event["stage"], "withdrawn");
    ok(&approve(cluster, BOB, &id));
}

fn sets_and_postings_take_the_same_way(cluster: &Cluster) {
    let id = propose(cluster, "share refresh --all");
    assert!(ok(&approve(cluster, BOB, &id)).starts_with("3 of 3 orders carried out"));

    let seed = cluster.home("seed");
    fs::write(&seed, "07".repeat(32)).unwrap();
    let import = format!("key import old --from {} --seed --yes", seed.display());
    let id = propose(cluster, &format!("{import} --purpose sign --client shop"));
    fails(&run(cluster, ALICE, &format!("{import} --order {id}")), 2, "all its signatures");
    assert!(left_pending(&approve(cluster, BOB, &id)).contains("operator-1 deals the key"));
    assert!(ok(&run(cluster, ALICE, &format!("{import} --order {id}"))).contains("is created"));

    // A minisign id takes a second order.
    fs::write(&seed, "08".repeat(32)).unwrap();
    let import = import.replace("import old", "import tagged");
    let id = propose(cluster, &format!("{import} --purpose sign --client shop"));
    left_pending(&approve(cluster, BOB, &id));
    let deal = format!("{import} --order {id} --minisign-key-id 3BD11A15D513E11C");
    fails(&run(cluster, ALICE, &deal), 9, "quorate key describe tagged --tag");

    // A freeze is listed until a quorum confirms it, and its lifting travels as a file.
    let frozen = json(&run(cluster, ALICE, "--output json freeze key late --reason audit"));
    let frozen = frozen["order"].as_str().unwrap();
    assert_eq!(stages(cluster), ["open"]);
    ok(&approve(cluster, BOB, frozen));
    assert!(stages(cluster).is_empty());
    let file = cluster.home("lift.order").display().to_string();
    left_pending(&run(cluster, CAROL, &format!("freeze lift {frozen} --order-out {file}")));
    assert!(ok(&run(cluster, BOB, &format!("order show {file}"))).contains("1 of the 2"));
    left_pending(&run(cluster, BOB, &format!("order sign {file} --yes")));
    assert!(ok(&run(cluster, BOB, "freeze list")).contains("audit"));
    ok(&run(cluster, BOB, &format!("order submit {file}")));
    assert!(!ok(&run(cluster, BOB, "freeze list")).contains("audit"));
}

fn an_overtaken_end_of_a_mandate_is_stale(cluster: &Cluster) {
    let give = |quota: u32| {
        propose(cluster, &format!("mandate give app/ --client shop --threshold 2 --quota {quota}"))
    };
    ok(&approve(cluster, BOB, &give(5)));
    let file = cluster.home("end.order").display().to_string();
    left_pending(&run(cluster, ALICE, &format!("mandate end app/ --order-out {file}")));
    left_pending(&run(cluster, BOB, &format!("order sign {file} --yes")));
    let overtaken = [propose(cluster, "mandate end app/"), give(1)];
    ok(&approve(cluster, BOB, &give(9)));
    assert_eq!(stages(cluster), ["stale", "stale"]);
    for id in overtaken {
        fails(&approve(cluster, BOB, &id), 2, "stays in force");
        ok(&run(cluster, ALICE, &format!("order reject {id} --reason overtaken")));
    }
    fails(&run(cluster, BOB, &format!("order submit {file}")), 9, "stays in force");
    ok(&approve(cluster, BOB, &propose(cluster, "mandate end app/")));
    assert!(stages(cluster).is_empty());
}

fn overtaken_rules_are_stale(cluster: &Cluster) {
    let give = |line: &str| ok(&approve(cluster, BOB, &propose(cluster, line)));
    give("key require-approval raced --approver operator-3");
    let overtaken = ["key require-approval raced --none", "cooling-off set 48h --key raced"]
        .map(|line| propose(cluster, line));
    give("key require-approval raced --approver operator-2");
    give("cooling-off set 0s --key raced");
    assert_eq!(stages(cluster), ["stale", "stale"]);
    for id in overtaken {
        fails(&approve(cluster, BOB, &id), 2, "stays in force");
        ok(&run(cluster, ALICE, &format!("order reject {id} --reason overtaken")));
    }
    give("key require-approval raced --none");
}

fn a_successor_without_its_rule_is_reported(cluster: &Cluster) {
    let order = |line: &str| ok(&approve(cluster, BOB, &propose(cluster, line)));
    let lost = keygen(cluster, "lost");
    order(&format!("client add {lost}"));
    order("key require-approval k --client lost --approver operator-3");
    order("client revoke lost --yes");
    order(&format!("client add {}", keygen(cluster, "heir").replace("heir=", "lost=")));
    let status = || ok(&run(cluster, CAROL, "cluster status"));
    let end =
        format!("key require-approval k --client {} --none", lost.trim_start_matches("lost="));
    assert!(status().contains(&end), "{}", status());
    order(&end);
    assert!(!status().contains("require-approval"), "{}", status());
}

fn an_approver_reads_an_early_veto(cluster: &Cluster) {
    let id = propose(cluster, "key grant k --client client --days 9");
    let list = json(&run(cluster, CAROL, "--output json order pending"));
    let hash = list[0]["id"].as_str().unwrap();
    ok(&run(cluster, CAROL, &format!("order veto {hash} --reason too-long")));
    // A repetition keeps the reason.
    ok(&run(cluster, CAROL, &format!("order veto {hash}")));
    let read = stderr(&approve(cluster, BOB, &id));
    assert!(read.contains("by operator-3: VETO: too-long"), "{read}");
}

fn backups_and_rosters_take_the_same_way(cluster: &Cluster) {
    let cards = [("dora", "CH"), ("erin", "JP"), ("finn", "BR")].map(|(name, place)| {
        let card = cluster.home(name).display().to_string();
        let args = ["custodian", "keygen", "--name", name, "--jurisdiction", place, "--out", &card];
        ok(&std::process::Command::new(quorate_tests::binary("quorate"))
            .args(args)
            .output()
            .unwrap());
        card
    });
    let id = propose(
        cluster,
        &format!("backup start --threshold 2 --key k --custodian {}", cards.join(" ")),
    );
    let approved = approve(cluster, BOB, &id);
    assert!(ok(&approved).contains("every node backs up"));
    assert!(stderr(&approved).contains("dora (CH)"), "{}", stderr(&approved));

    // A new roster makes open orders stale, but not those that the leaving operator has submitted.
    let outdated = propose(cluster, "key disable raced");
    let dropped = ["client revoke crm --yes", "key require-approval raced --approver operator-3"]
        .map(|line| left_pending_json(&run(cluster, BOB, &format!("--output json {line}"))));
    let id = propose(cluster, "cluster operator remove operator-2 --yes");
    let approved = approve(cluster, CAROL, &id);
    assert!(ok(&approved).contains("roster version 2 holds"));
    let read = stderr(&approved);
    let warning = read.lines().find(|line| line.contains("will leave the inbox")).unwrap();
    for report in dropped {
        assert!(warning.contains(&report["order"].as_str().unwrap()[..16]), "{read}");
    }
    assert_eq!(stages(cluster), ["stale"]);
    fails(&approve(cluster, CAROL, &outdated), 2, "roster version 1");
}
