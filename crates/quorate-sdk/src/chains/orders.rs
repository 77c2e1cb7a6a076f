//! The orders that the cluster has applied, and the heads of their chains.

use super::{ChainReader, paging::EmptyPages};
use crate::{
    error::Error,
    network::api::{Heads, OrdersApi},
    timing::CALL_TIMEOUT,
};
use quorate_rpc::{BoxFuture, Deadline};
use quorate_types::{
    Cluster, Format, Hash, KeyName, OrderError, SignedOrder, VerifiedOrder,
    history::MAX_READ_ORDERS,
};
use std::mem::take;

impl ChainReader {
    /// Fetches and verifies the head of the policy chain, and those of a key's chains.
    pub async fn heads(&self, key: Option<&KeyName>) -> Result<Heads, Error> {
        // Orders are created and verified under the newest roster.
        self.client.0.ask_roster_once().await?;
        let fetched = self.ask_parties(|api| async move {
            match api.heads(key, Deadline::after(CALL_TIMEOUT)).await {
                Ok(heads) => Ok((api.party, heads)),
                Err(fault) => Err(Error::party(&api.party, fault)),
            }
        });
        let (party, mut heads) = fetched.await?;
        heads.key_order = self.verify_head(&party, &take(&mut heads.unverified), heads.key)?;
        let bytes = take(&mut heads.unverified_rotation);
        heads.rotation_order = self.verify_head(&party, &bytes, heads.rotation)?;
        Ok(heads)
    }

    /// Verifies that `bytes` are the order with the hash `head`. Empty bytes mean no order.
    fn verify_head(
        &self,
        party: &str,
        bytes: &[u8],
        head: Hash,
    ) -> Result<Option<VerifiedOrder>, Error> {
        if bytes.is_empty() {
            return Ok(None);
        }
        let defect = match verify_order(&self.client.cluster(), bytes) {
            Ok(order) if order.hash() == head => return Ok(Some(order)),
            // A valid older order would give the next order outdated values to build on.
            Ok(_) => "it is not the head of the chain".to_owned(),
            Err(error) => error.to_string(),
        };
        let offence = format!("sent a key's newest order that does not verify: {defect}");
        Err(Error::coordinator(party, offence))
    }

    /// Fetches all orders, or with `added_clients` at least those that added clients.
    pub async fn listed_orders(&self, added_clients: bool) -> Result<Vec<VerifiedOrder>, Error> {
        self.client.0.ask_roster_once().await?;
        self.ask_parties(|party| async move { self.fetch_orders(&party, added_clients).await })
            .await
    }

    /// Verifies the orders that a party has sent, and drops those that the seal voids.
    /// Every list of orders passes through here.
    pub async fn receive_orders(
        &self,
        party: &str,
        sent: &[Vec<u8>],
    ) -> Result<Vec<VerifiedOrder>, Error> {
        tracing::debug!(target: "quorate_client::operator::orders", orders = sent.len(), "received a page of orders");
        let verify_all = || -> Result<Vec<VerifiedOrder>, OrderError> {
            let cluster = self.client.cluster();
            sent.iter().map(|bytes| verify_order(&cluster, bytes)).collect()
        };
        let mut orders = verify_all();
        // A reader that runs for long meets orders under a roster that it does not know yet.
        if matches!(orders, Err(OrderError::Roster(_)))
            && self.client.refresh_roster().await.is_ok()
        {
            orders = verify_all();
        }
        let orders = orders.map_err(|error| {
            Error::coordinator(party, format!("sent an order that does not verify: {error}"))
        })?;
        let mut believed = Vec::with_capacity(orders.len());
        for order in orders {
            // A seal leaves out the moves of shares that later ones have replaced.
            if order.reshare().is_some() || self.client.0.believes_order(&order).await? {
                believed.push(order);
            }
        }
        Ok(believed)
    }

    fn fetch_orders<'a>(
        &'a self,
        party: &'a OrdersApi,
        added_clients: bool,
    ) -> BoxFuture<'a, Result<Vec<VerifiedOrder>, Error>> {
        Box::pin(async move {
            let mut orders = Vec::new();
            let mut after = 0;
            let mut empty_pages = EmptyPages::default();
            loop {
                let page = party.list(after, added_clients, Deadline::after(CALL_TIMEOUT)).await;
                let (page, next) = page.map_err(|fault| Error::party(&party.party, fault))?;
                empty_pages.check(&party.party, &page)?;
                orders.extend(self.receive_orders(&party.party, &page).await?);
                // The last page has `next` 0. Any other cursor must advance, or the loop would not end.
                if next <= after {
                    return Ok(orders);
                }
                if orders.len() >= MAX_READ_ORDERS {
                    // Callers derive access rights from this list, so a truncated one would be wrong.
                    let offence =
                        format!("lists more than {MAX_READ_ORDERS} orders: no more are read");
                    return Err(Error::coordinator(&party.party, offence));
                }
                after = next;
            }
        })
    }
}

fn verify_order(cluster: &Cluster, bytes: &[u8]) -> Result<VerifiedOrder, OrderError> {
    VerifiedOrder::verify(cluster, &SignedOrder::from_bytes(bytes)?)
}
