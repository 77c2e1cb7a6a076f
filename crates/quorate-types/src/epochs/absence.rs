//! Births with members away (`docs/protocol/ceremonies.md`). Not a stable interface.
//!
//! An order that allows absences lets `q` members create its version. It also authorises the
//! *completion*: one refresh of the first epoch, which gives the others their shares. Its action has
//! no field for that, so the order states it at the end of its nonce.

use crate::{
    epochs::certificate::{Certificate, VerifiedEpoch},
    ids::NodeIndex,
    orders::{order::Order, terms::Terms},
};

/// The kind and the version with which a nonce ends if its order allows absences.
const MARKER: &[u8] = b"QABS\x00\x01";

/// Makes an order allow absences, if it creates versions and its terms leave room for one.
pub fn allow(order: &mut Order) {
    if has_room(order) {
        let at = order.nonce.len() - MARKER.len();
        order.nonce[at..].copy_from_slice(MARKER);
    }
}

/// Returns whether an order lets `q` members create its versions, and authorises their completion.
#[must_use]
pub fn is_allowed(order: &Order) -> bool {
    order.nonce.ends_with(MARKER) && has_room(order)
}

/// Returns the number of members that must take part in a birth under these terms of an order.
#[must_use]
pub fn least_members(order: &Order, terms: &Terms<'_>) -> usize {
    if is_allowed(order) { terms.q.into() } else { terms.committee.size() }
}

/// Returns the members for whom an epoch's order authorises a completion. There are none unless the
/// epoch is the first of its version.
#[must_use]
pub fn awaited(epoch: &VerifiedEpoch) -> Vec<NodeIndex> {
    if epoch.public().parent.is_some() || !is_allowed(epoch.order().order()) {
        return Vec::new();
    }
    without_receipt(&epoch.record().certificate).collect()
}

/// Returns the members of which a certificate has no receipt.
pub fn without_receipt(certificate: &Certificate) -> impl Iterator<Item = NodeIndex> + '_ {
    let members = certificate.public.committee.indices();
    members.filter(|member| certificate.receipts.iter().all(|receipt| receipt.node != *member))
}

fn has_room(order: &Order) -> bool {
    // Each member contributes to the public values of a hybrid key, and needs the others' boxes.
    Terms::stated(&order.action).is_some_and(|terms| {
        terms.is_birth()
            && !terms.scheme().is_hybrid()
            && usize::from(terms.q) < terms.committee.size()
    })
}
