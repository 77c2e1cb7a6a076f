//! Mandates: operators let a client or a group make its own keys under a prefix
//! (`docs/mandates.md`). This file lists them; [`Mandated`] is the holder's side.

mod error;
mod holder;
mod orders;
mod succession;
mod values;

pub use error::MandateError;
pub use holder::Mandated;

use crate::{client::Client, error::Error, finding::Finding, timing::now};
use quorate_board::{
    Held, Notice, Section, VerifiedPosting,
    mandate::{self, InForce},
};
use quorate_diagnostic::rules::{self, MandateState};
use quorate_quorum::{board::Reading, reads::Read};
use quorate_rpc::Fault;
use quorate_types::{Cluster, Committee, Format, Grantee, GroupName, Hash, KeyName, Millis, Suite};

/// How far a mandate has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MandateStage {
    /// It awaits a quorum's signatures.
    Proposed,
    /// It waits for its cooling-off, is vetoed, or has not reached most nodes.
    Waiting,
    /// Its holder can act.
    InForce,
    /// Too few of its signers are operators still. `Admin::renew_mandate` adds a signature.
    Unsigned,
    /// A node of its committees has left the roster, so operators must give it again.
    Stranded,
    /// Its time is over.
    Expired,
    /// The client that holds it is revoked. Only `Operator::mandates` finds that.
    HolderRevoked,
}

/// A mandate, by the nodes' signed word.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MandateStatus {
    /// The hash of the operators' order.
    pub order: Hash,
    /// How far it has come.
    pub stage: MandateStage,
    /// The beginning of its keys' names.
    pub prefix: KeyName,
    /// The client, or the group whose members may act.
    pub holder: Grantee,
    /// The most keys that are not destroyed.
    pub quota: u32,
    /// The keys that count against the quota: the median of the nodes' counts.
    pub used: u32,
    /// The suites of its keys.
    pub suites: Vec<Suite>,
    /// The committees of its keys.
    pub committees: Vec<Committee>,
    /// The group to which, and to whose named members, the holder may grant its keys.
    pub grant_within: Option<GroupName>,
    /// Its end; `None` if it lasts until operators end it.
    pub until: Option<Millis>,
    /// Whether its keys can be deleted sooner than seven days after the order.
    pub quick_deletion: bool,
    /// The signed order. Not a stable interface.
    #[doc(hidden)]
    pub posting: std::sync::Arc<VerifiedPosting>,
    is_current: bool,
}

impl MandateStatus {
    /// Returns whether most nodes state that it is the one in force, whatever keeps its holder from
    /// acting.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn is_current(&self) -> bool {
        self.is_current
    }

    /// Returns what keeps the holder from making keys, or soon will, with its cure.
    #[must_use]
    pub fn finding(&self) -> Option<Finding> {
        let Notice::Mandate(terms) = self.posting.notice() else { return None };
        let state = match self.stage {
            MandateStage::Proposed | MandateStage::Waiting => return None,
            MandateStage::InForce => MandateState::InForce,
            MandateStage::Unsigned => MandateState::Unsigned,
            MandateStage::Stranded => MandateState::Stranded,
            MandateStage::Expired => MandateState::Expired,
            MandateStage::HolderRevoked => MandateState::HolderRevoked,
        };
        rules::mandate(terms, state, self.used).map(Finding::new)
    }
}

/// The list of mandates.
impl Client {
    /// Lists mandates by prefix: all for an operator, and a client's own. Replaced ones are left out.
    ///
    /// # Errors
    /// Fails unless most nodes answer. A cluster of an earlier release has none.
    pub async fn mandates(&self) -> Result<Vec<MandateStatus>, Error> {
        let reading = self.read_mandates().await?;
        Ok(mandates_in(&self.cluster(), &reading))
    }

    /// Reads the section of the mandates. Fails unless most nodes show theirs.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub async fn read_mandates(&self) -> Result<Reading, Error> {
        let reading = self.read_board(Section::Mandates, None).await?;
        let most = Read::Statement.quorum(self.cluster().roster().nodes.len());
        let is_withheld =
            reading.withheld.iter().any(|hash| reading.holders(*hash).count() >= most);
        if (reading.by.len() < most && !reading.is_unknown()) || is_withheld {
            let text = "too few nodes show their mandates; try again when more answer";
            return Err(Error::party("the cluster", Fault::unavailable(text)));
        }
        Ok(reading)
    }
}

/// Lists the mandates in a reading of their section.
pub fn mandates_in(cluster: &Cluster, reading: &Reading) -> Vec<MandateStatus> {
    let sheet = reading.sheet();
    let annexes = reading.by.values().filter_map(|l| InForce::from_bytes(&l.body.annex).ok());
    let (annexes, ended): (Vec<_>, _) = (annexes.collect(), mandate::superseded(&sheet));
    let live = sheet.0.iter().filter(|(hash, _)| !ended.contains(hash));
    let mut listed: Vec<_> = live.filter_map(|(_, held)| status(cluster, held, &annexes)).collect();
    listed.sort_by(|a, b| (&a.0.prefix, a.1).cmp(&(&b.0.prefix, b.1)));
    let current: Vec<_> =
        listed.iter().filter(|l| l.0.is_current).map(|l| (l.0.prefix.clone(), l.1)).collect();
    listed.retain(|(own, at)| !current.iter().any(|(p, later)| *p == own.prefix && later > at));
    listed.into_iter().map(|(status, _)| status).collect()
}

/// Returns the status of a posting that gives a mandate, and its rank.
fn status(
    cluster: &Cluster,
    held: &Held,
    annexes: &[InForce],
) -> Option<(MandateStatus, (u64, Millis))> {
    let (given, order, roster) = (mandate::given(held)?, held.posting.hash(), cluster.roster());
    let counts = annexes.iter().filter_map(|annex| annex.0.iter().find(|u| u.posting == order));
    let mut counts: Vec<u32> = counts.map(|used| used.keys).collect();
    counts.sort_unstable();
    let is_current = 2 * counts.len() > annexes.len();
    let mut members = given.seats.iter().flat_map(|seat| seat.committee.members());
    let stage = if held.confirmed.is_none() {
        MandateStage::Proposed
    } else if given.until.is_some_and(|until| now() > until) {
        MandateStage::Expired
    } else if !is_current {
        MandateStage::Waiting
    } else if members.any(|m| roster.node(m.index).is_none_or(|n| n.identity != m.identity)) {
        MandateStage::Stranded
    } else if held.posting.has_quorum() {
        MandateStage::InForce
    } else {
        MandateStage::Unsigned
    };
    let status = MandateStatus {
        order,
        stage,
        prefix: given.prefix.clone(),
        holder: given.holder.clone(),
        quota: given.quota,
        used: counts.get(counts.len() / 2).copied().unwrap_or(0),
        suites: given.suites.clone(),
        committees: given.seats.iter().map(|seat| seat.committee.clone()).collect(),
        grant_within: given.grant_within.clone(),
        until: given.until,
        quick_deletion: given.quick_deletion,
        posting: held.posting.clone(),
        is_current,
    };
    Some((status, mandate::rank(held)))
}
