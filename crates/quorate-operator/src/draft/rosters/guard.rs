//! Refuses a roster that could lose a key.
//!
//! A node that has left the roster cannot deal, and cannot return. So wherever a member leaves, `t`
//! of the others must prove their shares and serve now. Silence is no proof, on either side: the
//! node that stays may be the one whose disk is gone.

use super::{KeyAtRisk, RosterChangeError};
use crate::{
    draft::{Admin, Notice},
    operator::Operator,
    read::{findings::node_names, hint},
};
use quorate_quorum::{
    holders::{Holders, Obstacle, Obstacles},
    share_audit::{Loss, ShareAudit, Shortfall},
};
use quorate_sdk::{
    Error,
    internal::{Hint, VersionHint, key_name},
};
use quorate_types::{NodeIndex, Roster};
use std::collections::{BTreeMap, BTreeSet};

impl Admin<'_> {
    /// Checks the change from the operator's newest roster to `next`. Returns the versions that it
    /// leaves without a spare member.
    pub(crate) async fn refuse_lost_keys(
        &self,
        next: &Roster,
    ) -> Result<Vec<KeyAtRisk>, RosterChangeError> {
        let cluster = self.operator.cluster();
        let roster = cluster.roster();
        // Compare identities: a replacement has the old node's index but none of its shares.
        let leaving: BTreeSet<u32> = (roster.nodes.iter())
            .filter(|node| next.node(node.index).is_none_or(|n| n.identity != node.identity))
            .map(|node| node.index.get().into())
            .collect();
        if leaving.is_empty() {
            return Ok(Vec::new());
        }
        let risks =
            Risks::find(self.operator, &leaving).await.map_err(RosterChangeError::LossUnknown)?;
        if let Some(notice) = mix_up(roster, &leaving, &risks.obstacles) {
            self.notice(notice);
        }
        if !risks.read_only.is_empty() {
            self.notice(Notice::StopsWrapping(risks.read_only));
        }
        if risks.keys.is_empty() {
            return Ok(risks.without_spare);
        }
        let reasons = (risks.reasons.iter())
            .map(|(node, reason)| format!("{} {reason}", node_names(roster, [node])))
            .collect();
        Err(RosterChangeError::LosesKeys { keys: risks.keys, reasons, may_pass: !risks.is_lasting })
    }
}

/// Warns if a healthy node leaves while one that does not serve stays, as after a mistyped index.
fn mix_up(roster: &Roster, leaving: &BTreeSet<u32>, obstacles: &Obstacles) -> Option<Notice> {
    let named = |leaves: bool| {
        let nodes = roster.nodes.iter().filter(|node| {
            let index = u32::from(node.index.get());
            leaving.contains(&index) == leaves && obstacles.get(index).is_none() == leaves
        });
        nodes.map(|node| node.name.clone()).collect::<Vec<_>>()
    };
    let (retired, kept) = (named(true), named(false));
    (!retired.is_empty() && !kept.is_empty()).then_some(Notice::RetiresServing { retired, kept })
}

/// The key versions that a change puts at risk.
#[derive(Default)]
struct Risks {
    keys: Vec<KeyAtRisk>,
    /// The versions that keep exactly `t` proven shares.
    without_spare: Vec<KeyAtRisk>,
    /// The members that stay and do not count, with the reason.
    reasons: BTreeMap<NodeIndex, String>,
    /// Whether a version would be lost even if every member that is offline came back.
    is_lasting: bool,
    /// The hybrid keys that can wrap now, and afterwards only unwrap.
    read_only: Vec<String>,
    obstacles: Obstacles,
}

impl Risks {
    async fn find(operator: &Operator, leaving: &BTreeSet<u32>) -> Result<Self, Error> {
        let keys = operator.keys().await?;
        let audit = operator.prove_shares(None).await?;
        // The proofs can take long, so the nodes' state is read after them.
        let obstacles = hint::fetch_obstacles(operator).await?;
        let destroyed: BTreeSet<&str> =
            keys.iter().filter(|key| key.is_destroyed()).map(|key| key.name.as_str()).collect();
        let mut risks = Self::default();
        for result in audit.results().filter(|r| !destroyed.contains(r.share.key.as_str())) {
            risks.judge(result, leaving, &obstacles);
        }
        let audited: BTreeMap<(&str, u32), u64> = (audit.results().map(|result| &result.share))
            .map(|share| ((share.key.as_str(), share.version.get()), share.epoch.number))
            .collect();
        // The audit misses an epoch that only silent members know, and the list may still name it.
        for key in keys.iter().filter(|key| !key.is_destroyed()) {
            let is_unknown = |hint: &VersionHint<'_>| {
                // A creation that has failed for a lost node must not keep that node in the roster.
                let has_shares = key.is_created() || hint.epoch != 0 || !key.serving.is_empty();
                let enough = if has_shares { 1 } else { hint.threshold.max(1) as usize };
                let hiding = hint.committee.iter().filter(|n| may_hide(**n, &audit, &obstacles));
                audited.get(&(&*key.name, hint.version)).is_none_or(|epoch| *epoch < hint.epoch)
                    && hint.committee.iter().any(|node| leaving.contains(node))
                    && hiding.count() >= enough
            };
            if key.versions(&obstacles).iter().any(is_unknown) {
                risks.keys.push(KeyAtRisk {
                    key: key_name(&key.name)?,
                    version: None,
                    has_spare_member: false,
                });
            }
            let serving = key.serving.iter().filter(|node| obstacles.get(**node).is_none());
            let staying = serving.clone().filter(|node| !leaving.contains(node)).count();
            let needed = key.wrap_quorum();
            if serving.count() >= needed && (key.threshold as usize..needed).contains(&staying) {
                risks.read_only.push(key.name.clone());
            }
        }
        risks.keys.sort_by_cached_key(KeyAtRisk::to_string);
        risks.obstacles = obstacles;
        Ok(risks)
    }

    fn judge(&mut self, result: &Shortfall, leaving: &BTreeSet<u32>, obstacles: &Obstacles) {
        let leaves = |node: &NodeIndex| leaving.contains(&node.get().into());
        // The node at the index of a departed member is another one, and holds nothing of this key.
        let present = result.failed.iter().filter(|(_, loss)| **loss != Loss::Departed);
        let is_touched = result.proven.iter().chain(present.map(|(node, _)| node)).any(leaves);
        let after = Holders::from_proofs(result, obstacles).without(|node| leaving.contains(&node));
        // Members at which a deletion is due have destroyed their shares by order, or keep them for a
        // cancellation that a silent node may hold. In both cases the change takes nothing away.
        let closed = result.failed.iter().filter(|(n, loss)| **loss == Loss::Deleted && !leaves(n));
        let is_closed = result.proven.is_empty() && closed.count() >= result.threshold;
        if !is_touched || is_closed || after.spare() > 0 {
            return;
        }
        let version = KeyAtRisk {
            key: result.share.key.clone(),
            version: Some(result.share.version),
            has_spare_member: result.proven.len() + result.failed.len() > result.threshold + 1,
        };
        if after.spare() == 0 {
            return self.without_spare.push(version);
        }
        self.keys.push(version);
        let unproven = result.failed.iter().filter(|(_, loss)| !loss.is_certain());
        let possible = result.proven.iter().chain(unproven.map(|(node, _)| node)).filter(|node| {
            !leaves(node) && obstacles.get(node.get().into()) != Some(Obstacle::Barred)
        });
        self.is_lasting |= possible.count() < result.threshold;
        for node in result.proven.iter().chain(result.failed.keys()).filter(|node| !leaves(node)) {
            let reason = match (result.failed.get(node), obstacles.get(node.get().into())) {
                (Some(Loss::Departed), _) | (None, None) => continue,
                (_, Some(obstacle)) => obstacle.as_str().to_owned(),
                (Some(loss), None) => format!("proves no share ({})", loss.as_str()),
            };
            self.reasons.insert(*node, reason);
        }
    }
}

/// Returns whether a node may have records that it has not shown: it is silent, or may run on an old
/// disk. If no member may, an epoch without a record was never created.
fn may_hide(node: u32, audit: &ShareAudit, obstacles: &Obstacles) -> bool {
    audit.silent.keys().any(|silent| u32::from(silent.get()) == node)
        || matches!(obstacles.get(node), Some(Obstacle::Waiting | Obstacle::Barred))
}
