//! Repairs the losses that an audit has found, for the versions that have a refresh schedule.
//!
//! The nodes check every request here themselves. Whatever one of them refuses, such as a node of an
//! earlier release, is left to the next audit, the schedule's regular run, or the operators.

use super::CustodyWatch;
use crate::timing;
use quorate_quorum::share_audit::{Loss, ShareAudit, Shortfall};
use quorate_rpc::{Deadline, Fault};
use quorate_types::{
    Attested, Format, NodeIndex,
    share_repair::{LossEvidence, MendRequest},
};
use std::collections::BTreeSet;

/// Acts on the audit that had the challenge `nonce`.
pub(super) async fn run(custody: &CustodyWatch, audit: &ShareAudit, nonce: [u8; 32]) {
    // A version that was born without a member needs no schedule.
    for lost in audit.shortfalls.iter().filter(|lost| member_to_repair(lost).is_some()) {
        custody.nodes.gaps.note((lost.share.key.clone(), lost.share.version));
    }
    let is_scheduled = |lost: &&Shortfall| custody.schedules.refreshes(&lost.share);
    let scheduled: Vec<_> = audit.shortfalls.iter().filter(is_scheduled).collect();
    // A refresh would only add records to files that no start can open.
    let damaged: BTreeSet<_> =
        scheduled.iter().flat_map(|lost| members_with(lost, Loss::Damaged)).collect();
    for node in damaged {
        mend(custody, node, nonce).await;
    }
    let mut refusals = 0;
    for lost in scheduled {
        let Some(member) = member_to_repair(lost) else { continue };
        let Err(fault) = refresh_early(custody, lost, member, nonce).await else { continue };
        refusals += 1;
        if refusals <= MAX_LOGGED {
            let (key, version) = (&lost.share.key, lost.share.version);
            tracing::warn!(node = %member, %key, %version, %fault, "no early refresh begins");
        }
    }
}

fn members_with(lost: &Shortfall, loss: Loss) -> Vec<NodeIndex> {
    lost.failed.iter().filter(|(_, found)| **found == loss).map(|(node, _)| *node).collect()
}

/// Returns a member without its share, if a refresh would leave all members with one.
fn member_to_repair(lost: &Shortfall) -> Option<NodeIndex> {
    let missing = members_with(lost, Loss::Missing);
    // A member that is away would lose its share, and the interval has no second early run.
    let can_succeed = missing.len() == lost.failed.len() && lost.proven.len() >= lost.threshold;
    missing.first().copied().filter(|_| can_succeed)
}

async fn mend(custody: &CustodyWatch, node: NodeIndex, nonce: [u8; 32]) {
    let deadline = Deadline::after(timing::SHARE_PROOF_TIMEOUT);
    match custody.ask_shares(node, MendRequest { nonce }.to_bytes(), deadline).await {
        Ok(_) => {
            custody.metrics.store_mended();
            tracing::warn!(%node, "a node reports that it has rewritten its damaged store");
        }
        Err(fault) => tracing::warn!(%node, %fault, "a node has not mended its damaged store"),
    }
}

/// Shows the member's own statement to the committee, and makes the schedule due.
async fn refresh_early(
    custody: &CustodyWatch,
    lost: &Shortfall,
    member: NodeIndex,
    nonce: [u8; 32],
) -> Result<(), Fault> {
    let deadline = || Deadline::after(timing::LOOKUP_TIMEOUT);
    // The audit's challenge spares the member another check of its disk.
    let query = LossEvidence::query(nonce, &lost.share).to_bytes();
    let report = custody.ask_shares(member, query, deadline()).await?;
    let report = Attested::from_bytes(&report).map_err(|e| Fault::invalid(e.to_string()))?;
    let evidence = LossEvidence { nonce, share: lost.share.clone(), report }.to_bytes();
    // A member that refuses would be left out of the refresh, and have no share afterwards.
    for node in lost.failed.keys().chain(&lost.proven) {
        custody.ask_shares(*node, evidence.clone(), deadline()).await?;
    }
    custody.schedules.bring_forward(&lost.share);
    Ok(())
}

/// The most refusals that one audit names in the log.
const MAX_LOGGED: usize = 10;
