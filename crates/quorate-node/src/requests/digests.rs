//! The entries that say which items a granted request uses.

use quorate_rpc::{Fault, FaultKind};
use quorate_types::{
    Event, Operation,
    digests::{DigestList, ItemDigest},
};

/// Returns the events that precede the entry of a granted request with these checked items.
pub(super) fn events(operation: Operation, items: &[Vec<u8>]) -> Result<Vec<Event>, Fault> {
    if !ItemDigest::covers(operation) {
        return Ok(Vec::new());
    }
    let digests: Option<Vec<_>> =
        items.iter().map(|item| ItemDigest::from_item(operation, item)).collect();
    // The decision has parsed every item. If one still has no digest, the share stays untouched.
    let digests =
        digests.ok_or_else(|| Fault::new(FaultKind::Internal, "an item has no digest"))?;
    Ok(DigestList::events(&digests))
}
