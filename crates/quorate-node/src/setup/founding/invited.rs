//! Lets a replacement start before its roster is in effect. It asks the coordinators for that roster,
//! which they show only to its parties. It has no store yet, and never dials afterwards.

use crate::{
    setup::{
        config::Config,
        enrol::{EnrolError, MAX_ROSTER},
        home::{self, HomeError},
        kek,
    },
    timing::{ROSTER_CALL_TIMEOUT, ROSTER_POLL_INTERVAL},
};
use quorate_crypto::IdentityKey;
use quorate_rpc::{
    Deadline, DialOptions, Dialer, Fault, FaultKind, MAX_REQUEST_BYTES, bounded,
    v1::{RosterRequest, orders_client::OrdersClient},
};
use quorate_types::{Cluster, CoordinatorEntry, Format, RosterChain, SignedRoster};
use std::{collections::BTreeSet, error::Error, path::Path};

/// The file with the rosters that the administrator has confirmed, until a later one names the node.
const CONFIRMED: &str = "invited.roster";

/// Lets the node of a new home wait for a roster that continues this chain. Not a stable interface.
///
/// # Errors
/// [`HomeError`].
#[doc(hidden)]
pub fn expect_roster(home: &Path, confirmed: &RosterChain) -> Result<(), HomeError> {
    home::replace(&home.join(CONFIRMED), confirmed.to_text().as_bytes(), 0o644)
}

/// In an invited home, waits until a coordinator or the roster file has a roster with this node.
pub(super) async fn wait_for_roster(home: &Path, config: &Config) -> Result<(), EnrolError> {
    let path = home.join(CONFIRMED);
    if !path.exists() {
        return Ok(());
    }
    let mut cluster = Cluster::from_genesis(&read(&path)?)
        .map_err(|error| EnrolError::Roster { path: path.clone(), error })?;
    let (identity, _) = kek::open(&config.identity, &kek::unlock(&config.kek, &config.identity)?)?;
    let mut logged = BTreeSet::new();
    loop {
        let mut chains = Vec::from_iter(read(&config.roster));
        for coordinator in &cluster.roster().coordinators {
            match fetch(coordinator, &identity, cluster.roster().version).await {
                Ok(rosters) => chains.push(rosters),
                Err(error) if logged.insert(coordinator.name.clone()) => {
                    let coordinator = &coordinator.name;
                    tracing::info!(%coordinator, %error, "waiting for a roster with this node");
                }
                Err(_) => {}
            }
        }
        for rosters in chains {
            cluster = cluster.extended(&rosters).ok().flatten().unwrap_or(cluster);
        }
        if cluster.entry_of(&identity.public()).is_some() {
            break;
        }
        tokio::time::sleep(ROSTER_POLL_INTERVAL).await;
    }
    let text = RosterChain(cluster.chain().to_vec()).to_text();
    home::replace(&config.roster, text.as_bytes(), 0o644)?;
    // After a crash here the next start finds the roster in its file.
    let removed = std::fs::remove_file(&path);
    Ok(removed.map_err(|error| HomeError::Io { path, action: "remove", error })?)
}

fn read(path: &Path) -> Result<Vec<SignedRoster>, EnrolError> {
    let chain = RosterChain::from_text(&home::read_text(path, MAX_ROSTER)?);
    Ok(chain.map_err(|error| EnrolError::Codec { path: path.to_owned(), error })?.0)
}

/// Returns a coordinator's unverified rosters after a version.
async fn fetch(
    coordinator: &CoordinatorEntry,
    identity: &IdentityKey,
    after: u32,
) -> Result<Vec<SignedRoster>, Box<dyn Error + Send + Sync>> {
    let dialer = Dialer::new(identity, DialOptions::default())?;
    let channel = dialer.channel(coordinator.endpoint.as_str(), coordinator.tls_key)?;
    let mut orders = bounded!(OrdersClient::new(channel), MAX_REQUEST_BYTES);
    let request = Deadline::after(ROSTER_CALL_TIMEOUT).request(RosterRequest { after })?;
    let response = tokio::time::timeout(ROSTER_CALL_TIMEOUT, orders.get_roster(request)).await?;
    let rosters = match response.map_err(Fault::from) {
        // The denial's own text has advice for clients.
        Err(fault) if fault.kind == FaultKind::PermissionDenied => {
            return Err("it is not in effect yet".into());
        }
        response => response?.into_inner().rosters,
    };
    Ok(rosters.iter().map(|bytes| SignedRoster::from_bytes(bytes)).collect::<Result<_, _>>()?)
}
