//! Unsigned orders that a client prepares for operators.
//!
//! A proposal has no authority. Operators see its whole content before they sign it.

use super::{
    Admin, NewKey, NewVersion, Threshold,
    chain::first_number,
    clients::still_valid,
    versions::{may_be_lost, next_version},
};
use crate::{
    client::{Client, key_name},
    error::Error,
    network::api::Heads,
};
use quorate_types::{
    Action, CreateKey, Grant, KeyName, Order, Purpose, Suite, VerifiedOrder, order::check_rules,
};

/// Proposals of orders for operators to sign.
impl Client {
    /// Returns an unsigned order that creates a key on all nodes and grants it to this client.
    ///
    /// The threshold is [`Threshold::HighestOrMajority`]. A client that
    /// the cluster knows only as a member of a group gets no grant.
    ///
    /// # Errors
    /// [`Error::Party`] if no party answers; [`Error::Order`] if the order would break a
    /// rule, such as the one against too many shares in one jurisdiction.
    pub async fn propose_key(&self, name: &str, purpose: Purpose) -> Result<Order, Error> {
        self.propose_key_in(name, purpose.suite(), purpose).await
    }

    /// Returns an unsigned order like [`Client::propose_key`], for a key of this suite.
    ///
    /// # Errors
    /// As [`Client::propose_key`]; also if the suite does not allow the purpose.
    pub async fn propose_key_in(
        &self,
        name: &str,
        suite: Suite,
        purpose: Purpose,
    ) -> Result<Order, Error> {
        // The proposal is cautious: all members must take part, and it accepts no risk.
        let key = NewKey { suite, ..NewKey::new(key_name(name)?, purpose) };
        let reader = self.chain_reader()?;
        let admin = Admin::new(&reader);
        let heads = reader.heads(Some(&key.name)).await?;
        admin.refuse_lost_name(&key, &heads).await?;
        let threshold = admin.threshold(Threshold::HighestOrMajority).await?;
        let committee = admin.choose_committee(&key.nodes, threshold, key.tolerance).await?;
        let client = self.identity();
        // A grant states the client's name, which only the operators' orders contain.
        let known_as = reader.client_name(client).await?;
        let expires_at = Grant::endless(admin.now());
        let grants = known_as.map(|name| Grant { client, name, expires_at }).into_iter().collect();
        admin.proposal(key.action(committee, first_number(&heads), grants)?, &heads)
    }

    /// Returns an unsigned order for the next version of a key, with the same nodes and grants.
    ///
    /// # Errors
    /// As [`Client::key`] and [`Client::propose_key`].
    pub async fn propose_rotation(&self, name: &KeyName) -> Result<Order, Error> {
        let reader = self.chain_reader()?;
        let newest = reader.key_in_force(name).await?;
        let heads = reader.heads(Some(name)).await?;
        let ordered = heads.key_order.as_ref().and_then(VerifiedOrder::terms);
        let ordered = ordered.map_or(newest.version(), |terms| terms.newest);
        let next = next_version(ordered, newest.version(), may_be_lost(&heads))?;
        let admin = Admin::new(&reader);
        // A client cannot read which others are revoked. Their grants have no effect anyway.
        let granted_at = newest.verified().order().order().issued_at;
        let grants = still_valid(&newest.ordered().grants, granted_at, admin.now());
        let cluster = reader.cluster();
        let first = first_number(&heads);
        let create =
            NewVersion::default().action(cluster.roster(), &newest, next, first, grants)?;
        admin.proposal(create, &heads)
    }
}

impl Admin<'_> {
    fn proposal(&self, create: CreateKey, heads: &Heads) -> Result<Order, Error> {
        let order = self.order(Action::CreateKey(create), heads.key);
        // Find a broken rule now, before operators are asked to sign.
        check_rules(&order, self.operator.cluster().roster())?;
        Ok(order)
    }
}
