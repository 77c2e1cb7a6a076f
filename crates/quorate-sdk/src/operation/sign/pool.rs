//! Nonce commitments that nodes created in advance. With them a signature takes one round trip.
//!
//! They are public, usable only by this client at these nodes, and kept only in memory.

use crate::timing::NONCE_LIFETIME;
use quorate_crypto::frost::NonceCommitments;
use quorate_host::sync;
use quorate_types::{EpochName, KeyName, KeyVersion, NodeIndex, signing::SignerCommitments};
use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    sync::{Mutex, MutexGuard},
    time::{Duration, Instant},
};

/// The pairs of one background request. The client spends two multiplications on each pair of each
/// node, and a larger request would keep a thread from other calls for too long.
pub(super) const REFILL_PAIRS: usize = 16;
/// The largest stock that refills aim at. All processes and keys of a client share a node's limit.
const MAX_AHEAD: usize = 128;
/// The number of signatures that find no stock before a key gets one. A single signature thus
/// leaves no unused nonces at the nodes.
const MIN_MISSES: usize = 3;
/// The most pairs that are kept for one node and key.
const MAX_KEPT: usize = 2048;
/// The most keys in the pool. A full pool is emptied.
const MAX_KEYS: usize = 256;

/// One key's share epoch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PoolId {
    pub(crate) key: KeyName,
    pub(crate) version: KeyVersion,
    pub(crate) epoch: EpochName,
}

/// A pair of commitments, decoded.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Drawn {
    pub(crate) wire: SignerCommitments,
    pub(crate) points: NonceCommitments,
}

/// The unused commitments of all keys.
#[derive(Default)]
pub(crate) struct NoncePool {
    keys: Mutex<HashMap<PoolId, KeyPool>>,
    /// Lets one large batch request nonces at a time. Nodes limit the unused pairs of a client, and
    /// concurrent batches would exceed that limit. Small calls and refills never take this lock.
    drawing: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct KeyPool {
    nodes: BTreeMap<NodeIndex, VecDeque<(Instant, Drawn)>>,
    /// The pairs that the running calls need.
    demand: usize,
    /// The running refills.
    refills: usize,
    /// The calls that have found no stock since a refill failed or pairs expired.
    misses: usize,
}

/// The exclusive right to request nonces.
pub(crate) type Turn<'a> = tokio::sync::MutexGuard<'a, ()>;

impl NoncePool {
    /// Waits for the turn. Returns `None` after `limit`, so that a hanging request blocks no other.
    pub(crate) async fn turn(&self, limit: Duration) -> Option<Turn<'_>> {
        tokio::time::timeout(limit, self.drawing.lock()).await.ok()
    }

    /// Removes `need` pairs from each of the `t` candidates that have the most.
    pub(crate) fn take(
        &self,
        id: &PoolId,
        candidates: &[NodeIndex],
        t: usize,
        need: usize,
    ) -> Option<BTreeMap<NodeIndex, Vec<Drawn>>> {
        // Choosing and removing happen under one lock, so two calls never get the same pair.
        let mut pools = self.lock();
        let pool = pools.get_mut(id)?;
        pool.expire(Instant::now());
        let mut ready: Vec<(usize, NodeIndex)> = (pool.nodes.iter())
            .filter(|(node, drawn)| candidates.contains(node) && drawn.len() >= need)
            .map(|(node, drawn)| (drawn.len(), *node))
            .collect();
        // Take nothing unless the set is complete: a pair that leaves the pool never returns.
        if ready.len() < t {
            return None;
        }
        // Prefer the largest stocks. The index only breaks ties.
        ready.sort_unstable_by_key(|(count, node)| (std::cmp::Reverse(*count), *node));
        let chosen = ready.into_iter().take(t).map(|(_, node)| {
            let drawn = pool.nodes.entry(node).or_default();
            // The oldest pairs go first, since they expire first.
            (node, drawn.drain(..need.min(drawn.len())).map(|(_, d)| d).collect())
        });
        Some(chosen.collect())
    }

    /// Counts the pairs that a new call needs.
    pub(super) fn add_demand(&self, id: &PoolId, pairs: usize) {
        let mut pools = self.lock();
        if !pools.contains_key(id) {
            // Commitments of this version's earlier epochs are useless now.
            pools.retain(|other, _| (&other.key, other.version) != (&id.key, id.version));
            if pools.len() >= MAX_KEYS {
                pools.clear();
            }
        }
        pools.entry(id.clone()).or_default().demand += pairs;
    }

    pub(super) fn remove_demand(&self, id: &PoolId, pairs: usize) {
        if let Some(pool) = self.lock().get_mut(id) {
            // The key's entry may have been dropped and created again during the call.
            pool.demand = pool.demand.saturating_sub(pairs);
        }
    }

    /// Records that a call had to request its own nonces.
    pub(super) fn note_miss(&self, id: &PoolId) {
        if let Some(pool) = self.lock().get_mut(id) {
            pool.misses = pool.misses.saturating_add(1);
        }
    }

    pub(crate) fn put(&self, id: &PoolId, drawn: impl IntoIterator<Item = Drawn>) {
        let mut pools = self.lock();
        let pool = pools.entry(id.clone()).or_default();
        let now = Instant::now();
        for pair in drawn {
            let queue = pool.nodes.entry(pair.wire.node).or_default();
            if queue.len() < MAX_KEPT {
                queue.push_back((now, pair));
            }
        }
    }

    /// Discards the commitments of a node that has restarted, failed or lied.
    pub(crate) fn forget(&self, id: &PoolId, node: NodeIndex) {
        if let Some(pool) = self.lock().get_mut(id) {
            pool.nodes.remove(&node);
        }
    }

    /// Counts a new refill, if the key signs often and fewer than `t` nodes have enough left.
    pub(super) fn begin_refill(&self, id: &PoolId, t: usize) -> bool {
        let mut pools = self.lock();
        let Some(pool) = pools.get_mut(id) else { return false };
        // A refill takes about as long as two signatures, and the stock must last until it ends.
        let target = pool.demand.saturating_mul(3).min(MAX_AHEAD);
        // Count the pairs of running refills too, or the caller's loop would never end.
        let lacking = target.saturating_sub(pool.refills * REFILL_PAIRS);
        let ready = pool.nodes.values().filter(|drawn| drawn.len() >= lacking).count();
        let is_due = pool.misses >= MIN_MISSES && lacking > 0 && ready < t;
        pool.refills += usize::from(is_due);
        is_due
    }

    pub(super) fn end_refill(&self, id: &PoolId, has_succeeded: bool) {
        if let Some(pool) = self.lock().get_mut(id) {
            pool.refills = pool.refills.saturating_sub(1);
            if !has_succeeded {
                // Stop refilling until new misses show a need, so that failures do not repeat.
                pool.misses = 0;
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<PoolId, KeyPool>> {
        sync::lock(&self.keys)
    }
}

impl KeyPool {
    fn expire(&mut self, now: Instant) {
        for drawn in self.nodes.values_mut() {
            // Pairs are queued in the order of their arrival, so the expired ones are in front.
            while drawn.front().is_some_and(|(at, _)| now.duration_since(*at) > NONCE_LIFETIME) {
                drawn.pop_front();
                // The stock has outlasted the demand, so the key no longer counts as busy.
                self.misses = 0;
            }
        }
    }
}
