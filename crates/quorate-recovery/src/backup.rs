//! Backups: who the custodians are, which keys are dealt to them, and what they have stated.

mod custodian;
mod generation;
pub mod names;
mod note;
mod order;
mod papers;
mod pause;

pub use custodian::{Custodian, CustodianCard, Seed};
pub use generation::{Generation, MAX_CUSTODIANS};
pub(crate) use note::MAX_NAMED;
pub use note::{Finding, Note, SignedNote};
pub use order::{BackupOrder, Coverage, Pattern};
pub use papers::{GenerationAccount, Paper, Papers};
pub use pause::Pause;
