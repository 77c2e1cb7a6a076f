//! The end of the first engine in a cluster that an earlier release has founded.

use quorate_client::Home;
use quorate_node::{Config, kek};
use quorate_rpc::{Server, ServerHandle};
use quorate_tests::{Cluster, json, ok, stderr};
use serde_json::Value;
use std::{process::Output, time::Duration};

const WARNING: &str = "one signer can choose the first ECDSA engine";

#[test]
#[ignore = "long"]
fn operators_end_the_first_engine_despite_a_node() {
    let mut cluster = Cluster::of(4).open_pack("0.1.0", Duration::from_secs(86_400));
    let create = "--client client --committee 1,2,3 --threshold 2 --yes";
    assert!(!ok(&operator(&cluster, "cluster status")).contains(WARNING));
    ok(&operator(&cluster, &format!("key create root --suite ecdsa-p256 {create}")));
    assert_warns(&cluster, true);
    ok(&operator(&cluster, "key require root --no-first-engine"));
    assert_warns(&cluster, false);
    ok(&operator(&cluster, "key require root --first-engine"));
    assert_warns(&cluster, true);

    cluster.stop(4);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _server = runtime.block_on(async { pose_as_earlier_release(&cluster) });
    let refused = operator(&cluster, "cluster seal --yes");
    assert!(!refused.status.success(), "{}", stderr(&refused));
    assert!(stderr(&refused).contains("--despite-earlier"), "{}", stderr(&refused));
    let sealed = operator(&cluster, "cluster seal --despite-earlier --yes");
    ok(&sealed);
    assert!(stderr(&sealed).contains("ENDS         the first ECDSA engine"), "{}", stderr(&sealed));
    drop(runtime);
    assert_warns(&cluster, false);

    let allowed = operator(&cluster, "key require root --first-engine");
    assert_eq!(allowed.status.code(), Some(2), "{}", stderr(&allowed));
    assert!(stderr(&allowed).contains("go on refusing"), "{}", stderr(&allowed));
    ok(&operator(&cluster, &format!("key create later --suite ecdsa-secp256k1 {create}")));
    assert_eq!(shown(&cluster, "key show later")["first_engine"], "refused");
    ok(&cluster.client(&["sign", "--key", "root", "--output", "json"], b"message"));
}

#[track_caller]
fn assert_warns(cluster: &Cluster, warns: bool) {
    for line in ["cluster status", "key show root", "who-owns root"] {
        let text = ok(&operator(cluster, line));
        assert_eq!(text.contains(WARNING), warns, "{line}: {text}");
    }
    let key = shown(cluster, "key show root");
    assert_eq!(key["state"]["no_first_engine"], !warns);
    assert_eq!(key["first_engine"], if warns { "allowed" } else { "refused" });
}

/// Answers in the place of node 4 that it knows no call, as earlier releases do for those of seals.
fn pose_as_earlier_release(cluster: &Cluster) -> ServerHandle {
    let config = Config::load(&cluster.home("node-4")).unwrap();
    let identity = kek::open_identity(&config.identity, &kek::load(&config.kek).unwrap()).unwrap();
    let home = Home::open(cluster.home("operator-1")).unwrap();
    let entry = home.cluster().roster().node_by_identity(&identity.public()).unwrap();
    let listener = quorate_rpc::listen(entry.endpoint.as_str().parse().unwrap()).unwrap();
    Server::builder(&identity).unwrap().serve(listener, std::future::pending()).unwrap()
}

fn operator(cluster: &Cluster, line: &str) -> Output {
    cluster.operator(&line.split(' ').collect::<Vec<_>>())
}

fn shown(cluster: &Cluster, line: &str) -> Value {
    json(&operator(cluster, &format!("--output json {line}")))
}
