//! Cooling-off: the rules, the orders that wait, and their vetoes (`docs/cooling-off.md`).

mod dropped;
pub(crate) mod findings;

use super::{Board, Waiting};
use crate::{operator::Operator, timing::COOLING_DETOUR};
use futures_util::future::try_join_all;
use quorate_board::{
    Notice, Section, VerifiedPosting,
    call::Call,
    cooling::{Rule, Stage, Waits, latest_vetoes},
    mandate::InForce,
};
use quorate_crypto::PublicKey;
use quorate_quorum::{
    Pool,
    board::{Reading, parse},
    cooling::{all_courses, courses, short_waits, waits},
};
use quorate_rpc::{Deadline, Fault};
use quorate_sdk::{Error, Missing, NodeRef};
use quorate_types::{Cluster, Format, Hash, KeyName, Millis, NodeIndex, text::one_line};
use std::{collections::BTreeMap, time::Duration};

/// What the nodes have signed about cooling-off.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct CoolingOff {
    /// The waits in force.
    pub rules: Vec<CoolingRule>,
    /// The short waits of quick rollbacks, each under the cooling-off of the same key.
    pub rollbacks: Vec<CoolingRule>,
    /// What has been announced, oldest first; also what is vetoed, dropped or in effect.
    pub orders: Vec<Waiting>,
    /// The vetoes in force.
    pub vetoes: Vec<Veto>,
    /// The nodes whose signed word is missing. Anything may wait there.
    pub silent: Vec<Missing>,
    /// The nodes that answered.
    pub nodes: Vec<NodeIndex>,
    /// The owner's rule, which nodes list with the waits.
    pub owner: Option<quorate_sdk::board::OwnerRule>,
    /// The rule about hybrid keys, which nodes list with the waits.
    hybrid: crate::draft::HybridRule,
}

/// A wait that some nodes enforce.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CoolingRule {
    /// The key; `None` for the whole cluster.
    pub key: Option<KeyName>,
    /// The wait.
    pub wait: Duration,
    /// The nodes that enforce it.
    pub nodes: Vec<NodeIndex>,
}

/// An operator's veto.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Veto {
    /// The operator's key.
    pub operator: PublicKey,
    /// The operator's name.
    pub by: String,
    /// The order; `None` for everything that is announced.
    pub order: Option<Hash>,
    /// The end of the time in which it covers new announcements.
    pub until: Millis,
    /// The operator's reason.
    pub reason: String,
}

impl CoolingOff {
    /// Returns the longest wait that any node enforces for a key, or for the whole cluster.
    #[must_use]
    pub fn wait(&self, key: Option<&KeyName>) -> Duration {
        let rules = self.rules.iter().filter(|rule| rule.key.is_none() || rule.key.as_ref() == key);
        rules.map(|rule| rule.wait).max().unwrap_or_default()
    }

    /// Returns the order with this hash.
    #[must_use]
    pub fn order(&self, hash: &Hash) -> Option<&Waiting> {
        self.orders.iter().find(|waiting| waiting.order == *hash)
    }

    /// Returns whether a veto has stopped this order at any node. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn is_vetoed(&self, hash: &Hash) -> bool {
        self.order(hash).is_some_and(|order| order.stages.values().any(|s| *s == Stage::Vetoed))
    }
}

impl Operator {
    /// Returns the notice that sets the wait of a key or of the cluster. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn cooling_notice(key: Option<KeyName>, wait: Duration) -> Notice {
        Notice::Rule(Rule { key, wait: u64::try_from(wait.as_millis()).unwrap_or(u64::MAX) })
    }

    /// Signs and posts a rule for a key, or for the cluster. It needs a quorum's signatures. A longer
    /// wait then acts at once, and a shorter one after the longer.
    ///
    /// # Errors
    /// Fails if the wait is longer than 14 days, or no node takes the rule.
    pub async fn set_cooling_off(
        &self,
        key: Option<KeyName>,
        wait: Duration,
        life: Duration,
    ) -> Result<quorate_sdk::board::Posted, Error> {
        self.post(&self.draft_posting(Self::cooling_notice(key, wait), life).await?).await
    }

    /// Asks every node for its rules, and for what waits there.
    ///
    /// # Errors
    /// Fails if no node answers, unless the cluster is too old to have a board.
    pub async fn cooling_off(&self) -> Result<CoolingOff, Error> {
        Ok(self.cooling_off_within(None).await?.0)
    }

    /// Like [`Self::cooling_off`], with the sections that it has read. A node that does not answer a call
    /// within `patience` is silent.
    pub(crate) async fn cooling_off_within(
        &self,
        patience: Option<Duration>,
    ) -> Result<(CoolingOff, Board), Error> {
        let asked = self.client().inner().now();
        let (rules, waiting) = tokio::try_join!(
            self.read_beside(Section::Cooling, patience),
            self.read_beside(Section::Waiting, patience)
        )?;
        let (sections, mut others) = ([Section::Mandates, Section::Approvers], Vec::new());
        if courses(&rules, &[]).values().any(|course| course.posting.is_none()) {
            others =
                try_join_all(sections.map(|section| self.read_beside(section, patience))).await?;
        }
        let now = self.client().inner().now();
        let cooling = CoolingOff::new(&self.cluster(), &rules, &waiting, &others, [asked, now]);
        let cooling = CoolingOff { owner: self.client().owner_rule_in(&rules), ..cooling };
        let mut board = Board::from([(Section::Cooling, rules), (Section::Waiting, waiting)]);
        board.extend(sections.into_iter().zip(others));
        Ok((cooling, board))
    }

    /// Reads only the rules, and only through coordinators, for a warning that the nodes check again.
    pub(crate) async fn cooling_rules(&self) -> Result<CoolingOff, Error> {
        let rules = self.client().read_board(Section::Cooling, None).await?;
        let now = self.client().inner().now();
        Ok(CoolingOff::new(&self.cluster(), &rules, &Reading::default(), &[], [now; 2]))
    }

    /// Reads a section, and calls directly the nodes that the coordinators keep silent.
    pub(crate) async fn read_beside(
        &self,
        section: Section,
        patience: Option<Duration>,
    ) -> Result<Reading, Error> {
        let client = self.client();
        let query = client.board_query(section, None).await?;
        let cluster = self.cluster();
        let pool = &Pool::from_roster(cluster.roster(), self.identity())?;
        let is_operator = query.viewer.is_none();
        let ask = |node, call: Call| async move {
            let relayed = client.call_board(node, &call);
            let relayed = match patience {
                Some(patience) => match tokio::time::timeout(patience, relayed).await {
                    Ok(reply) => reply,
                    Err(_) => return Err(Fault::unavailable("no answer in time")),
                },
                None => relayed.await,
            };
            if relayed.is_ok() || !is_operator {
                return relayed;
            }
            let direct = pool.call_board(node, call.to_bytes(), Deadline::after(COOLING_DETOUR));
            direct.await.map_or(relayed, |reply| parse(&reply))
        };
        let mut reading = Reading::read(&cluster, &query, &Reading::default(), ask).await;
        if section == Section::Waiting {
            Box::pin(reading.add_lapsed(&cluster, &query, ask)).await;
        }
        if reading.by.is_empty() && !reading.is_unknown() {
            return Err(quorate_sdk::internal::board_failure(reading.silent.into_values()));
        }
        Ok(reading)
    }
}

impl CoolingOff {
    pub(crate) fn new(
        cluster: &Cluster,
        rules: &Reading,
        waiting: &Reading,
        others: &[Reading],
        [asked, now]: [Millis; 2],
    ) -> Self {
        let mut courses = all_courses(rules, waiting, others);
        courses.retain(|_, course| {
            let Some(posting) = &course.posting else { return true };
            course.stages.retain(|node, _| !others.iter().any(|r| has_acted(posting, r, *node)));
            !course.stages.is_empty()
        });
        let orders = courses.into_iter().map(|(order, course)| {
            let (stage, notice) =
                (course.stage(), course.posting.as_deref().map(VerifiedPosting::notice));
            let (title, needs_operator) = findings::describe(notice);
            let reading = if let Some(Notice::Announcement(_)) = notice { waiting } else { rules };
            // A node counts from its answer, which can be long before the end of the reading. Its clock
            // only says when within the reading that was.
            let ends = course.stages.iter().filter_map(|(node, stage)| {
                let Stage::Waits(left) = stage else { return None };
                let stated = reading.by.get(node).map_or(asked, |listing| listing.body.now);
                Some(stated.min(now).max(asked).plus(*left))
            });
            let due_at = ends.min().filter(|_| matches!(stage, Stage::Waits(_)));
            Waiting {
                order,
                title,
                stage,
                stages: course.stages,
                due_at,
                needs_operator,
                posting: course.posting,
            }
        });
        let mut orders: Vec<Waiting> = orders.collect();
        orders.sort_by_key(|order| order.posting.as_ref().map(|p| p.posting().issued_at));
        dropped::mark_overwritten(&mut orders);
        let sheet = rules.sheet();
        let vetoes = latest_vetoes(&sheet).into_values().filter(|(_, veto)| now <= veto.until);
        let vetoes = vetoes.map(|(_, veto)| Veto {
            operator: veto.by,
            by: cluster
                .roster()
                .operator(&veto.by)
                .map_or(veto.by.to_string(), |o| o.plain_name().to_string()),
            order: veto.order,
            until: veto.until,
            reason: veto.reason.as_str().into(),
        });
        let silent: BTreeMap<_, _> = rules.silent.iter().chain(&waiting.silent).collect();
        let nodes = rules.by.keys().filter(|node| !silent.contains_key(node)).copied().collect();
        let silent = silent.into_iter().map(|(node, fault)| Missing {
            node: NodeRef::from_roster(cluster.roster(), *node),
            reason: one_line(&fault.message),
        });
        let hybrid = crate::draft::HybridRule::new(rules);
        Self {
            rules: enforced(waits(rules)),
            rollbacks: enforced(short_waits(rules)),
            owner: None,
            orders,
            vetoes: vetoes.collect(),
            silent: silent.collect(),
            hybrid,
            nodes,
        }
    }
}

/// Lists each wait with the nodes that state it.
fn enforced(stated: BTreeMap<NodeIndex, Waits>) -> Vec<CoolingRule> {
    let mut all: BTreeMap<_, Vec<NodeIndex>> = BTreeMap::new();
    for (node, waits) in stated {
        waits.0.into_iter().for_each(|rule| all.entry(rule).or_default().push(node));
    }
    let rule = |((key, wait), nodes)| CoolingRule { key, wait: Duration::from_millis(wait), nodes };
    all.into_iter().map(rule).collect()
}

/// Returns whether a mandate, or its copy for a later renewal, is in force at a node. A node that
/// has joined later states a wait even then, so that coordinators bring it its peers' word.
fn has_acted(posting: &VerifiedPosting, section: &Reading, node: NodeIndex) -> bool {
    let (Notice::Mandate(own), Some(listing)) = (posting.notice(), section.by.get(&node)) else {
        return false;
    };
    let in_force = InForce::from_bytes(&listing.body.annex).unwrap_or_default().0;
    in_force.iter().filter_map(|used| section.postings.get(&used.posting)).any(|current| {
        matches!(current.notice(), Notice::Mandate(mandate)
            if mandate.prefix == own.prefix
                && mandate.revision == own.revision
                && current.posting().issued_at >= posting.posting().issued_at)
    })
}
