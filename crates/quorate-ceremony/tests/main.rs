//! Single ceremonies with real steps, as one program.

#![allow(clippy::unwrap_used)] // clippy.toml spares test functions, not their fixtures

mod disk;
mod genesis;
mod owner;
mod reshare;
mod rig;
