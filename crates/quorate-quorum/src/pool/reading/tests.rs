//! Reads among peers on loopback. The calls are scripted, and the pings are real.

use super::*;
use crate::{Peer, timing};
use quorate_crypto::IdentityKey;
use quorate_rpc::{DialOptions, Server};
use quorate_types::Endpoint;
use std::{future::pending, time::Duration};
use tokio::{net::TcpListener, sync::watch, time::timeout};

/// Five peers. A call to one of the last `held` ends only when the test releases it.
struct Peers {
    pool: Pool,
    held: u16,
    release: watch::Sender<bool>,
    /// The calls that have ended.
    ended: watch::Sender<usize>,
    /// They take connections, and say nothing.
    silent: Vec<TcpListener>,
}

impl Peers {
    /// The last `silent` peers answer no ping.
    fn start(held: u16, silent: u16) -> Self {
        let pool = Pool::new(&key(), DialOptions::default()).unwrap();
        let mut listeners: Vec<_> =
            (0..5).map(|_| quorate_rpc::listen(([127, 0, 0, 1], 0).into()).unwrap()).collect();
        let peers = (1..).zip(&listeners).map(|(index, listener)| Peer {
            index: node(index),
            endpoint: Endpoint::new(listener.local_addr().unwrap().to_string()).unwrap(),
            key: key().public(),
        });
        pool.set_peers(peers).unwrap();
        let silent = listeners.split_off(usize::from(5 - silent));
        listeners.into_iter().for_each(serve);
        let (release, ended) = Default::default();
        Self { pool, held, release, ended, silent }
    }

    fn call(&self, node: NodeIndex) -> impl Future<Output = Result<(), Fault>> + use<> {
        let is_held = node.get() > 5 - self.held;
        let (mut release, ended) = (self.release.subscribe(), self.ended.clone());
        async move {
            let _ = release.wait_for(|is_released| *is_released || !is_held).await;
            ended.send_modify(|count| *count += 1);
            Ok(())
        }
    }

    async fn read(&self, read: Read) -> Outcome<()> {
        self.pool.read(read, &self.pool.indices(), never(), |node, _| self.call(node)).await
    }

    /// Returns the answers of a read whose held calls end only after `event`.
    async fn read_beside(&self, read: Read, event: impl Future) -> usize {
        let release = async {
            event.await;
            self.release.send_replace(true);
        };
        soon(async { tokio::join!(self.read(read), release) }).await.0.answers.len()
    }
}

fn key() -> IdentityKey {
    IdentityKey::from_seed(&[1; 32])
}

fn node(index: u16) -> NodeIndex {
    NodeIndex::new(index).unwrap()
}

fn serve(listener: TcpListener) {
    Server::builder(&key()).unwrap().serve(listener, pending()).unwrap();
}

fn never() -> Deadline {
    Deadline::after(Duration::from_secs(3600))
}

async fn soon<T>(work: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(60), work).await.expect("it waits for its time limit")
}

#[tokio::test]
async fn silent_node_is_left_remembered_and_still_served() {
    let peers = Peers::start(1, 1);
    let outcome = soon(peers.read(Read::Delivery)).await;
    assert_eq!((outcome.answers.len(), outcome.failures[0].0), (4, node(5)));
    assert!(peers.pool.is_silent(node(5)));
    assert!(soon(peers.pool.unless_silent(node(5), never(), peers.call(node(5)))).await.is_err());
    // Both calls have outlived their callers.
    peers.release.send_replace(true);
    soon(peers.ended.subscribe().wait_for(|ended| *ended == 6)).await.unwrap();
}

#[tokio::test]
async fn silence_ends_without_a_call() {
    let mut peers = Peers::start(1, 1);
    soon(peers.pool.silence(node(5))).await;
    serve(peers.silent.remove(0));
    while peers.pool.is_silent(node(5)) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(peers.read_beside(Read::Report, async {}).await, 5);
}

#[tokio::test]
async fn busy_node_is_awaited() {
    let longer = tokio::time::sleep(timing::PING_INTERVAL + 2 * timing::MAX_PING_PATIENCE);
    assert_eq!(Peers::start(1, 0).read_beside(Read::Report, longer).await, 5);
}

#[tokio::test]
async fn silent_nodes_are_awaited_without_a_quorum() {
    let reads = [(3, Read::Report), (1, Read::Everybody)].map(async |(silent, read)| {
        let peers = Peers::start(silent, silent);
        let noticed = async {
            for index in 6 - silent..=5 {
                peers.pool.silence(node(index)).await;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        };
        peers.read_beside(read, noticed).await
    });
    assert_eq!(futures_util::future::join_all(reads).await, [5, 5]);
}

#[tokio::test]
async fn settled_look_up_ends_at_its_quorum_and_no_earlier() {
    let peers = Peers::start(2, 0);
    let (nodes, call) = (peers.pool.indices(), |node, _| peers.call(node));
    let outcome = soon(peers.pool.read_until(Read::Lookup, &nodes, never(), call, |_| true)).await;
    assert_eq!((outcome.answers.len(), outcome.failures.len()), (3, 0));
}
