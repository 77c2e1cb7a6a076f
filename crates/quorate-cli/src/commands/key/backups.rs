//! What backups and recoveries leave of a key outside its nodes, for the commands that show or delete it.

use crate::{
    failure::Failure,
    render::{self, backups::Recovered},
};
use quorate_client::{Client, Key, Operator, admin::internal::Backups};
use quorate_quorum::holders::Obstacles;
use quorate_types::{Cluster, KeyName};

/// Asks the nodes for their backup orders, with a client's identity or an operator's.
pub(crate) async fn read_signed(client: &Client) -> Result<Backups, Failure> {
    Ok(Backups::read_signed(&client.chain_reader()?, &Obstacles::NONE).await)
}

/// Returns the fewest nodes that could have dealt any of these versions to custodians.
pub(crate) fn least_threshold(versions: &[Key]) -> usize {
    render::backups::least_threshold(versions.iter().map(|key| (key.verified(), key.epoch())))
}

/// Warns the signers of a deletion that it does not reach backups. Empty if the key is in none.
pub(crate) async fn deletion_warnings(operator: &Operator, name: &KeyName) -> Vec<String> {
    let (backups, key) = tokio::join!(
        Backups::read_signed(operator, &Obstacles::NONE),
        operator.client().key(name.as_str())
    );
    let account = backups.about(name, least_threshold(key.ok().as_slice()));
    if account.is_unrecoverable() {
        return Vec::new();
    }
    let warning = |line| format!("warning: a deletion does not reach backups of {name}; {line}");
    account.deletion_lines().into_iter().map(warning).collect()
}

/// Finds the newest recovery of any of these versions.
pub(crate) fn recovery(cluster: &Cluster, versions: &[Key]) -> Option<Recovered> {
    let epochs = versions.iter().map(|key| (key.verified(), key.epoch()));
    Recovered::find(cluster, epochs)
}
