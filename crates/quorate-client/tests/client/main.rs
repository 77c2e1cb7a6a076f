//! The SDK against a cluster within the process: real keys, real proofs, real seals; nodes
//! and coordinators that lie, on request.

#![allow(clippy::unwrap_used)] // clippy.toml spares test functions, not their fixtures

mod async_stream;
mod bad_ciphertext;
mod batch;
mod blame;
mod cluster;
mod concurrent;
mod conditions;
mod coordinator;
mod derive;
mod errors;
mod export;
mod home;
mod keys;
mod load;
mod network;
mod node;
mod operation;
mod patience;
mod quorum;
mod recovered;
mod released;
mod sign;
mod silence;
mod spawn;
mod states;
mod stream;
mod wrap;
