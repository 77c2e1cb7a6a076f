//! What a client keeps on its machine: its home, pins, journal and memberships.

pub(crate) mod detour;
pub mod file;
pub mod founding;
pub mod home;
pub(crate) mod journal;
pub mod owner_rule;
pub(crate) mod pins;
pub(crate) mod state_folder;
pub(crate) mod statements;
pub mod withdrawals;
