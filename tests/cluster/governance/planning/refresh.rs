//! The one rule that refreshes every key.

use super::*;
use std::collections::BTreeMap;

/// Returns the epoch of each key version.
fn epochs(cluster: &Cluster) -> BTreeMap<String, u64> {
    let mut epochs = BTreeMap::new();
    for key in attempt(cluster, "share status")["keys"].as_array().into_iter().flatten() {
        let version = format!("{} {}", key["key"].as_str().unwrap(), key["version"]);
        epochs.insert(version, key["epoch"].as_u64().unwrap());
    }
    epochs
}

fn assert_all_are_refreshed(cluster: &Cluster, versions: &[&str]) {
    let before = epochs(cluster);
    assert_eq!(before.keys().collect::<Vec<_>>(), versions);
    cluster.pass(Duration::from_secs(7 * 3600));
    eventually("all are refreshed", || {
        let now = epochs(cluster);
        before.iter().all(|(version, epoch)| now.get(version) > Some(epoch))
    });
}

#[test]
#[ignore = "ci"]
fn new_cluster_refreshes_until_operators_end_that() {
    let mut cluster = Cluster::of(3).threshold(2).clocks().refresh_rule().start();
    let exported = |cluster: &Cluster| {
        let _ = fs::remove_file(file(cluster));
        ok(&run(cluster, "operator-1", "plan FILE --export"));
        fs::read_to_string(file(cluster)).unwrap()
    };
    let text = exported(&cluster);
    assert!(text.contains("\nrefresh_every = \"30d\""), "{text}");
    cluster.key("k");
    let before = epochs(&cluster)["k 1"];
    cluster.pass(Duration::from_hours(31 * 24));
    eventually("the refresh", || epochs(&cluster).get("k 1") > Some(&before));

    // The nodes read the founders' rule again at every start.
    write(&cluster, "[rules]\nrefresh_every = \"off\"\n");
    ok(&run(&cluster, "operator-1", "apply FILE --yes"));
    for node in 1..=3 {
        cluster.stop(node);
        cluster.start_node(node);
    }
    cluster.wait_until_serving();
    let text = exported(&cluster);
    assert!(text.contains("\nrefresh_every = \"off\""), "{text}");
}

#[test]
#[ignore = "long"]
fn rule_covers_later_keys_and_outlasts_rosters() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).clocks().log_filter("info").start();
    order(cluster, "key create early --purpose decrypt --client client");
    let early = seal(cluster, "early");
    let clients = clients(cluster, &["app"]);
    let text = format!(
        "[rules]\nrefresh_every = \"6h\"\n[defaults]\npurpose = \"decrypt\"\n\
         threshold = 2\n{clients}"
    );
    ok(&apply(cluster, &text));
    assert_all_are_refreshed(cluster, &["early 1"]);

    let more =
        "[keys.later]\nclients = [\"app\"]\n[mandates.\"app/\"]\nclient = \"app\"\nquota = 1\n";
    ok(&apply(cluster, &(text + more)));
    order(cluster, "key rotate early");
    ok(&run(cluster, "app", "key create app/own --purpose decrypt"));
    let sealed = [("client", "early"), ("app", "later"), ("app", "app/own")];
    let sealed = sealed.map(|(client, key)| (client, seal(cluster, key)));
    let versions = ["app/own 1", "early 1", "early 2", "later 1"];
    assert_all_are_refreshed(cluster, &versions);

    order(cluster, "cluster operator remove operator-3 --yes");
    assert_all_are_refreshed(cluster, &versions);
    assert!(opens(cluster, "client", &early));
    assert!(sealed.iter().all(|(client, sealed)| opens(cluster, client, sealed)));
    assert_exit(&run(cluster, "operator-1", "plan PART --check"), 0);

    let findings = || ask(cluster, "doctor FILE").to_string();
    eventually("no refresh is overdue", || findings().contains("shares are refreshed every"));
    order(cluster, "share schedule later --every 10s --times 1 --yes");
    eventually("doctor names the key", || findings().contains("is used up: later"));
    assert!(!findings().contains("shares are refreshed every"));
}

#[test]
#[ignore = "long"]
fn reports_date_the_last_and_next_refresh() {
    const HOUR: u64 = 3_600_000;
    let mut cluster = Cluster::of(3).threshold(2).operators(3).clocks().start();
    // Returns the field `refresh` once it has this state, and checks that all reports agree.
    let reaches = |cluster: &Cluster, state: &str, words: &str| {
        let mut shown = Value::Null;
        eventually(&format!("all reports say {state}"), || {
            shown = attempt(cluster, "key show k")["refresh"].clone();
            let says = |line| {
                String::from_utf8_lossy(&run(cluster, "operator-1", line).stdout).contains(words)
            };
            shown["state"] == state
                && attempt(cluster, "share status k")["refresh"] == shown
                && attempt(cluster, "share status")["keys"][0]["refresh"] == shown
                && ["key show k", "share status k", "share status"].into_iter().all(says)
        });
        shown
    };
    let time = |refresh: &Value, field: &str| refresh[field].as_u64().expect("a time");

    order(&cluster, "key create k --purpose decrypt --client client");
    let new = reaches(&cluster, "not-scheduled", "not scheduled");
    assert_eq!((&new["never_refreshed"], &new["last_at"]), (&json!(true), &Value::Null));

    cluster.pass(Duration::from_secs(3600));
    order(&cluster, "share schedule k --every 4h --times 9 --yes");
    let own = reaches(&cluster, "scheduled", "by 20");
    assert_eq!((&own["never_refreshed"], &own["under"]), (&json!(false), &json!("schedule")));
    assert!(time(&own, "last_at") >= time(&new, "created_at") + HOUR, "{new} {own}");
    assert_eq!(time(&own, "next_at"), time(&own, "last_at") + 4 * HOUR);

    ok(&apply(&cluster, "[rules]\nrefresh_every = \"2h\"\n"));
    eventually("the rule is first", || {
        attempt(&cluster, "key show k")["refresh"]["under"] == "rule"
    });
    let client = json(&run(&cluster, "client", "--output json key show k"))["refresh"].clone();
    assert_eq!((&client["state"], &client["reason"]), (&json!("unknown"), &json!("not-permitted")));

    order(&cluster, "share schedule k --every 10s --times 1 --yes");
    assert_eq!(reaches(&cluster, "paused", "paused")["reason"], "used-up");

    order(&cluster, "share schedule k --every 4h --times 9 --yes");
    cluster.kill(3);
    cluster.pass(Duration::from_secs(3 * 3600));
    let late = reaches(&cluster, "overdue", "overdue since");
    assert_eq!(time(&late, "next_at"), time(&late, "last_at") + 2 * HOUR);
}
