//! Guards and reports count the nodes that hold a share and can serve it now.

use quorate_tests::{Cluster, eventually, json, left_pending, ok, reserved_address, stderr};
use std::{
    fs,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    process::{Command, Output},
    time::Duration,
};

const PLAINTEXT: &[u8] = b"who owns my key?";
const USAGE: i32 = 2;
const NO_QUORUM: i32 = 4;
const ATTENTION: i32 = 6;

#[test]
#[ignore = "long"]
fn needed_holder_cannot_leave_by_mistake() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    let card = cluster.new_node(2, "node-2b");
    let replace = format!("cluster replace 2 --node-file {}", card.display());
    let file = cluster.home("next-roster").display().to_string();
    left_pending(&operator(&cluster, &format!("{replace} --roster-out {file}")));

    cluster.kill(3);
    let (sign, submit) = (format!("cluster sign {file} --yes"), format!("cluster submit {file}"));
    for line in [&replace, "cluster remove 2", &sign, &submit] {
        let refusal = ends(&operator(&cluster, line), USAGE);
        assert_has(&refusal, "would lose 1 key for good (demo)");
        assert_has(&refusal, "node-3 does not answer");
    }
    let error = |cluster: &Cluster, line: &str| {
        ends(&operator(cluster, &format!("--output json {line}")), USAGE)
    };
    assert_has(&error(&cluster, &submit), r#""code":"no_quorum""#);
    left_pending(&operator(&cluster, &format!("{sign} --accept-lost-keys")));
    assert_eq!(ok(&cluster.decrypt(&sealed)).as_bytes(), PLAINTEXT);

    cluster.stop_coordinator();
    assert_has(&ends(&operator(&cluster, &sign), 1), "cannot find out whether");
    cluster.start_coordinator();
    cluster.start_node(3);
    cluster.wait_until_serving();
    // A node that serves from memory alone would not survive a restart.
    fs::remove_file(cluster.home("node-3/store/keys")).expect("the key file exists");
    assert_has(&error(&cluster, &submit), r#""code":"invalid_input""#);
    let refusal = ends(&operator(&cluster, &submit), USAGE);
    assert_has(&refusal, "node-3 proves no share (disk-damaged)");
    ok(&operator(&cluster, &format!("{submit} --accept-lost-keys")));
}

#[test]
#[ignore = "long"]
fn quarantined_nodes_count_in_no_report() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    for node in [1, 2] {
        cluster.stop(node);
        copy(&cluster, &format!("node-{node}"), &format!("image-{node}"));
        cluster.start_node(node);
        cluster.wait_until_serving();
    }
    // The images have no share of the new epoch, and still prove no loss.
    ok(&operator(&cluster, "share refresh demo"));
    for node in [1, 2] {
        cluster.stop(node);
        copy(&cluster, &format!("image-{node}"), &format!("node-{node}"));
    }
    cluster.stop_coordinator();
    let address = reserved_address();
    configure(&cluster, "coordinator/coordinator.toml", &format!("metrics = \"{address}\""));
    cluster.start_node(1);
    cluster.start_node(2);
    cluster.start_coordinator();
    eventually("two alarms", || {
        let status = operator(&cluster, "cluster status").stdout;
        String::from_utf8_lossy(&status).matches("is in quarantine for good").count() == 2
    });
    assert!(!cluster.decrypt(&sealed).status.success());

    for (line, expected) in [
        ("share status demo --check critical", "1 serves it: OUT OF REACH: enough shares may"),
        ("share status --check critical", "1 OUT OF REACH"),
        ("share status --prove --check critical", "fewer nodes prove a share and serve"),
        ("key list --check critical", "OUT OF REACH: quorate share status demo"),
        ("cluster status --check critical", "key demo: OUT OF REACH"),
    ] {
        let report = ends(&operator(&cluster, line), ATTENTION);
        assert_has(&report, expected);
        assert!(!report.contains("KEY LOST"), "{report}");
    }
    let status = ok(&operator(&cluster, "cluster status"));
    assert!(!status.contains("cluster replace") && !status.contains("are down"), "{status}");
    let drill = json(&operator(&cluster, "--output json drill lose node-1"));
    assert_eq!((&drill["out_of_reach"], &drill["keys"][0]["left"]), (&1.into(), &[3].into()));
    assert_has(&ends(&operator(&cluster, "cluster remove 1"), USAGE), "node-2 is in quarantine");
    eventually("the metric", || metric(address, "coordinator_keys_out_of_reach") == Some(1));
}

#[test]
#[ignore = "ci"]
fn restored_backup_names_the_pin() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    cluster.key("demo");
    ok(&operator(&cluster, "key create release --purpose sign --client client"));
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    let sign = |cluster: &Cluster| cluster.client(&["sign", "--key", "release"], PLAINTEXT);
    while_stopped(&mut cluster, |cluster, home| copy(cluster, home, &format!("backup-{home}")));
    ok(&operator(&cluster, "share refresh --all"));
    ok(&cluster.decrypt(&sealed));
    assert!(sign(&cluster).status.success());
    ok(&operator(&cluster, "share status"));
    while_stopped(&mut cluster, |cluster, home| copy(cluster, &format!("backup-{home}"), home));

    let status = ends(&operator(&cluster, "share status demo --check"), ATTENTION);
    let all = ok(&operator(&cluster, "share status"));
    assert_has(&all, "pin is ahead of the nodes");
    assert!(!status.contains("KEY LOST") && !all.contains("KEY LOST"), "{status}{all}");
    for advice in [status, ends(&cluster.decrypt(&sealed), NO_QUORUM), stderr(&sign(&cluster))] {
        assert_has(&advice, "is pinned here");
        assert_has(&advice, "`quorate recovery plan` (docs/recovery.md)");
        assert!(!advice.contains("pins/"), "{advice}");
    }
}

#[test]
#[ignore = "ci"]
fn oldest_share_of_any_version_is_reported() {
    const DAY: u64 = 86_400;
    let mut cluster = Cluster::of(3).threshold(2).clocks().start();
    cluster.key("demo");
    ok(&operator(&cluster, "share status --check notice"));
    cluster.pass(Duration::from_secs(101 * DAY));
    ok(&operator(&cluster, "key rotate demo"));
    let report = ends(&operator(&cluster, "share status --check notice"), ATTENTION);
    assert_has(&report, "the oldest share, of key demo, is 101 days old (limit: 100)");
    ok(&operator(&cluster, "share status --check"));

    cluster.pass(Duration::from_secs(300 * DAY));
    assert_has(&ok(&operator(&cluster, "cluster status")), "is 401 days old (limit: 400)");
    ends(&operator(&cluster, "share status --check"), ATTENTION);
    cluster.stop(1);
    let address = reserved_address();
    configure(&cluster, "node-1/node.toml", &format!("metrics_listen = \"{address}\""));
    cluster.start_node(1);
    cluster.wait_until_serving();
    let age = || metric(address, "node_oldest_share_age_seconds");
    eventually("the metric", || age().is_some_and(|seconds| seconds / DAY == 401));

    ok(&operator(&cluster, "share refresh --all"));
    let status = json(&operator(&cluster, "--output json cluster status"));
    assert_eq!(status["oldest_share"]["days"], 0, "{status}");
}

fn operator(cluster: &Cluster, line: &str) -> Output {
    cluster.operator(&line.split(' ').collect::<Vec<_>>())
}

/// Checks the exit code, and returns all that the command has printed.
#[track_caller]
pub(crate) fn ends(output: &Output, code: i32) -> String {
    let text = format!("{}{}", String::from_utf8_lossy(&output.stdout), stderr(output));
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

#[track_caller]
pub(crate) fn assert_has(text: &str, expected: &str) {
    assert!(text.contains(expected), "{expected:?} is not in: {text}");
}

/// Replaces one home with a copy of another.
pub(crate) fn copy(cluster: &Cluster, from: &str, to: &str) {
    let _ = fs::remove_dir_all(cluster.home(to));
    let copied = Command::new("cp").arg("-a").args([from, to].map(|h| cluster.home(h))).status();
    assert!(copied.expect("cp runs").success());
}

/// Stops every server, does something to each one's home, and starts them again.
pub(crate) fn while_stopped(cluster: &mut Cluster, act: impl Fn(&Cluster, &str)) {
    cluster.stop_coordinator();
    (1..=3).for_each(|node| assert!(cluster.stop(node).success()));
    ["node-1", "node-2", "node-3", "coordinator"].iter().for_each(|home| act(cluster, home));
    (1..=3).for_each(|node| cluster.start_node(node));
    cluster.start_coordinator();
    cluster.wait_until_serving();
}

pub(crate) fn configure(cluster: &Cluster, file: &str, setting: &str) {
    let settings = fs::read_to_string(cluster.home(file)).expect("a configuration");
    fs::write(cluster.home(file), format!("{setting}\n{settings}")).expect("it is written");
}

pub(crate) fn metric(address: SocketAddr, name: &str) -> Option<u64> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").ok()?;
    let mut text = String::new();
    stream.read_to_string(&mut text).ok()?;
    text.lines().find_map(|line| line.strip_prefix(&format!("quorate_{name} "))?.parse().ok())
}
