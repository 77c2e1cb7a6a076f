//! What backups and recoveries keep of a key outside its nodes.

use crate::{
    error::Failure,
    render::{self, backups::Recovered},
};
use quorate_client::{Client, Key, Operator, admin::internal::Backups};
use quorate_types::Cluster;

/// Asks the nodes for their backup orders, with a client's identity or an operator's.
pub(crate) async fn read_signed(client: &Client) -> Result<Backups, Failure> {
    Ok(Backups::read_signed(&Operator::from_client(client)?, &[]).await)
}

/// Returns the fewest nodes that could have dealt any of these versions to custodians.
pub(crate) fn least_threshold(versions: &[Key]) -> usize {
    render::backups::least_threshold(versions.iter().map(|key| (key.verified(), key.epoch())))
}

/// Finds the newest recovery of any of these versions.
pub(crate) fn recovery(cluster: &Cluster, versions: &[Key]) -> Option<Recovered> {
    let epochs = versions.iter().map(|key| (key.verified(), key.epoch()));
    Recovered::find(cluster, epochs)
}
