//! The marker of the orders that follow a roster (`docs/protocol/renewal.md`). Not a stable interface.

use crate::orders::order::Order;

/// The first bytes of their nonce. Roster and predecessor make each order unique.
const MARKER: &[u8] = b"QSQL\x01";

/// Returns the nonce of such an order, which every signer must derive alike.
#[must_use]
pub fn nonce() -> [u8; 32] {
    let mut nonce = [0; 32];
    nonce[..MARKER.len()].copy_from_slice(MARKER);
    nonce
}

/// Returns whether an order is part of a roster's sequel.
#[must_use]
pub fn is_part(order: &Order) -> bool {
    order.nonce.starts_with(MARKER)
}
