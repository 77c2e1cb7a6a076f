//! The time of one node's renewal.

use super::{ask, seeded, setting, timed};
use crate::renewal::{administer, prepare};
use quorate_tests::ok;

/// `cargo build --release && cargo test --release -p quorate-tests scale::renewal -- --ignored --nocapture`
#[test]
#[ignore = "measures; run in release on an idle machine"]
fn renews_a_node_with_many_keys() {
    let keys = setting("QUORATE_KEYS", 1000);
    let cluster = seeded(keys);
    let (card, code) = prepare(&cluster, 1);
    let line = format!("cluster renew {card} {code} --yes");
    let closed = timed("renewal", || ask(&cluster, &line.split(' ').collect::<Vec<_>>()));
    println!("of which moves: {} s", closed["seconds"]);
    assert!(closed["stage"] == "closed" && closed["orders"] == keys, "{closed}");
    timed("erasure", || ok(&administer(&cluster, 1, "erase-former")));
}
