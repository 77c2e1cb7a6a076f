//! What an order about a value states in its nonce: the orders that it replaces, and its effect.
//!
//! Released programs treat the nonce as random bytes, so they still verify, store and pass on such
//! an order. Its predecessor is the value that its signers saw, or zeros if there was none.

use crate::{
    ids::Hash,
    orders::order::{LINEAGE_MARKER, Order},
};

/// The most orders that one order replaces beside its predecessor.
pub const MAX_MERGED: usize = 2;

/// The beginning of an order's hash. It names only orders that operators have signed too, so 80 bits
/// leave nobody else a way to aim at it.
pub type Prefix = [u8; 10];

/// What an order changes against the value before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Effect {
    /// It allows something new. That part expires with the order.
    pub gives: bool,
    /// It takes something away. That part never expires.
    pub withdraws: bool,
    /// It cancels the deletion of a key or a version, or postpones it.
    pub cancels: bool,
}

/// The content of a marked nonce.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    /// The effect, which each signer compares with the current value.
    pub effect: Effect,
    /// The other sides of a fork that the order ends. Only the first [`MAX_MERGED`] are encoded.
    pub merges: Vec<Prefix>,
}

impl Lineage {
    /// Reads the lineage of an order; `None` for an unmarked one, which follows all lower revisions.
    #[must_use]
    pub fn from_order(order: &Order) -> Option<Self> {
        // marker (5) ‖ effect (1) ‖ random (6) ‖ two prefixes (10 each), zeros if unused
        let rest = order.nonce.strip_prefix(&LINEAGE_MARKER)?;
        let has = |bit: u8| rest[0] & bit != 0;
        let (prefixes, _) = rest[7..].as_chunks();
        Some(Self {
            effect: Effect { gives: has(1), withdraws: has(2), cancels: has(4) },
            merges: prefixes.iter().copied().filter(|prefix| *prefix != [0; 10]).collect(),
        })
    }

    /// Returns the nonce that states this lineage.
    #[must_use]
    pub fn to_nonce(&self, random: [u8; 6]) -> [u8; 32] {
        let Effect { gives, withdraws, cancels } = self.effect;
        let mut nonce = [0; 32];
        nonce[..5].copy_from_slice(&LINEAGE_MARKER);
        nonce[5] = u8::from(gives) | u8::from(withdraws) << 1 | u8::from(cancels) << 2;
        nonce[6..12].copy_from_slice(&random);
        for (place, prefix) in nonce[12..].as_chunks_mut().0.iter_mut().zip(&self.merges) {
            *place = *prefix;
        }
        nonce
    }
}

/// Returns whether an order states a lineage.
#[must_use]
pub fn is_marked(order: &Order) -> bool {
    order.is_marked()
}

/// Returns the prefix by which a lineage names an order.
#[must_use]
pub fn prefix(order: &Hash) -> Prefix {
    std::array::from_fn(|at| order.0[at])
}
