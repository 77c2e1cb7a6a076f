//! The clients and groups that result from the applied orders.

use super::{HistoryBounds, Operator};
use crate::error::Error;
use quorate_crypto::PublicKey;
use quorate_types::{
    Action, Grantee, ImportKey, KeyName, Millis, PartyName, Revised, RotateKey, SetGroup,
    VerifiedOrder, fork::fallen, history::Topic,
};
use std::collections::{BTreeMap, BTreeSet};

/// The time that represents a grant without an end: the last millisecond of the year 9999.
pub const NEVER: Millis = Millis(253_402_300_799_999);

/// A client with its grants, according to the orders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientEntry {
    /// The client's name; `None` if only a revocation mentions the client.
    pub name: Option<PartyName>,
    /// The client's public key.
    pub client: PublicKey,
    /// Whether operators have revoked the client.
    pub revoked: bool,
    /// The granted keys, each with the grant's end or [`NEVER`].
    pub grants: Vec<(KeyName, Millis)>,
}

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
        let topics = [Topic::Clients, Topic::Grants, Topic::Forks, Topic::Groups];
        let mut orders = Box::pin(operator.recovered_births()).await?;
        orders.extend(operator.history(&topics).await?);
        Ok(Self(orders))
    }

    /// Reads the orders about clients, and those about grants only if one names another client.
    ///
    /// # Errors
    /// The same as for [`Operator::orders`].
    pub async fn about_clients(operator: &Operator) -> Result<Self, Error> {
        let all = HistoryBounds::default();
        match operator.indexed(&[Topic::Clients], all).await? {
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
        newest(&self.0, VerifiedOrder::group).into_iter().cloned().collect()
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
        let mut orders = match self.indexed(&[Topic::Clients], all).await? {
            Some(found) => found.oldest_first(all),
            None => self.listed_orders(true).await?,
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

    /// Returns the name under which orders know a client.
    pub(crate) async fn client_name(&self, client: PublicKey) -> Result<Option<PartyName>, Error> {
        let name =
            |entries: Vec<ClientEntry>| entries.into_iter().find(|e| e.client == client)?.name;
        match name(clients_from_orders(&self.history(&[Topic::Client(client)]).await?)) {
            Some(name) => Ok(Some(name)),
            // Only a grant can name a client that operators have never added.
            None => Ok(name(self.clients().await?)),
        }
    }
}

/// Computes the clients and their grants from the orders, sorted by identity.
fn clients_from_orders(orders: &[VerifiedOrder]) -> Vec<ClientEntry> {
    let mut clients = BTreeMap::new();
    // Orders on the discarded branch of a fork have no effect.
    let fallen = fallen(orders);
    for order in orders.iter().filter(|o| !fallen.contains(&o.hash())) {
        match &order.order().action {
            Action::AddClient { name, client } => {
                entry(&mut clients, *client).name = Some(name.clone());
            }
            Action::RevokeClient { client } => entry(&mut clients, *client).revoked = true,
            // Only the newest revision counts; the loop below handles the grants.
            Action::SetAccess(_) | Action::SetGroup(_) => {}
            Action::ResolveFork(_)
            | Action::Reshare(_)
            | Action::SetKeyState(_)
            | Action::ExportKey(_) => {}
            // This order ends a schedule and creates no version.
            Action::RotateKey(RotateKey { times: 0, .. }) => {}
            Action::CreateKey(create)
            | Action::ImportKey(ImportKey { create, .. })
            | Action::RotateKey(RotateKey { create, .. }) => {
                for grant in &create.grants {
                    let entry = entry(&mut clients, grant.client);
                    // The name from `AddClient` takes precedence over the one in a grant.
                    entry.name.get_or_insert_with(|| grant.name.clone());
                    let until = grant.until(order.order().issued_at).unwrap_or(NEVER);
                    entry.grants.push((create.name.clone(), until));
                }
            }
        }
    }
    let accesses = newest(orders, VerifiedOrder::access);
    // An access order replaces the grants from the orders that created the key's versions.
    let replaced: BTreeSet<&KeyName> = accesses.iter().map(|access| &access.name).collect();
    clients.values_mut().for_each(|c| c.grants.retain(|(key, _)| !replaced.contains(key)));
    for access in accesses {
        for grant in &access.grants {
            let Grantee::Client { client, name } = &grant.to else { continue };
            let entry = entry(&mut clients, *client);
            entry.name.get_or_insert_with(|| name.clone());
            entry.grants.push((access.name.clone(), grant.until.unwrap_or(NEVER)));
        }
    }
    clients.into_values().collect()
}

/// Returns a client's entry, which is created at its first mention.
fn entry(clients: &mut BTreeMap<PublicKey, ClientEntry>, client: PublicKey) -> &mut ClientEntry {
    clients.entry(client).or_insert(ClientEntry {
        name: None,
        client,
        revoked: false,
        grants: Vec::new(),
    })
}

/// Returns the highest revision for each subject, among the actions that `select` picks.
fn newest<'a, T>(
    orders: &'a [VerifiedOrder],
    select: impl Fn(&'a VerifiedOrder) -> Option<&'a T>,
) -> Vec<&'a T> {
    let mut by_subject: BTreeMap<Revised, (u64, &T)> = BTreeMap::new();
    for order in orders {
        let (Some(set), Some((subject, revision))) =
            (select(order), order.order().action.revises())
        else {
            continue;
        };
        // Of two orders with one revision the first stays, as it does at the nodes.
        if by_subject.get(&subject).is_none_or(|(known, _)| *known < revision) {
            by_subject.insert(subject, (revision, set));
        }
    }
    by_subject.into_values().map(|(_, set)| set).collect()
}
