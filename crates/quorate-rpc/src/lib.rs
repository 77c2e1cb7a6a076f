//! Quorate's network: generated code, TLS identity, limits, status codes.
//!
//! A peer is identified by its Ed25519 key. Both ends of a connection present a certificate for
//! that key and prove possession of it (TLS 1.3, hybrid post-quantum key exchange). Names,
//! addresses, authorities and validity periods are ignored. Each service authorises its calls by
//! the [`Peer`].
//!
//! An [open port](ServerBuilder::open) also accepts clients of other gRPC libraries. They verify a
//! P-256 certificate by its root, and prove their own key with each call that needs it.
//!
//! * dial a roster entry: [`Dialer`], [`Deadline`]
//! * serve: [`Server`], [`Limits`], [`Class`], [`bounded!`]
//! * many calls on one stream: [`Pipeline`], [`PipelineHandler`]
//! * errors on the wire: [`Fault`], the only mapping to and from gRPC status
//! * health checks and reflection: [`describe`]
//! * GET and POST to a server outside the cluster: [`web`]

mod accept;
mod admission;
/// Not a stable interface.
#[doc(hidden)]
pub mod bundle;
mod caller;
mod channel;
mod codec;
mod connection;
mod deadline;
// Not a stable interface.
#[doc(hidden)]
pub mod delivery;
pub mod describe;
/// Not a stable interface.
#[doc(hidden)]
pub mod dispatch;
/// Not a stable interface.
#[doc(hidden)]
pub mod distance;
mod fairness;
mod fields;
mod gate;
/// Not a stable interface.
#[doc(hidden)]
pub mod haste;
mod limits;
mod listen;
/// Not a stable interface.
#[doc(hidden)]
pub mod metrics_port;
mod names;
mod pipeline;
mod pulse;
/// Not a stable interface.
#[doc(hidden)]
pub mod reach;
#[doc(hidden)]
pub mod reason;
mod release;
mod reservation;
/// Not a stable interface.
#[doc(hidden)]
pub mod room;
mod server;
mod statements;
mod status;
mod stranger;
mod suites;
mod timing;
mod tls;
mod tls_root;
mod until_stop;
mod verify;
mod version;
pub mod web;

pub use admission::Stats;
pub use caller::{Unserved, present_pass};
pub use channel::{DialError, DialOptions, Dialer, EndpointError};
pub use connection::Peer;
pub use deadline::Deadline;
pub use fields::{FieldError, array, array32, array64, index, version};
#[doc(hidden)]
pub use haste::ask_for_quorum;
pub use limits::{
    ANONYMOUS_STREAMS, Class, DescriptorError, Limits, MAX_CEREMONY_BYTES, MAX_REQUEST_BYTES,
    MAX_STREAMS, check_descriptors,
};
pub use listen::{ListenAddressError, everywhere, listen, listen_address};
#[doc(hidden)]
pub use names::keep_addresses_in;
pub use pipeline::{Pipeline, PipelineHandler};
#[doc(hidden)]
pub use pulse::Pulse;
#[doc(hidden)]
pub use release::CallerRelease;
pub use server::{OpenPort, ServeError, Server, ServerBuilder, ServerHandle};
pub use statements::{state_memberships, stated_memberships};
pub use status::{Fault, FaultKind, Retry};
#[doc(hidden)]
pub use suites::KnownSuites;
pub use timing::{HOP_MARGIN, LEAST_USEFUL};
pub use tls::{TlsError, TlsIdentity};
pub use tls_root::TlsRoot;
pub use verify::Allow;
pub use version::danger_speak;

pub use tonic::transport::Channel;

/// Generated from `proto/quorate/v1`: envelopes whose `bytes` fields hold canonical bytes.
#[allow(
    missing_docs,
    unreachable_pub,
    rust_2018_idioms,
    clippy::all,
    clippy::pedantic,
    clippy::unwrap_used
)]
pub mod v1 {
    tonic::include_proto!("quorate.v1");

    /// The descriptors of these services, for reflection.
    pub const FILE_DESCRIPTOR_SET: &[u8] =
        include_bytes!(concat!(env!("OUT_DIR"), "/quorate.v1.bin"));
}

/// Sets the message limit of a generated client or server in both directions:
/// `bounded!(KeysServer::new(keys), MAX_REQUEST_BYTES)`. tonic's own default is 4 MiB in
/// and no limit out. Larger messages are refused with `OUT_OF_RANGE` before they are read.
/// Compression stays off: it allows bombs, and leaks secrets that lie beside an attacker's text.
#[macro_export]
macro_rules! bounded {
    ($service:expr, $bytes:expr) => {
        $service.max_decoding_message_size($bytes).max_encoding_message_size($bytes)
    };
}

/// A future behind a pointer. The body of an `async fn` is compiled again in every crate that
/// awaits it; a function that returns this is compiled once.
pub type BoxFuture<'a, T> = std::pin::Pin<Box<dyn Future<Output = T> + Send + 'a>>;
