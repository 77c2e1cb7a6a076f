//! A repair or a drain fails if its target gets no share, whoever submits it.

use super::*;
use quorate_tests::left_pending;

#[test]
#[ignore = "long"]
fn missed_target_fails_for_every_submitter() {
    let mut cluster = Cluster::of(5).threshold(2).operators(3).start();
    carry_out(&cluster, "key create a --purpose decrypt --threshold 2 --client client");
    carry_out(
        &cluster,
        "key create b --purpose decrypt --threshold 2 --committee 1,2,3,4 --client client",
    );
    cluster.kill(5);
    let fails = |output: &Output, words: &str| {
        assert_eq!(output.status.code(), Some(1), "{}", said(output));
        has(&stderr(output), words);
        assert!(
            !said(output).contains("tries again") && !said(output).contains("0 keys failed"),
            "{}",
            said(output)
        );
    };
    let (author, single) = order(&cluster, "share repair 5 --allow-absent-once 1 --yes");
    has(&author, "key a gets no share at node-5");
    fails(&single, "node-5 is NOT repaired");
    assert!(!ok(&run(&cluster, ALICE, "order pending")).contains("MOVE THE SHARES"));

    let (_, batch) = order(&cluster, "share drain 4 --to 5 --allow-absent-once 1 --yes");
    fails(&batch, "node-5 got NO SHARES in the drain");
    has(
        &stderr(&batch),
        "LACKS its share of 2 of them: `quorate share repair 5` when it is back (a, b)",
    );

    let files = cluster.home("repair").display().to_string();
    left_pending(&run(
        &cluster,
        ALICE,
        &format!("share repair 5 --allow-absent-once 1 --yes --order-out {files}"),
    ));
    left_pending(&run(&cluster, BOB, &format!("order sign {files} --yes")));
    // The second run finds the orders carried out, and the node still without shares.
    (0..2).for_each(|_| {
        fails(&run(&cluster, BOB, &format!("order submit {files}")), "node-5 is NOT repaired")
    });

    restart(&mut cluster, 5);
    let (_, id) = propose(&cluster, "share repair 5");
    let repaired = json(&run(&cluster, BOB, &format!("--output json order approve {id} --yes")));
    let outcome = |key| json!({ "key": key, "version": 1, "absent": [], "unerased": [] });
    assert_eq!(repaired["outcomes"], json!([outcome("a"), outcome("b")]));
}

#[test]
#[ignore = "ci"]
fn lone_operator_gets_the_same_outcomes() {
    let mut cluster = Cluster::of(5).threshold(2).start();
    ok(&run(
        &cluster,
        ALICE,
        "key create b --purpose decrypt --client client --threshold 2 --committee 1,2,3,4",
    ));
    cluster.kill(5);
    let drained = run(&cluster, ALICE, "share drain 4 --to 5 --allow-absent-once 1 --yes");
    assert_eq!(drained.status.code(), Some(1), "{}", said(&drained));
    has(&stderr(&drained), "key b gets no share at node-5");
    has(&stderr(&drained), "node-5 got NO SHARES in the drain");
    restart(&mut cluster, 5);
    let outcome = json!({ "key": "b", "version": 1, "absent": [], "unerased": [] });
    assert_eq!(report(&cluster, "share repair 5")["outcomes"], json!([outcome]));
}
