//! Measures daily work in a small cluster and in one with many keys, without and with a long history.

use super::{megabytes, seeded, setting};
use quorate_crypto::IdentityKey;
use quorate_tests::{Cluster, eventually, ok};
use std::time::{Duration, Instant};

const CLIENTS: u8 = 200;
const ROUNDS: usize = 9;
/// `#` stands for two digits that differ in each call.
const COMMANDS: [&str; 6] = [
    "key create new-# --purpose decrypt --client client",
    "key grant k00000# --client app-0#",
    "key rotate new-#",
    "group add web app-1#",
    "group remove web app-1#",
    "client revoke app-0#",
];

fn run(cluster: &Cluster, line: &str) -> Duration {
    let begun = Instant::now();
    ok(&cluster.operator(&line.split(' ').collect::<Vec<_>>()));
    begun.elapsed()
}

fn with_clients(keys: u64) -> Cluster {
    let cluster = seeded(keys);
    for client in 0..CLIENTS {
        let identity = IdentityKey::from_seed(&[client; 32]).public();
        run(&cluster, &format!("client add app-{client:03} {identity}"));
    }
    cluster
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort();
    times[times.len() / 2]
}

/// Returns the time from a node's start of listening until it serves, after it has missed orders.
fn catch_up(cluster: &mut Cluster, pass: usize) -> Duration {
    assert!(cluster.stop(3).success());
    for round in 0..ROUNDS {
        run(cluster, &format!("client revoke app-1{pass}{round}"));
    }
    cluster.start_node(3);
    eventually("the node listens", || cluster.is_healthy(3));
    let begun = Instant::now();
    eventually("the node serves", || cluster.is_serving(3));
    begun.elapsed()
}

/// Prints the figures of both clusters. They take turns, so that other load hits both alike.
fn compare(clusters: &mut [Cluster; 2], pass: usize) {
    // A new process, so that its peak is that of this work.
    for cluster in clusters.iter_mut() {
        cluster.stop_coordinator();
        cluster.start_coordinator();
        cluster.wait_until_serving();
    }
    let print = |what: &str, [few, many]: [Duration; 2]| {
        println!("{what:36} {few:9.0?} {many:9.0?} {:.2}", many.div_duration_f64(few));
    };
    for command in COMMANDS {
        let mut times = [Vec::new(), Vec::new()];
        for round in 0..ROUNDS {
            for (cluster, times) in clusters.iter().zip(&mut times) {
                times.push(run(cluster, &command.replace('#', &format!("{pass}{round}"))));
            }
        }
        print(command, times.map(median));
    }
    print("catch-up", clusters.each_mut().map(|cluster| catch_up(cluster, pass)));
    let peaks = clusters.each_ref().map(|cluster| megabytes(cluster.coordinator_pid(), "VmHWM"));
    println!("peak memory of the coordinator: {peaks:?} MiB");
}

/// `cargo build --release && cargo test --release -p quorate-tests daily_commands_in -- --ignored --nocapture`
///
/// `QUORATE_KEYS` and `QUORATE_REFRESHES` set the size and the history.
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn daily_commands_in_a_large_cluster() {
    let mut clusters = [50, setting("QUORATE_KEYS", 10_000)].map(with_clients);
    compare(&mut clusters, 0);
    for refresh in 1..=setting("QUORATE_REFRESHES", 12) {
        println!("refresh {refresh}: {:.0?}", run(&clusters[1], "share refresh --all --yes"));
    }
    compare(&mut clusters, 1);
}
