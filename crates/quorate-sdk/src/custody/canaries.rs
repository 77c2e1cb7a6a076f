//! Reads, signs and publishes canaries.

use crate::{
    client::{Client, Inner},
    error::{Error, Missing, NodeRef},
    network::{failover::Failures, transport::Transport},
    timing::CLOCK_SLACK_MILLIS,
};
use quorate_quorum::merge_canaries;
use quorate_rpc::{Deadline, FaultKind, v1::CanariesRequest};
use quorate_types::{
    Canaries, Canary, CanaryError, CanaryState, Format, NodeIndex, VerifiedCanary, canary::majority,
};
use std::time::Duration;

/// # Read and publish canaries
impl Client {
    /// Fetches the newest canary of each node. A canary never goes back behind one that this home
    /// has seen. A cluster of an older release has none.
    ///
    /// ```no_run
    /// # use quorate_sdk::{Client, Millis, NodeIndex};
    /// # async fn example(client: Client, node: NodeIndex, now: Millis) -> Result<(), quorate_sdk::Error> {
    /// let canaries = client.canaries().await?;
    /// println!("{:?}", canaries.state(node, now));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::Party`] if no node answers.
    pub async fn canaries(&self) -> Result<Canaries, Error> {
        self.0.exchange_canaries(rand::random(), None).await
    }

    /// Signs, as a node's administrator, that nothing compels them. This is a person's act: a
    /// program that calls it on a timer defeats the canary.
    ///
    /// # Errors
    /// [`Error::Invalid`] if this identity is not the administrator or has withdrawn, for a life
    /// above 92 days, and if too few nodes answer or agree with the local clock.
    pub async fn declare_canary(
        &self,
        node: NodeIndex,
        life: Duration,
    ) -> Result<VerifiedCanary, Error> {
        // The nodes' reports bring the fresh time stamps that the declaration is signed over.
        let canaries = self.canaries().await?;
        let own_canary = self.own_canary(&canaries, node)?;
        let now = (self.0.clock)();
        // A withdrawal outranks every declaration of its appointment, so nodes would ignore this.
        if own_canary.state(now) == CanaryState::Withdrawn {
            let text = "the canary was withdrawn; operators must appoint an administrator again";
            return Err(Error::Invalid(text.into()));
        }
        let cluster = self.cluster();
        let mut stamps = canaries.stamps(&cluster);
        // One node with a slow clock would otherwise make the declaration lapse early.
        stamps.retain(|stamp| stamp.body.0.0.abs_diff(now.0) <= CLOCK_SLACK_MILLIS);
        let life = u64::try_from(life.as_millis()).unwrap_or(u64::MAX);
        // Verify it as a node would, so that too few stamps fail here and not at publication.
        Ok(own_canary
            .canary()
            .declared(&cluster, stamps, life, &self.0.identity)
            .verify(&cluster)?)
    }

    /// Signs, as a node's administrator, the withdrawal of its canary. Any party of the cluster can
    /// publish it later.
    ///
    /// # Errors
    /// [`Error::Invalid`] if this identity is not the administrator.
    pub async fn withdraw_canary(&self, node: NodeIndex) -> Result<VerifiedCanary, Error> {
        let canaries = match self.canaries().await {
            // An administrator who is cut off can still sign, and pass the withdrawal on by hand.
            Err(Error::Party { .. }) => self.0.with_pinned_canaries(Canaries::default())?,
            other => other?,
        };
        let cluster = self.cluster();
        let own_canary = self.own_canary(&canaries, node)?.canary();
        Ok(own_canary.withdrawn(cluster.fingerprint(), &self.0.identity).verify(&cluster)?)
    }

    /// Delivers an appointment, a declaration or a withdrawal to all nodes. Returns those that have
    /// stored it. Coordinators bring it to the others.
    ///
    /// # Errors
    /// [`Error::NoQuorum`] if less than a majority has stored it; [`Error::Invalid`] if it does not
    /// verify or is superseded.
    pub async fn publish_canary(&self, canary: &Canary) -> Result<Vec<NodeIndex>, Error> {
        self.0.ask_roster_once().await?;
        let cluster = self.cluster();
        let canary = canary.verify(&cluster)?;
        let canaries = self.0.exchange_canaries(rand::random(), Some(&canary)).await?;
        // `holders` also counts nodes with a newer canary, which would look like a success.
        if canaries.get(canary.appointment().node).is_some_and(|held| held.supersedes(&canary)) {
            return Err(Error::Invalid("the nodes hold a newer canary of this node".into()));
        }
        let holders = canaries.holders(&canary);
        let roster = cluster.roster();
        // Readers wait for a majority too, so each of them meets one of these holders.
        if holders.len() >= majority(roster) {
            return Ok(holders);
        }
        let lacking = roster.nodes.iter().filter(|node| !holders.contains(&node.index));
        let missing = lacking.map(|node| Missing {
            node: NodeRef::from_roster(roster, node.index),
            reason: "has not stored the canary".into(),
        });
        Err(Error::NoQuorum {
            missing: missing.collect(),
            needed: majority(roster),
            got: holders.len(),
        })
    }

    fn own_canary<'a>(
        &self,
        canaries: &'a Canaries,
        node: NodeIndex,
    ) -> Result<&'a VerifiedCanary, Error> {
        let own_canary =
            canaries.get(node).filter(|c| c.appointment().administrator == self.identity());
        own_canary.ok_or_else(|| {
            Error::Invalid(format!("operators have not appointed this identity for node {node}"))
        })
    }
}

impl Inner {
    /// Tries each route until a majority has reported, and has stored the canary to deliver.
    pub(crate) async fn exchange_canaries(
        &self,
        nonce: [u8; 32],
        deliver: Option<&VerifiedCanary>,
    ) -> Result<Canaries, Error> {
        self.ask_roster_once().await?;
        let support = |canaries: &Canaries| {
            deliver.map_or(canaries.reporters(), |c| canaries.holders(c).len())
        };
        let mut results = Vec::new();
        let mut failures = Failures::default();
        for route in self.routes.in_order() {
            match self.canaries_from(route.transport(), nonce, deliver).await {
                Ok(canaries) if support(&canaries) >= majority(self.cluster().roster()) => {
                    return Ok(canaries);
                }
                Ok(canaries) => results.push(canaries),
                Err(error) => failures.add(error),
            }
        }
        // A minority's reports can still show a withdrawal, so they are better than an error.
        let best = results.into_iter().max_by_key(support);
        best.ok_or_else(|| self.explain_outage(failures.into_error()))
    }

    async fn canaries_from(
        &self,
        transport: &dyn Transport,
        nonce: [u8; 32],
        deliver: Option<&VerifiedCanary>,
    ) -> Result<Canaries, Error> {
        let deliver = deliver.iter().map(|canary| canary.canary().to_bytes()).collect();
        let request = CanariesRequest { nonce: nonce.to_vec(), deliver };
        let response = match transport.canaries(request, Deadline::after(self.timeout)).await {
            // An older release reports nothing, which leaves every canary unconfirmed.
            Err(fault) if fault.kind == FaultKind::Unimplemented => {
                return self.with_pinned_canaries(Canaries::default());
            }
            other => other.map_err(|fault| Error::party(&transport.party(), fault))?,
        };
        let mut canaries = merge_canaries(&self.cluster(), &nonce, &response);
        if canaries.reporters() < response.reports.len() {
            // A report or a canary may depend on a roster that is not known here yet.
            self.refresh_roster_from(transport).await?;
            canaries = merge_canaries(&self.cluster(), &nonce, &response);
        }
        self.with_pinned_canaries(canaries)
    }

    /// Adds the pinned canaries, and pins those that are newer.
    fn with_pinned_canaries(&self, mut canaries: Canaries) -> Result<Canaries, Error> {
        // Comparing and storing are one step, or a concurrent call could pin an older canary last.
        let _turn = self.trusted.lock();
        let cluster = self.cluster();
        for node in cluster.roster().nodes.iter().map(|node| node.index) {
            let pinned = self.pins.canary(node)?;
            if pinned.as_ref() == canaries.get(node).map(VerifiedCanary::canary) {
                continue;
            }
            if let Some(pinned) = pinned.and_then(|pinned| pinned.verify(&cluster).ok()) {
                // `add` keeps the newer of the two, so a withdrawal that was seen stays in effect.
                canaries.add(&cluster, pinned);
            }
            if let Some(newest) = canaries.get(node) {
                self.pins.put_canary(node, newest.canary())?;
            }
        }
        Ok(canaries)
    }
}

impl From<CanaryError> for Error {
    fn from(error: CanaryError) -> Self {
        Self::Invalid(error.to_string())
    }
}
