//! What orders have set about the life of a key: its state, a due deletion, and open exports.
//!
//! All of it is in the store, so this folder keeps no state in memory.

pub(crate) mod due;
pub(crate) mod exports;
pub(crate) mod states;
pub(crate) mod target;
pub(crate) mod versions;
