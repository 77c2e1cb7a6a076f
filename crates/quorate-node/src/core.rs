//! Assembles the subjects of a node.
//!
//! Each subject owns its state, and has handles to the subjects that it builds on. None names
//! [`Core`]: only the services, and the drivers that cross many subjects, take all of it.

use crate::{
    access::Access,
    archive::Archive,
    authority::Authority,
    clock::{self, Clock},
    cosigning::Cosigner,
    custody::Custody,
    deletion::Deletion,
    journal::Journal,
    keys::{Keys, evaluator::Evaluator},
    local::{Local, permits::Permits},
    log::AuditLog,
    orders::Orders,
    papers::Shelf,
    quarantine::{self, Quarantine, life::Life},
    records,
    requests::{Requests, replay::ReplayLimits},
    setup::{enrol::Place, receiving::ReceivingKey},
};
use quorate_crypto::IdentityKey;
use quorate_store::Store;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio_util::sync::CancellationToken;

/// The limits of a core.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CoreLimits {
    pub(crate) window: Duration,
    pub(crate) replay_entries: usize,
    pub(crate) replay_entries_per_client: usize,
    pub(crate) cached_keys: usize,
    pub(crate) computing: usize,
}

/// A node without its network. Each subject builds only on those listed before it.
pub(crate) struct Core {
    pub(crate) local: Arc<Local>,
    /// The store of `local`, with its latest changes.
    pub(crate) journal: Arc<Journal>,
    pub(crate) log: Arc<AuditLog>,
    pub(crate) cosigner: Arc<Cosigner>,
    pub(crate) access: Arc<Access>,
    pub(crate) keys: Arc<Keys>,
    pub(crate) authority: Arc<Authority>,
    pub(crate) quarantine: Arc<Quarantine>,
    pub(crate) custody: Arc<Custody>,
    pub(crate) archive: Arc<Archive>,
    pub(crate) deletion: Arc<Deletion>,
    pub(crate) orders: Arc<Orders>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) papers: Shelf,
    pub(crate) receiving: ReceivingKey,
    draining: AtomicBool,
}

impl Core {
    /// Builds the core, and counts this start in the store before anything else is written.
    pub(crate) fn new(
        place: Place,
        identity: IdentityKey,
        store: Arc<dyn Store>,
        clock: Arc<dyn Clock>,
        evaluator: Arc<dyn Evaluator>,
        limits: CoreLimits,
        failed: CancellationToken,
    ) -> records::Read<Self> {
        let life = Life::begin(&*store, clock.now().wall)?;
        records::index::complete(&*store)?;
        let journal = Arc::new(Journal::new(store));
        let store: Arc<dyn Store> = journal.clone();
        let permits = Permits::new(limits.computing);
        let replay = ReplayLimits {
            total: limits.replay_entries,
            per_client: limits.replay_entries_per_client,
            window: limits.window,
        };
        let local =
            Arc::new(Local::new(place, identity, store, clock, limits.window, permits, failed));
        let log = Arc::new(AuditLog::new(&local));
        let cosigner = Arc::new(Cosigner::new(&local, &log));
        let access = Arc::new(Access::new(&local));
        let keys =
            Arc::new(Keys::new(&local, &journal, evaluator, life.this.boot, limits.cached_keys));
        let authority = Arc::new(Authority::new(&local, &access, &keys));
        let quarantine = Arc::new(Quarantine::begin(&local, &keys, &authority, life)?);
        let custody = Arc::new(Custody::new(&local, &access, &keys, &quarantine));
        let archive = Arc::new(Archive::new(&local, &log, &access, &quarantine));
        let deletion = Arc::new(Deletion::new(&local, &keys, &quarantine));
        let orders =
            Arc::new(Orders::new(&local, &log, &access, &keys, &authority, &quarantine, &deletion));
        let requests =
            Arc::new(Requests::new(&local, &access, &keys, &quarantine, &custody, replay));
        Ok(Self {
            local,
            journal,
            log,
            cosigner,
            access,
            keys,
            authority,
            quarantine,
            custody,
            archive,
            deletion,
            orders,
            requests,
            papers: Shelf::default(),
            receiving: ReceivingKey::default(),
            draining: AtomicBool::new(false),
        })
    }

    /// Returns whether a supervisor should leave the process running. That includes waiting for
    /// sightings or for a correct clock, since a restart would bring neither.
    pub(crate) fn is_well(&self) -> bool {
        match self.state() {
            "serving" | "wrong clock" => true,
            "quarantined" => self.quarantine.behind().is_none(),
            _ => false,
        }
    }

    pub(crate) fn drain(&self) {
        self.draining.store(true, Ordering::Relaxed);
        self.cosigner.releases.close();
    }

    /// Returns the node's state as operators see it. The most serious condition wins.
    pub(crate) fn state(&self) -> &'static str {
        if self.local.has_failed() {
            "failed"
        } else if self.draining.load(Ordering::Relaxed) {
            "draining"
        } else if self.local.removed() {
            "removed"
        } else if clock::is_impossible(self.local.now().wall) {
            "wrong clock"
        } else if quarantine::applies(&self.quarantine) || self.authority.seal.is_missing() {
            "quarantined"
        } else {
            "serving"
        }
    }
}
