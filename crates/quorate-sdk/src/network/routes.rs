//! The transports of a client, which follow the parties of the newest roster.

use crate::{
    disk::{detour::DetourFile, statements::Statements},
    error::Error,
    network::{
        api::{CoordinatorTransport, NodesTransport},
        lookout::{Address, Lookout},
        transport::Transport,
    },
    timing::{PING_DELAY, SILENCE},
};
use quorate_crypto::IdentityKey;
use quorate_host::sync;
use quorate_types::{Endpoint, Roster};
use std::{
    sync::{Arc, Mutex, RwLock},
    time::Instant,
};

/// The transports, in the configured order.
pub(crate) struct Routes {
    transports: RwLock<Vec<Arc<dyn Transport>>>,
    /// Watches the coordinators, and knows the transport that succeeded last.
    pub(crate) lookout: Arc<Lookout>,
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
#[derive(Clone)]
pub(crate) struct Route {
    index: usize,
    /// The time at which the call began with another route, unless this is its first.
    second_since: Option<Instant>,
    transport: Arc<dyn Transport>,
}

impl Route {
    pub(crate) fn transport(&self) -> &dyn Transport {
        self.transport.as_ref()
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.transport, &other.transport)
    }
}

impl Routes {
    /// Uses these transports regardless of later rosters.
    pub(crate) fn fixed(transports: Vec<Arc<dyn Transport>>) -> Self {
        Self {
            transports: RwLock::new(transports),
            lookout: Arc::default(),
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
        detour: DetourFile,
    ) -> Result<Self, Error> {
        let lookout = Arc::new(Lookout::new(detour));
        let transports =
            coordinator_transports(identity, roster, &endpoints, statements, &lookout)?;
        let statements = Arc::clone(statements);
        let coordinators = Some(endpoints);
        Ok(Self {
            coordinators,
            dials_roster: true,
            statements,
            lookout,
            ..Self::fixed(transports)
        })
    }

    /// Returns all transports, the preferred one first.
    pub(crate) fn in_order(&self) -> Vec<Route> {
        let transports = sync::read(&self.transports);
        let (first, now) = (self.lookout.preferred(), Instant::now());
        // The caller gets a copy, since a newer roster may replace the list during its call.
        (0..transports.len())
            .map(|offset| {
                let index = (first + offset) % transports.len();
                let second_since = (offset > 0).then_some(now);
                Route { index, second_since, transport: Arc::clone(&transports[index]) }
            })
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
        // A coordinator that fails at once costs the next command nothing worth a file.
        if route.second_since.is_some_and(|began| began.elapsed() >= PING_DELAY + SILENCE) {
            self.lookout.remember(route.index);
        } else {
            self.lookout.prefer(route.index);
        }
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
        match coordinator_transports(identity, newer, endpoints, &self.statements, &self.lookout) {
            Ok(transports) => *sync::write(&self.transports) = transports,
            Err(error) => {
                tracing::warn!(target: "quorate_client::network::routes", %error, "the coordinators of a newer roster cannot be dialled");
            }
        }
    }
}

fn coordinator_transports(
    identity: &IdentityKey,
    roster: &Roster,
    endpoints: &[Endpoint],
    statements: &Arc<Statements>,
    lookout: &Arc<Lookout>,
) -> Result<Vec<Arc<dyn Transport>>, Error> {
    lookout.follow(identity, &Address::all(roster, endpoints))?;
    let transports = CoordinatorTransport::watched(identity, roster, endpoints, lookout)?;
    Ok(transports
        .into_iter()
        .map(|t| Arc::new(t.with_statements(statements)) as Arc<dyn Transport>)
        .collect())
}
