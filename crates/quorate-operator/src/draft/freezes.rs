//! Freezes: one operator stops a key, a client or everything (`docs/freezes.md`).

use crate::operator::Operator;
use quorate_board::{
    Notice, Section,
    freeze::{Freeze, Freezes, OwnFreezes, Target, Thaw},
    lasting::BY_RECOVERY,
    notice::Remark,
};
use quorate_control::{findings::orders, snapshot::health::ActiveFreeze};
use quorate_crypto::PublicKey;
use quorate_quorum::board::Reading;
use quorate_rpc::FaultKind;
use quorate_sdk::{Error, Finding, Missing, NodeRef, board::Posted};
use quorate_types::{Cluster, Hash, Millis, NodeIndex, text::one_line};
use std::{collections::BTreeMap, time::Duration};

/// A freeze that is in force at some nodes, by their signed word.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Frozen {
    /// The hash of the operators' order; `None` for the freeze of a node's administrator.
    pub order: Option<Hash>,
    /// What it stops.
    pub target: Target,
    /// The names of those who froze it.
    pub by: Vec<String>,
    /// Their reason.
    pub reason: String,
    /// Its beginning.
    pub since: Millis,
    /// Its end; `None` if it lasts until it is lifted.
    pub until: Option<Millis>,
    /// The nodes that obey it.
    pub nodes: Vec<NodeIndex>,
    /// The nodes that answer, and do not obey an operator's freeze.
    pub lacking: Vec<NodeIndex>,
    /// Whether this operator can take it back alone.
    pub is_own: bool,
    /// The target in words, with a node's name. Not a stable interface.
    #[doc(hidden)]
    pub what: String,
    /// The node of the newest roster to which it halts dealings. Not a stable interface.
    #[doc(hidden)]
    pub suspect: Option<(NodeIndex, String)>,
    is_by_recovery: bool,
}

/// Words a target. A halt has only an identity, whose node the rosters name.
#[must_use]
pub fn describe_target(target: &Target, cluster: &Cluster) -> String {
    let Target::Dealings(identity) = target else { return target.to_string() };
    let digits = identity.to_string();
    if let Some((_, name)) = suspect(target, cluster) {
        return format!("dealing to {name} (identity {digits:.16})");
    }
    match cluster.departed().into_iter().find(|node| node.identity == *identity) {
        Some(node) => {
            format!("dealing to {} (identity {digits:.16}, which has left the roster)", node.name)
        }
        None => target.to_string(),
    }
}

fn suspect(target: &Target, cluster: &Cluster) -> Option<(NodeIndex, String)> {
    let Target::Dealings(identity) = target else { return None };
    let node = cluster.roster().nodes.iter().find(|node| node.identity == *identity)?;
    Some((node.index, node.name.to_string()))
}

/// The freezes of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FreezeList {
    /// The freezes, oldest first.
    pub freezes: Vec<Frozen>,
    /// The nodes that did not answer, and may obey others. Those of earlier releases obey none.
    pub silent: Vec<Missing>,
}

impl Operator {
    /// Stops every use of the target at once, for at most three days. With more than one operator,
    /// a quorum that approves the order makes it last until it is lifted.
    ///
    /// # Errors
    /// Fails if the reason or the time is too long, or no node takes the freeze. The caller checks
    /// whether the nodes that hold it are enough.
    pub async fn freeze(
        &self,
        target: Target,
        reason: &str,
        life: Duration,
    ) -> Result<Posted, Error> {
        let reason = Remark::new(reason).map_err(Error::Invalid)?;
        let freeze = Freeze { target, reason, may_last: self.cluster().roster().quorum > 1 };
        self.post(&self.draft_posting(Notice::Freeze(freeze), life).await?).await
    }

    /// Returns the notice that lifts freezes, and can bar an operator from freezing alone. Not a
    /// stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn thaw_notice(freezes: &[&Frozen], bars: Option<PublicKey>) -> Notice {
        let lifts = freezes.iter().filter_map(|freeze| freeze.order).collect();
        let by_quorum = bars.is_some() || freezes.iter().any(|freeze| !freeze.is_own);
        Notice::Thaw(Thaw { lifts, bars, by_quorum })
    }

    /// Asks every node which freezes it obeys.
    ///
    /// # Errors
    /// Fails if no node answers.
    pub async fn freezes(&self) -> Result<FreezeList, Error> {
        let reading = self.client().read_board(Section::Freezes, None).await?;
        Ok(FreezeList::new(&self.cluster(), &reading, &self.identity().public()))
    }
}

impl FreezeList {
    pub(crate) fn new(cluster: &Cluster, reading: &Reading, me: &PublicKey) -> Self {
        let (mut posted, mut freezes) = (BTreeMap::new(), Vec::new());
        for (node, listing) in &reading.by {
            let (index, now) = (Freezes::new(&reading.sheet_of(*node)), listing.body.now);
            for held in index.in_force(now) {
                let Notice::Freeze(freeze) = held.posting.notice() else { continue };
                let frozen = posted.entry(held.posting.hash()).or_insert_with(|| Frozen {
                    order: Some(held.posting.hash()),
                    what: describe_target(&freeze.target, cluster),
                    suspect: suspect(&freeze.target, cluster),
                    target: freeze.target.clone(),
                    by: held.posting.names(cluster),
                    reason: freeze.reason.as_str().into(),
                    since: held.posting.posting().issued_at,
                    until: held.ends(),
                    nodes: Vec::new(),
                    lacking: reading.by.keys().copied().collect(),
                    is_own: held.confirmed.is_none() && index.upholders(held, now).eq([me]),
                    is_by_recovery: false,
                });
                frozen.nodes.push(*node);
                frozen.lacking.retain(|other| other != node);
            }
            let own = OwnFreezes::from_annex(&listing.body.annex).map_or(Vec::new(), |own| own.0);
            let name = NodeRef::from_roster(cluster.roster(), *node).name;
            let name = name.map_or(node.to_string(), |name| name.to_string());
            freezes.extend(own.into_iter().map(|own| Frozen {
                order: None,
                what: describe_target(&own.target, cluster),
                suspect: suspect(&own.target, cluster),
                target: own.target,
                by: vec![match own.by.as_str() {
                    BY_RECOVERY => format!("{BY_RECOVERY} at {name}"),
                    by => format!("{by}, administrator of {name}"),
                }],
                reason: own.reason.as_str().into(),
                since: own.since,
                until: own.until,
                nodes: vec![*node],
                lacking: Vec::new(),
                is_own: false,
                is_by_recovery: own.by.as_str() == BY_RECOVERY,
            }));
        }
        freezes.extend(posted.into_values());
        freezes.sort_by_key(|freeze| freeze.since);
        let silent = reading.silent.iter().filter(|(_, f)| f.kind != FaultKind::Unimplemented);
        let silent = silent.map(|(node, fault)| Missing {
            node: NodeRef::from_roster(cluster.roster(), *node),
            reason: one_line(&fault.message),
        });
        Self { freezes, silent: silent.collect() }
    }

    /// Returns a finding for each freeze. An operator's stops uses; an administrator's takes one node
    /// out of the quorums. A freeze that some nodes lack has a second one.
    #[must_use]
    pub fn findings(&self) -> Vec<Finding> {
        Finding::list(orders::freezes(&self.facts()))
    }

    /// Returns the freezes as the rules read them. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn facts(&self) -> Vec<ActiveFreeze> {
        self.freezes.iter().map(Frozen::facts).collect()
    }
}

impl Frozen {
    /// Returns whether it is a new node's own, until operators confirm the recovery that brought it.
    #[must_use]
    pub fn is_by_recovery(&self) -> bool {
        self.is_by_recovery
    }

    /// Returns the freeze in a sentence.
    #[must_use]
    pub fn line(&self) -> String {
        let until = self.until.map_or("it is lifted".into(), |until| until.to_string());
        let by = self.by.join(" and ");
        format!("{} is frozen by {by} until {until} ({})", self.what, self.reason)
    }

    /// Returns the freeze as a finding, with the commands that keep or end it.
    #[must_use]
    pub fn finding(&self) -> Finding {
        Finding::new(orders::freeze(&self.facts()))
    }

    fn facts(&self) -> ActiveFreeze {
        ActiveFreeze {
            order: self.order,
            target: self.what.clone(),
            by: self.by.clone(),
            reason: self.reason.clone(),
            until: self.until,
            is_by_recovery: self.is_by_recovery,
            halts_dealings: matches!(self.target, Target::Dealings(_)),
            suspect: self.suspect.clone(),
            lacking: self.lacking.clone(),
        }
    }
}
