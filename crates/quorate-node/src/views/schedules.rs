//! Lists the schedules that still run, and the key versions that they leave out.

use crate::{
    lifecycle::states,
    local::Local,
    records::{self, Read},
};
use quorate_rpc::{
    Fault,
    v1::{ListSchedulesRequest, ListSchedulesResponse, ListedSchedule},
};
use quorate_store::Store;
use quorate_types::{
    Action, ChainId, Format, KeyName, KeyVersion, Millis, Order, Repeat, SignedOrder, Terms,
    order::order_hash, schedule,
};
use std::collections::BTreeSet;

/// The most keys that one page examines, so that a caller gets it within a few seconds.
const PAGE_KEYS: usize = 2048;
/// A page ends with the key that brings it to this many entries.
const PAGE_ENTRIES: usize = 4096;
/// A page ends with the key that brings its orders to this many bytes.
const PAGE_BYTES: usize = 2 * 1024 * 1024;

type Stored = (SignedOrder, Order);

/// A version, or 0 for the schedule of versions, with its standing order.
type Entry = (u32, Option<Stored>);

/// Returns one page. Blocks.
pub(crate) fn list(
    local: &Local,
    request: &ListSchedulesRequest,
) -> Result<ListSchedulesResponse, Fault> {
    let names = match request.key.as_str() {
        "" => records::key_names(&*local.store, &request.after, PAGE_KEYS),
        name => Ok(vec![KeyName::new(name).map_err(|e| Fault::invalid(e.to_string()))?]),
    };
    names.and_then(|names| page(local, request, &names)).map_err(|e| e.fault(local))
}

fn page(
    local: &Local,
    request: &ListSchedulesRequest,
    names: &[KeyName],
) -> Read<ListSchedulesResponse> {
    let cluster = local.cluster();
    let now = local.now().wall;
    let is_gap = |(_, stored): &Entry| {
        stored.as_ref().is_none_or(|(_, o)| !schedule::retired(o, cluster.roster()).is_empty())
    };
    let mut known: BTreeSet<Vec<u8>> = request.known.iter().cloned().collect();
    let mut page = ListSchedulesResponse::default();
    // Known orders count too, so that the pages of all nodes end at the same key.
    let mut bytes = 0;
    for (at, name) in names.iter().enumerate() {
        let mut entries = entries(&*local.store, name, now)?;
        if request.gaps && !entries.iter().any(is_gap) {
            entries.clear();
        }
        for (version, stored) in entries {
            let mut order = Vec::new();
            if let Some((signed, _)) = stored {
                order = order_hash(cluster.fingerprint(), &signed.0.body).0.to_vec();
                bytes += signed.0.body.len();
                page.orders.extend(known.insert(order.clone()).then(|| signed.to_bytes()));
            }
            page.schedules.push(ListedSchedule { key: name.to_string(), version, order });
        }
        let is_full = bytes >= PAGE_BYTES || page.schedules.len() >= PAGE_ENTRIES;
        if request.key.is_empty() && (is_full || at + 1 == PAGE_KEYS) {
            page.next = name.to_string();
            break;
        }
    }
    Ok(page)
}

/// Returns the refresh schedule of a version, if one is running.
pub(crate) fn refresh(
    store: &dyn Store,
    name: &KeyName,
    version: KeyVersion,
    now: Millis,
) -> Read<Option<Repeat>> {
    let entry = entries(store, name, now)?.into_iter().find(|(listed, _)| *listed == version.get());
    let order = entry.and_then(|(_, running)| running);
    Ok(order.and_then(|(_, order)| schedule::refresh(&order, version)))
}

fn entries(store: &dyn Store, name: &KeyName, now: Millis) -> Read<Vec<Entry>> {
    let rotation = records::head_order(store, &ChainId::Rotation(name.clone()))?;
    let mut orders = records::newest_by_version(store, name)?;
    let repeats = orders.iter().any(|(v, (_, order))| schedule::refresh(order, *v).is_some());
    if (rotation.is_none() && !repeats) || states::tombstone(store, name)?.is_some() {
        return Ok(Vec::new());
    }
    let created = records::newest_version(store, name)?.map_or(0, KeyVersion::get);
    // A node outside the committee knows the orders, and may know no version.
    let ordered = orders.keys().next_back().map_or(0, |version| version.get());
    let mut entries = Vec::new();
    for version in (1..=created.max(ordered)).filter_map(KeyVersion::new) {
        let epoch = records::epochs(store, name, version)?.in_force.map(|epoch| epoch.number);
        let deciding = match orders.remove(&version) {
            Some(stored) if matches!(stored.1.action, Action::Reshare(_)) => Some(stored),
            // The schedule that has created the version may refresh it too. A reshare that made the
            // epoch and is not in the chain has lost a fork, or a seal has voided it.
            _ => order_in_force(store, name, version)?
                .filter(|(_, order)| matches!(order.action, Action::RotateKey(_))),
        };
        let running = deciding.filter(|(_, order)| runs(order, version, epoch, now));
        if running.is_some() || epoch.is_some() {
            entries.push((version.get(), running));
        }
    }
    // A key without any refresh schedule leaves no version out.
    if entries.iter().all(|(_, running)| running.is_none()) {
        entries.clear();
    }
    if let Some(signed) = rotation {
        let order = records::parse_order(&signed)?;
        if let Action::RotateKey(rotate) = &order.action
            && now <= rotate.until
            && rotate.last_in_time().is_some_and(|last| created < last.get())
        {
            entries.push((0, Some((signed, order))));
        }
    }
    Ok(entries)
}

fn order_in_force(store: &dyn Store, name: &KeyName, version: KeyVersion) -> Read<Option<Stored>> {
    let record = match records::newest(store, name, version)? {
        None => records::record(store, name, version)?,
        newest => newest,
    };
    record.map(|r| records::parse_order(&r.order).map(|order| (r.order, order))).transpose()
}

/// Returns whether an order's refresh schedule has time and epoch numbers left.
fn runs(order: &Order, version: KeyVersion, epoch: Option<u64>, now: Millis) -> bool {
    let is_used_up = |terms: Terms<'_>| epoch.is_some_and(|epoch| epoch >= *terms.numbers().end());
    schedule::refresh(order, version).is_some_and(|repeat| now <= repeat.until)
        && !Terms::of_version(&order.action, version).is_some_and(is_used_up)
}
