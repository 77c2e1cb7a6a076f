//! Orders that take effect provably, withdrawals that spread, and former operators whose keys are
//! worthless.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_tests::{
    Cluster, eventually, exited, json, left_pending, left_pending_json, left_unproven, ok, stderr,
};
use quorate_types::{CiphertextHeader, Format, Reader};
use serde_json::json;
use std::{
    process::{Command, Output},
    time::Duration,
};

const PLAINTEXT: &[u8] = b"salaries";
const DAY: Duration = Duration::from_secs(24 * 3600);

/// Runs a command line without quoted words in a home.
fn run(cluster: &Cluster, home: &str, line: &str) -> Output {
    cluster.quorate(home, &line.split(' ').collect::<Vec<_>>(), b"")
}

fn path(cluster: &Cluster, name: &str) -> String {
    cluster.home(name).to_str().unwrap().to_owned()
}

/// Makes the home of a client or an operator. Returns `NAME=KEY`.
fn keygen(cluster: &Cluster, role: &str, name: &str) -> String {
    let (dir, roster) = (path(cluster, name), path(cluster, "client/roster.json"));
    let made = ok(&run(
        cluster,
        "client",
        &format!("{role} keygen --dir {dir} --name {name} --roster {roster}"),
    ));
    made.lines().find(|line| line.starts_with(&format!("{name}="))).unwrap_or_default().to_owned()
}

fn decrypts(cluster: &Cluster, client: &str, sealed: &[u8]) -> bool {
    cluster.quorate(client, &["decrypt"], sealed).stdout == PLAINTEXT
}

/// Waits until the operator of this home sees so many nodes serve.
#[track_caller]
fn serving(cluster: &Cluster, home: &str, nodes: usize) {
    eventually("the nodes serve", || {
        let status = run(cluster, home, "cluster status").stdout;
        String::from_utf8_lossy(&status).matches("  serving ").count() >= nodes
    });
}

/// Replaces the only operator by `new` while these nodes are down, and then starts them without a
/// coordinator. The home `former` has the old key and the old roster.
fn remove_operator_behind(cluster: &mut Cluster, away: &[u16]) {
    keygen(cluster, "operator", "new");
    let copied = Command::new("cp")
        .arg("-a")
        .args(["operator-1", "former"].map(|h| cluster.home(h)))
        .status();
    assert!(copied.unwrap().success());
    away.iter().for_each(|node| cluster.kill(*node));
    let card = path(cluster, "new/operator.card");
    ok(&run(cluster, "operator-1", &format!("cluster operator replace operator-1 {card} --yes")));
    cluster.give_roster("new");
    cluster.give_roster("client");
    cluster.stop_coordinator_hard();
    for node in away {
        cluster.start_node(*node);
        eventually("the node listens", || cluster.is_healthy(*node));
    }
}

#[test]
#[ignore = "long"]
fn removed_operators_grant_is_never_built_on() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("k");
    let sealed = cluster.encrypt("k", PLAINTEXT);
    let [planted, crm] = ["planted", "crm"].map(|name| keygen(&cluster, "client", name));
    remove_operator_behind(&mut cluster, &[4, 5]);
    for line in [format!("client add {planted}"), "key grant k --client planted".into()] {
        let file = path(&cluster, "planted.order");
        left_pending(&run(&cluster, "former", &format!("--node 5 {line} --order-out {file}")));
        for node in [4, 5] {
            left_unproven(&run(&cluster, "former", &format!("--node {node} order submit {file}")));
        }
    }
    cluster.start_coordinator();
    serving(&cluster, "new", 5);

    // A new node must not become the third that holds the grant.
    let card = cluster.new_node(3, "node-3b");
    cluster.kill(3);
    ok(&run(&cluster, "new", &format!("cluster replace 3 --node-file {}", card.display())));
    cluster.give_roster_of("new", "node-3b");
    cluster.start_node_in(3, "node-3b");
    serving(&cluster, "new", 5);
    ok(&run(&cluster, "new", "share repair 3"));
    assert!(!decrypts(&cluster, "planted", &sealed));

    ok(&run(&cluster, "new", &format!("client add {crm}")));
    let granted = run(&cluster, "new", "key grant k --client crm");
    ok(&granted);
    assert!(!decrypts(&cluster, "planted", &sealed));
    assert!(stderr(&granted).contains("the next order dismisses it"), "{}", stderr(&granted));
    assert!(!ok(&run(&cluster, "new", "client list")).contains("planted"));
    // The nodes that held the planted grant serve the honest one.
    cluster.kill(1);
    cluster.kill(2);
    assert!(decrypts(&cluster, "crm", &sealed) && decrypts(&cluster, "client", &sealed));
}

#[test]
#[ignore = "long"]
fn nobody_encrypts_to_a_removed_operators_version() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("k");
    let version = |sealed: &[u8]| {
        CiphertextHeader::read_from(&mut Reader::new(sealed)).unwrap().version.get()
    };
    assert_eq!(version(&cluster.encrypt("k", PLAINTEXT)), 1);
    remove_operator_behind(&mut cluster, &[4, 5]);
    (1..=3).for_each(|node| cluster.kill(node));
    let rotate = "--direct key rotate k --committee 4,5 --threshold 2 --acknowledge-fragile --yes";
    ok(&run(&cluster, "former", rotate));
    // These two nodes show the version to anybody who asks.
    let direct = cluster.client(&["--direct", "encrypt", "--key", "k"], PLAINTEXT);
    assert!(!direct.status.success() || version(&direct.stdout) == 1, "encrypted to version 2");

    (1..=3).for_each(|node| cluster.start_node(node));
    cluster.start_coordinator();
    serving(&cluster, "new", 5);
    let sealed = cluster.encrypt("k", PLAINTEXT);
    assert_eq!(version(&sealed), 1);
    ok(&run(&cluster, "new", "share refresh k"));
    assert!(decrypts(&cluster, "client", &sealed));
}

#[test]
fn withdrawal_at_one_node_fails_and_still_spreads() {
    let mut cluster = Cluster::of(5).threshold(3).clocks().start();
    for name in ["eve", "mallory", "crm"] {
        let client = keygen(&cluster, "client", name);
        ok(&run(&cluster, "operator-1", &format!("client add {client}")));
    }
    ok(&run(
        &cluster,
        "operator-1",
        "key create k --purpose decrypt --client client --client eve --client mallory",
    ));
    let sealed = cluster.encrypt("k", PLAINTEXT);
    assert!(decrypts(&cluster, "eve", &sealed));
    let withdrawals = ["key ungrant k --client eve", "client revoke mallory"];
    (2..=5).for_each(|node| cluster.kill(node));
    let elsewhere = Command::new("cp")
        .arg("-a")
        .args(["operator-1", "laptop"].map(|h| cluster.home(h)))
        .status();
    assert!(elsewhere.unwrap().success());
    // A home that has not made the order learns as well that it is unproven.
    for (home, line) in
        ["operator-1", "laptop"].into_iter().flat_map(|h| withdrawals.map(|l| (h, l)))
    {
        let out = run(&cluster, home, line);
        assert_eq!(out.status.code(), Some(4), "{line}: {}", stderr(&out));
        assert!(stderr(&out).contains("1 of the 3") && stderr(&out).contains("node-5"));
    }
    for report in ["key access k", "key show k"] {
        let shown = ok(&run(&cluster, "operator-1", report));
        assert!(shown.contains("UNPROVEN      order"), "{shown}");
        assert!(shown.contains("UNPROVEN      the revocation of mallory"), "{shown}");
        assert!(!shown.contains("REVOKED"), "{shown}");
    }

    let owned = stderr(&run(&cluster, "operator-1", "who-owns k"));
    assert!(owned.contains("warning: order "), "{owned}");

    let listed = stderr(&run(&cluster, "operator-1", "client list"));
    assert!(listed.contains("too few nodes confirm 2 withdrawals"), "{listed}");

    // While that node is away, the others take two later revisions that know nothing of it.
    cluster.kill(1);
    (2..=5).for_each(|node| cluster.start_node(node));
    serving(&cluster, "operator-1", 4);
    ok(&run(&cluster, "operator-1", "key grant k --client crm"));
    ok(&run(&cluster, "operator-1", "key grant k --client crm --days 90"));
    assert!(decrypts(&cluster, "eve", &sealed));
    cluster.pass(8 * DAY);
    cluster.start_node(1);
    eventually("the withdrawals spread", || {
        !decrypts(&cluster, "eve", &sealed) && !decrypts(&cluster, "mallory", &sealed)
    });
    for line in withdrawals {
        eventually("the same command continues", || {
            run(&cluster, "operator-1", line).status.success()
        });
        assert_eq!(run(&cluster, "operator-1", line).status.code(), Some(2), "{line}");
    }
    // The next order ends the fork, and gives nothing back.
    serving(&cluster, "operator-1", 5);
    ok(&run(&cluster, "operator-1", "key grant k --client crm"));
    assert!(decrypts(&cluster, "crm", &sealed) && !decrypts(&cluster, "eve", &sealed));
    assert_eq!(json(&run(&cluster, "operator-1", "--output json key access k"))["proven"], true);
}

#[test]
#[ignore = "ci"]
fn who_owns_doubts_a_revocation_that_a_quorum_has_missed() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    cluster.key("k");
    (3..=4).for_each(|node| cluster.kill(node));
    assert_eq!(run(&cluster, "operator-1", "client revoke client --yes").status.code(), Some(4));
    let owned = run(&cluster, "operator-1", "who-owns k");
    assert!(ok(&owned).contains("REVOKED"), "{}", ok(&owned));
    assert!(stderr(&owned).contains("warning: the revocation of client"), "{}", stderr(&owned));
}

#[test]
#[ignore = "ci"]
fn who_owns_doubts_a_disabling_that_a_quorum_has_missed() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    cluster.key("k");
    ok(&run(&cluster, "operator-1", "key describe k --tag team=payroll"));
    let report = |cluster: &Cluster| run(cluster, "operator-1", "--output json who-owns k");
    eventually("the state is proven", || json(&report(&cluster))["unproven"] == json!([]));

    (3..=4).for_each(|node| cluster.kill(node));
    assert_eq!(run(&cluster, "operator-1", "key disable k").status.code(), Some(4));
    let owned = report(&cluster);
    assert_eq!(json(&owned)["versions"][0]["disabled"], true);
    assert!(json(&owned)["unproven"].to_string().contains("the key's state"), "{}", ok(&owned));
    assert!(stderr(&owned).contains("warning: the key's state"), "{}", stderr(&owned));
}

#[test]
#[ignore = "ci"]
fn withdrawals_need_a_committee_of_which_nobody_answers() {
    let mut cluster = Cluster::of(7).threshold(2).start();
    let exit = |cluster: &Cluster, line: &str| run(cluster, "operator-1", line).status.code();
    let create = "key create --purpose decrypt --client client --acknowledge-fragile --committee";
    ok(&run(&cluster, "operator-1", &format!("{create} 1,2,3 near")));
    // With a node away, the others name their committees and cache them.
    cluster.kill(4);
    let spare = keygen(&cluster, "client", "spare");
    ok(&run(&cluster, "operator-1", &format!("client add {spare}")));
    ok(&run(&cluster, "operator-1", &format!("{create} 5,6,7 far")));

    (5..=7).for_each(|node| cluster.kill(node));
    assert_eq!(exit(&cluster, "key disable near"), Some(0));
    assert_eq!(exit(&cluster, "key disable far"), Some(4));
    assert_eq!(exit(&cluster, "client revoke client --yes"), Some(4));
}

#[test]
#[ignore = "ci"]
fn revocation_counts_keys_that_only_a_home_or_the_coordinator_knows() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    for name in ["a", "b", "c"] {
        let client = keygen(&cluster, "client", name);
        ok(&run(&cluster, "operator-1", &format!("client add {client}")));
    }
    let revoke = |cluster: &Cluster, home: &str, client: &str| {
        run(cluster, home, &format!("client revoke {client} --yes")).status.code()
    };
    let create = "key create --purpose decrypt --client a --client b --client c \
        --committee 4,5 --threshold 2 --acknowledge-fragile --yes";
    ok(&run(&cluster, "operator-1", &format!("{create} moved")));
    // This home's pin stays at the two nodes that the key leaves.
    let homes = ["operator-1", "unaware"].map(|home| cluster.home(home));
    assert!(Command::new("cp").arg("-a").args(homes).status().unwrap().success());
    let reshare = "share reshare moved --committee 1,2,3,4,5 --threshold 3 --yes";
    ok(&run(&cluster, "operator-1", reshare));

    (1..=3).for_each(|node| cluster.kill(node));
    ok(&run(&cluster, "operator-1", &format!("{create} hidden")));
    (4..=5).for_each(|node| cluster.kill(node));
    (1..=3).for_each(|node| cluster.start_node(node));
    serving(&cluster, "unaware", 3);
    assert_eq!(revoke(&cluster, "unaware", "a"), Some(4), "the coordinator knows the key");

    cluster.stop_coordinator_hard();
    cluster.start_coordinator();
    serving(&cluster, "unaware", 3);
    assert_eq!(revoke(&cluster, "unaware", "b"), Some(0), "an outdated pin does not count");
    assert_eq!(revoke(&cluster, "operator-1", "c"), Some(4), "the home knows the key");
}

#[test]
#[ignore = "ci"]
fn revocation_counts_keys_that_only_an_earlier_signers_home_knows() {
    let mut cluster = Cluster::of(5).threshold(3).operators(3).start();
    // Returns the warnings of the proposal, and the result of its approval.
    let order = |cluster: &Cluster, [author, approver]: [&str; 2], line: &str| {
        let proposed = run(cluster, author, &format!("--output json {line}"));
        let id = left_pending_json(&proposed)["order"].as_str().unwrap().to_owned();
        (stderr(&proposed), run(cluster, approver, &format!("order approve {id} --yes")))
    };
    for name in ["a", "b"] {
        let client = keygen(&cluster, "client", name);
        ok(&order(&cluster, ["operator-1", "operator-2"], &format!("client add {client}")).1);
    }
    (1..=3).for_each(|node| cluster.kill(node));
    let create = "key create hidden --purpose decrypt --client a --client b \
        --committee 4,5 --threshold 2 --acknowledge-fragile --yes";
    ok(&order(&cluster, ["operator-1", "operator-2"], create).1);
    (4..=5).for_each(|node| cluster.kill(node));
    cluster.stop_coordinator_hard();
    (1..=3).for_each(|node| cluster.start_node(node));
    cluster.start_coordinator();
    serving(&cluster, "operator-3", 3);

    let warning = "unresponsive nodes can serve key hidden alone";
    let (said, approved) = order(&cluster, ["operator-1", "operator-3"], "client revoke a --yes");
    assert!(!said.contains(warning), "{said}");
    ok(&approved);
    let (said, approved) = order(&cluster, ["operator-2", "operator-3"], "client revoke b --yes");
    // The roster's second coordinator does not run.
    assert!(said.contains(warning) && said.contains("could be told (unreachable"), "{said}");
    assert_eq!(approved.status.code(), Some(4), "{}", stderr(&approved));
}

#[test]
#[ignore = "long"]
fn silent_committee_counts_for_any_version() {
    let fragile = "--acknowledge-fragile --committee";
    let scheduled = [
        format!("key create k --purpose decrypt --client client {fragile} 5,6,7"),
        "key schedule-rotation k --every 10s --times 2".into(),
        "key schedule-deletion k --version 1,2 --yes".into(),
    ];
    let split = [
        format!("key create k --purpose decrypt --client client {fragile} 1,2,3"),
        format!("key rotate k {fragile} 5,6,7"),
    ];
    for orders in [&scheduled[..], &split[..]] {
        let mut cluster = Cluster::of(7).threshold(2).start();
        for line in orders {
            eventually(line, || run(&cluster, "operator-1", line).status.success());
        }
        (5..=7).for_each(|node| cluster.kill(node));
        for line in ["key schedule-deletion k --yes", "client revoke client --yes"] {
            let out = run(&cluster, "operator-1", line);
            assert_eq!(out.status.code(), Some(4), "{orders:?}, {line}: {}", stderr(&out));
        }
    }
}

#[test]
#[ignore = "long"]
fn member_without_a_share_names_its_silent_peers() {
    for members in ["1,2,3,4,5", "1,3,4,5"] {
        let mut cluster = Cluster::of(5).threshold(3).start();
        // In the committee of the first version, node 1 alone proves a withdrawal.
        let create = "key create k --purpose decrypt --client client --threshold 2 \
            --committee 1,2 --acknowledge-fragile";
        ok(&run(&cluster, "operator-1", create));
        let withdrawals = ["key disable k", "client revoke client --yes"].map(|line| {
            let file = path(&cluster, &line.replace(' ', "-"));
            left_pending(&run(&cluster, "operator-1", &format!("{line} --order-out {file}")));
            format!("order submit {file}")
        });
        let rotate = format!("key rotate k --threshold 3 --committee {members}");
        let file = path(&cluster, "rotate");
        left_pending(&run(
            &cluster,
            "operator-1",
            &format!("{rotate} --acknowledge-fragile --order-out {file}"),
        ));
        // It has only the order of the second version, as if it had missed the ceremony.
        (2..=5).for_each(|node| cluster.kill(node));
        run(&cluster, "operator-1", &format!("--node 1 order submit {file}"));
        for line in withdrawals {
            let out = run(&cluster, "operator-1", &line);
            assert_eq!(out.status.code(), Some(4), "{members}, {line}: {}", stderr(&out));
        }
    }
}

#[test]
#[ignore = "long"]
fn version_that_was_never_created_needs_no_further_node() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("k");
    cluster.kill(5);
    let fails = "key rotate k --committee 3,4,5 --threshold 2 --acknowledge-fragile";
    assert!(!run(&cluster, "operator-1", fails).status.success());
    cluster.start_node(5);
    serving(&cluster, "operator-1", 5);
    ok(&run(
        &cluster,
        "operator-1",
        "key rotate k --past-failed --committee 1,2,3,4,5 --threshold 3",
    ));
    ok(&run(&cluster, "operator-1", "key schedule-deletion k --yes"));
    cluster.kill(3);
    for line in ["key cancel-deletion k", "key enable k", "client revoke client --yes"] {
        ok(&run(&cluster, "operator-1", line));
    }
}

#[test]
#[ignore = "long"]
fn revocation_that_a_catch_up_missed_still_spreads() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("k");
    let sealed = cluster.encrypt("k", PLAINTEXT);
    let file = path(&cluster, "revoke.order");
    left_pending(&run(
        &cluster,
        "operator-1",
        &format!("client revoke client --yes --order-out {file}"),
    ));
    cluster.kill(1);
    cluster.start_node(1);
    serving(&cluster, "operator-1", 5);
    // To its peers, a node that gets an order after their catch-ups is like one that was too slow for them.
    std::thread::sleep(Duration::from_secs(8));
    assert!(decrypts(&cluster, "client", &sealed));
    run(&cluster, "operator-1", &format!("--node 1 order submit {file}"));
    eventually("the revocation is confirmed", || {
        let direct = cluster.client(&["--direct", "decrypt"], &sealed);
        let listed = run(&cluster, "operator-1", "client list");
        direct.status.code() == Some(3) && !stderr(&listed).contains("too few nodes confirm")
    });
}

#[test]
#[ignore = "ci"]
fn fork_at_one_node_is_shown_and_ended_by_the_next_order() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("k");
    let say = |cluster: &Cluster, line: &str| ok(&run(cluster, "operator-1", line));
    say(&cluster, "key grant k --client client --days 100");
    // This order gives and withdraws. Under a newer roster it only narrows, and does not spread.
    let file = path(&cluster, "late.order");
    left_pending(&run(
        &cluster,
        "operator-1",
        &format!("key grant k --client client --days 200 --per-day 7 --order-out {file}"),
    ));
    say(&cluster, "cluster seal --yes");
    assert!(say(&cluster, &format!("order show {file}")).contains("takes away still acts"));
    assert!(
        !run(&cluster, "operator-1", &format!("--node 1 order submit {file}")).status.success()
    );
    cluster.kill(1);
    say(&cluster, "key grant k --client client --days 110");
    say(&cluster, "key grant k --client client --days 120");
    cluster.start_node(1);
    serving(&cluster, "operator-1", 5);
    let shown = say(&cluster, "key access k");
    assert!(shown.contains("forks from") && shown.contains("7 items a day"), "{shown}");

    say(&cluster, "key grant k --client client --days 130");
    let shown = say(&cluster, "key access k");
    assert!(!shown.contains("UNPROVEN") && shown.contains("7 items a day"), "{shown}");
}

#[test]
#[ignore = "ci"]
fn nodes_that_missed_a_withdrawal_write_no_seal() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("k");
    keygen(&cluster, "operator", "new");
    (1..=3).for_each(|node| cluster.kill(node));
    let card = path(&cluster, "new/operator.card");
    let replace = format!("cluster operator replace operator-1 {card} --yes");
    let refused = stderr(&run(&cluster, "operator-1", &replace));
    assert!(
        refused.contains("the roster cannot be sealed") && refused.contains("key k"),
        "{refused}"
    );
}

#[test]
#[ignore = "ci"]
fn former_members_of_a_moved_key_write_no_seal() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    keygen(&cluster, "operator", "new");
    let create = "key create k --purpose decrypt --client client --committee 1,2,3 \
        --threshold 2 --acknowledge-fragile --yes";
    ok(&run(&cluster, "operator-1", create));
    ok(&run(&cluster, "operator-1", "share reshare k --committee 3,4,5 --yes"));
    [4, 5].into_iter().for_each(|node| cluster.kill(node));
    let card = path(&cluster, "new/operator.card");
    let replace = format!("cluster operator replace operator-1 {card} --yes");
    let refused = stderr(&run(&cluster, "operator-1", &replace));
    assert!(refused.contains("cannot be sealed") && refused.contains("key k"), "{refused}");
}

#[test]
#[ignore = "ci"]
fn only_operators_who_are_asked_void_a_revocation() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("k");
    keygen(&cluster, "operator", "new");
    let (card, next) = (path(&cluster, "new/operator.card"), path(&cluster, "next"));
    let replace = format!("cluster operator replace operator-1 {card} --yes --roster-out {next}");
    left_pending(&run(&cluster, "operator-1", &replace));
    [4, 5].into_iter().for_each(|node| cluster.kill(node));
    ok(&run(&cluster, "operator-1", "client revoke client"));
    (1..=3).for_each(|node| cluster.kill(node));
    cluster.stop_coordinator_hard();
    [4, 5].into_iter().for_each(|node| cluster.start_node(node));
    cluster.start_coordinator();
    eventually("two nodes cannot show the late order", || {
        let refused = stderr(&run(&cluster, "operator-1", &format!("cluster submit {next}")));
        assert!(!refused.contains("NOT in effect"), "{refused}");
        refused.contains("too few nodes of key k") && refused.contains("--void-late-orders")
    });

    (1..=3).for_each(|node| cluster.start_node(node));
    serving(&cluster, "operator-1", 5);
    ok(&run(&cluster, "operator-1", &format!("cluster submit {next} --void-late-orders")));
    cluster.give_roster("new");
    let is_undecided = || ok(&run(&cluster, "new", "cluster status")).contains("are put aside");
    assert!(is_undecided());
    // This roster seals too, and decides nothing.
    let card = cluster.new_node(6, "node-6");
    ok(&run(&cluster, "new", &format!("cluster add --node-file {}", card.display())));
    assert!(is_undecided());
    ok(&run(&cluster, "new", "cluster seal --yes"));
    assert!(!is_undecided());
    let shown = ok(&run(&cluster, "new", "cluster show"));
    assert!(shown.contains("signed by operator-1: operator operator-1 leaves"), "{shown}");
}

#[test]
#[ignore = "ci"]
fn sealed_withdrawal_outlasts_an_order_at_few_nodes() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("k");
    let sealed = cluster.encrypt("k", PLAINTEXT);
    let una = keygen(&cluster, "client", "una");
    keygen(&cluster, "operator", "new");
    ok(&run(&cluster, "operator-1", &format!("client add {una}")));
    // Two orders of one revision: the grant becomes the base, and the withdrawal narrows it.
    let file = path(&cluster, "ungrant.order");
    left_pending(&run(
        &cluster,
        "operator-1",
        &format!("key ungrant k --client client --order-out {file}"),
    ));
    cluster.kill(1);
    ok(&run(&cluster, "operator-1", "key grant k --client una"));
    cluster.stop_coordinator_hard();
    cluster.start_node(1);
    eventually("the node listens", || cluster.is_healthy(1));
    run(&cluster, "operator-1", &format!("--node 1 order submit {file}"));
    cluster.start_coordinator();
    eventually("the withdrawal spreads", || {
        run(&cluster, "operator-1", "key ungrant k --client client").status.code() == Some(2)
            && !decrypts(&cluster, "client", &sealed)
    });
    serving(&cluster, "operator-1", 5);
    let card = path(&cluster, "new/operator.card");
    ok(&run(&cluster, "operator-1", &format!("cluster operator replace operator-1 {card} --yes")));
    cluster.give_roster("new");

    (1..=3).for_each(|node| cluster.kill(node));
    assert_eq!(run(&cluster, "new", "key ungrant k --client una").status.code(), Some(4));
    (1..=3).for_each(|node| cluster.start_node(node));
    serving(&cluster, "new", 5);
    eventually("the order spreads", || !decrypts(&cluster, "una", &sealed));
    assert!(!decrypts(&cluster, "client", &sealed));
}

#[test]
#[ignore = "long"]
fn former_operators_deletion_waits_for_todays() {
    let cluster = Cluster::of(3).threshold(2).clocks().start();
    keygen(&cluster, "operator", "new");
    ["old", "new"].into_iter().for_each(|key| cluster.key(key));
    ok(&run(&cluster, "operator-1", "key schedule-deletion old --days 8 --yes"));
    let card = path(&cluster, "new/operator.card");
    ok(&run(&cluster, "operator-1", &format!("cluster operator replace operator-1 {card} --yes")));
    cluster.give_roster("new");
    ok(&run(&cluster, "new", "key schedule-deletion new --days 9 --yes"));
    cluster.pass(11 * DAY);
    let receipts = |key: &str| {
        ok(&run(&cluster, "new", &format!("key show {key}"))).matches("has destroyed").count()
    };
    eventually("the later deletion is carried out", || receipts("new") == 3);
    assert_eq!(receipts("old"), 0);
    assert!(ok(&run(&cluster, "new", "cluster status")).contains("overdue"));
    ok(&run(&cluster, "new", "key schedule-deletion old --days 8 --yes"));
    cluster.pass(9 * DAY);
    eventually("the confirmed deletion is carried out", || receipts("old") == 3);
}

#[test]
#[ignore = "ci"]
fn signers_of_a_rotation_see_who_gets_the_version() {
    let cluster = Cluster::of(3).threshold(2).start();
    cluster.key("k");
    let say = |line: &str| run(&cluster, "operator-1", line);
    let [grant, rotation] = ["grant", "rotation"].map(|name| path(&cluster, name));
    ok(&say("group add web client"));
    left_pending(&say(&format!("key grant k --group web --order-out {grant}")));
    ok(&say(&format!("order submit {grant}")));
    assert!(ok(&say(&format!("order show {grant}"))).contains("at revision 1 already"));
    for option in ["--client client", "--grant-days 5"] {
        let refused = say(&format!("key rotate k {option}"));
        assert_eq!(exited(&refused, 2), "");
        assert!(stderr(&refused).contains("has no effect"), "{}", stderr(&refused));
    }
    left_pending(&say(&format!("key rotate k --order-out {rotation}")));
    let shown = ok(&say(&format!("order show {rotation}")));
    assert!(shown.contains("ACCESS") && shown.contains("group         web"), "{shown}");
}

#[test]
#[ignore = "ci"]
fn cancellation_needs_four_of_five_nodes() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("k");
    ok(&run(&cluster, "operator-1", "key schedule-deletion k --yes"));
    cluster.kill(4);
    cluster.kill(5);
    let cancelled = run(&cluster, "operator-1", "key cancel-deletion k");
    assert_eq!(cancelled.status.code(), Some(4), "{}", stderr(&cancelled));
    assert!(stderr(&cancelled).contains("3 of the 4"), "{}", stderr(&cancelled));
    assert!(ok(&run(&cluster, "operator-1", "key show k")).contains("UNPROVEN"));
    let listed = |cluster: &Cluster| -> serde_json::Value {
        let list = ok(&run(cluster, "operator-1", "--output json key list --prefix k"));
        serde_json::from_str::<serde_json::Value>(&list).unwrap()[0].take()
    };
    let key = listed(&cluster);
    assert!(key["state"] == "active" && key["cancellation_unproven"] == true, "{key}");
    let list = ok(&run(&cluster, "operator-1", "key list"));
    assert!(list.contains("active, UNPROVEN") && list.contains("quorate key show k"), "{list}");
    cluster.start_node(4);
    serving(&cluster, "operator-1", 4);
    assert!(ok(&run(&cluster, "operator-1", "key cancel-deletion k")).contains("is cancelled"));
    assert!(!ok(&run(&cluster, "operator-1", "key show k")).contains("UNPROVEN"));
    assert_eq!(listed(&cluster)["cancellation_unproven"], false);
    assert!(!ok(&run(&cluster, "operator-1", "key list")).contains("UNPROVEN"));
}

#[test]
#[ignore = "ci"]
fn later_state_hides_no_unproven_cancellation() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("k");
    ok(&run(&cluster, "operator-1", "key schedule-deletion k --yes"));
    (4..=5).for_each(|node| cluster.kill(node));
    assert_eq!(run(&cluster, "operator-1", "key cancel-deletion k").status.code(), Some(4));
    ok(&run(&cluster, "operator-1", "key describe k --description kept"));
    let marks = |cluster: &Cluster| {
        let marks = |line| ok(&run(cluster, "operator-1", line)).contains("UNPROVEN");
        ["key list", "key show k"].map(marks)
    };
    assert_eq!(marks(&cluster), [true; 2]);
    assert!(stderr(&run(&cluster, "operator-1", "key cancel-deletion k")).contains("UNPROVEN"));
    cluster.start_node(4);
    eventually("the fourth node has it", || marks(&cluster) == [false; 2]);
}

#[test]
#[ignore = "ci"]
fn postponement_needs_as_many_nodes_as_a_cancellation() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("k");
    ok(&run(&cluster, "operator-1", "key schedule-deletion k --days 10 --yes"));
    cluster.kill(4);
    cluster.kill(5);
    ok(&run(&cluster, "operator-1", "key schedule-deletion k --days 9 --yes"));
    let postponed = run(&cluster, "operator-1", "key schedule-deletion k --days 20 --yes");
    assert_eq!(postponed.status.code(), Some(4), "{}", stderr(&postponed));
    assert!(stderr(&postponed).contains("3 of the 4"), "{}", stderr(&postponed));
}

#[test]
#[ignore = "ci"]
fn postponed_deletion_stays_proven_after_its_date() {
    let cluster = Cluster::of(3).threshold(2).clocks().start();
    cluster.key("k");
    ok(&run(&cluster, "operator-1", "key schedule-deletion k --days 8 --yes"));
    ok(&run(&cluster, "operator-1", "key schedule-deletion k --days 10 --yes"));
    cluster.pass(11 * DAY);
    let shown = || ok(&run(&cluster, "operator-1", "key show k"));
    eventually("the key is destroyed", || shown().matches("has destroyed").count() == 3);
    // A member that returns only now takes the order because its peers acknowledge it.
    assert!(!shown().contains("UNPROVEN"), "{}", shown());
}

#[test]
#[ignore = "ci"]
fn reports_show_access_through_groups() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("k");
    let say = |cluster: &Cluster, line: &str| run(cluster, "operator-1", line);
    ok(&say(&cluster, "group add web client"));
    ok(&say(&cluster, "key grant k --group web"));
    let bypassed = |line: &str| {
        let output = say(&cluster, line);
        assert_eq!(output.status.code(), Some(6), "{line}: {}", stderr(&output));
        assert!(stderr(&output).contains("quorate group remove web client"), "{}", stderr(&output));
        stderr(&output)
    };
    // This names the one operation that the group has too.
    ok(&say(&cluster, "key grant k --client client --operations decrypt"));
    let confine = "key grant k --client client --context app=x";
    assert!(bypassed(confine).contains("under this grant"));
    bypassed(confine);
    // A group with the same condition is no way around it, but one without the limit is.
    ok(&say(&cluster, "key grant k --group web --context app=x"));
    ok(&say(&cluster, confine));
    bypassed("key grant k --client client --per-day 3");
    bypassed("key ungrant k --client client");
    assert!(!ok(&say(&cluster, "key access k")).contains("3 items a day"));
    let listed = say(&cluster, "client list");
    assert!(ok(&listed).contains("the keys of group web") && stderr(&listed).is_empty());
    assert!(!ok(&say(&cluster, "key access k")).contains("UNPROVEN"));
    assert!(ok(&say(&cluster, "--unproven key access k")).contains("not asked to sign"));

    (2..=5).for_each(|node| cluster.kill(node));
    assert_eq!(say(&cluster, "group remove web client").status.code(), Some(4));
    let shown = ok(&say(&cluster, "key access k"));
    assert!(shown.contains("UNPROVEN      group web: order"), "{shown}");
    assert!(stderr(&say(&cluster, "group list")).contains("confirm 1 withdrawal,"));
}

#[test]
#[ignore = "long"]
fn three_operators_approve_side_by_side_and_seal() {
    let cluster = Cluster::of(3).threshold(2).operators(3).start();
    let propose = |by: &str, line: &str, file: &str| {
        left_pending(&run(&cluster, by, &format!("{line} --order-out {}", path(&cluster, file))));
    };
    let approve = |file: &str| {
        let file = path(&cluster, file);
        let signed = run(&cluster, "operator-2", &format!("order sign {file} --yes"));
        if signed.status.code() == Some(9) {
            run(&cluster, "operator-2", &format!("order submit {file}"))
        } else {
            signed
        }
    };
    let [alpha, beta] = ["alpha", "beta"].map(|name| keygen(&cluster, "client", name));
    propose("operator-1", &format!("client add {alpha}"), "a.order");
    propose("operator-3", &format!("client add {beta}"), "b.order");
    ok(&approve("a.order"));
    ok(&approve("b.order"));
    propose("operator-1", "key create k --purpose decrypt --client client", "k.order");
    ok(&approve("k.order"));
    let sealed = cluster.encrypt("k", PLAINTEXT);

    // Two grants of one key both build on the same value, so the second is stale.
    propose("operator-1", "key grant k --client alpha", "a.order");
    propose("operator-3", "key grant k --client beta", "b.order");
    ok(&approve("a.order"));
    assert!(stderr(&approve("b.order")).contains("stale"));

    // An order that a later one has undone is no success when it is submitted again.
    propose("operator-1", "key disable k", "off.order");
    ok(&approve("off.order"));
    propose("operator-1", "key enable k", "on.order");
    ok(&approve("on.order"));
    let again =
        run(&cluster, "operator-2", &format!("order submit {}", path(&cluster, "off.order")));
    assert_eq!(again.status.code(), Some(1));
    assert!(stderr(&again).contains("has replaced it"), "{}", stderr(&again));

    // The next roster seals the same list as this one, and must void all the same.
    let roster = path(&cluster, "next.roster");
    left_pending(&run(
        &cluster,
        "operator-3",
        &format!("cluster seal --yes --roster-out {roster}"),
    ));
    left_pending(&run(&cluster, "operator-2", &format!("cluster sign {roster} --yes")));
    ok(&run(&cluster, "operator-2", &format!("cluster submit {roster}")));

    // Operator 1 leaves, and signs one more key while the roster awaits its second signature.
    let remove = format!("cluster operator remove operator-1 --yes --roster-out {roster}");
    assert!(left_pending(&run(&cluster, "operator-3", &remove)).contains("SEALS"));
    propose("operator-1", "key create late --purpose decrypt --client client", "late.order");
    ok(&approve("late.order"));
    let late = cluster.encrypt("late", PLAINTEXT);
    left_pending(&run(&cluster, "operator-2", &format!("cluster sign {roster} --yes")));
    let submit = format!("cluster submit {roster}");
    let refused = stderr(&run(&cluster, "operator-2", &submit));
    assert!(refused.contains("would void them") && refused.contains("KEY late"), "{refused}");
    let submitted = ok(&run(&cluster, "operator-2", &format!("{submit} --void-late-orders")));
    let remove = format!("cluster remove 3 --roster-out {}", path(&cluster, "fewer.roster"));
    let refused = stderr(&run(&cluster, "operator-2", &remove));
    assert!(refused.contains("Adopt or dismiss them first"), "{refused}");
    assert!(submitted.contains("put orders or epochs aside"), "{submitted}");
    assert!(decrypts(&cluster, "alpha", &sealed) && !decrypts(&cluster, "client", &late));
    assert!(ok(&run(&cluster, "operator-2", "cluster status")).contains("are put aside at node-1"));

    let seal = format!("cluster seal --yes --roster-out {roster}");
    let shown = left_pending(&run(&cluster, "operator-3", &seal));
    let left_out = shown.lines().find(|line| line.contains("LEAVES OUT") && line.contains("late"));
    let hash = left_out.expect(&shown).split_whitespace().nth(2).unwrap();
    left_pending(&run(&cluster, "operator-3", &format!("{seal} --adopt {hash}")));
    left_pending(&run(&cluster, "operator-2", &format!("cluster sign {roster} --yes")));
    ok(&run(&cluster, "operator-2", &format!("cluster submit {roster}")));
    assert!(decrypts(&cluster, "client", &late));
    propose("operator-3", "share refresh late", "refresh.order");
    ok(&approve("refresh.order"));
    assert!(decrypts(&cluster, "client", &late));
}
