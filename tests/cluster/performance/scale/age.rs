//! The cost of daily commands in a cluster whose nodes have been renewed many times.

use super::{ask, renewal::processor_seconds, seeded, setting};
use crate::membership::renewal::{administer, prepare};
use quorate_client::{Operator, observe::Scope, operator::Via};
use quorate_tests::{Cluster, eventually, json, left_pending, ok, stderr};
use std::{process::Output, time::Instant};

fn run(cluster: &Cluster, line: &str) -> Output {
    cluster.operator(&line.split(' ').collect::<Vec<_>>())
}

fn renew(cluster: &Cluster, node: u16) {
    let (card, code) = prepare(cluster, node);
    let line = format!("--output json cluster renew {card} {code} --yes --accept-no-spare");
    assert_eq!(json(&run(cluster, &line))["stage"], "closed");
    ok(&administer(cluster, node, "erase-former"));
}

/// Returns the number of orders that `plan --check` receives. The check must pass.
fn orders_read(cluster: &Cluster, file: &str) -> usize {
    let output = run(cluster, &format!("-vv plan {file} --check"));
    ok(&output);
    let count = |line: &str| {
        let (_, rest) = line.split_once("a page of orders")?.1.split_once('=')?;
        let digits = rest.trim_start_matches("\x1b[0m").split(|c: char| !c.is_ascii_digit()).next();
        digits?.parse::<usize>().ok()
    };
    stderr(&output).lines().filter_map(count).sum()
}

#[test]
#[ignore = "long"]
fn plan_reads_no_superseded_order_and_sees_a_fork_among_them() {
    let cluster = &mut Cluster::of(4).threshold(2).start();
    for line in [
        "key create plain --purpose decrypt --client client",
        "key rotate plain",
        "key create rotating --purpose decrypt --client client",
        "key schedule-rotation rotating --every 30d",
        "share reshare plain --threshold 3 --yes",
    ] {
        ok(&run(cluster, line));
    }
    let file = cluster.home("cluster.toml").display().to_string();
    ok(&run(cluster, &format!("plan {file} --export")));
    renew(cluster, 1);
    let young = orders_read(cluster, &file);
    (2..=3).for_each(|node| renew(cluster, node));
    assert!(young > 0);
    assert_eq!(orders_read(cluster, &file), young);

    // Node 4 alone takes one refresh, and the others take two, of which they list the second.
    let rival = cluster.home("rival.order").display().to_string();
    left_pending(&run(cluster, &format!("share refresh rotating --order-out {rival}")));
    cluster.stop_coordinator();
    left_pending(&run(cluster, &format!("--node node-4 order submit {rival}")));
    cluster.stop(4);
    cluster.start_coordinator();
    eventually("the coordinator answers", || run(cluster, "key list").status.success());
    for _ in 0..2 {
        ok(&run(cluster, "share refresh rotating --allow-absent 1 --yes"));
    }
    cluster.start_node(4);
    cluster.wait_until_serving();
    let snapshot = tokio::runtime::Runtime::new().unwrap().block_on(async {
        let operator = Operator::open(cluster.home("operator-1"), None, &Via::default()).unwrap();
        operator.observe(&Scope::cluster()).await.snapshot
    });
    let key = |name: &str| snapshot.key(&name.parse().unwrap()).unwrap();
    assert!(key("rotating").fork.is_some() && key("plain").fork.is_none());
    assert!(key("plain").versions.values().all(|version| version.moved.is_some()));
}

/// `cargo build --release && cargo test --release -p quorate-tests scale::age -- --ignored --nocapture`
///
/// `QUORATE_KEYS` and `QUORATE_RENEWALS` set the size.
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn daily_commands_after_many_renewals() {
    let (keys, renewals) = (setting("QUORATE_KEYS", 500), setting("QUORATE_RENEWALS", 20));
    let cluster = seeded(keys);
    let file = cluster.home("cluster.toml").display().to_string();
    ask(&cluster, &["plan", &file, "--export"]);
    let lines = [format!("plan {file} --check"), "doctor".into(), "who-owns k0000000".into()];
    let nodes = (1..).take_while(|node| cluster.is_started(*node)).collect::<Vec<u16>>();
    renew(&cluster, 1);
    let young = lines.each_ref().map(|line| cost(&cluster, line));
    nodes.iter().cycle().take(renewals as usize).skip(1).for_each(|node| renew(&cluster, *node));
    for (line, young) in lines.iter().zip(young) {
        let (old, command) = (cost(&cluster, line), line.split(' ').next().unwrap());
        let [time, processors] = [0, 1].map(|at| old[at] / young[at]);
        println!(
            "{command}: {:.2} s after one renewal, {:.2} s after {renewals}; {time:.2} times the time, \
             {processors:.2} times the processor time",
            young[0], old[0]
        );
    }
}

/// Returns the median seconds of a command, and the mean seconds for which all programs compute.
fn cost(cluster: &Cluster, line: &str) -> [f64; 2] {
    const ROUNDS: u8 = 9;
    let time = |_| {
        let (begun, output) = (Instant::now(), run(cluster, line));
        // `doctor` has findings about a cluster without backups.
        assert!(output.status.success() || line == "doctor", "{}", stderr(&output));
        assert!(!output.stdout.is_empty());
        begun.elapsed()
    };
    let total = || processor_seconds(cluster).iter().sum::<f64>();
    time(0);
    let before = total();
    let mut times: Vec<_> = (0..ROUNDS).map(time).collect();
    times.sort();
    [times[times.len() / 2].as_secs_f64(), (total() - before) / f64::from(ROUNDS)]
}
