//! The orders that follow a roster: their marker, and the terms that they keep
//! (`docs/protocol/renewal.md`). Not a stable interface.

use crate::{
    cluster::roster::Roster,
    committees::{coalition::Ownership, committee::Committee},
    epochs::certificate::EpochPublic,
    orders::{
        order::{Action, Order, OrderError},
        terms::Terms,
    },
};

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

/// Returns the newest of the `applied` orders that has given a version other terms since this epoch.
/// Without one, the epoch's own terms hold. The moves of a sequel only repeat terms, and do not count.
pub fn unfinished(epoch: &EpochPublic, applied: impl IntoIterator<Item = Order>) -> Option<Order> {
    let later = applied.into_iter().filter(|order| !is_part(order)).filter_map(|order| {
        let Action::Reshare(to) = &order.action else { return None };
        let is_own = to.name == epoch.key && to.version == epoch.version && epoch.is_moved_by(to);
        (is_own && to.first_number > epoch.epoch.number).then_some((to.first_number, order))
    });
    later.max_by_key(|(number, _)| *number).map(|(_, order)| order)
}

/// Returns the `q` with which a committee allows as many absences as these terms, or as it can.
#[must_use]
pub fn receipts(terms: &Terms<'_>, next: &Committee) -> u16 {
    let absent = terms.committee.size().saturating_sub(terms.q.into());
    u16::try_from(next.size().saturating_sub(absent)).unwrap_or(u16::MAX).max(next.least_q())
}

/// Checks providers and jurisdictions as for a new key, however their names are spelled.
///
/// # Errors
/// [`OrderError::Rule`] for a risk that the terms do not accept.
pub fn check_placement(terms: &Terms<'_>, roster: &Roster) -> Result<(), OrderError> {
    terms.check_owners(&Ownership::from_roster(roster, terms.committee))
}
