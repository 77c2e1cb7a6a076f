//! Background work that locks out clients of earlier releases needs the operators' informed consent.

use super::*;
use quorate_client::Home;
use quorate_rpc::{
    DialOptions, Dialer,
    v1::{GetRosterRequest, keys_client::KeysClient},
};
use quorate_tests::left_pending_json;

const RULE: &str = "[rules]\nrefresh_every = \"30d\"\n";

/// Returns the finding of `doctor` whose text has these words.
fn finding(cluster: &Cluster, words: &str) -> Option<Value> {
    let report = checked(cluster, "operator-1", "doctor");
    let mut findings = report["findings"].as_array().unwrap().iter();
    findings.find(|finding| finding["text"].as_str().unwrap().contains(words)).cloned()
}

/// Creates a holder's key and an operators' key without node 5, and returns the remedy of `doctor`.
fn create_without_a_node(cluster: &mut Cluster, name: &str) -> String {
    cluster.kill(5);
    let created = run(cluster, "client", &format!("key create app/{name} --purpose decrypt"));
    ok(&created);
    assert!(stderr(&created).contains("no share is confirmed at node 5"), "{}", stderr(&created));
    order(
        cluster,
        &format!("key create {name} --purpose decrypt --client client --allow-absent 1 --yes"),
    );
    cluster.start_node(5);
    cluster.wait_until_serving();
    let gap = format!("node-5 lacks its share of app/{name} version 1, {name} version 1");
    eventually("doctor names the shares", || finding(cluster, &gap).is_some());
    assert!(!ask(cluster, "doctor")["good"].to_string().contains("nodes to spare"));
    // Several rounds of completions.
    std::thread::sleep(Duration::from_secs(3));
    finding(cluster, &gap).expect("nothing completes them")["mend"].as_str().unwrap().to_owned()
}

#[test]
#[ignore = "long"]
fn missing_share_awaits_a_repair_or_the_rule() {
    let cluster = &mut Cluster::of(5).operators(3).start();
    order(cluster, "mandate give app/ --client client --quota 9 --allow-absent 1");
    let is_whole = |cluster: &Cluster| {
        attempt(cluster, "doctor")["good"].to_string().contains("nodes to spare")
    };
    let remedy = create_without_a_node(cluster, "repaired");
    order(cluster, remedy.strip_prefix("quorate ").unwrap());
    eventually("the repair supplies them", || is_whole(cluster));

    create_without_a_node(cluster, "completed");
    ok(&apply(cluster, RULE));
    eventually("the rule supplies them", || is_whole(cluster));
    let keys = ["app/repaired", "repaired", "app/completed", "completed"];
    let sealed = keys.map(|key| seal(cluster, key));
    cluster.kill(1);
    cluster.kill(2);
    assert!(sealed.iter().all(|sealed| opens(cluster, "client", sealed)));
}

/// Calls the coordinator with only these headers, and returns whether it has admitted the client.
fn call(cluster: &Cluster, client: &str, headers: &[(&'static str, &str)]) -> bool {
    let home = Home::open(cluster.home(client)).unwrap();
    let coordinator = &home.cluster().roster().coordinators[0];
    let mut request = tonic::Request::new(GetRosterRequest::default());
    for (name, value) in headers {
        request.metadata_mut().insert(*name, value.parse().unwrap());
    }
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let dialer = Dialer::new(&home.identity(None).unwrap(), DialOptions::default()).unwrap();
        let channel = dialer.channel(coordinator.endpoint.as_str(), coordinator.tls_key).unwrap();
        KeysClient::new(channel).get_roster(request).await.is_ok()
    })
}

#[track_caller]
fn assert_names_earlier_clients(text: &str) {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for words in [
        "release 0.1.1 or earlier",
        "with such a release: old (",
        "Python client up to 0.1.2: script (",
        "Nothing is known of calls before",
        "or through coordinator-2",
    ] {
        assert!(text.contains(words), "no {words:?} in: {text}");
    }
    assert_eq!(text.matches("(last at").count(), 2, "{text}");
}

#[test]
#[ignore = "ci"]
fn signers_and_doctor_learn_of_earlier_clients() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).clocks().start();
    ok(&apply(cluster, &clients(cluster, &["old", "script", "new"])));
    clients(cluster, &["stranger"]);
    assert!(call(cluster, "old", &[("quorate-protocol", "1.0"), ("quorate-layers", "2")]));
    assert!(call(cluster, "script", &[]) && !call(cluster, "stranger", &[]));
    // An upgraded program with the same identity hides nothing.
    for client in ["old", "new"] {
        ok(&run(cluster, client, "key list"));
    }
    let advice = finding(cluster, "no rule refreshes").unwrap();
    assert_names_earlier_clients(advice["mend"].as_str().unwrap());

    write(cluster, RULE);
    let planned = ok(&run(cluster, "operator-1", "plan FILE"));
    assert!(planned.contains("WARNING  the refresh rule locks out"), "{planned}");
    let proposed = run(cluster, "operator-1", "--output json apply FILE --yes");
    assert_names_earlier_clients(&stderr(&proposed));
    let approval =
        format!("order approve {} --yes", left_pending_json(&proposed)["order"].as_str().unwrap());
    assert_names_earlier_clients(&stderr(&run(cluster, "operator-2", &approval)));

    let locked_out = || finding(cluster, "the rule locks out");
    let found = locked_out().unwrap();
    assert_names_earlier_clients(found["text"].as_str().unwrap());
    assert_eq!(found["severity"], "warning");
    cluster.pass(Duration::from_secs(2 * 86_400));
    assert_eq!(locked_out().unwrap()["severity"], "notice");
    cluster.pass(Duration::from_secs(34 * 86_400));
    assert_eq!(locked_out(), None);
}
