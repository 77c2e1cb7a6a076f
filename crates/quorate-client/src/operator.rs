//! The operator's interface: it submits orders and rosters, and inspects the cluster.
//!
//! [`crate::admin`] drafts and signs orders on top of it.

mod arrivals;
mod authority;
mod backups;
mod births;
mod branches;
mod clients;
mod coordinators;
mod detour;
mod history;
mod keys;
mod orders;
mod paging;
mod parties;
mod recovery;
mod releases;
mod schedules;
pub(crate) mod submit;
mod withdrawals;

pub use arrivals::OrderCursor;
pub(crate) use authority::EarlierReleases;
pub use authority::{Current, Difference, Disputed, NodeStanding, Proof, SealDraft};
pub use branches::Branch;
pub use clients::{AccessOrders, ClientEntry, NEVER};
pub use history::HistoryBounds;
pub use keys::KeyFilter;
pub use parties::Beside;
#[doc(hidden)]
pub use releases::EarlierClients;
#[doc(hidden)]
pub use schedules::{ListedSchedule, ScheduleEnd, ScheduleScope};
pub use submit::{CarriedOut, Moved};

use crate::{
    board::waiting::Announced,
    client::Client,
    disk::home::Home,
    error::Error,
    evidence::log::Logs,
    network::{
        api::{ClusterStatus, CoordinatorTransport, OrdersApi},
        failover::first_success,
    },
    ssh_agent::{AgentError, SshAgent},
    timing::CALL_TIMEOUT,
};
use parties::{Links, Parties, Selection};
use quorate_crypto::IdentityKey;
use quorate_rpc::Deadline;
use quorate_types::{AuditEntry, Cluster, Endpoint, NodeIndex, RosterError, SignedRoster};
use std::{
    path::PathBuf,
    sync::{Arc, Mutex, atomic::AtomicBool},
};
use tokio::time::Instant;

/// The parties to which an operator connects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Via {
    /// The coordinators that the home or else the roster names.
    #[default]
    Coordinators,
    /// The coordinator at this address.
    Coordinator(Endpoint),
    /// The roster's node at this address, without a coordinator.
    Node(Endpoint),
}

/// An operator of one cluster.
#[derive(Debug)]
pub struct Operator {
    identity: IdentityKey,
    client: Client,
    parties: Arc<Parties>,
    is_unproven: AtomicBool,
    /// The value of [`Operator::rely_on`].
    basis: Mutex<Option<Current>>,
    /// For the orders of a batch, what is known to cool off.
    pub(crate) announced: Option<Arc<Announced>>,
}

impl Operator {
    /// Opens the operator of a home directory. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// [`Error::Home`]; [`Error::Invalid`] for a node that the roster does not have.
    pub fn open(
        home: impl Into<PathBuf>,
        passphrase: Option<&[u8]>,
        via: &Via,
    ) -> Result<Self, Error> {
        let home = Home::open(home)?;
        // Clients read lists and status through an `Operator` too.
        let identity = match home.workload() {
            Some(_) => IdentityKey::generate(&mut rand::rng()),
            None => home.identity(passphrase)?,
        };
        let mut builder = Client::builder().home(home.dir()).identity(identity.clone());
        // The embedded client and the operator's own calls both follow `via`.
        match via {
            Via::Node(_) => builder = builder.direct(),
            Via::Coordinator(endpoint) => builder = builder.coordinator(endpoint.clone()),
            Via::Coordinators => {}
        }
        let selection = Selection::new(via, || Ok(home.coordinators()?))?;
        let client = builder.build()?;
        client.0.pins.share_listings();
        let parties = Arc::new(Parties::new(identity.clone(), selection, &client)?);
        Ok(Self {
            client,
            identity,
            parties,
            is_unproven: AtomicBool::new(false),
            announced: None,
            basis: Mutex::default(),
        })
    }

    /// Opens the operator of a home directory with a coordinator that the operator runs itself, for
    /// when the roster's coordinators are lost. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// [`Error::Home`].
    pub fn open_beside(
        home: impl Into<PathBuf>,
        passphrase: Option<&[u8]>,
        coordinator: Beside,
    ) -> Result<Self, Error> {
        let home = Home::open(home)?;
        let identity = home.identity(passphrase)?;
        let Beside { endpoint, key } = &coordinator;
        let transport = CoordinatorTransport::beside(&identity, endpoint, *key)?;
        let client = Client::builder().home(home.dir()).identity(identity.clone());
        let client = client.transport(Arc::new(transport)).build()?;
        client.0.pins.share_listings();
        let selection = Selection::Beside(coordinator);
        let parties = Arc::new(Parties::new(identity.clone(), selection, &client)?);
        Ok(Self {
            client,
            identity,
            parties,
            is_unproven: AtomicBool::new(false),
            announced: None,
            basis: Mutex::default(),
        })
    }

    /// Returns the key with which the operator signs orders.
    #[must_use]
    pub fn identity(&self) -> &IdentityKey {
        &self.identity
    }

    /// Adds this operator's signature: the identity's, and that of the SSH key to which the newest
    /// roster binds it. The call blocks while the agent waits for a touch.
    ///
    /// # Errors
    /// [`AgentError`]; `signed` is then unchanged.
    pub fn sign(
        &self,
        signed: &mut quorate_types::Signed,
        label: quorate_crypto::hash::Label,
    ) -> Result<(), AgentError> {
        let cluster = self.cluster();
        SshAgent::from_env().sign_as(
            &self.identity,
            cluster.roster(),
            signed,
            label,
            cluster.fingerprint(),
        )
    }

    /// Returns this operator for a spawned task. Both use the same connections.
    pub(crate) fn for_task(&self) -> Self {
        Self {
            identity: self.identity.clone(),
            client: self.client.clone(),
            parties: Arc::clone(&self.parties),
            is_unproven: self.accepts_unproven().into(),
            basis: Mutex::default(),
            announced: self.announced.clone(),
        }
    }

    /// Like [`Self::for_task`], for many orders. They share one reading of what cools off.
    pub(crate) fn for_batch(&self) -> Self {
        Self { announced: Some(Arc::default()), ..self.for_task() }
    }

    /// Returns the connections to the parties of the newest known roster.
    pub(crate) fn links(&self) -> Arc<Links> {
        self.parties.links(&self.cluster())
    }

    /// Asks the parties that accept orders in turn, until one succeeds.
    async fn ask_parties<T, F>(&self, mut ask: impl FnMut(OrdersApi) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let (known, began) = (self.cluster(), Instant::now());
        let result = match self.ask_parties_once(&mut ask).await {
            Err(error) if self.deserves_retry(&known, began, &error).await => {
                self.ask_parties_once(ask).await
            }
            other => other,
        };
        result.map_err(|error| self.explain_outage(error))
    }

    /// Returns whether a coordinator that was left has returned, or strangers have answered whom a
    /// newer roster names.
    async fn deserves_retry(&self, known: &Cluster, began: Instant, error: &Error) -> bool {
        let client = &self.client.0;
        client.routes.lookout.has_returned(began, error).await
            || error.met_stranger() && client.find_parties(known, error).await
    }

    async fn ask_parties_once<T, F>(&self, mut ask: impl FnMut(OrdersApi) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let links = self.links();
        let detour = &links.detour;
        let ask = |(position, party)| {
            let asked = ask(party);
            async move { asked.await.inspect(|_| detour.note_success(position)) }
        };
        let parties = detour.in_turn(&links.orders);
        first_success(parties, |_| true, ask).await
    }

    /// Asks the coordinators of the newest roster in turn, until one succeeds.
    async fn ask_coordinators<T, F>(
        &self,
        mut ask: impl FnMut(Arc<CoordinatorTransport>) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        self.try_newer_roster().await;
        let (known, coordinators) = (self.cluster(), || self.links().coordinators.clone());
        let began = Instant::now();
        let result = match first_success(coordinators(), |_| true, &mut ask).await {
            Err(error) if self.deserves_retry(&known, began, &error).await => {
                first_success(coordinators(), |_| true, ask).await
            }
            other => other,
        };
        result.map_err(|error| self.explain_outage(error))
    }

    /// Adopts the newest roster, if this operator has not asked for it yet.
    pub(crate) async fn try_newer_roster(&self) {
        if let Err(error) = self.client.0.ask_roster_once().await {
            // An operator must still be able to inspect a cluster whose rosters have forked.
            tracing::warn!(%error, "cannot adopt a newer roster");
        }
    }

    /// Adds advice to the error of a call for which no coordinator was reachable.
    pub(crate) fn explain_outage(&self, error: Error) -> Error {
        let error = match self.parties.coordinators_asked(self.cluster().roster()) {
            Some(asked) => error.with_outage_advice(asked),
            None => error,
        };
        self.client.0.statements.explain_denial(error)
    }

    /// Returns the newest verified roster chain that the operator knows.
    #[must_use]
    pub fn cluster(&self) -> Arc<Cluster> {
        self.client.cluster()
    }

    /// Returns a client with the operator's identity, for reading keys and rosters.
    #[must_use]
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Delivers a longer roster chain to the cluster, and adopts it locally. Returns the
    /// unreachable nodes, which get the chain when they return.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the chain does not extend the known one; [`Error::Party`].
    pub async fn put_rosters(&self, chain: &[SignedRoster]) -> Result<Vec<NodeIndex>, Error> {
        let known = self.cluster();
        let invalid = |e: RosterError| Error::Invalid(e.to_string());
        let longer = known.extended(chain).map_err(invalid)?;
        // A chain that is already known is delivered again, since parties may still lack it.
        let newer = longer.as_ref().unwrap_or(&known);
        // Every party has the first roster. Send all others, so that a lagging one can catch up.
        let later = newer.chain().get(1..).unwrap_or_default();
        let delivered = self.ask_parties(|api| async move {
            match api.put_roster(later, Deadline::after(CALL_TIMEOUT)).await {
                Ok((version, missing)) if version >= newer.roster().version => Ok(missing),
                Ok((version, _)) => {
                    let offence = format!("did not take the roster: it has version {version}");
                    Err(Error::coordinator(&api.party, offence))
                }
                Err(fault) => Err(Error::party(&api.party, fault)),
            }
        });
        let missing = delivered.await?;
        // Adopt the chain last, so that this home never follows a roster that the cluster refused.
        self.client.0.adopt(newer.chain(), invalid)?;
        Ok(missing)
    }

    /// Fetches the health of the nodes, as a coordinator sees it.
    ///
    /// # Errors
    /// [`Error::Party`].
    pub async fn status(&self) -> Result<ClusterStatus, Error> {
        self.ask_coordinators(|coordinator| async move {
            coordinator.status(Deadline::after(CALL_TIMEOUT)).await
        })
        .await
    }

    /// Returns the audit logs of the nodes in the newest known roster.
    #[must_use]
    pub fn logs(&self) -> Logs {
        Logs::new(self.cluster(), self.links().coordinators.clone())
    }

    /// Fetches the newest entries of a node's audit log, with the number of the first. They are
    /// unverified: prefer [`Operator::log_tail`], which uses this only for release 0.1.0.
    ///
    /// # Errors
    /// [`Error::Party`].
    pub async fn audit_tail(
        &self,
        node: NodeIndex,
        count: u32,
    ) -> Result<(u64, Vec<AuditEntry>), Error> {
        self.ask_coordinators(|coordinator| async move {
            coordinator.audit_tail(node, count, Deadline::after(CALL_TIMEOUT)).await
        })
        .await
    }
}

impl Client {
    /// Returns an [`Operator`] with this client's identity, which may read its own keys' chains.
    /// Not a stable interface.
    ///
    /// # Errors
    /// [`Error::Invalid`] for an address that cannot be dialled.
    #[doc(hidden)]
    pub fn chain_reader(&self) -> Result<Operator, Error> {
        let identity = self.0.identity.clone();
        let selection = if self.0.routes.is_direct() {
            Selection::AnyNode
        } else {
            Selection::Coordinators(self.0.routes.endpoints().to_vec())
        };
        let parties = Arc::new(Parties::new(identity.clone(), selection, self)?);
        Ok(Operator {
            identity,
            client: self.clone(),
            parties,
            is_unproven: false.into(),
            announced: None,
            basis: Mutex::default(),
        })
    }
}
