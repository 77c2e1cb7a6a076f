//! Keys that demand cosignatures before an answer leaves.

use super::{forger, verify};
use quorate_client::{Client, NodesTransport, transport::Transport};
use quorate_tests::{Cluster, eventually, json, ok, stderr};
use std::sync::Arc;

#[test]
#[ignore = "ci"]
fn answers_wait_for_the_demanded_cosignatures() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("demo");
    ok(&cluster.operator(&["key", "create", "release", "--purpose", "sign", "--client=client"]));
    let sealed = cluster.encrypt("demo", b"secret");
    let require = |cluster: &Cluster, key, count| {
        cluster.operator(&["key", "require", key, "--cosignatures", count])
    };
    assert!(stderr(&require(&cluster, "demo", "5")).contains("at most 4"));
    ok(&require(&cluster, "demo", "3"));
    ok(&require(&cluster, "release", "2"));
    tags_leave_the_demand_alone(&cluster);

    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");
    assert_eq!(ok(&cluster.client(&["--direct", "decrypt"], &sealed)), "secret");
    tokio::runtime::Runtime::new().unwrap().block_on(the_sdk_checks_the_proofs(&cluster));
    verify(&cluster, &[]).finds(0, &[]);

    cluster.freeze(5);
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");
    cluster.kill(5);
    cluster.kill(4);
    // Three nodes are a quorum, but each has only two witnesses left.
    for args in [&["decrypt"][..], &["--direct", "decrypt"]] {
        let text = stderr(&cluster.client(args, &sealed));
        assert!(text.contains("withheld its answer: fewer nodes cosigned"), "{text}");
    }
    // The order reaches the three nodes, whatever the command reports about the absent ones.
    let _ = require(&cluster, "demo", "0");
    eventually("the key decrypts", || cluster.decrypt(&sealed).stdout == b"secret");
}

fn tags_leave_the_demand_alone(cluster: &Cluster) {
    for edit in ["--tag=quorate:cosignatures=1", "--untag=quorate:cosignatures"] {
        assert!(
            stderr(&cluster.operator(&["key", "describe", "demo", edit])).contains("key require")
        );
    }
    ok(&cluster.operator(&["key", "describe", "demo", "--tag", "team=hr"]));
    let shown = json(&cluster.operator(&["--output", "json", "key", "show", "demo"]));
    assert_eq!(shown["state"]["demands"]["cosignatures"], 3);
    assert_eq!(shown["state"]["tags"], serde_json::json!({ "team": "hr" }));
}

async fn the_sdk_checks_the_proofs(cluster: &Cluster) {
    // The first use teaches the home the demand.
    let client = Client::open(cluster.home("client")).expect("a client");
    client.sign("release", b"v1").await.expect("a signature");
    let nodes =
        NodesTransport::new(&forger::identity(cluster, "client"), client.cluster().roster());
    let transport = Arc::new(WithoutProofs(nodes.expect("a transport")));
    let client = Client::builder().home(cluster.home("client")).transport(transport).build();
    let error = client.expect("a client").sign("release", b"v2").await.expect_err("no proofs");
    assert!(error.to_string().contains("lacks the cosignatures"), "{error}");
}

/// A relay that passes answers on without their proofs, and hides the states of keys.
struct WithoutProofs(NodesTransport);

impl Transport for WithoutProofs {
    quorate_tests::forward!(0: rosters, key, evaluate);

    fn party(&self) -> String {
        "relay".into()
    }
}
