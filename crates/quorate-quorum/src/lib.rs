//! Asks a set of nodes and collects their answers, for the coordinator and the SDK.
//!
//! Any `t` of `n` answers suffice in a threshold system, so a slow node can be replaced.
//!
//! * [`Pool::ask`] asks the `t` fastest nodes, and another one for each that fails or is slow
//!   (*hedging*).
//! * [`Pool::ask_all`] asks all nodes and waits for them. The module `reads` states which questions
//!   need fewer, and stop waiting for a node that is silent.
//! * [`Pool::carry_inquiry`] carries a node's inquiry to its peers.
//! * [`Pool::carry_rounds`] carries the letters between the signers of an ECDSA request.
//! * [`share_audit`] has all nodes prove that they hold their shares.
//! * [`OutsideWitness`] asks a witness outside the cluster to cosign a log.
//! * [`Failover`] finds one of several equivalent servers that answers.

#[doc(hidden)]
pub mod absence;
/// Not a stable interface: it serves the other crates of Quorate.
#[doc(hidden)]
pub mod authority;
/// Not a stable interface: it serves the other crates of Quorate.
#[doc(hidden)]
pub mod board;
mod budget;
pub mod carrier;
/// Not a stable interface.
#[doc(hidden)]
pub mod cooling;
mod custody;
mod failover;
mod health;
#[doc(hidden)]
pub mod holders;
mod inquiry;
/// Not a stable interface.
#[doc(hidden)]
pub mod news;
mod outside;
mod pool;
#[doc(hidden)]
pub mod reads;
#[doc(hidden)]
pub mod recovery;
/// Not a stable interface.
#[doc(hidden)]
pub mod renewal;
/// Not a stable interface.
#[doc(hidden)]
pub mod repeat;
pub mod share_audit;
mod timing;

pub use budget::Budget;
pub use custody::merge_canaries;
pub use failover::Failover;
pub use health::Health;
pub use outside::{OutsideError, OutsideWitness};
pub use pool::{Outcome, Peer, Pool, PoolError};
