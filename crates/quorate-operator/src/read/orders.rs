//! The orders that the cluster has applied, and the heads of their chains.

use crate::operator::Operator;
use quorate_rpc::BoxFuture;
use quorate_sdk::{Error, Heads, internal::HistoryBounds};
use quorate_types::{Hash, KeyName, VerifiedOrder, history::Topic};

impl Operator {
    /// Fetches the head of the policy chain. If `key` is given, also fetches the heads of its
    /// chains, with their orders.
    ///
    /// # Errors
    /// [`Error::Party`]; [`Error::Verification`] if an order does not verify or is not the head.
    pub async fn heads(&self, key: Option<&KeyName>) -> Result<Heads, Error> {
        self.reader.heads(key).await
    }

    /// Does [`Self::heads`] for a key that is meant to exist. Not a stable interface.
    ///
    /// # Errors
    /// Also an outage if the chain is empty, and the nodes that answer may have missed the creation.
    #[doc(hidden)]
    pub async fn key_heads(&self, key: &KeyName) -> Result<Heads, Error> {
        let heads = self.heads(Some(key)).await?;
        if heads.key != Hash::default() {
            return Ok(heads);
        }
        self.key_in_force(key).await.err().filter(Error::is_key_unreachable).map_or(Ok(heads), Err)
    }

    /// Fetches and verifies all orders that a party knows, oldest first. The operator cannot detect
    /// orders that the party withholds. [`Operator::history`] reads only a part.
    ///
    /// # Errors
    /// [`Error::Party`]; [`Error::Verification`] if one does not verify.
    pub async fn orders(&self) -> Result<Vec<VerifiedOrder>, Error> {
        self.reader.listed_orders(false).await
    }

    /// Fetches and verifies the orders that belong to any of the topics, oldest first. A client gets
    /// those about itself and its keys. The reader cannot detect orders that a party withholds.
    ///
    /// # Errors
    /// The same as for [`Operator::orders`].
    pub async fn history(&self, topics: &[Topic]) -> Result<Vec<VerifiedOrder>, Error> {
        self.reader.history(topics).await
    }

    /// Fetches the newest part of [`Operator::history`], and reads no further.
    ///
    /// # Errors
    /// The same as for [`Operator::orders`].
    pub fn history_within<'a>(
        &'a self,
        topics: &'a [Topic],
        bounds: HistoryBounds,
    ) -> BoxFuture<'a, Result<Vec<VerifiedOrder>, Error>> {
        self.reader.history_within(topics, bounds)
    }
}
