//! The orders that created the versions of recovered keys.
//!
//! A recovery that lacks a part of a key's chain begins a new one. The nodes then list no order that
//! creates the key, and only the record of each version has it.

use super::ChainReader;
use crate::error::Error;
use futures_util::{StreamExt, stream};
use quorate_recovery::is_move;
use quorate_types::{KeyName, KeyVersion, Order, VerifiedOrder, history::Topic};
use std::collections::{BTreeMap, BTreeSet};

/// The records that are read concurrently.
const AT_ONCE: usize = 8;

type Version = (KeyName, KeyVersion);

impl ChainReader {
    /// Looks up the births that the live orders lack, of the versions that are wanted.
    pub async fn unlisted_births(
        &self,
        live: &[VerifiedOrder],
        is_wanted: impl Fn(&Version) -> bool,
    ) -> Vec<(Version, Result<VerifiedOrder, Error>)> {
        let mut calls = Vec::new();
        for (name, version) in without_birth(live).into_iter().filter(is_wanted) {
            calls.push(Box::pin(async move {
                let key = self.client.version_record(name.as_str(), version).await;
                ((name, version), key.map(|key| key.verified().order().clone()))
            }));
        }
        stream::iter(calls).buffered(AT_ONCE).collect().await
    }

    /// Returns all unlisted births, except those of versions that no node which answers has.
    pub(super) async fn recovered_births(&self) -> Result<Vec<VerifiedOrder>, Error> {
        if !self.was_recovered() {
            return Ok(Vec::new());
        }
        let live = self.history(&[Topic::Live]).await?;
        let mut births = BTreeMap::new();
        for ((name, _), birth) in self.unlisted_births(&live, |_| true).await {
            match birth {
                Ok(birth) => _ = births.insert(birth.hash(), birth),
                Err(error) if error.is_key_unreachable() => {
                    tracing::warn!(
                        target: "quorate_client::ordering",
                        "no node that answers has key {name}; its first grants are unknown"
                    );
                }
                Err(Error::UnknownKey { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(births.into_values().collect())
    }

    /// Returns whether some roster has replaced all nodes.
    fn was_recovered(&self) -> bool {
        let cluster = self.client.cluster();
        let nodes = |version| {
            let nodes = cluster.roster_at(version).into_iter().flat_map(|(at, _)| &at.nodes);
            BTreeSet::from_iter(nodes.map(|node| node.identity))
        };
        (1..cluster.roster().version).any(|version| nodes(version).is_disjoint(&nodes(version + 1)))
    }
}

/// Returns the versions that a recovery has moved, and that none of these orders creates.
fn without_birth(orders: &[VerifiedOrder]) -> BTreeSet<Version> {
    let mut by_key = BTreeMap::<&KeyName, Vec<&Order>>::new();
    for order in orders.iter().map(VerifiedOrder::order) {
        order.action.key().inspect(|name| by_key.entry(name).or_default().push(order));
    }
    let moves = orders.iter().filter(|order| is_move(order.order()));
    let moved = moves.filter_map(VerifiedOrder::reshare).filter(|to| {
        by_key[&to.name].iter().all(|order| order.action.create_key_of(to.version).is_none())
    });
    moved.map(|to| (to.name.clone(), to.version)).collect()
}
