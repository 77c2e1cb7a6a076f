//! Measures how a gateway with many keys follows changes, and what it costs while nothing changes.

use super::{megabytes, seeded, setting};
use quorate_tests::{Cluster, binary, eventually, ok};
use rustix::process::Pid;
use std::{
    io::{Read, Write},
    os::unix::net::UnixStream,
    path::PathBuf,
    process::{Child, Command},
    time::{Duration, Instant},
};

struct Gateway {
    process: Child,
    socket: PathBuf,
}

impl Gateway {
    fn start(cluster: &Cluster) -> Self {
        let socket = cluster.home("api.sock");
        let mut command = Command::new(binary("quorate-gateway"));
        command.args(["api", "--home"]).arg(cluster.home("client")).arg("--socket").arg(&socket);
        let gateway = Self { process: command.spawn().unwrap(), socket };
        eventually("the gateway listens", || UnixStream::connect(&gateway.socket).is_ok());
        gateway
    }

    /// Encrypts to a public key, which asks no node, and returns the response.
    fn encrypt(&self, number: u64) -> String {
        let body = format!(r#"{{"key":"k{number:07}","plaintext":"eA=="}}"#);
        let request = format!(
            "POST /v1/encrypt HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let (mut stream, mut response) =
            (UnixStream::connect(&self.socket).unwrap(), String::new());
        stream.write_all(request.as_bytes()).unwrap();
        stream.read_to_string(&mut response).unwrap();
        response
    }

    /// Returns the time from the end of `key disable` until the gateway refuses the key.
    fn lag(&self, cluster: &Cluster, number: u64) -> Duration {
        ok(&cluster.operator(&["key", "disable", &format!("k{number:07}")]));
        let begun = Instant::now();
        eventually("the key is refused", || self.encrypt(number).contains("disabled"));
        begun.elapsed()
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}

/// Returns the bytes that a process has written, to sockets and files.
fn written(process: Pid) -> u64 {
    let io = std::fs::read_to_string(format!("/proc/{}/io", process.as_raw_nonzero())).unwrap();
    io.lines().find_map(|line| line.strip_prefix("wchar: ")).unwrap().parse().unwrap()
}

/// `cargo build --release && cargo test --release -p quorate-tests news_of_many -- --ignored --nocapture`
///
/// `QUORATE_KEYS` sets the size.
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn news_of_many_keys() {
    let keys = setting("QUORATE_KEYS", 10_000);
    let mut cluster = seeded(keys);
    let (gateway, begun) = (Gateway::start(&cluster), Instant::now());
    for number in 0..keys {
        let response = gateway.encrypt(number);
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    }
    println!("first uses: {:.0?}", begun.elapsed());
    std::thread::sleep(Duration::from_secs(10));
    let before = written(cluster.pid(1));
    std::thread::sleep(Duration::from_secs(30));
    let daily = (written(cluster.pid(1)) - before) * 2880 / 1_000_000;
    println!("an idle node writes {daily} MB a day");
    println!("all nodes up: {:.1?}", gateway.lag(&cluster, 0));
    cluster.freeze(1);
    println!("a node silent: {:.1?}", gateway.lag(&cluster, 1));
    cluster.thaw(1);
    let nodes = u16::try_from(setting("QUORATE_NODES", 5)).unwrap();
    (1..=nodes).for_each(|node| assert!(cluster.stop(node).success()));
    (1..=nodes).for_each(|node| cluster.start_node(node));
    (1..=nodes).for_each(|node| eventually("a node serves", || cluster.is_serving(node)));
    println!("after a restart of all nodes: {:.1?}", gateway.lag(&cluster, 2));
    let memory = megabytes(Pid::from_child(&gateway.process), "VmRSS");
    println!("the gateway's memory: {memory} MiB");
}
