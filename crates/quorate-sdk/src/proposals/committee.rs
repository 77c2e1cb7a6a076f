//! The committee of a new version.

use super::DraftError;
use crate::{client::Client, error::Error};
use quorate_crypto::MAX_COMMITTEE;
use quorate_types::{Committee, Member, NodeIndex, Roster};

/// Builds a committee of the nodes with these indices, or of all nodes if there are none.
///
/// # Errors
/// Fails for an index that the roster does not have, and a threshold that does not fit.
pub fn committee(
    roster: &Roster,
    indices: &[u16],
    threshold: u16,
) -> Result<Committee, DraftError> {
    let available: Vec<u16> = roster.nodes.iter().map(|n| n.index.get()).collect();
    if indices.is_empty() && available.len() > MAX_COMMITTEE {
        return Err(DraftError::TooManyNodes(available.len()));
    }
    let chosen = if indices.is_empty() { &available } else { indices };
    let member = |index: &u16| {
        let node = NodeIndex::new(*index).ok().and_then(|i| roster.node(i));
        let node = node.ok_or_else(|| DraftError::UnknownNode(*index, available.clone()))?;
        // A member is bound to its identity, so a later node with this index is not a member.
        Ok(Member { index: node.index, identity: node.identity })
    };
    let members = chosen.iter().map(member).collect::<Result<Vec<_>, DraftError>>()?;
    Committee::new(members, threshold).map_err(|error| DraftError::Invalid(error.to_string()))
}

/// Returns the number of receipts, `q`, that a ceremony needs if `allow_absent` members may be
/// absent.
///
/// # Errors
/// [`DraftError::Absent`].
pub fn receipts(committee: &Committee, allow_absent: u16) -> Result<u16, DraftError> {
    let n = u16::try_from(committee.size()).expect("members have distinct indices of 16 bits");
    let least = committee.least_q();
    let t = committee.threshold().get();
    let q = n.checked_sub(allow_absent).filter(|q| *q >= least);
    q.ok_or(DraftError::Absent { most: n - least, t, n })
}

/// Returns the indices of a committee's members.
pub fn indices(committee: &Committee) -> Vec<u16> {
    committee.indices().map(NodeIndex::get).collect()
}

/// Returns the highest threshold among a client's keys, and at least a majority of the roster.
pub async fn highest_or_majority(client: &Client) -> Result<u16, Error> {
    let keys = client.list_keys().await?;
    let highest = keys.iter().map(|key| key.threshold as usize).max();
    // The list is unverified, so it must not lower the threshold below a majority.
    let majority = client.cluster().roster().nodes.len() / 2 + 1;
    Ok(highest.unwrap_or(0).max(majority).try_into().unwrap_or(u16::MAX))
}
