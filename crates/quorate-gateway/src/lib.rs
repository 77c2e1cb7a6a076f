//! Gateways: other systems' protocols, served by a quorum.
//!
//! A gateway runs beside an application, holds a client identity and uses the SDK. Each protocol is
//! a *door*: a module with its `Settings` and a function `serve`, listed in `doors.rs`. The module
//! `base` has what doors share: listeners, the view of the cluster, failures and metrics.
//!
//! The manual is `docs/gateways/`.

// The SDK's futures are deeply nested.
#![recursion_limit = "256"]

mod api;
mod aws;
mod aws_kms;
mod azure_ekm;
mod base;
mod cli;
mod config;
mod dke;
mod doors;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzz;
mod kmip;
mod kms2;
mod microsoft;
#[cfg(test)]
mod mutation;
mod plugin;
mod process;
mod ssh_agent;
mod store_commands;
mod timing;
mod transit;
mod workspace;
mod xks;

pub use cli::main;
pub use plugin::sigstore::main as sigstore_main;
