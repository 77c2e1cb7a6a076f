//! Tests of the public types: their pinned bytes, their rules, and attacks on them.

#![allow(clippy::unwrap_used)] // clippy.toml spares test functions, not their fixtures

mod access;
mod authority;
mod bundle;
mod certificate;
mod checks;
mod claims;
mod coalition;
mod custody;
mod decoders;
mod fixtures;
mod fork;
mod hardware;
mod invitation;
mod key_state;
mod keyfile;
mod order;
mod owner;
mod request;
mod roster;
mod roster_fork;
mod rotate;
mod signed;
mod snapshots;
mod verdict;
