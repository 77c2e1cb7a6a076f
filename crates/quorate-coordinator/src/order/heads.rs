//! Finds the head of each order chain, which a new order must name as its predecessor.

use super::NodeOrders;
use crate::{nodes::postman::Lookup, paging::MAX_PAGE_SIZE};
use quorate_host::sync::lock;
use quorate_quorum::reads::Read;
use quorate_rpc::{
    Deadline, Fault, FaultKind, MAX_REQUEST_BYTES, bounded,
    v1::{HeadsRequest, HeadsResponse, orders_client::OrdersClient},
};
use quorate_types::{Format, Hash, KeyName, NodeIndex, SignedOrder, VerifiedOrder, history::Topic};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

impl NodeOrders {
    /// Asks all nodes for their heads until `answers_due`, and picks the furthest of each chain.
    pub(crate) async fn heads(
        &self,
        request: HeadsRequest,
        answers_due: Deadline,
        deadline: Deadline,
    ) -> Result<HeadsResponse, Fault> {
        let nodes = self.nodes.all();
        let outcome = self.nodes.pool.read(Read::Report, &nodes, answers_due, |node, channel| {
            let request = request.clone();
            let postman = self.nodes.postman.clone();
            async move {
                // While many ceremonies run, the question joins a batch. Otherwise it is a call of
                // its own.
                if let Some(answer) = postman.look_up(node, Lookup::Heads, &request, deadline).await
                {
                    return answer;
                }
                let mut node = bounded!(OrdersClient::new(channel), MAX_REQUEST_BYTES);
                Ok(node.heads(deadline.request(request)?).await?.into_inner())
            }
        });
        // A node that lacks the newest roster may have taken an order of former operators.
        let is_void = |order: &Vec<u8>| {
            let order = SignedOrder::from_bytes(order).ok();
            let order =
                order.and_then(|order| VerifiedOrder::verify(&self.nodes.cluster(), &order).ok());
            order.is_some_and(|order| !self.nodes.believes_order(&order))
        };
        let mut answers = outcome.await.answers;
        if self.nodes.cluster().sealing_roster().version > 1 {
            answers
                .retain(|(_, heads)| !is_void(&heads.key_order) && !is_void(&heads.rotation_order));
        }
        let (answered, answers): (Vec<NodeIndex>, Vec<HeadsResponse>) = answers.into_iter().unzip();
        if answers.is_empty() {
            return Err(Fault::unavailable("no node could be asked for its order chains"));
        }
        let chains = [
            hashes(&answers, |a| &a.policy_head),
            hashes(&answers, |a| &a.key_head),
            hashes(&answers, |a| &a.rotation_head),
        ];
        let predecessors = match self.nearby_links(&answered, &chains, deadline).await {
            Some(links) => links,
            None => self.predecessors(&request.key, deadline).await,
        };
        let [policy, key, rotation] = chains.map(|heads| furthest(&heads, &predecessors));
        // Take each head's order from a node that has reported that head.
        let key_order = answers.iter().find(|a| a.key_head == key.0).map(|a| &a.key_order);
        let rotation_order =
            answers.iter().find(|a| a.rotation_head == rotation.0).map(|a| &a.rotation_order);
        Ok(HeadsResponse {
            policy_head: policy.0.to_vec(),
            key_head: key.0.to_vec(),
            key_order: key_order.cloned().unwrap_or_default(),
            rotation_head: rotation.0.to_vec(),
            rotation_order: rotation_order.cloned().unwrap_or_default(),
        })
    }

    /// Maps the newest orders of the chains on which nodes disagree to their predecessors. Returns
    /// `None` unless that shows the other heads to be merely behind, as those of returning nodes are.
    async fn nearby_links(
        &self,
        nodes: &[NodeIndex],
        chains: &[Vec<Hash>],
        deadline: Deadline,
    ) -> Option<BTreeMap<Hash, Hash>> {
        // The reading of the whole chains may still follow, and needs most of the time.
        let deadline = Deadline::after(deadline.remaining() / 4);
        let cluster = self.nodes.cluster();
        let mut links = BTreeMap::new();
        for heads in chains {
            let heads: BTreeSet<Hash> = heads.iter().copied().collect();
            if heads.len() <= 1 {
                continue;
            }
            // Zeros stand for an empty chain.
            for head in heads.iter().filter(|head| **head != Hash::default()) {
                for bytes in self.page(nodes, head, deadline).await? {
                    let signed = SignedOrder::from_bytes(&bytes).ok()?;
                    let order = VerifiedOrder::verify(&cluster, &signed).ok()?;
                    links.insert(order.hash(), order.order().predecessor);
                }
            }
            let is_ahead = |head: &Hash| {
                ancestors(head, &links).filter(|order| heads.contains(*order)).count() + 1
                    == heads.len()
            };
            heads.iter().find(|head| is_ahead(head))?;
        }
        Some(links)
    }

    /// Maps each order of the policy chain and of a key's chains to its predecessor.
    async fn predecessors(&self, key: &str, deadline: Deadline) -> BTreeMap<Hash, Hash> {
        let mut topics = vec![Topic::Clients];
        topics.extend(KeyName::new(key).map(Topic::Key));
        let mut links = BTreeMap::new();
        let mut after = None;
        loop {
            let page = match self.history(&topics, after, MAX_PAGE_SIZE, deadline).await {
                Ok(page) => page,
                Err(fault) if fault.kind == FaultKind::Unimplemented => {
                    return self.all_predecessors(deadline).await;
                }
                // Best effort: with an incomplete list, only the heads that it places are compared.
                Err(_) => return links,
            };
            links.extend(page.orders.iter().map(|order| (order.hash(), order.order().predecessor)));
            after = page.next;
            if after.is_none() {
                return links;
            }
        }
    }

    /// Maps each order that any node holds to its predecessor, for nodes of an earlier release.
    async fn all_predecessors(&self, deadline: Deadline) -> BTreeMap<Hash, Hash> {
        let links = Arc::new(Mutex::new(BTreeMap::new()));
        let shared = Arc::clone(&links);
        let gathered = self.gather(deadline, move |order| {
            let mut links = lock(&shared);
            links.insert(order.hash(), order.order().predecessor);
            // Only the link is needed, so the order itself takes no memory.
            false
        });
        let _ = gathered.await;
        std::mem::take(&mut *lock(&links))
    }
}

/// Returns the well-formed hashes in one field of the answers.
fn hashes(answers: &[HeadsResponse], field: fn(&HeadsResponse) -> &[u8]) -> Vec<Hash> {
    answers.iter().filter_map(|answer| field(answer).try_into().ok().map(Hash)).collect()
}

/// Picks the head that is furthest along the chain. An order counts even if few nodes hold it,
/// because a new order beside it would fork the chain.
fn furthest(heads: &[Hash], predecessor: &BTreeMap<Hash, Hash>) -> Hash {
    let mut counts: BTreeMap<Hash, usize> = BTreeMap::new();
    for head in heads {
        *counts.entry(*head).or_default() += 1;
    }
    let best = counts.iter().max_by_key(|(head, count)| {
        // An invented head has no verified ancestors, so it never counts as further along.
        let heads_behind =
            ancestors(head, predecessor).filter(|order| counts.contains_key(*order)).count();
        // Ties go to the majority, then to the smallest hash, so that coordinators agree.
        (heads_behind, **count, std::cmp::Reverse(**head))
    });
    best.map_or_else(Hash::default, |(head, _)| *head)
}

fn ancestors<'a>(
    head: &Hash,
    predecessor: &'a BTreeMap<Hash, Hash>,
) -> impl Iterator<Item = &'a Hash> + use<'a> {
    // A hash cannot name itself, so the chain has an end.
    std::iter::successors(predecessor.get(head), |order| predecessor.get(*order))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_held_by_few_nodes_is_followed() {
        let [none, one, two, other] = [0, 1, 2, 3].map(|n| Hash([n; 32]));
        let chain = BTreeMap::from([(one, none), (two, one), (other, one)]);
        assert_eq!(furthest(&[one, one, two], &chain), two);
        assert_eq!(furthest(&[none, none, one], &chain), one);
        // In a fork the majority wins, then the smaller hash.
        assert_eq!(furthest(&[two, other, other, one], &chain), other);
        assert_eq!(furthest(&[two, other, one, one], &chain), two);
        // A head for which no node shows an order loses against a known chain.
        assert_eq!(furthest(&[Hash([9; 32]), one, two], &chain), two);
        assert_eq!(furthest(&[], &chain), none);
        assert_eq!(furthest(&[one, one], &BTreeMap::new()), one);
    }
}
