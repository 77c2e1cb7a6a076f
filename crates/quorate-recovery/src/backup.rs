//! Backups: who the custodians are, which keys are dealt to them, and what they have stated.

mod custodian;
mod generation;
mod note;
mod order;
mod papers;

pub use custodian::{Custodian, CustodianCard, Seed};
pub use generation::{Generation, MAX_CUSTODIANS};
pub(crate) use note::MAX_NAMED;
pub use note::{Finding, Note, SignedNote};
pub use order::{BackupOrder, Coverage, Pattern};
pub use papers::{GenerationAccount, Paper, Papers};
