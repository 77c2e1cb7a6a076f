//! Drafts keys and their versions, for the command's orders and for clients' proposals alike.
//! Not a stable interface.

use crate::{Error, Heads, Key};
use quorate_crypto::MAX_COMMITTEE;
use quorate_types::{
    Committee, CreateKey, Grant, KeyName, KeyVersion, Member, Millis, NodeIndex, OrderError,
    Purpose, Rights, Roster, RotateKey, Suite, VerifiedOrder, order::MAX_VERSIONS,
};
use thiserror::Error;

/// The reason why a key or a version cannot be drafted.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DraftError {
    /// No nodes are named, and the roster has too many for one committee.
    #[error("a committee has at most {MAX_COMMITTEE} members, and the roster has {0} nodes")]
    TooManyNodes(usize),
    /// A named node is not among these of the roster.
    #[error("node {0} is not in the roster; it has {1:?}")]
    UnknownNode(u16, Vec<u16>),
    /// The members and the threshold make no committee.
    #[error("{0}")]
    Committee(String),
    /// A ceremony cannot do without that many members.
    #[error("at most {most} members may be absent for {t} of {n}")]
    Absent {
        /// The most members that may be absent.
        most: u16,
        /// The threshold.
        t: u16,
        /// The size of the committee.
        n: u16,
    },
    /// The key has used up its versions.
    #[error("a key has at most {MAX_VERSIONS} versions: make another key")]
    Versions,
}

impl From<DraftError> for Error {
    fn from(error: DraftError) -> Self {
        match error {
            // Nodes would refuse such an order for the same reason.
            DraftError::UnknownNode(..) | DraftError::Versions => {
                OrderError::Rule(error.to_string()).into()
            }
            _ => Self::Invalid(error.to_string()),
        }
    }
}

/// The absences and risks that a new key or version accepts. The default accepts none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tolerance {
    /// The number of members that the ceremony may do without.
    pub allow_absent: u16,
    /// Whether one provider or jurisdiction may hold enough shares.
    pub danger_concentrated: bool,
    /// Whether the loss of one jurisdiction may put the key out of reach.
    pub acknowledge_fragile: bool,
}

/// Drafts the first version of a key, without grants or rights.
///
/// # Errors
/// [`DraftError::Absent`].
pub fn key(
    name: KeyName,
    (suite, purpose): (Suite, Purpose),
    committee: Committee,
    tolerance: Tolerance,
    first_number: u64,
) -> Result<CreateKey, DraftError> {
    Ok(CreateKey {
        name,
        version: KeyVersion::FIRST,
        suite,
        purpose,
        q: receipts(&committee, tolerance.allow_absent)?,
        committee,
        first_number,
        grants: Vec::new(),
        danger_concentrated: tolerance.danger_concentrated,
        acknowledge_fragile: tolerance.acknowledge_fragile,
        rights: Rights::NONE,
    })
}

/// Drafts a further version of a key, without grants. Nodes and threshold default to the newest
/// version's; name, suite, purpose and rights are always its.
///
/// # Errors
/// As [`committee`] and [`receipts`].
pub fn version(
    roster: &Roster,
    newest: &Key,
    (version, first_number): (KeyVersion, u64),
    (nodes, threshold): (&[u16], Option<u16>),
    tolerance: Tolerance,
) -> Result<CreateKey, DraftError> {
    // The defaults come from the current epoch, since the shares may have moved since the creation.
    let terms = newest.epoch().terms();
    let old_nodes: Vec<u16> = terms.committee.indices().map(NodeIndex::get).collect();
    let old_threshold = terms.committee.threshold().get();
    let nodes = if nodes.is_empty() { &old_nodes } else { nodes };
    let threshold = threshold.unwrap_or(old_threshold);
    let committee = committee(roster, nodes, threshold)?;
    // Risks that operators accepted for this committee need no second consent.
    let is_unchanged = old_nodes == nodes && old_threshold == threshold;
    Ok(CreateKey {
        version,
        q: receipts(&committee, tolerance.allow_absent)?,
        committee,
        first_number,
        grants: Vec::new(),
        danger_concentrated: tolerance.danger_concentrated
            || (is_unchanged && terms.danger_concentrated),
        acknowledge_fragile: tolerance.acknowledge_fragile
            || (is_unchanged && terms.acknowledge_fragile),
        ..newest.ordered().clone()
    })
}

/// Returns the version to create, given the highest that was ordered and the highest that exists.
/// An unfinished version is tried again, unless `past_failed` skips it.
///
/// # Errors
/// [`DraftError::Versions`].
pub fn next_version(
    ordered: KeyVersion,
    newest: KeyVersion,
    past_failed: bool,
) -> Result<KeyVersion, DraftError> {
    if ordered > newest && !past_failed {
        return Ok(ordered);
    }
    let next = ordered.max(newest).get().checked_add(1).filter(|next| *next <= MAX_VERSIONS);
    next.and_then(KeyVersion::new).ok_or(DraftError::Versions)
}

/// Restates a grant of an order from `issued_at` for an order of `now`, with the same end.
#[must_use]
pub fn restated(grant: &Grant, issued_at: Millis, now: Millis) -> Grant {
    // An order encodes "no end" relative to its own time.
    let expires_at = grant.until(issued_at).unwrap_or_else(|| Grant::endless(now));
    Grant { expires_at, ..grant.clone() }
}

/// Builds a committee of the nodes with these indices, or of all nodes if there are none.
///
/// # Errors
/// [`DraftError`] for an index that the roster does not have, and a threshold that does not fit.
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
    Committee::new(members, threshold).map_err(|error| DraftError::Committee(error.to_string()))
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

/// Returns the first epoch number that neither the key's chain nor its schedule has reserved.
#[must_use]
pub fn first_number(heads: &Heads) -> u64 {
    let terms = heads.key_order.as_ref().and_then(VerifiedOrder::terms);
    let schedule = heads.rotation_order.as_ref().and_then(VerifiedOrder::rotation);
    let last = terms.map_or(0, |terms| *terms.numbers().end());
    last.max(schedule.map_or(0, RotateKey::last_number)).saturating_add(1)
}
