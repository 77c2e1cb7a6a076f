//! New connections, to the first server that answers and takes writes.

use super::{
    address::{Address, Server, Tls},
    failed,
};
use crate::timing::{FULL_PAUSE, PLACE_OFFER, READ_ONLY_LIFE, SPARE_LIFE};
use deadpool::managed::{Manager, Metrics, RecycleError, RecycleResult};
use quorate_host::sync;
use quorate_rpc::reach::{Route, Unreached};
use std::{error::Error as _, io, net::SocketAddr, sync::Mutex};
use tokio::{
    task::JoinSet,
    time::{Instant, timeout},
};
use tokio_postgres::{Client, Config, Row, config::SslMode, error::SqlState};
use tokio_postgres_rustls::MakeRustlsConnect;

/// The pool's source of connections.
pub(super) struct Connector {
    address: Address,
    /// The position and role of the server that was last chosen. All connections follow it.
    chosen: Mutex<(usize, Role)>,
    /// When a server last refused a connection for its limit, and in which words.
    full: Mutex<Option<(Instant, String)>>,
    /// When the pool last closed a connection for the sake of other replicas.
    offered: Mutex<Option<Instant>>,
}

/// Why there is no new connection.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unconnected {
    /// The role, the database or the server is at its limit, so a connection may soon be free.
    #[error("{0}")]
    Full(String),
    #[error("{0}")]
    Away(String),
}

/// An open connection, which ends with this value even if the server is silent.
pub(super) struct Link {
    pub(super) client: Client,
    /// The server's role when it last answered.
    pub(super) role: Role,
    position: usize,
    _driver: JoinSet<()>,
}

/// What a server says of itself.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Writable,
    /// A primary whose disk is full, or one that another has replaced.
    ReadOnly,
    Standby,
}

/// The reason to try another server.
enum Miss {
    /// The network has reported an error.
    Absent(String),
    Failed(String),
    Full(String),
    Unwritable(Box<Link>),
}

impl Manager for Connector {
    type Type = Link;
    type Error = Unconnected;

    async fn create(&self) -> Result<Link, Unconnected> {
        let address = &self.address;
        let refusal = sync::lock(&self.full).clone();
        if let Some((_, reason)) = refusal.filter(|(time, _)| time.elapsed() < FULL_PAUSE) {
            return Err(Unconnected::Full(reason));
        }
        if sync::lock(&self.offered).is_some_and(|time| time.elapsed() < PLACE_OFFER) {
            return Err(Unconnected::Full(format!("{address}: all connections are busy")));
        }
        // Passwords are rotated, and a cloud's tokens expire.
        let (config, tls) = address.load().map_err(|error| Unconnected::Away(error.to_string()))?;
        let tls = MakeRustlsConnect::new(tls);
        let (mut reasons, mut standbys, mut read_only) = (Vec::new(), 0, None);
        let mut is_full = false;
        // A silent server costs its time limit once, and not for each connection.
        let (last, _) = *sync::lock(&self.chosen);
        let mut positions: Vec<usize> = (0..address.servers.len()).collect();
        positions[..=last].rotate_right(1);
        for position in positions {
            match Box::pin(self.reach(position, config.clone(), &tls)).await {
                Ok(link) => return Ok(self.choose(link)),
                Err(Miss::Absent(reason) | Miss::Failed(reason)) => reasons.push(reason),
                Err(Miss::Full(reason)) => {
                    is_full = true;
                    reasons.push(reason);
                }
                Err(Miss::Unwritable(link)) => {
                    reasons.push(link.role.describe().to_owned());
                    if link.role == Role::Standby {
                        standbys += 1;
                    } else {
                        read_only = Some(*link);
                    }
                }
            }
        }
        // A server that has not answered may be the new primary.
        let is_only_primary = standbys + 1 == address.servers.len();
        let reason = format!("{address}: {}", reasons.join("; "));
        match read_only {
            Some(link) if is_only_primary && !address.needs_writes => Ok(self.choose(link)),
            _ if is_full => {
                *sync::lock(&self.full) = Some((Instant::now(), reason.clone()));
                Err(Unconnected::Full(reason))
            }
            Some(_) if is_only_primary => Err(Unconnected::Away(format!(
                "{reason}; if none can have, target_session_attrs=any allows reads"
            ))),
            _ => Err(Unconnected::Away(reason)),
        }
    }

    async fn recycle(&self, link: &mut Link, metrics: &Metrics) -> RecycleResult<Unconnected> {
        let is_current = !link.client.is_closed()
            && *sync::lock(&self.chosen) == (link.position, link.role)
            && (link.role == Role::Writable || metrics.age() < READ_ONLY_LIFE);
        if is_current { Ok(()) } else { Err(RecycleError::message("it is closed or outdated")) }
    }
}

impl Connector {
    pub(super) fn new(address: Address) -> Self {
        Self {
            address,
            chosen: Mutex::new((0, Role::Writable)),
            full: Mutex::new(None),
            offered: Mutex::new(None),
        }
    }

    /// Returns whether to close a connection now, and leave its place under the server's limit free
    /// for a while. Otherwise a replica that is never idle would keep a new one from starting.
    pub(super) fn offers_place(&self, has_most: bool) -> bool {
        let is_recent = |time: Instant| time.elapsed() < SPARE_LIFE;
        let was_refused = sync::lock(&self.full).as_ref().is_some_and(|(time, _)| is_recent(*time));
        let mut offered = sync::lock(&self.offered);
        let is_due = (was_refused || has_most) && !offered.is_some_and(is_recent);
        if is_due {
            *offered = Some(Instant::now());
        }
        is_due
    }

    fn choose(&self, link: Link) -> Link {
        let (_, before) =
            std::mem::replace(&mut *sync::lock(&self.chosen), (link.position, link.role));
        if (before, link.role) == (Role::Writable, Role::ReadOnly) {
            tracing::warn!(store = %self.address, "the database is read-only, and still serves reads, as target_session_attrs allows");
        }
        link
    }

    async fn reach(
        &self,
        position: usize,
        mut config: Config,
        tls: &MakeRustlsConnect,
    ) -> Result<Link, Miss> {
        let Server { host, address, port } = &self.address.servers[position];
        // The driver's own limit ends with TCP's handshake, which a frozen server completes.
        let limit = self.address.connect_timeout;
        let late = || Miss::Failed(format!("no connection within {} s", limit.as_secs()));
        config.host(host).port(*port);
        let host = address.map_or_else(|| host.clone(), |address| address.to_string());
        if host.starts_with('/') {
            // PostgreSQL has no TLS on a Unix socket.
            config.ssl_mode(SslMode::Disable);
            return timeout(limit, open(position, config, tls.clone()))
                .await
                .map_err(|_| late())?;
        }
        let attempt = |address: SocketAddr, _| {
            let mut config = config.clone();
            config.hostaddr(address.ip());
            open(position, config, tls.clone())
        };
        let route = Route::new(&host, *port, matches!(self.address.tls, Tls::Named(_)), limit);
        route.connect(attempt, Miss::rank).await.map_err(|error| match error {
            Unreached::Unresolved(error) => {
                Miss::Failed(format!("error connecting to server: {error}"))
            }
            Unreached::Late(_) => late(),
            Unreached::Failed(miss) => miss,
        })
    }
}

impl Role {
    /// Reads the columns of [`ROLE`], which begin a row.
    pub(super) fn from_row(row: &Row) -> Self {
        match (row.try_get(0), row.try_get(1)) {
            (Ok(false), Ok(false)) => Self::Writable,
            (Ok(false), Ok(true)) => Self::ReadOnly,
            _ => Self::Standby,
        }
    }

    pub(super) fn describe(self) -> &'static str {
        match self {
            Self::Writable => "the server takes writes again",
            Self::ReadOnly => "the server is read-only, so another may have replaced it",
            Self::Standby => "the server is a standby, which may lack acknowledged writes",
        }
    }
}

impl Miss {
    /// Prefers, among the addresses of one name, that which has come furthest.
    fn rank(&self) -> u8 {
        match self {
            Self::Absent(_) => 0,
            Self::Failed(_) => 1,
            Self::Unwritable(link) => 2 + u8::from(link.role == Role::ReadOnly),
            // It may be the primary.
            Self::Full(_) => 4,
        }
    }
}

impl From<tokio_postgres::Error> for Miss {
    fn from(error: tokio_postgres::Error) -> Self {
        if error.code() == Some(&SqlState::TOO_MANY_CONNECTIONS) {
            return Self::Full(failed(&error));
        }
        let cause = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
        match cause.and_then(io::Error::raw_os_error) {
            Some(_) => Self::Absent(failed(&error)),
            None => Self::Failed(failed(&error)),
        }
    }
}

async fn open(position: usize, config: Config, tls: MakeRustlsConnect) -> Result<Link, Miss> {
    let (client, connection) = config.connect(tls).await?;
    // The client learns of a failure by itself.
    let mut driver = JoinSet::new();
    driver.spawn(async move { drop(connection.await) });
    let rows = client.query_typed(&format!("SELECT {ROLE}"), &[]).await?;
    let role = rows.first().map_or(Role::Standby, Role::from_row);
    let link = Link { client, role, position, _driver: driver };
    if role == Role::Writable { Ok(link) } else { Err(Miss::Unwritable(Box::new(link))) }
}

/// The columns that tell a server's role.
pub(super) const ROLE: &str =
    "pg_is_in_recovery(), current_setting('default_transaction_read_only')::bool";
