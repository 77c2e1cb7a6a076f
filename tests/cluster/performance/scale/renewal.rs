//! One node's renewal with many keys, and its cost beside that of a refresh.

use super::{ask, seeded, setting, with_keys};
use crate::membership::renewal::{administer, prepare};
use quorate_tests::{Cluster, ok};
use std::{fs, time::Instant};

/// `cargo build --release && cargo test --release -p quorate-tests scale::renewal -- --ignored --nocapture`
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn renews_a_node_with_many_keys() {
    let keys = setting("QUORATE_KEYS", 1000);
    let cluster = seeded(keys);
    let refresh = cost(&cluster, "refresh", || {
        assert_eq!(ask(&cluster, &["share", "refresh", "--all"])["moved"], keys);
    });
    // Both begin in a home that knows none of the keys.
    fs::remove_dir_all(cluster.home("operator-1/pins")).unwrap();
    let renewal = cost(&cluster, "renewal", || renew_first_node(&cluster, keys));
    let [time, processors] = [0, 1].map(|at| renewal[at] / refresh[at]);
    println!("renewal over refresh: {time:.2} in time, {processors:.2} in processor time");
}

/// The new identity lacks more orders than a coordinator brings in one part.
#[test]
#[ignore = "long"]
fn renewed_node_takes_a_long_backlog_and_serves() {
    let mut cluster = with_keys(Cluster::of(3).threshold(2).start(), 600, 3);
    let names = ["k0000000", "k0000299", "k0000599"];
    let ciphertexts = names.map(|name| cluster.encrypt(name, b"secret"));
    renew_first_node(&cluster, 600);
    cluster.kill(2);
    for ciphertext in ciphertexts {
        assert_eq!(ok(&cluster.decrypt(&ciphertext)), "secret");
    }
}

fn renew_first_node(cluster: &Cluster, keys: u64) {
    let (card, code) = prepare(cluster, 1);
    let line = format!("cluster renew {card} {code} --accept-no-spare --yes");
    let closed = ask(cluster, &line.split(' ').collect::<Vec<_>>());
    println!("moves: {} s", closed["seconds"]);
    assert!(closed["stage"] == "closed" && closed["orders"] == keys, "{closed}");
    ok(&administer(cluster, 1, "erase-former"));
}

/// Returns the seconds that pass, and those that all programs compute, which other load changes less.
pub(super) fn cost(cluster: &Cluster, what: &str, work: impl FnOnce()) -> [f64; 2] {
    let (begun, before) = (Instant::now(), processor_seconds(cluster));
    work();
    let (time, after) = (begun.elapsed().as_secs_f64(), processor_seconds(cluster));
    let each: Vec<f64> = after.iter().zip(before).map(|(after, before)| after - before).collect();
    println!("{what}: {time:.1} s; commands, coordinator and nodes compute for {each:.1?} s");
    [time, each.iter().sum()]
}

/// Returns those of the commands that have ended, of the coordinator, and of each node.
pub(super) fn processor_seconds(cluster: &Cluster) -> Vec<f64> {
    // After the name come the process's own times at 11, and its children's at 13, in hundredths.
    let read = |process: &str, at: usize| {
        let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
        let times = stat.rsplit_once(") ").unwrap().1.split(' ').skip(at).take(2);
        times.map(|ticks| ticks.parse::<f64>().unwrap() / 100.0).sum::<f64>()
    };
    let nodes = (1..).take_while(|node| cluster.is_started(*node)).map(|node| cluster.pid(node));
    let servers = [cluster.coordinator_pid()].into_iter().chain(nodes);
    let servers = servers.map(|pid| read(&pid.as_raw_nonzero().to_string(), 11));
    [read("self", 13)].into_iter().chain(servers).collect()
}
