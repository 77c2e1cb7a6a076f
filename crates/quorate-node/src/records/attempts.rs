//! Records of ceremony attempts with their secrets, as steps read and change them.

use super::{
    Read, RecordError, attempt_key, epochs, get, head, head_order, index, named, newest, order,
    parse_order, put_order, record, schedules, tag, tagged, version_key, versions_prefix,
};
use quorate_ceremony::{
    Attempt, Change, Changes, Request, SecretKind, Subject, VersionState, receiving_seed,
    split_share,
};
use quorate_crypto::{SecretScalar, group::Group, kem::Seed, layer::LayerSecret};
use quorate_store::{Batch, EpochId, Store, StoreError, Tree};
use quorate_types::{
    ChainId, Committee, EpochPublic, Format, KeyName, KeyVersion, Terms, share_proof::ShareId,
};
use std::collections::BTreeSet;

/// Loads the state of a key version with the secrets of an attempt, and the current share.
pub(crate) fn load_state(store: &dyn Store, subject: &Subject) -> Read<VersionState> {
    let mut state = load_public(store, subject)?;
    // A reshare deals from this share, which belongs to an earlier attempt than the step's.
    if let Some(epoch) = state.standing.in_force {
        state.share_in_force = share(store, &subject.key, subject.version, epoch.number)?;
    }
    for kind in SecretKind::ALL {
        load_secret(store, subject, kind, &mut state)?;
    }
    Ok(state)
}

/// Loads what a ceremony step reads, and opens no secret for a step that needs none.
pub(crate) fn load_for_step(
    store: &dyn Store,
    subject: &Subject,
    request: &Request,
) -> Read<VersionState> {
    let mut state = load_for_kind(store, subject, request)?;
    if let Some(head) = schedules::head_for_step(store, subject, request, &state)? {
        state.head = Some(head);
    }
    Ok(state)
}

fn load_for_kind(store: &dyn Store, subject: &Subject, request: &Request) -> Read<VersionState> {
    match request {
        Request::Deal(_) => load_state(store, subject),
        // The ceremony key opens the shares that were dealt to this node.
        Request::Receive(_) => {
            let mut state = load_public(store, subject)?;
            load_secret(store, subject, SecretKind::CeremonyKey, &mut state)?;
            Ok(state)
        }
        Request::Survey(_) => {
            let place = attempt_key(tag::BUNDLE, &subject.key, subject.version, subject.number);
            let bundle = store.get(Tree::Records, &place)?.map(|bytes| bytes.to_vec());
            Ok(VersionState { bundle, ..load_public(store, subject)? })
        }
        Request::Prepare(_) | Request::Activate(_) | Request::Retire(_) => {
            load_public(store, subject)
        }
    }
}

/// Loads the secret of a layer that a step deals: that of the current epoch.
pub(crate) fn pieces_for_step(
    store: &dyn Store,
    request: &Request,
    state: &VersionState,
) -> Read<Option<LayerSecret>> {
    let public = state.in_force().map(|record| &record.certificate.public);
    let Some(public) = public.filter(|public| public.committee.layer().is_some()) else {
        return Ok(None);
    };
    if !matches!(request, Request::Deal(_)) {
        return Ok(None);
    }
    let stored = share_with_pieces(store, &public.key, public.version, public.epoch.number)?;
    Ok(stored.and_then(|(_, pieces)| pieces))
}

/// Loads the seed of the receiving key in an attempt of a hybrid key.
pub(crate) fn seed_for_step(store: &dyn Store, subject: &Subject) -> Read<Option<Seed>> {
    let Subject { key, version, number } = subject;
    let place = attempt_key(SecretKind::CeremonyKey as u8, key, *version, *number);
    Ok(store.get(Tree::Secrets, &place)?.and_then(|bytes| receiving_seed(&bytes)))
}

/// Loads the state of a key version without any secret.
pub(crate) fn load_public(store: &dyn Store, subject: &Subject) -> Read<VersionState> {
    let name = &subject.key;
    let version = subject.version;
    let epochs = epochs(store, name, version)?;
    // Number 0 names no attempt, and selects the highest active one.
    let number =
        if subject.number == 0 { epochs.highest_active().unwrap_or(0) } else { subject.number };
    let attempt = attempt(store, name, version, number)?;
    let head_hash = head(store, &ChainId::Key(name.clone()))?;
    let head = head_hash.map(|hash| order(store, &hash)).transpose()?.flatten();
    let order = match attempt.as_ref().map(|attempt| attempt.prepared().order) {
        // Usually the attempt runs under the newest order.
        Some(hash) if Some(hash) == head_hash => head.clone(),
        Some(hash) => order(store, &hash)?,
        None => None,
    };
    let record = record(store, name, version)?;
    // A member that was away at a birth may know its order only from the record.
    let order = order.or_else(|| {
        let (birth, attempt) = record.as_ref().zip(attempt.as_ref())?;
        (birth.certificate.public.order == attempt.prepared().order).then(|| birth.order.clone())
    });
    Ok(VersionState {
        head,
        rotation: head_order(store, &ChainId::Rotation(name.clone()))?,
        frozen: get(store, Tree::Records, &named(tag::FROZEN, name), "freeze")?,
        standing: epochs,
        record,
        newest: newest(store, name, version)?,
        order,
        attempt,
        ..VersionState::default()
    })
}

fn load_secret(
    store: &dyn Store,
    subject: &Subject,
    kind: SecretKind,
    state: &mut VersionState,
) -> Read<()> {
    let place = attempt_key(kind as u8, &subject.key, subject.version, subject.number);
    if let Some(bytes) = store.get(Tree::Secrets, &place)? {
        state.secrets.set(kind, &bytes).map_err(|_| RecordError::Damaged("secret"))?;
    }
    Ok(())
}

/// Adds a step's changes to a batch. `sequence` gives each order its number.
pub(crate) fn put_changes(
    store: &dyn Store,
    mut batch: Batch,
    changes: &Changes,
    mut sequence: impl FnMut() -> u64,
) -> Result<Batch, StoreError> {
    let name = &changes.key;
    let version = changes.version;
    let attempt = |tag: u8, number: u64| attempt_key(tag, name, version, number);
    let epoch = |number: u64| {
        let subject = Subject { key: name.clone(), version, number };
        EpochId::new(subject.store_epoch().to_vec())
    };
    for change in &changes.list {
        batch = match change {
            Change::Head(order) => put_order(store, batch, order, sequence()),
            Change::Attempt(number, a) => {
                batch.put(Tree::Records, attempt(tag::ATTEMPT, *number), a.to_bytes())
            }
            Change::Bundle(number, bytes) => {
                batch.put(Tree::Records, attempt(tag::BUNDLE, *number), bytes.clone())
            }
            Change::Seal(number, kind, secret) => {
                let key = attempt(*kind as u8, *number);
                // Each attempt has its own sealing key, so it can be erased apart from the others.
                batch.seal(Tree::Secrets, key, &epoch(*number)?, secret.clone())
            }
            Change::Drop(number, kind) => {
                batch.delete(Tree::Secrets, attempt(*kind as u8, *number))
            }
            Change::Standing(epochs) => {
                // A separate mark lets counts find the served keys without decoding any.
                let serving = version_key(tag::SERVING, name, version);
                let batch = match epochs.serves().next() {
                    Some(e) => batch.put(Tree::Records, serving, e.number.to_be_bytes().to_vec()),
                    None => batch.delete(Tree::Records, serving),
                };
                batch.put(Tree::Records, version_key(tag::EPOCHS, name, version), epochs.to_bytes())
            }
            Change::Record(record) => {
                let place = version_key(tag::BIRTH, name, version);
                index::put_version(batch, &place, record).put(
                    Tree::Records,
                    place,
                    record.to_bytes(),
                )
            }
            Change::Newest(record) => {
                let place = version_key(tag::NEWEST, name, version);
                index::put_version(batch, &place, record).put(
                    Tree::Records,
                    place,
                    record.to_bytes(),
                )
            }
            Change::Freeze(frozen) => {
                batch.put(Tree::Records, named(tag::FROZEN, name), frozen.to_bytes())
            }
            // Deleting a record would leave its bytes in sled's files. Erasing the epoch destroys
            // their sealing key.
            Change::Erase(number) => batch
                .erase_epoch(&epoch(*number)?)
                .delete(Tree::Records, attempt(tag::BUNDLE, *number)),
            // Like `Erase`, but the attempt's own record goes too.
            Change::Forget(number) => batch
                .erase_epoch(&epoch(*number)?)
                .delete(Tree::Records, attempt(tag::BUNDLE, *number))
                .delete(Tree::Records, attempt(tag::ATTEMPT, *number)),
        };
    }
    Ok(batch)
}

/// Returns about `limit` attempts, of one version or of any, that still have a record or a secret.
pub(crate) fn attempts(
    store: &dyn Store,
    name: &KeyName,
    only: Option<KeyVersion>,
    limit: usize,
) -> Read<BTreeSet<Subject>> {
    let mut found = BTreeSet::new();
    // Search under every tag, so that no secret survives because its attempt's record is missing.
    let public = [(Tree::Records, tag::ATTEMPT), (Tree::Records, tag::BUNDLE)];
    let secret = SecretKind::ALL.map(|kind| (Tree::Secrets, kind as u8));
    for (tree, tag) in public.into_iter().chain(secret) {
        let prefix = versions_prefix(tag, name);
        for (key, _) in store.scan(tree, &super::prefix_of(tag, name, only), None, limit)? {
            let subject = key.get(prefix.len()..).and_then(|rest| decode_subject(name, rest));
            found.insert(subject.ok_or(RecordError::Damaged("attempt's key"))?);
        }
        if found.len() >= limit {
            break;
        }
    }
    Ok(found)
}

/// Decodes the part of an attempt's record key that follows the name.
fn decode_subject(name: &KeyName, rest: &[u8]) -> Option<Subject> {
    let (version, number) = rest.split_first_chunk::<4>()?;
    let version = KeyVersion::new(u32::from_be_bytes(*version))?;
    let number = u64::from_be_bytes(number.try_into().ok()?);
    Some(Subject { key: name.clone(), version, number })
}

/// Erases the secrets of an attempt, so that nothing opens them again, and forgets it.
pub(crate) fn erase_attempt(batch: Batch, subject: &Subject) -> Result<Batch, StoreError> {
    let key = |tag: u8| attempt_key(tag, &subject.key, subject.version, subject.number);
    let batch = batch.erase_epoch(&EpochId::new(subject.store_epoch().to_vec())?);
    Ok(batch.delete(Tree::Records, key(tag::ATTEMPT)).delete(Tree::Records, key(tag::BUNDLE)))
}

/// The attempt with a number.
pub(crate) fn attempt(
    store: &dyn Store,
    name: &KeyName,
    version: KeyVersion,
    number: u64,
) -> Read<Option<Attempt>> {
    get(store, Tree::Records, &attempt_key(tag::ATTEMPT, name, version, number), "attempt")
}

/// Returns the epoch for which the node has signed a receipt in an attempt.
pub(crate) fn received_epoch(
    store: &dyn Store,
    place: &[u8],
    number: u64,
) -> Read<Option<EpochPublic>> {
    let attempt = attempt_at(store, place, number)?;
    Ok(attempt.as_ref().and_then(Attempt::receipt).map(|receipt| receipt.public.clone()))
}

/// Returns the committee in the order under which an attempt runs.
pub(crate) fn ordered_in_attempt(
    store: &dyn Store,
    place: &[u8],
    number: u64,
) -> Read<Option<Committee>> {
    let Some(attempt) = attempt_at(store, place, number)? else { return Ok(None) };
    let hash = attempt.prepared().order;
    let Some(order) = order(store, &hash)? else {
        let current = super::current_epoch(store, place)?;
        return Ok(current.filter(|epoch| epoch.order == hash).map(|epoch| epoch.committee));
    };
    Ok(Terms::stated(&parse_order(&order)?.action).map(|terms| terms.committee.clone()))
}

/// Reads an attempt of the version that `place`, a [`version_key`] with any tag, names.
fn attempt_at(store: &dyn Store, place: &[u8], number: u64) -> Read<Option<Attempt>> {
    let key = tagged(tag::ATTEMPT, &[&place[1..], &number.to_be_bytes()[..]].concat());
    get(store, Tree::Records, &key, "attempt")
}

/// Returns the stored share of exactly this epoch with its group, whether it is served or pending.
pub(crate) fn stored_share(store: &dyn Store, id: &ShareId) -> Read<Option<(Group, SecretScalar)>> {
    let attempt = attempt(store, &id.key, id.version, id.epoch.number)?;
    // Two epochs can have the same number, so compare the whole name with the receipt's.
    let receipt =
        attempt.as_ref().and_then(Attempt::receipt).filter(|r| r.public.epoch == id.epoch);
    let group = receipt.map(|receipt| receipt.public.suite.group());
    let stored = readable_share(store, &id.key, id.version, id.epoch.number)?;
    Ok(group.zip(stored.map(|(share, _)| share)))
}

/// Returns the share of an epoch, or `None` also if its record is damaged. So the damage costs one
/// share, and not those of the other keys in the same call.
pub(crate) fn readable_share(
    store: &dyn Store,
    name: &KeyName,
    version: KeyVersion,
    number: u64,
) -> Read<Option<(SecretScalar, Option<LayerSecret>)>> {
    match share_with_pieces(store, name, version, number) {
        Err(error @ (RecordError::Damaged(_) | RecordError::Store(StoreError::Corrupt { .. }))) => {
            tracing::warn!(key = %name, %version, %error, "a share is unreadable");
            Ok(None)
        }
        result => result,
    }
}

/// The share of an epoch.
fn share(
    store: &dyn Store,
    name: &KeyName,
    version: KeyVersion,
    number: u64,
) -> Read<Option<SecretScalar>> {
    Ok(share_with_pieces(store, name, version, number)?.map(|(share, _)| share))
}

/// The share of an epoch, with the secret of its layer. They are one sealed record, so a node never
/// has one without the other.
pub(crate) fn share_with_pieces(
    store: &dyn Store,
    name: &KeyName,
    version: KeyVersion,
    number: u64,
) -> Read<Option<(SecretScalar, Option<LayerSecret>)>> {
    let key = attempt_key(SecretKind::Share as u8, name, version, number);
    let Some(bytes) = store.get(Tree::Secrets, &key)? else { return Ok(None) };
    split_share(&bytes).map(Some).ok_or(RecordError::Damaged("share"))
}
