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

/// Warns that a new key version gets into no backup.
pub(crate) async fn warn_if_paused(operator: &Operator) {
    if Box::pin(quorate_client::backup::Backups::new(operator).are_paused_by_recovery()).await {
        crate::io::output::tell(
            "warning: a recovery has paused backups, so no backup has this key version until `quorate backup start`",
        );
    }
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
