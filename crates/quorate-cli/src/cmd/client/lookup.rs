//! The clients among which a command looks for a name.
//!
//! The complete list needs all orders, which a cluster with very many keys cannot send in time. A
//! revocation must not fail for that reason, so the registered clients then stand in.

use crate::failure::Failure;
use quorate_client::{Error, Operator, operator::ClientEntry};
use quorate_crypto::PublicKey;
use quorate_types::PartyName;
use std::collections::BTreeMap;

pub(crate) struct Lookup {
    pub(crate) clients: Vec<ClientEntry>,
    /// Whether grants, revoked clients and clients that only a grant names are included.
    pub(crate) is_complete: bool,
}

impl Lookup {
    pub(crate) async fn read(operator: &Operator) -> Result<Self, Failure> {
        let error = match operator.clients().await {
            Ok(clients) => return Ok(Self { clients, is_complete: true }),
            Err(error @ Error::Party { .. }) if !error.is_denied() => error,
            Err(error) => return Err(error.into()),
        };
        // If this fails too, the cause is not the number of orders.
        let Ok(added) = operator.added_clients().await else { return Err(error.into()) };
        eprintln!(
            "not all orders can be read now: only clients from `quorate client add` are known"
        );
        Ok(Self::from_added(&added))
    }

    fn from_added(added: &[(PartyName, PublicKey)]) -> Self {
        let mut owners: BTreeMap<&str, usize> = BTreeMap::new();
        added.iter().for_each(|(name, _)| *owners.entry(name.as_str()).or_default() += 1);
        let clients = added.iter().map(|(name, client)| {
            // A node that missed a revocation also lists the name's former owner. Neither gets the
            // name then, or a command could pick the wrong one.
            let name = (owners[name.as_str()] == 1).then(|| name.clone());
            ClientEntry { name, client: *client, revoked: false, grants: Vec::new() }
        });
        Self { clients: clients.collect(), is_complete: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::IdentityKey;

    #[test]
    fn name_with_two_owners_finds_neither() {
        let added = [("app", 1), ("batch", 2), ("app", 3)].map(|(name, seed)| {
            (name.parse().unwrap(), IdentityKey::from_seed(&[seed; 32]).public())
        });
        let clients = Lookup::from_added(&added).clients;
        let names: Vec<_> = clients.iter().map(|c| c.name.as_ref().map(|n| n.as_str())).collect();
        assert_eq!(names, [None, Some("batch"), None]);
    }
}
