//! Formats rosters, orders and keys as text and JSON. Nothing here contacts the cluster.

pub mod access;
pub(crate) mod approvals;
pub(crate) mod backups;
pub(crate) mod canaries;
pub(crate) mod changes;
pub(crate) mod cooling;
mod freezes;
pub(crate) mod history;
pub(crate) mod inbox;
pub(crate) mod key_state;
mod mandates;
mod moves;
pub(crate) mod ordered;
mod orders;
mod parties;
pub(crate) mod past;
pub(crate) mod postings;
pub(crate) mod reconciliation;
pub(crate) mod roster;
pub(crate) mod roster_history;
mod times;
pub mod uses;

pub use moves::{Before, Moves, member};
pub(crate) use orders::{action_name, ends_signing};
pub use orders::{order, order_after};
pub(crate) use parties::ownership_in_brief;
pub use parties::{former, node, nodes, ownership};
pub use roster::differences;
pub use times::{span, time, until};

/// Formats the 32 bytes that an order or a certificate has for a public key.
pub(crate) fn stated_key(suite: quorate_types::Suite, public_key: &[u8; 32]) -> String {
    let note = if suite.curve().is_some() { "digest " } else { "" };
    format!("{note}{}", hex::encode(public_key))
}

/// Formats the public key of an epoch in hexadecimal; for ECDSA, the compressed point.
pub(crate) fn public_key(public: &quorate_types::EpochPublic) -> String {
    let point = public.ecdsa_public_key();
    point.map_or_else(
        || hex::encode(public.public_key()),
        |point| hex::encode(point.to_compressed()),
    )
}

/// The name of a key version in a list.
pub(crate) fn version_title(key: &str, version: u32) -> String {
    match version {
        1 => key.to_owned(),
        version => format!("{key} version {version}"),
    }
}
