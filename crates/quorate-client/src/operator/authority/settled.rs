//! Reads all that the nodes have applied, and what they say about their machines. Not a stable interface.

use crate::{error::Error, operator::Operator};
use futures_util::future::join_all;
use quorate_rpc::Fault;
use quorate_types::{
    Hash, KeyName, KeyVersion, NodeIndex, VerifiedOrder,
    authority::query::{About, Entry, Setup},
    history::Topic,
};
use std::collections::{BTreeMap, BTreeSet};

/// The orders and key versions for which most nodes have signed just now. Not a stable interface.
#[doc(hidden)]
#[derive(Debug)]
pub struct Settled {
    /// The orders, oldest first. Of a key's moves only the newest count here.
    pub orders: Vec<VerifiedOrder>,
    /// The newest version of each key that exists.
    pub keys: BTreeMap<KeyName, KeyVersion>,
    /// The nodes whose word is missing.
    pub silent: Vec<NodeIndex>,
}

impl Operator {
    /// Holds a coordinator's list of orders against the nodes' signed inventories, so that it can neither
    /// add nor hide one. Not a stable interface.
    ///
    /// # Errors
    /// Fails unless most nodes answer, and if an order of theirs is withheld.
    #[doc(hidden)]
    pub async fn settled(&self) -> Result<Settled, Error> {
        self.client.0.ask_roster_once().await?;
        let nodes: Vec<_> = self.cluster().roster().nodes.iter().map(|node| node.index).collect();
        let (inventories, orders) =
            tokio::join!(Box::pin(self.most_inventories(&nodes)), self.history(&[Topic::All]));
        let inventories = inventories?;
        let mut votes = BTreeMap::<&Entry, usize>::new();
        inventories
            .values()
            .flatten()
            .filter(|e| !e.is_held)
            .for_each(|e| *votes.entry(e).or_default() += 1);
        let (mut applied, mut versions) = (BTreeSet::<Hash>::new(), BTreeMap::<_, usize>::new());
        for (entry, count) in votes {
            match &entry.epoch {
                // Only a key's members know its epochs, and they are at least two.
                Some(epoch) => {
                    *versions.entry((epoch.key.clone(), epoch.version)).or_default() += count
                }
                None if 2 * count > inventories.len() => drop(applied.insert(entry.hash)),
                None => {}
            }
        }
        let count = |orders: &[VerifiedOrder]| {
            orders.iter().filter(|o| applied.contains(&o.hash())).count()
        };
        let mut orders = orders?;
        // An order may have arrived between the two readings.
        if count(&orders) < applied.len() {
            orders = self.history(&[Topic::All]).await?;
        }
        if count(&orders) < applied.len() {
            let text = "the nodes have orders that it does not list; try another coordinator";
            return Err(Error::coordinator("the coordinator", text));
        }
        orders.retain(|order| applied.contains(&order.hash()));
        let keys = versions
            .into_iter()
            .filter(|(_, count)| *count > 1)
            .map(|(version, _)| version)
            .collect();
        let silent = nodes.into_iter().filter(|node| !inventories.contains_key(node)).collect();
        Ok(Settled { orders, keys, silent })
    }

    async fn most_inventories(
        &self,
        nodes: &[NodeIndex],
    ) -> Result<BTreeMap<NodeIndex, BTreeSet<Entry>>, Error> {
        // An inventory has a long time limit, so this question finds the silent nodes first.
        let probe = About::Orders(Vec::new(), quorate_types::authority::query::Committees::None);
        let there = self
            .ask_nodes::<quorate_types::authority::query::Acknowledgement>(probe, None)
            .await?
            .by;
        let mut all = BTreeMap::new();
        for (node, entries) in
            there.keys().zip(join_all(there.keys().map(|node| self.inventory(*node))).await)
        {
            all.extend(entries?.map(|entries| (*node, entries)));
        }
        if 2 * all.len() <= nodes.len() {
            let text = format!("only {} of {} nodes answer, and most must", all.len(), nodes.len());
            return Err(Error::party("the cluster", Fault::unavailable(text)));
        }
        Ok(all)
    }

    /// Asks the nodes about their homes. Not a stable interface.
    ///
    /// # Errors
    /// Fails if no coordinator relays the question.
    #[doc(hidden)]
    pub async fn setups(&self) -> Result<BTreeMap<NodeIndex, Setup>, Error> {
        Ok(self.ask_nodes(About::Setup, None).await?.by)
    }

    /// Makes a client's home ask as operators do, which coordinators allow to named readers. Not a stable
    /// interface.
    #[doc(hidden)]
    pub fn act_as_reader(&self) {
        self.client.0.is_reader.store(true, std::sync::atomic::Ordering::Relaxed);
    }

    /// Returns whether this home asks for all that operators read.
    pub(crate) fn reads_all(&self) -> bool {
        self.client.0.reads_all()
    }
}
