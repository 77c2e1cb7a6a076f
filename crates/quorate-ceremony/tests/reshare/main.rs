//! Reshares for a refresh, other members, another threshold or a repair, and attacks on them.

#![allow(clippy::unwrap_used)] // clippy.toml spares test functions, not their fixtures

#[path = "../genesis/disk.rs"]
#[allow(dead_code)]
mod disk;
#[path = "../genesis/owner.rs"]
#[allow(dead_code)]
mod owner;
#[path = "../genesis/rig.rs"]
#[allow(dead_code)]
mod rig;

mod adversary;
mod attacks;
mod happy;
mod hybrid;
mod key;
mod quantum;
mod restart;
mod rotation;
mod rsa;
mod schedule;
mod secrecy;
