//! Erases the receiving key of a recovery whose `Finish` has not arrived.
//!
//! The key opens the dealt files, which no refresh outdates. The clock alone never decides: without a
//! move, or with an unfinished one, the node keeps the key however late it seems.

use crate::{
    core::Core,
    lifecycle::states,
    local::Local,
    records::{self, Read},
    timing::RECEIVING_KEY_INTERVAL,
};
use quorate_recovery::{is_hold, is_move};
use quorate_types::{Action, Order, Reshare, order::NUMBERS_PER_ORDER};
use std::{collections::BTreeSet, sync::Weak};
use tokio_util::sync::CancellationToken;

/// Reviews the receiving key until it is gone, or the node stops.
pub(crate) async fn run(core: Weak<Core>, stop: CancellationToken) {
    while let Some(core) = core.upgrade().filter(|core| core.receiving.is_present()) {
        if tokio::task::spawn_blocking(move || review(&core)).await.is_err() {
            return;
        }
        tokio::select! {
            () = tokio::time::sleep(RECEIVING_KEY_INTERVAL) => {}
            () = stop.cancelled() => return,
        }
    }
}

/// Erases the receiving key if its recovery is over. Blocks.
pub(crate) fn review(core: &Core) {
    match is_over(&core.local) {
        Ok(false) => {}
        Ok(true) => match core.receiving.erase() {
            Ok(()) => tracing::info!("erased the receiving key, since its recovery is over"),
            Err(error) => tracing::warn!(%error, "the receiving key was not erased"),
        },
        Err(error) => tracing::warn!(%error, "the moves of the recovery cannot be read"),
    }
}

/// Returns whether each key of the recovery that brought this node has its moves, and all are over.
fn is_over(local: &Local) -> Read<bool> {
    let joined = local.cluster().joined_at(&local.me.identity);
    let (mut held, mut moved) = (BTreeSet::new(), BTreeSet::new());
    for listed in records::all_orders(&*local.store) {
        let order = records::parse_order(&listed?.1)?;
        if Some(order.roster_version) != joined {
            continue;
        }
        match &order.action {
            Action::SetKeyState(state) if is_hold(&order) => {
                held.insert(state.name.clone());
            }
            Action::Reshare(reshare) if is_move(&order) => {
                if !is_move_over(local, &order, reshare)? {
                    return Ok(false);
                }
                moved.insert(reshare.name.clone());
            }
            _ => {}
        }
    }
    Ok(!moved.is_empty() && held.is_subset(&moved))
}

/// Returns whether a move's key is destroyed, or its version is back and was refreshed, or its version
/// is back and the order has expired.
fn is_move_over(local: &Local, order: &Order, reshare: &Reshare) -> Read<bool> {
    let store = &*local.store;
    if states::is_destroyed(store, &reshare.name, reshare.version)? {
        return Ok(true);
    }
    let has_expired = local.now().wall > order.expires_at;
    let least =
        reshare.first_number.saturating_add(if has_expired { 0 } else { NUMBERS_PER_ORDER });
    let newest = records::newest(store, &reshare.name, reshare.version)?;
    Ok(newest.is_some_and(|record| record.certificate.public.epoch.number >= least))
}
