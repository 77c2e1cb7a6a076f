//! The rule under which no key can be used without one of its owner's nodes (`docs/owner.md`).

#[cfg(test)]
mod tests;

use crate::{
    client::Client,
    error::Error,
    finding::Finding,
    network::api::{ListedKey, hint::Hint},
    timing::OWNER_LOOKUP,
};
use quorate_board::{Notice, Section, VerifiedPosting, cooling::Stage, owner};
use quorate_diagnostic::rules;
use quorate_quorum::{board::Reading, cooling::stages, holders::Obstacles};
use quorate_recovery::last_recovery;
use quorate_rpc::Fault;
use quorate_types::{
    Cluster, Committee, Hash, NodeIndex, Roster,
    owner::{FEWEST_OWN, OwnNodes, OwnerError},
};
use std::{collections::BTreeMap, sync::Arc};

/// The owner's rule, with the nodes' signed word on it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OwnerRule {
    /// The hash of its posting.
    pub order: Hash,
    /// The own nodes, and the least threshold of a key.
    pub nodes: OwnNodes,
    /// The nodes that enforce it.
    pub enforced_by: Vec<NodeIndex>,
    /// The nodes that answered, and do not.
    pub lacking: Vec<NodeIndex>,
}

impl OwnerRule {
    /// Returns the findings about nodes without the rule, and about keys that outside nodes can use
    /// alone. The keys are a coordinator's unverified list.
    #[must_use]
    pub fn findings(&self, roster: &Roster, keys: &[ListedKey]) -> Vec<Finding> {
        let served = keys.iter().filter(|key| key.is_expected(&Obstacles::NONE));
        let versions = served.flat_map(|key| {
            key.versions(&Obstacles::NONE).into_iter().map(|version| {
                let members = version.holders.serving().chain(version.holders.missing());
                (key.name.as_str(), version.threshold as usize, members.collect())
            })
        });
        Finding::list(rules::owner(&self.nodes, roster, &self.lacking, versions))
    }

    /// Returns the own nodes that do not obey, if the others are too few to stop every key.
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn awaited(
        &self,
        roster: &Roster,
        obeys: impl Fn(NodeIndex) -> bool,
    ) -> Option<Vec<NodeIndex>> {
        let (obeying, others): (Vec<_>, Vec<_>) =
            self.nodes.own(roster).into_iter().partition(|node| obeys(*node));
        (obeying.len() < self.nodes.blocking(roster)).then_some(others)
    }

    /// Words the refusal of `threshold` of `size` on these nodes, with the nearest shape that would do.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn refusal(
        &self,
        roster: &Roster,
        error: &OwnerError,
        shape: (usize, usize),
        nodes: &[NodeIndex],
    ) -> String {
        match self.nodes.nearest(roster, shape, nodes) {
            Some(nearest) if !matches!(error, OwnerError::Seats(_)) => {
                let (t, n) = (nearest.threshold(), nearest.size());
                let nodes: Vec<String> = nearest.indices().map(|node| node.to_string()).collect();
                format!(
                    "{error}; the nearest shape that keeps it is {t} of {n}: --threshold {t} \
                     --committee {}",
                    nodes.join(",")
                )
            }
            _ => error.to_string(),
        }
    }

    /// Returns why a version must not get a committee. `before` is its present one.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn objection(
        &self,
        roster: &Roster,
        before: Option<&Committee>,
        next: &Committee,
    ) -> Option<String> {
        let own = &self.nodes;
        let error = before.map_or_else(|| own.check(next), |b| own.check_move(b, next)).err()?;
        let nodes: Vec<NodeIndex> = next.indices().collect();
        Some(self.refusal(roster, &error, (next.threshold().as_usize(), next.size()), &nodes))
    }
}

/// # Read the owner's rule
impl Client {
    /// Asks every node for the owner's rule, and pins it in the home. Once it is pinned, only the word
    /// of own nodes changes or ends it, so it is also returned while no node answers.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// if let Some(rule) = client.owner_rule().await? {
    ///     println!("{} nodes enforce the rule", rule.enforced_by.len());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if no node answers and no rule is pinned, unless the cluster is too old to have a board.
    pub async fn owner_rule(&self) -> Result<Option<OwnerRule>, Error> {
        match self.read_board(Section::Cooling, None).await {
            Ok(reading) => Ok(self.owner_rule_in(&reading)),
            Err(error) => self.known_owner_rule().map(Some).ok_or(error),
        }
    }

    /// Returns the pinned rule, without asking any node.
    #[must_use]
    pub fn known_owner_rule(&self) -> Option<OwnerRule> {
        self.owner_rule_in(&Reading::default())
    }

    /// Asks only some nodes, and only briefly. Not a stable interface.
    #[doc(hidden)]
    pub async fn owner_rule_among(
        &self,
        is_asked: &(dyn Fn(NodeIndex) -> bool + Sync),
    ) -> Option<OwnerRule> {
        let query = Box::pin(self.board_query(Section::Cooling, None));
        let Ok(Ok(query)) = tokio::time::timeout(OWNER_LOOKUP, query).await else {
            return self.known_owner_rule();
        };
        let ask = |node, call| async move {
            let silence = || Fault::unavailable("no answer in time");
            if !is_asked(node) {
                return Err(silence());
            }
            let reply = tokio::time::timeout(OWNER_LOOKUP, self.call_board(node, &call)).await;
            reply.unwrap_or_else(|_| Err(silence()))
        };
        let (cluster, last) = (self.cluster(), Reading::default());
        self.owner_rule_in(&Box::pin(Reading::read(&cluster, &query, &last, ask)).await)
    }

    /// Judges a reading of the rules by the pin, and moves the pin on.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn owner_rule_in(&self, reading: &Reading) -> Option<OwnerRule> {
        let cluster = self.cluster();
        let (pinned, views) = (self.0.owner_pin.get(&cluster), views(reading));
        let posting = believed(&cluster, reading, &views, pinned.clone())?;
        if pinned.is_none_or(|pinned| pinned.hash() != posting.hash()) {
            self.0.owner_pin.set(posting.signed());
        }
        let order = posting.hash();
        let enforces = |node: &NodeIndex| views.get(node).is_some_and(|view| view.posting == order);
        let (enforced_by, lacking) = reading.by.keys().copied().partition(enforces);
        Some(OwnerRule { order, nodes: own_nodes(&cluster, &posting)?, enforced_by, lacking })
    }
}

/// The rule or the end that decides at one node.
struct View {
    posting: Hash,
    has_passed: bool,
}

fn views(reading: &Reading) -> BTreeMap<NodeIndex, View> {
    let views = stages(reading).filter_map(|(node, stages)| {
        let has_passed = |hash: &Hash| stages.0.get(hash) == Some(&Stage::Passed);
        let posting = owner::deciding(&reading.sheet_of(node), has_passed)?.0.posting.hash();
        Some((node, View { posting, has_passed: has_passed(&posting) }))
    });
    views.collect()
}

/// Goes from the pinned posting to the latest one that the rule before it lets the nodes prove. Outside
/// nodes can show an end that operators have signed and then vetoed, so their word ends nothing.
fn believed(
    cluster: &Cluster,
    reading: &Reading,
    views: &BTreeMap<NodeIndex, View>,
    pinned: Option<Arc<VerifiedPosting>>,
) -> Option<Arc<VerifiedPosting>> {
    let roster = cluster.roster();
    // A recovery begins with an empty board, and operators may have dropped the rule.
    let is_outlived = |posting: &VerifiedPosting| {
        let own = own_nodes(cluster, posting).map(|own| own.own(roster)).unwrap_or_default();
        own.iter().any(|node| reading.by.contains_key(node))
            && posting.posting().roster_version < last_recovery(cluster, roster.version)
    };
    let mut current = pinned.filter(|posting| !is_outlived(posting));
    let rank = |posting: &VerifiedPosting| (posting.posting().issued_at, posting.hash());
    let stated = views.values().filter_map(|view| reading.postings.get(&view.posting));
    let stated: BTreeMap<_, _> = stated.filter(|p| p.had_quorum()).map(|p| (rank(p), p)).collect();
    let sheet = reading.sheet();
    for (later, posting) in stated {
        if current.as_deref().is_some_and(|current| later <= rank(current)) {
            continue;
        }
        let hash = posting.hash();
        let passed = views.iter().filter(|(_, view)| view.posting == hash && view.has_passed);
        let passed: Vec<NodeIndex> = passed.map(|(node, _)| *node).collect();
        let is_proven = match current.as_deref().and_then(|current| own_nodes(cluster, current)) {
            Some(own) => match own.own(roster) {
                // This home has slept until those own nodes had left.
                left if left.len() < FEWEST_OWN => {
                    passed.len() >= usize::from(own.threshold()).min(roster.nodes.len())
                }
                // One is too few, since outside nodes can deceive a node that has just joined.
                left => left.iter().filter(|node| passed.contains(node)).count() >= FEWEST_OWN,
            },
            None => {
                own_nodes(cluster, posting).is_some()
                    && sheet.0.get(&hash).is_some_and(|held| held.confirmed.is_some())
            }
        };
        if is_proven {
            current = Some(Arc::clone(posting));
        }
    }
    current
}

fn own_nodes(cluster: &Cluster, posting: &VerifiedPosting) -> Option<OwnNodes> {
    let Notice::OwnerRule(rule) = posting.notice() else { return None };
    rule.nodes(cluster)
}
