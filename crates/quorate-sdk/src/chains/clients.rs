//! The clients that result from the applied orders.

use super::ChainReader;
use crate::error::Error;
use quorate_crypto::PublicKey;
use quorate_types::{
    Action, Grantee, ImportKey, KeyName, Millis, PartyName, Revised, RotateKey, VerifiedOrder,
    fork::fallen, history::Topic,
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

impl ChainReader {
    /// Reads the orders about clients, their grants and their groups.
    pub async fn access_orders(&self) -> Result<Vec<VerifiedOrder>, Error> {
        let topics = [Topic::Clients, Topic::Grants, Topic::Forks, Topic::Groups];
        let mut orders = Box::pin(self.recovered_births()).await?;
        orders.extend(self.history(&topics).await?);
        Ok(orders)
    }

    /// Returns the name under which orders know a client.
    pub(crate) async fn client_name(&self, client: PublicKey) -> Result<Option<PartyName>, Error> {
        let name =
            |entries: Vec<ClientEntry>| entries.into_iter().find(|e| e.client == client)?.name;
        match name(clients_from_orders(&self.history(&[Topic::Client(client)]).await?)) {
            Some(name) => Ok(Some(name)),
            // Only a grant can name a client that operators have never added.
            None => Ok(name(clients_from_orders(&self.access_orders().await?))),
        }
    }
}

/// Computes the clients and their grants from the orders, sorted by identity.
pub fn clients_from_orders(orders: &[VerifiedOrder]) -> Vec<ClientEntry> {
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
    let accesses = newest_revisions(orders, VerifiedOrder::access);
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
pub fn newest_revisions<'a, T>(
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
