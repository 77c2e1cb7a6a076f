//! Repeats a call that its peer has not processed: the *transparent retry* of gRFC A6.
//!
//! Servers end each connection at a fixed age. A call that meets this end fails although the peer is
//! healthy, and the channel dials again for the next one.

use quorate_rpc::Fault;

/// Makes a call, and makes it once more if the peer has certainly not processed it.
///
/// # Errors
/// The fault of the last attempt.
pub async fn if_unprocessed<T, F>(call: impl Fn() -> F) -> Result<T, Fault>
where
    F: Future<Output = Result<T, Fault>>,
{
    match call().await {
        Err(fault) if fault.is_unprocessed() => {}
        result => return result,
    }
    call().await
}

#[cfg(test)]
mod tests {
    use super::if_unprocessed;
    use crate::{Peer, Pool, reads::Read};
    use quorate_crypto::IdentityKey;
    use quorate_rpc::{
        Deadline, DialOptions, Fault, FaultKind, Limits, Server, ServerHandle,
        v1::{ListKeysRequest, node_client::NodeClient},
    };
    use quorate_types::{Endpoint, NodeIndex};
    use std::{
        future::{pending, ready},
        sync::atomic::{AtomicUsize, Ordering::Relaxed},
        time::Duration,
    };

    /// Starts a peer that soon ends each connection, and answers each call with `UNIMPLEMENTED`.
    fn restless_peer() -> (ServerHandle, Pool, NodeIndex) {
        let (key, index) = (IdentityKey::from_seed(&[1; 32]), NodeIndex::new(1).unwrap());
        let listener = quorate_rpc::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let limits = Limits { max_age: Duration::from_millis(10), ..Limits::default() };
        let server = Server::builder(&key).unwrap().limits(limits);
        let server = server.serve(listener, pending()).unwrap();
        let endpoint = Endpoint::new(server.local_addr().to_string()).unwrap();
        let pool = Pool::new(&key, DialOptions::default()).unwrap();
        pool.set_peers([Peer { index, endpoint, key: key.public() }]).unwrap();
        (server, pool, index)
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn no_read_fails_at_the_first_end_of_a_connection() {
        let (server, pool, node) = restless_peer();
        let (nodes, calls) = ([node], AtomicUsize::new(0));
        while server.stats().served < 60 {
            let outcome = pool.read(Read::Report, &nodes, deadline(), |_, channel| {
                calls.fetch_add(1, Relaxed);
                async { Ok(NodeClient::new(channel).list_keys(ListKeysRequest::default()).await?) }
            });
            let (_, fault) = outcome.await.failures.remove(0);
            // On a busy machine, the new connection can reach its age too.
            let is_repeated = calls.swap(0, Relaxed) == 2;
            assert!(fault.kind == FaultKind::Unimplemented || is_repeated, "{fault}");
        }
    }

    #[tokio::test]
    async fn only_an_unprocessed_call_is_repeated_and_only_once() {
        let (_server, pool, node) = restless_peer();
        let (nodes, down) = ([node], Fault::unavailable("down"));
        let mut refused = down.clone();
        refused.retry_after = Some(Duration::ZERO);
        for (fault, failures, expected) in
            [(&refused, 1, (2, true)), (&refused, 9, (2, false)), (&down, 1, (1, false))]
        {
            let calls = AtomicUsize::new(0);
            let call = || {
                let is_failure = calls.fetch_add(1, Relaxed) < failures;
                ready(if is_failure { Err(fault.clone()) } else { Ok(()) })
            };
            let check = |is_ok| assert_eq!((calls.swap(0, Relaxed), is_ok), expected);
            check(if_unprocessed(call).await.is_ok());
            check(pool.ask(&nodes, 1, deadline(), |_, _| call()).await.failures.is_empty());
            check(pool.ask_all(&nodes, deadline(), |_, _| call()).await.failures.is_empty());
        }
    }

    fn deadline() -> Deadline {
        Deadline::after(Duration::from_secs(60))
    }
}
