//! A signed plan that an offline node has stopped, and the files that follow it.

use super::*;

const MANDATE: &str = "[mandates.\"app/\"]\nclient = \"shop\"\nquota = 5\n";

#[test]
#[ignore = "ci"]
fn stopped_plan_blocks_no_revocation_and_is_superseded() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    let head = format!("[defaults]\nthreshold = 2\n{}", clients(cluster, &["shop", "crm"]));
    let key = "[keys.k]\nclients = [\"shop\", \"crm\"]\n";
    ok(&apply(cluster, &format!("{head}{key}rotate_every = \"90d\"\n")));
    let sealed = seal(cluster, "k");

    // The new key fails, and the new mandate with it. The rule and the end of the schedule do not.
    cluster.kill(3);
    let rule = "approvals = [{ client = \"crm\", approvers = [\"operator-3\"] }]\n";
    write(cluster, &format!("{head}{key}{rule}[keys.new]\n{MANDATE}"));
    let id = ask(cluster, "apply FILE --yes")["order"].as_str().unwrap().to_owned();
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
    ok(&run(cluster, "operator-3", "apply FILE --yes"));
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
