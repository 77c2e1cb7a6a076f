//! A Quorate node. It holds one share of each key, and uses it only for requests that it has
//! checked and logged.
//!
//! Each subject has a folder, whose root file says what it owns; `core` assembles them.
//!
//! A request passes from `api` (the caller) to `requests`, which has `access` check its signature
//! and grant, makes its audit entry durable, lets the [`Evaluator`] in `keys` use the share, and
//! seals the answer to the client.
//!
//! A ceremony step passes from `api` to `ceremonies`, which loads the state from `records`, calls
//! `quorate-ceremony`, commits, logs and answers.
//!
//! After a start the node does neither until peers have confirmed that its store is current
//! (`quarantine`).
//!
//! * a home: [`init()`], [`enrol()`], [`Config`]
//! * a running node: [`Node::start`], [`NodeHandle`]

mod access;
mod api;
mod approvals;
mod archive;
mod authority;
mod ceremonies;
pub mod clock;
mod cooling;
mod core;
mod cosigning;
mod custody;
mod deletion;
mod entropy;
#[doc(hidden)]
pub mod erasure;
mod journal;
mod keys;
mod lifecycle;
mod local;
mod log;
pub mod node;
mod orders;
mod owner;
mod papers;
mod postings;
mod quarantine;
mod records;
#[doc(hidden)]
pub mod recovery;
mod repairs;
mod requests;
mod seatings;
mod setup;
#[cfg(test)]
mod tests;
mod timing;
mod views;

use quorate_host::sync;

pub use keys::evaluator::{Evaluator, Honest, Items};
pub use node::{Node, NodeHandle, StartError};
pub use setup::config::{Config, ConfigError, KekSource, LogFormat};
pub use setup::enrol::{EnrolError, enrol};
pub use setup::home::HomeError;
pub use setup::init::{InitError, InitOptions, init};
pub use setup::kek::{KekError, open_identity};
#[doc(hidden)]
pub use setup::kek_command;
#[doc(hidden)]
pub use setup::own_freezes;
#[doc(hidden)]
pub use setup::release;
#[doc(hidden)]
pub use setup::succession;
pub use setup::{config, enrol, founding, harden, home, init, kek, probe};
