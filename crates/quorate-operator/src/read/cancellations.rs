//! Finds listed keys that nodes may still delete, although the list does not show it.

use crate::draft::{Admin, AdminError};
use quorate_sdk::ListedKey;
use quorate_types::{
    KeyName, VerifiedOrder,
    authority::{lineage::is_marked, proof::stated_effect},
    history::Topic,
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

impl Admin<'_> {
    /// Returns the keys whose last cancellation or postponement of a deletion is acknowledged by
    /// too few members. A list shows that state as soon as one node has it. Returns `None` if the
    /// nodes are not asked, since they answer only operators.
    ///
    /// # Errors
    /// [`AdminError::Call`].
    pub async fn unproven_cancellations(
        &self,
        keys: &[ListedKey],
    ) -> Result<Option<BTreeSet<KeyName>>, AdminError> {
        // A cancellation follows the revision that ordered the deletion.
        let revised = keys.iter().filter(|key| key.revision > 1 && !key.is_destroyed());
        let names = revised.filter_map(|key| KeyName::new(key.name.as_str()).ok());
        self.unproven_cancellations_of(names.collect()).await
    }

    /// Does [`Self::unproven_cancellations`] for these names. Not a stable interface.
    ///
    /// # Errors
    /// [`AdminError::Call`].
    #[doc(hidden)]
    pub async fn unproven_cancellations_of(
        &self,
        names: Vec<KeyName>,
    ) -> Result<Option<BTreeSet<KeyName>>, AdminError> {
        if !self.can_prove() {
            return Ok(None);
        }
        let topics: Vec<_> = names.into_iter().map(Topic::Key).collect();
        let mut unproven = BTreeSet::new();
        if topics.is_empty() {
            return Ok(Some(unproven));
        }
        let orders = self.operator.history(&topics).await?;
        let cancellations = cancellations(&orders);
        // One question about all spares a call for each order that every node holds.
        let hashes: Vec<_> = cancellations.iter().map(|(_, _, newest)| newest.hash()).collect();
        let holders = self.operator.acknowledgements(&hashes).await?;
        let nodes = self.operator.cluster().roster().nodes.len();
        for (name, order, newest) in cancellations {
            if holders.get(&newest.hash()).is_some_and(|by| by.len() == nodes) {
                continue;
            }
            let is_proven = match order == newest {
                true => self.operator.prove(order).await?.shortfall.is_none(),
                false => self.operator.proves_cancellation(order, newest).await?,
            };
            if !is_proven {
                unproven.insert(name.clone());
            }
        }
        Ok(Some(unproven))
    }
}

/// Returns the last orders that cancel or postpone a key's deletion, each with the key's newest state.
fn cancellations(orders: &[VerifiedOrder]) -> Vec<(&KeyName, &VerifiedOrder, &VerifiedOrder)> {
    let mut keys: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (state, order) in orders.iter().filter_map(|order| Some((order.key_state()?, order))) {
        keys.entry(&state.name).or_default().push((state, order));
    }
    let mut found = Vec::new();
    for (name, mut states) in keys {
        states.sort_by_key(|(state, _)| Reverse(state.revision));
        let (top, newest) = states[0];
        // An order of an earlier release does not state whether there was a deletion to cancel.
        let was_scheduled = states.iter().any(|(state, _)| state.deletion.is_some());
        states.retain(|(_, order)| {
            stated_effect(order.order()).cancels && (is_marked(order.order()) || was_scheduled)
        });
        for (state, order) in states.iter().filter(|(s, _)| s.revision == states[0].0.revision) {
            found.push((name, *order, if state.revision == top.revision { order } else { newest }));
        }
    }
    found
}
