//! New connections, to the first host that answers and is no standby.

use super::{Address, failed};
use crate::error::Error;
use deadpool::managed::{Manager, Metrics, RecycleError, RecycleResult};
use tokio::{task::JoinSet, time::timeout};
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;

/// The pool's source of connections.
pub(super) struct Connector(pub(super) Address);

/// An open connection, which ends with this value even if the server is silent.
pub(super) struct Link {
    pub(super) client: Client,
    _driver: JoinSet<()>,
}

impl Manager for Connector {
    type Type = Link;
    type Error = Error;

    async fn create(&self) -> Result<Link, Error> {
        let place = self.0.to_string();
        // Passwords are rotated, and a cloud's tokens expire.
        let (hosts, tls) = self.0.load().map_err(|error| Error::Away(error.to_string()))?;
        let (tls, mut reasons) = (MakeRustlsConnect::new(tls), Vec::new());
        for host in hosts {
            // The driver's own limit ends with TCP's handshake, which a frozen server completes.
            let limit = self.0.connect_timeout;
            match timeout(limit, open(&host, tls.clone())).await {
                Ok(Ok(Some(link))) => return Ok(link),
                Ok(Ok(None)) => reasons.push(STANDBY.to_owned()),
                Ok(Err(error)) => reasons.push(failed(&error)),
                Err(_) => reasons.push(format!("no connection within {} s", limit.as_secs())),
            }
        }
        Err(Error::Away(format!("{place}: {}", reasons.join("; "))))
    }

    async fn recycle(&self, link: &mut Link, _: &Metrics) -> RecycleResult<Error> {
        if link.client.is_closed() { Err(RecycleError::message("it is closed")) } else { Ok(()) }
    }
}

/// Returns `None` for a standby. A primary that is read-only, as on a full disk, still serves reads.
async fn open(
    host: &Config,
    tls: MakeRustlsConnect,
) -> Result<Option<Link>, tokio_postgres::Error> {
    let (client, connection) = host.connect(tls).await?;
    // The client learns of a failure by itself.
    let mut driver = JoinSet::new();
    driver.spawn(async move { drop(connection.await) });
    let link = Link { client, _driver: driver };
    let is_standby =
        !link.client.query_typed("SELECT WHERE pg_is_in_recovery()", &[]).await?.is_empty();
    Ok((!is_standby).then_some(link))
}

pub(super) const STANDBY: &str = "the server is a standby, which may lack acknowledged writes";
