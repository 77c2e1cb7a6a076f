//! A typo under a long cooling-off, and its quick rollback.

use super::*;

fn text(head: &str, app: &str) -> String {
    format!(
        "{head}[rules]\ncooling_off = \"48h\"\nquick_rollback = \"2s\"\n\
         [keys.ids]\n[[keys.ids.grants]]\nclient = \"crm\"\ncontext = [\"app={app}\"]\n"
    )
}

#[test]
#[ignore = "ci"]
fn typo_is_repaired_by_one_apply_from_each_operator() {
    let mut cluster = Cluster::of(4).threshold(2).operators(3).start();
    let head = &format!(
        "[defaults]\npurpose = \"decrypt\"\nthreshold = 2\n{}",
        clients(&cluster, &["crm"])
    );
    let (right, typo) = (text(head, "billing"), text(head, "biling"));
    ok(&apply(&cluster, &right));
    let encrypt = ["encrypt", "--key", "ids", "--context", "app=billing"];
    let sealed = cluster.quorate("operator-1", &encrypt, b"secret").stdout;
    cluster.kill(4);
    let cluster = &cluster;
    let is_served = || {
        cluster.quorate("crm", &["decrypt", "--context", "app=billing"], &sealed).stdout
            == b"secret"
    };
    assert!(is_served());
    assert_eq!(ask(cluster, "cooling-off show")["rollbacks"][0]["seconds"], 2);

    write(cluster, &typo);
    assert_eq!(ask(cluster, "plan FILE")["rollbacks"], json!([]));
    assert_exit(&apply(cluster, &typo), 8);
    assert!(!is_served());
    // A third signature does nothing for access that was not there before.
    assert!(!stderr(&run(cluster, "operator-3", "apply FILE --yes")).contains("ROLLBACK"));

    write(cluster, &right);
    assert!(ok(&run(cluster, "operator-1", "plan FILE")).contains("ROLLBACK grants of key ids"));
    // The plan vetoes the mistyped order, and that veto misses node 4.
    assert_exit(&run(cluster, "operator-1", "apply FILE --yes"), 4);
    let approved = run(cluster, "operator-2", "apply FILE --yes");
    assert_exit(&approved, 8);
    assert!(stderr(&approved).contains("QUICK ROLLBACK"), "{}", stderr(&approved));
    let last_line = stderr(&approved).lines().last().unwrap().to_owned();
    assert!(last_line.contains("(missing: operator-3); they sign with"), "{last_line}");
    let listed = String::from_utf8(run(cluster, "operator-1", "order waiting").stdout).unwrap();
    assert!(listed.contains("ROLLBACK") && listed.contains("operator-3)"), "{listed}");
    let waiting = ask(cluster, "plan FILE")["rollbacks"][0].take();
    assert_eq!(
        (&waiting["missing"], &waiting["waits_seconds"]),
        (&json!(["operator-3"]), &json!(2))
    );
    std::thread::sleep(Duration::from_secs(3));
    let id = waiting["order"].as_str().unwrap();
    assert_exit(&run(cluster, "operator-1", &format!("order resume {id}")), 8);
    assert!(!is_served());

    let signed = stderr(&run(cluster, "operator-3", "apply FILE --yes"));
    assert!(signed.contains("signed: grants of key ids"), "{signed}");
    eventually("the grant is back", is_served);
    let export = run(cluster, "operator-1", "audit export");
    let events = String::from_utf8_lossy(&export.stdout);
    let alarms: Vec<_> = events.lines().filter(|line| line.contains("\"rollback\":true")).collect();
    assert!(alarms.len() == 1 && alarms[0].contains(id), "{events}");
}

#[test]
#[ignore = "long"]
fn rollback_is_promised_only_if_enough_nodes_remember() {
    let cluster = &Cluster::of(5).threshold(3).operators(3).start();
    let head = clients(cluster, &["ann", "bob"]);
    let text = |wait: &str, named: &str| {
        format!(
            "{head}[defaults]\npurpose = \"decrypt\"\nacknowledge_fragile = true\n\
             [rules]\ncooling_off = '{wait}'\nquick_rollback = '1s'\n\
             [groups.web]\nmembers = [{named}]\n[keys.three]\nthreshold = 3\nclients = [{named}]\n\
             [keys.four]\nthreshold = 4\nclients = [{named}]\n"
        )
    };
    ok(&apply(cluster, &text("2s", "'ann', 'bob'")));
    let sealed = seal(cluster, "three");
    ok(&apply(cluster, &text("2s", "'bob'")));
    (4..=5).for_each(|node| renew(cluster, node));
    ok(&apply(cluster, &text("48h", "'bob'")));

    write(cluster, &text("48h", "'ann', 'bob'"));
    eventually("the key that needs a renewed node gets no promise", || {
        let listed = attempt(cluster, "plan FILE")["rollbacks"].take();
        let all = listed.as_array().into_iter().flatten();
        let mut all: Vec<_> = all.map(|r| json!([r["key"], r["group"], r["partial"]])).collect();
        all.sort_by_key(ToString::to_string);
        all == [json!(["three", null, false]), json!([null, "web", true])]
    });
    eventually("the promised key is back", || {
        (1..=3).for_each(|n| drop(run(cluster, &format!("operator-{n}"), "apply FILE --yes")));
        cluster.quorate("ann", &["decrypt"], &sealed).status.success()
    });
}
