//! Measures a backup and a restore of many keys against their refresh.

use super::{ask, seeded, setting};
use crate::disasters::recovery::{
    RESTORE_ALONE, Reader, appoint_custodians, file, quorate, wipe_servers,
};
use quorate_tests::ok;
use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

/// `cargo build --release && cargo test --release -p quorate-tests long_restore -- --ignored --nocapture`
///
/// Prints the time of each command, and its ratio to the refresh. `QUORATE_KEYS` sets the size.
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn long_restore_is_compared_with_a_refresh() {
    let keys = setting("QUORATE_KEYS", 10_000);
    let mut cluster = seeded(keys);
    let ciphertext = cluster.encrypt("k0000000", b"secret");
    let begun = Instant::now();
    assert_eq!(ask(&cluster, &["share", "refresh", "--all"])["moved"], keys);
    let refresh = begun.elapsed();
    let print = |what: &str, time: Duration| {
        println!("{time:>8.1?} {:5.2} × {what}", time.as_secs_f64() / refresh.as_secs_f64());
    };
    print(&format!("refresh of {keys} keys"), refresh);

    let [backup, recovery] = ["backup", "recovery"].map(|folder| file(&cluster, folder));
    let (start, fetch) = (appoint_custodians(&cluster), format!("backup fetch {backup}"));
    for (what, command) in [("backup start, until complete", start), ("backup fetch", fetch)] {
        let begun = Instant::now();
        ok(&quorate(&cluster, "operator-1", &command));
        print(what, begun.elapsed());
    }
    println!("backup folder: {} KiB", size(backup.as_ref()) / 1024);

    wipe_servers(&mut cluster);
    // The only operator signs as part of `recovery plan`.
    let commands = Reader::new(&mut cluster, &RESTORE_ALONE).finish();
    for (command, time) in commands.iter().filter(|(command, _)| command.contains(": quorate")) {
        print(&command.split(' ').take(4).collect::<Vec<_>>().join(" "), *time);
    }
    print("restore, one command after the other", commands.iter().map(|(_, time)| time).sum());
    println!("recovery folder: {} KiB", size(recovery.as_ref()) / 1024);
    assert_eq!(ok(&cluster.decrypt(&ciphertext)), "secret");
}

/// Returns the bytes of a file, or of all files below a folder.
fn size(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| size(&entry.unwrap().path())).sum(),
        Err(_) => fs::metadata(path).unwrap().len(),
    }
}
