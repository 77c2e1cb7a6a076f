//! Stores the roster chain, and accepts a longer one from any caller.
//!
//! The administrator's file has the chain as it was at enrolment. The node uses the longer of file
//! and store. It discards a roster only when operators resolve a fork against it.

use super::{OrderTables, Orders, forks, sweep};
use crate::{
    authority::{peers, seals},
    cooling,
    local::Local,
    orders, owner,
    records::{self, RecordError},
    sync::lock,
};
use quorate_rpc::{
    Fault, FaultKind,
    v1::{PutSealRequest, PutSealResponse},
};
use quorate_store::{Batch, Store};
use quorate_types::{Cluster, Fork, Format, Hash, RosterError, SignedOrder, SignedRoster};

/// Adopts and stores the longer of the chains in file and store, at the start.
pub(crate) fn load(orders: &Orders) -> Result<(), LoadError> {
    let local = &*orders.local;
    let stored = records::rosters(&*local.store).map_err(|e| LoadError::Store(e.fault(local)))?;
    let file = local.cluster();
    match file.extended(&stored) {
        Ok(longer) => local.set_cluster(longer.unwrap_or_else(|| Cluster::clone(&file))),
        Err(_) => {
            // File and store have forked. Start from the store, and treat the file as a delivery.
            local.set_cluster(Cluster::from_genesis(&stored)?);
            return take_file(orders, &file).map_err(LoadError::Store);
        }
    }
    // Store the rosters that only the file has, since stored orders may come to name them.
    keep(&*local.store, &local.cluster()).map_err(|e| LoadError::Store(e.fault(local)))
}

/// Adopts the file's chain if it has won a fork against the stored one, and no key would be lost.
/// Otherwise keeps the stored chain, as a running node would.
fn take_file(orders: &Orders, file: &Cluster) -> Result<(), Fault> {
    let refused = match orders.local.cluster().extended(file.chain()) {
        Ok(Some(next)) => match take(orders, next) {
            // A refused chain only earns a warning. Other faults are returned.
            Err(fault) if fault.kind == FaultKind::FailedPrecondition => fault.to_string(),
            taken => return taken,
        },
        Ok(None) => return Ok(()),
        Err(error) => error.to_string(),
    };
    tracing::warn!(refused, "the roster file is not followed; the stored rosters count");
    Ok(())
}

/// An error in loading the roster chain at the start.
#[derive(Debug)]
pub(crate) enum LoadError {
    /// The store cannot be read or written.
    Store(Fault),
    /// The stored rosters do not form a valid chain.
    Rosters(RosterError),
}

impl From<RosterError> for LoadError {
    fn from(error: RosterError) -> Self {
        Self::Rosters(error)
    }
}

/// Adopts newer rosters durably, and returns the newest version. After a crash before the commit, a
/// coordinator delivers them again.
pub(crate) fn put(orders: &Orders, rosters: &[Vec<u8>]) -> Result<u32, Fault> {
    let local = &*orders.local;
    let invalid = |e: &dyn std::fmt::Display| Fault::invalid(format!("the rosters: {e}"));
    let parsed = rosters.iter().map(|bytes| SignedRoster::from_bytes(bytes));
    let parsed = parsed.collect::<Result<Vec<_>, _>>().map_err(|e| invalid(&e))?;
    // Held from check to commit, so that two rosters of one version cannot both be adopted.
    let _guard = lock(&orders.roster_lock);
    let known = local.cluster();
    if let Some(longer) = known.extended(&parsed).map_err(|e| invalid(&e))? {
        // Every roster waits, since even an address can cut an operator off from the nodes.
        let hash = longer.roster_hash();
        let wait = cooling::unless_vetoed(local, &hash, cooling::waits(local)?.longest())?;
        if wait > 0 && !peers::has_waited(&orders.authority, &hash, None)? {
            cooling::check(local, &hash, wait)?;
        }
        // A node that was away may have a rule that has ended, and learns that only under the new roster.
        if let Err(fault) = owner::check_roster(local, &longer)
            && !peers::has_waited(&orders.authority, &hash, None)?
        {
            return Err(fault);
        }
        take(orders, longer)?;
        let version = local.cluster().roster().version;
        tracing::info!(version, removed = local.removed(), "adopted a newer roster");
    }
    Ok(local.cluster().roster().version)
}

/// Stores the next part of a seal, and sweeps if that completes the seal of the newest roster.
pub(crate) fn put_seal(
    orders: &Orders,
    request: &PutSealRequest,
) -> Result<PutSealResponse, Fault> {
    let nonce = quorate_rpc::array32("nonce", &request.nonce)?;
    // A roster must not arrive between the last part and the sweep that it permits.
    let _guard = lock(&orders.roster_lock);
    let response = seals::put(&orders.local, nonce, request)?;
    if !response.whole.is_empty() && orders.authority.seal.is_missing() {
        sweep::settle(orders)?;
    }
    Ok(response)
}

/// Adopts a chain that extends or overrules the current one.
fn take(orders: &Orders, next: Cluster) -> Result<(), Fault> {
    let local = &*orders.local;
    let failed = |e: RecordError| e.fault(local);
    match local.cluster().fork(&next) {
        None => {
            keep(&*local.store, &next).map_err(failed)?;
            // Use the chain only once it is durable, so that no stored order can name a lost
            // roster.
            local.set_cluster(next);
        }
        Some(fork) => {
            let again = leave(orders, next, &fork)?;
            tracing::warn!(falls = %fork.here, stays = %fork.there, "a fork of rosters has ended");
            for order in again {
                // If this fails, or the process ends here, a coordinator delivers the order again.
                if let Err(fault) = submit_again(orders, &order) {
                    tracing::info!(%fault, "an order whose fork is open again was not applied");
                }
            }
        }
    }
    orders.keys.forget_shareless();
    sweep::settle(orders)
}

/// Applies an order that this node had accepted in its time, and so needs no peers to vouch for.
fn submit_again(orders: &Orders, order: &SignedOrder) -> Result<orders::Applied, Fault> {
    let order = orders::read(&orders.local, &order.to_bytes())?;
    orders.authority.vouched.note_own(order.hash(), orders.local.cluster().roster_hash());
    orders::submit_verified(orders, &order)
}

/// Switches to the chain that won a fork. Returns the orders that must be applied again.
fn leave(orders: &Orders, next: Cluster, fork: &Fork) -> Result<Vec<SignedOrder>, Fault> {
    let local = &*orders.local;
    let failed = |e: RecordError| e.fault(local);
    // Block all orders and ceremonies, so that none sees a half-finished switch.
    let _guard = local.locks.hold_all();
    loses_no_key(local, &next, &fork.here)?;
    // After a crash in here, the winning chain is delivered again and the rest is reverted.
    let again = forks::take_back(orders, &next, |_, order| !records::is_under(&next, order));
    let again = again.map_err(failed)?;
    // Reload everything, since an earlier attempt may have failed after reverting some orders.
    let remaining = OrderTables::read(&*local.store)
        .and_then(|remaining| remaining.with_grantees(&*local.store));
    let remaining = remaining.map_err(failed)?;
    keep(&*local.store, &next).map_err(failed)?;
    // Memory must now follow the store, so nothing below may fail.
    local.set_cluster(next);
    remaining.install(orders);
    Ok(again)
}

/// Refuses to discard a roster under which keys were created or reshared, because their
/// certificates would become invalid.
fn loses_no_key(local: &Local, next: &Cluster, falls: &Hash) -> Result<(), Fault> {
    let keys = forks::proven_under_fallen(&*local.store, next).map_err(|e| e.fault(local))?;
    let names: Vec<&str> = keys.iter().take(SHOWN).map(|name| name.as_str()).collect();
    if names.is_empty() {
        return Ok(());
    }
    let text = format!(
        "roster {} cannot be discarded: {} keys were made or moved under it ({}), and would be \
         lost; keep it, and discard the other one: `quorate cluster resolve`",
        falls.short(),
        keys.len(),
        names.join(", ")
    );
    Err(Fault::new(FaultKind::FailedPrecondition, text))
}

/// The most keys that an error names.
const SHOWN: usize = 5;

/// Makes the stored chain equal to `cluster`.
fn keep(store: &dyn Store, cluster: &Cluster) -> Result<(), RecordError> {
    let mut batch = Batch::new();
    let stored = records::rosters(store)?;
    for (at, (version, signed)) in (1..).zip(cluster.chain()).enumerate() {
        // Compare the bodies only: the same roster can carry different sets of signatures.
        if stored.get(at).is_none_or(|known| known.0.body != signed.0.body) {
            batch = records::put_roster(batch, version, signed);
        }
    }
    // After a fork, the winning chain can be shorter than the stored one.
    for (version, _) in (1..).zip(&stored).skip(cluster.chain().len()) {
        batch = records::delete_roster(batch, version);
    }
    if !batch.is_empty() {
        store.commit(batch)?;
    }
    Ok(())
}

/// The rosters after a version, as many as fit into one message, with the newest version and its
/// hash.
pub(crate) fn after(local: &Local, version: u32) -> (u32, Vec<Vec<u8>>, Hash) {
    let cluster = local.cluster();
    let mut bytes = 0;
    // Versions begin at 1, so the first `version` rosters are those that the caller has.
    let later = cluster.chain().iter().skip(version as usize).map(Format::to_bytes);
    let fit = later.enumerate().take_while(|(at, roster)| {
        bytes += roster.len();
        // A page holds at least one roster, or the reader would never advance.
        *at == 0 || bytes <= orders::PAGE_BYTES
    });
    let rosters = fit.map(|(_, roster)| roster).collect();
    (cluster.roster().version, rosters, cluster.roster_hash())
}
