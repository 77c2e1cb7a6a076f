//! A new user reads only what is true, and what concerns them.

use super::*;
use quorate_tests::left_pending;

/// Returns all that a command prints.
fn said(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &stderr(output)
}

/// Creates a key that the client may use, and a client and a group that it cannot see.
fn cluster_with_a_key() -> Cluster {
    let cluster = Cluster::of(3).threshold(2).start();
    let other = clients(&cluster, &["other"]);
    let key = other.split('"').nth(1).unwrap();
    for line in
        ["key create k --purpose decrypt --client client", &format!("client add other={key}")]
    {
        ok(&run(&cluster, "operator-1", line));
    }
    ok(&run(&cluster, "operator-1", "group add web other"));
    cluster
}

#[test]
#[ignore = "ci"]
fn wrong_home_is_the_only_thing_said() {
    let cluster = &cluster_with_a_key();
    let before = ask(cluster, "order list");
    // The exit codes are those of earlier releases.
    for (line, code) in [
        ("share refresh k", 1),
        ("share refresh --all", 1),
        ("share drain 3", 1),
        ("share schedule --ended", 3),
        ("cluster apply", 1),
        ("key create new --purpose decrypt --no-client", 1),
        ("key create new --purpose decrypt --client client", 1),
        ("key rotate k", 1),
        ("key schedule-rotation k --end", 2),
        ("key grant k --client other", 2),
        ("key ungrant k --client client", 1),
        ("key disable k", 1),
        ("key require k --cosignatures 1", 3),
        ("key schedule-deletion k --yes", 1),
        ("key schedule-deletion unknown --yes", 2),
        ("client revoke client", 1),
        ("group remove web client", 2),
        ("freeze client other --reason x", 2),
        ("freeze dealings 3 --reason x", 1),
        ("mandate end app/", 2),
        ("backup stop", 2),
    ] {
        let output = run(cluster, "client", line);
        let text = said(&output);
        assert_eq!((output.status.code(), text.lines().count()), (Some(code), 1), "{line}: {text}");
        assert!(text.contains("name an operator's home with --home"), "{line}: {text}");
    }
    assert_eq!(ask(cluster, "order list"), before);

    let failure = stderr(&run(cluster, "client", "--output json share refresh k"));
    assert_eq!(serde_json::from_str::<Value>(&failure).unwrap()["error"]["code"], "rejected");
    ok(&run(cluster, "client", "key enable k"));
    let drafted = run(cluster, "client", "share refresh k --order-out FILE");
    assert!(
        left_pending(&drafted).contains("written to")
            && !stderr(&drafted).contains("could not be read")
    );
}

#[test]
#[ignore = "ci"]
fn new_cluster_speaks_of_no_earlier_release() {
    let cluster = &mut Cluster::of(3).threshold(2).start();
    let program = quorate_tests::binary("quorate-coordinator");
    let mut second = cluster.command("coordinator-2", program.to_str().unwrap());
    second.args(["run", "--home"]).arg(cluster.home("coordinator-2"));
    let _second = doctor::Running(second.stderr(std::process::Stdio::null()).spawn().unwrap());
    eventually("both coordinators watch", || {
        run(cluster, "operator-1", "--coordinator coordinator-2 key list").status.success()
    });
    ok(&run(cluster, "operator-1", "key create k --purpose wrap --client client"));
    let listed = ok(&run(cluster, "client", "key list"));
    let last: Vec<_> = listed.lines().filter_map(|line| line.split(' ').next_back()).collect();
    assert_eq!(last, ["PURPOSE", "wrap"]);
    assert!(!ok(&run(cluster, "operator-1", "cluster status")).contains("copies of disks"));

    let advice = |cluster: &Cluster| {
        let report = checked(cluster, "operator-1", "doctor");
        let mut findings = report["findings"].as_array().unwrap().iter();
        findings.find(|finding| finding["code"] == "no_refresh_rule").unwrap()["mend"].to_string()
    };
    assert!(advice(cluster).ends_with("under [rules] in the file\""), "{}", advice(cluster));
    for (every, line) in
        [("30d", "plan FILE"), ("30d", "apply FILE --yes"), ("off", "apply FILE --yes")]
    {
        write(cluster, &format!("[rules]\nrefresh_every = \"{every}\"\n"));
        let output = run(cluster, "operator-1", line);
        ok(&output);
        // Only the rule's signers hear of the clients that no coordinator can see.
        let text = said(&output);
        let lines: Vec<_> = text.lines().filter(|line| line.contains("earlier")).collect();
        assert!(lines.iter().all(|line| line.contains("calls nodes directly")), "{line}: {text}");
        assert!((every, line) != ("30d", "apply FILE --yes") || !lines.is_empty(), "{text}");
    }

    // A restarted coordinator has forgotten who used the key before.
    cluster.stop_coordinator_hard();
    cluster.start_coordinator();
    cluster.wait_until_serving();
    assert!(advice(cluster).contains("release 0.1.1 or earlier"));
    write(cluster, "[rules]\nrefresh_every = \"30d\"\n");
    let applied = said(&run(cluster, "operator-1", "apply FILE --yes"));
    assert!(applied.contains("locks out") && applied.contains("Nothing is known"), "{applied}");
}

#[test]
#[ignore = "ci"]
fn allowing_digests_is_no_loss() {
    let cluster = &Cluster::of(3).threshold(2).start();
    ok(&run(cluster, "operator-1", "key create k --suite ecdsa-p256 --client client"));
    let grant = |operations: &str| {
        let line = format!("key grant k --client client --operations {operations}");
        let output = run(cluster, "operator-1", &line);
        ok(&output);
        stderr(&output)
    };
    assert_eq!(grant("sign,sign-digest"), "");
    assert!(grant("sign-digest").contains("can use key k only to sign-digest"));
}
