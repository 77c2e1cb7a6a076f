//! Tells the signers of a roster which mandates it pauses.

use crate::timing::NAME_LOOKUP_TIMEOUT;
use quorate_client::{Operator, board::MandateStage};
use quorate_crypto::hash::Label;
use quorate_types::Roster;
use tokio::time::timeout;

/// Warns of each mandate in force whose signatures are too few under `next`. A roster may be signed
/// offline, so a failed look-up gives no warning.
pub(super) async fn warnings(operator: &Operator, next: &Roster) -> Vec<String> {
    let cluster = operator.cluster();
    if (&next.operators, next.quorum) == (&cluster.roster().operators, cluster.roster().quorum) {
        return Vec::new();
    }
    let lookup = timeout(NAME_LOOKUP_TIMEOUT, Box::pin(operator.client().mandates()));
    let Ok(Ok(mandates)) = lookup.await else { return Vec::new() };
    let paused = mandates.iter().filter(|mandate| {
        let signed = &mandate.posting.signed().0;
        let signers = next.operator_signers(signed, Label::SIG_POSTING, cluster.fingerprint());
        mandate.stage == MandateStage::InForce && signers.len() < usize::from(next.quorum)
    });
    paused
        .map(|mandate| {
            format!(
                "warning: this pauses the mandate for {0}, as too few of its signatures stay valid; \
                 afterwards run: quorate mandate renew {0}",
                mandate.prefix
            )
        })
        .collect()
}
