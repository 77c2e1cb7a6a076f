//! The age of the oldest share, for reports.

use crate::operator::Operator;
use quorate_quorum::holders::Obstacles;
use quorate_rpc::FaultKind;
use quorate_sdk::Error;
use quorate_types::{Millis, share_age::DatedShare};
use serde_json::{Value, json};

/// Asks the nodes that serve for the oldest share. Clients may not ask, and nodes of earlier
/// releases cannot answer; neither is a fault of the cluster.
///
/// # Errors
/// As [`Operator::oldest_share`].
pub async fn fetch(
    operator: &Operator,
    obstacles: &Obstacles,
) -> Result<Option<DatedShare>, Error> {
    let cluster = operator.cluster();
    let nodes = cluster.roster().nodes.iter().map(|node| node.index);
    let nodes: Vec<_> = nodes.filter(|node| obstacles.get(node.get().into()).is_none()).collect();
    match operator.oldest_share(&nodes).await {
        Err(Error::Party { fault, .. })
            if matches!(
                fault.kind,
                FaultKind::PermissionDenied | FaultKind::InvalidArgument | FaultKind::Unimplemented
            ) =>
        {
            Ok(None)
        }
        result => result,
    }
}

/// Describes the oldest share for programs.
#[must_use]
pub fn json(oldest: &DatedShare, now: Millis) -> Value {
    json!({
        "key": oldest.share.key.as_str(), "version": oldest.share.version.get(),
        "since": oldest.since.0, "days": days(oldest, now),
    })
}

fn days(oldest: &DatedShare, now: Millis) -> u64 {
    now.0.saturating_sub(oldest.since.0) / Millis::DAY
}
