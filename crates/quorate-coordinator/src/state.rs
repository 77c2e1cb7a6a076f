//! The memory of a running coordinator: roster, connections and caches. All of it can be fetched
//! again, and none of it is a share or a client's key.

use crate::{
    backup::Backups,
    catch_up::CatchUp,
    ceremony::Ceremonies,
    cosigning::Carrier,
    custody::CustodyWatch,
    execution::{Executor, reservations::Reservations},
    key::{
        KeyDirectory,
        records::{Known, Records},
    },
    metrics::Metrics,
    nodes::{Nodes, postman::Postman},
    order::{NodeOrders, list::ListCache},
    readers::Readers,
    relay::Relay,
    schedule::{Scheduler, Schedules},
};
use quorate_crypto::IdentityKey;
use quorate_quorum::{Pool, PoolError};
use quorate_rpc::{Deadline, Fault, v1::NodeHealth};
use quorate_types::{Cluster, KeyName, NodeIndex, PartyName, Split};
use std::{sync::Arc, time::Duration};

pub use crate::clock::now;

/// The parts of a coordinator, for its services. Each part holds the parts that it uses.
///
/// The public fields show what the parts were built with. Assigning to one does not change the parts.
#[derive(Debug)]
pub struct State {
    /// This coordinator's name in the roster.
    pub name: PartyName,
    /// Channels to the nodes of the newest roster.
    pub pool: Arc<Pool>,
    /// Channels to nodes that have left the roster. They still get newer rosters and epochs, so
    /// that they erase their shares.
    pub former: Arc<Pool>,
    /// The cache of verified key records.
    pub records: Records,
    /// The standing orders and their next attempts.
    pub schedules: Schedules,
    /// The queues that carry orders and ceremony steps to nodes.
    pub postman: Postman,
    /// The time for which a step waits for a silent node.
    pub step_patience: Duration,
    /// The metrics for Prometheus.
    pub metrics: Metrics,
    pub(crate) nodes: Arc<Nodes>,
    pub(crate) readers: Arc<Readers>,
    pub(crate) orders: Arc<NodeOrders>,
    pub(crate) directory: Arc<KeyDirectory>,
    pub(crate) relay: Arc<Relay>,
    pub(crate) catch_up: Arc<CatchUp>,
    pub(crate) backups: Arc<Backups>,
    pub(crate) ceremonies: Arc<Ceremonies>,
    pub(crate) scheduler: Arc<Scheduler>,
    pub(crate) executor: Arc<Executor>,
    pub(crate) carrier: Arc<Carrier>,
    pub(crate) custody: Arc<CustodyWatch>,
}

impl State {
    /// Creates the state of a coordinator that has just started.
    ///
    /// # Errors
    /// [`PoolError`].
    pub fn new(
        cluster: Cluster,
        identity: &IdentityKey,
        name: PartyName,
        step_patience: Duration,
    ) -> Result<Self, PoolError> {
        let metrics = Metrics::default();
        let schedules = Schedules::default();
        let records = Records::default();
        let reservations = Arc::new(Reservations::default());
        let listed = Arc::new(ListCache::default());
        let verified = (records.clone(), reservations.clone(), listed.clone());
        let nodes = Arc::new(Nodes::new(cluster, identity, move || {
            let (records, reservations, listed) = &verified;
            records.forget();
            reservations.forget();
            listed.forget();
        })?);

        let readers = Arc::new(Readers::new(nodes.clone(), metrics.clone()));
        let orders = Arc::new(NodeOrders::new(nodes.clone(), listed));
        let directory =
            Arc::new(KeyDirectory::new(nodes.clone(), readers.clone(), records.clone()));
        let catch_up = Arc::new(CatchUp::new(nodes.clone(), orders.clone(), directory.clone()));
        let backups = Arc::new(Backups::new(
            nodes.clone(),
            orders.clone(),
            directory.clone(),
            metrics.clone(),
        ));
        let ceremonies = Arc::new(Ceremonies::new(
            nodes.clone(),
            orders.clone(),
            directory.clone(),
            backups.clone(),
            catch_up.clone(),
            step_patience,
        ));
        let scheduler = Arc::new(Scheduler::new(
            nodes.clone(),
            orders.clone(),
            directory.clone(),
            ceremonies.clone(),
            schedules.clone(),
            metrics.clone(),
        ));
        let executor = Arc::new(Executor {
            nodes: nodes.clone(),
            orders: orders.clone(),
            directory: directory.clone(),
            catch_up: catch_up.clone(),
            backups: backups.clone(),
            ceremonies: ceremonies.clone(),
            schedules: schedules.clone(),
            reservations,
            metrics: metrics.clone(),
        });
        Ok(Self {
            pool: nodes.pool.clone(),
            former: nodes.former.clone(),
            postman: nodes.postman.clone(),
            relay: Arc::new(Relay::new(nodes.clone(), readers.clone(), directory.clone())),
            carrier: Arc::new(Carrier::new(nodes.clone(), metrics.clone())),
            custody: Arc::new(CustodyWatch::new(nodes.clone(), schedules.clone(), metrics.clone())),
            name,
            records,
            schedules,
            step_patience,
            metrics,
            nodes,
            readers,
            orders,
            directory,
            catch_up,
            backups,
            ceremonies,
            scheduler,
            executor,
        })
    }

    /// The verified roster chain, as far as it is known at this moment.
    #[must_use]
    pub fn cluster(&self) -> Arc<Cluster> {
        self.nodes.cluster()
    }

    /// All nodes of the roster.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeIndex> {
        self.nodes.all()
    }

    /// Returns the alarm about a node's identity, if the node was rolled back or cloned.
    #[must_use]
    pub fn split(&self, node: NodeIndex) -> Option<Split> {
        self.nodes.split(node)
    }

    /// Returns the health of every node of the roster, including unreachable ones.
    pub async fn node_health(&self, deadline: Deadline) -> Vec<NodeHealth> {
        let mut health = self.nodes.health(deadline).await;
        self.schedules.mark_awaited(&mut health);
        health
    }

    /// Returns the records of a key version, from the cache if possible. Version 0 means the
    /// newest, for which the nodes are always asked.
    ///
    /// # Errors
    /// As [`State::fresh_record`].
    pub async fn record(
        &self,
        name: &KeyName,
        version: u32,
        deadline: Deadline,
    ) -> Result<Arc<Known>, Fault> {
        self.directory.record(name, version, deadline).await
    }

    /// Fetches the records of a key version from the nodes.
    ///
    /// # Errors
    /// `NOT_FOUND` when nodes answered and none knows it, `UNAVAILABLE` when none answered.
    pub async fn fresh_record(
        &self,
        name: &KeyName,
        version: u32,
        deadline: Deadline,
    ) -> Result<Arc<Known>, Fault> {
        self.directory.fresh_record(name, version, deadline).await
    }
}
