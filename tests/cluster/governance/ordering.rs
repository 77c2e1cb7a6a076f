//! Every kind of order takes every way: directly, by file, by the inbox, and into a cooling-off.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_tests::{Cluster, binary, json, left_pending, left_pending_json, ok, stderr};
use serde_json::Value;
use std::{
    fs,
    process::{Command, Output},
};

const ALICE: &str = "operator-1";
const BOB: &str = "bob";
const CAROL: &str = "carol";

const UNPROVEN: i32 = 4;
const WAITING: i32 = 8;
const PENDING: i32 = 9;

/// One change of one kind.
struct Change {
    command: String,
    file_option: &'static str,
    /// What its signers must read.
    review: String,
    /// A report, and the words that it has once the change is in effect.
    effect: (&'static str, String),
}

/// Returns an order, a rule, a backup order and a roster, which all widen what the last round gave.
fn changes(cluster: &Cluster, round: u32) -> [Change; 4] {
    let change = |command, words: String, report| Change {
        command,
        file_option: "--order-out",
        review: words.clone(),
        effect: (report, words),
    };
    let home = quorate_client::Home::open(cluster.home(ALICE)).unwrap();
    let version = home.cluster().roster().version;
    [
        change(
            format!("key grant k --client client --per-day {round}0"),
            format!("{round}0 items a day"),
            "key access k",
        ),
        Change {
            effect: ("mandate list", format!("0 of {round}0")),
            ..change(
                format!("mandate give app{round}/ --client client --threshold 2 --quota {round}0"),
                format!("app{round}/"),
                "",
            )
        },
        change(
            format!("backup cover --key k --key more{round}"),
            format!("more{round}"),
            "backup status",
        ),
        Change {
            command: "cluster seal --yes".into(),
            file_option: "--roster-out",
            review: format!("version {version} to {}", version + 1),
            effect: ("cluster show", format!("roster       version {},", version + 1)),
        },
    ]
}

impl Change {
    fn is_in_effect(&self, cluster: &Cluster) -> bool {
        let (report, words) = &self.effect;
        // This brings the newest roster into the home.
        ok(&run(cluster, ALICE, "order pending"));
        let text = ok(&run(cluster, ALICE, report));
        // Mandates are also listed while they are proposed or wait.
        let acts = |line: &str| *report != "mandate list" || line.ends_with("in force");
        text.lines().any(|line| line.contains(words) && acts(line))
    }

    /// Returns the ID that the author is told.
    fn propose(&self, cluster: &Cluster) -> String {
        let proposed = exits(cluster, ALICE, &format!("--output json {}", self.command), PENDING);
        assert!(stderr(&proposed).lines().last().unwrap().contains(r#""kind":"pending""#));
        let report: Value = serde_json::from_slice(&proposed.stdout).unwrap();
        assert_eq!(report["done"], false, "{report}");
        report["order"].as_str().unwrap().to_owned()
    }
}

fn run(cluster: &Cluster, home: &str, line: &str) -> Output {
    cluster.quorate(home, &line.split(' ').collect::<Vec<_>>(), b"")
}

#[track_caller]
fn exits(cluster: &Cluster, home: &str, line: &str, code: i32) -> Output {
    let output = run(cluster, home, line);
    assert_eq!(output.status.code(), Some(code), "{line}: {}", stderr(&output));
    output
}

#[track_caller]
fn tells(output: &Output, words: &str) {
    assert!(stderr(output).contains(words), "no {words:?} in {}", stderr(output));
}

fn path(cluster: &Cluster, name: &str) -> String {
    cluster.home(name).display().to_string()
}

fn without_home(line: &str) {
    ok(&Command::new(binary("quorate")).args(line.split(' ')).output().unwrap());
}

#[test]
#[ignore = "ci"]
fn every_kind_of_order_takes_every_way() {
    let cluster = Cluster::of(3).threshold(2).start();
    cluster.key("k");
    let cards = [("dora", "CH"), ("erin", "JP"), ("finn", "BR")].map(|(name, place)| {
        let card = path(&cluster, name);
        without_home(&format!(
            "custodian keygen --name {name} --jurisdiction {place} --out {card}"
        ));
        card
    });
    exits(
        &cluster,
        ALICE,
        &format!("backup start --threshold 2 --key k --custodian {}", cards.join(" ")),
        0,
    );
    directly(&cluster);
    add_operators(&cluster);
    by_file(&cluster);
    by_inbox(&cluster);
    a_freeze_bridges_a_proposed_revocation(&cluster);
    into_a_veto(&cluster);
}

fn directly(cluster: &Cluster) {
    exits(cluster, ALICE, "--unproven key describe k --tag a=b", UNPROVEN);
    let home = quorate_client::Home::open(cluster.home(ALICE)).unwrap();
    let (key, file) = (home.cluster().roster().operators[0].key, path(cluster, "canary"));
    exits(cluster, ALICE, &format!("canary appoint 1 ada={key} --out {file}"), PENDING);
    exits(
        cluster,
        ALICE,
        &format!("share refresh --all --order-out {}", path(cluster, "many")),
        PENDING,
    );
    exits(cluster, ALICE, &format!("order submit {}", path(cluster, "many")), 0);
    for change in changes(cluster, 1) {
        exits(cluster, ALICE, &change.command, 0);
        assert!(change.is_in_effect(cluster), "{}", change.command);
    }
}

fn add_operators(cluster: &Cluster) {
    for name in [BOB, CAROL] {
        let (dir, file) = (path(cluster, name), path(cluster, "next.roster"));
        let keygen = format!("operator keygen --dir {dir} --name {name}");
        without_home(&keygen);
        left_pending(&run(
            cluster,
            ALICE,
            &format!("cluster operator add {dir}/operator.card --yes --roster-out {file}"),
        ));
        if name == CAROL {
            exits(cluster, BOB, &format!("cluster sign {file} --yes"), PENDING);
        }
        exits(cluster, ALICE, &format!("cluster submit {file}"), 0);
        without_home(&format!("{keygen} --roster {}/roster.json", path(cluster, ALICE)));
    }
}

fn by_file(cluster: &Cluster) {
    let file = path(cluster, "papers");
    for change in changes(cluster, 2) {
        exits(
            cluster,
            ALICE,
            &format!("{} {} {file}", change.command, change.file_option),
            PENDING,
        );
        assert!(!run(cluster, BOB, &format!("order submit {file}")).status.success());
        let shown = json(&exits(cluster, BOB, &format!("--output json order show {file}"), 0));
        assert_eq!((&shown["signed_by"], &shown["needed"]), (&Value::from([ALICE]), &2.into()));
        tells(&exits(cluster, BOB, &format!("order sign {file} --yes"), PENDING), &change.review);
        assert!(!change.is_in_effect(cluster), "{}", change.command);
        let submitted = exits(cluster, CAROL, &format!("--output json order submit {file}"), 0);
        assert_eq!(json(&submitted)["done"], true);
        assert!(change.is_in_effect(cluster), "{}", change.command);
    }
}

fn by_inbox(cluster: &Cluster) {
    for change in changes(cluster, 3) {
        let id = change.propose(cluster);
        exits(cluster, ALICE, &format!("order approve {id} --yes"), PENDING);
        assert!(!change.is_in_effect(cluster), "{}", change.command);
        tells(&exits(cluster, BOB, &format!("order approve {id} --yes"), 0), &change.review);
        assert!(change.is_in_effect(cluster), "{}", change.command);
        let shown = json(&run(cluster, CAROL, &format!("--output json order show {id}")));
        assert!(shown["hash"].as_str().unwrap().starts_with(&id), "one ID, {id}: {shown}");
    }
}

fn a_freeze_bridges_a_proposed_revocation(cluster: &Cluster) {
    let sealed = cluster.encrypt("k", b"secret");
    let proposed = run(cluster, ALICE, "--output json client revoke client");
    let id = left_pending_json(&proposed)["order"].as_str().unwrap().to_owned();
    tells(&proposed, "not in effect yet");
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");
    let error: Value = serde_json::from_str(stderr(&proposed).lines().last().unwrap()).unwrap();
    let message = error["error"]["message"].as_str().unwrap();
    let advice = message.rsplit_once("quorate ").unwrap().1.replace("TEXT", "stolen");
    let frozen = json(&exits(cluster, ALICE, &format!("--output json {advice}"), 0));
    assert_eq!(cluster.decrypt(&sealed).status.code(), Some(3));
    exits(cluster, ALICE, &format!("order reject {id} --reason found"), 0);

    let listed = json(&run(cluster, BOB, "--output json order list"));
    let is_freeze = |entry: &Value| entry["kind"] == "freeze" && entry["hash"] == frozen["order"];
    assert!(listed.as_array().unwrap().iter().any(is_freeze), "{listed}");

    let file = path(cluster, "lift.order");
    let lift = format!("freeze lift {} --order-out {file}", frozen["order"].as_str().unwrap());
    exits(cluster, BOB, &lift, PENDING);
    // A stored home may have this line, which changes nothing.
    let config = cluster.home(CAROL).join("quorate.toml");
    fs::write(&config, format!("strict = false\n{}", fs::read_to_string(&config).unwrap()))
        .unwrap();
    let signed = run(cluster, CAROL, &format!("order sign {file} --yes"));
    assert_eq!(signed.status.code(), Some(PENDING));
    tells(&signed, "stolen");
    ok(&run(cluster, CAROL, &format!("order submit {file}")));
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");
}

fn into_a_veto(cluster: &Cluster) {
    let rule = left_pending_json(&run(cluster, ALICE, "--output json cooling-off set 1h"));
    exits(cluster, BOB, &format!("order approve {} --yes", rule["order"].as_str().unwrap()), 0);
    for digits in [8, 64] {
        let late = format!("order veto {}", &rule["order"].as_str().unwrap()[..digits]);
        tells(&exits(cluster, CAROL, &late, 1), "too late");
    }
    for change in changes(cluster, 4) {
        let id = change.propose(cluster);
        let approve = format!("order approve {id} --yes");
        tells(&exits(cluster, BOB, &approve, WAITING), &id[..8]);
        exits(cluster, CAROL, &format!("order veto {id}"), 0);
        assert!(!run(cluster, BOB, &approve).status.success());
        assert!(!change.is_in_effect(cluster), "{}", change.command);
    }
}
