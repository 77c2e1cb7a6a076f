//! Proofs of shares, canaries, legal processes and custody statements, through the real programs.

use quorate_tests::{Cluster, binary, eventually, json, ok, reserved_address, stderr};
use serde_json::Value;
use std::{
    fs,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    os::unix::fs::FileExt,
    path::Path,
    process::{Command, Output},
    time::{Duration, Instant},
};

fn run(cluster: &Cluster, home: &str, line: &str) -> Output {
    cluster.quorate(home, &line.split(' ').collect::<Vec<_>>(), b"")
}

fn operator(cluster: &Cluster, line: &str) -> Output {
    run(cluster, "operator-1", line)
}

#[track_caller]
fn assert_has(text: &str, expected: &str) {
    assert!(text.contains(expected), "{expected:?} is not in: {text}");
}

#[test]
#[ignore = "ci"]
fn damaged_disks_are_found_while_nodes_serve() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    cluster.key("demo");
    ok(&operator(&cluster, "key create release --purpose sign --client client"));
    let sound = ok(&operator(&cluster, "share status --prove --check"));
    assert_has(&sound, "2 key versions: 2 proven by all");
    assert_has(&stderr(&run(&cluster, "client", "share status --prove")), "to operators");

    fs::remove_file(cluster.home("node-1/store/keys")).expect("the key file exists");
    let records = fs::File::options().write(true).open(cluster.home("node-2/store/sled/db"));
    records.and_then(|file| file.write_all_at(&[0xff; 65_536], 0)).expect("it can be written");
    // Nothing else shows the damage.
    ok(&operator(&cluster, "share status --check"));
    let found = operator(&cluster, "share status demo --prove --check");
    assert_eq!(found.status.code(), Some(6));
    let line = "demo version 1: 2 proven, 2 needed; node-1 disk-damaged, node-2 disk-damaged";
    assert_has(&String::from_utf8_lossy(&found.stdout), line);

    cluster.stop_coordinator_hard();
    let address = configure_metrics(&cluster);
    // The second process audits nothing, so it must have kept the result.
    for seconds in ["1", "0"] {
        let mut program = Command::new(binary("quorate-coordinator"));
        program.env("QUORATE_PROVE_SHARES_EVERY", seconds);
        cluster.start_coordinator_as(program);
        wait_for_metric(address, "quorate_coordinator_shares_lost{node=\"1\"} 2");
        wait_for_metric(address, "quorate_coordinator_shares_proven{node=\"3\"} 2");
        cluster.stop_coordinator_hard();
    }
}

#[test]
#[ignore = "long"]
fn schedules_repair_rotten_disks_and_missing_shares() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    cluster.key("demo");
    let ciphertext = cluster.encrypt("demo", b"secret");
    // Node 4 misses the schedule's first refresh, and the next is due in a month.
    cluster.kill(4);
    ok(&operator(&cluster, "share schedule demo --every 30d --allow-absent 1"));
    cluster.start_node(4);
    cluster.wait_until_serving();
    assert_eq!(operator(&cluster, "share status --prove --check").status.code(), Some(6));

    cluster.stop_coordinator_hard();
    let address = configure_metrics(&cluster);
    let mut program = Command::new(binary("quorate-coordinator"));
    program.env("QUORATE_PROVE_SHARES_EVERY", "1");
    cluster.start_coordinator_as(program);
    wait_for_metric(address, "quorate_coordinator_share_repairs_total 1");
    wait_for_metric(address, "quorate_coordinator_shares_proven{node=\"4\"} 1");

    let records = fs::File::options().write(true).open(cluster.home("node-2/store/sled/db"));
    records.and_then(|file| file.write_all_at(&[0xff; 65_536], 0)).expect("it can be written");
    wait_for_metric(address, "quorate_coordinator_stores_mended_total 1");
    cluster.kill(2);
    cluster.start_node(2);
    cluster.wait_until_serving();
    assert_has(&ok(&operator(&cluster, "share status --prove --check")), "1 proven by all");
    assert_eq!(ok(&cluster.decrypt(&ciphertext)), "secret");
}

/// Gives the coordinator a port for metrics, from its next start on.
fn configure_metrics(cluster: &Cluster) -> SocketAddr {
    let address = reserved_address();
    let config = cluster.home("coordinator/coordinator.toml");
    let settings = fs::read_to_string(&config).expect("the home has a configuration");
    fs::write(config, format!("metrics = \"{address}\"\n{settings}")).expect("it can be written");
    address
}

fn wait_for_metric(address: SocketAddr, sample: &str) {
    let deadline = Instant::now() + Duration::from_secs(60);
    let mut text = String::new();
    while !text.contains(sample) {
        assert!(Instant::now() < deadline, "{sample} is not in: {text}");
        std::thread::sleep(Duration::from_millis(50));
        text.clear();
        let _ = TcpStream::connect(address).and_then(|mut stream| {
            stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
            stream.read_to_string(&mut text)
        });
    }
}

#[test]
#[ignore = "ci"]
fn canaries_and_legal_processes_reach_the_auditor() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    cluster.key("demo");
    let ciphertext = cluster.encrypt("demo", b"secret");
    ok(&operator(&cluster, "key require demo --canaries"));
    let legal =
        ["decrypt", "--legal-authority", "<b>Zürich", "--legal-reference", "7", "--legal-gagged"];
    let refused = cluster.client(&legal, &ciphertext);
    assert_eq!(refused.status.code(), Some(3), "{}", stderr(&refused));
    assert_has(&stderr(&refused), "canary has no administrator");
    (1..=3).for_each(|node| appoint_and_sign(&cluster, node));
    assert_eq!(ok(&cluster.client(&legal, &ciphertext)), "secret");
    statement_verifies_only_unchanged(&cluster);
    client_is_told_of_its_gap(&cluster);

    // Node 1 misses the withdrawal and goes on answering, as a seized node would.
    cluster.kill(1);
    assert_has(&ok(&run(&cluster, "admin-1", "canary withdraw 1 --yes")), "stored by 2 of 3");
    cluster.stop_coordinator_hard();
    cluster.start_node(1);
    let deadline = Instant::now() + Duration::from_secs(60);
    while !cluster.is_serving(1) {
        assert!(Instant::now() < deadline, "node 1 stays in quarantine");
        assert_has(&ok(&operator(&cluster, "--direct cluster status")), "node-1 was withdrawn");
    }
    let decrypt = |cluster: &Cluster| cluster.client(&["--direct", "decrypt"], &ciphertext);
    assert_eq!(ok(&decrypt(&cluster)), "secret");
    cluster.kill(3);
    assert_has(&stderr(&decrypt(&cluster)), "was left out: the key demands canaries");
    ok(&operator(&cluster, "--direct key require demo --no-canaries"));
    assert_eq!(ok(&decrypt(&cluster)), "secret");

    // The holders are shown without a quorum and offline, with a warning.
    for node in [2, 1] {
        cluster.kill(node);
        let report = ok(&run(&cluster, "client", "--direct who-owns demo"));
        assert_has(&report, "2 of 3 nodes use it together");
        assert_has(&report, "are unknown");
    }
}

#[test]
#[ignore = "ci"]
fn node_that_misses_a_second_appointment_for_good_asks_for_a_third() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    let appoint = format!("canary appoint 1 {}", keygen(&cluster, "ada"));
    ok(&operator(&cluster, &appoint));
    cluster.kill(1);
    ok(&operator(&cluster, &appoint));
    let sign = |cluster: &Cluster| {
        let signed = run(cluster, "ada", "canary sign 1 --yes");
        ok(&signed);
        stderr(&signed).contains("quorate canary appoint 1")
    };
    assert!(!sign(&cluster), "a coordinator can still bring the appointment");

    // The appointment's signer leaves before a coordinator reaches node 1.
    cluster.stop_coordinator_hard();
    cluster.start_node(1);
    let await_nodes = |cluster: &Cluster, home: &str, route: &str| {
        eventually("all nodes serve", || {
            let out = run(cluster, home, &format!("{route}--output=json cluster status"));
            serde_json::from_slice::<Value>(&out.stdout).is_ok_and(|status| status["serving"] == 3)
        });
    };
    await_nodes(&cluster, "operator-1", "--direct ");
    let mut keygen = Command::new(binary("quorate"));
    keygen.args(["operator", "keygen", "--name", "new", "--dir"]).arg(cluster.home("new"));
    keygen.arg("--roster").arg(cluster.home("client/roster.json"));
    ok(&keygen.output().expect("the program runs"));
    let card = cluster.home("new/operator.card");
    let replace = format!("--direct cluster operator replace operator-1 {} --yes", card.display());
    ok(&operator(&cluster, &replace));
    cluster.give_roster("new");
    cluster.start_coordinator();
    await_nodes(&cluster, "new", "");

    let state = || json(&run(&cluster, "new", "--output=json canary list"))[0]["state"].clone();
    assert!(sign(&cluster), "the signature does not reach node 1");
    assert_eq!(state(), "unappointed");
    ok(&run(&cluster, "new", &appoint));
    assert!(!sign(&cluster));
    assert_eq!(state(), "valid");
}

fn client_is_told_of_its_gap(cluster: &Cluster) {
    let gap = "only this client's own requests are shown";
    assert!(!ok(&operator(cluster, "who-owns demo")).contains(gap));
    assert_has(&ok(&run(cluster, "client", "who-owns demo")), gap);
}

/// Creates a home with a new identity, and returns its `NAME=KEY`.
fn keygen(cluster: &Cluster, name: &str) -> String {
    let mut keygen = Command::new(binary("quorate"));
    keygen.args(["client", "keygen", "--name", name, "--dir"]).arg(cluster.home(name));
    keygen.arg("--roster").arg(cluster.home("client/roster.json"));
    let printed = ok(&keygen.output().expect("the program runs"));
    printed.lines().next().expect("the first line is NAME=KEY").to_owned()
}

fn appoint_and_sign(cluster: &Cluster, node: u16) {
    let name = format!("admin-{node}");
    let key = keygen(cluster, &name);
    ok(&operator(cluster, &format!("canary appoint node-{node} {key}")));
    let sign = format!("canary sign {node} --yes");
    assert_has(&stderr(&operator(cluster, &sign)), "have not appointed this identity");
    assert_has(&ok(&run(cluster, &name, &sign)), "valid, ends");
}

fn statement_verifies_only_unchanged(cluster: &Cluster) {
    let file = cluster.home("demo.html");
    let path = file.to_str().expect("the path is text");
    let live =
        json(&cluster.client(&["--output=json", "who-owns", "demo", "--statement", path], b""));
    let process = &live["legal_processes"][0];
    assert_eq!([&process["granted"], &process["refused"]], [&Value::from(1); 2], "{live}");
    assert_eq!(process["may_be_told"], false);
    assert_eq!(live["holders"][0]["canary"]["state"], "valid");
    assert_eq!(live["providers"]["coalitions"], 3);

    let fingerprint = live["fingerprint"].as_str().expect("a fingerprint");
    let offline = json(&verify(&file, fingerprint));
    for field in ["key", "threshold", "coalitions", "holders", "access", "decided_by", "exports"] {
        assert_eq!(offline[field], live[field], "{field}");
    }
    assert_eq!(verify(&file, &"0".repeat(64)).status.code(), Some(5));
    let page = fs::read_to_string(&file).expect("the page was written");
    assert!(page.is_ascii() && !page.contains("<b>"));
    for (from, to, code) in
        [("2 of 3", "3 of 3", 5), ("</html>", "</html>Safe", 5), ("\n", "\r\n", 0)]
    {
        fs::write(&file, page.replace(from, to)).expect("it can be written");
        assert_eq!(verify(&file, fingerprint).status.code(), Some(code), "{to}");
    }
}

/// Verifies a statement as an auditor does, without a home.
fn verify(file: &Path, fingerprint: &str) -> Output {
    let mut command = Command::new(binary("quorate"));
    command.args(["--output=json", "who-owns", "--fingerprint", fingerprint, "--verify"]).arg(file);
    command
        .env("HOME", env!("CARGO_TARGET_TMPDIR"))
        .env_remove("QUORATE_HOME")
        .output()
        .expect("the program runs")
}

/// Auditors keep statements for years. A page with other wording needs a new version of the format.
#[test]
fn stored_custody_statement_still_verifies() {
    let read = |name: &str| quorate_tests::repository().join(format!("tests/compat/{name}.html"));
    let first = "286ea66674860977fb1ed0f9d3fe55c7ee7f9d1e00e322deffa3141a3bf3658e";
    // Its grant has a context and a claim that version 2 spells otherwise.
    let conditions = "acc4b5221de48ad9e86e9a84458e942220f15a5c030dcecf6bf73788f2515764";
    for (name, fingerprint) in
        [("custody-statement", first), ("custody-statement-conditions", conditions)]
    {
        let report = json(&verify(&read(name), fingerprint));
        assert!(report["format_version"] == 1 && report.get("ways").is_none(), "{report}");
    }
    let second = fs::read_to_string(read("custody-statement-2")).expect("the sample exists");
    let (_, fingerprint) = second.split_once("Fingerprint</th><td>").expect("it is on the page");
    let report = json(&verify(&read("custody-statement-2"), &fingerprint[..64]));
    assert!(report["format_version"] == 2 && report["verdict"] == "concentrated", "{report}");
}
