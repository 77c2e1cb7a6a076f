//! Applies checked orders: to the store, to memory, and to the audit log.

use super::{
    Orders,
    forks::{self, End},
};
use crate::{
    access::{self, grantees},
    authority::values,
    keys::ecdsa,
    lifecycle::{due::Arrival, exports, states},
    log::unlogged,
    records::{self, ClientStatus, RecordError},
};
use quorate_rpc::Fault;
use quorate_store::Batch;
use quorate_types::{Action, Event, ImportKey, Revised, SetGroup, VerifiedOrder};
use std::sync::atomic::Ordering;

/// Applies checked orders. They are durable and logged when this returns.
pub(crate) fn apply(orders: &Orders, checked: &[&VerifiedOrder]) -> Result<(), Fault> {
    if checked.is_empty() {
        return Ok(());
    }
    let events = commit(orders, checked).map_err(|e| e.fault(&orders.local))?;
    // After a crash here the orders are in effect, and the next start logs them from their marks.
    unlogged::log(&orders.log, events)?;
    for order in checked {
        let action = action_name(&order.order().action);
        tracing::info!(order = %order.hash(), action, "applied an order");
    }
    Ok(())
}

/// Commits orders, updates memory, and returns the events to log.
fn commit(orders: &Orders, checked: &[&VerifiedOrder]) -> Result<Vec<Event>, RecordError> {
    let local = &*orders.local;
    // A resolving order never shares a commit, since it changes how other orders are checked.
    let end = match checked.iter().find_map(|o| Some((o, o.resolves()?))) {
        Some((order, fork)) => forks::end(&orders.access, order, fork)?,
        None => End::default(),
    };
    // The winner of the fork shares the commit, so a crash cannot leave the chain cut without it.
    let applied: Vec<&VerifiedOrder> = end.joins.iter().chain(checked.iter().copied()).collect();
    let events: Vec<Event> = applied.iter().map(|o| Event::Order { order: o.hash() }).collect();
    let mut batch = orders.log.unlogged.sweep(Batch::new()).and(end.batch);
    for order in &applied {
        batch = put(orders, batch, order)?;
    }
    local.store.commit(unlogged::mark(&*local.store, batch, &events))?;
    // Update memory only now, so that requests never see a change that a crash would undo.
    applied.iter().for_each(|order| orders.digests.note(&order.hash()));
    end.forgotten.iter().for_each(|client| orders.access.clients.forget(client));
    // A grant may still name a forgotten client. The orders are committed, so an error here must
    // not keep them from memory and from the audit log.
    if !end.forgotten.is_empty()
        && let Err(error) = grantees::know_stored(&*local.store, &orders.access.clients)
    {
        tracing::warn!(%error, "not all grants can be read");
    }
    applied.iter().try_for_each(|order| update_memory(orders, order))?;
    Ok(events)
}

/// Returns the number under which the next order is listed.
pub(crate) fn next_sequence(orders: &Orders) -> u64 {
    // A failed commit leaves a gap in the numbers, which is harmless: they only sort orders.
    orders.sequence.fetch_add(1, Ordering::SeqCst) + 1
}

/// Makes memory follow a committed change of a subject's value.
pub(crate) fn reload(orders: &Orders, subject: &Revised) -> records::Read<()> {
    match subject {
        // Cached keys contain their grants, so the next request must load the key again.
        Revised::Access(name) => orders.keys.cache.forget(name),
        Revised::KeyState(name) => {
            orders.keys.cache.forget(name);
            // Nonces that were drawn under the old state must not outlive it.
            orders.keys.nonces.forget(name);
            ecdsa::prune(&orders.keys, Some(name));
        }
        Revised::Group(name) => {
            // If the group cannot be read, it must not keep the members that it has lost.
            let group = access::group(&*orders.local.store, name);
            let known = group.as_ref().ok().and_then(Clone::clone);
            orders.access.groups.set(known.unwrap_or_else(|| SetGroup::initial(name.clone())));
            group?;
        }
    }
    Ok(())
}

/// Adds an order and its effects to a batch.
fn put(orders: &Orders, batch: Batch, order: &VerifiedOrder) -> records::Read<Batch> {
    let local = &*orders.local;
    let batch = records::put_order(&*local.store, batch, order, next_sequence(orders));
    let batch = values::put_base(&*local.store, batch, order)?;
    Ok(match &order.order().action {
        Action::AddClient { client, .. } => match orders.access.clients.status(client) {
            // A revocation is permanent, in any sequence of arrival.
            Some(ClientStatus::Revoked) => batch,
            _ => records::put_client(batch, client, ClientStatus::Known),
        },
        Action::RevokeClient { client } => {
            records::put_client(batch, client, ClientStatus::Revoked)
        }
        Action::SetKeyState(state) => {
            let arrival = Arrival::new(order.order().issued_at, local.now().wall);
            states::put(&*local.store, batch, order, state, arrival)?
        }
        Action::SetAccess(access) => access::put(&*local.store, batch, order, access)?,
        Action::SetGroup(group) => access::put_group(batch, order, group),
        Action::ExportKey(export) => exports::put(batch, export, &order.hash()),
        Action::CreateKey(_)
        | Action::ImportKey(_)
        | Action::Reshare(_)
        | Action::RotateKey(_)
        | Action::ResolveFork(_) => batch,
    })
}

/// Applies a committed order to the tables and caches in memory.
fn update_memory(orders: &Orders, order: &VerifiedOrder) -> records::Read<()> {
    grantees::know(&orders.access.clients, &order.order().action);
    let is_resolution = matches!(order.order().action, Action::ResolveFork(_));
    if is_resolution || order.order().chain().is_some_and(|chain| chain.key().is_some()) {
        orders.keys.committees.forget();
    }
    match &order.order().action {
        Action::CreateKey(create) | Action::ImportKey(ImportKey { create, .. }) => {
            orders.keys.cache.forget(&create.name);
        }
        Action::ExportKey(_)
        | Action::SetAccess(_)
        | Action::SetGroup(_)
        | Action::SetKeyState(_) => {}
        Action::Reshare(reshare) => orders.keys.cache.forget(&reshare.name),
        Action::RotateKey(rotate) => orders.keys.cache.forget(rotate.name()),
        Action::AddClient { client, .. } => orders.access.clients.add(*client),
        Action::RevokeClient { client } => orders.access.clients.revoke(*client),
        Action::ResolveFork(fork) => {
            if let Some(name) = fork.chain.key() {
                orders.keys.cache.forget(name);
            }
        }
    }
    order.order().action.revises().map_or(Ok(()), |(subject, _)| reload(orders, &subject))
}

const fn action_name(action: &Action) -> &'static str {
    match action {
        Action::CreateKey(_) => "create key",
        Action::Reshare(_) => "reshare",
        Action::ImportKey(_) => "import key",
        Action::RotateKey(_) => "rotate key on a schedule",
        Action::ExportKey(_) => "export key",
        Action::AddClient { .. } => "add client",
        Action::RevokeClient { .. } => "revoke client",
        Action::SetKeyState(_) => "set key state",
        Action::ResolveFork(_) => "resolve fork",
        Action::SetAccess(_) => "set access",
        Action::SetGroup(_) => "set group",
    }
}
