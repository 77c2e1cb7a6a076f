//! A client keeps its deadline while a partition drops packets. The test allows 50 ms, so it is a
//! program of its own: no other test runs beside it. Needs root and network namespaces.

use quorate_client::{Client, EncryptionContext, Error};
use quorate_tests::{CENTRE, Cluster, Cut, Network, ok, stderr};
use std::time::{Duration, Instant};

const NO_QUORUM: i32 = 4;
/// The time within which a healed cluster must serve again.
const HEALED: Duration = Duration::from_secs(15);

/// Everybody who asks is refused, before the deadline, by name, and without a result.
#[test]
#[ignore = "ci"]
fn lost_quorum_is_reported_in_time_and_recovers() {
    let Some(network) = Network::of(5) else { return };
    let cluster = Cluster::of(5).threshold(3).start_in(network);
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", b"secret");
    let network = cluster.network();
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");
    for (nodes, cut) in [([1, 2, 4], Cut::Both), ([5, 3, 1], Cut::Outbound)] {
        nodes.iter().for_each(|node| network.cut(*node, cut));
        // At once, and when the connections are known to be dead.
        network.at(CENTRE, || refused(&cluster, &sealed, &nodes, Duration::from_secs(3), 8));
        network.at(CENTRE, || refused(&cluster, &sealed, &nodes, Duration::from_secs(10), 2));
        let out = cluster.decrypt(&sealed);
        assert_eq!(out.status.code(), Some(NO_QUORUM), "{}", stderr(&out));
        assert!(out.stdout.is_empty(), "part of a result");
        for node in nodes {
            assert!(stderr(&out).contains(&format!("node-{node}")), "{}", stderr(&out));
        }
        nodes.iter().for_each(|node| network.heal(*node));
        let begun = Instant::now();
        while !cluster.decrypt(&sealed).status.success() {
            assert!(begun.elapsed() < HEALED, "{nodes:?}, {cut:?}: it does not serve again");
        }
        println!("{nodes:?}, {cut:?}: served {:?} after healing", begun.elapsed());
    }
}

/// Asks so many times, two at once; nobody gets anything, nor waits beyond the deadline.
fn refused(cluster: &Cluster, sealed: &[u8], nodes: &[u16], deadline: Duration, times: usize) {
    const LATE: Duration = Duration::from_millis(50);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let client = || Client::builder().home(cluster.home("client")).timeout(deadline).build();
    let ask = |client: Client| async move {
        let begun = Instant::now();
        let result = client.decrypt(sealed, &EncryptionContext::default()).await;
        (result.map(drop), begun.elapsed())
    };
    runtime.expect("a runtime").block_on(async {
        let client = client().expect("a client's home");
        for _ in 0..times / 2 {
            let (one, other) = tokio::join!(ask(client.clone()), ask(client.clone()));
            for (result, took) in [one, other] {
                assert!(took <= deadline + LATE, "{took:?} of {deadline:?}");
                let Err(Error::NoQuorum { missing, needed, .. }) = result else {
                    panic!("not refused for want of a quorum: {result:?}")
                };
                assert_eq!(needed, 3);
                for node in nodes {
                    let name = format!("node-{node}");
                    let named = missing.iter().any(|m| m.to_string().contains(&name));
                    assert!(named, "{name} is not among {missing:?}");
                }
            }
        }
    });
}
