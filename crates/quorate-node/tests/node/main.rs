//! Whole nodes with real homes, TLS and sled, and a key that they create together.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod cluster;
mod process;
mod recovery;
mod serving;
