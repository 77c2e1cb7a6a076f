//! The ways to the cluster: the transport, its gRPC calls, and the choice among parties.

pub(crate) mod api;
pub(crate) mod failover;
pub(crate) mod lookout;
pub(crate) mod routes;
#[doc(hidden)] // tests replace the network through it
pub mod transport;
