//! The committees of hybrid versions (`docs/protocol/hybrid.md`).

use super::AdminError;
use quorate_types::{Committee, CreateKey, layer::MAX_LAYERED_COMMITTEE};

/// Makes a new version hybrid, or says why it cannot be.
pub(super) fn make_hybrid(create: CreateKey) -> Result<CreateKey, AdminError> {
    let CreateKey { name, purpose, .. } = &create;
    if !purpose.can_be_hybrid() {
        return Err(AdminError::Invalid(format!(
            "only a key that wraps or decrypts can be hybrid, and the purpose of {name} is {purpose}"
        )));
    }
    if create.rights.exportable {
        return Err(AdminError::Invalid(format!(
            "a hybrid key cannot be exported, and every version of {name} has that right; make a \
             key without it, and re-encrypt any data under that key"
        )));
    }
    Ok(CreateKey { committee: hybrid_committee(create.committee)?, ..create })
}

/// Gives a committee the seating of a new hybrid version.
///
/// # Errors
/// [`AdminError::HybridSize`].
pub fn hybrid_committee(committee: Committee) -> Result<Committee, AdminError> {
    let (t, n) = (committee.threshold().get(), committee.size());
    committee.into_hybrid().map_err(|_| AdminError::HybridSize { t, n })
}

/// Names the way out for a committee of `n` that cannot be hybrid.
pub(super) fn size_advice(n: usize) -> &'static str {
    if n > MAX_LAYERED_COMMITTEE {
        "choose fewer nodes"
    } else {
        "add a node, or lower the threshold"
    }
}
