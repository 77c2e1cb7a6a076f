//! Asks the nodes what they hold, and how they are set up.

use crate::operator::Operator;
use futures_util::future::try_join_all;
use quorate_control::assemble::Inventory;
use quorate_sdk::Error;
use quorate_types::{
    NodeIndex, Part, Reader, Revised,
    authority::query::{About, Acknowledgement, Committees, LIVE_CURSOR, Setup},
};
use std::collections::BTreeMap;

impl Operator {
    /// Reads all pages of the signed inventory of each node that answers.
    pub(crate) async fn holdings(&self) -> Result<Inventory, Error> {
        // An inventory has a long time limit, so this question finds the silent nodes first.
        let probe = About::Orders(Vec::new(), Committees::None);
        let there =
            Vec::from_iter(self.ask_nodes::<Acknowledgement>(probe, None).await?.by.into_keys());
        let read = |node| async move {
            match self.inventory(node, vec![LIVE_CURSOR]).await? {
                // The node is of an earlier release, or has no order.
                Some((entries, _)) if entries.is_empty() => self.inventory(node, Vec::new()).await,
                live => Ok(live),
            }
        };
        let lists = try_join_all(there.clone().into_iter().map(read)).await?;
        let mut all = Inventory::default();
        for (node, list) in there.into_iter().zip(lists) {
            let Some((entries, narrowed)) = list else { continue };
            all.answered.insert(node);
            for subject in narrowed.iter().flat_map(|bytes| Revised::read(&mut Reader::new(bytes)))
            {
                all.narrowed.entry(subject).or_default().insert(node);
            }
            for entry in entries.into_iter().filter(|entry| !entry.is_held) {
                let holders = match entry.epoch {
                    Some(epoch) => {
                        all.versions.entry(epoch.key).or_default().entry(epoch.version).or_default()
                    }
                    None => all.orders.entry(entry.hash).or_default(),
                };
                holders.insert(node);
            }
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
        self.client().inner().set_reader(true);
    }

    /// Does [`Self::act_as_reader`] if a coordinator admits this home as a reader. Any other client keeps
    /// the view of its own part. Not a stable interface.
    #[doc(hidden)]
    pub async fn try_as_reader(&self) {
        if !self.reads_all() {
            self.act_as_reader();
            let is_named = self.setups().await.is_ok_and(|by| !by.is_empty());
            self.client().inner().set_reader(is_named);
        }
    }

    /// Returns whether this home asks for all that operators read.
    pub(crate) fn reads_all(&self) -> bool {
        self.client().inner().reads_all()
    }
}
