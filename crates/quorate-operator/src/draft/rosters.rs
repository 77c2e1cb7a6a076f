//! The path of every new roster: edit, draft, sign, submit.

mod edit;
mod error;
mod fork;
mod guard;
mod losses;
mod newcomer;
mod pledge;
pub(crate) mod seal;

pub use self::{
    edit::NextRoster,
    error::{KeyAtRisk, RosterChangeError},
    fork::RosterFork,
    losses::{ForkConsent, ForkLosses},
    newcomer::NewOperator,
    seal::{SealState, hash_prefix},
};

use super::Admin;
use crate::ssh_agent::{AgentError, SshAgent};
use quorate_crypto::hash::Label;
use quorate_sdk::Error;
use quorate_types::{Cluster, Format, Millis, Roster, RosterChain, Signed, SignedRoster};
use std::sync::Arc;

/// A roster that has passed its checks, with all that its signer should see.
#[derive(Debug)]
pub struct RosterDraft {
    pub(crate) follows: Arc<Cluster>,
    pub(crate) roster: Roster,
    pub(crate) seal: SealState,
    /// The chain that ends in the roster, with the signatures that it has so far.
    pub(crate) chain: Vec<SignedRoster>,
    /// The rosters that it discards, if it ends a fork.
    pub(crate) discarded: Vec<Roster>,
}

impl RosterDraft {
    fn new(follows: Arc<Cluster>, roster: Roster, seal: SealState) -> Self {
        let mut chain = follows.chain().to_vec();
        chain.push(SignedRoster(Signed::unsigned(roster.to_bytes())));
        Self { follows, roster, seal, chain, discarded: Vec::new() }
    }

    /// The verified chain that the roster extends.
    #[must_use]
    pub fn follows(&self) -> &Cluster {
        &self.follows
    }

    /// The chain that ends in the roster, with the signatures that it has so far.
    #[must_use]
    pub fn chain(&self) -> RosterChain {
        RosterChain(self.chain.clone())
    }

    /// The new roster.
    #[must_use]
    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    /// What the roster's seal keeps and voids, or why it has none.
    #[must_use]
    pub fn seal(&self) -> &SealState {
        &self.seal
    }
}

/// A chain that ends in a newly signed roster.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SignedChain {
    /// The chain. Its text is the file that `quorate cluster sign` reads.
    pub chain: RosterChain,
    /// The number of valid signatures on the new roster.
    pub signatures: usize,
    /// The number of signatures that it needs.
    pub needed: usize,
}

/// A valid roster that loses no key without consent, before its seal. Not a stable interface.
#[doc(hidden)]
#[derive(Debug)]
pub struct CheckedRoster(NextRoster, Vec<KeyAtRisk>);

impl CheckedRoster {
    /// The roster, still without its seal.
    #[must_use]
    pub fn roster(&self) -> &Roster {
        &self.0.roster
    }

    /// The versions that keep exactly `t` proven shares.
    #[must_use]
    pub fn without_spare(&self) -> &[KeyAtRisk] {
        &self.1
    }
}

impl Admin<'_> {
    /// Starts the next roster as a copy of the newest one. Edit it, and pass it to
    /// [`Admin::draft_roster`].
    ///
    /// # Errors
    /// [`RosterChangeError::NoOperator`], [`RosterChangeError::Removed`].
    pub async fn next_roster(&self) -> Result<NextRoster, RosterChangeError> {
        match self.operator.client().refresh_roster().await {
            // A removed operator cannot read the newer roster, so the denial is the only sign of it.
            Err(error) if error.is_denied() => return Err(RosterChangeError::Removed(error)),
            // An unreachable coordinator must not prevent writing the roster that replaces it.
            Ok(()) | Err(Error::Party { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        self.require_operator()?;
        Ok(NextRoster::new(self.operator.cluster()))
    }

    /// Checks the next roster, and has the nodes prove that it loses no key. If it changes operators
    /// or nodes, or [`NextRoster::seal`] asks for it, it gets a seal, which is stored at the nodes.
    /// A roster that goes without the seal that it needs gives [`Notice::Unsealed`](super::Notice::Unsealed).
    ///
    /// # Errors
    /// [`RosterChangeError::LosesKeys`], [`RosterChangeError::Unsealable`], and the other refusals.
    pub async fn draft_roster(&self, next: NextRoster) -> Result<RosterDraft, RosterChangeError> {
        self.seal_roster(self.check_roster(next).await?).await
    }

    /// The first half of [`Admin::draft_roster`]. Not a stable interface.
    #[doc(hidden)]
    pub async fn check_roster(
        &self,
        mut next: NextRoster,
    ) -> Result<CheckedRoster, RosterChangeError> {
        let NextRoster { cluster, roster, newcomers, .. } = &mut next;
        // The checks below compare with the newest roster, and signing would fork the chain.
        if cluster.roster_hash() != self.operator.cluster().roster_hash() {
            return Err(RosterChangeError::Stale);
        }
        newcomer::refuse_unproven(cluster, roster, newcomers)?;
        // A roster is valid only with its nodes in ascending order.
        roster.nodes.sort_by_key(|n| n.index);
        link(roster, cluster, self.now())?;
        // If the previous roster resolved a fork or has a seal, its nonce must not be inherited.
        roster.nonce = cluster.at(1).map_or(roster.nonce, |(genesis, _)| genesis.nonce);
        roster.check().map_err(RosterChangeError::invalid)?;
        self.refuse_pledged(&next.roster)?;
        self.keep_owner_rule(&next.roster).await?;
        let without_spare = match next.accept_lost_keys {
            true => Vec::new(),
            false => self.refuse_lost_keys(&next.roster).await?,
        };
        Ok(CheckedRoster(next, without_spare))
    }

    /// The second half of [`Admin::draft_roster`]. Not a stable interface.
    #[doc(hidden)]
    pub async fn seal_roster(
        &self,
        CheckedRoster(mut next, _): CheckedRoster,
    ) -> Result<RosterDraft, RosterChangeError> {
        let seal = seal::attach(self.operator, &mut next).await?;
        seal.notice().into_iter().for_each(|notice| self.notice(notice));
        Ok(RosterDraft::new(next.cluster, next.roster, seal))
    }

    /// Adds this operator's signature to a roster that it has drafted or
    /// [reviewed](Admin::review_roster). The signature is its decision, so check the draft first.
    ///
    /// # Errors
    /// [`AgentError`] if the operator's SSH key does not sign.
    pub fn sign_roster(&self, draft: &RosterDraft) -> Result<SignedChain, AgentError> {
        let fingerprint = draft.follows.fingerprint();
        let mut chain = draft.chain.clone();
        let SignedRoster(last) = chain.last_mut().expect("a draft's chain ends in its roster");
        let (agent, identity) = (SshAgent::from_env(), self.operator.identity());
        let follows = draft.follows.roster();
        agent.sign_as(identity, follows, last, Label::SIG_ROSTER, fingerprint)?;
        // A discarded side of a fork may bind another SSH key. If that key is lost, the
        // operator still counts on this side, and the result shows what is lacking.
        for roster in &draft.discarded {
            if !roster
                .operator_signers(last, Label::SIG_ROSTER, fingerprint)
                .contains(&identity.public())
            {
                match agent.sign_as(identity, roster, last, Label::SIG_ROSTER, fingerprint) {
                    Ok(()) | Err(AgentError::NoAgent | AgentError::KeyAbsent(_)) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        let count = |roster: &Roster| {
            let valid = roster.operator_signers(last, Label::SIG_ROSTER, fingerprint);
            (valid.len(), usize::from(roster.quorum))
        };
        // The preceding roster's operators authorise this one. Every discarded roster must consent
        // too, or one side of a fork could oust the other's operators.
        let (signatures, needed) = (draft.discarded.iter().chain([draft.follows.roster()]))
            .map(count)
            .max_by_key(|(present, needed)| needed.saturating_sub(*present))
            .unwrap_or((0, 1));
        Ok(SignedChain { chain: RosterChain(chain), signatures, needed })
    }

    pub(crate) async fn keep_owner_rule(&self, next: &Roster) -> Result<(), RosterChangeError> {
        let objection = Box::pin(self.operator.owner_objection_to(next)).await;
        objection.map_or(Ok(()), |objection| Err(RosterChangeError::Invalid(objection)))
    }

    pub(crate) fn require_operator(&self) -> Result<(), RosterChangeError> {
        let own = self.operator.identity().public();
        let is_operator = self.operator.cluster().roster().is_operator(&own);
        if is_operator { Ok(()) } else { Err(RosterChangeError::NoOperator) }
    }
}

/// Makes a roster the successor of a chain's newest one.
fn link(roster: &mut Roster, cluster: &Cluster, now: Millis) -> Result<(), RosterChangeError> {
    let version = cluster.roster().version.checked_add(1);
    roster.version = version.ok_or(RosterChangeError::NoVersionLeft)?;
    roster.previous = cluster.roster_hash();
    roster.written_at = now;
    Ok(())
}
