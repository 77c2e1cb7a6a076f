//! Unsigned orders that a client prepares for operators.
//!
//! A proposal has no authority. Operators see its whole content before they sign it.

use super::{Operator, Parties, Selection};
use crate::{
    Client, Error, Heads,
    client::key_name,
    drafting::{self, Tolerance},
    timing::PROPOSAL_LIFE,
};
use quorate_types::{
    Action, Committee, CreateKey, Grant, KeyName, Order, Purpose, Suite, VerifiedOrder,
    order::check_rules,
};

impl Client {
    /// Returns an unsigned order that creates a key on all nodes and grants it to this client.
    ///
    /// The threshold is the highest one among this client's keys, and at least a majority. A client that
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
        let name = key_name(name)?;
        let reader = self.chain_reader()?;
        let heads = reader.heads(Some(&name)).await?;
        let committee = self.usual_committee().await?;
        let client = self.identity();
        // A grant states the client's name, which only the operators' orders contain.
        let known_as = reader.client_name(client).await?;
        let expires_at = Grant::endless((self.0.clock)());
        let grant = known_as.map(|name| Grant { client, name, expires_at });
        // The proposal is cautious: all members must take part, and it accepts no risk.
        let first = drafting::first_number(&heads);
        let key = drafting::key(name, (suite, purpose), committee, Tolerance::default(), first)?;
        let create = CreateKey { grants: grant.into_iter().collect(), ..key };
        draft(&reader, create, &heads)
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
        let next = drafting::next_version(ordered, newest.version(), false)?;
        let numbers = (next, drafting::first_number(&heads));
        let cluster = reader.cluster();
        let version = drafting::version(
            cluster.roster(),
            &newest,
            numbers,
            (&[], None),
            Tolerance::default(),
        )?;

        let now = (self.0.clock)();
        let granted_at = newest.verified().order().order().issued_at;
        let grants = newest.ordered().grants.iter().map(|g| drafting::restated(g, granted_at, now));
        let create = CreateKey {
            grants: grants.filter(|grant| grant.expires_at > now).collect(),
            ..version
        };
        draft(&reader, create, &heads)
    }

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
        let parties = Parties::new(identity.clone(), selection, self)?;
        Ok(Operator { identity, client: self.clone(), parties, is_unproven: false.into() })
    }

    async fn usual_committee(&self) -> Result<Committee, Error> {
        let highest = self.list_keys().await?.iter().map(|key| key.threshold as usize).max();
        let cluster = self.cluster();
        let nodes = &cluster.roster().nodes;
        // The list is unverified, so it must not lower the threshold below a majority.
        let threshold = highest.unwrap_or(0).max(nodes.len() / 2 + 1);
        Ok(drafting::committee(cluster.roster(), &[], threshold.try_into().unwrap_or(u16::MAX))?)
    }
}

fn draft(reader: &Operator, create: CreateKey, heads: &Heads) -> Result<Order, Error> {
    let order = reader.draft(Action::CreateKey(create), heads.key, PROPOSAL_LIFE);
    // Find a broken rule now, before operators are asked to sign.
    check_rules(&order, reader.cluster().roster())?;
    Ok(order)
}
