//! The text of freezes and thaws, as their signers read it.

use super::postings::signer;
use quorate_board::{
    Posting,
    freeze::{Freeze, Thaw},
};
use quorate_client::board::describe_target;
use quorate_types::Cluster;

pub(super) const AT_ONCE: &str = "  it acts at once, until";

pub(super) fn freeze(freeze: &Freeze, posting: &Posting, cluster: &Cluster) -> Vec<String> {
    let mut lines = vec![
        format!("freeze {}", describe_target(&freeze.target, cluster)),
        format!("  reason: {}", freeze.reason.as_str()),
        format!("{AT_ONCE} {}", posting.expires_at),
    ];
    lines
        .extend(freeze.may_last.then(|| "  with a quorum's signatures, until it is lifted".into()));
    lines
}

pub(super) fn thaw(thaw: &Thaw, posting: &Posting, cluster: &Cluster) -> Vec<String> {
    // A recovery's hold on its nodes has the hash of its roster, which names no freeze.
    let rosters = (1..=posting.roster_version).filter_map(|at| cluster.roster_at(at));
    let rosters: Vec<_> = rosters.map(|(_, hash)| hash).collect();
    let freezes = thaw.lifts.iter().filter(|hash| !rosters.contains(hash));
    let ids: Vec<String> = freezes.map(|hash| hash.short()).collect();
    let mut lines = Vec::new();
    if ids.len() < thaw.lifts.len() {
        lines.push("confirm a recovery, so that its nodes serve".into());
    }
    if !ids.is_empty() {
        lines.push(format!("lift freeze {}", ids.join(", ")));
    }
    if let Some(operator) = &thaw.bars {
        let name = signer(cluster, operator);
        lines.push(format!("void what {name} freezes alone, until {}", posting.expires_at));
    }
    lines.push("  quorate freeze list shows what is frozen, and why".into());
    lines
}
