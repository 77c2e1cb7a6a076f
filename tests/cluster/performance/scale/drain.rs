//! A drain of many versions under one cooling-off.

use super::{agree, ask, renewal::cost, run, setting, with_keys};
use quorate_tests::{Cluster, eventually, json, left_pending, ok, stderr};
use std::{
    thread::sleep,
    time::{Duration, Instant},
};

/// More than nodes keep of finished announcements, so that they have to sweep.
#[test]
#[ignore = "long"]
fn large_drain_waits_once_and_leaves_the_board() {
    let cluster = announce(300, 3);
    await_moves(&cluster, 300);
    eventually("the nodes sweep", || announcements(&cluster, "--all") <= 256);
    let ciphertext = cluster.encrypt("k0000299", b"secret");
    assert_eq!(ok(&cluster.decrypt(&ciphertext)), "secret");
}

/// `cargo build --release && cargo test --release -p quorate-tests scale::drain::cost -- --ignored --nocapture`
///
/// `QUORATE_KEYS` sets the size. The wait, `QUORATE_WAIT` seconds, must outlast the announcements.
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn cost_of_a_drain_under_a_cooling_off() {
    let keys = setting("QUORATE_KEYS", 10_000);
    let cluster = announce(keys, setting("QUORATE_WAIT", 20 + keys / 80));
    cost(&cluster, "order waiting", || assert_eq!(announcements(&cluster, "") as u64, keys));
    cost(&cluster, "the rest of the wait, and the moves", || await_moves(&cluster, keys));
}

/// Signs and submits the drain of node 3 to node 4, which has to wait for so many seconds.
fn announce(keys: u64, wait: u64) -> Cluster {
    let plan = Cluster::of(4).threshold(2).operators(3).log_filter("info");
    let cluster = with_keys(plan.start(), keys, 3);
    ok(&agree(&cluster, &format!("cooling-off set {wait}s")));
    let dir = cluster.home("drain").display().to_string();
    let draft = format!("share drain 3 --to 4 --acknowledge-fragile --order-out {dir}");
    cost(&cluster, "share drain", || _ = left_pending(&run(&cluster, "operator-1", &draft)));
    let sign = format!("order sign {dir} --yes");
    cost(&cluster, "order sign", || _ = left_pending(&run(&cluster, "operator-2", &sign)));
    cost(&cluster, "order submit", || {
        let submitted = run(&cluster, "operator-2", &format!("order submit {dir}"));
        let text = stderr(&submitted);
        assert_eq!(submitted.status.code(), Some(8), "{text}");
        assert!(text.contains(&format!("0 keys failed, {keys} keys wait")), "{text}");
    });
    cluster
}

fn announcements(cluster: &Cluster, option: &str) -> usize {
    let line = format!("--output json order waiting {option}");
    json(&run(cluster, "operator-3", line.trim()))["orders"].as_array().unwrap().len()
}

/// Waits for as long as further keys arrive at node 4.
fn await_moves(cluster: &Cluster, keys: u64) {
    let (mut moved, mut since) = (0, Instant::now());
    while moved < keys {
        sleep(Duration::from_millis(1000 + 2 * keys));
        let listed = ask(cluster, &["key", "list"]);
        let drained = listed.as_array().unwrap().iter().filter(|key| key["committee"][2] == 4);
        let now = drained.count() as u64;
        since = if now > moved { Instant::now() } else { since };
        moved = now;
        assert!(since.elapsed().as_secs() < 300, "the drain has stopped at {moved} keys");
    }
}
