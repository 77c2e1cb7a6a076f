//! The choice of a committee: its nodes, its threshold, and the risks that it may have.

use super::{Admin, AdminError, Notice};
use crate::read::KeyFilter;
use quorate_sdk::{KeySummary, internal as shared};
use quorate_types::{
    Action, Committee, Hash, NodeIndex, Order, PartyName, Roster, Terms,
    intent::{self, Intent, Target},
    owner::{OwnNodes, OwnerError},
    placement::{Placement, Shape},
};
use std::collections::BTreeMap;

/// The nodes that share a new key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Nodes {
    /// All nodes of the roster.
    #[default]
    All,
    /// The nodes with these indices, of which there must be some.
    Indices(Vec<u16>),
    /// This many of the nodes that serve, chosen by their load and their jurisdictions.
    Placed(u16),
}

/// The number of nodes that use a new key together, or the policy that finds it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Threshold {
    /// This number.
    Exactly(u16),
    /// The threshold that the cluster's first 50 keys share. It is an error if they differ. Without
    /// any key, [`Nodes::Placed`] takes a majority, and other committees are an error.
    #[default]
    AsOtherKeys,
    /// The highest threshold among the caller's keys, and at least a majority of the roster.
    HighestOrMajority,
}

/// The absences and risks that a ceremony and its committee may have. The default accepts none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tolerance {
    /// The number of members that the ceremony may do without. It becomes a term of the key version,
    /// so later refreshes, reshares and rotations may do without as many.
    pub allow_absent: u16,
    /// The number of members that only the order's first ceremony may do without. Mandates and
    /// schedules of versions have no such ceremony, and do not use it.
    pub allow_absent_once: u16,
    /// Whether one provider or jurisdiction may hold enough shares.
    pub danger_concentrated: bool,
    /// Whether the loss of one jurisdiction may put the key out of reach.
    pub acknowledge_fragile: bool,
}

impl Admin<'_> {
    /// Drafts the order for an action with standing terms, whose first ceremony may do without more
    /// members, and may have a target. Not a stable interface.
    ///
    /// # Errors
    /// [`AdminError::Absent`].
    #[doc(hidden)]
    pub fn ceremony_order(
        &self,
        mut action: Action,
        predecessor: Hash,
        tolerance: Tolerance,
        target: Option<Target>,
    ) -> Result<Order, AdminError> {
        let terms = Terms::from_action(&action).ok_or(AdminError::NotMoved)?;
        if terms.is_birth() && terms.scheme().is_hybrid() && tolerance.allow_absent_once > 0 {
            return Err(AdminError::invalid(
                "a hybrid version is made by all of its nodes, so --allow-absent-once does not apply: \
                 start the absent node, or leave it out with --committee",
            ));
        }
        let (standing, once) = (terms.q, receipts(terms.committee, tolerance.allow_absent_once)?);
        if let Some(q) = intent::q_mut(&mut action) {
            *q = once.min(standing);
        }
        let mut order = self.order(action, predecessor);
        Intent { standing_q: (once < standing).then_some(standing), target }.state(&mut order);
        Ok(order)
    }

    /// Applies a policy. Returns `None` if [`Threshold::AsOtherKeys`] finds no key.
    ///
    /// # Errors
    /// [`AdminError::MixedThresholds`], [`AdminError::Call`].
    pub async fn threshold(&self, policy: Threshold) -> Result<Option<u16>, AdminError> {
        match policy {
            Threshold::Exactly(threshold) => Ok(Some(threshold)),
            Threshold::AsOtherKeys => {
                // Without a list there is no default, and the caller must state a threshold.
                let listed = self.operator.keys_where(&KeyFilter::default(), "", SAMPLE_SIZE).await;
                let common = common_threshold(&listed.unwrap_or_default().0)?;
                Ok(common.inspect(|common| self.notice(Notice::ThresholdOfOtherKeys(*common))))
            }
            Threshold::HighestOrMajority => {
                Ok(Some(shared::highest_or_majority(self.operator.client()).await?))
            }
        }
    }

    pub(crate) async fn choose_committee(
        &self,
        nodes: &Nodes,
        threshold: Option<u16>,
        tolerance: Tolerance,
    ) -> Result<Committee, AdminError> {
        self.choose_committee_beside(nodes, std::future::ready(Ok(threshold)), tolerance).await
    }

    /// Does [`Self::choose_committee`] while the threshold is still being read.
    pub(super) async fn choose_committee_beside(
        &self,
        nodes: &Nodes,
        threshold: impl Future<Output = Result<Option<u16>, AdminError>>,
        tolerance: Tolerance,
    ) -> Result<Committee, AdminError> {
        let rule = Box::pin(self.operator.client().owner_rule_among(&|_| true));
        let (rule, threshold) = tokio::join!(rule, threshold);
        let threshold = threshold?;
        let cluster = self.operator.cluster();
        let roster = cluster.roster();
        let indices = match nodes {
            Nodes::All => &[][..],
            Nodes::Indices(indices) if indices.is_empty() => {
                let rule =
                    "a committee's list of nodes must not be empty: use `Nodes::All` for all";
                return Err(AdminError::invalid(rule));
            }
            Nodes::Indices(indices) => indices,
            Nodes::Placed(size) => {
                let least = rule.as_ref().map_or(0, |rule| rule.nodes.threshold());
                let got = threshold.unwrap_or(least.max(size / 2 + 1));
                if let Some(rule) = rule.as_ref().filter(|_| got < least) {
                    let (error, shape) =
                        (OwnerError::Threshold { least, got }, (got.into(), (*size).into()));
                    return Err(AdminError::Invalid(rule.refusal(roster, &error, shape, &[])));
                }
                let mut shape = Shape::new(got, (*size).into());
                shape.danger_concentrated = tolerance.danger_concentrated;
                shape.acknowledge_fragile = tolerance.acknowledge_fragile;
                return self.place(shape, rule.as_ref().map(|rule| &rule.nodes)).await;
            }
        };
        let threshold = threshold.or(rule.as_ref().map(|rule| rule.nodes.threshold()));
        let threshold = threshold.ok_or(AdminError::NoThreshold(roster.nodes.len()))?;
        let committee = committee(roster, indices, threshold)?;
        let objection = rule.and_then(|rule| rule.objection(roster, None, &committee));
        objection.map_or(Ok(committee), |objection| Err(AdminError::Invalid(objection)))
    }

    /// Chooses among the nodes that serve.
    async fn place(&self, shape: Shape, own: Option<&OwnNodes>) -> Result<Committee, AdminError> {
        let cluster = self.operator.cluster();
        let roster = cluster.roster();
        let status = self.operator.status().await?;
        let load = |index: NodeIndex| {
            let node = status.nodes.iter().find(|node| node.node == u32::from(index.get()))?;
            // A node's load is its number of keys. `None` excludes it from the placement.
            node.is_serving().then_some(node.keys)
        };
        let absent = names(roster, |index| load(index).is_none());
        // The status is unverified. A coordinator must not pick the committee by calling all others absent.
        if 3 * absent.len() > roster.nodes.len() {
            let nodes = roster.nodes.len();
            return Err(AdminError::TooFewServing { absent: absent.len(), nodes });
        }
        if !absent.is_empty() {
            self.notice(Notice::NotServing(absent));
        }
        let mut placement = Placement::new(roster, load);
        if let Some(own) = own {
            placement = placement.with_own_nodes(own);
        }
        let placed = placement.place(shape, &mut rand::rng());
        let committee = placed.map_err(|error| AdminError::Placement(error.to_string()))?;
        self.notice(Notice::Placed(names(roster, |index| committee.member(index).is_some())));
        Ok(committee)
    }
}

fn names(roster: &Roster, is_meant: impl Fn(NodeIndex) -> bool) -> Vec<PartyName> {
    roster.nodes.iter().filter(|node| is_meant(node.index)).map(|node| node.name.clone()).collect()
}

fn common_threshold(keys: &[KeySummary]) -> Result<Option<u16>, AdminError> {
    let mut thresholds: BTreeMap<u16, usize> = BTreeMap::new();
    for key in keys.iter().filter(|k| k.is_created() && !k.is_destroyed()) {
        if let Ok(threshold) = u16::try_from(key.threshold) {
            *thresholds.entry(threshold).or_default() += 1;
        }
    }
    // Take the threshold only if all keys agree. Any choice among several could be too low.
    if thresholds.len() > 1 {
        return Err(AdminError::MixedThresholds(thresholds.into_iter().collect()));
    }
    Ok(thresholds.into_keys().next())
}

/// Builds a committee of the nodes with these indices, or of all nodes if there are none.
///
/// # Errors
/// Fails for an index that the roster does not have, and a threshold that does not fit.
pub fn committee(roster: &Roster, nodes: &[u16], threshold: u16) -> Result<Committee, AdminError> {
    Ok(shared::committee(roster, nodes, threshold)?)
}

/// Returns the `q` of a ceremony that `allow_absent` members may miss.
///
/// # Errors
/// [`AdminError::Absent`].
pub fn receipts(committee: &Committee, allow_absent: u16) -> Result<u16, AdminError> {
    Ok(shared::receipts(committee, allow_absent)?)
}

/// The most keys whose thresholds are compared. Every node reads the records of each.
const SAMPLE_SIZE: usize = 50;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_threshold_must_be_unanimous() {
        let key =
            |threshold| KeySummary { threshold, state: "active".into(), ..Default::default() };
        assert_eq!(common_threshold(&[]).expect("no keys"), None);
        assert_eq!(common_threshold(&[key(3), key(3)]).expect("one threshold"), Some(3));
        let mixed = common_threshold(&[key(3), key(2), key(3)]);
        assert!(matches!(mixed, Err(AdminError::MixedThresholds(all)) if all == [(2, 1), (3, 2)]));
    }
}
