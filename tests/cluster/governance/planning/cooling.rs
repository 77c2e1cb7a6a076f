//! Plans under a cooling-off.

use super::*;
use quorate_tests::left_pending;

/// A file with the keys `x` and `y`, and the members of the groups `g` and `h`.
fn text(head: &str, wait: &str, [x, y]: [&str; 2], [g, h]: [&str; 2]) -> String {
    let list = |names: &str, is_group: bool| {
        let names = names.split_whitespace().filter(|name| ["g", "h"].contains(name) == is_group);
        json!(names.collect::<Vec<_>>())
    };
    let key = |names| format!("clients = {}\ngroups = {}\n", list(names, false), list(names, true));
    let (x, y, g, h) = (key(x), key(y), list(g, false), list(h, false));
    format!(
        "{head}[rules]\ncooling_off = \"{wait}\"\n[keys.x]\n{x}[keys.y]\n{y}\
         [groups.g]\nmembers = {g}\n[groups.h]\nmembers = {h}\n"
    )
}

fn changes(cluster: &Cluster) -> Vec<String> {
    let plan = ask(cluster, "plan FILE");
    let row =
        |row: &Value| format!("{} {} {}", row["change"], row["what"], row["keys"]).replace('"', "");
    plan["changes"].as_array().unwrap().iter().map(row).collect()
}

#[test]
#[ignore = "long"]
fn gains_wait_and_losses_act_at_once() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).log_filter("info").start();
    let names = ["a", "b", "c", "d", "e"];
    let head =
        &format!("[defaults]\npurpose = \"decrypt\"\nthreshold = 2\n{}", clients(cluster, &names));
    ok(&apply(cluster, &text(head, "1s", ["g b c", "b c d"], ["a d", ""])));
    let [x, y] = ["x", "y"].map(|key| seal(cluster, key));
    let holders = |sealed: &[u8]| -> String {
        names.into_iter().filter(|client| opens(cluster, client, sealed)).collect()
    };

    // Client a moves to another group, and has its key all the way.
    assert_exit(&apply(cluster, &text(head, "2d", ["h b c d", "b c d"], ["", "a"])), 8);
    eventually("the plan is done", || {
        assert!(opens(cluster, "a", &x));
        let resumed = run(cluster, "operator-3", "apply FILE --yes");
        assert!(matches!(resumed.status.code(), Some(0 | 8)), "{}", stderr(&resumed));
        resumed.status.success()
    });
    assert_no_drift(cluster);
    assert_eq!([holders(&x), holders(&y)], ["abcd", "bcd"]);

    // The way back begins with a bridge, which waits for two days. The losses of b do not.
    assert_exit(&apply(cluster, &text(head, "2d", ["g c d", "c d e"], ["a", "e"])), 8);
    assert_eq!([holders(&x), holders(&y)], ["acd", "cd"]);
    assert_eq!(changes(cluster), [""; 0]);
    assert_exit(&run(cluster, "operator-3", "plan PART --check"), 6);
    assert_exit(&run(cluster, "operator-3", "apply FILE --yes"), 8);
    assert_eq!(ask(cluster, "order pending").as_array().unwrap().len(), 1);

    // Further withdrawals act at once: from a key whose gain is still to come, and from one with a bridge.
    let [further, last] = ["g c d", "g d"].map(|x| text(head, "2d", [x, "d e"], ["a", "e"]));
    for (text, loss) in [(&further, "loses client c [y]"), (&last, "loses client c [x]")] {
        write(cluster, text);
        assert_eq!(changes(cluster), [loss]);
        let proposed = stderr(&run(cluster, "operator-1", "apply FILE --yes"));
        assert!(proposed.contains("only losses") && proposed.contains("freeze key"), "{proposed}");
        // The plan leaves the gains out.
        left_pending(&run(cluster, "operator-2", "apply FILE --yes"));
    }
    assert_eq!([holders(&x), holders(&y)], ["ad", "d"]);

    // They have overtaken the gain and the bridge, so the rest is planned anew.
    let proposed = stderr(&run(cluster, "operator-1", "apply FILE --yes"));
    assert!(!proposed.contains("quorate freeze"), "{proposed}");
    assert_exit(&run(cluster, "operator-2", "apply FILE --yes"), 8);
    assert_eq!(changes(cluster), [""; 0]);
    assert_eq!([holders(&x), holders(&y)], ["ad", "d"]);

    // A file without the gains stops all that would still give them.
    write(cluster, &text(head, "2d", ["h d", "d"], ["", "a"]));
    let unconfirmed = run(cluster, "operator-1", "apply FILE");
    assert!(!unconfirmed.status.success() && stderr(&unconfirmed).contains("nothing is vetoed"));
    assert_ne!(attempt(cluster, "apply FILE --yes")["opposed"], json!([]));
    await_no_waiting(cluster);
    assert_no_drift(cluster);
}

#[test]
#[ignore = "ci"]
fn vetoed_withdrawal_outlasts_its_announcement() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).clocks().start();
    let head = clients(cluster, &["a", "b"]) + "[rules]\ncooling_off = \"1d\"\n";
    let text = |client| {
        format!("{head}[keys.x]\npurpose = \"decrypt\"\nthreshold = 2\nclients = [\"{client}\"]\n")
    };
    ok(&apply(cluster, &text("a")));
    assert_exit(&apply(cluster, &text("b")), 8);
    let id = ask(cluster, "plan FILE")["waiting"][0].as_str().unwrap().to_owned();
    let told = stderr(&run(cluster, "operator-3", &format!("order veto {id}")));
    assert!(told.contains("the veto stops") && told.contains("it does not undo"), "{told}");
    await_no_waiting(cluster);

    cluster.pass(Duration::from_secs(100 * 86_400));
    eventually("it is listed no more", || {
        attempt(cluster, "order waiting --all")["orders"] == json!([])
    });
    write(cluster, &text("a"));
    assert_eq!(changes(cluster), ["gains client a [x]"]);
}

#[test]
#[ignore = "long"]
fn grant_that_a_vetoed_rival_cuts_is_reported_and_made_again() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).start();
    let key = "[keys.x]\npurpose = \"decrypt\"\nthreshold = 2\n\
        grants = [{ client = \"a\", context = [\"env=old\"] }]\n";
    ok(&apply(
        cluster,
        &(clients(cluster, &["a", "b"]) + "[rules]\ncooling_off = \"45s\"\n" + key),
    ));
    let announce = |line: &str| {
        let id = propose(cluster, line)["order"].as_str().unwrap()[..8].to_owned();
        assert_exit(&run(cluster, "operator-2", &format!("order approve {id} --yes")), 8);
        id
    };
    let gain = announce("key grant x --client b");
    let rival = announce("key grant x --client a --context env=new");
    ok(&run(cluster, "operator-3", &format!("order veto {rival}")));
    eventually("the grant is a finding", || {
        let findings = attempt(cluster, "cluster status")["findings"].clone();
        let mut all = findings.as_array().into_iter().flatten();
        all.any(|found| found["code"] == "order_overtaken" && found["fields"]["id"] == gain[..])
    });
    let sealed = seal(cluster, "x");
    assert!(!opens(cluster, "b", &sealed));
    announce(&format!("order again {gain}"));
    eventually("the grant acts", || opens(cluster, "b", &sealed));
}
