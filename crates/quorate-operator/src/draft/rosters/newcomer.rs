//! New operators, and the check that a mistyped key cannot lock the cluster.

use super::RosterChangeError;
use quorate_crypto::{PublicKey, hash::Label};
use quorate_types::{Cluster, OperatorCard, OperatorEntry, PartyName, Roster};

/// An operator who joins the roster.
#[derive(Clone, Debug)]
pub struct NewOperator {
    entry: OperatorEntry,
    /// Whether a signed card proves that somebody holds the private key.
    proven: bool,
}

impl NewOperator {
    /// An operator whose card proves that somebody holds the private key.
    #[must_use]
    pub fn from_card(card: OperatorCard) -> Self {
        Self { entry: card.entry, proven: true }
    }

    /// An operator without a card, who is accepted only if the others can sign alone.
    #[must_use]
    pub fn unproven(name: PartyName, key: PublicKey) -> Self {
        Self { entry: OperatorEntry { name, key }, proven: false }
    }

    /// The operator's name and key.
    #[must_use]
    pub fn entry(&self) -> &OperatorEntry {
        &self.entry
    }
}

/// Refuses a roster whose quorum depends on unproven keys. If nobody held them, the cluster could
/// never be changed again.
pub(super) fn refuse_unproven(
    cluster: &Cluster,
    next: &Roster,
    newcomers: &[NewOperator],
) -> Result<(), RosterChangeError> {
    let names: Vec<PartyName> =
        newcomers.iter().filter(|n| !n.proven).map(|n| n.entry.plain_name()).collect();
    if names.is_empty() {
        return Ok(());
    }
    let can_sign = next.operators.iter().filter(|o| has_key(cluster, next, newcomers, o)).count();
    // Unproven keys are harmless while the proven ones alone can sign a correction.
    if can_sign >= usize::from(next.quorum) {
        return Ok(());
    }
    Err(RosterChangeError::UnprovenKeys { quorum: next.quorum, can_sign, names })
}

/// Returns whether somebody is known to hold the key: it came with a card, founded the cluster, or
/// has signed a roster.
fn has_key(
    cluster: &Cluster,
    next: &Roster,
    newcomers: &[NewOperator],
    operator: &OperatorEntry,
) -> bool {
    if let Some(new) = newcomers.iter().find(|n| n.entry.key == operator.key) {
        return new.proven;
    }
    let is_founder = cluster.at(1).is_some_and(|(first, _)| first.keeps(operator));
    // One valid signature on any roster of the chain is proof enough.
    is_founder
        || cluster.chain().iter().any(|roster| {
            next.operator_signers(&roster.0, Label::SIG_ROSTER, cluster.fingerprint())
                .contains(&operator.key)
        })
}
