//! The limits of a server on connections, calls and messages. tonic's defaults leave most of them
//! open.

use crate::{fairness::Fairness, reservation::Reservation, timing};
use std::{
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};
use tokio::sync::Semaphore;

/// Largest message of a request or its answer: 1 MiB of items, their heads and
/// signatures.
pub const MAX_REQUEST_BYTES: usize = 1024 * 1024 + 64 * 1024;

/// Largest message of a ceremony step: bundles of 64 keys times 64 dealings of some
/// 4 KiB each, with certificates. Only for ports and peers that the roster names.
pub const MAX_CEREMONY_BYTES: usize = 16 * 1024 * 1024;

/// The most concurrent calls on one connection. A client also keeps to this limit, since it sends
/// calls before it knows the server's.
pub const MAX_STREAMS: u32 = 64;

/// The most concurrent calls on one connection without a client certificate.
pub const ANONYMOUS_STREAMS: u32 = 16;

/// The divisor for one address's share of the connections without a client certificate.
pub(crate) const ANONYMOUS_ADDRESSES: usize = 4;

/// The divisor for one address's share of the running handshakes.
pub(crate) const HANDSHAKE_ADDRESSES: usize = 4;

/// Limits of one listening port. Every field has a default that suits a node in
/// production; tests and demonstrations shorten some.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Open connections, handshakes included. Each costs a descriptor and up to
    /// `connection_window` of memory. Further ones are closed at once.
    pub max_connections: usize,
    /// Running handshakes. One address may have a quarter of them, and at least one, so that its
    /// silent connections cannot lock out all others.
    pub max_handshakes: usize,
    /// Connections from one IPv4 address or one IPv6 /64. The default is half of all: many
    /// processes share the address of a proxy or a NAT, but no address may fill the port.
    pub max_per_ip: usize,
    /// The same for loopback addresses: whole clusters run on one machine.
    pub max_per_loopback: usize,
    /// Connections that prove the same key: the processes of one application share it.
    pub max_per_identity: usize,
    /// The time from `accept` to the end of the TLS handshake.
    pub handshake_timeout: Duration,
    /// The time from the handshake to the end of the HTTP/2 preface. Keepalive pings start only
    /// after the preface, so nothing else removes a silent peer.
    pub preface_timeout: Duration,
    /// Requests at once on one connection: 64 for clients, 16 is enough for peers.
    pub max_streams: u32,
    /// Streams reset by us for the peer's errors before the connection is ended.
    pub max_local_resets: usize,
    /// Streams opened and reset by the peer before we saw them (rapid reset,
    /// CVE-2023-44487) before the connection is ended.
    pub max_pending_resets: usize,
    /// Bytes of all headers of a request, decoded.
    pub max_header_bytes: u32,
    /// Unread bytes that one request may have under way.
    pub stream_window: u32,
    /// Unread bytes that one connection may have under way.
    pub connection_window: u32,
    /// Silence after which a peer is pinged.
    pub keepalive_interval: Duration,
    /// The time that the peer has to answer a ping.
    pub keepalive_timeout: Duration,
    /// Age at which a connection is asked to end; so a key that has left the roster
    /// does not stay connected.
    pub max_age: Duration,
    /// The time that running requests get after `max_age`, before the connection is cut.
    pub max_age_grace: Duration,
    /// Longest time limit of any class; also holds for services without a class.
    pub request_timeout: Duration,
    /// The time that running requests get after a shutdown has begun.
    pub drain_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_connections: 1024,
            max_handshakes: 256,
            max_per_ip: 512,
            max_per_loopback: 512,
            max_per_identity: 256,
            handshake_timeout: timing::HANDSHAKE_TIMEOUT,
            preface_timeout: timing::PREFACE_TIMEOUT,
            max_streams: MAX_STREAMS,
            max_local_resets: 256,
            max_pending_resets: 20,
            max_header_bytes: 8192,
            // A request that exceeds its window takes further round trips.
            stream_window: MAX_REQUEST_BYTES as u32,
            // HTTP/2 returns a window only once half of it is used.
            connection_window: 2 * MAX_REQUEST_BYTES as u32,
            keepalive_interval: timing::KEEPALIVE_INTERVAL,
            keepalive_timeout: timing::KEEPALIVE_TIMEOUT,
            max_age: timing::MAX_CONNECTION_AGE,
            max_age_grace: timing::CONNECTION_AGE_GRACE,
            request_timeout: timing::MAX_CALL_TIMEOUT,
            drain_timeout: timing::DRAIN_TIMEOUT,
        }
    }
}

/// A class of requests with a separate limit across all connections, so that no class starves
/// another. Clones share the limit, so several services can be in one class.
#[derive(Debug, Clone)]
pub struct Class {
    pub(crate) name: &'static str,
    pub(crate) permits: Arc<Semaphore>,
    pub(crate) waiting: Arc<Semaphore>,
    pub(crate) max_wait: Duration,
    pub(crate) time_limit: Duration,
    pub(crate) shed: Arc<AtomicU64>,
    pub(crate) fairness: Option<Arc<Fairness>>,
    pub(crate) reservation: Option<Arc<Reservation>>,
}

impl Class {
    /// Creates a class that runs at most `in_flight` requests and lets as many more wait for
    /// `max_wait`. Further requests get `RESOURCE_EXHAUSTED`. A request that exceeds `time_limit`
    /// gets `DEADLINE_EXCEEDED`.
    ///
    /// The handler of such a request is dropped at an `await`, so changes of state belong in a
    /// separate task.
    #[must_use]
    pub fn new(
        name: &'static str,
        in_flight: usize,
        max_wait: Duration,
        time_limit: Duration,
    ) -> Self {
        Self {
            name,
            permits: Arc::new(Semaphore::new(in_flight)),
            waiting: Arc::new(Semaphore::new(in_flight)),
            max_wait,
            time_limit,
            shed: Arc::default(),
            fairness: None,
            reservation: None,
        }
    }

    /// Makes a new class fair. While it is congested, only callers that have less than an even part
    /// of it may wait. The others are refused at once.
    #[must_use]
    pub fn fair(self) -> Self {
        Self { fairness: Some(Arc::new(Fairness::new(self.permits.available_permits()))), ..self }
    }

    /// Returns the class for uses of keys. They are bound by the processor, so `in_flight` should
    /// be a small multiple of the cores.
    #[must_use]
    pub fn requests(in_flight: usize) -> Self {
        Self::new("requests", in_flight, timing::QUEUE_WAIT, timing::REQUEST_TIMEOUT)
    }

    /// Returns the class for ceremony steps and orders, which are few, large and flushed to disk.
    #[must_use]
    pub fn ceremony() -> Self {
        Self::new("ceremony", 16, timing::CEREMONY_QUEUE_WAIT, timing::CEREMONY_STEP_TIMEOUT)
    }

    /// Returns the class for status, health and records, which are cheap and needed under overload.
    #[must_use]
    pub fn status() -> Self {
        Self::new("status", 64, timing::QUEUE_WAIT, timing::STATUS_TIMEOUT)
    }
}

/// The process may open too few files for its limits.
#[derive(Debug, thiserror::Error)]
#[error(
    "the system lets this process open at most {soft} files, and {needed} are needed: raise the \
     hard limit (LimitNOFILE= in the systemd unit, --ulimit nofile= of a container, ulimit -Hn), \
     or lower max_connections"
)]
pub struct DescriptorError {
    soft: u64,
    needed: u64,
}

/// Raises the soft limit of open files to the hard limit, and checks that it covers all connections
/// of `ports` plus `others` for store, logs and outgoing connections.
///
/// # Errors
/// [`DescriptorError`] with the number needed.
pub fn check_descriptors(ports: &[&Limits], others: u64) -> Result<(), DescriptorError> {
    let connections: u64 = ports.iter().map(|l| l.max_connections as u64).sum();
    let needed = connections.saturating_add(others);
    let soft = quorate_host::raise_open_files();
    match soft {
        Some(soft) if soft < needed => Err(DescriptorError { soft, needed }),
        // `None` means that there is no limit.
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_few_descriptors_are_found_at_start() {
        assert!(check_descriptors(&[], 8).is_ok());
        let greedy = Limits { max_connections: usize::MAX / 2, ..Limits::default() };
        // An unlimited process has no such bound to find.
        if rustix::process::getrlimit(rustix::process::Resource::Nofile).current.is_some() {
            let text = check_descriptors(&[&greedy], 0).unwrap_err().to_string();
            assert!(text.contains("LimitNOFILE"), "{text}");
        }
    }
}
