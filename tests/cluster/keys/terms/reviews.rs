//! Author and signers learn whether a key will work, under all its requirements.

use super::*;
use quorate_tests::left_pending;

/// Checks that the author and the next signer of a command are warned. Returns the proposal's ID.
#[track_caller]
fn warns(cluster: &Cluster, line: &str, words: &str) -> String {
    let (author, id) = propose(cluster, line);
    let signer = review(cluster, &id);
    for read in [author, signer] {
        assert!(
            read.lines().any(|l| l.starts_with("warning: ") && l.contains(words)),
            "no {words:?} in: {read}"
        );
    }
    id
}

fn approve(cluster: &Cluster, id: &str) -> Output {
    run(cluster, BOB, &format!("order approve {id} --yes"))
}

#[test]
#[ignore = "long"]
fn reviews_status_and_doctor_know_of_canaries() {
    let cluster = &Cluster::of(4).threshold(2).operators(3).start();
    let (home, roster) = (cluster.home("ada"), cluster.home("client/roster.json"));
    let made = ok(&run(
        cluster,
        "ada",
        &format!("client keygen --dir {} --name ada --roster {}", home.display(), roster.display()),
    ));
    let ada = made.split_whitespace().find(|word| word.starts_with("ada=")).unwrap();
    for node in 1..=2 {
        let file = cluster.home(&format!("{node}.canary")).display().to_string();
        left_pending(&run(cluster, ALICE, &format!("canary appoint {node} {ada} --out {file}")));
        left_pending(&run(cluster, BOB, &format!("canary approve {file} --yes")));
        ok(&run(cluster, BOB, &format!("canary submit {file}")));
        ok(&run(cluster, "ada", &format!("canary sign {node} --yes")));
    }
    for key in ["k", "other"] {
        carry_out(
            cluster,
            &format!("key create {key} --purpose decrypt --threshold 2 --client client"),
        );
    }
    carry_out(cluster, "key require k --canaries");
    assert_eq!(
        [shares(cluster, "k", "spare"), shares(cluster, "k", "limited_by")],
        [[json!(0)], [json!("canaries")]]
    );
    assert_eq!(findings(cluster, "no_spare_node")[0]["fields"]["keys"], json!(["k"]));

    let locked = "key k CANNOT BE USED, as too few of its nodes have the canaries";
    warns(cluster, "share drain 1", locked);
    warns(cluster, "key rotate k --threshold 3", locked);
    warns(cluster, "key schedule-rotation k --every 30d --threshold 3", locked);
    assert!(!propose(cluster, "share reshare other --threshold 3").0.contains("CANNOT BE USED"));
    let sealed = cluster.encrypt("k", b"secret");
    ok(&approve(cluster, &warns(cluster, "share reshare k --threshold 3", locked)));
    assert!(!cluster.decrypt(&sealed).status.success());
    for line in ["share status k --check critical", "share status --check critical"] {
        let status = run(cluster, ALICE, line);
        assert_eq!(status.status.code(), Some(6), "{}", said(&status));
        has(&said(&status), "it requires canaries, lacks 1 node, and CANNOT BE USED");
    }
    assert_eq!(findings(cluster, "key_lacks_canaries").len(), 1);
    let status = run(cluster, ALICE, "cluster status --check critical");
    assert_eq!(status.status.code(), Some(6), "{}", said(&status));
    has(&said(&status), "key k: OUT OF REACH");
}

#[test]
#[ignore = "long"]
fn removal_names_stranded_and_fragile_keys() {
    let mut cluster = Cluster::of(5).threshold(3).operators(3).start();
    carry_out(
        &cluster,
        "key create records --purpose decrypt --threshold 3 --hybrid --client client",
    );
    carry_out(
        &cluster,
        "key create witnessed --purpose decrypt --threshold 2 --committee 1,2,3,4 --client client",
    );
    carry_out(&cluster, "key require witnessed --cosignatures 3");
    warns(
        &cluster,
        "cluster remove 5",
        "key witnessed has no node to spare, as just enough nodes can give the cosignatures",
    );
    ok(&approve(&cluster, &warns(&cluster, "cluster remove 5", "key records is stranded")));
    assert_eq!(findings(&cluster, "key_stranded")[0]["fields"]["keys"], json!(["records"]));
    assert_eq!(shares(&cluster, "records", "stranded"), [true]);

    cluster.kill(4);
    eventually("doctor sees the outage", || findings(&cluster, "key_lacks_cosigners").len() == 1);
    assert_eq!(shares(&cluster, "witnessed", "spare"), [-1]);
}

#[test]
#[ignore = "long"]
fn refresh_names_the_waiting_drain_that_it_cancels() {
    let cluster = &Cluster::of(4).threshold(2).operators(3).start();
    carry_out(
        cluster,
        "key create k --purpose decrypt --threshold 2 --committee 1,2,3 --client client",
    );
    carry_out(
        cluster,
        "key create other --purpose decrypt --threshold 2 --committee 1,2,4 --client client",
    );
    carry_out(cluster, "cooling-off set 48h");
    assert_eq!(order(cluster, "share drain 3 --to 4").1.status.code(), Some(8));
    for line in ["share refresh k", "share refresh --all", "key rotate k"] {
        warns(cluster, line, "(the drain or reshare of k) is cancelled while it waits");
    }
    assert!(!propose(cluster, "share refresh other").0.contains("cancelled"));
}

#[test]
#[ignore = "ci"]
fn freeze_of_a_node_costs_a_spare_and_stops_only_moves() {
    let cluster = &Cluster::of(4).threshold(2).operators(3).start();
    carry_out(cluster, "key create k --purpose decrypt --threshold 2 --client client");
    let mut freeze = std::process::Command::new(quorate_tests::binary("quorate-node"));
    freeze.args(["freeze", "--key", "k", "--reason", "test", "--home"]).arg(cluster.home("node-2"));
    ok(&freeze.output().unwrap());
    eventually("the status counts the freeze", || shares(cluster, "k", "spare") == [1]);
    assert_eq!(shares(cluster, "k", "limited_by"), ["freezes"]);
    let (author, signer) = order(cluster, "share refresh k");
    assert!(!(author + &ok(&signer) + &stderr(&signer)).contains("needs node-2"));
    warns(cluster, "share reshare k --threshold 3", "the key is frozen at node-2");
}

#[test]
#[ignore = "ci"]
fn hybrid_version_is_refused_an_absence() {
    let cluster = &Cluster::of(5).threshold(3).start();
    let refused = run(
        cluster,
        ALICE,
        "key create k --purpose decrypt --client client --hybrid --allow-absent-once 1 --yes",
    );
    assert_eq!(refused.status.code(), Some(2), "{}", said(&refused));
    has(&stderr(&refused), "a hybrid version is made by all of its nodes");
}

#[test]
#[ignore = "ci"]
fn outage_that_takes_the_last_spare_cosigner_is_reported() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    ok(&run(&cluster, ALICE, "key create k --purpose decrypt --client client"));
    ok(&run(&cluster, ALICE, "key require k --cosignatures 3"));
    cluster.kill(5);
    eventually("doctor sees the outage", || findings(&cluster, "key_at_threshold").len() == 1);
    has(&said(&run(&cluster, ALICE, "cluster status")), "key k: no further node may be lost");
}
