//! Pairs that the coordinator makes before anybody signs.

use super::{fails, run};
use crate::keys::holders::{configure, metric};
use quorate_tests::{Cluster, eventually, reserved_address};

#[test]
#[ignore = "ci"]
fn signers_pair_unasked_and_sign_without_presignatures() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    let metrics = reserved_address();
    configure(&cluster, "node-1/node.toml", &format!("metrics_listen = \"{metrics}\""));
    let restart = |cluster: &mut Cluster| {
        cluster.kill(1);
        cluster.start_node(1);
        cluster.wait_until_serving();
    };
    let pairs = || metric(metrics, "node_signer_pairs");
    restart(&mut cluster);
    run(&cluster, "operator key create plain --purpose sign --client client");
    assert_eq!(pairs(), Some(0));
    // Each of these has the node drop its pairs.
    for order in ["key create root --suite ecdsa-p256 --client client", "share refresh root"] {
        run(&cluster, &format!("operator {order}"));
        eventually(order, || pairs() == Some(2));
    }
    restart(&mut cluster);
    eventually("pairs after a restart", || pairs() == Some(2));

    // A new cluster refuses the first engine before any key demands that.
    run(&cluster, "client key show root | grep 'nodes refuse the first ECDSA engine'");
    fails(&cluster, "operator key require plain --no-presignatures", 2, "is for ECDSA keys");
    let script = "operator key require root --no-presignatures --no-first-engine
        operator key show root | grep 'no presignatures, no first engine'
        echo a | client sign --key root > sig
        echo a | client verify --key root --signature sig
        operator audit query --key root";
    let uses = run(&cluster, script);
    assert!(uses.contains("sign of 1") && !uses.contains("sign-commit"), "{uses}");
}
