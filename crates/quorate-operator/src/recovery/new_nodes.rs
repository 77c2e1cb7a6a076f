//! The calls to the nodes of a recovery, all at once and without waiting twice for a silent one.

use super::progress::{Meter, Observer, Step};
use crate::{operator::Operator, timing::RECOVERY_RETRY_PAUSES};
use futures_util::future::join_all;
use quorate_crypto::IdentityKey;
use quorate_host::sync::lock;
use quorate_recovery::{Authored, Call, Finish, MAX_ITEMS, Outcome, Recovery, Reply};
use quorate_rpc::FaultKind;
use quorate_sdk::Error;
use quorate_types::{Format, Hash, NodeIndex, SignedOrder, VerifiedOrder, text::one_line};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
};
use tokio::time::sleep;

/// The bytes of orders in one call, which has at most 1 MiB.
const CALL_BYTES: usize = 896 << 10;

/// The orders that nodes have not taken, each with these nodes' unsigned reasons.
pub(super) type Refusals = BTreeMap<Hash, BTreeMap<NodeIndex, String>>;

/// The nodes of the operator's newest roster.
pub(super) struct NewNodes {
    pub(super) operator: Operator,
    /// The nodes that get no more calls, each with the reason.
    absent: Mutex<BTreeMap<NodeIndex, String>>,
}

impl NewNodes {
    pub(super) fn new(operator: &Operator, absent: BTreeMap<NodeIndex, String>) -> Self {
        Self { operator: operator.for_task(), absent: Mutex::new(absent) }
    }

    pub(super) fn absent(&self) -> BTreeMap<NodeIndex, String> {
        lock(&self.absent).clone()
    }

    pub(super) fn present(&self) -> Vec<NodeIndex> {
        let (cluster, absent) = (self.operator.cluster(), self.absent());
        let nodes = cluster.roster().nodes.iter().map(|node| node.index);
        nodes.filter(|node| !absent.contains_key(node)).collect()
    }

    /// Makes a call at each node. A failure is in the words of the node or its relay.
    pub(super) async fn call_each(
        &self,
        calls: BTreeMap<NodeIndex, Call>,
    ) -> BTreeMap<NodeIndex, Result<Reply, String>> {
        let replies: Vec<_> = calls.iter().map(|(node, call)| self.call(*node, call)).collect();
        let replies = join_all(replies).await;
        calls.into_keys().zip(replies).collect()
    }

    /// Sends each node those of the orders that it does not acknowledge, in their sequence.
    pub(super) async fn deliver(
        &self,
        orders: &[&VerifiedOrder],
        observer: Observer<'_>,
    ) -> Result<Refusals, Error> {
        let hashes: Vec<Hash> = orders.iter().map(|order| order.hash()).collect();
        let holders = self.operator.acknowledgements(&hashes).await?;
        let mut lacking = Refusals::new();
        let present = self.present();
        for (order, holders) in holders {
            let nodes = present.iter().filter(|node| !holders.contains(node));
            lacking.insert(order, nodes.map(|node| (*node, String::new())).collect());
        }
        // An order may depend on one that comes later, so the refused ones get a second pass.
        for _ in 0..2 {
            lacking.retain(|_, nodes| !nodes.is_empty());
            let mut rest = orders.to_vec();
            rest.retain(|order| lacking.contains_key(&order.hash()));
            let (mut meter, mut sent) = (Meter::new(&mut *observer, Step::Orders, rest.len()), 0);
            for batch in batches(&rest, |order| order.signed().to_bytes().len()) {
                self.send(batch, &mut lacking).await;
                sent += batch.len();
                meter.show(sent, 0);
            }
        }
        lacking.retain(|_, nodes| !nodes.is_empty());
        Ok(lacking)
    }

    pub(super) fn identity(&self) -> &IdentityKey {
        self.operator.identity()
    }

    /// Has the nodes erase their receiving keys. Returns those that have not signed that it is gone.
    pub(super) async fn finish(&self, recovery: &Recovery) -> Result<BTreeSet<NodeIndex>, Error> {
        let cluster = recovery.cluster();
        let finish = Finish { fingerprint: *cluster.fingerprint(), roster: cluster.roster_hash() };
        let call = Call::Finish(Authored::sign(finish, self.operator.identity()));
        self.call_each(self.present().into_iter().map(|node| (node, call.clone())).collect()).await;
        let registers = self.operator.registers().await?;
        let receiving = registers.by.values().filter(|register| register.body.is_receiving);
        Ok(receiving.map(|register| register.node).chain(registers.silent.into_keys()).collect())
    }

    async fn send(&self, batch: &[&VerifiedOrder], lacking: &mut Refusals) {
        let mut wanted: BTreeMap<NodeIndex, (Vec<Hash>, Vec<SignedOrder>)> = BTreeMap::new();
        for order in batch {
            for node in lacking.get(&order.hash()).into_iter().flat_map(BTreeMap::keys) {
                let (hashes, orders) = wanted.entry(*node).or_default();
                hashes.push(order.hash());
                orders.push(order.signed().clone());
            }
        }
        let calls = wanted.iter().map(|(node, (_, orders))| (*node, Call::Orders(orders.clone())));
        let calls = calls.collect();
        for (node, reply) in self.call_each(calls).await {
            for (position, order) in wanted[&node].0.iter().enumerate() {
                let nodes = lacking.entry(*order).or_default();
                match refusal(&reply, position) {
                    Some(reason) => nodes.insert(node, reason),
                    None => nodes.remove(&node),
                };
            }
        }
    }

    async fn call(&self, node: NodeIndex, call: &Call) -> Result<Reply, String> {
        let mut pauses = RECOVERY_RETRY_PAUSES.iter();
        loop {
            if let Some(reason) = lock(&self.absent).get(&node).cloned() {
                return Err(reason);
            }
            let fault = match self.operator.call_node(node, call).await {
                Ok(reply) => return Ok(reply),
                Err(fault) => fault,
            };
            let reason = one_line(&fault.to_string());
            let may_pass =
                [FaultKind::Unavailable, FaultKind::DeadlineExceeded, FaultKind::ResourceExhausted];
            if !may_pass.contains(&fault.kind) {
                return Err(reason);
            }
            // Nodes repeat their answers, so any call can be sent again.
            match pauses.next() {
                Some(pause) => sleep(*pause).await,
                None => drop(lock(&self.absent).insert(node, reason)),
            }
        }
    }
}

/// Returns why an item of a call is not done.
fn refusal(reply: &Result<Reply, String>, position: usize) -> Option<String> {
    let outcome = match reply {
        Ok(Reply::Items(outcomes)) => outcomes.get(position),
        Ok(_) => None,
        Err(reason) => return Some(reason.clone()),
    };
    match outcome {
        Some(Outcome::Done) => None,
        Some(Outcome::Refused(reason)) => Some(one_line(reason)),
        _ => Some("its reply does not fit the call".into()),
    }
}

/// Splits items into runs that each fit one call.
fn batches<T>(mut items: &[T], size: impl Fn(&T) -> usize) -> Vec<&[T]> {
    let mut batches = Vec::new();
    while !items.is_empty() {
        let mut bytes = 0;
        let fitting = items.iter().take(MAX_ITEMS).take_while(|item| {
            bytes += size(item);
            bytes <= CALL_BYTES
        });
        let (batch, rest) = items.split_at(fitting.count().max(1));
        batches.push(batch);
        items = rest;
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_keep_both_limits_of_a_call() {
        let lengths = |sizes: &[usize]| -> Vec<usize> {
            batches(sizes, |size| *size).iter().map(|batch| batch.len()).collect()
        };
        assert_eq!(lengths(&[100; 130]), [64, 64, 2]);
        assert_eq!(lengths(&[64 << 10; 30]), [14, 14, 2]);
        assert_eq!(lengths(&[2 * CALL_BYTES, 1]), [1, 1]);
    }

    #[test]
    fn short_reply_is_no_success() {
        let reply = Ok(Reply::Items(vec![Outcome::Done]));
        assert_eq!(refusal(&reply, 0), None);
        assert!(refusal(&reply, 1).is_some() && refusal(&Ok(Reply::Done), 0).is_some());
    }
}
