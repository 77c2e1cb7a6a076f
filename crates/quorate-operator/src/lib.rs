#![doc = include_str!("../README.md")]
//!
//! Log events go to `tracing`, with targets below `quorate_client`.
//!
//! # Modules
//!
//! Open an [`Operator`]. A change then passes through the first three modules.
//!
//! | task | module |
//! | --- | --- |
//! | see what the cluster holds, and how it runs | [`read`] |
//! | draft a change of keys, access, shares, rules or the roster | [`draft`] |
//! | review, sign, propose, veto and deliver it | [`submit`] |
//! | back up keys to offline custodians | [`backup`] |
//! | bring keys back from old disks or custodians | [`recovery`] |
//! | bring a key in, or take one out | [`import`], [`export`] |
//! | verify the nodes' logs | [`witnesses`] |

pub mod backup;
pub mod draft;
pub mod export;
pub mod import;
/// Not a stable interface.
#[doc(hidden)]
pub mod internal;
mod operator;
pub mod read;
pub mod recovery;
#[doc(hidden)]
pub mod renewal;
pub mod ssh_agent;
pub mod submit;
mod timing;
pub mod witnesses;

pub use operator::Operator;
pub use quorate_sdk::internal::{Beside, Via};
