//! Finds keys whose grants have expired or expire soon, for lists and metrics. The same pass
//! dates the oldest share, and counts open renewals.

use super::{Keys, renewals, share_age};
use crate::{
    access,
    lifecycle::{states, versions},
    local::Local,
    records::{self, Read},
    sync::lock,
    timing::{GRANT_WARNING_MS, OUTLOOK_INTERVAL},
};
use quorate_host::rest;
use quorate_store::Store;
use quorate_types::{Format, KeyName, KeyRecord, Millis, Order, SetAccess};
use std::sync::{Mutex, Weak};
use tokio_util::sync::CancellationToken;

/// Keys read at once.
const PAGE: usize = 256;

/// The future of the access to one key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outlook {
    /// The revision of the access order; 0 while the grants of the creating orders apply.
    pub(crate) revision: u64,
    /// The time at which the next grant expires.
    pub(crate) ends: Option<Millis>,
    /// Whether some version has no valid grant left.
    pub(crate) closed: bool,
}

impl Outlook {
    fn new(versions: &[SetAccess], now: Millis) -> Self {
        let ends = versions.iter().flat_map(|access| &access.grants).filter_map(|g| g.until);
        Self {
            revision: versions.first().map_or(0, |access| access.revision),
            ends: ends.filter(|until| *until >= now).min(),
            closed: versions.iter().any(|access| {
                access.grants.iter().all(|grant| grant.until.is_some_and(|until| until < now))
            }),
        }
    }
}

/// Returns the outlook of a key. One that is destroyed or not created yet raises no warning.
pub(crate) fn for_key(store: &dyn Store, name: &KeyName, now: Millis) -> Read<Outlook> {
    if states::tombstone(store, name)?.is_some() {
        return Ok(Outlook::default());
    }
    if let Some(access) = access::held(store, name)? {
        return Ok(Outlook::new(&[access], now));
    }
    // Without an access order each version has separate grants, with separate expiry.
    let mut births = records::births(store, name)?;
    if births.len() > 1 {
        let destroyed = versions::tombstones(store, name)?;
        births.retain(|birth| !destroyed.contains_key(&birth.certificate.public.version));
    }
    Ok(Outlook::new(&births.iter().filter_map(initial_access).collect::<Vec<_>>(), now))
}

fn initial_access(record: &KeyRecord) -> Option<SetAccess> {
    let order = Order::from_bytes(&record.order.0.body).ok()?;
    let create = order.action.create_key_of(record.certificate.public.version)?;
    Some(SetAccess::of_birth(&create, order.issued_at))
}

/// The numbers of keys that need the attention of operators.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counted {
    /// All keys.
    keys: usize,
    /// Keys with a grant that expires soon.
    pub(crate) ending: u64,
    /// Keys with a version that nobody may use.
    pub(crate) closed: u64,
    /// The time from which the age of the oldest share counts.
    pub(crate) oldest_share: Option<Millis>,
    /// Identities that have left the roster, but not the committees of this node's shares.
    pub(crate) open_renewals: u64,
}

/// The latest count, cached because counting reads every key.
#[derive(Debug, Default)]
pub(crate) struct Outlooks(Mutex<Counted>);

impl Outlooks {
    pub(crate) fn counted(&self) -> Counted {
        *lock(&self.0)
    }
}

/// Counts now, and then at intervals until the node stops.
pub(crate) async fn run(keys: Weak<Keys>, stop: CancellationToken) {
    loop {
        let node = keys.clone();
        // Counting reads the store, which blocks.
        let counted = tokio::task::spawn_blocking(move || count(&node)).await;
        match counted {
            Ok(Ok(true)) | Err(_) => {}
            Ok(Ok(false)) => return,
            Ok(Err(error)) => tracing::warn!(%error, "the grants of keys cannot be counted"),
        }
        let count = keys.upgrade().map_or(0, |keys| keys.outlooks.counted().keys);
        tokio::select! {
            () = tokio::time::sleep(rest::after(count, OUTLOOK_INTERVAL)) => {}
            () = stop.cancelled() => return,
        }
    }
}

/// Counts all keys. Returns `false` if the node has stopped meanwhile.
pub(crate) fn count(keys: &Weak<Keys>) -> Read<bool> {
    let mut after = Some(String::new());
    let mut counted = Counted::default();
    while let Some(from) = after {
        // Hold the node for one page only, so that a long count cannot keep the store open.
        let Some(keys) = keys.upgrade() else { return Ok(false) };
        after = count_page(&keys.local, &from, &mut counted)?;
    }
    let Some(keys) = keys.upgrade() else { return Ok(false) };
    counted.oldest_share = share_age::oldest(&*keys.local.store)?.map(|dated| dated.since);
    counted.open_renewals = renewals::report(&keys)?.former.len() as u64;
    // Publish only complete counts, so that alerts do not flap during a pass.
    *lock(&keys.outlooks.0) = counted;
    Ok(true)
}

/// Counts one page of keys, and returns its last name.
fn count_page(local: &Local, after: &str, counted: &mut Counted) -> Read<Option<String>> {
    let store = &*local.store;
    let now = local.now().wall;
    let names = records::key_names(store, after, PAGE)?;
    counted.keys += names.len();
    for name in &names {
        let outlook = for_key(store, name, now)?;
        let soon = outlook.ends.is_some_and(|ends| ends < now.plus(GRANT_WARNING_MS));
        counted.ending += u64::from(soon);
        counted.closed += u64::from(outlook.closed);
    }
    Ok(names.last().map(ToString::to_string))
}
