//! Turns OIDC tokens into statements of membership in a group.
//!
//! A workload connects with a key of its own, and sends the token that its platform gave it. If a
//! provider in the [`Rules`] has signed the token and a rule admits its claims, the [`Issuer`] signs
//! that this key belongs to the rule's group. It stores nothing and contacts no node.
//!
//! The gateway's logins check tokens with the same [`Verifier`].
//!
//! Not a stable interface: run `quorate issuer serve`.
#![doc(hidden)]

mod claims;
mod jwk;
mod keys;
mod rules;
mod service;
#[cfg(test)]
mod tests;
mod token;
mod verifier;

pub use claims::{Condition, UNVERIFIED_EMAIL, is_disowned, require_owner, texts};
pub use keys::{KeyCache, Web};
pub use quorate_rpc::web::WebTarget;
pub use rules::{Rules, RulesError};
pub use service::Issuer;
pub use token::Refusal;
pub use verifier::Verifier;
