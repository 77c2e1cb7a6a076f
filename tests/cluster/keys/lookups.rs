//! What a look-up by name costs: in a healthy cluster, in an outage, and with a cache of keys.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::operations::ecdsa::run;
use quorate_client::{Client, EncryptionContext, Error, ErrorKind, Key, KeyVersion, Purpose};
use quorate_tests::{Cluster, Tap, eventually};
use std::{
    pin::pin,
    task::{Context, Poll, Waker},
    time::Duration,
};
use tokio::runtime::Runtime;

const KEYS: &str = "operator key create k --purpose decrypt --client client
    operator key describe k --alias alias
    operator key create s --purpose sign --client client";

/// Returns the result of a look-up that waits for nothing, and so has asked nobody.
fn immediately(look_up: impl Future<Output = Result<Key, Error>>) -> Option<Key> {
    match pin!(look_up).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(key) => Some(key.unwrap()),
        Poll::Pending => None,
    }
}

fn refusal(key: &Key) -> Option<&'static str> {
    key.encrypt(b"x", &EncryptionContext::default()).err().map(|error| error.code())
}

#[test]
#[ignore = "ci"]
fn one_round_shows_a_rotation() {
    let cluster = Cluster::of(3).threshold(2).start();
    run(&cluster, KEYS);
    let (tap, runtime) = (Tap::before(&cluster, &["client"]), Runtime::new().unwrap());
    let _inside = runtime.enter();
    let client = Client::open(cluster.home("client")).unwrap();
    runtime.block_on(client.key("alias")).unwrap();
    for version in [1, 2] {
        for (name, rounds) in [("k", "GetKey KeyState"), ("alias", "GetKey*2 KeyState*2")] {
            let key = tap.expect(rounds, || runtime.block_on(client.key(name))).unwrap();
            assert_eq!(key.version().get(), version);
        }
        let signing = || runtime.block_on(client.verification_key("s", None));
        assert_eq!(tap.expect("GetKey KeyState", signing).unwrap().version().get(), version);
        run(&cluster, "operator key rotate k && operator key rotate s");
    }
    run(&cluster, "operator key disable s --version 1");
    let first = || runtime.block_on(client.verification_key("s", Some(KeyVersion::FIRST)));
    assert_eq!(tap.expect("KeyState", first).unwrap_err().kind(), ErrorKind::InvalidSignature);
    // The guess at an alias gives way to its new key.
    run(&cluster, "operator key describe k --unalias alias");
    run(&cluster, "operator key describe s --alias alias");
    assert_eq!(runtime.block_on(client.key("alias")).unwrap().name().as_str(), "s");
}

#[test]
#[ignore = "ci"]
fn only_the_first_look_up_waits_in_an_outage() {
    let cluster = Cluster::of(3).threshold(2).start();
    run(&cluster, KEYS);
    run(
        &cluster,
        "operator key create old --purpose decrypt \
            --client client && echo | client encrypt --key old --out old.qrt",
    );
    run(&cluster, "operator key schedule-deletion old --days 7 --yes");
    let runtime = Runtime::new().unwrap();
    let _inside = runtime.enter();
    let client = Client::open(cluster.home("client")).unwrap();
    for name in ["k", "alias"] {
        runtime.block_on(client.key(name)).unwrap();
    }
    runtime.block_on(client.verification_key("s", None)).unwrap();
    assert!(immediately(client.key("k")).is_none());

    [1, 2].into_iter().for_each(|node| cluster.freeze(node));
    eventually("a look-up begins the outage", || {
        runtime.block_on(client.key("k")).unwrap();
        immediately(client.key("k")).is_some()
    });
    eventually("pins stand in for the other names", || {
        immediately(client.key("alias")).is_some_and(|key| refusal(&key).is_none())
            && immediately(client.verification_key("s", None)).is_some()
    });
    // The pin of this key is older than its deletion, which the remaining node knows.
    assert!(immediately(client.key("old")).is_none());

    [1, 2].into_iter().for_each(|node| cluster.thaw(node));
    eventually("the outage ends by itself", || immediately(client.key("k")).is_none());
    cluster.wait_until_serving();
    assert_eq!(refusal(&runtime.block_on(client.key("old")).unwrap()), Some("pending_deletion"));
}

#[test]
#[ignore = "ci"]
fn no_pin_stands_in_while_a_quorum_answers() {
    let cluster = Cluster::of(4).threshold(2).start();
    run(&cluster, KEYS);
    let runtime = Runtime::new().unwrap();
    let _inside = runtime.enter();
    let client = Client::open(cluster.home("client")).unwrap();
    runtime.block_on(client.verification_key("s", None)).unwrap();
    runtime.block_on(client.key("k")).unwrap();
    run(&cluster, "operator key schedule-deletion k --days 7 --yes");
    [1, 2].into_iter().for_each(|node| cluster.freeze(node));
    runtime.block_on(client.verification_key("s", None)).unwrap();
    assert!(immediately(client.key("k")).is_none());
    [1, 2].into_iter().for_each(|node| cluster.thaw(node));
}

#[test]
#[ignore = "ci"]
fn a_pin_from_an_outage_is_not_cached() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    run(&cluster, KEYS);
    run(&cluster, "operator key create w --purpose wrap --client client");
    let runtime = Runtime::new().unwrap();
    let _inside = runtime.enter();
    let open = || Client::builder().home(cluster.home("client"));
    let (earlier, names) = (open().build().unwrap(), ["k", "w"]);
    let client = open().key_cache(Duration::from_secs(3600)).build().unwrap();
    let versions =
        |of: &Client| names.map(|name| runtime.block_on(of.key(name)).unwrap().version().get());
    assert_eq!(versions(&earlier), [1, 1]);
    run(&cluster, "operator key rotate k && operator key rotate w");
    cluster.stop_coordinator();
    assert_eq!(versions(&client), [1, 1]);
    cluster.start_coordinator();
    cluster.wait_until_serving();
    eventually("the rotations show", || versions(&client) == [2, 2]);
}

#[test]
#[ignore = "ci"]
fn cached_keys_ask_nobody_and_follow_changes() {
    let cluster = Cluster::of(3).threshold(2).start();
    run(&cluster, KEYS);
    run(&cluster, "operator mandate give app/ --client client --quota 9");
    let runtime = Runtime::new().unwrap();
    let _inside = runtime.enter();
    let open = |seconds| {
        let builder = Client::builder().home(cluster.home("client"));
        builder.key_cache(Duration::from_secs(seconds)).build()
    };
    assert_eq!(open(0).unwrap_err().kind(), ErrorKind::InvalidInput);

    let client = open(2).unwrap();
    let first = Some(KeyVersion::FIRST);
    runtime.block_on(client.key("alias")).unwrap();
    runtime.block_on(client.verification_key("s", first)).unwrap();
    // No call is awaited from here on, so only the nodes' news can bring a change.
    run(&cluster, "operator key rotate k && operator key rotate s");
    eventually("the cache has the new versions", || {
        let keys = [client.key("k"), client.key("alias")].map(immediately);
        let signing = immediately(client.verification_key("s", None));
        keys.iter()
            .chain([&signing])
            .all(|key| key.as_ref().is_some_and(|k| k.version().get() == 2))
            && immediately(client.verification_key("s", first)).is_some()
    });
    run(&cluster, "operator key schedule-deletion k --days 7 --yes");
    for name in ["k", "alias"] {
        let key = || runtime.block_on(client.key(name)).unwrap();
        eventually("encryption is refused", || refusal(&key()) == Some("pending_deletion"));
    }

    // This client hears no news while the test runs.
    let client = open(3600).unwrap();
    let (holder, key) = (client.mandated(), || runtime.block_on(client.key("app/a")).unwrap());
    runtime.block_on(holder.create("app/a", Purpose::Decrypt)).unwrap();
    eventually("it is cached", || {
        key().version().get() == 1 && immediately(client.key("app/a")).is_some()
    });
    runtime.block_on(holder.rotate("app/a")).unwrap();
    assert_eq!(key().version().get(), 2);
    runtime.block_on(holder.schedule_deletion("app/a", Duration::from_secs(30 * 86_400))).unwrap();
    assert_eq!(refusal(&key()), Some("pending_deletion"));
}
