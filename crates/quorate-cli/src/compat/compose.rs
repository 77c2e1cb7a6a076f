//! The released functions that build orders.

use crate::{
    commands::key::create::{KeyCreate, NO_CLIENTS, new_key},
    compat::{args, convert},
    failure::Failure,
};
use quorate_client::{
    Heads,
    admin::{AdminError, Clients, internal},
};
use quorate_crypto::PublicKey;
use quorate_types::{
    Action, Cluster, Committee, CreateKey, Grant, Hash, Millis, Order, PartyName, Roster,
};

/// A client that the cluster knows.
#[derive(Clone, Debug)]
pub struct KnownClient {
    /// The name under which operators registered the client.
    pub name: PartyName,
    /// The client's public identity key.
    pub key: PublicKey,
}

pub fn order(
    cluster: &Cluster,
    action: Action,
    predecessor: Hash,
    now: Millis,
    life_days: u64,
    rng: &mut impl rand::Rng,
) -> Result<Order, Failure> {
    Ok(crate::ordering::compose::order(cluster, action, predecessor, now, life_days, rng)?)
}

/// The first epoch number that a new order for a key may allow: above the ranges of the orders
/// at the heads of its two chains.
#[must_use]
pub fn first_number(heads: &Heads) -> u64 {
    internal::first_number(heads)
}

/// Builds a committee of the nodes with these indices, or of all nodes if there are none.
///
/// # Errors
/// Fails for an index that the roster does not have, and for a threshold that does not fit.
pub fn committee(roster: &Roster, indices: &[u16], threshold: u16) -> Result<Committee, Failure> {
    Ok(internal::committee(roster, indices, threshold)?)
}

/// The number of receipts, `q`, that a ceremony needs if `allow_absent` members may be absent.
///
/// # Errors
/// Fails if the committee cannot tolerate that many absences.
pub fn q(committee: &Committee, allow_absent: u16) -> Result<u16, Failure> {
    Ok(internal::receipts(committee, allow_absent)?)
}

/// Builds the action of `key create`.
///
/// # Errors
/// Fails for unknown nodes or clients, and invalid names or numbers.
pub fn create_key(
    roster: &Roster,
    args: &args::KeyCreate,
    default_threshold: Option<u16>,
    known: &[KnownClient],
    first_number: u64,
    now: Millis,
) -> Result<CreateKey, Failure> {
    let threshold = args.threshold.or(default_threshold);
    let threshold = threshold.ok_or(AdminError::NoThreshold(roster.nodes.len()))?;
    let committee = committee(roster, &args.committee, threshold)?;
    let own: KeyCreate = convert(args);
    let key = new_key(&own, own.kind()?, default_threshold)?;
    if !own.states_clients() {
        return Err(Failure::usage(NO_CLIENTS));
    }
    let grants = grants(known, &args.client, end_of_grants(args.grant_days, now))?;
    Ok(key.action(committee, first_number, grants)?)
}

/// The expiry of grants that last `days`; without `days`, the value that means "no end".
#[must_use]
pub fn end_of_grants(days: Option<u64>, now: Millis) -> Millis {
    internal::end_of_grants(days, now)
}

/// Builds grants for the named clients.
///
/// # Errors
/// Fails for a client that is not known.
pub fn grants(
    known: &[KnownClient],
    wanted: &[String],
    expires_at: Millis,
) -> Result<Vec<Grant>, Failure> {
    let known: Vec<_> = known.iter().map(|client| (client.name.clone(), client.key)).collect();
    Ok(internal::grants(&known, &Clients::Named(wanted.to_vec()), expires_at)?)
}
