//! Who belongs to the cluster: rosters, their chain, and answers that are checked against them.

pub mod attested;
#[doc(hidden)]
pub mod invitation;
pub mod operator_card;
pub mod roster;
pub mod roster_chain;
pub mod roster_fork;
