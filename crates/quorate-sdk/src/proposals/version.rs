//! The parts of an order that creates a key version.

use super::DraftError;
use crate::{chains::ChainReader, key::Key, network::api::Heads};
use quorate_recovery::{last_recovery, recovery_between};
use quorate_types::{
    Action, Cluster, Committee, CreateKey, Grant, Hash, KeyName, KeyVersion, Millis, Order,
    RotateKey, VerifiedOrder, order::MAX_VERSIONS, schedule::is_same_place,
};
use std::time::Duration;

/// Creates an unsigned order. The random `nonce` gives two otherwise equal orders different hashes.
/// A creation whose `q` is below its number of members allows absences, and says so in the nonce.
#[must_use]
pub fn draft(
    cluster: &Cluster,
    action: Action,
    predecessor: Hash,
    issued_at: Millis,
    life: Duration,
    nonce: [u8; 32],
) -> Order {
    let mut order = Order {
        fingerprint: *cluster.fingerprint(),
        roster_version: cluster.roster().version,
        roster_hash: cluster.roster_hash(),
        issued_at,
        expires_at: issued_at.plus(u64::try_from(life.as_millis()).unwrap_or(u64::MAX)),
        nonce,
        predecessor,
        action,
    };
    quorate_types::absence::allow(&mut order);
    order
}

/// Returns the first epoch number that neither the key's chain nor its schedule has reserved.
#[must_use]
pub fn first_number(heads: &Heads) -> u64 {
    let terms = heads.key_order.as_ref().and_then(VerifiedOrder::terms);
    let schedule = heads.rotation_order.as_ref().and_then(VerifiedOrder::rotation);
    let last = terms.map_or(0, |terms| *terms.numbers().end());
    last.max(schedule.map_or(0, RotateKey::last_number)).saturating_add(1)
}

/// Returns whether an ordered version that does not exist may have been lost in a recovery. Its number
/// is never used again, since ciphertexts name it and its shares may still turn up.
pub fn may_be_lost(heads: &Heads) -> bool {
    // A recovery's move follows the creation of every lost version, and later moves repeat its
    // `newest`. So only a creation at the head is known to be merely unfinished.
    let head = heads.key_order.as_ref().and_then(VerifiedOrder::terms);
    head.is_some_and(|head| !head.is_birth() && recovery_between(0, head.first_number).is_some())
}

/// Returns the version to create, given the highest that was ordered and the highest that exists.
/// An unfinished version is tried again, unless `past_failed` skips it.
pub fn next_version(
    ordered: KeyVersion,
    newest: KeyVersion,
    past_failed: bool,
) -> Result<KeyVersion, DraftError> {
    if ordered > newest && !past_failed {
        return Ok(ordered);
    }
    let next = ordered.max(newest).get().checked_add(1).filter(|next| *next <= MAX_VERSIONS);
    next.and_then(KeyVersion::new).ok_or(DraftError::TooManyVersions)
}

/// Refuses to begin a key under the name of one that a recovery has lost.
pub async fn refuse_lost_name(
    reader: &ChainReader,
    name: &KeyName,
    heads: &Heads,
) -> Result<(), DraftError> {
    let client = reader.client();
    // A coordinator could show the lost key's own order as the head.
    let since = last_recovery(&client.cluster(), u32::MAX);
    let is_reused = heads.key_order.iter().any(|head| head.order().roster_version >= since);
    if is_reused {
        return Ok(());
    }
    match client.is_lost_name(name).await {
        Ok(true) => Err(DraftError::LostName(name.clone())),
        // The owner of a key to import may be unknown to the cluster. Its signers get a warning.
        Err(error) if !error.is_denied() || client.0.reads_all() => Err(error.into()),
        _ => Ok(()),
    }
}

/// Refuses a key whose next version the nodes cannot generate.
pub fn refuse_rsa(newest: &Key) -> Result<(), DraftError> {
    let (name, scheme) = (newest.name(), newest.public().scheme());
    if !scheme.is_rsa() {
        return Ok(());
    }
    Err(DraftError::Invalid(format!(
        "{name} is an {scheme} key, whose versions nodes cannot generate: an operator makes each \
         with `quorate key rotate {name}`"
    )))
}

/// Returns the parameters of a further version. Name, suite, purpose and rights are always those of
/// the newest one.
pub fn successor(
    newest: &Key,
    committee: Committee,
    q: u16,
    (version, first_number): (KeyVersion, u64),
    grants: Vec<Grant>,
) -> CreateKey {
    let terms = newest.epoch().terms();
    // Risks that operators accepted for this committee need no second consent.
    let is_unchanged = is_same_place(terms.committee, &committee);
    CreateKey {
        version,
        q,
        committee,
        first_number,
        grants,
        danger_concentrated: is_unchanged && terms.danger_concentrated,
        acknowledge_fragile: is_unchanged && terms.acknowledge_fragile,
        ..newest.ordered().clone()
    }
}

/// Makes a new version hybrid, or says why it cannot be.
pub fn make_hybrid(create: CreateKey) -> Result<CreateKey, DraftError> {
    let CreateKey { name, purpose, .. } = &create;
    if !purpose.can_be_hybrid() {
        return Err(DraftError::Invalid(format!(
            "only a key that wraps or decrypts can be hybrid, and the purpose of {name} is {purpose}"
        )));
    }
    if create.rights.exportable {
        return Err(DraftError::Invalid(format!(
            "a hybrid key cannot be exported, and every version of {name} has that right; make a \
             key without it, and re-encrypt any data under that key"
        )));
    }
    Ok(CreateKey { committee: seated(create.committee)?, ..create })
}

/// Gives a committee the seating of a new hybrid version.
///
/// # Errors
/// [`DraftError::HybridSize`].
pub fn seated(committee: Committee) -> Result<Committee, DraftError> {
    let (t, n) = (committee.threshold().get(), committee.size());
    committee.into_hybrid().map_err(|_| DraftError::HybridSize { t, n })
}

/// Restates a grant of an order from `issued_at` for an order of `now`, with the same end.
pub fn restated(grant: &Grant, issued_at: Millis, now: Millis) -> Grant {
    // An order encodes "no end" relative to its own time.
    let expires_at = grant.until(issued_at).unwrap_or_else(|| Grant::endless(now));
    Grant { expires_at, ..grant.clone() }
}

/// Restates the grants that have not ended.
pub fn still_valid(grants: &[Grant], issued_at: Millis, now: Millis) -> Vec<Grant> {
    grants.iter().map(|g| restated(g, issued_at, now)).filter(|g| g.expires_at > now).collect()
}
