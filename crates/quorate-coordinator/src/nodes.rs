//! The nodes as this coordinator knows them: their roster and seal, the connections to them, and
//! which of them need attention.

pub(crate) mod authority;
mod clocks;
mod distances;
pub(crate) mod gaps;
mod health;
mod pair_requests;
pub mod postman;
pub(crate) mod rosters;
pub(crate) mod summaries;

use crate::home::saved_roster::SavedRoster;
use distances::Distances;
use gaps::Gaps;
use pair_requests::PairRequests;
use postman::Postman;
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_host::sync::{self, lock};
use quorate_quorum::{Peer, Pool, PoolError};
use quorate_rpc::DialOptions;
use quorate_types::{Cluster, NodeEntry, NodeIndex, Split, authority::Seal};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, Mutex, MutexGuard, RwLock},
};
use tokio::sync::Notify;

/// The roster, the connections to its nodes, and what has been noticed about each.
pub(crate) struct Nodes {
    /// This coordinator's public TLS key.
    pub(crate) identity: PublicKey,
    cluster: RwLock<Arc<Cluster>>,
    /// The newest seal of the roster chain, as far as the nodes have supplied it.
    seal: Mutex<Arc<Seal>>,
    /// The file that keeps the newest roster chain across restarts.
    pub(crate) saved_roster: SavedRoster,
    /// Empties the caches of what was verified under rosters or a seal that no longer hold. It runs
    /// under the write lock of `cluster`, so no caller sees the new roster with an old cache.
    forget_verified: Box<dyn Fn() + Send + Sync>,
    /// Channels to the nodes of the newest roster.
    pub(crate) pool: Arc<Pool>,
    /// The round trip to each of them.
    distances: Distances,
    /// Channels to nodes that have left the roster.
    pub(crate) former: Arc<Pool>,
    /// Separate connections, because waiting answers can fill those of requests.
    pub(crate) cosigning: Pool,
    /// The queues that carry orders and ceremony steps to nodes.
    pub(crate) postman: Postman,
    /// Nodes that have been away since their last catch-up.
    away: Mutex<BTreeSet<NodeIndex>>,
    /// Versions of which a member lacks its share.
    pub(crate) gaps: Gaps,
    /// Identities that have signed two histories.
    pub(crate) splits: Mutex<BTreeMap<NodeIndex, (PublicKey, Split)>>,
    /// Nodes whose rosters have forked from those known here.
    forked: Mutex<BTreeSet<NodeIndex>>,
    /// Woken when an order or a ceremony has changed what nodes hold.
    pub(crate) moved: Notify,
    /// Requests to pair ECDSA signers.
    pub(crate) pairs: PairRequests,
    /// Nodes that should be visited at once.
    pub(crate) visit_requests: Mutex<BTreeSet<NodeIndex>>,
    /// Woken when a node is added to `visit_requests`.
    pub(crate) visit_requested: Notify,
}

impl Nodes {
    pub(crate) fn new(
        cluster: Cluster,
        identity: &IdentityKey,
        forget_verified: impl Fn() + Send + Sync + 'static,
    ) -> Result<Self, PoolError> {
        let pool = Arc::new(Pool::from_roster(cluster.roster(), identity)?);
        let former = Arc::new(Pool::new(identity, DialOptions::default())?);
        let current = Arc::clone(&pool);
        let departed = Arc::clone(&former);
        let nodes = Self {
            identity: identity.public(),
            seal: Mutex::new(Arc::new(cluster.seal())),
            cluster: RwLock::new(Arc::new(cluster)),
            saved_roster: SavedRoster::default(),
            forget_verified: Box::new(forget_verified),
            pool,
            distances: Distances::default(),
            former,
            cosigning: Pool::new(identity, DialOptions::default())?,
            postman: Postman::new(move |node| {
                // Former nodes get steps too, so that they learn which shares to erase.
                current.channel(node).or_else(|| departed.channel(node))
            }),
            away: Mutex::default(),
            gaps: Gaps::default(),
            splits: Mutex::default(),
            forked: Mutex::default(),
            moved: Notify::new(),
            pairs: PairRequests::default(),
            visit_requests: Mutex::default(),
            visit_requested: Notify::new(),
        };
        // Any node may have missed something while this coordinator was down.
        nodes.away().extend(nodes.all());
        nodes.dial(&nodes.cluster())?;
        Ok(nodes)
    }

    /// The verified roster chain, as far as it is known at this moment.
    pub(crate) fn cluster(&self) -> Arc<Cluster> {
        Arc::clone(&sync::read(&self.cluster))
    }

    /// All nodes of the roster.
    pub(crate) fn all(&self) -> Vec<NodeIndex> {
        self.cluster().roster().nodes.iter().map(|n| n.index).collect()
    }

    /// Returns the nodes that are up to date as far as is known here, or all nodes if none is.
    pub(crate) fn informed(&self) -> Vec<NodeIndex> {
        let nodes = self.all();
        let away = self.away().clone();
        let informed: Vec<NodeIndex> =
            nodes.iter().copied().filter(|n| !away.contains(n)).collect();
        if informed.is_empty() { nodes } else { informed }
    }

    pub(crate) fn away(&self) -> MutexGuard<'_, BTreeSet<NodeIndex>> {
        lock(&self.away)
    }

    /// Requests an immediate visit to nodes that did not answer or are in quarantine.
    pub(crate) fn request_visits(&self, nodes: impl IntoIterator<Item = NodeIndex>) {
        let mut visit_requests = lock(&self.visit_requests);
        let before = visit_requests.len();
        visit_requests.extend(nodes);
        // Every relayed request calls this, usually with no node, and must not wake the loop.
        if visit_requests.len() > before {
            self.visit_requested.notify_one();
        }
    }

    /// Returns the alarm about a node's identity, if the node was rolled back or cloned.
    pub(crate) fn split(&self, node: NodeIndex) -> Option<Split> {
        let splits = lock(&self.splits);
        // The alarm belongs to the identity, not to a replacement under the same index.
        let (identity, split) = splits.get(&node)?;
        self.cluster().names(node, identity).then_some(*split)
    }

    /// Points the channels at the nodes of a roster chain. If several former nodes had the same
    /// index, the most recent one is kept.
    fn dial(&self, cluster: &Cluster) -> Result<(), PoolError> {
        self.pool.set_peers(cluster.roster().nodes.iter().map(peer))?;
        self.cosigning.set_peers(cluster.roster().nodes.iter().map(peer))?;
        self.former.set_peers(cluster.departed().into_iter().rev().map(peer))?;
        self.postman.forget();
        Ok(())
    }
}

impl fmt::Debug for Nodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Nodes").field("away", &self.away).finish_non_exhaustive()
    }
}

fn peer(node: &NodeEntry) -> Peer {
    Peer { index: node.index, endpoint: node.endpoint.clone(), key: node.identity }
}
