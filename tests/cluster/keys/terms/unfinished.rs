//! A reshare whose ceremony has failed still states the terms of its version.

use super::*;

#[test]
#[ignore = "long"]
fn unfinished_reshares_are_named_kept_and_finished() {
    let mut cluster = Cluster::of(4).threshold(2).operators(3).clocks().start();
    for key in
        ["raised --threshold 2", "moved --threshold 2 --committee 1,2,3", "plain --threshold 2"]
    {
        carry_out(&cluster, &format!("key create {key} --purpose decrypt --client client"));
    }
    let sealed = cluster.encrypt("raised", b"secret");
    cluster.kill(4);
    let lines =
        ["reshare raised --threshold 3", "reshare moved --committee 2,3,4", "refresh plain"];
    std::thread::scope(|scope| {
        for line in lines {
            let cluster = &cluster;
            scope.spawn(move || {
                let (author, signer) = stall(cluster, &format!("share {line}"));
                [author, signer]
                    .iter()
                    .for_each(|read| has(read, "needs node-4 for this ceremony"));
            });
        }
    });
    restart(&mut cluster, 4);

    let unfinished = findings(&cluster, "reshare_unfinished");
    let remedies: Vec<_> =
        unfinished.iter().map(|found| found["remedy"]["command"].as_str().unwrap()).collect();
    let finish = "share reshare moved --version 1 --committee 2,3,4 --threshold 2";
    assert_eq!(
        remedies,
        [
            &format!("quorate {finish}"),
            "quorate share refresh plain",
            "quorate share refresh raised"
        ]
    );
    has(&said(&run(&cluster, ALICE, "share status raised")), "reshare to 3 of nodes 1,2,3,4");

    let (_, id) = propose(&cluster, "share refresh moved");
    has(&review(&cluster, &id), "gives up the unfinished reshare");
    carry_out(&cluster, finish);
    assert_eq!(shares(&cluster, "moved", "committee"), [json!([2, 3, 4])]);
    assert_eq!(findings(&cluster, "reshare_unfinished").len(), 2);

    // The raise is then no longer the head of its chain.
    carry_out(&cluster, "key rotate raised");
    assert_eq!(shares(&cluster, "raised", "threshold"), [2, 3]);
    refresh_by_rule(&cluster);
    await_refresh(&cluster, &["raised", "plain"]);
    assert_eq!(shares(&cluster, "raised", "threshold"), [3, 3]);
    await_refresh(&cluster, &["raised", "plain"]);
    for code in ["reshare_unfinished", "schedule_overdue"] {
        assert_eq!(findings(&cluster, code), [Value::Null; 0]);
    }
    assert_eq!(cluster.decrypt(&sealed).stdout, b"secret");
}

#[test]
#[ignore = "long"]
fn rule_finishes_a_refresh_of_an_earlier_roster() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).clocks().start();
    carry_out(&cluster, "key create k --purpose decrypt --threshold 2 --client client");
    refresh_by_rule(&cluster);
    cluster.kill(3);
    stall(&cluster, "share refresh k");
    restart(&mut cluster, 3);
    carry_out(&cluster, "cluster operator remove operator-3 --yes");
    await_refresh(&cluster, &["k"]);

    carry_out(&cluster, "share schedule k --every 10s --times 1 --yes");
    let used_up = findings(&cluster, "refresh_skips_keys");
    carry_out(
        &cluster,
        used_up[0]["remedy"]["command"].as_str().unwrap().trim_start_matches("quorate "),
    );
    (0..2).for_each(|_| await_refresh(&cluster, &["k"]));
    assert_eq!(findings(&cluster, "refresh_skips_keys"), [Value::Null; 0]);
}

#[test]
#[ignore = "long"]
fn stalled_reshare_states_the_terms_of_every_version() {
    let mut cluster = Cluster::of(4).threshold(2).operators(3).clocks().start();
    carry_out(&cluster, "key create k --purpose decrypt --threshold 2 --client client");
    carry_out(&cluster, "key rotate k");
    cluster.kill(4);
    stall(&cluster, "share reshare k --threshold 3");
    has(&said(&run(&cluster, ALICE, "share status")), "node 4 ");
    restart(&mut cluster, 4);
    assert_eq!(findings(&cluster, "reshare_unfinished").len(), 2);
    has(&said(&run(&cluster, ALICE, "order pending")), "MOVE THE SHARES");

    carry_out(&cluster, "key rotate k");
    assert_eq!(shares(&cluster, "k", "threshold"), [2, 2, 3]);
    refresh_by_rule(&cluster);
    await_refresh(&cluster, &["k"]);
    assert_eq!(shares(&cluster, "k", "threshold"), [3, 3, 3]);
    let pending = report(&cluster, "order pending");
    assert!(!pending.to_string().contains("\"ready\""), "{pending}");
}

#[test]
#[ignore = "ci"]
fn stalled_drain_of_a_lone_operator_covers_every_version() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    ok(&run(
        &cluster,
        ALICE,
        "key create k --purpose decrypt --client client --threshold 2 --committee 1,2,3",
    ));
    ok(&run(&cluster, ALICE, "key rotate k"));
    cluster.kill(4);
    assert!(!run(&cluster, ALICE, "share drain 3 --to 4").status.success());
    restart(&mut cluster, 4);
    assert_eq!(findings(&cluster, "reshare_unfinished").len(), 2);
    ok(&run(&cluster, ALICE, "share drain 3 --to 4"));
    assert_eq!(shares(&cluster, "k", "committee"), [json!([1, 2, 4]), json!([1, 2, 4])]);
}
