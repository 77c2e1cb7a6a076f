//! Counts the items that each client has used in the current minute and day, for grants with
//! limits.
//!
//! The counts are kept in memory and stored every half minute. A start adds later uses from the
//! audit log, so a restart resets no limit.

use crate::{
    access,
    core::Core,
    decide::Denial,
    records::{Read, RecordError, Scan, tag, tagged},
    sync::lock,
    timing::USAGE_SAVE_INTERVAL,
};
use quorate_crypto::PublicKey;
use quorate_rpc::Fault;
use quorate_store::{Batch, StoreError, Tree};
use quorate_types::{
    AuditEntry, CodecError, Decision, Event, Format, HeadWithClaims, KeyGrant, KeyName, Limits,
    Millis, Operation, Part, Reader, RefusalReason, RequestHead, SetAccess, Why, Window, Writer,
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    sync::{Mutex, Weak},
};
use tokio_util::sync::CancellationToken;

/// The most pairs of key and client that are counted. A full table drops the counts of past days.
const MAX_COUNTERS: usize = 200_000;
/// Records read or written at once.
const PAGE: usize = 2048;
/// The most audit entries without a counted use before the mark is advanced anyway.
const UNMARKED: u64 = 10_000;

type Id = (KeyName, PublicKey);

/// The items that one client has used with one key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Used {
    /// Minutes since 1970, and the items in that one.
    minute: (u64, u32),
    /// Days since 1970, and the items in that one.
    day: (u64, u32),
}

impl Used {
    fn window(&mut self, window: Window) -> &mut (u64, u32) {
        match window {
            Window::Minute => &mut self.minute,
            Window::Day => &mut self.day,
        }
    }

    /// Returns the counter for the window that contains `now`.
    fn at(&mut self, window: Window, now: Millis) -> &mut (u64, u32) {
        let current = now.0 / window.length();
        let counted = self.window(window);
        // Keep a counter that is one window ahead, so that a clock that steps back and returns
        // resets nothing.
        if counted.0 == current + 1 {
            return counted;
        }
        if counted.0 < current {
            counted.1 = 0;
        }
        // A counter further ahead comes from a wrong clock. Move it here, so that it blocks the
        // client for one window at most.
        counted.0 = current;
        counted
    }

    /// Returns the limit that `items` more would exceed, if any.
    fn exceeds(&mut self, limits: Limits, items: u32, now: Millis) -> Option<Why> {
        let limited = [(Window::Minute, limits.per_minute), (Window::Day, limits.per_day)];
        limited.into_iter().find_map(|(window, most)| {
            let (at, counted) = *self.at(window, now);
            let left = most?.saturating_sub(counted);
            // Windows are fixed, and `at` is this one's number. Retry when the next begins.
            let retry_at = Millis((at + 1) * window.length());
            (items > left).then_some(Why::Limit { window, left, retry_at })
        })
    }

    fn add(&mut self, items: u32, now: Millis) {
        for window in [Window::Minute, Window::Day] {
            let counted = self.at(window, now);
            counted.1 = counted.1.saturating_add(items);
        }
    }
}

impl Part for Used {
    fn write(&self, w: &mut Writer) {
        for (window, items) in [self.minute, self.day] {
            w.u64(window);
            w.u32(items);
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            minute: (r.u64("window")?, r.u32("items")?),
            day: (r.u64("window")?, r.u32("items")?),
        })
    }
}

impl Format for Used {
    const KIND: &'static str = "QUSD";
}

/// The counts of this process.
#[derive(Debug, Default)]
pub(crate) struct Usage(
    Mutex<Counts>,
    /// Held while the counts are stored.
    Mutex<()>,
);

#[derive(Debug, Default)]
struct Counts {
    used: HashMap<Id, Used>,
    /// The counters that have changed since they were stored.
    changed: BTreeSet<Id>,
}

impl Usage {
    /// Counts items, all or none, under the first of these grants whose limits allow them.
    fn take<'a>(
        &self,
        id: Id,
        grants: &[&'a KeyGrant],
        items: u32,
        now: Millis,
    ) -> Result<&'a KeyGrant, Denial> {
        let mut counts = lock(&self.0);
        if !counts.has_room(&id, now) {
            // A full table must not lock out clients whose grant has no limit.
            let unlimited = grants.iter().find(|grant| !grant.limits.any());
            return unlimited.copied().ok_or_else(|| Denial::unlogged(RefusalReason::Busy));
        }
        // All grants of a client for one key share this counter, so their limits do not add up.
        let used = counts.used.entry(id.clone()).or_default();
        let mut refused = Denial::from(RefusalReason::NotGranted);
        for grant in grants {
            match used.exceeds(grant.limits, items, now) {
                Some(why) => refused = Denial::busy(why),
                None => {
                    used.add(items, now);
                    counts.changed.insert(id);
                    return Ok(grant);
                }
            }
        }
        Err(refused)
    }
}

impl Counts {
    /// Returns whether the table has room for this counter, after dropping those of past days if
    /// necessary.
    fn has_room(&mut self, id: &Id, now: Millis) -> bool {
        if self.used.len() < MAX_COUNTERS || self.used.contains_key(id) {
            return true;
        }
        let today = now.0 / Window::Day.length();
        self.used.retain(|_, used| used.day.0 >= today);
        self.used.len() < MAX_COUNTERS
    }
}

/// Chooses the grant for a request, and counts its items if the key has limits. A repeated request
/// counts once.
pub(crate) fn take<'a>(
    core: &Core,
    access: &SetAccess,
    covering: &[&'a KeyGrant],
    head: &RequestHead,
) -> Result<&'a KeyGrant, Denial> {
    let Some(first) = covering.first() else { return Err(RefusalReason::NotGranted.into()) };
    // Count under every grant of such a key. The audit log does not name the grant, and a restart
    // must arrive at the same count.
    let has_limits = access.grants.iter().any(|grant| grant.limits.any());
    if !has_limits || !counts(head.operation) || core.replay(|cache| cache.is_counted(head)) {
        return Ok(first);
    }
    let id = (head.key.clone(), head.client);
    let grant = core.usage.take(id, covering, u32::from(head.item_count), core.now().wall)?;
    // Mark the request only after it has passed, so that a refused one is checked again.
    core.replay(|cache| cache.set_counted(head));
    Ok(grant)
}

/// Sets the mark when the first limit is ordered, so that a restart counts the log from here.
pub(crate) fn begin(core: &Core, batch: Batch) -> Read<Batch> {
    match core.store.get(Tree::Orders, &[tag::USAGE_MARK])? {
        // Moving an existing mark would skip uses whose counts are not stored yet.
        Some(_) => Ok(batch),
        None => Ok(covered(batch, core.store.audit_head().0)),
    }
}

fn covered(batch: Batch, length: u64) -> Batch {
    batch.put(Tree::Orders, vec![tag::USAGE_MARK], length.to_be_bytes().to_vec())
}

/// Stores the counts at intervals until the node stops.
pub(crate) async fn run(core: Weak<Core>, stop: CancellationToken) {
    loop {
        tokio::select! {
            () = tokio::time::sleep(USAGE_SAVE_INTERVAL) => {}
            () = stop.cancelled() => return,
        }
        let Some(core) = core.upgrade() else { return };
        // Saving writes to the store, which blocks.
        let stored = tokio::task::spawn_blocking(move || save(&core)).await;
        match stored {
            Ok(Ok(())) => {}
            Ok(Err(fault)) => tracing::warn!(%fault, "usage counts could not be stored"),
            Err(_) => return,
        }
    }
}

/// Stores the counts that have changed.
pub(crate) fn save(core: &Core) -> Result<(), Fault> {
    save_with_lag(core, UNMARKED)
}

/// Tries to make the stored counts cover the log up to `end`. Returns how far, up to there, a start
/// does not need its entries.
pub(crate) fn cover(core: &Core, end: u64) -> Result<u64, Fault> {
    if mark(core)?.is_some_and(|marked| marked < end) {
        // On a full disk this fails, and the old mark still lets the caller make room.
        let _ = save_with_lag(core, 0);
    }
    Ok(mark(core)?.map_or(end, |marked| marked.min(end)))
}

/// Stores changed counts, or else only the mark if it is more than `lag` entries behind.
fn save_with_lag(core: &Core, lag: u64) -> Result<(), Fault> {
    // Otherwise one caller could advance the mark past counts that another has yet to store.
    let _saving = lock(&core.usage.1);
    // Read the length before the counts, so that a concurrent use counts twice rather than never.
    let length = core.store.audit_head().0;
    let changed: Vec<(Id, Used)> = {
        let mut counts = lock(&core.usage.0);
        let changed = std::mem::take(&mut counts.changed);
        changed.into_iter().filter_map(|id| Some((id.clone(), *counts.used.get(&id)?))).collect()
    };
    if core.has_failed() {
        return Ok(());
    }
    if changed.is_empty() {
        // Still advance the mark now and then, or the next start would read all uses of unlimited
        // keys.
        let marked = mark(core)?.filter(|marked| length.saturating_sub(*marked) > lag);
        let Some(_) = marked else { return Ok(()) };
    }
    write(core, &changed, length).map_err(|e| {
        // Retry these next time. Otherwise the mark would advance past uses that were never stored.
        lock(&core.usage.0).changed.extend(changed.into_iter().map(|(id, _)| id));
        core.store_fault(&e)
    })
}

/// Commits the counts, and then the mark that declares them complete.
fn write(core: &Core, changed: &[(Id, Used)], length: u64) -> Result<(), StoreError> {
    for page in changed.chunks(PAGE) {
        let mut batch = Batch::new();
        for (id, used) in page {
            batch = batch.put(Tree::Orders, place(id), used.to_bytes());
        }
        core.store.commit(batch)?;
    }
    // After a crash before this commit, the old mark counts some uses twice, and loses none.
    core.store.commit(covered(Batch::new(), length))
}

/// Loads the counts of earlier processes, and deletes those of past days.
pub(crate) fn load(core: &Core) -> Result<(), Fault> {
    let Some(length) = mark(core)? else { return Ok(()) };
    read_counts(core).map_err(|e| e.fault(core))?;
    count_log(core, length)
}

/// The length of the log that the counts in the store cover; none if no key ever had a limit.
fn mark(core: &Core) -> Result<Option<u64>, Fault> {
    let length =
        core.store.get(Tree::Orders, &[tag::USAGE_MARK]).map_err(|e| core.store_fault(&e))?;
    let length = length.map(|bytes| bytes[..].try_into().map(u64::from_be_bytes)).transpose();
    length.map_err(|_| RecordError::Damaged("length of the log").fault(core))
}

fn read_counts(core: &Core) -> Read<()> {
    let store = &*core.store;
    let today = core.now().wall.0 / Window::Day.length();
    let mut expired = Batch::new();
    for record in Scan::new(store, Tree::Orders, tag::USAGE) {
        let (key, bytes) = record?;
        let id = id(&key).ok_or(RecordError::Damaged("client of a limit"))?;
        let used = Used::from_bytes(&bytes).map_err(|_| RecordError::Damaged("use of a limit"))?;
        // Today's counts survive a restart. Those of earlier days are deleted.
        if used.day.0 >= today {
            lock(&core.usage.0).used.insert(id, used);
        } else {
            expired = expired.delete(Tree::Orders, key);
        }
        // There can be more expired counts than one commit accepts.
        if expired.len() >= PAGE {
            store.commit(std::mem::take(&mut expired))?;
        }
    }
    if !expired.is_empty() {
        store.commit(expired)?;
    }
    Ok(())
}

/// Counts the uses in the audit log after this length.
fn count_log(core: &Core, mut from: u64) -> Result<(), Fault> {
    let mut limited: BTreeMap<KeyName, bool> = BTreeMap::new();
    // A repeated request has an entry for each time, and counts once.
    let mut seen = HashSet::new();
    loop {
        let leaves = core.store.audit_read(from, PAGE).map_err(|e| core.store_fault(&e))?;
        let Some((last, _)) = leaves.last() else { return Ok(()) };
        from = last + 1;
        for (_, leaf) in &leaves {
            let Some((at, head)) = granted(leaf) else { continue };
            // Only keys with a limit need counts. Look that up once for each key.
            let has_limits = match limited.get(&head.key) {
                Some(known) => *known,
                None => {
                    let held = access::held(&*core.store, &head.key).map_err(|e| e.fault(core))?;
                    let has_limits = held.is_some_and(|a| a.grants.iter().any(|g| g.limits.any()));
                    limited.insert(head.key.clone(), has_limits);
                    has_limits
                }
            };
            if has_limits && seen.insert((head.client, head.id)) {
                let mut counts = lock(&core.usage.0);
                let id = (head.key, head.client);
                // Count at the time of the entry, so that old uses do not fill the current window.
                counts.used.entry(id.clone()).or_default().add(u32::from(head.item_count), at);
                counts.changed.insert(id);
            }
        }
    }
}

fn granted(leaf: &[u8]) -> Option<(Millis, RequestHead)> {
    let entry = AuditEntry::from_bytes(leaf).ok()?;
    let Event::Request { head, decision: Decision::Granted(_), .. } = entry.event else {
        return None;
    };
    let head = HeadWithClaims::from_bytes(&head).ok()?.head;
    counts(head.operation).then_some((entry.at, head))
}

/// Returns whether an operation counts against limits. Clients draw nonces in advance, so only the
/// signature counts.
pub(crate) fn counts(operation: Operation) -> bool {
    operation != Operation::SignCommit
}

fn place((key, client): &Id) -> Vec<u8> {
    tagged(tag::USAGE, &[key.as_str().as_bytes(), &[0], client.as_bytes()].concat())
}

fn id(place: &[u8]) -> Option<Id> {
    // tag ‖ name ‖ 0 ‖ client. The client has a fixed size, so split from the end.
    let (name, client) = place.get(1..)?.split_last_chunk::<32>()?;
    let name = KeyName::new(std::str::from_utf8(name.strip_suffix(&[0])?).ok()?).ok()?;
    Some((name, PublicKey::from_bytes(*client).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::IdentityKey;
    use quorate_types::Grantee;

    #[test]
    fn the_bytes_of_stored_counts_are_pinned() {
        let used = Used { minute: (0x0102, 3), day: (0x0405, 6) };
        let bytes = b"QUSD\0\x01\0\0\0\0\0\0\x01\x02\0\0\0\x03\0\0\0\0\0\0\x04\x05\0\0\0\x06";
        assert_eq!(used.to_bytes(), bytes);
        assert_eq!(Used::from_bytes(bytes), Ok(used));
    }

    #[test]
    fn clients_without_limits_need_no_place() {
        let (usage, now) = (Usage::default(), Millis(Millis::DAY));
        let client = IdentityKey::from_seed(&[1; 32]).public();
        let key = |n: usize| KeyName::new(format!("k{n}")).unwrap();
        let today = Used { day: (1, 1), ..Used::default() };
        lock(&usage.0).used = (0..MAX_COUNTERS).map(|n| ((key(n), client), today)).collect();
        let grant = |per_day| KeyGrant {
            limits: Limits { per_minute: None, per_day },
            ..KeyGrant::to(Grantee::Group("web".parse().unwrap()))
        };
        let (limited, free) = (grant(Some(5)), grant(None));
        let newcomer = (key(MAX_COUNTERS), client);
        let taken = usage.take(newcomer.clone(), &[&free, &limited], 1, now).ok();
        assert_eq!(taken, Some(&free));
        assert!(usage.take(newcomer.clone(), &[&limited], 1, now).is_err());
        let tomorrow = now.plus(Millis::DAY);
        assert_eq!(usage.take(newcomer, &[&limited], 1, tomorrow).ok(), Some(&limited));
    }
}
