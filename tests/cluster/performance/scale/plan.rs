//! `quorate plan` and `quorate doctor` with many keys.

use super::{ask, seeded, setting};
use quorate_tests::{eventually, ok};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const ROUNDS: usize = 9;

/// `cargo build --release && cargo test --release -p quorate-tests plan_of_many -- --ignored --nocapture`
///
/// `QUORATE_KEYS` sets the size. The commands take turns, so that other load hits both alike.
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn plan_of_many_keys_against_their_list() {
    let keys = setting("QUORATE_KEYS", 1000);
    let cluster = seeded(keys);
    let file = cluster.home("cluster.toml").display().to_string();
    ok(&cluster.operator(&["plan", &file, "--export"]));
    assert_eq!(std::fs::read_to_string(&file).unwrap().matches("[keys.").count() as u64, keys);
    let mut times: [Vec<Duration>; 2] = Default::default();
    for _ in 0..ROUNDS {
        for (command, times) in
            [&["key", "list"][..], &["plan", &file, "--check"]].iter().zip(&mut times)
        {
            let begun = Instant::now();
            ask(&cluster, command);
            times.push(begun.elapsed());
        }
    }
    let [list, plan] = times.map(|mut times| *times.select_nth_unstable(ROUNDS / 2).1);
    println!(
        "{keys} keys: key list {list:.0?}, plan {plan:.0?}, ratio {:.2}",
        plan.div_duration_f64(list)
    );
}

#[test]
#[ignore = "long"]
fn checks_reach_the_last_of_5001_keys() {
    let (cluster, last) = (seeded(5001), "k0005000");
    ok(&cluster.operator(&["key", "ungrant", last, "--client", "client"]));
    for (command, expected) in [
        (&["cluster", "status"][..], None),
        (&["cluster", "status", "--check"], Some(json!([last]))),
        (&["doctor"], Some(json!([last]))),
    ] {
        let mut report = Value::Null;
        eventually("nothing is unchecked", || {
            let output = cluster.operator(&[&["--output", "json"], command].concat());
            report = serde_json::from_slice(&output.stdout).unwrap_or_default();
            println!("{command:?}: {}", report["unchecked"]);
            report["unchecked"] == json!([])
        });
        let mut findings = report["findings"].as_array().unwrap().iter();
        let ungranted = findings.find(|finding| finding["code"] == "key_ungranted");
        assert_eq!(ungranted.map(|finding| &finding["fields"]["keys"]), expected.as_ref());
        let is_cut_off = report["omitted"].to_string().contains("5000 keys were examined");
        assert_eq!(is_cut_off, expected.is_none());
    }
}
