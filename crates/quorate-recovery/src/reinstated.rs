//! Keeps a confirmation from turning what a mandate's holder has disabled into the operators' decision.
//!
//! A holder cannot enable what operators have disabled, and operators sign the order that reinstates a
//! key's state. So that order names, in its lineage, the last version that is their own concern.

use crate::plan::is_hold_revision;
use quorate_types::{Action, Disabled, KeyVersion, Order, authority::Lineage, order::MAX_VERSIONS};

/// Takes the place of the lineage's random bytes, together with the version.
const MARKER: [u8; 4] = *b"QHLD";
/// The position of those bytes in a nonce.
const AT: usize = 6;

/// Marks an order, so that a holder may enable the versions after `bound`.
pub fn mark(order: &mut Order, bound: u16) {
    order.nonce[AT..][..6].copy_from_slice(&[&MARKER[..], &bound.to_be_bytes()].concat());
}

/// Returns the bound of a marked order. A mark counts only directly after a hold.
#[must_use]
pub fn bound(order: &Order) -> Option<u16> {
    let Action::SetKeyState(state) = &order.action else { return None };
    let bound = order.nonce[AT..].strip_prefix(&MARKER)?.first_chunk()?;
    (Lineage::from_order(order).is_some() && is_hold_revision(state.revision.saturating_sub(1)))
        .then(|| u16::from_be_bytes(*bound))
}

/// Returns the part of an operators' order that a holder must not undo.
#[must_use]
pub fn binding(order: &Order) -> Action {
    let mut action = order.action.clone();
    if let (Action::SetKeyState(state), Some(bound)) = (&mut action, bound(order)) {
        let versions = (1..=MAX_VERSIONS.min(bound.into())).filter_map(KeyVersion::new);
        let versions = versions.filter(|version| state.disabled.includes(*version)).collect();
        state.disabled = Disabled::Versions(versions);
    }
    action
}
