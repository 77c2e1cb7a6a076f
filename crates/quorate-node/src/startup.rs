//! Loads clients, groups, usage counts and recent requests before the node serves, and imports
//! orders from files.

use crate::{
    access,
    authority::sweep,
    clients::{ClientStatus, Clients},
    core::Core,
    grantees, home, log_tree,
    orders::{self, Applied},
    records, unlogged, usage,
};
use quorate_rpc::Fault;
use quorate_store::Store;
use quorate_types::{
    AuditEntry, ClusterBundle, Decision, Event, Format, Hash, HeadWithClaims, Millis,
    RefusalReason, RequestHead, SetGroup,
    armor::{self, Title},
};
use std::{
    path::{Path, PathBuf},
    sync::atomic::Ordering,
};

/// Fills memory from the store.
pub(crate) fn load(core: &Core) -> Result<(), Fault> {
    let failed = |e: records::RecordError| e.fault(core);
    OrderTables::read(&*core.store).map_err(failed)?.install(core);
    // A crash may have come between the commit of an order and its audit entry.
    unlogged::settle(core)?;
    usage::load(core)?;
    sweep::settle(core)?;
    refill_replay(core)
}

/// The in-memory tables that are derived from the stored orders.
pub(crate) struct OrderTables {
    clients: Clients,
    groups: Vec<SetGroup>,
    /// The newest order's number.
    sequence: u64,
}

impl OrderTables {
    pub(crate) fn read(store: &dyn Store) -> records::Read<Self> {
        let clients = Clients::default();
        for (client, status) in records::clients(store)? {
            match status {
                ClientStatus::Known => clients.add(client),
                ClientStatus::Revoked => clients.revoke(client),
            }
        }
        let groups = access::groups(store)?;
        let sequence = records::last_sequence(store)?;
        Ok(Self { clients, groups, sequence })
    }

    /// Adds the clients that only a grant names. Reads all keys.
    pub(crate) fn with_grantees(self, store: &dyn Store) -> records::Read<Self> {
        grantees::know_stored(store, &self.clients)?;
        Ok(self)
    }

    /// Replaces the core's tables with these, and clears its caches.
    pub(crate) fn install(self, core: &Core) {
        core.clients.replace(self.clients);
        core.groups.replace(self.groups);
        core.forget_all_keys();
        // Never go back, so that this process does not reuse the numbers of unlisted orders.
        core.order_sequence.fetch_max(self.sequence, Ordering::SeqCst);
    }
}

/// Entries read at once from the audit log's tail.
const CHUNK: u64 = 512;

/// Remembers the requests of earlier processes that could still come back.
///
/// Reads the audit log backwards until its entries are older than any valid request. If the log
/// shows a clock jump, or the cache overflows, some requests may be missing. The cache then refuses
/// unknown requests that were issued before this start.
fn refill_replay(core: &Core) -> Result<(), Fault> {
    let now = core.now();
    let window = u64::try_from(core.window.as_millis()).unwrap_or(u64::MAX);
    // A request logged before this time fails the time check anyway.
    let oldest = Millis(now.wall.0.saturating_sub(
        u64::from(quorate_types::request::MAX_TTL).saturating_add(window.saturating_mul(2)),
    ));
    let (mut end, _) = core.store.audit_head();
    let mut complete = true;
    let mut later = Millis(u64::MAX);
    'read: while end > 0 {
        let begin = end.saturating_sub(CHUNK).max(core.store.audit_first());
        // A small budget has removed entries of requests that could still come back.
        if begin >= end {
            complete = false;
            break;
        }
        let count = usize::try_from(end - begin).unwrap_or(0);
        let leaves = core.store.audit_read(begin, count).map_err(|e| core.store_fault(&e))?;
        for (_, leaf) in leaves.iter().rev() {
            let Ok(entry) = AuditEntry::from_bytes(leaf) else { continue };
            // Read backwards, times must fall within the tolerance. Otherwise the clock has jumped.
            if entry.at > later.plus(window) || entry.at > now.wall.plus(window) {
                complete = false;
                break 'read;
            }
            later = entry.at;
            if entry.at < oldest {
                break 'read;
            }
            // A request that still matters but is not remembered leaves a gap.
            if let Some((head, hash)) = remembered(core, &entry) {
                complete &= core
                    .replay(|cache| !cache.matters(&head, now) || cache.remember(&head, hash, now));
            }
        }
        end = begin;
    }
    if !complete {
        tracing::warn!("earlier requests cannot all be known; those issued before now are refused");
    }
    core.replay(|cache| cache.begin(now, complete));
    Ok(())
}

fn remembered(core: &Core, entry: &AuditEntry) -> Option<(RequestHead, Hash)> {
    let Event::Request { head, decision, .. } = &entry.event else { return None };
    // The id belongs to the original request, which is earlier in the log.
    if *decision == Decision::Refused(RefusalReason::Replayed) {
        return None;
    }
    let hash = RequestHead::hash(core.fingerprint(), head);
    HeadWithClaims::from_bytes(head).ok().map(|request| (request.head, hash))
}

/// The largest order file.
const MAX_ORDER: u64 = 256 * 1024;
/// The most files that are looked at.
const MAX_FILES: usize = 10_000;

/// Applies the orders in a directory.
pub(crate) fn import_orders(core: &Core, dir: &Path) {
    import(core, order_files(dir));
}

/// Applies the orders in a cluster's bundle; a roster's file has none.
pub(crate) fn import_bundle(core: &Core, path: &Path) {
    import(core, bundled_orders(path));
}

/// Applies orders, and logs those that fail without preventing the start.
fn import(core: &Core, mut left: Vec<(PathBuf, Vec<u8>)>) {
    vouch_for_founding(core, &left);
    // Files can depend on one another in any sequence, so repeat while a pass makes progress.
    loop {
        let before = left.len();
        let mut faults = Vec::new();
        left.retain(|(path, bytes)| match orders::submit(core, bytes) {
            Ok((Applied::Now | Applied::Before, _)) => false,
            Err(fault) => {
                faults.push((path.clone(), fault));
                true
            }
        });
        if left.is_empty() || left.len() == before {
            for (path, fault) in faults {
                tracing::warn!(path = %path.display(), %fault, "an order was not applied");
            }
            return;
        }
    }
}

/// Takes the administrator's word for the orders that expired before this store existed. If all nodes
/// of a new cluster start late, no peer could vouch for those in its bundle.
fn vouch_for_founding(core: &Core, files: &[(PathBuf, Vec<u8>)]) {
    // The first audit entry dates the creation of the store.
    let first = log_tree::first_entry(core).ok().flatten();
    let first = first.and_then(|leaf| AuditEntry::from_bytes(&leaf).ok());
    let Some(begun) = first.filter(|entry| entry.event == Event::Started) else { return };
    let roster = core.cluster().roster_hash();
    for order in files.iter().filter_map(|(_, bytes)| orders::read(core, bytes).ok()) {
        if order.order().expires_at < begun.at && order.order().roster_hash == roster {
            core.authority.vouched.note_own(order.hash(), roster);
        }
    }
}

fn bundled_orders(path: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let text = home::read_text(path, armor::MAX_TEXT as u64).unwrap_or_default();
    // The roster in this file was just verified, so only its orders can be damaged.
    let bundle = ClusterBundle::from_text(&text).inspect_err(|error| {
        tracing::warn!(path = %path.display(), %error, "no orders are taken from the bundle");
    });
    let orders = bundle.map_or(Vec::new(), |bundle| bundle.orders);
    orders.iter().map(|order| (path.to_owned(), order.to_bytes())).collect()
}

fn order_files(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    // The directory is optional, so a missing one is no error.
    let Ok(entries) = std::fs::read_dir(dir) else { return Vec::new() };
    let mut paths: Vec<PathBuf> = entries
        .filter_map(|e| e.ok().map(|e| e.path()))
        .filter(|p| p.is_file())
        .take(MAX_FILES)
        .collect();
    // Directory order varies, and every node should meet conflicting files in the same sequence.
    paths.sort();
    paths.into_iter().filter_map(read_order_file).collect()
}

fn read_order_file(path: PathBuf) -> Option<(PathBuf, Vec<u8>)> {
    let text = home::read_text(&path, MAX_ORDER)
        .inspect_err(|error| tracing::warn!(%error, "an order file is skipped"))
        .ok()?;
    match armor::decode(Title::ORDER, &text) {
        Ok(bytes) => Some((path, bytes)),
        Err(error) => {
            tracing::warn!(path = %path.display(), %error, "not an order file");
            None
        }
    }
}
