//! The time of a query over five logs of a million entries each.

use super::{identity, query, run};
use quorate_client::{Client, EncryptionContext, Home};
use quorate_crypto::{Signature, hash::Label};
use quorate_node::{Config, kek};
use quorate_store::{Limits, Opening, SledStore, Store};
use quorate_tests::{Cluster, ok};
use quorate_types::{
    AuditEntry, Decision, EpochName, Event, Format, Hash, KeyVersion, Millis, NodeIndex, Operation,
    RequestHead, RequestId,
};
use std::time::Instant;

/// 2024-01-01, the first day of the logs.
const START: Millis = Millis(1_704_067_200_000);
const PER_DAY: u64 = 25_000;
const KEYS: u64 = 10;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tool: a benchmark that writes 2 GB"]
async fn query_one_day_among_million_entries() {
    measure(40).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn uses_merge_across_pages() {
    measure(1).await;
}

async fn measure(days: u64) {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("key-0");
    let home = Home::open(cluster.home("client")).unwrap();
    let epoch = Client::open(home.dir()).unwrap().key("key-0").await.unwrap().public().epoch;
    let stores = [1, 2, 3, 4, 5].map(|node| {
        cluster.stop(node);
        store(&cluster, &home, node)
    });
    for day in 0..days {
        let leaves = leaves(&home, epoch, day, day == days / 2);
        // Each log lacks some of the day's first uses, so their pages end at different points.
        for (store, lacking) in stores.iter().zip([0, 0, 10, 30, 70]) {
            for frame in leaves[lacking..].chunks(1000) {
                store.audit_append_many(frame.to_vec()).unwrap();
            }
        }
    }
    drop(stores);
    (1..=5).for_each(|node| cluster.start_node(node));
    cluster.wait_until_serving();
    let filter =
        format!("--key key-0 --since 2024-01-{} --until 2024-01-{}", days / 2 + 1, days / 2 + 2);
    for _ in 1..days.min(5) {
        let begun = Instant::now();
        let text = ok(&run(&cluster, "operator-1", &format!("audit query {filter}")));
        println!("{} uses in {:?}", text.lines().count(), begun.elapsed());
    }
    let uses = query(&cluster, "operator-1", &filter);
    assert_eq!(uses.len() as u64, PER_DAY / KEYS);
    assert!(uses.is_sorted_by_key(|used| used["at"].as_u64()));
    assert_eq!([&uses[0]["coverage"], &uses[1]["coverage"]], ["below_threshold", "quorum"]);
    assert!(uses[7..].iter().all(|used| used["granted_at"] == 5));
}

/// Opens the store of a stopped node.
pub(crate) fn store(cluster: &Cluster, home: &Home, node: u16) -> SledStore {
    let config = Config::load(&cluster.home(&format!("node-{node}"))).unwrap();
    let opening = Opening {
        node: NodeIndex::new(node).unwrap(),
        cluster: *home.cluster().fingerprint().as_bytes(),
        identity: identity(cluster, node),
        kek: kek::load(&config.kek).unwrap(),
        limits: Limits::default(),
        on_poison: None,
    };
    SledStore::open(&config.store, opening).unwrap()
}

/// Returns the entries of a day. Only those that the query selects have valid signatures.
fn leaves(home: &Home, epoch: EpochName, day: u64, is_queried: bool) -> Vec<Vec<u8>> {
    let client = home.identity(None).unwrap();
    let leaf = |number: u64| {
        let at = START.plus(number * Millis::DAY / PER_DAY);
        let head = RequestHead {
            id: RequestId(u128::from(number).to_be_bytes()),
            issued_at: at,
            ttl: 10_000,
            client: client.public(),
            key: format!("key-{}", number % KEYS).parse().unwrap(),
            version: KeyVersion::new(1).unwrap(),
            operation: Operation::Decrypt,
            context: EncryptionContext::default(),
            reply_key: [9; 32],
            prove: false,
            item_count: 1,
            items_root: Hash::default(),
        }
        .to_bytes();
        let signature = if is_queried && number.is_multiple_of(KEYS) {
            client.sign(Label::SIG_REQUEST, home.cluster().fingerprint().as_bytes(), &head)
        } else {
            Signature([0; 64])
        };
        AuditEntry {
            at,
            event: Event::Request { head, signature, decision: Decision::Granted(epoch) },
        }
        .to_bytes()
    };
    (day * PER_DAY..(day + 1) * PER_DAY).map(leaf).collect()
}
