//! The tests of the public interface, as one program.

#![allow(clippy::unwrap_used)] // clippy.toml spares test functions, not their fixtures

mod committee;
mod complaint;
mod dealing;
mod dleq;
mod hybrid_vectors;
mod model;
mod rsa;
mod sharing;
mod sign_vectors;
mod subsets;
mod vartime;
mod vectors;
mod wycheproof;
