//! Ends a fork of a chain of orders.

use super::{Admin, AdminError, Notice};
use quorate_types::{
    Action, Fingerprint, Format, Hash, Order, ResolveFork, VerifiedOrder,
    history::{HashPrefix, Topic},
    order::order_hash,
};
use std::collections::BTreeMap;

/// One of two orders with the same predecessor.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ForkSide {
    /// The order's hash, or a prefix of it that only one known order has.
    Hash(String),
    /// The order itself, which no node needs to hold.
    Order(Box<Order>),
}

impl Admin<'_> {
    /// Drafts the order that keeps `stays`, and discards `falls` with all its successors.
    ///
    /// # Errors
    /// [`AdminError::UnknownOrder`]; [`AdminError::Invalid`] if the orders do not fork one chain, or
    /// `falls` has created a key version.
    pub async fn resolve_fork(
        &self,
        stays: &ForkSide,
        falls: &ForkSide,
    ) -> Result<Order, AdminError> {
        let topics: Vec<Topic> = [stays, falls].into_iter().filter_map(ForkSide::topic).collect();
        let known = self.operator.history(&topics).await?;
        let cluster = self.operator.cluster();
        let (stays, winner) = stays.find(&known, cluster.fingerprint())?;
        let (falls, loser) = falls.find(&known, cluster.fingerprint())?;
        // The winner's content is needed to name the chain. For the loser, the hash is enough.
        let winner = winner.ok_or_else(|| {
            AdminError::Invalid(format!(
                "no order {stays} is known here: name the file that it is in"
            ))
        })?;
        let chain = winner.chain().ok_or_else(|| {
            let hash = stays.short();
            AdminError::Invalid(format!("order {hash} belongs to no chain, so it cannot fork one"))
        })?;
        // Two orders fork a chain only if both are in it and have the same predecessor.
        match loser {
            Some(loser)
                if loser.predecessor != winner.predecessor || winner.chain() != loser.chain() =>
            {
                let rule =
                    format!("{} and {} do not follow the same order", stays.short(), falls.short());
                return Err(AdminError::Invalid(rule));
            }
            Some(loser) => Box::pin(self.refuse_creator(loser, falls)).await?,
            None => self.notice(Notice::UncheckedOrder(falls)),
        }
        // The resolution continues the chain from the winning order.
        Ok(self.order(Action::ResolveFork(ResolveFork { chain, stays, falls }), stays))
    }

    /// Refuses to discard the order of a version that exists, whose chain would then state other terms.
    async fn refuse_creator(&self, loser: &Order, falls: Hash) -> Result<(), AdminError> {
        let Some(create) = loser.action.create_key() else { return Ok(()) };
        let (name, version) = (&create.name, create.version);
        match self.operator.version_in_force(name, version).await {
            Ok(key) if key.verified().order().hash() == falls => Err(AdminError::Invalid(format!(
                "order {} has created version {version} of {name}, so it must stay: name it first",
                falls.short()
            ))),
            // Nodes keep a version whose order falls, so an outage need not block the resolution.
            _ => Ok(()),
        }
    }
}

impl ForkSide {
    fn topic(&self) -> Option<Topic> {
        let Self::Hash(text) = self else { return None };
        // The index cannot find a prefix of fewer than four digits.
        Some(HashPrefix::new(text).map_or(Topic::All, Topic::Order))
    }

    /// Returns the order's hash, and its content if that is known.
    fn find<'a>(
        &'a self,
        known: &'a [VerifiedOrder],
        cluster: &Fingerprint,
    ) -> Result<(Hash, Option<&'a Order>), AdminError> {
        let text = match self {
            Self::Order(order) => return Ok((order_hash(cluster, &order.to_bytes()), Some(order))),
            Self::Hash(text) => text,
        };
        let prefix = text.to_lowercase();
        let found: BTreeMap<Hash, &Order> = (known.iter())
            .map(|order| (order.hash(), order.order()))
            .filter(|(hash, _)| hash.to_string().starts_with(&prefix))
            .collect();
        // As with git's hashes, a prefix must match exactly one order.
        match (found.first_key_value(), found.len()) {
            (Some((hash, order)), 1) => Ok((*hash, Some(*order))),
            (Some(_), many) => Err(AdminError::Invalid(format!("{many} orders begin with {text}"))),
            // An order that every node refused is in no list, so only its full hash can name it.
            _ => Ok((prefix.parse().map_err(|_| AdminError::UnknownOrder(text.clone()))?, None)),
        }
    }
}
