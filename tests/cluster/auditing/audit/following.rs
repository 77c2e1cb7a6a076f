//! Exports and watches continue from their cursors, through outages of every party.

use super::{
    SETTLED, name_readers, query,
    relay::{Relay, derive},
    run,
};
use quorate_tests::{Cluster, eventually, ok, stderr};
use serde_json::Value;
use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::TcpListener,
    process::Child,
    sync::mpsc,
    thread,
    time::Duration,
};

const PATIENCE: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn followers_miss_no_use_through_outages() {
    let mut cluster = Cluster::of(3).threshold(2).clocks().start();
    ok(&run(&cluster, "operator-1", "key create ids --purpose derive --client client"));
    name_readers(&cluster, &["client"]);
    export_resumes(&mut cluster).await;
    program_gets_every_use(&mut cluster);
    webhook_is_asked_again(&cluster);

    let cef = ok(&run(&cluster, "client", "audit export --format cef --flagged"));
    assert!(cef.starts_with("CEF:0|Quorate|") && cef.contains("|below threshold|9|"), "{cef}");
    let otlp: Value =
        serde_json::from_str(&ok(&run(&cluster, "client", "audit export --format otlp --flagged")))
            .unwrap();
    assert_eq!(otlp["resourceLogs"][0]["scopeLogs"][0]["logRecords"][0]["severityText"], "ERROR");
}

async fn export_resumes(cluster: &mut Cluster) {
    let cursor = cluster.home("export.cursor");
    let export = ["audit", "export", "--direct", "--cursor", cursor.to_str().unwrap()];
    let next = |cluster: &Cluster, code| {
        let output = cluster.client(&export, b"");
        assert_eq!(output.status.code(), Some(code), "{}", stderr(&output));
        cases(&String::from_utf8(output.stdout).unwrap())
    };
    assert!(derive(Relay::new(cluster, &[1, 2]).client(cluster), "first").await);
    assert!(!derive(Relay::new(cluster, &[1]).client(cluster), "at-1").await);
    assert_eq!(query(cluster, "client", "--check")[1]["coverage"], "in_flight");
    assert_eq!(next(cluster, 0), ["first quorum"]);

    assert!(derive(Relay::new(cluster, &[1, 2, 3]).client(cluster), "hedged").await);
    assert!(derive(Relay::new(cluster, &[2, 3]).client(cluster), "split").await);
    assert!(!derive(Relay::new(cluster, &[3]).client(cluster), "at-3").await);
    cluster.stop(3);
    cluster.pass(SETTLED);
    assert_eq!(next(cluster, 6), ["at-1 undecided", "hedged quorum", "split undecided"]);
    assert!(next(cluster, 6).is_empty());
    cluster.start_node(3);
    cluster.wait_until_serving();
    assert_eq!(next(cluster, 0), ["at-1 below_threshold", "split quorum", "at-3 below_threshold"]);
    assert!(next(cluster, 0).is_empty());

    let narrower = cluster.client(&[&export[..], &["--legal"]].concat(), b"");
    assert!(stderr(&narrower).contains("another cluster or filter"), "{}", stderr(&narrower));
}

fn program_gets_every_use(cluster: &mut Cluster) {
    let (cursor, received) = (cluster.home("watch.cursor"), cluster.home("received"));
    // The program fails until its file exists.
    let script = r#"touch "$0.tried"; test -e "$0" && cat >> "$0""#;
    let watch = [
        "audit",
        "watch",
        "--interval",
        "0s",
        "--cursor",
        cursor.to_str().unwrap(),
        "--",
        "sh",
        "-c",
        script,
        received.to_str().unwrap(),
    ];
    let watcher = Watcher(cluster.start_quorate("client", &watch));
    eventually("the cursor", || cursor.exists());
    let second = cluster.client(&["audit", "export", "--cursor", cursor.to_str().unwrap()], b"");
    assert!(stderr(&second).contains("another process"), "{}", stderr(&second));
    ok(&run(
        cluster,
        "client",
        "derive --key ids --key-version 1 --encoding hex --context case=before",
    ));
    eventually("a failed delivery", || received.with_extension("tried").exists());
    drop(watcher);

    cluster.stop_coordinator();
    ok(&run(
        cluster,
        "client",
        "derive --key ids --key-version 1 --encoding hex --context case=during --direct",
    ));
    fs::write(&received, "").unwrap();
    let _watcher = Watcher(cluster.start_quorate("client", &watch));
    let text = || fs::read_to_string(&received).unwrap();
    eventually("the notice of the outage", || text().contains("log_unread"));
    cluster.start_coordinator();
    eventually("both uses", || {
        ["before quorum", "during quorum"]
            .iter()
            .all(|case| cases(&text()).contains(&case.to_string()))
    });
    assert!(!text().contains("hedged"), "a new watch begins at the end of the logs");
}

fn webhook_is_asked_again(cluster: &Cluster) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/hook", listener.local_addr().unwrap());
    let (sender, requests) = mpsc::channel();
    thread::spawn(move || [503, 200].map(|status| sender.send(answer(&listener, status)).is_ok()));
    let headers = cluster.home("headers");
    fs::write(&headers, "\u{feff}Authorization: Bearer token\r\nTitle: Schlüssel\r\n").unwrap();
    let watch = [
        "audit",
        "watch",
        "--flagged",
        "--since",
        "1d",
        "--webhook",
        &url,
        "--header-file",
        headers.to_str().unwrap(),
    ];
    let _watcher = Watcher(cluster.start_quorate("client", &watch));
    let (head, body) = requests.recv_timeout(PATIENCE).unwrap();
    assert!(head.contains(&"authorization: bearer token".into()), "{head:?}");
    assert!(head.contains(&"title: schlüssel".into()), "{head:?}");
    assert_eq!(body["events"][0]["context"]["case"], "at-1");
    assert_eq!(requests.recv_timeout(PATIENCE).unwrap().1, body);
}

/// Answers one HTTP request, and returns its head in lower case and its body.
fn answer(listener: &TcpListener, status: u16) -> (Vec<String>, Value) {
    let mut stream = BufReader::new(listener.accept().unwrap().0);
    let lines = stream.by_ref().lines().map(|line| line.unwrap().to_lowercase());
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
    let body = serde_json::from_reader(stream.by_ref().take(length.parse().unwrap())).unwrap();
    write!(
        stream.get_mut(),
        "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"
    )
    .unwrap();
    (head, body)
}

/// Returns the case and the coverage of each use in JSON Lines.
fn cases(text: &str) -> Vec<String> {
    let case = |line| {
        let used: Value = serde_json::from_str(line).ok()?;
        Some(format!("{} {}", used["context"]["case"].as_str()?, used["coverage"].as_str()?))
    };
    text.lines().filter_map(case).collect()
}

/// A watching process, which is killed when this is dropped.
pub(super) struct Watcher(pub(super) Child);

impl Drop for Watcher {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
