//! Queries the local node through its port and with its own key, for health checks and
//! administrators.

use super::{
    config::Config,
    kek::{self, KekError},
};
use crate::timing::{OWN_FREEZE_POLL, PROBE_TIMEOUT};
use quorate_board::{
    Section,
    call::{Call, Query, Reply},
    freeze::{OwnFreeze, OwnFreezes},
    renewal::NextIdentity,
};
use quorate_rpc::{
    Channel, Deadline, DialOptions, Dialer, EndpointError, Fault, FaultKind, MAX_CEREMONY_BYTES,
    MAX_REQUEST_BYTES, TlsError, bounded,
    v1::{
        BoardRequest, GetKeyRequest, KeyStateRequest, NodeHealth, NodeStatusRequest,
        board_client::BoardClient, node_client::NodeClient,
    },
};
use quorate_types::{Format, Hash, KeyName, Order, SignedOrder};
use std::net::{Ipv4Addr, SocketAddr};
use thiserror::Error;

/// An error in querying the node.
#[derive(Debug, Error)]
pub enum ProbeError {
    /// The key-encryption key or the identity cannot be loaded.
    #[error(transparent)]
    Kek(#[from] KekError),
    /// TLS cannot be set up.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The listen address cannot be dialled.
    #[error(transparent)]
    Endpoint(#[from] EndpointError),
    /// The node refused, or did not answer.
    #[error("{0}")]
    Fault(#[from] Fault),
}

/// Returns the status of the node that runs with this configuration.
///
/// # Errors
/// [`ProbeError`]; also if another key answers at the address.
pub async fn status(config: &Config) -> Result<NodeHealth, ProbeError> {
    let channel = dial(config)?;
    let mut node = bounded!(NodeClient::new(channel), MAX_REQUEST_BYTES);
    let request = Deadline::after(PROBE_TIMEOUT).request(NodeStatusRequest {})?;
    let answer = node.status(request).await.map_err(Fault::from)?;
    Ok(answer.into_inner())
}

/// Returns the key that has this name or alias at the running node; `None` if the node knows none.
/// Not a stable interface.
///
/// # Errors
/// [`ProbeError`].
#[doc(hidden)]
pub async fn resolve_key(config: &Config, name: &KeyName) -> Result<Option<KeyName>, ProbeError> {
    let mut node = bounded!(NodeClient::new(dial(config)?), MAX_CEREMONY_BYTES);
    let deadline = Deadline::after(PROBE_TIMEOUT);
    let request = deadline.request(KeyStateRequest { name: name.to_string() })?;
    let state = node.key_state(request).await.map_err(Fault::from)?.into_inner();
    // An alias is part of a key's state. The connection proves the node, which has verified the order.
    if let Some(signed) = state.orders.first() {
        let order = SignedOrder::from_bytes(signed).and_then(|s| Order::from_bytes(&s.0.body));
        let order = order.map_err(|error| Fault::invalid(error.to_string()))?;
        return Ok(order.action.key().cloned());
    }
    let newest = GetKeyRequest { name: name.to_string(), ..GetKeyRequest::default() };
    match node.get_key(deadline.request(newest)?).await.map_err(Fault::from) {
        Ok(_) => Ok(Some(name.clone())),
        Err(fault) if fault.kind == FaultKind::NotFound => Ok(None),
        Err(fault) => Err(fault.into()),
    }
}

/// Waits briefly until the running node obeys exactly these freezes of its administrator, and returns
/// whether it does. Not a stable interface.
///
/// # Errors
/// [`ProbeError`].
#[doc(hidden)]
pub async fn await_own_freezes(config: &Config, freezes: &[OwnFreeze]) -> Result<bool, ProbeError> {
    let (channel, expected) = (dial(config)?, Ok(OwnFreezes(freezes.to_vec())));
    for _ in 0..PROBE_TIMEOUT.div_duration_f64(OWN_FREEZE_POLL) as u32 {
        let annex = annex(channel.clone(), Section::Freezes).await?;
        if annex.is_some_and(|annex| OwnFreezes::from_annex(&annex) == expected) {
            return Ok(true);
        }
        tokio::time::sleep(OWN_FREEZE_POLL).await;
    }
    Ok(false)
}

/// Returns what the running node knows of its next identity; `None` if it runs an earlier release.
/// Not a stable interface.
///
/// # Errors
/// [`ProbeError`].
#[doc(hidden)]
pub async fn next_identity(config: &Config) -> Result<Option<NextIdentity>, ProbeError> {
    let annex = annex(dial(config)?, Section::Inbox).await?;
    Ok(annex.and_then(|annex| NextIdentity::from_bytes(&annex).ok()))
}

/// Returns what the node adds to its listing of a section.
async fn annex(channel: Channel, section: Section) -> Result<Option<Vec<u8>>, Fault> {
    let mut node = bounded!(BoardClient::new(channel), MAX_CEREMONY_BYTES);
    // The connection proves the node, and no posting has this hash.
    let only = Some(Hash::default());
    let call = Call::List(Query { nonce: [0; 32], section, only, viewer: None });
    let request = BoardRequest { node: 0, call: call.to_bytes() };
    let response = node.call(Deadline::after(PROBE_TIMEOUT).request(request)?).await?;
    Ok(match Reply::from_bytes(&response.into_inner().reply) {
        Ok(Reply::Listing(listing)) => Some(listing.body.annex),
        _ => None,
    })
}

pub(crate) fn dial(config: &Config) -> Result<Channel, ProbeError> {
    let identity =
        kek::open_identity(&config.identity, &kek::unlock(&config.kek, &config.identity)?)?;
    let address = reachable(config.listen).to_string();
    let options = DialOptions { connect_timeout: PROBE_TIMEOUT, ..DialOptions::default() };
    let dialer = Dialer::new(&identity, options)?;
    // Expect the node's own key, so that another process on the port cannot pass as healthy.
    Ok(dialer.channel(&address, identity.public())?)
}

/// Replaces a wildcard address with IPv4 loopback, which a listener on `[::]` accepts too.
fn reachable(listen: SocketAddr) -> SocketAddr {
    if listen.ip().is_unspecified() {
        SocketAddr::from((Ipv4Addr::LOCALHOST, listen.port()))
    } else {
        listen
    }
}
