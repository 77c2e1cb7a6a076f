//! Carries out an export order: seals the node's share to the recipient that operators named.
//!
//! [`crate::lifecycle::exports`] says when an export is open.

use super::Orders;
use crate::{
    keys::Keys,
    lifecycle::{
        exports::{DAMAGED, exists, has_right, is_open, place},
        states,
    },
    local::locks,
    log::repeats,
    quarantine::{self, Quarantine},
    records::{self, RecordError, tag},
};
use quorate_ceremony::{Subject, VersionState};
use quorate_crypto::hash::{Label, hash32};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::{Batch, Tree};
use quorate_types::{Event, Format, Hash, SealedShare, ShareScope};

/// Applies an export order if necessary, and returns the node's share sealed to its recipient. The
/// export is durable and logged when this returns. Blocks.
pub(crate) fn share(orders: &Orders, bytes: &[u8]) -> Result<Vec<u8>, Fault> {
    let local = &*orders.local;
    // Submitting again is harmless, and lets a node that missed the order still take part.
    let (_, hash) = super::submit(orders, bytes)?;
    let failed = |e: RecordError| e.fault(local);
    let order = super::read(local, bytes)?;
    let (export, recipient) = match order.export() {
        Some(export) => (export, export.recipient()),
        None => return Err(Fault::invalid("the order exports no key")),
    };
    let recipient = *recipient.ok_or_else(|| Fault::invalid("the order closes an export"))?;
    let _held = local.locks.hold([locks::Subject::Key(export.name.clone())].into());
    // Checked under the lock, since the key may have been destroyed after the order was applied.
    exists(local, &export.name)?;
    let store = &*local.store;
    if !is_open(local, &hash, order.order(), local.now().wall).map_err(failed)? {
        let text = "this export is over: it was closed, its order has expired, or the roster \
                    has changed; make a new order";
        return Err(Fault::new(FaultKind::FailedPrecondition, text));
    }
    let subject = Subject { key: export.name.clone(), version: export.version, number: 0 };
    let state = records::load_state(store, &subject).map_err(failed)?;
    // Check before looking for a stored share, so that repeating a call bypasses nothing.
    may_use(&orders.quarantine, &state, &subject)?;
    crate::access::freezes::check_export(&orders.access, &export.name)?;
    // The share is sealed once for each order. Later calls get the stored bytes.
    let key = place(tag::SEALED_SHARE, &export.name, export.version, &hash);
    let stored = records::get::<SealedShare>(store, Tree::Records, &key, "sealed share");
    let sealed = match stored.map_err(failed)? {
        Some(stored) => stored,
        None => {
            let sealed = seal(&orders.keys, &state, &subject, hash, recipient)?;
            let batch = Batch::new().put(Tree::Records, key, sealed.to_bytes());
            // After a crash from here on, the next call logs and sends the same bytes.
            local.store.commit(batch).map_err(|e| local.store_fault(&e))?;
            sealed
        }
    };
    let sent = sealed.to_bytes();
    let fingerprint = local.fingerprint().as_bytes();
    let event = Event::Exported {
        order: hash,
        key: subject.key,
        version: subject.version,
        epoch: sealed.scope.epoch,
        statement: Hash(hash32(Label::STATEMENT_HASH, &[fingerprint, &sent])),
    };
    // The log has the delivery before the share leaves the node, and the first repeats too.
    let mut repeated = repeats::Pending::default();
    if repeated.admit(&orders.log, &event) {
        local.log(event)?;
    }
    repeated.logged(&orders.log);
    tracing::warn!(order = %hash, key = %export.name, "sealed a share to an export's recipient");
    Ok(sent)
}

/// Applies the checks for any use of a share. They also cover a share that is already sealed, since
/// this process may have missed the order that closed the export.
fn may_use(quarantine: &Quarantine, state: &VersionState, subject: &Subject) -> Result<(), Fault> {
    if state.frozen.is_some() {
        return Err(unmet("the key is frozen on this node: somebody else has its identity"));
    }
    let threshold = state.in_force().map(|r| r.certificate.public.committee.threshold());
    quarantine::check(quarantine, threshold)?;
    let refuses = states::refuses(&*quarantine.local.store, &subject.key, subject.version);
    match refuses.map_err(|e| e.fault(&quarantine.local))? {
        Some(reason) => Err(unmet(reason.as_str())),
        None => Ok(()),
    }
}

/// Seals the share of the current epoch.
fn seal(
    keys: &Keys,
    state: &VersionState,
    subject: &Subject,
    order: Hash,
    recipient: [u8; 32],
) -> Result<SealedShare, Fault> {
    let local = &*keys.local;
    let (Some(record), Some(in_force)) = (&state.record, state.in_force()) else {
        return Err(unmet("this node has no record of the key version"));
    };
    let birth = record.verify(&local.cluster()).map_err(|_| DAMAGED.fault(local))?;
    // The right comes from the order that created the version, so no later one can add it.
    has_right(birth.create())?;
    let public = &in_force.certificate.public;
    let member = public.committee.member(local.index()).map(|m| m.identity);
    // A replacement node inherits an index, so the identity must match too.
    let share = state.share_in_force.as_ref().filter(|_| member == Some(local.me.identity));
    let share = share.ok_or_else(|| unmet("this node holds no share of the current epoch"))?;
    let scope = ShareScope {
        fingerprint: *local.fingerprint(),
        key: subject.key.clone(),
        version: subject.version,
        epoch: public.epoch,
        node: local.index(),
        order,
        recipient,
    };
    let sealed = keys.evaluator.seal(scope, share, &local.identity);
    sealed.map_err(|e| Fault::invalid(e.to_string()))
}

fn unmet(text: &str) -> Fault {
    Fault::new(FaultKind::FailedPrecondition, text)
}
