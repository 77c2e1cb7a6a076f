//! The rules about orders: which ones a party believes, which value they give a subject, and how many
//! nodes prove that one took effect (`docs/protocol/orders.md`).
//!
//! Operators give authority, and nodes give proof. Everything here is pure, so that nodes,
//! coordinators, clients and the model checker run the same rules.
//!
//! Not a stable interface: it serves the other crates of Quorate.

pub mod belief;
pub mod lineage;
pub mod meet;
pub mod policy;
pub mod proof;
pub mod query;
pub mod seal;
pub mod value;
#[doc(hidden)]
pub mod verdict;

pub use lineage::{Effect, Lineage};
pub use query::{About, Acknowledgement, Holds, Query};
pub use seal::Seal;
pub use value::{Link, Value};
