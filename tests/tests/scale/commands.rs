//! Measures daily commands in a small cluster and in one with many keys and a long history.

use super::seed::seed;
use quorate_crypto::IdentityKey;
use quorate_tests::{Cluster, ok};
use std::time::{Duration, Instant};

const CLIENTS: u8 = 200;
const ROUNDS: usize = 9;
/// `#` stands for the round.
const COMMANDS: [&str; 6] = [
    "key create new-#",
    "key grant k000000# --client app-1#",
    "key rotate new-#",
    "group add web app-2#",
    "group remove web app-2#",
    "client revoke app-3#",
];

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

/// Returns the median time of each command.
fn medians(keys: u64) -> [Duration; COMMANDS.len()] {
    let mut cluster = Cluster::of(5).start();
    cluster.stop_coordinator();
    (1..=5).for_each(|node| assert!(cluster.stop(node).success()));
    seed(&cluster.home(""), keys, 5);
    (1..=5).for_each(|node| cluster.start_node(node));
    cluster.start_coordinator();
    cluster.wait_until_serving();
    let run = |line: &str| {
        let begun = Instant::now();
        ok(&cluster.operator(&line.split(' ').collect::<Vec<_>>()));
        begun.elapsed()
    };
    for client in 0..CLIENTS {
        run(&format!("client add app-{client} {}", IdentityKey::from_seed(&[client; 32]).public()));
    }
    for _ in 0..setting("QUORATE_REFRESHES", 12) {
        run("share refresh --all --yes");
    }
    COMMANDS.map(|command| {
        let rounds = (0..ROUNDS).map(|round| run(&command.replace('#', &round.to_string())));
        let mut times: Vec<_> = rounds.collect();
        times.sort();
        times[ROUNDS / 2]
    })
}

/// `cargo build --release && cargo test --release -p quorate-tests daily_commands_in -- --ignored --nocapture`
///
/// `QUORATE_KEYS` and `QUORATE_REFRESHES` set the size and the history.
#[test]
#[ignore = "measures; run in release on an idle machine"]
fn daily_commands_in_a_large_cluster() {
    let (few, many) = (medians(50), medians(setting("QUORATE_KEYS", 10_000)));
    for ((command, few), many) in COMMANDS.iter().zip(few).zip(many) {
        println!("{command:36} {few:9.0?} {many:9.0?} {:.2}", many.div_duration_f64(few));
    }
}
