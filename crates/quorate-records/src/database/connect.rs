//! New connections, to the first server that answers and takes writes.

use super::{
    address::{Address, Server, Tls},
    failed,
};
use crate::{error::Error, timing::READ_ONLY_LIFE};
use deadpool::managed::{Manager, Metrics, RecycleError, RecycleResult};
use quorate_host::sync;
use quorate_rpc::reach::{Route, Unreached};
use std::{error::Error as _, io, net::SocketAddr, sync::Mutex};
use tokio::{task::JoinSet, time::timeout};
use tokio_postgres::{Client, Config, Row, config::SslMode};
use tokio_postgres_rustls::MakeRustlsConnect;

/// The pool's source of connections.
pub(super) struct Connector {
    address: Address,
    /// The position and role of the server that was last chosen. All connections follow it.
    chosen: Mutex<(usize, Role)>,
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
    Unwritable(Box<Link>),
}

impl Manager for Connector {
    type Type = Link;
    type Error = Error;

    async fn create(&self) -> Result<Link, Error> {
        let address = &self.address;
        // Passwords are rotated, and a cloud's tokens expire.
        let (config, tls) = address.load().map_err(|error| Error::Away(error.to_string()))?;
        let tls = MakeRustlsConnect::new(tls);
        let (mut reasons, mut standbys, mut read_only) = (Vec::new(), 0, None);
        // A silent server costs its time limit once, and not for each connection.
        let (last, _) = *sync::lock(&self.chosen);
        let mut positions: Vec<usize> = (0..address.servers.len()).collect();
        positions[..=last].rotate_right(1);
        for position in positions {
            match Box::pin(self.reach(position, config.clone(), &tls)).await {
                Ok(link) => return Ok(self.choose(link)),
                Err(Miss::Absent(reason) | Miss::Failed(reason)) => reasons.push(reason),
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
        match read_only {
            Some(link) if is_only_primary && !address.needs_writes => Ok(self.choose(link)),
            _ => Err(Error::Away(format!("{address}: {}", reasons.join("; ")))),
        }
    }

    async fn recycle(&self, link: &mut Link, metrics: &Metrics) -> RecycleResult<Error> {
        let is_current = !link.client.is_closed()
            && *sync::lock(&self.chosen) == (link.position, link.role)
            && (link.role == Role::Writable || metrics.age() < READ_ONLY_LIFE);
        if is_current { Ok(()) } else { Err(RecycleError::message("it is closed or outdated")) }
    }
}

impl Connector {
    pub(super) fn new(address: Address) -> Self {
        Self { address, chosen: Mutex::new((0, Role::Writable)) }
    }

    fn choose(&self, link: Link) -> Link {
        let (_, before) =
            std::mem::replace(&mut *sync::lock(&self.chosen), (link.position, link.role));
        if (before, link.role) == (Role::Writable, Role::ReadOnly) {
            tracing::warn!(store = %self.address, "the database is read-only, and still serves reads; target_session_attrs=read-write would refuse it");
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
        }
    }
}

impl From<tokio_postgres::Error> for Miss {
    fn from(error: tokio_postgres::Error) -> Self {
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
