//! The refusals that come before an invitation, and before a next identity is erased or relied on.

use super::{
    ALICE, BOB, FAILED, REFUSED, WAITING, administer, ends, has, has_cooled_off, order, prepare,
    prepare_by, report, run,
};
use quorate_tests::{Cluster, eventually, ok, stderr};
use std::{fs, thread, time::Duration};

/// Runs a command that must refuse without an invitation. One that invites would wait for ever.
#[track_caller]
fn refuses_uninvited(cluster: &Cluster, line: &str, words: &str) {
    let mut command = cluster.start_quorate(ALICE, &line.split(' ').collect::<Vec<_>>());
    for _ in 0..600 {
        if command.try_wait().unwrap().is_none() {
            thread::sleep(Duration::from_millis(100));
        }
    }
    command.kill().unwrap();
    let output = command.wait_with_output().unwrap();
    let told = format!("{}{}", String::from_utf8_lossy(&output.stdout), stderr(&output));
    assert!(!told.contains("qinv_") && !output.status.success(), "{told}");
    has(&told, words);
}

#[test]
#[ignore = "ci"]
fn refusals_come_before_the_invitation() {
    let cluster = &Cluster::of(3).threshold(2).start();
    cluster.key("k");
    refuses_uninvited(cluster, "cluster renew 1 --invite --yes", "add --accept-no-spare");
    let invite = "cluster renew 1 --invite --accept-no-spare --yes";
    prepare(cluster, 1);
    for (node, words) in [(1, "its disk had this next identity"), (2, "k could not move")] {
        let halt = report(cluster, ALICE, &format!("freeze dealings {node} --reason doubt"));
        refuses_uninvited(cluster, invite, words);
        ok(&run(cluster, ALICE, &format!("freeze lift {}", halt["order"].as_str().unwrap())));
    }
    let (missing, out) = (cluster.home("no-backup"), cluster.home("recovery"));
    let lead = format!("recovery lead {} --out {} --yes", missing.display(), out.display());
    refuses_uninvited(cluster, &lead, "no-backup");
}

#[test]
#[ignore = "long"]
fn roster_and_next_identity_never_part() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    ok(&order(&cluster, "cooling-off set 2s"));
    let fresh = |cluster: &Cluster| administer(cluster, 1, "renew --fresh");
    let propose = |cluster: &Cluster, (card, code): (String, String)| {
        let proposed =
            super::proposal(cluster, ALICE, &format!("cluster renew 1 {card} {code} --yes"));
        (proposed["order"].as_str().unwrap().to_owned(), format!("cluster renew 1 {code} --yes"))
    };
    let (id, _) = propose(&cluster, prepare(&cluster, 1));
    ends(&fresh(&cluster), FAILED, &format!("quorate order reject {}", &id[..8]));
    ok(&run(&cluster, ALICE, &format!("order reject {id} --reason mistake")));

    let (id, approve) = propose(&cluster, prepare_by(&cluster, 1, "renew --fresh"));
    ends(&run(&cluster, BOB, &approve), WAITING, "order veto");
    ends(&fresh(&cluster), FAILED, &format!("quorate order veto {}", &id[..8]));
    ok(&run(&cluster, BOB, &format!("order veto {id} --reason mistake")));

    let (_, approve) = propose(&cluster, prepare_by(&cluster, 1, "renew --fresh"));
    ends(&run(&cluster, BOB, &approve), WAITING, "order veto");
    eventually("the cooling-off ends", || has_cooled_off(&cluster));
    let (key, moved) = (cluster.home("node-1/next/identity.key"), cluster.home("moved.key"));
    fs::rename(&key, &moved).unwrap();
    ends(&run(&cluster, ALICE, "cluster renew --yes"), REFUSED, "does not have the next identity");
    fs::rename(&moved, &key).unwrap();

    // A stopped node can tell nobody, so its home keeps the identity that the roster names.
    cluster.stop(1);
    ends(&fresh(&cluster), 0, "kept until the next switch");
    let renewing = cluster.start_quorate(ALICE, &["cluster", "renew", "--yes"]);
    eventually("the roster is in effect", || {
        report(&cluster, "client", "cluster status")["roster_version"] == 2
    });
    cluster.start_node(1);
    renewing.wait_with_output().unwrap();
    eventually("the node switches", || cluster.home("node-1/renewed.roster").exists());
    cluster.wait_until_serving();
    assert!(!cluster.home("node-1/spare").exists());
}

#[test]
#[ignore = "long"]
fn stranded_version_costs_consent_and_stays_open() {
    let cluster = &Cluster::of(5).threshold(2).start();
    ok(&run(
        cluster,
        ALICE,
        "key create records --purpose decrypt --client client --hybrid --committee 1,2,3,5",
    ));
    ok(&run(
        cluster,
        ALICE,
        "key create plain --purpose decrypt --client client --committee 1,2,3,4",
    ));
    let sealed = cluster.encrypt("records", b"payroll");
    ok(&run(cluster, ALICE, "cluster remove 5"));
    let renew = |node, options: &str| {
        let (card, code) = prepare(cluster, node);
        let line = format!("--output json cluster renew {node} {card} {code} --yes{options}");
        run(cluster, ALICE, &line)
    };
    // Node 4 has no share of that version.
    ends(&renew(4, ""), FAILED, "the renewal stays open");
    for words in ["version 1 of records cannot move", "re-encrypt its data", "--accept-stranded"] {
        refuses_uninvited(cluster, "cluster renew 1 --invite --yes", words);
    }
    let accepted = renew(1, " --accept-stranded --accept-no-spare");
    ends(&accepted, FAILED, "records version 1 PERMANENTLY loses this node's share");
    has(&String::from_utf8_lossy(&accepted.stdout).replace(' ', ""), r#""stage":"open""#);
    assert_eq!(report(cluster, ALICE, "cluster status")["roster_version"], 4);
    assert_eq!(ok(&cluster.decrypt(&sealed)), "payroll");
    ends(&administer(cluster, 1, "erase-former"), FAILED, "(1 in all): records version 1");

    // No consent lets a renewal take a share that the version needs.
    let refused = renew(2, " --accept-stranded --accept-no-spare");
    assert!(!refused.status.success(), "{}", stderr(&refused));
    assert_eq!(report(cluster, ALICE, "cluster status")["roster_version"], 4);
}
