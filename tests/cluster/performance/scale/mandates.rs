//! Measures creations under a mandate against refreshes and decryptions.

use super::{ask, setting};
use quorate_client::{Client, EncryptionContext, Purpose};
use quorate_tests::{Cluster, ok};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const AT_ONCE: u64 = 64;

/// `cargo build --release && cargo test --release -p quorate-tests mandated_creation -- --ignored --nocapture`
///
/// Prints two ratios from one run. `QUORATE_KEYS` sets the size.
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn mandated_creation_keeps_up_with_refresh() {
    let keys = setting("QUORATE_KEYS", 1000);
    let cluster = Cluster::of(5).threshold(3).start();
    ok(&cluster.operator(&["mandate", "give", "app/", "--client", "client", "--quota", "1000000"]));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = runtime.block_on(async { Client::open(cluster.home("client")).unwrap() });

    let created = runtime.block_on(create_all(&client, keys));
    let begun = Instant::now();
    assert_eq!(ask(&cluster, &["share", "refresh", "--all", "--at-once", "64"])["moved"], keys);
    let (created, refreshed) = (rate(keys, created), rate(keys, begun.elapsed()));
    println!(
        "{keys} keys, {AT_ONCE} at once: {created:.0} created and {refreshed:.0} refreshed a second; \
         ratio {:.2} (bar: at least 0.5)",
        created / refreshed
    );

    let (creation, decryption) = runtime.block_on(Box::pin(lone_calls(&client)));
    println!(
        "alone: a creation until usable takes {creation:.1?}, a decryption {decryption:.1?}; ratio \
         {:.1} (bar: at most 50)",
        creation.div_duration_f64(decryption)
    );
}

fn rate(keys: u64, time: Duration) -> f64 {
    keys as f64 / time.as_secs_f64()
}

async fn create_all(client: &Client, keys: u64) -> Duration {
    let (begun, mut workers) = (Instant::now(), JoinSet::new());
    for worker in 0..AT_ONCE {
        let holder = client.mandated();
        workers.spawn(async move {
            for key in (0..keys).filter(|key| key % AT_ONCE == worker) {
                holder.create(&format!("app/{key}"), Purpose::Decrypt).await.unwrap();
            }
        });
    }
    workers.join_all().await;
    begun.elapsed()
}

/// Returns the median time of a creation with its key's first round trip, and of a later decryption.
async fn lone_calls(client: &Client) -> (Duration, Duration) {
    let (mut creations, mut decryptions) = (Vec::new(), Vec::new());
    let context = EncryptionContext::default();
    for round in 0..21 {
        let (name, begun) = (format!("app/lone-{round}"), Instant::now());
        let key = client.mandated().create(&name, Purpose::Decrypt).await.unwrap();
        let sealed = client.encrypt(&key, b"secret", &context).await.unwrap();
        client.decrypt(&sealed, &context).await.unwrap();
        creations.push(begun.elapsed());
        for _ in 0..10 {
            let begun = Instant::now();
            client.decrypt(&sealed, &context).await.unwrap();
            decryptions.push(begun.elapsed());
        }
    }
    let median = |mut times: Vec<Duration>| {
        times.sort();
        times[times.len() / 2]
    };
    (median(creations), median(decryptions))
}
