//! The transports of a client, which follow the parties of the newest roster.

use crate::{
    disk::statements::Statements,
    error::Error,
    network::{
        api::{CoordinatorTransport, NodesTransport},
        transport::Transport,
    },
};
use quorate_crypto::IdentityKey;
use quorate_host::sync;
use quorate_types::{Endpoint, Roster};
use std::{
    sync::{
        Arc, Mutex, RwLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::Instant,
};

/// The transports, in the configured order.
pub(crate) struct Routes {
    transports: RwLock<Vec<Arc<dyn Transport>>>,
    /// The index of the transport that succeeded last.
    preferred: AtomicUsize,
    /// The configured addresses of coordinators: empty for the roster's, and `None` if the client
    /// uses no coordinators.
    coordinators: Option<Vec<Endpoint>>,
    /// Whether the transports lead to the roster's parties, and not to ones that the caller gave.
    dials_roster: bool,
    statements: Arc<Statements>,
    /// The time of the last search for new parties. The lock is held during a search, so that
    /// concurrent calls share its result.
    pub(crate) searched: tokio::sync::Mutex<Option<Instant>>,
    /// The time at which the home's roster file was last read again.
    pub(crate) reread: Mutex<Option<Instant>>,
}

/// A transport with its position among the client's transports.
pub(crate) struct Route {
    index: usize,
    transport: Arc<dyn Transport>,
}

impl Route {
    pub(crate) fn transport(&self) -> &dyn Transport {
        self.transport.as_ref()
    }
}

impl Routes {
    /// Uses these transports regardless of later rosters.
    pub(crate) fn fixed(transports: Vec<Arc<dyn Transport>>) -> Self {
        Self {
            transports: RwLock::new(transports),
            preferred: AtomicUsize::new(0),
            coordinators: None,
            statements: Arc::default(),
            dials_roster: false,
            searched: tokio::sync::Mutex::default(),
            reread: Mutex::default(),
        }
    }

    /// Uses the nodes of a roster, without a coordinator.
    pub(crate) fn nodes(nodes: NodesTransport) -> Self {
        Self { dials_roster: true, ..Self::fixed(vec![Arc::new(nodes)]) }
    }

    /// Uses the coordinators of a roster, at `endpoints` if any are given.
    pub(crate) fn coordinators(
        identity: &IdentityKey,
        roster: &Roster,
        endpoints: Vec<Endpoint>,
        statements: &Arc<Statements>,
    ) -> Result<Self, Error> {
        let transports = coordinator_transports(identity, roster, &endpoints, statements)?;
        let statements = Arc::clone(statements);
        let coordinators = Some(endpoints);
        Ok(Self { coordinators, dials_roster: true, statements, ..Self::fixed(transports) })
    }

    /// Returns all transports, the preferred one first.
    pub(crate) fn in_order(&self) -> Vec<Route> {
        let transports = sync::read(&self.transports);
        let first = self.preferred.load(Ordering::Relaxed);
        // The caller gets a copy, since a newer roster may replace the list during its call.
        (0..transports.len())
            .map(|offset| (first + offset) % transports.len())
            .map(|index| Route { index, transport: Arc::clone(&transports[index]) })
            .collect()
    }

    /// Returns the configured addresses that replace the roster's.
    pub(crate) fn endpoints(&self) -> &[Endpoint] {
        self.coordinators.as_deref().unwrap_or_default()
    }

    pub(crate) fn dials_roster(&self) -> bool {
        self.dials_roster
    }

    /// Returns whether the client asks the nodes without a coordinator.
    pub(crate) fn is_direct(&self) -> bool {
        self.in_order().iter().all(|route| !route.transport.is_relay())
    }

    /// Returns the number of coordinators that a call tries; `None` if the client uses none.
    pub(crate) fn coordinators_asked(&self) -> Option<usize> {
        self.coordinators.as_ref().map(|_| self.in_order().len())
    }

    /// Makes later calls begin with this transport, so that they do not wait for a failed one.
    pub(crate) fn prefer(&self, route: &Route) {
        self.preferred.store(route.index, Ordering::Relaxed);
    }

    /// Switches to the parties of a newer roster.
    pub(crate) fn follow(&self, identity: &IdentityKey, before: &Roster, newer: &Roster) {
        // A transport to the nodes updates its own peers. Those to coordinators are replaced.
        for route in self.in_order() {
            route.transport.follow(newer);
        }
        let Some(endpoints) = &self.coordinators else { return };
        // Keep the open connections if the coordinators are unchanged.
        if before.coordinators == newer.coordinators {
            return;
        }
        match coordinator_transports(identity, newer, endpoints, &self.statements) {
            Ok(transports) => {
                *sync::write(&self.transports) = transports;
                // The old index means nothing in the new list.
                self.preferred.store(0, Ordering::Relaxed);
            }
            Err(error) => {
                tracing::warn!(%error, "the coordinators of a newer roster cannot be dialled");
            }
        }
    }
}

fn coordinator_transports(
    identity: &IdentityKey,
    roster: &Roster,
    endpoints: &[Endpoint],
    statements: &Arc<Statements>,
) -> Result<Vec<Arc<dyn Transport>>, Error> {
    let transports = CoordinatorTransport::all(identity, roster, endpoints)?;
    Ok(transports
        .into_iter()
        .map(|t| Arc::new(t.with_statements(statements)) as Arc<dyn Transport>)
        .collect())
}
