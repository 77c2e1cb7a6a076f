//! The clients of a cluster, and their grants in the orders that create key versions.

use super::{Admin, AdminError};
use quorate_crypto::PublicKey;
use quorate_sdk::internal::ClientEntry;
use quorate_types::{
    Action, Grant, Millis, Order, PartyName, ids::parse_public_key, order::MAX_GRANT_LIFE,
};

/// The clients that get a new key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Clients {
    /// None, until [`Admin::grant`] names some.
    #[default]
    Nobody,
    /// The clients with these names.
    Named(Vec<String>),
    /// All clients that are known and not revoked at this time.
    All,
}

impl Admin<'_> {
    /// Drafts the order that makes a client known, so that keys can be granted to it.
    ///
    /// # Errors
    /// [`AdminError::RevokedKey`]; [`AdminError::Invalid`] if another client has the name.
    pub async fn add_client(&self, name: PartyName, key: PublicKey) -> Result<Order, AdminError> {
        let (known, order) = tokio::join!(
            Box::pin(self.operator.known_clients()),
            Box::pin(self.operator.draft_client(name.clone(), key, self.life))
        );
        let known = known?;
        if known.iter().any(|k| k.client == key && k.revoked) {
            return Err(AdminError::RevokedKey(name));
        }
        // Keys are granted by name, so a name must identify one active client.
        if known.iter().any(|k| k.name.as_ref() == Some(&name) && k.client != key && !k.revoked) {
            let rule = format!("another client is called {name}; revoke it first");
            return Err(AdminError::Invalid(rule));
        }
        Ok(order?)
    }

    /// Drafts the order that ends all access of a client, permanently.
    ///
    /// # Errors
    /// [`AdminError::Call`].
    pub async fn revoke_client(&self, client: PublicKey) -> Result<Order, AdminError> {
        let heads = self.operator.heads(None).await?;
        Ok(self.order(Action::RevokeClient { client }, heads.policy))
    }

    /// Lists the clients that can get a grant.
    pub(super) async fn active_clients(&self) -> Result<Vec<(PartyName, PublicKey)>, AdminError> {
        let clients = match self.operator.known_clients().await {
            // An importing owner may be unknown to the cluster. Operators grant the key afterwards.
            Err(error) if error.is_denied() => Vec::new(),
            clients => clients?,
        };
        Ok(active(clients))
    }

    /// Returns the grants whose clients are not revoked.
    pub(super) async fn unrevoked(&self, grants: &[Grant]) -> Result<Vec<Grant>, AdminError> {
        Ok(unrevoked(&self.operator.known_clients().await?, grants))
    }
}

pub(super) fn active(clients: Vec<ClientEntry>) -> Vec<(PartyName, PublicKey)> {
    let active = clients.into_iter().filter(|c| !c.revoked);
    active.filter_map(|c| Some((c.name?, c.client))).collect()
}

pub(super) fn unrevoked(clients: &[ClientEntry], grants: &[Grant]) -> Vec<Grant> {
    let is_revoked = |g: &Grant| clients.iter().any(|c| c.client == g.client && c.revoked);
    grants.iter().filter(|grant| !is_revoked(grant)).cloned().collect()
}

/// Finds a registered, unrevoked client by name or public key.
///
/// # Errors
/// [`AdminError::UnknownClient`]; [`AdminError::Invalid`] for a revoked one.
pub fn find_client(
    known: &[ClientEntry],
    text: &str,
) -> Result<(PartyName, PublicKey), AdminError> {
    let key = parse_public_key(text).ok();
    let (revoked, active): (Vec<_>, Vec<_>) = known
        .iter()
        .filter(|c| c.name.as_ref().is_some_and(|n| n.as_str() == text) || Some(c.client) == key)
        .partition(|c| c.revoked);
    // A revoked client's name can be reused, so an active match takes precedence.
    if let Some(ClientEntry { name: Some(name), client, .. }) = active.first() {
        return Ok((name.clone(), *client));
    }
    if !revoked.is_empty() {
        let rule = format!("client {text} was revoked permanently: give its owner a new key");
        return Err(AdminError::Invalid(rule));
    }
    let names = known.iter().filter(|c| !c.revoked).filter_map(|c| c.name.as_ref());
    Err(AdminError::UnknownClient(text.to_owned(), names.map(PartyName::to_string).collect()))
}

/// Builds grants for the wanted ones of the known clients.
///
/// # Errors
/// [`AdminError::UnknownClient`].
pub fn grants(
    known: &[(PartyName, PublicKey)],
    wanted: &Clients,
    expires_at: Millis,
) -> Result<Vec<Grant>, AdminError> {
    let all: Vec<String> = known.iter().map(|(name, _)| name.to_string()).collect();
    let wanted = match wanted {
        Clients::Nobody => &[][..],
        Clients::Named(names) => names,
        Clients::All => &all,
    };
    // The filter below would silently skip a mistyped name.
    if let Some(stranger) = wanted.iter().find(|name| !all.contains(name)) {
        return Err(AdminError::UnknownClient(stranger.clone(), all.clone()));
    }
    let mut grants: Vec<Grant> = (known.iter())
        .filter(|(name, _)| wanted.iter().any(|w| w == name.as_str()))
        .map(|(name, client)| Grant { client: *client, name: name.clone(), expires_at })
        .collect();
    // The canonical encoding requires a sorted list.
    grants.sort_by_key(|g| g.client);
    Ok(grants)
}

/// Returns the expiry of grants that last `days`; without `days`, the value that means "no end".
#[must_use]
pub fn end_of_grants(days: Option<u64>, now: Millis) -> Millis {
    // The last possible day encodes "no end", so an explicit limit stops a day earlier.
    let longest = MAX_GRANT_LIFE / Millis::DAY;
    let days = days.map(|days| if days == longest { days - 1 } else { days });
    days.map_or_else(|| Grant::endless(now), |days| now.plus(days.saturating_mul(Millis::DAY)))
}
