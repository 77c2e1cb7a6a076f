//! A signed plan that an offline node has stopped, and the files that follow it.

use super::*;
use quorate_tests::left_pending;

const MANDATE: &str = "[mandates.\"app/\"]\nclient = \"shop\"\nquota = 5\n";

#[test]
#[ignore = "long"]
fn stopped_plan_blocks_no_revocation_and_is_superseded() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    let head = format!(
        "[defaults]\npurpose = \"decrypt\"\nthreshold = 2\n{}",
        clients(cluster, &["shop", "crm"])
    );
    let key = "[keys.k]\nclients = [\"shop\", \"crm\"]\n";
    ok(&apply(cluster, &format!("{head}{key}rotate_every = \"90d\"\n")));
    let sealed = seal(cluster, "k");

    // The new key fails, and the new mandate with it. The rule and the end of the schedule do not.
    cluster.kill(3);
    let rule = "approvals = [{ client = \"crm\", approvers = [\"operator-3\"] }]\n";
    write(cluster, &format!("{head}{key}{rule}[keys.new]\n{MANDATE}"));
    let id = propose(cluster, "apply FILE --yes")["order"].as_str().unwrap().to_owned();
    let planned = ok(&run(cluster, "operator-2", "plan FILE"));
    assert!(planned.contains("OPEN") && !planned.contains("to propose this"), "{planned}");
    assert!(!run(cluster, "operator-2", "apply FILE --yes").status.success());
    assert!(opens(cluster, "shop", &sealed) && !opens(cluster, "crm", &sealed));

    // The corrected file replaces the key of the mandate's holder, and takes the mandate back.
    let old = head.lines().find(|line| line.starts_with("shop = ")).unwrap();
    let new = clients(cluster, &["next"]).replace("[clients]\nnext", "shop");
    let (head, ended) = (head.replace(old, &new), MANDATE.replace('5', "0"));
    let rest = format!("{ended}[revoked]\n{old}\n");
    write(cluster, &format!("{head}{key}{rest}"));
    left_pending(&run(cluster, "operator-3", "apply FILE --yes"));
    ok(&run(cluster, "operator-2", "apply FILE --yes"));
    assert!(!opens(cluster, "shop", &sealed) && opens(cluster, "next", &sealed));

    cluster.start_node(3);
    cluster.wait_until_serving();
    let refused = run(cluster, "operator-1", &format!("order approve {id} --yes"));
    assert!(!refused.status.success() && stderr(&refused).contains("vetoed this plan"));
    ok(&apply(cluster, &format!("{head}{key}disabled = true\n{rest}")));
    assert!(!opens(cluster, "next", &sealed));
    assert_no_drift(cluster);
}

#[test]
#[ignore = "ci"]
fn silent_holders_are_no_absence() {
    let cluster = &mut Cluster::of(4).threshold(2).start();
    for line in [
        "key create k --purpose decrypt --client client --committee 3,4",
        "key rotate k --committee 1,2",
    ] {
        ask(cluster, &format!("{line} --threshold 2 --acknowledge-fragile"));
    }
    cluster.kill(3);
    cluster.kill(4);
    // The coordinator would still show the record from its cache.
    cluster.stop_coordinator();
    cluster.start_coordinator();
    cluster.wait_until_serving();
    assert_eq!(ask(cluster, "share status k")["unreachable_versions"], json!([1]));
    assert_exit(&run(cluster, "operator-1", "share status k --check critical"), 6);
    let shown = stderr(&run(cluster, "client", "key show k"));
    assert!(shown.contains("version 1 of k is left out"), "{shown}");
    // Half of the nodes may have missed a creation.
    for line in ["share refresh k --version 1", "share refresh other", "key disable other"] {
        let told = stderr(&run(cluster, "operator-1", &format!("--output json {line}")));
        assert!(told.contains("\"key_unreachable\""), "{line}: {told}");
    }
}

#[test]
#[ignore = "ci"]
fn failed_plan_tells_what_only_waits() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    let rest = "[defaults]\npurpose = \"decrypt\"\nthreshold = 2\n[rules]\n\
        cooling_off = \"2d\"\n[keys.payroll]\n";
    let text = clients(cluster, &["shop"]) + rest;
    ok(&apply(cluster, &text));
    cluster.kill(3);
    let failed = apply(cluster, &format!("{text}clients = [\"shop\"]\n[keys.release]\n"));
    assert_exit(&failed, 1);
    let order = ask(cluster, "plan FILE")["waiting"][0].take();
    let (told, id) = (stderr(&failed), &order.as_str().unwrap()[..8]);
    let veto = format!("quorate order veto {id}");
    for part in ["WAITING  the grants of key payroll", "waits until", &veto, "DONE key release: "] {
        assert!(told.contains(part), "{part}: {told}");
    }

    let again = stderr(&run(cluster, "operator-3", "--output json apply FILE --yes"));
    let error: Value =
        serde_json::from_str(&again[again.find('{').expect(&again)..]).expect(&again);
    let plan = &error["error"]["plan"];
    assert_eq!(plan["not_done"], json!(["key release"]), "{again}");
    assert_eq!(plan["waiting"][0]["order"], order, "{again}");
    assert!(plan["waiting"][0]["due_at"].is_u64(), "{again}");
}
