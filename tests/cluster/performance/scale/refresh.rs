//! Measures whether a refresh of many keys keeps its rate, and resumes after an interruption.

use super::{ask, megabytes, seeded, setting};
use crate::keys::holders::{configure, metric};
use quorate_tests::{json, ok, reserved_address};
use std::time::{Duration, Instant};

/// `cargo build --release && cargo test --release -p quorate-tests long_refresh -- --ignored --nocapture`
///
/// Prints the rate of each tenth. The command is killed after the third. `QUORATE_KEYS` sets the size.
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn long_refresh_keeps_its_rate_and_resumes() {
    let keys = setting("QUORATE_KEYS", 100_000);
    let mut cluster = seeded(keys);
    let address = reserved_address();
    cluster.stop_coordinator();
    configure(&cluster, "coordinator/coordinator.toml", &format!("metrics = \"{address}\""));
    cluster.start_coordinator();
    cluster.wait_until_serving();
    let ciphertext = cluster.encrypt("k0000000", b"secret");
    let moved = || metric(address, "coordinator_ceremonies_total{outcome=\"Answered\"}");
    let refresh = ["--output", "json", "share", "refresh", "--all", "--skip-moved-within", "600"];

    let mut command = None;
    for tenths in [1..=3, 4..=10] {
        let (begun, before) = (Instant::now(), moved().unwrap_or(0));
        let running = command.insert(cluster.start_quorate("operator-1", &refresh));
        let mut reach = |count: u64| {
            while moved().unwrap_or(0) < count {
                let has_ended = running.try_wait().unwrap().is_some();
                if has_ended && moved().unwrap_or(0) < count {
                    let said = std::io::read_to_string(running.stderr.take().unwrap()).unwrap();
                    panic!("the command ended after {:?} keys: {said}", moved());
                }
                std::thread::sleep(Duration::from_millis(200));
            }
            (Instant::now(), moved().unwrap_or(0))
        };
        // Ceremonies that a killed command has ordered still end, up to 64 of them.
        let mut last = reach(before + 65);
        println!("until keys move: {:.0?}", begun.elapsed());
        for tenth in tenths.clone() {
            let now = reach(keys * tenth / 10);
            let rate = (now.1 - last.1) as f64 / (now.0 - last.0).as_secs_f64();
            let memory = megabytes(cluster.coordinator_pid(), "VmRSS");
            println!("tenth {tenth}: {rate:.0} keys/s, coordinator {memory} MiB");
            last = now;
        }
        if *tenths.end() < 10 {
            running.kill().unwrap();
            running.wait().unwrap();
        }
    }
    let resumed = json(&command.unwrap().wait_with_output().unwrap());
    assert!(resumed["moved"].as_u64().unwrap() <= keys - keys * 3 / 10, "{resumed}");
    assert_eq!(ask(&cluster, &refresh[2..])["moved"], 0);
    assert_eq!(ok(&cluster.decrypt(&ciphertext)), "secret");
}
