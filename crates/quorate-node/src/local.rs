//! The node itself, as every subject needs it.
//!
//! [`Local`] owns the identity, the roster chain, the board, the store and the clock, and what all work
//! shares: the locks of keys, the permits to compute, and the counters of metrics.

pub(crate) mod board;
pub(crate) mod counters;
pub(crate) mod counts;
pub(crate) mod locks;
pub(crate) mod permits;

use crate::{
    clock::{Clock, Now},
    records::RecordError,
    setup::enrol::Place,
    sync,
};
use counters::Metrics;
use locks::Locks;
use permits::Permits;
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::{Store, StoreError};
use quorate_types::{
    Attested, AuditEntry, Cluster, Event, Fingerprint, Format, NodeEntry, NodeIndex,
};
use std::{
    sync::{Arc, RwLock},
    time::Duration,
};
use tokio_util::sync::CancellationToken;

/// Who the node is, and what it runs on.
pub(crate) struct Local {
    pub(crate) identity: IdentityKey,
    pub(crate) me: NodeEntry,
    fingerprint: Fingerprint,
    cluster: RwLock<Arc<Cluster>>,
    pub(crate) board: board::Board,
    /// The count of cooling-off times, once it is read.
    pub(crate) counts: RwLock<Option<counts::Counts>>,
    pub(crate) store: Arc<dyn Store>,
    clock: Arc<dyn Clock>,
    /// How far a caller's clock may differ from this one.
    pub(crate) window: Duration,
    pub(crate) locks: Locks,
    pub(crate) permits: Permits,
    pub(crate) metrics: Metrics,
    /// Cancelled once a write has failed: the process must end.
    pub(crate) failed: CancellationToken,
    /// What the node tells operators about its home.
    pub(crate) setup: std::sync::OnceLock<quorate_types::authority::query::Setup>,
}

impl Local {
    pub(crate) fn new(
        place: Place,
        identity: IdentityKey,
        store: Arc<dyn Store>,
        clock: Arc<dyn Clock>,
        window: Duration,
        permits: Permits,
        failed: CancellationToken,
    ) -> Self {
        Self {
            identity,
            me: place.me,
            fingerprint: *place.cluster.fingerprint(),
            cluster: RwLock::new(Arc::new(place.cluster)),
            board: board::Board::default(),
            counts: RwLock::default(),
            store,
            clock,
            window,
            locks: Locks::default(),
            permits,
            metrics: Metrics::new(),
            failed,
            setup: std::sync::OnceLock::new(),
        }
    }

    pub(crate) fn index(&self) -> NodeIndex {
        self.me.index
    }

    pub(crate) fn fingerprint(&self) -> &Fingerprint {
        &self.fingerprint
    }

    /// Signs this node's answer to a question.
    pub(crate) fn attest<T: Format>(&self, question: &[u8], answer: T) -> Attested<T> {
        Attested::sign(self.index(), question, answer, &self.fingerprint, &self.identity)
    }

    /// Returns whether the first roster that names this node is newer than this version.
    pub(crate) fn has_joined_after(&self, version: u32) -> bool {
        self.cluster().joined_at(&self.me.identity).is_some_and(|joined| joined > version)
    }

    /// Returns a snapshot of the current roster chain.
    pub(crate) fn cluster(&self) -> Arc<Cluster> {
        Arc::clone(&sync::read(&self.cluster))
    }

    /// Replaces the roster chain with one that is already durable.
    pub(crate) fn set_cluster(&self, cluster: Cluster) {
        *sync::write(&self.cluster) = Arc::new(cluster);
        self.board.forget();
    }

    /// Returns whether the newest roster no longer names this node with its identity.
    pub(crate) fn removed(&self) -> bool {
        !self.cluster().names(self.me.index, &self.me.identity)
    }

    pub(crate) fn now(&self) -> Now {
        self.clock.now()
    }

    /// Returns whether a peer is a coordinator or an operator, and so may conduct ceremonies.
    pub(crate) fn conducts(&self, peer: &PublicKey) -> bool {
        let cluster = self.cluster();
        cluster.roster().is_coordinator(peer) || cluster.roster().is_operator(peer)
    }

    /// Writes into the audit log; durable when this returns.
    pub(crate) fn log(&self, event: Event) -> Result<(), Fault> {
        self.log_all(vec![event])
    }

    /// Writes several consecutive events, like [`Local::log`].
    pub(crate) fn log_all(&self, events: Vec<Event>) -> Result<(), Fault> {
        if events.is_empty() {
            return Ok(());
        }
        self.log_indexed(events).map(drop)
    }

    /// Writes one or more consecutive events, and returns the index of the first one's entry.
    pub(crate) fn log_indexed(&self, events: Vec<Event>) -> Result<u64, Fault> {
        let at = self.now().wall;
        let leaves = events.into_iter().map(|event| AuditEntry { at, event }.to_bytes()).collect();
        self.store.audit_append_many(leaves).map_err(|e| self.store_fault(&e))
    }

    /// Converts a store error into the fault that the caller sees. A poisoned store also ends the
    /// process.
    pub(crate) fn store_fault(&self, error: &StoreError) -> Fault {
        // The details name paths on this machine, so they go to the log and not to the caller.
        match error {
            StoreError::Poisoned { .. } => {
                // Every running call fails with this error, and one log line is enough.
                if !self.failed.is_cancelled() {
                    tracing::error!(%error, "fail-stop");
                    self.failed.cancel();
                }
                Fault::unavailable("the node's disk has failed; it is stopping")
            }
            StoreError::Full { .. } => {
                tracing::warn!(%error, "refused");
                Fault::unavailable("the node's disk is full: no use without its audit entry")
            }
            StoreError::Corrupt { .. } => {
                tracing::error!(%error, "corrupt record");
                Fault::new(FaultKind::DataLoss, "a record of this node is damaged; repair the node")
            }
            other => {
                tracing::error!(error = %other, "store");
                Fault::new(FaultKind::Internal, "the node's store refused the call")
            }
        }
    }

    /// Returns whether a write has failed, after which the node refuses all work.
    pub(crate) fn has_failed(&self) -> bool {
        self.failed.is_cancelled() || self.store.poisoned()
    }
}

impl RecordError {
    /// Logs the error, and converts it into the fault that the caller sees.
    pub(crate) fn fault(&self, local: &Local) -> Fault {
        match self {
            Self::Store(error) => local.store_fault(error),
            Self::Damaged(_) => {
                tracing::error!(error = %self, "damaged record");
                Fault::new(FaultKind::DataLoss, "a record of this node is damaged; repair the node")
            }
        }
    }
}
