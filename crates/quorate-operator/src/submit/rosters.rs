//! Reviews and submits a chain that ends in a new roster. Nodes may have failed since it was written.

use crate::draft::{
    Admin, Notice,
    rosters::{KeyAtRisk, RosterChangeError, RosterDraft, seal},
};
use quorate_sdk::Error;
use quorate_types::{Cluster, Format, Millis, NodeIndex, Roster, RosterChain, SignedRoster};
use std::sync::Arc;

/// The losses that an operator accepts in a roster that is already written; none by default.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct RosterConsent {
    /// Continue even if keys are permanently lost, because too few nodes would hold a share.
    pub accept_lost_keys: bool,
    /// Void the orders that leaving operators have signed since the roster was written.
    pub void_late_orders: bool,
    /// Renew a node although, with others away, a key then has no spare share.
    pub accept_no_spare: bool,
}

/// A roster that the cluster has taken.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SubmittedRoster {
    /// The chain that ends in the roster.
    pub cluster: Arc<Cluster>,
    /// The unreachable nodes, which get the roster when they return.
    pub missing: Vec<NodeIndex>,
    /// The nodes at which the seal has put orders or epochs aside. The next seal decides about those.
    pub put_aside_at: Vec<NodeIndex>,
}

impl Admin<'_> {
    /// Checks a roster that another operator has written, and compares its seal with what the nodes
    /// report now. [`Admin::sign_roster`] signs the result.
    ///
    /// # Errors
    /// [`RosterChangeError::BadChain`], [`RosterChangeError::LosesKeys`].
    pub async fn review_roster(
        &self,
        RosterChain(chain): RosterChain,
        consent: RosterConsent,
    ) -> Result<RosterDraft, RosterChangeError> {
        self.catch_up_for(&chain).await?;
        let (follows, roster) = next_of(&self.operator.cluster(), &chain)?;
        self.require_operator()?;
        self.guard_chain(&chain, consent).await?;
        let seal = seal::review(self.operator, &roster).await;
        seal.notice().into_iter().for_each(|notice| self.notice(notice));
        Ok(RosterDraft { follows: Arc::new(follows), roster, seal, chain, discarded: Vec::new() })
    }

    /// Submits a roster with enough signatures. If it is sealed or removes an operator, it succeeds
    /// only once the nodes have signed that they follow it. A roster can be submitted again.
    ///
    /// # Errors
    /// [`RosterChangeError::LosesKeys`], [`RosterChangeError::LateOrders`],
    /// [`RosterChangeError::UndoesWithdrawals`], [`RosterChangeError::Unproven`];
    /// [`RosterChangeError::Call`] if signatures are missing.
    pub async fn submit_roster(
        &self,
        chain: &RosterChain,
        consent: RosterConsent,
    ) -> Result<SubmittedRoster, RosterChangeError> {
        self.admit_roster(&chain.0, consent).await?;
        let (submitted, unproven) = self.deliver_roster(&chain.0).await?;
        unproven.map_or(Ok(submitted), Err)
    }

    /// The first half of [`Admin::submit_roster`], which a roster that was drafted just now can skip.
    /// Not a stable interface.
    #[doc(hidden)]
    pub async fn admit_roster(
        &self,
        chain: &[SignedRoster],
        consent: RosterConsent,
    ) -> Result<(), RosterChangeError> {
        self.catch_up_for(chain).await?;
        let without_spare = self.guard_chain(chain, consent).await?;
        if let Some(next) = last_roster(chain) {
            let is_renewal = match Box::pin(self.operator.is_renewal(&next)).await {
                // Such a roster can be submitted while no node is up.
                Err(_) if consent.accept_lost_keys => false,
                known => known?,
            };
            let unaccepted = if consent.accept_no_spare { &[] } else { &without_spare[..] };
            if is_renewal {
                Box::pin(self.check_renewal(&next, false, unaccepted)).await?;
            }
        }
        match last_roster(chain).filter(|_| !consent.void_late_orders) {
            Some(next) => seal::refuse_outdated(self.operator, &next).await,
            None => Ok(()),
        }
    }

    /// The second half of [`Admin::submit_roster`]. Also returns [`RosterChangeError::Unproven`].
    /// Not a stable interface.
    #[doc(hidden)]
    pub async fn deliver_roster(
        &self,
        chain: &[SignedRoster],
    ) -> Result<(SubmittedRoster, Option<RosterChangeError>), RosterChangeError> {
        let operator = self.operator;
        // Checked at each delivery, since the discarded side takes orders until the fork has ended.
        if ends_fork(chain) {
            Box::pin(self.refuse_fork_losses(chain)).await?;
        }
        Box::pin(operator.announce_rosters(chain)).await?;
        // The winning chain may contradict this home's own, so the fork is ended first.
        if ends_fork(chain) {
            operator.end_fork(chain).await?;
        }
        if let Some(next) = last_roster(chain) {
            seal::require_stored(operator, &next).await?;
        }
        let missing = operator.put_rosters(chain).await?;
        let cluster = operator.cluster();
        let (put_aside_at, shortfall) = self.confirm_roster(&cluster).await;
        let version = cluster.roster().version;
        let unproven = shortfall.map(|cause| RosterChangeError::Unproven { version, cause });
        Ok((SubmittedRoster { cluster, missing, put_aside_at }, unproven))
    }

    /// Tries to fetch the newest roster.
    async fn catch_up_for(&self, chain: &[SignedRoster]) -> Result<(), Error> {
        // During a fork a coordinator may follow the losing side, so do not fetch its roster.
        if ends_fork_with_same_nodes(chain) { Ok(()) } else { self.catch_up().await }
    }

    /// Refuses a chain that could lose a key, or fork from a recovery. Returns the versions that it
    /// leaves without a spare member.
    async fn guard_chain(
        &self,
        chain: &[SignedRoster],
        consent: RosterConsent,
    ) -> Result<Vec<KeyAtRisk>, RosterChangeError> {
        last_roster(chain).map_or(Ok(()), |next| self.refuse_pledged(&next))?;
        let newest = self.operator.cluster().roster_hash();
        if let Some(next) = last_roster(chain).filter(|next| next.previous == newest) {
            check_date(&next, self.now())?;
            self.keep_owner_rule(&next).await?;
        }
        if consent.accept_lost_keys || ends_fork_with_same_nodes(chain) {
            return Ok(Vec::new());
        }
        // A roster that is already current takes no further node away, and the delivery reports a
        // chain without a valid one. The end of a fork can replace a longer chain.
        let known = self.operator.cluster();
        let is_new = |next: &Roster| match known.roster_at(next.version) {
            Some((held, _)) => held != next && ends_fork(chain),
            None => true,
        };
        match last_roster(chain).filter(is_new) {
            Some(next) => self.refuse_lost_keys(&next).await,
            None => Ok(Vec::new()),
        }
    }

    /// Asks the nodes whether they have the newest roster. Returns those that have put something
    /// aside, and the error if too few have the roster.
    async fn confirm_roster(&self, cluster: &Cluster) -> (Vec<NodeIndex>, Option<Error>) {
        let roster = cluster.roster();
        if self.operator.accepts_unproven() {
            self.notice(Notice::RosterUnproven { version: roster.version });
            return (Vec::new(), None);
        }
        let before = cluster.roster_at(roster.version - 1).map_or(roster, |(before, _)| before);
        // Other rosters take nobody's authority away, and can be submitted while no node is up.
        let removes_operator = before.operators.iter().any(|o| !roster.keeps(o));
        if !removes_operator && !cluster.seals(roster) {
            return (Vec::new(), None);
        }
        match self.operator.prove_roster().await {
            Ok((proof, nodes)) => {
                let holders = nodes.iter().filter(|(_, node)| node.held > 0);
                (holders.map(|(index, _)| *index).collect(), proof.shortfall)
            }
            Err(error) => (Vec::new(), Some(error)),
        }
    }
}

/// Refuses a roster from the future. Its date gives new identities their age, and a renewal's moves
/// their validity.
fn check_date(next: &Roster, now: Millis) -> Result<(), RosterChangeError> {
    /// The milliseconds by which an author's clock may be ahead.
    const MAX_AHEAD: u64 = 60 * 60 * 1000;
    if next.written_at <= now.plus(MAX_AHEAD) {
        return Ok(());
    }
    Err(RosterChangeError::Invalid(format!(
        "the roster is dated {}, and this computer's clock shows {now}: correct this clock, or have \
         its author correct theirs and write it again",
        next.written_at
    )))
}

fn ends_fork(chain: &[SignedRoster]) -> bool {
    let genesis = Cluster::from_genesis(chain.get(..1).unwrap_or_default()).ok();
    genesis.zip(last_roster(chain)).is_some_and(|(genesis, last)| genesis.falls_by(&last).is_some())
}

/// Returns whether a chain ends a fork and keeps the nodes of the roster before. The nonce alone does
/// not show that, since a roster's author chooses it.
fn ends_fork_with_same_nodes(chain: &[SignedRoster]) -> bool {
    let nodes = |chain: &[SignedRoster]| -> Option<Vec<_>> {
        Some(last_roster(chain)?.nodes.iter().map(|node| (node.index, node.identity)).collect())
    };
    ends_fork(chain) && chain.split_last().is_some_and(|(_, before)| nodes(before) == nodes(chain))
}

fn last_roster(chain: &[SignedRoster]) -> Option<Roster> {
    Roster::from_bytes(&chain.last()?.0.body).ok()
}

/// Splits a chain into its last roster and the verified cluster that this roster follows.
fn next_of(
    cluster: &Cluster,
    chain: &[SignedRoster],
) -> Result<(Cluster, Roster), RosterChangeError> {
    let bad = RosterChangeError::BadChain;
    let Some((last, known)) = chain.split_last() else { return Err(bad("it is empty".into())) };
    let roster = Roster::from_bytes(&last.0.body).map_err(|e| bad(e.to_string()))?;
    let follows = match cluster.extended(known) {
        // The usual case: this home knows every roster before the last one.
        Ok(None) => cluster.clone(),
        // This home may never have seen the winning side's rosters.
        Ok(Some(longer)) if ends_fork(chain) => longer,
        Ok(Some(_)) => {
            return Err(bad("it holds more than one new roster; submit the first".into()));
        }
        Err(error) => {
            // The chain contradicts ours, and is valid only if it resolves the fork against us.
            let other_chain = Cluster::verify(cluster.fingerprint(), known);
            let other_chain = other_chain.map_err(|e| bad(e.to_string()))?;
            match cluster.fork(&other_chain) {
                Some(fork) if other_chain.falls_by(&roster) == Some(fork.here) => other_chain,
                _ => return Err(bad(error.to_string())),
            }
        }
    };
    let newest = follows.roster().version;
    // Signing a roster that follows an older one would fork the chain.
    if roster.version != newest + 1 || roster.previous != follows.roster_hash() {
        return Err(bad(format!("its last roster does not follow version {newest}, the newest")));
    }
    Ok((follows, roster))
}
