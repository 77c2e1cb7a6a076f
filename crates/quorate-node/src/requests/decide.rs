//! The checks that a node makes before it answers, cheapest first. The default is to refuse.
//!
//! Refusals are logged within their party's budget, except those that anyone could repeat: requests
//! that come from strangers, are outside their time, or were sent too often.

use super::{
    Granted, Incoming, Requests, Task,
    proofs::{Proofs, Proved, Ticket},
    replay::Seen,
};
use crate::{
    access::{
        self, Authentic, Denial, bad_item,
        groups::{self, Vouched},
        usage,
    },
    approvals,
    clock::Now,
    custody::canaries,
    keys::{self, ReadyKey, ShareKind, ecdsa, evaluator::Items, rsa, seat, signing},
    local::Local,
    quarantine,
    records::ClientStatus,
    timing::GRANT_WARNING_MS,
};
use quorate_crypto::{
    merkle::merkle_root,
    tdh2::{Binding, Ciphertext, Unverified, hybrid::bound_header},
    voprf::BlindedElement,
    wrap::{Scope, WrapPoint},
};
use quorate_rpc::Fault;
use quorate_types::{
    CiphertextHead, Grantee, KeyGrant, Operation, RefusalReason, RequestHead, Why,
    reply_card::ReplyCard,
};
use std::{borrow::Cow, sync::Arc};

/// A request that has passed every check except its ciphertexts' proofs and its grant's limits.
pub(crate) struct Examined {
    key: Arc<ReadyKey>,
    task: Pending,
    seat: seat::Inputs,
    covering: Vec<KeyGrant>,
    vouched: Vec<Vouched>,
}

enum Pending {
    Ready(Task),
    Proofs(Ticket),
}

/// Checks a request, and adds its ciphertexts to `proofs`. The outer error is an outage, not a
/// decision.
pub(crate) fn examine(
    requests: &Requests,
    request: &mut Authentic,
    incoming: &Incoming,
    proofs: &mut Proofs,
) -> Result<Result<Examined, Denial>, Fault> {
    let head = &request.head;
    let key = requests.keys.cache.get(&head.key, head.version, || {
        keys::load_key(&requests.local, &head.key, head.version)
    })?;
    // A node in quarantine signs no refusal either, since its grants may be outdated.
    quarantine::check(&requests.quarantine, key.as_ref().and_then(|k| k.threshold()))?;
    // Earlier releases cannot read this operation, so it stays out of the uses of their keys.
    let is_loggable = head.operation != Operation::SignDigest
        || key
            .as_ref()
            .is_some_and(|key| key.is_ecdsa() || (key.is_rsa() && key.allows(head.operation)));
    let frozen = access::freezes::denial(&requests.access, &head.key, &head.client)?;
    let checked = check(requests, request, incoming, key, frozen, proofs);
    Ok(checked.map_err(|denial| Denial { logged: denial.logged && is_loggable, ..denial }))
}

fn check(
    requests: &Requests,
    request: &mut Authentic,
    incoming: &Incoming,
    key: Option<Arc<ReadyKey>>,
    frozen: Option<Denial>,
    proofs: &mut Proofs,
) -> Result<Examined, Denial> {
    let local = &*requests.local;
    let head = &request.head;
    let now = local.now();
    let (items, (statements, card)) = (&incoming.items[..], ReplyCard::split(&incoming.statements));
    // The grants are looked up first, since a grant or a group can make a client known.
    let (mut vouched, fault) = groups::vouched(&requests.access, head.client, statements);
    request.issuer = vouched.first().map(|vouched| vouched.issuer);
    let grants = match &key {
        Some(key) => access::grants(&requests.access, key.access(), head, &vouched),
        None => Vec::new(),
    };
    match requests.access.clients.status(&head.client) {
        Some(ClientStatus::Known) => {}
        // Members of groups need no order that adds them. A revoked member does not match here.
        None if !grants.is_empty()
            || !vouched.is_empty()
            || requests.access.groups.know(&head.client) => {}
        // A stranger is not logged: anybody can make a key and sign with it.
        _ => {
            let why = fault.map(Why::Statement);
            let logged = requests.access.clients.is_first_since_revoked(&head.client, now.wall);
            return Err(Denial { why, logged, ..Denial::unlogged(RefusalReason::UnknownClient) });
        }
    }
    // The replay cache forgets expired ids, and relies on this check to refuse them.
    check_time(local, head, now)?;
    let seen = requests.replay(|cache| cache.check(head, request.hash, now));
    match seen {
        // An identical request is a retry. Its answer is sealed to the same reply key.
        Seen::New | Seen::Same => {}
        Seen::Replayed => return Err(RefusalReason::Replayed.into()),
        Seen::Worn => return Err(Denial::unlogged(RefusalReason::Replayed)),
        Seen::Fenced(from) => {
            let why = Some(Why::Starting(from));
            return Err(Denial { why, ..Denial::unlogged(RefusalReason::Replayed) });
        }
        Seen::Full => return Err(Denial::unlogged(RefusalReason::Busy)),
    }
    // Only a known client gets this far, so strangers cannot probe for the names of keys.
    let Some(key) = &key else { return Err(RefusalReason::UnknownKey.into()) };
    // Check the grant before purpose and state, so that other clients learn neither.
    let covering = access::covering(&grants, head, &request.claims, key.is_rsa(), local)?;
    frozen.map_or(Ok(()), Err)?;
    let covering = without_frozen_issuers(requests, key, head, covering, &mut vouched)?;
    if !key.allows(head.operation) {
        return Err(RefusalReason::WrongPurpose.into());
    }
    if let Some(reason) = key.refuses().or_else(|| key.refuses_to(head.operation)) {
        return Err(reason.into());
    }
    // A node outside the committee, or one that missed a ceremony, knows the key without a share.
    if key.share().is_none() {
        return Err(RefusalReason::NoShare.into());
    }
    canaries::check(&requests.custody, key)?;
    // The client signed only the head. The root binds the items, so a relay cannot swap them.
    if items.len() != usize::from(head.item_count)
        || merkle_root(items) != Ok(*head.items_root.as_bytes())
    {
        return Err(RefusalReason::ItemsMismatch.into());
    }
    request.inner = card.and_then(|card| requests.cards.session(local, head, card));
    // Under the curve alone, a coordinator could keep the answer and open it later.
    if request.inner.is_none() && key.create().scheme().is_hybrid() {
        return Err(RefusalReason::ItemsMismatch.into());
    }
    approvals::check(&requests.approval_rules, &requests.access, request, key, statements, items)?;
    // The purpose has fixed the operation. If a ciphertext's point could pass as a blinded element,
    // the node would decrypt it without checking its proof.
    let task = match head.operation {
        _ if key.is_rsa() => {
            Pending::Ready(Task::Rsa(rsa::check(&requests.keys, head, items, key)?))
        }
        Operation::Decrypt => Pending::Proofs(proofs.add(ciphertexts(local, head, items, key)?)),
        Operation::Derive => {
            Pending::Ready(Task::Partials(Items::Derive(blinded_elements(items)?)))
        }
        Operation::Wrap => {
            Pending::Ready(Task::Partials(Items::Wrap(wrap_points(local, head, items)?)))
        }
        _ if key.is_ecdsa() => Pending::Ready(Task::Ecdsa(ecdsa::check(
            &requests.keys,
            head,
            seen == Seen::New,
            items,
            key,
        )?)),
        Operation::SignCommit => Pending::Ready(Task::Draw(signing::nonce_order(items, key)?)),
        Operation::Sign => {
            let signing = signing::sign_items(&requests.keys, items, &incoming.hints, key)?;
            Pending::Ready(Task::Sign(signing))
        }
        Operation::SignDigest => return Err(RefusalReason::WrongPurpose.into()),
    };
    let seat = seat::check(head.operation, items, key)?;
    let covering = covering.into_iter().cloned().collect();
    Ok(Examined { key: Arc::clone(key), task, seat, covering, vouched })
}

/// Keeps the covering grants that rest on no statement of a frozen issuer.
fn without_frozen_issuers<'a>(
    requests: &Requests,
    key: &ReadyKey,
    head: &RequestHead,
    mut covering: Vec<&'a KeyGrant>,
    vouched: &mut Vec<Vouched>,
) -> Result<Vec<&'a KeyGrant>, Denial> {
    let frozen = access::freezes::drop_frozen_issuers(&requests.access, vouched)
        .map_err(|_| Denial::unlogged(RefusalReason::Busy))?;
    let Some(frozen) = frozen else { return Ok(covering) };
    let left = access::grants(&requests.access, key.access(), head, vouched);
    covering.retain(|grant| left.contains(grant));
    if covering.is_empty() { Err(access::freezes::refusal(frozen)) } else { Ok(covering) }
}

/// Grants or refuses an examined request, once the proofs are verified.
pub(crate) fn conclude(
    requests: &Requests,
    request: &Authentic,
    examined: Result<Examined, Denial>,
    proved: &mut Proved,
) -> Result<Granted, Denial> {
    let Examined { key, task, seat, covering, vouched } = examined?;
    let task = match task {
        Pending::Ready(task) => task,
        // The ticket is the only way to the ciphertexts, so none reaches the share unverified.
        Pending::Proofs(ticket) => Task::Partials(Items::Decrypt(proved.redeem(ticket)?)),
    };
    let covering: Vec<&KeyGrant> = covering.iter().collect();
    // Count last, so that a refused request does not use up a limit.
    let grant = match &task {
        Task::Ecdsa(job) if job.presignatures() > 0 => usage::take_presignatures(
            &requests.access,
            &covering,
            &request.head,
            job.presignatures(),
        )?,
        _ => take_grant(requests, &key, &covering, &request.head)?,
    };
    // Only the statement behind the chosen grant belongs in the audit log.
    let vouched = vouched.into_iter().find(|v| is_to(grant, v));
    let ends =
        grant.until.filter(|until| *until < requests.local.now().wall.plus(GRANT_WARNING_MS));
    Ok(Granted { key, task, seat, vouched, ends })
}

/// Chooses the grant for a request, and counts its items if the key has limits. A repeated request
/// counts once.
fn take_grant<'a>(
    requests: &Requests,
    key: &ReadyKey,
    covering: &[&'a KeyGrant],
    head: &RequestHead,
) -> Result<&'a KeyGrant, Denial> {
    let Some(first) = covering.first() else { return Err(RefusalReason::NotGranted.into()) };
    if !usage::is_limited(key.access(), head.operation)
        || requests.replay(|cache| cache.is_counted(head))
    {
        return Ok(first);
    }
    let grant = usage::take(&requests.access, covering, head)?;
    // Mark the request only after it has passed, so that a refused one is checked again.
    requests.replay(|cache| cache.set_counted(head));
    Ok(grant)
}

fn is_to(grant: &KeyGrant, vouched: &Vouched) -> bool {
    matches!(&grant.to, Grantee::Group(name) if *name == vouched.group)
}

/// Checks that a request is within its lifetime, allowing the clock window on both sides.
fn check_time(local: &Local, head: &RequestHead, now: Now) -> Result<(), Denial> {
    let window = u64::try_from(local.window.as_millis()).unwrap_or(u64::MAX);
    // A request from the future shows a wrong clock. An old one may just be delayed.
    if head.issued_at > now.wall.plus(window) {
        return Err(Denial::unlogged(RefusalReason::Clock));
    }
    if now.wall > head.expires_at().plus(window) {
        return Err(Denial::unlogged(RefusalReason::Expired));
    }
    Ok(())
}

/// Parses canonical points, and refuses the identity (RFC 9497 §4.1).
fn blinded_elements(items: &[Vec<u8>]) -> Result<Vec<BlindedElement>, Denial> {
    let element = |(at, bytes): (usize, &Vec<u8>)| {
        let bytes = <&[u8; 32]>::try_from(&bytes[..]).map_err(|_| bad_item(at))?;
        BlindedElement::from_bytes(bytes).map_err(|_| bad_item(at))
    };
    items.iter().enumerate().map(element).collect()
}

/// Hashes nonces to points here, so that no caller can choose the point that the share multiplies.
fn wrap_points(
    local: &Local,
    head: &RequestHead,
    items: &[Vec<u8>],
) -> Result<Vec<WrapPoint>, Denial> {
    let fingerprint = local.fingerprint();
    let context = head.context.label();
    let name = head.key.as_str().as_bytes();
    let version = head.version.get();
    // The point binds the context, so a grant for one context yields no key of another.
    let scope = Scope::new(fingerprint.as_bytes(), name, version, &context);
    let point = |(at, nonce): (usize, &Vec<u8>)| {
        let nonce = nonce[..].try_into().map_err(|_| bad_item(at))?;
        scope.point(nonce).map_err(|_| bad_item(at))
    };
    items.iter().enumerate().map(point).collect()
}

/// Decodes ciphertexts of this key, for the check of their proofs.
fn ciphertexts(
    local: &Local,
    head: &RequestHead,
    items: &[Vec<u8>],
    key: &ReadyKey,
) -> Result<Unverified, Denial> {
    let Some(share) = key.share() else { return Err(RefusalReason::NoShare.into()) };
    let ShareKind::Ristretto { key: point, .. } = &share.kind else {
        return Err(RefusalReason::WrongPurpose.into());
    };
    let fingerprint = local.fingerprint();
    let name = head.key.as_str().as_bytes();
    let version = head.version.get();
    let binding = Binding::new(fingerprint.as_bytes(), name, version, point);
    // The proofs must hold under the context that the grant was checked against and the log
    // records.
    let label = head.context.label();

    let mut parsed = Vec::with_capacity(items.len());
    for (at, bytes) in items.iter().enumerate() {
        let (item, used) = CiphertextHead::split(bytes).map_err(|_| bad_item(at))?;
        let (own, slots) = bytes.split_at(used);
        let header = &item.header;
        let is_for_this_key = header.is_of(fingerprint)
            && (&header.key, header.version) == (&head.key, head.version)
            && header.suite == key.create().suite;
        let ciphertext = Ciphertext::from_bytes(&item.kem).map_err(|_| bad_item(at))?;
        if !is_for_this_key || slots.len() != seat::slots_len(key) {
            return Err(bad_item(at));
        }
        // The proof binds the header's bytes, which end where the KEM begins, and any slots.
        let header = &own[..used - item.kem.len()];
        let bound =
            if slots.is_empty() { Cow::from(header) } else { bound_header(header, slots).into() };
        parsed.push((bound, ciphertext));
    }
    let parsed: Vec<_> = parsed.iter().map(|(header, kem)| (&header[..], kem.clone())).collect();
    Unverified::decode(&binding, &label, &parsed).map_err(|fault| bad_item(fault.item))
}
