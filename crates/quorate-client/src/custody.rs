//! Evidence of who holds a key: canaries, custody statements, proofs of shares and identities.

pub use quorate_operator::read::{
    Identities, Lack, Loss, NodeIdentity, NodeTally, OpenRenewal, ShareAudit, Shortfall,
};
pub use quorate_sdk::custody::*;
