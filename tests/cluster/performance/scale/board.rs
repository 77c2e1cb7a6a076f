//! Measures what the checks of the board and the digests of items add to a decryption.

use quorate_client::{Client, EncryptionContext};
use quorate_tests::{Cluster, ok};
use std::{
    path::Path,
    time::{Duration, Instant},
};

const PAIRS: usize = 2000;

/// `cargo build --release && cargo test --release -p quorate-tests checked_decryption -- --ignored --nocapture`
///
/// Decrypts in turns in a cluster with a long board and in one without. The second runs the programs in
/// `QUORATE_OLD_BINARIES` if that is set, which log no digests either.
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn checked_decryption_is_compared_with_a_plain_one() {
    let checked = Cluster::of(5).threshold(3).start();
    let plain = match std::env::var_os("QUORATE_OLD_BINARIES") {
        Some(dir) => Cluster::of(5).threshold(3).binaries(Path::new(&dir)).start(),
        None => Cluster::of(5).threshold(3).start(),
    };
    [&checked, &plain].iter().for_each(|cluster| cluster.key("demo"));
    fill_board(&checked);

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let [with, without] = runtime.block_on(Box::pin(medians([&checked, &plain])));
    let ratio = with.div_duration_f64(without);
    println!(
        "a decryption takes {with:.2?} and {without:.2?}; ratio {ratio:.3} (bar: at most 1.05)"
    );

    let begun = Instant::now();
    let frozen = ok(&checked.operator(&["freeze", "key", "demo", "--reason", "measured"]));
    assert!(frozen.contains("5 of 5 nodes hold it"), "{frozen}");
    println!("the command that freezes five nodes takes {:.2?} (bar: 1 s)", begun.elapsed());
}

fn fill_board(cluster: &Cluster) {
    cluster.key("guarded");
    ok(&cluster.operator(&["key", "require-approval", "guarded", "--approver", "operator-1"]));
    for n in 0..50 {
        let (key, prefix) = (format!("frozen-{n}"), format!("tenant-{n}/"));
        ok(&cluster.operator(&["freeze", "key", &key, "--unchecked", "--reason", "measured"]));
        ok(&cluster.operator(&["mandate", "give", &prefix, "--client", "client", "--quota", "9"]));
    }
    ok(&cluster.operator(&["cooling-off", "set", "48h"]));
}

async fn medians(clusters: [&Cluster; 2]) -> [Duration; 2] {
    let context = EncryptionContext::default();
    let mut sides = clusters.map(|cluster| {
        let client = Client::open(cluster.home("client")).unwrap();
        (client, cluster.encrypt("demo", b"secret"), Vec::new())
    });
    for pair in 0..PAIRS {
        // Neither side always follows the other.
        for side in [pair % 2, 1 - pair % 2] {
            let (client, sealed, times) = &mut sides[side];
            let begun = Instant::now();
            client.decrypt(sealed, &context).await.unwrap();
            times.push(begun.elapsed());
        }
    }
    sides.map(|(_, _, mut times)| {
        times.sort();
        times[PAIRS / 2]
    })
}
