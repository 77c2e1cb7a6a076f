//! The rare tasks of three operators in a cluster with very many keys: their time and their memory.

use super::{agree, run, setting, timed, with_keys};
use crate::{
    disasters::recovery::{RESTORE_TOGETHER, Reader, appoint_custodians, file, wipe_servers},
    membership::renewal::{administer, prepare},
};
use quorate_tests::{Cluster, binary, eventually, json, left_pending, ok, stderr};
use std::{
    collections::BTreeMap,
    fs,
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

/// `cargo build --release && cargo test --release -p quorate-tests scale::large -- --ignored --nocapture`
///
/// `QUORATE_KEYS` and `QUORATE_NODES` set the size.
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn plan_renewal_backup_and_restore_of_many_keys() {
    let keys = setting("QUORATE_KEYS", 20_000);
    let nodes = u16::try_from(setting("QUORATE_NODES", 5)).unwrap();
    let plan = Cluster::of(nodes).threshold(nodes / 2 + 1).operators(3).log_filter("info");
    let mut cluster = timed("seeding", || with_keys(plan.start(), keys, nodes));
    let ciphertext = cluster.encrypt("k0000000", b"secret");
    let (running, stopped) = mpsc::channel::<()>();
    let meter = thread::spawn(move || peaks(&stopped));
    let command = |line: &str| timed(line, || run(&cluster, "operator-1", line));

    let declared = file(&cluster, "cluster.toml");
    ok(&command(&format!("plan {declared} --export")));
    ok(&command(&format!("plan {declared} --check")));
    assert!(!command("doctor").stdout.is_empty());
    ok(&timed("backup start", || agree(&cluster, &appoint_custodians(&cluster))));
    let backup = file(&cluster, "backup");
    let fetched = json(&command(&format!("--output json backup fetch {backup}")));
    assert_eq!(fetched["generations"][0]["versions"], keys);
    ok(&command(&format!("backup verify {backup}")));
    timed("renewal", || renew(&cluster));
    ok(&command(&format!("backup fetch {backup}")));

    wipe_servers(&mut cluster);
    for (line, time) in Reader::new(&mut cluster, &RESTORE_TOGETHER).finish() {
        println!("{}: {time:.1?}", line.split(' ').take(4).collect::<Vec<_>>().join(" "));
    }
    assert_eq!(ok(&cluster.decrypt(&ciphertext)), "secret");
    drop(running);
    meter.join().unwrap().iter().for_each(|(what, peak)| println!("{what}: {} MiB", peak / 1024));
}

/// Renews node 1 under a cooling-off.
fn renew(cluster: &Cluster) {
    ok(&agree(cluster, "cooling-off set 3s"));
    let (card, code) = prepare(cluster, 1);
    let consent = format!("{code} --yes --accept-no-spare");
    left_pending(&run(cluster, "operator-1", &format!("cluster renew {card} {consent}")));
    let announced = run(cluster, "operator-2", &format!("cluster renew {consent}"));
    assert_eq!(announced.status.code(), Some(8), "{}", stderr(&announced));
    let finish = "--output json cluster renew --yes --accept-no-spare";
    eventually("the cooling-off ends", || {
        let finished = timed("cluster renew", || run(cluster, "operator-1", finish));
        let has_waited = finished.status.code() != Some(8);
        assert!(!has_waited || json(&finished)["stage"] == "closed");
        has_waited
    });
    ok(&administer(cluster, 1, "erase-former"));
}

/// Samples the peak memory of our programs in KiB, by their first words, until the sender is gone.
fn peaks(stopped: &mpsc::Receiver<()>) -> BTreeMap<String, u64> {
    let mut peaks = BTreeMap::<String, u64>::new();
    while stopped.recv_timeout(Duration::from_millis(100)) == Err(RecvTimeoutError::Timeout) {
        for process in fs::read_dir("/proc").unwrap().flatten() {
            let exe = fs::read_link(process.path().join("exe")).unwrap_or_default();
            if exe.parent() != binary("quorate").parent() {
                continue;
            }
            let read = |name| fs::read_to_string(process.path().join(name)).unwrap_or_default();
            let line = read("cmdline");
            let mut words = line.split('\0');
            let program = words.next().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
            let is_command = |word: &&str| {
                !["", "json"].contains(word) && word.bytes().all(|b| b.is_ascii_lowercase())
            };
            let words =
                Vec::from_iter([program].into_iter().chain(words.filter(is_command).take(2)));
            let status = read("status");
            let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
            let peak = peak.and_then(|kib| kib.split_whitespace().next()?.parse().ok());
            let known = peaks.entry(words.join(" ")).or_default();
            *known = peak.unwrap_or(0).max(*known);
        }
    }
    peaks
}
