//! The comparisons by which nodes decide what waits, and by which commands predict it.

use quorate_types::{Committee, SetKeyState, mandate::Mandate};

/// Returns whether a change of a key's state has to wait.
///
/// Enabling gives nobody a grant, and a deletion has a wait of its own, so neither counts.
#[must_use]
pub fn loosens(before: &SetKeyState, after: &SetKeyState) -> bool {
    let (old, new) = (before.demands(), after.demands());
    // An alias that is free can lead clients to another key.
    before.aliases != after.aliases
        || new.cosignatures < old.cosignatures
        || (old.canaries && !new.canaries)
        || (old.no_presignatures && !new.no_presignatures)
        || (old.no_first_engine && !new.no_first_engine)
}

/// Returns whether a change of committee has to wait.
///
/// Identities do not count: the roster that replaced a node has waited, and its repair must not.
#[must_use]
pub fn is_weaker(before: &Committee, after: &Committee) -> bool {
    after.threshold().get() < before.threshold().get()
        || after.indices().any(|index| before.member(index).is_none())
        || (before.seating().is_some() && after.seating().is_none())
}

/// Narrows a mandate's terms to what its successor allows too. Holder and committees stay.
pub fn narrow_mandate(mandate: &mut Mandate, next: &Mandate) {
    mandate.suites.retain(|suite| next.suites.contains(suite));
    mandate.quota = mandate.quota.min(next.quota);
    mandate.grant_within.take_if(|group| next.grant_within.as_ref() != Some(&*group));
    mandate.quick_deletion &= next.quick_deletion;
}
