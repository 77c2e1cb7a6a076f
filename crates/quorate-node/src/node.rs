//! Starts and stops a node, in the same way for the binary, for programs that embed nodes, and for
//! tests.
//!
//! [`NodeHandle`] owns the ports and the background tasks. This folder also has the start, health
//! and the table of metrics.

mod health;
pub(crate) mod metrics;
mod own_freezes;
mod release;
mod seized;
mod services;
pub(crate) mod startup;

pub use seized::{SeizedNode, SeizedShare};

use crate::{
    access::{grantees, usage},
    api::Api,
    archive::{self, Archiver, former::FormerLogs},
    clock::{self, SystemClock},
    core::{Core, CoreLimits},
    deletion::destroy,
    keys::{ecdsa, evaluator::Evaluator, outlook},
    log::{old_entries, tree},
    orders::rosters,
    records::RecordError,
    recovery::leftover,
    requests::tallies,
    setup::{
        config::Config,
        enrol::{self, EnrolError},
        founding,
        home::HomeError,
        kek::{self, KekError},
        receiving::ReceivingKey,
        succession::Succession,
    },
    sync,
    timing::{STORE_RELEASE_POLL, SUCCESSOR_POLL},
};
use quorate_rpc::{
    BoxFuture, Class, DescriptorError, Fault, FaultKind, Limits, ServeError, Server, ServerHandle,
    Stats, TlsError, check_descriptors,
    describe::ServiceHealth,
    metrics_port::{self, Pages},
};
use quorate_store::{SledStore, Store, StoreError};
use quorate_types::{Event, Fingerprint, NodeEntry};
use services::{Classes, add_services};
use std::{
    io,
    net::SocketAddr,
    path::Path,
    sync::{Arc, RwLock},
    time::Duration,
};
use thiserror::Error;
use tokio::{net::TcpListener, sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

/// An error that prevents a node from starting.
#[derive(Debug, Error)]
pub enum StartError {
    /// The key-encryption key or the identity cannot be loaded.
    #[error(transparent)]
    Kek(#[from] KekError),
    /// The roster, the pin or the store cannot be used.
    #[error(transparent)]
    Enrol(#[from] EnrolError),
    /// The limit on open files is too low.
    #[error(transparent)]
    Descriptors(#[from] DescriptorError),
    /// A port cannot be bound.
    #[error("cannot listen on {address}: {error}")]
    Listen {
        /// The configured listen address.
        address: SocketAddr,
        /// The operating system's error.
        error: io::Error,
    },
    /// TLS cannot be set up.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The gRPC server cannot start.
    #[error(transparent)]
    Serve(#[from] ServeError),
    /// The store cannot be read or written.
    #[error("{0}")]
    Load(Fault),
    /// A thread panicked during the start, which is a bug.
    #[error("alarm: the start was ended")]
    Ended,
}

impl StartError {
    /// Returns the exit code for this error: 65 corrupt store, 70 fail-stop, 74 unreadable disk, 75
    /// temporary problem, 78 configuration.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            // The codes are those of sysexits.h.
            Self::Enrol(EnrolError::Store(error)) => u8::try_from(error.exit_code()).unwrap_or(78),
            Self::Listen { error, .. }
            | Self::Serve(ServeError::Listener(error))
            | Self::Kek(KekError::Home(HomeError::Io { error, .. }))
            | Self::Enrol(
                EnrolError::Home(HomeError::Io { error, .. })
                | EnrolError::Kek(KekError::Home(HomeError::Io { error, .. })),
            ) if quorate_host::passes(error) => quorate_host::TRY_AGAIN,
            Self::Load(fault) if fault.kind == FaultKind::DataLoss => 65,
            Self::Load(_) | Self::Ended => 70,
            _ => 78,
        }
    }
}

/// A node. See [`Node::start`].
#[derive(Debug)]
pub struct Node;

/// A node that serves.
pub struct NodeHandle {
    entry: NodeEntry,
    fingerprint: Fingerprint,
    address: SocketAddr,
    metrics_address: Option<SocketAddr>,
    core: Arc<Core>,
    store: Arc<SledStore>,
    server: Arc<RwLock<Option<ServerHandle>>>,
    health: ServiceHealth,
    failed: CancellationToken,
    damage: watch::Receiver<Option<StoreError>>,
    stop: CancellationToken,
    drain: Duration,
}

impl std::fmt::Debug for NodeHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeHandle")
            .field("node", &self.entry.index)
            .field("address", &self.address)
            .finish_non_exhaustive()
    }
}

impl Node {
    /// Starts the node in `home`, and returns once it listens. A new node whose home names founders
    /// first waits for their bundle.
    ///
    /// The start checks the limit on open files, loads KEK, identity and roster chain, verifies the
    /// store against its manifest, writes an audit entry, applies orders, and opens the ports.
    ///
    /// # Errors
    /// [`StartError`]; nothing is left running.
    pub async fn start(
        home: &Path,
        mut config: Config,
        evaluator: Arc<dyn Evaluator>,
    ) -> Result<NodeHandle, StartError> {
        let limits = Limits {
            max_connections: config.max_connections,
            max_per_ip: config.max_connections_per_address,
            max_per_loopback: config.max_connections_per_address,
            max_per_identity: config.max_connections_per_identity,
            drain_timeout: config.drain(),
            ..Limits::default()
        };
        // Fail now rather than under load, when connections would leave the store no descriptors.
        check_descriptors(&[&limits], OTHER_DESCRIPTORS)?;
        // Read these settings before the wait below, so that a mistake in them shows at once.
        let archive = archive::Settings::load(home).map_err(EnrolError::Home)?;
        let succession = Succession::new(home, &config);
        let switch = tokio::task::spawn_blocking(move || succession.switch());
        switch.await.map_err(|_| StartError::Ended)??;
        founding::wait_for_cluster(home, &mut config).await?;
        // The store cancels this token after a failed write, which makes the program exit.
        let failed = CancellationToken::new();
        let prepared = {
            let home = home.to_owned();
            let config = config.clone();
            let failed = failed.clone();
            // Argon2id, sled and signatures block.
            tokio::task::spawn_blocking(move || prepare(&home, &config, evaluator, failed))
        };
        let (core, store) = prepared.await.map_err(|_| StartError::Ended)??;
        let released = crate::setup::release::read(home);
        core.local.setup.get_or_init(|| quorate_types::authority::query::Setup {
            has_key_in_home: crate::setup::kek::lies_in(&config.kek, home),
            has_archive: archive.is_some(),
        });
        core.keys.renewals.former_home.get_or_init(|| Succession::new(home, &config).former(""));
        core.archive.former.get_or_init(|| FormerLogs {
            folder: home.join(archive::former::FOLDER),
            archive: archive.as_ref().and_then(|settings| settings.readable.clone()),
        });
        let node = serve(core, store, &config, limits, failed).await?;
        let (core, store) = (&node.core, &node.store);
        tokio::spawn(tree::index(Arc::downgrade(&core.local), node.stop.clone()));
        let follow = own_freezes::follow(Arc::downgrade(&core.access), home.to_owned());
        tokio::spawn(node.stop.clone().run_until_cancelled_owned(follow));
        let follow = release::follow(Arc::downgrade(core), home.to_owned(), released);
        tokio::spawn(node.stop.clone().run_until_cancelled_owned(follow));
        let parts = (Arc::downgrade(&core.archive), Arc::downgrade(store));
        let follow = archive::forecast::follow(parts, archive.clone(), config.store.clone());
        tokio::spawn(node.stop.clone().run_until_cancelled_owned(follow));
        if let Some(settings) = archive {
            let archiver =
                Archiver::new(settings, &core.archive, store, &config.store, node.stop.clone());
            tokio::spawn(archiver.run(Arc::downgrade(&core.archive), Arc::downgrade(store)));
        }
        Ok(node)
    }
}

/// Descriptors beside connections: the store's files, logs, the runtime's own.
const OTHER_DESCRIPTORS: u64 = 64;

fn prepare(
    home: &Path,
    config: &Config,
    evaluator: Arc<dyn Evaluator>,
    failed: CancellationToken,
) -> Result<(Arc<Core>, Arc<SledStore>), StartError> {
    // The KEK opens the identity, which finds the node's place in the roster and its store.
    let kek = kek::unlock(&config.kek, &config.identity)?;
    let (identity, membership) = kek::open(&config.identity, &kek)?;
    let place = enrol::find_place(config, home, &identity, membership)?;
    let receiving = ReceivingKey::load(home, &kek);
    let on_poison = {
        let failed = failed.clone();
        Box::new(move |cause: &str| {
            tracing::error!(cause, "a write has failed: fail-stop");
            failed.cancel();
        })
    };
    let opened =
        enrol::open_store(config, home, &place, &identity, membership, kek, Some(on_poison));
    let store = Arc::new(opened?);
    let limits = CoreLimits {
        window: config.clock_window(),
        replay_entries: config.replay_entries,
        replay_entries_per_client: config.replay_entries_per_client,
        cached_keys: config.cached_keys,
        computing: config.computing(),
    };
    let dynamic: Arc<dyn Store> = Arc::clone(&store) as Arc<dyn Store>;
    let clock = Arc::new(SystemClock::start());
    let core = Core::new(place, identity, dynamic, clock, evaluator, limits, failed);
    let mut core = core.map_err(|error| match error {
        // The start is counted before anything is done, which a full disk refuses.
        RecordError::Store(error @ (StoreError::Corrupt { .. } | StoreError::Full { .. })) => {
            StartError::Enrol(error.into())
        }
        RecordError::Store(error) => StartError::Load(Fault::unavailable(error.to_string())),
        damaged => StartError::Load(Fault::new(FaultKind::DataLoss, damaged.to_string())),
    })?;
    core.receiving = receiving;
    if crate::setup::restrictions::exist(home) {
        crate::access::freezes::await_confirmation(&core.access);
    }
    own_freezes::load(&core.access, home);
    // Rosters come before orders, which are verified against them.
    match rosters::load(&core.orders) {
        Ok(()) => {}
        Err(rosters::LoadError::Store(fault)) => return Err(StartError::Load(fault)),
        Err(rosters::LoadError::Rosters(error)) => {
            let path = config.roster.clone();
            return Err(EnrolError::Roster { path, error }.into());
        }
    }
    startup::load(&core).map_err(StartError::Load)?;
    // Log the start before importing: the first entry dates the store, and orders that expired
    // before that date are still accepted.
    core.local.log(Event::Started).map_err(StartError::Load)?;
    startup::import_orders(&core, &config.orders);
    startup::import_bundle(&core, &config.roster);
    Ok((Arc::new(core), store))
}

fn serve(
    core: Arc<Core>,
    store: Arc<SledStore>,
    config: &Config,
    limits: Limits,
    failed: CancellationToken,
) -> BoxFuture<'_, Result<NodeHandle, StartError>> {
    Box::pin(async move {
        // Bind both ports before spawning anything, so that an error leaves nothing running.
        let listener = listen(config.listen)?;
        let metrics_listener = match config.metrics_listen {
            Some(address) => Some(listen(address)?),
            None => None,
        };
        let metrics_address = metrics_listener.as_ref().and_then(|l| l.local_addr().ok());
        let classes = Classes::new(&core, config.requests_in_flight);
        let api = Api::new(Arc::clone(&core), config.requests_in_flight);
        let (builder, reporter) =
            Server::builder(&core.local.identity)?.limits(limits).described(&classes.status);
        let builder = add_services(builder, api, &classes);
        let stop = CancellationToken::new();
        let health = ServiceHealth::of_port(reporter, &builder);
        // Set the health before the port serves, so that no probe takes a quarantine for serving.
        health.report(core.state() == "serving").await;
        let server = builder.serve(listener, stop.clone().cancelled_owned())?;
        let address = server.local_addr();
        let server = Arc::new(RwLock::new(Some(server)));
        if let Some(listener) = metrics_listener {
            let classes = classes.into_vec();
            let observed =
                Observed { core: Arc::downgrade(&core), server: Arc::clone(&server), classes };
            tokio::spawn(metrics_port::serve(listener, Arc::new(observed), stop.clone()));
        }
        spawn_tasks(&core, &health, &stop);
        let (found, damage) = watch::channel(None);
        tokio::spawn(old_entries::run(Arc::downgrade(&store), found, stop.clone()));
        if clock::is_impossible(core.local.now().wall) {
            tracing::warn!(node = %core.local.index(), %address, "listening; {}", clock::IMPOSSIBLE);
        } else {
            // The node remains in quarantine until a coordinator delivers its peers' sightings.
            tracing::info!(node = %core.local.index(), %address, boots = core.quarantine.life.this.boots, "serving");
        }
        Ok(NodeHandle {
            entry: core.local.me.clone(),
            fingerprint: *core.local.fingerprint(),
            address,
            metrics_address,
            core,
            store,
            server,
            health,
            failed,
            damage,
            stop,
            drain: config.drain(),
        })
    })
}

/// Starts the background tasks. They hold weak references, so that a stop can close the store.
fn spawn_tasks(core: &Arc<Core>, health: &ServiceHealth, stop: &CancellationToken) {
    let (keys, access) = (Arc::downgrade(&core.keys), Arc::downgrade(&core.access));
    tokio::task::spawn_blocking(move || {
        // The first sighting will need this figure, which takes a pass over all keys.
        if let Some(keys) = keys.upgrade() {
            keys.greatest_threshold();
        }
        grantees::know_all(&access);
    });
    tokio::spawn(health::run(Arc::downgrade(core), health.clone(), stop.clone()));
    tokio::spawn(destroy::run(Arc::downgrade(&core.deletion), stop.clone()));
    tokio::spawn(crate::cooling::run(Arc::downgrade(&core.local), stop.clone()));
    tokio::spawn(crate::postings::sweep::run(Arc::downgrade(core), stop.clone()));
    tokio::spawn(leftover::run(Arc::downgrade(core), stop.clone()));
    tokio::spawn(ecdsa::sweep(Arc::downgrade(&core.keys), stop.clone()));
    tokio::spawn(outlook::run(Arc::downgrade(&core.keys), stop.clone()));
    tokio::spawn(tallies::run(Arc::downgrade(&core.requests), stop.clone()));
    tokio::spawn(usage::run(Arc::downgrade(&core.access), stop.clone()));
}

/// Writes the counts that exist only in memory, at a stop.
fn store_counts(core: &Core) {
    tallies::write_last(&core.requests);
    if let Err(fault) = usage::save(&core.access) {
        tracing::warn!(%fault, "usage counts could not be stored");
    }
}

fn listen(address: SocketAddr) -> Result<TcpListener, StartError> {
    quorate_rpc::listen(address).map_err(|error| StartError::Listen { address, error })
}

impl NodeHandle {
    /// This node in the roster.
    #[must_use]
    pub fn entry(&self) -> &NodeEntry {
        &self.entry
    }

    /// The fingerprint of the node's cluster.
    #[must_use]
    pub fn fingerprint(&self) -> &Fingerprint {
        &self.fingerprint
    }

    /// The listen address, with the actual port if port 0 was configured.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The address of the metrics port, if there is one.
    #[must_use]
    pub fn metrics_address(&self) -> Option<SocketAddr> {
        self.metrics_address
    }

    /// Returns whether the node serves all of its keys, which requires that it has left quarantine.
    #[must_use]
    pub fn is_serving(&self) -> bool {
        self.core.state() == "serving"
    }

    /// Returns once a write has failed: the process must end, with exit code 70, and must
    /// not write to its store any more.
    pub async fn failed(&self) {
        self.failed.cancelled().await;
    }

    /// Returns once an old entry of the audit log was found damaged, or cannot be read: the node should
    /// be stopped, and the process end with this error's exit code. The next start refuses the
    /// store at once unless it has been mended.
    pub async fn damaged(&self) -> StoreError {
        let mut damage = self.damage.clone();
        let found = damage.wait_for(Option::is_some).await.ok().and_then(|found| found.clone());
        match found {
            Some(error) => error,
            // The check has ended without finding damage.
            None => std::future::pending().await,
        }
    }

    /// Returns once the roster names the home's next identity: the node should be stopped and started
    /// again, which switches to it. Not a stable interface.
    #[doc(hidden)]
    pub async fn renewed(&self, succession: &Succession) {
        let mut has_warned = false;
        loop {
            match succession.commit(&self.core.local.cluster()) {
                Ok(true) => return,
                Err(error) if !std::mem::replace(&mut has_warned, true) => {
                    tracing::warn!(%error, "the node cannot switch to its next identity");
                }
                _ => {}
            }
            sleep(SUCCESSOR_POLL).await;
        }
    }

    /// Stops accepting connections, gives running requests the drain time to finish, and closes the
    /// store, which releases its lock.
    pub async fn stop(self) {
        self.core.drain();
        // Report this first, so that load balancers stop sending requests before the port closes.
        self.health.report(false).await;
        self.stop.cancel();
        // Take the handle out, so that the lock is not held while the server drains.
        let server = sync::write(&self.server).take();
        if let Some(server) = server {
            server.drain().await;
        }
        // The core shares the store, which only its last owner can close, so this task consumes it.
        let core = self.core;
        let _ = tokio::task::spawn_blocking(move || store_counts(&core)).await;
        let mut store = self.store;
        // Work for callers that have disconnected may still hold the store.
        let mut left = self.drain;
        loop {
            match Arc::try_unwrap(store) {
                Ok(store) => {
                    let closed = tokio::task::spawn_blocking(move || store.close()).await;
                    if let Ok(Err(error)) = closed {
                        tracing::error!(%error, "the store did not close");
                    }
                    break;
                }
                Err(_) if left.is_zero() => {
                    tracing::warn!(
                        "work outlived the drain time; what was acknowledged is durable"
                    );
                    break;
                }
                Err(shared) => store = shared,
            }
            sleep(STORE_RELEASE_POLL).await;
            left = left.saturating_sub(STORE_RELEASE_POLL);
        }
        tracing::info!(node = %self.entry.index, "stopped");
    }
}

/// The view of the node from the metrics port, which does not keep the node alive.
struct Observed {
    core: std::sync::Weak<Core>,
    server: Arc<RwLock<Option<ServerHandle>>>,
    classes: Vec<Class>,
}

impl Pages for Observed {
    fn metrics(&self) -> String {
        let Some(core) = self.core.upgrade() else { return String::new() };
        let server = sync::read(&self.server);
        let stats = server.as_ref().map_or_else(Stats::default, ServerHandle::stats);
        metrics::text(&core, &stats, &self.classes)
    }

    fn healthy(&self) -> bool {
        self.core.upgrade().is_some_and(|core| core.is_well())
    }
}
