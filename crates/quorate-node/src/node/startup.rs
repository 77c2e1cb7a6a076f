//! Loads clients, groups, usage counts and recent requests before the node serves, and imports
//! orders from files.

use crate::{
    access::usage,
    authority::Authority,
    core::Core,
    log::{tree, unlogged},
    orders::{self, Applied, OrderTables, sweep},
    postings::founding::take_refresh_rule,
    records,
    requests::refill_replay,
    setup::home,
};
use quorate_board::posting;
use quorate_host::stray;
use quorate_rpc::Fault;
use quorate_types::{
    AuditEntry, ClusterBundle, Event, Format,
    armor::{self, Title},
};
use std::path::{Path, PathBuf};

/// Fills memory from the store.
pub(crate) fn load(core: &Core) -> Result<(), Fault> {
    let failed = |e: records::RecordError| e.fault(&core.local);
    OrderTables::read(&*core.local.store).map_err(failed)?.install(&core.orders);
    // A crash may have come between the commit of an order and its audit entry.
    unlogged::settle(&core.log)?;
    usage::load(&core.access)?;
    sweep::settle(&core.orders)?;
    refill_replay(&core.requests)
}

/// The largest order file.
const MAX_ORDER: u64 = 256 * 1024;
/// The most files that are looked at.
const MAX_FILES: usize = 10_000;

/// Applies the orders in a directory, and the first refresh rule.
pub(crate) fn import_orders(core: &Core, dir: &Path) {
    let (mut orders, mut rules) = (Vec::new(), Vec::new());
    for (path, text) in order_files(dir) {
        match (armor::decode(Title::ORDER, &text), armor::read(posting::TITLE, &text)) {
            (Ok(bytes), _) => orders.push((path, bytes)),
            (_, Ok(rule)) => rules.push((path, rule)),
            (Err(error), _) => tracing::warn!(path = %path.display(), %error, "not an order file"),
        }
    }
    import(core, orders);
    for (path, rule) in rules {
        if let Err(fault) = take_refresh_rule(core, &rule) {
            tracing::warn!(path = %path.display(), %fault, "an order was not applied");
        }
    }
}

/// Applies the orders in a cluster's bundle; a roster's file has none.
pub(crate) fn import_bundle(core: &Core, path: &Path) {
    import(core, bundled_orders(path));
}

/// Applies orders, and logs those that fail without preventing the start.
fn import(core: &Core, mut left: Vec<(PathBuf, Vec<u8>)>) {
    vouch_for_founding(&core.authority, &left);
    // Files can depend on one another in any sequence, so repeat while a pass makes progress.
    loop {
        let before = left.len();
        let mut faults = Vec::new();
        left.retain(|(path, bytes)| match orders::submit(&core.orders, bytes) {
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
fn vouch_for_founding(authority: &Authority, files: &[(PathBuf, Vec<u8>)]) {
    let local = &*authority.local;
    // The first audit entry dates the creation of the store.
    let first = tree::first_entry(&*local.store).ok().flatten();
    let first = first.and_then(|leaf| AuditEntry::from_bytes(&leaf).ok());
    let Some(begun) = first.filter(|entry| entry.event == Event::Started) else { return };
    let roster = local.cluster().roster_hash();
    for order in files.iter().filter_map(|(_, bytes)| orders::read(local, bytes).ok()) {
        if order.order().expires_at < begun.at && order.order().roster_hash == roster {
            authority.vouched.note_own(order.hash(), roster);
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

fn order_files(dir: &Path) -> Vec<(PathBuf, String)> {
    // The directory is optional, so a missing one is no error.
    let Ok(entries) = std::fs::read_dir(dir) else { return Vec::new() };
    let mut paths: Vec<PathBuf> = entries
        .filter_map(|e| e.ok().map(|e| e.path()))
        .filter(|p| p.is_file() && !stray::is_stray(p))
        .take(MAX_FILES)
        .collect();
    // Directory order varies, and every node should meet conflicting files in the same sequence.
    paths.sort();
    paths.into_iter().filter_map(read_order_file).collect()
}

fn read_order_file(path: PathBuf) -> Option<(PathBuf, String)> {
    let text = home::read_text(&path, MAX_ORDER)
        .inspect_err(|error| tracing::warn!(%error, "an order file is skipped"))
        .ok()?;
    Some((path, text))
}
