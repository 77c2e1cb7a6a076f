//! Reads the chains of orders. A client needs that to propose a key, and an operator for every draft.

mod births;
pub(crate) mod clients;
mod detour;
pub(crate) mod history;
mod orders;
pub(crate) mod paging;
pub(crate) mod parties;

use crate::{
    client::Client,
    error::Error,
    network::{
        api::{CoordinatorTransport, OrdersApi},
        failover::first_success,
    },
};
use parties::{Links, Parties, Selection};
use quorate_crypto::IdentityKey;
use quorate_types::Cluster;
use std::sync::Arc;
use tokio::time::Instant;

/// A client with connections to the parties that keep orders. Clones share the connections.
#[derive(Clone, Debug)]
pub struct ChainReader {
    client: Client,
    parties: Arc<Parties>,
}

impl ChainReader {
    /// Connects to the selected parties of the client's roster.
    pub fn new(client: &Client, selection: Selection) -> Result<Self, Error> {
        Ok(Self { client: client.clone(), parties: Arc::new(Parties::new(selection, client)?) })
    }

    /// Connects to the parties that the client itself uses.
    pub fn from_client(client: &Client) -> Result<Self, Error> {
        let routes = &client.0.routes;
        match routes.is_direct() {
            true => Self::new(client, Selection::AnyNode),
            false => Self::new(client, Selection::Coordinators(routes.endpoints().to_vec())),
        }
    }

    /// Returns the client, which verifies all that is read.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the key with which the connections authenticate.
    pub fn identity(&self) -> &IdentityKey {
        &self.client.0.identity
    }

    /// Returns the selected parties.
    pub fn parties(&self) -> &Parties {
        &self.parties
    }

    /// Returns the connections to the parties of the newest known roster.
    pub fn links(&self) -> Arc<Links> {
        self.parties.links(&self.client.cluster())
    }

    /// Asks the parties that accept orders in turn, until one succeeds.
    pub async fn ask_parties<T, F>(&self, mut ask: impl FnMut(OrdersApi) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let (known, began) = (self.client.cluster(), Instant::now());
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
    pub async fn ask_coordinators<T, F>(
        &self,
        mut ask: impl FnMut(Arc<CoordinatorTransport>) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        self.try_newer_roster().await;
        let (known, coordinators) = (self.client.cluster(), || self.links().coordinators.clone());
        let began = Instant::now();
        let result = match first_success(coordinators(), |_| true, &mut ask).await {
            Err(error) if self.deserves_retry(&known, began, &error).await => {
                first_success(coordinators(), |_| true, ask).await
            }
            other => other,
        };
        result.map_err(|error| self.explain_outage(error))
    }

    /// Adopts the newest roster, if the client has not asked for it yet.
    pub async fn try_newer_roster(&self) {
        if let Err(error) = self.client.0.ask_roster_once().await {
            // An operator must still be able to inspect a cluster whose rosters have forked.
            tracing::warn!(target: "quorate_client::operator", %error, "cannot adopt a newer roster");
        }
    }

    /// Adds advice to the error of a call for which no coordinator was reachable.
    pub fn explain_outage(&self, error: Error) -> Error {
        let error = match self.parties.coordinators_asked(self.client.cluster().roster()) {
            Some(asked) => error.with_outage_advice(asked),
            None => error,
        };
        self.client.0.statements.explain_denial(error)
    }
}
