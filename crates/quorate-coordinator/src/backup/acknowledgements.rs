//! Copies the nodes' acknowledgements, without which a recovery lets no order give or delete.

use super::{Backups, shelf::Entry};
use crate::timing;
use quorate_recovery::Acknowledged;
use quorate_rpc::{Deadline, Fault};
use quorate_types::{Cluster, Hash, NodeEntry, authority::query::MAX_ORDERS};

impl Backups {
    /// Asks each node about the folder's orders and rules that it has not acknowledged whole.
    pub(super) async fn copy_acknowledgements(&self) -> Result<(), Fault> {
        let cluster = self.nodes.cluster();
        let nodes = cluster.roster().nodes.iter();
        let pages: Vec<_> = nodes.map(|node| self.read_news(&cluster, node)).collect();
        let pages = futures_util::future::join_all(pages).await;
        self.shelf.store(pages.into_iter().flatten().collect(), Vec::new()).await
    }

    /// Returns the pages in which a node acknowledges more than before. It can do so twice for each
    /// hash, which bounds what it adds to the folder.
    async fn read_news(&self, cluster: &Cluster, node: &NodeEntry) -> Vec<Entry> {
        let open = self.shelf.index().unacknowledged(&node.identity);
        let mut entries = Vec::new();
        for hashes in open.chunks(MAX_ORDERS) {
            let Some(page) = self.ask(cluster, node, hashes).await else { break };
            let news = self.shelf.index().news(&node.identity, &page);
            // Some hashes stay open for ever, and must not be stored again with each new order.
            let page = match news.len() {
                0 => None,
                all if all == hashes.len() => Some(page),
                _ => self.ask(cluster, node, &news).await,
            };
            let page = page.filter(|page| self.shelf.index().news(&node.identity, page) == news);
            entries.extend(page.map(|page| Entry::Acknowledged(node.identity, page)));
        }
        entries
    }

    async fn ask(
        &self,
        cluster: &Cluster,
        node: &NodeEntry,
        hashes: &[Hash],
    ) -> Option<Acknowledged> {
        let (query, deadline) =
            (Acknowledged::query(hashes), Deadline::after(timing::LOOKUP_TIMEOUT));
        let response = self.nodes.pool.ask_authority(&[node.index], &query, deadline).await;
        let page = Acknowledged::from_answer(hashes, response.answers.first()?)?;
        (page.signer(cluster)?.identity == node.identity).then_some(page)
    }
}
