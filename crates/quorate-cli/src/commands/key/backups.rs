//! What backups, recoveries and senders keep of a key outside its nodes, for those who read about it
//! or delete it.

use crate::{
    failure::Failure,
    render::{
        self,
        backups::{LOWEST_THRESHOLD, Recovered},
    },
};
use quorate_client::{Client, Key, Operator, admin::internal::Backups};
use quorate_types::{Action, Cluster, KeyName, Order, Purpose};

/// Asks the nodes for their backup orders, with a client's identity or an operator's.
pub(crate) async fn read_signed(client: &Client) -> Result<Backups, Failure> {
    Ok(Backups::read_signed(&client.chain_reader()?, &[]).await)
}

/// Returns the fewest nodes that could have dealt any of these versions to custodians.
pub(crate) fn least_threshold(versions: &[Key]) -> usize {
    render::backups::least_threshold(versions.iter().map(|key| (key.verified(), key.epoch())))
}

/// Returns the keys whose deletion these orders schedule.
pub(crate) fn deleted<'a>(orders: impl IntoIterator<Item = &'a Order>) -> Vec<KeyName> {
    let name = |order: &Order| match &order.action {
        Action::SetKeyState(state) => {
            let is_coming = state.version_deletions().values().any(|at| *at >= order.issued_at);
            (state.deletion.is_some() || is_coming).then(|| state.name.clone())
        }
        _ => None,
    };
    orders.into_iter().filter_map(name).collect()
}

/// Warns the signers of deletions that those do not reach backups. Empty if no key is in one.
pub(crate) async fn deletion_warnings(operator: &Operator, names: &[KeyName]) -> Vec<String> {
    if names.is_empty() {
        return Vec::new();
    }
    let backups = Box::pin(Backups::read_signed(operator, &[])).await;
    let mut warnings = Vec::new();
    for name in names {
        // Assuming the lowest threshold saves a look-up of each key, and errs towards a warning.
        let account = backups.about(name, LOWEST_THRESHOLD);
        let lines = account.deletion_lines().into_iter().filter(|_| !account.is_unrecoverable());
        warnings.extend(
            lines.map(|line| format!("warning: no deletion reaches a backup of {name}; {line}")),
        );
    }
    warnings
}

/// Warns the signers of these orders of the senders to versions that they delete.
pub(crate) async fn sender_warnings(operator: &Operator, orders: &[&Order]) -> Vec<String> {
    let mut warnings = Vec::new();
    for order in orders {
        if let Action::SetKeyState(state) = &order.action
            && state.version_deletions().values().any(|at| *at >= order.issued_at)
        {
            warnings.extend(sender_warning(operator, &state.name).await);
        }
    }
    warnings
}

/// Warns that no node can stop encryption to a deleted version. `None` if the key is known to have
/// another purpose.
pub(crate) async fn sender_warning(operator: &Operator, name: &KeyName) -> Option<String> {
    let key = Box::pin(operator.client().key(name.as_str())).await.ok();
    key.is_none_or(|key| key.public().purpose == Purpose::Decrypt).then(|| {
        format!(
            "warning: a sender with an offline home or an age recipient of an old version of {name} \
             goes on encrypting to it, unnoticed, and after its destruction that data is lost; give \
             every sender the newest version first"
        )
    })
}

/// Finds the newest recovery of any of these versions.
pub(crate) fn recovery(cluster: &Cluster, versions: &[Key]) -> Option<Recovered> {
    let epochs = versions.iter().map(|key| (key.verified(), key.epoch()));
    Recovered::find(cluster, epochs)
}
