//! Absences that are allowed once, and those that become a term.

use super::*;

#[test]
#[ignore = "long"]
fn allowance_for_one_ceremony_does_not_last() {
    let mut cluster = Cluster::of(4).threshold(2).operators(3).clocks().start();
    for key in ["once", "standing"] {
        carry_out(
            &cluster,
            &format!("key create {key} --purpose decrypt --threshold 2 --client client"),
        );
    }
    refresh_by_rule(&cluster);
    cluster.kill(4);
    for line in [
        "share refresh once",
        "key rotate once",
        "key create born --purpose decrypt --threshold 2 --client client",
    ] {
        let (author, signer) = order(&cluster, &format!("{line} --allow-absent-once 1 --yes"));
        ok(&signer);
        has(&said(&signer), "ONLY ONCE");
        assert!(!(author + &said(&signer)).contains("standing term"));
    }
    let (author, signer) = order(&cluster, "share refresh standing --allow-absent 1 --yes");
    ok(&signer);
    [author, said(&signer)]
        .iter()
        .for_each(|read| has(read, "has --allow-absent 1 as a standing term"));
    let allowed = findings(&cluster, "absence_allowed");
    assert_eq!(allowed[0]["fields"]["keys"], json!(["standing"]), "{allowed:?}");

    let (author, signer) = order(&cluster, "key rotate standing");
    ok(&signer);
    [author, said(&signer)]
        .iter()
        .for_each(|read| has(read, "passes its standing term --allow-absent 1"));
    for line in ["share refresh once", "key rotate once", "key rotate born"] {
        has(&propose(&cluster, line).0, "needs node-4 for this ceremony");
    }

    let before = ["once", "born"].map(|key| epochs(&cluster, key));
    await_refresh(&cluster, &["standing"]);
    eventually("the rule misses the node", || {
        !findings(&cluster, "schedule_overdue").is_empty() || {
            cluster.pass(Duration::from_secs(3600));
            false
        }
    });
    assert_eq!(["once", "born"].map(|key| epochs(&cluster, key)), before);
    restart(&mut cluster, 4);
    eventually("the rule goes on by itself", || {
        ["once", "born"]
            .iter()
            .flat_map(|key| shares(&cluster, key, "serving"))
            .all(|serving| serving == 4)
    });
}
