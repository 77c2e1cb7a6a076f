//! Unsigned orders that a client prepares for operators.
//!
//! A proposal has no authority. Operators see its whole content before they sign it. Their own drafts
//! use the same functions for committees and versions.

pub(crate) mod committee;
mod error;
pub(crate) mod version;

pub use error::DraftError;

use crate::{
    chains::ChainReader,
    client::{Client, key_name},
    error::Error,
    network::api::Heads,
    timing::{ORDER_LIFE, now},
};
use committee::{committee, highest_or_majority, indices, receipts};
use quorate_types::{
    Action, CreateKey, Grant, KeyName, KeyVersion, Order, Purpose, Rights, Suite, VerifiedOrder,
    order::check_rules,
};
use version::{
    draft, first_number, make_hybrid, may_be_lost, next_version, refuse_lost_name, refuse_rsa,
    still_valid, successor,
};

/// # Propose orders
///
/// A proposal has no authority until operators sign it.
impl Client {
    /// Returns an unsigned order that creates a key on all nodes and grants it to this client.
    ///
    /// The threshold is the highest among this client's keys, and at least a majority of the nodes. A
    /// client that the cluster knows only as a member of a group gets no grant.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// let unsigned = client.propose_key("invoices", quorate_sdk::Purpose::Decrypt).await?;
    /// # Ok(())
    /// # }
    /// ```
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
        let (name, reader) = (key_name(name)?, ChainReader::from_client(self)?);
        let heads = reader.heads(Some(&name)).await?;
        refuse_lost_name(&reader, &name, &heads).await?;
        let threshold = highest_or_majority(self).await?;
        let rule = Box::pin(self.owner_rule_among(&|_| true)).await;
        let cluster = self.cluster();
        let committee = committee(cluster.roster(), &[], threshold)?;
        if let Some(objection) = rule.and_then(|r| r.objection(cluster.roster(), None, &committee))
        {
            return Err(Error::Invalid(objection));
        }
        let client = self.identity();
        // A grant states the client's name, which only the operators' orders contain.
        let known_as = reader.client_name(client).await?;
        let expires_at = Grant::endless((self.0.clock)());
        // The proposal is cautious: all members must take part, and it accepts no risk.
        let create = CreateKey {
            name,
            version: KeyVersion::FIRST,
            suite,
            purpose,
            q: receipts(&committee, 0)?,
            committee,
            first_number: first_number(&heads),
            grants: known_as.map(|name| Grant { client, name, expires_at }).into_iter().collect(),
            danger_concentrated: false,
            acknowledge_fragile: false,
            rights: Rights::NONE,
        };
        self.proposal(create, &heads)
    }

    /// Returns an unsigned order for the next version of a key, with the same nodes and grants.
    ///
    /// # Errors
    /// As [`Client::key`] and [`Client::propose_key`].
    pub async fn propose_rotation(&self, name: &KeyName) -> Result<Order, Error> {
        let reader = ChainReader::from_client(self)?;
        let newest = self.0.newest_key(name, true).await?;
        let heads = reader.heads(Some(name)).await?;
        let ordered = heads.key_order.as_ref().and_then(VerifiedOrder::terms);
        let ordered = ordered.map_or(newest.version(), |terms| terms.newest);
        let next = next_version(ordered, newest.version(), may_be_lost(&heads))?;
        // A client cannot read which others are revoked. Their grants have no effect anyway.
        let granted_at = newest.verified().order().order().issued_at;
        let grants = still_valid(&newest.ordered().grants, granted_at, (self.0.clock)());
        refuse_rsa(&newest)?;
        // The shares may have moved since the creation, so the current epoch names the nodes.
        let old = newest.epoch().terms().committee;
        let committee = committee(self.cluster().roster(), &indices(old), old.threshold().get())?;
        let q = receipts(&committee, 0)?;
        let create = successor(&newest, committee, q, (next, first_number(&heads)), grants);
        self.proposal(
            if newest.scheme().is_hybrid() { make_hybrid(create)? } else { create },
            &heads,
        )
    }

    fn proposal(&self, create: CreateKey, heads: &Heads) -> Result<Order, Error> {
        let (cluster, action) = (self.cluster(), Action::CreateKey(create));
        let order = draft(&cluster, action, heads.key, now(), ORDER_LIFE, rand::random());
        // Find a broken rule now, before operators are asked to sign.
        check_rules(&order, cluster.roster())?;
        Ok(order)
    }
}
