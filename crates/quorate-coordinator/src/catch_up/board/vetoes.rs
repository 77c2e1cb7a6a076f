//! Carries the nodes' statements of what vetoes have ended.

use super::Spreader;
use crate::{catch_up::withdrawals::bring_withdrawals, timing};
use futures_util::future::join_all;
use quorate_board::{
    call::{Call, Reply},
    posting::hash_of,
    vetoed::Vetoed,
};
use quorate_host::sync::lock;
use quorate_rpc::Deadline;
use quorate_types::{Attested, Format, Hash, NodeIndex};
use std::collections::BTreeMap;

impl Spreader {
    /// Returns whether most nodes stated, some seconds ago, that a veto has ended this.
    pub(crate) fn is_vetoed(&self, subject: &Hash) -> bool {
        let stated = lock(&self.vetoed);
        let count = stated.values().filter(|statement| statement.body.contains(subject)).count();
        2 * count > self.nodes.all().len()
    }

    /// Reads the statements whose digests have changed, and shows these nodes what they lack.
    pub(super) async fn spread_vetoes(
        &self,
        digests: BTreeMap<NodeIndex, Hash>,
        to: &[NodeIndex],
        deadline: Deadline,
    ) {
        let read = |(node, digest): (NodeIndex, Hash)| async move {
            let known = lock(&self.vetoed).get(&node).cloned();
            let cluster = self.nodes.cluster();
            let statement = match known.filter(|known| {
                hash_of(&known.body.to_bytes()) == digest
                    && known.answers(Vetoed::QUESTION, cluster.fingerprint(), cluster.roster())
            }) {
                Some(known) => known,
                None => self.exchange(node, Vec::new(), deadline).await?,
            };
            Some((node, statement))
        };
        let none = hash_of(&Vetoed::default().to_bytes());
        if digests.values().all(|digest| *digest == none) {
            return;
        }
        let stated: BTreeMap<_, _> =
            join_all(digests.into_iter().map(read)).await.into_iter().flatten().collect();
        lock(&self.vetoed).clone_from(&stated);
        join_all(to.iter().map(|node| self.bring_vetoes(*node, &stated, deadline))).await;
    }

    async fn bring_vetoes(
        &self,
        node: NodeIndex,
        stated: &BTreeMap<NodeIndex, Attested<Vetoed>>,
        deadline: Deadline,
    ) -> Option<()> {
        let before = &stated.get(&node)?.body;
        let ahead = stated.values().filter(|peer| peer.body.0.iter().any(|h| !before.contains(h)));
        let ahead: Vec<_> = ahead.cloned().collect();
        let peer = ahead.first()?.node;
        let mut taken = self.exchange(node, ahead, deadline).await?.body.0;
        taken.retain(|hash| !before.contains(hash));
        let soon = deadline.within(timing::BOARD_DIGEST_TIMEOUT);
        bring_withdrawals(&self.nodes, (peer, node), &taken, soon).await
    }

    async fn exchange(
        &self,
        node: NodeIndex,
        shown: Vec<Attested<Vetoed>>,
        deadline: Deadline,
    ) -> Option<Attested<Vetoed>> {
        let soon = deadline.within(timing::BOARD_DIGEST_TIMEOUT);
        match self.call(node, Call::Vetoed(shown), soon).await {
            Ok(Reply::Vetoed(statement)) if statement.node == node => Some(statement),
            _ => None,
        }
    }
}
