//! The clients and groups that result from the applied orders.

use crate::operator::Operator;
use quorate_crypto::PublicKey;
use quorate_sdk::{
    Error,
    internal::{ClientEntry, HistoryBounds, clients_from_orders, newest_revisions},
};
use quorate_types::{PartyName, SetGroup, VerifiedOrder, history::Topic};

/// Orders about clients, grants or groups, from which lists are computed. Not a stable interface.
#[doc(hidden)]
#[derive(Debug)]
#[non_exhaustive]
pub struct AccessOrders(pub Vec<VerifiedOrder>);

impl AccessOrders {
    /// Wraps orders that the caller has read, oldest first.
    #[must_use]
    pub fn new(orders: Vec<VerifiedOrder>) -> Self {
        Self(orders)
    }

    /// Reads the orders about clients, their grants and their groups.
    ///
    /// # Errors
    /// The same as for [`Operator::orders`].
    pub async fn all(operator: &Operator) -> Result<Self, Error> {
        operator.reader.access_orders().await.map(Self)
    }

    /// Reads the orders about clients, and those about grants only if one names another client.
    ///
    /// # Errors
    /// The same as for [`Operator::orders`].
    pub async fn about_clients(operator: &Operator) -> Result<Self, Error> {
        let all = HistoryBounds::default();
        match operator.reader.indexed(&[Topic::Clients], all).await? {
            Some(found) if found.has_unregistered => Self::all(operator).await,
            Some(found) => Ok(Self(found.oldest_first(all))),
            None => operator.orders().await.map(Self),
        }
    }

    /// Reads the newest order of each group.
    ///
    /// # Errors
    /// The same as for [`Operator::orders`].
    pub async fn about_groups(operator: &Operator) -> Result<Self, Error> {
        operator.history(&[Topic::Groups]).await.map(Self)
    }

    /// Returns the clients that these orders name.
    #[must_use]
    pub fn clients(&self) -> Vec<ClientEntry> {
        clients_from_orders(&self.0)
    }

    /// Returns the groups that these orders set.
    #[must_use]
    pub fn groups(&self) -> Vec<SetGroup> {
        newest_revisions(&self.0, VerifiedOrder::group).into_iter().cloned().collect()
    }
}

impl Operator {
    /// Lists the clients and their grants. This reads the grants of all keys;
    /// [`Operator::known_clients`] does not.
    ///
    /// # Errors
    /// The same as for [`Operator::orders`].
    pub async fn clients(&self) -> Result<Vec<ClientEntry>, Error> {
        Ok(AccessOrders::all(self).await?.clients())
    }

    /// Lists the clients like [`Operator::clients`], but leaves their `grants` empty. It reads only
    /// the orders about clients, unless a grant names a client that operators have never added.
    ///
    /// # Errors
    /// The same as for [`Operator::orders`].
    pub async fn known_clients(&self) -> Result<Vec<ClientEntry>, Error> {
        let mut clients = AccessOrders::about_clients(self).await?.clients();
        clients.iter_mut().for_each(|client| client.grants.clear());
        Ok(clients)
    }

    /// Lists the names and keys of the clients that operators have added and not revoked.
    ///
    /// # Errors
    /// The same as for [`Operator::orders`].
    pub async fn added_clients(&self) -> Result<Vec<(PartyName, PublicKey)>, Error> {
        let all = HistoryBounds::default();
        let mut orders = match self.reader.indexed(&[Topic::Clients], all).await? {
            Some(found) => found.oldest_first(all),
            None => self.reader.listed_orders(true).await?,
        };
        // A party of an earlier release sends all orders, whose grants can name further clients.
        orders
            .retain(|order| order.order().action.client().is_some() || order.resolves().is_some());
        let clients = clients_from_orders(&orders).into_iter().filter(|entry| !entry.revoked);
        Ok(clients.filter_map(|entry| Some((entry.name?, entry.client))).collect())
    }

    /// Lists the groups, according to their newest orders.
    ///
    /// # Errors
    /// The same as for [`Operator::orders`].
    pub async fn groups(&self) -> Result<Vec<SetGroup>, Error> {
        Ok(AccessOrders::about_groups(self).await?.groups())
    }
}
