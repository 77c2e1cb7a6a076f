//! What the node shows to readers: key records and lists, orders, schedules, uses, and its health.
//!
//! This folder changes nothing and keeps no state. Signed records can be verified; the rest is only
//! a hint for people.

pub(crate) mod history;
pub(crate) mod news;
pub(crate) mod readers;
pub(crate) mod schedules;
pub(crate) mod served;
pub(crate) mod uses;

use crate::{
    access,
    authority::seals,
    clock,
    core::Core,
    keys::outlook,
    lifecycle::{exports, states, versions},
    local::Local,
    orders,
    quarantine::{self, QuarantineStatus, life},
    records::{self, RecordError},
    timing,
};
use quorate_rpc::{
    Fault, FaultKind,
    v1::{
        CheckpointResponse, GetKeyResponse, KeyStateResponse, KeySummary, KeyTag, ListKeysRequest,
        ListKeysResponse, NodeHealth, NodeKeyState, TailResponse, VersionSummary,
    },
};
use quorate_types::{
    Action, ChainId, DestroyedReceipt, EpochPublic, Format, KeyName, KeyRecord, KeyVersion, Order,
    RefusalReason, SetKeyState, Tag, Terms,
};

/// Returns the records of a key version, or of the newest one if `version` is 0.
pub(crate) fn get_key(local: &Local, name: &str, version: u32) -> Result<GetKeyResponse, Fault> {
    let failed = |e: RecordError| e.fault(local);
    let name = KeyName::new(name).map_err(|e| Fault::invalid(e.to_string()))?;
    let store = &*local.store;
    // Search the certificates, since the key's chain has no order for a scheduled rotation.
    let version = match KeyVersion::new(version) {
        Some(version) => Some(version),
        None => records::newest_version(store, &name).map_err(failed)?,
    };
    let record = match version {
        Some(version) => records::record(store, &name, version).map_err(failed)?.zip(Some(version)),
        None => None,
    };
    let Some((record, version)) = record else {
        return Err(no_record());
    };
    // `newest` stays empty if the shares have never moved.
    let newest = records::newest(store, &name, version).map_err(failed)?;
    let newest = newest.map(|r| r.to_bytes()).unwrap_or_default();
    let exports = exports::history(store, &name, version).map_err(failed)?;
    let exports = exports.iter().map(Format::to_bytes).collect();
    Ok(GetKeyResponse { record: record.to_bytes(), newest, exports })
}

/// Returns the highest version of a key that this node's orders can have created by now, on any nodes;
/// 0 if there is no order. `None` if the store does not tell.
pub(crate) fn ordered_version(local: &Local, name: &str) -> Option<u32> {
    let name = KeyName::new(name).ok()?;
    let head = |chain| match records::head_order(&*local.store, &chain).ok()? {
        Some(head) => records::parse_order(&head).ok().map(|order| Some(order.action)),
        None => Some(None),
    };
    let mut highest = match head(ChainId::Key(name.clone()))? {
        Some(action) => Terms::from_action(&action)?.newest.get(),
        None => 0,
    };
    if let Some(Action::RotateKey(rotate)) = head(ChainId::Rotation(name))? {
        let first = rotate.create.version.get();
        // A schedule continues the versions of those that it has replaced.
        highest = highest.max(first.saturating_sub(1));
        let now = local.now().wall;
        let is_due =
            |v: &u32| KeyVersion::new(*v).and_then(|v| rotate.due(v)).is_some_and(|at| at <= now);
        highest = highest.max((first..).take_while(is_due).last().unwrap_or(0));
    }
    Some(highest)
}

/// Returns a page of the visible keys by name. It ends early if the summaries are large or slow.
pub(crate) fn list_keys(
    local: &Local,
    page: &ListKeysRequest,
    is_visible: impl Fn(&KeyName) -> records::Read<bool>,
) -> Result<ListKeysResponse, Fault> {
    let failed = |e: RecordError| e.fault(local);
    let end = local.now().steady + timing::LIST_SLICE;
    let size = match page.page_size {
        0 => 100,
        size => size.min(1000) as usize,
    };
    if page.after.len() > 128 {
        return Err(Fault::invalid("a page begins after a key's name"));
    }
    // Filter before the page is cut: its cursor is a name, and must not reveal a hidden key.
    let mut names = Vec::new();
    for name in records::key_names_after(&*local.store, &page.after) {
        let name = name.map_err(failed)?;
        if is_visible(&name).map_err(failed)? {
            names.push(name);
        }
        // One extra name shows whether another page follows.
        if names.len() > size {
            break;
        }
    }
    let mut has_more = names.len() > size;
    names.truncate(size);
    // Now summarise these keys, until the page's bytes or its time are used up.
    let mut keys = Vec::with_capacity(names.len());
    let mut bytes = 0;
    let mut last = None;
    for name in &names {
        if bytes >= LIST_BYTES || bytes >= MIN_LIST_BYTES && local.now().steady >= end {
            has_more = true;
            break;
        }
        // The cursor also passes keys without a summary, or a page of those would never end.
        last = Some(name);
        let Some(key) = summary(local, name).map_err(failed)? else { continue };
        bytes += weight(&key);
        keys.push(key);
    }
    let next = match last {
        Some(last) if has_more => last.to_string(),
        _ => String::new(),
    };
    Ok(ListKeysResponse { keys, next })
}

fn no_record() -> Fault {
    Fault::new(FaultKind::NotFound, "this node has no record of the key or version")
}

/// The size at which a page ends, far below the limit of a message.
const LIST_BYTES: usize = 512 * 1024;
/// The size up to which a late page goes on, about 100 plain keys. So a list keeps making progress.
const MIN_LIST_BYTES: usize = 16 * 1024;

/// Estimates the encoded size of a summary.
fn weight(key: &KeySummary) -> usize {
    // The constants allow for protobuf's tags and lengths, and for the small fields.
    let tags: usize = key.tags.iter().map(|t| t.name.len() + t.value.len() + 8).sum();
    let aliases: usize = key.aliases.iter().map(|a| a.len() + 4).sum();
    let older: usize = key.older.iter().map(|v| 32 + 4 * v.committee.len()).sum();
    128 + key.name.len() + 4 * key.committee.len() + older + tags + aliases
}

/// Summarises a key; `None` if no order that creates its shares is known.
fn summary(local: &Local, name: &KeyName) -> Result<Option<KeySummary>, RecordError> {
    let store = &*local.store;
    let mut births = records::births(store, name)?;
    let Some(order) = records::newest_order(store, name, births.last().cloned())? else {
        return Ok(None);
    };
    let order = records::parse_order(&order)?;
    let Some(terms) = Terms::from_action(&order.action) else { return Ok(None) };
    // An ordered version counts as the newest only once its ceremony has finished.
    let newest = births.pop();
    let version = newest.as_ref().map_or(terms.newest, |r| r.certificate.public.version);
    // One imported or exported version marks the key permanently, since a copy of that version
    // still opens its ciphertexts.
    let mut imported = newest.as_ref().is_some_and(is_imported);
    let mut exported = !exports::history(store, name, version)?.is_empty();
    let mut older = Vec::new();
    let destroyed = versions::tombstones(store, name)?;
    for birth in births {
        let version = birth.certificate.public.version;
        imported |= is_imported(&birth);
        exported |= !exports::history(store, name, version)?.is_empty();
        let record = records::newest(store, name, version)?.unwrap_or(birth);
        if !destroyed.contains_key(&version) {
            older.push(older_version(local, &record.certificate.public)?);
        }
    }
    // A destroyed version has no epoch. Silence could also mean that it has another committee.
    let erased = |v: KeyVersion| VersionSummary { version: v.get(), ..VersionSummary::default() };
    older.extend(destroyed.into_keys().map(erased));
    older.sort_by_key(|older| older.version);
    // For the newest version, the latest reshare takes precedence over the creation.
    let moved = records::newest(store, name, version)?;
    let epochs = records::epochs(store, name, version)?;
    let record = moved.as_ref().or(newest.as_ref()).map(|r| &r.certificate.public);
    // Before the first ceremony has finished, only the order states a committee.
    let committee = record.map_or(terms.committee, |public| &public.committee);
    let epoch = record.map(|public| public.epoch).or_else(|| epochs.serves().next());
    let serves = epoch.is_some_and(|epoch| epochs.holds_active(epoch));
    // Shares of a further epoch mean that a move has not finished or was abandoned.
    let serves_other = epochs.live.iter().any(|l| l.epoch.is_some() && l.epoch != epoch);
    // Last, what operators have ordered about its state and its grants.
    let refuses = states::refuses(store, name, version)?;
    let state = states::held(store, name)?.map(|held| held.state);
    let state = state.unwrap_or_else(|| SetKeyState::initial(name.clone()));
    let outlook = outlook::for_key(store, name, local.now().wall)?;
    Ok(Some(KeySummary {
        lifecycle: match refuses {
            Some(RefusalReason::Destroyed) => "destroyed",
            Some(RefusalReason::PendingDeletion) => "pending-deletion",
            Some(RefusalReason::Disabled) => "disabled",
            _ => "",
        }
        .to_owned(),
        revision: state.revision,
        tags: state
            .tags
            .iter()
            .map(|t: &Tag| KeyTag { name: t.name.to_string(), value: t.value.to_string() })
            .collect(),
        aliases: state.aliases.iter().map(ToString::to_string).collect(),
        deletion: state.deletion.map_or(0, |at| at.0),
        name: name.to_string(),
        version: version.get(),
        // The newest order may be about another version, which need not be hybrid like this one.
        suite: record.map_or(terms.scheme(), EpochPublic::scheme).to_string(),
        purpose: terms.purpose.to_string(),
        threshold: u32::from(committee.threshold().get()),
        committee: committee.indices().map(|i| u32::from(i.get())).collect(),
        state: if newest.is_some() { "active" } else { "pending" }.to_owned(),
        epoch: epoch.map_or(0, |e| e.number),
        serving: own_index_if(local, serves),
        unsettled: own_index_if(local, serves_other),
        older,
        imported,
        exported,
        access_revision: outlook.revision,
        grants_end: outlook.ends.map_or(0, |at| at.0),
        closed: outlook.closed,
    }))
}

/// Summarises an older version. Clients still use its ciphertexts, so its shares matter as much.
fn older_version(local: &Local, public: &EpochPublic) -> Result<VersionSummary, RecordError> {
    let epochs = records::epochs(&*local.store, &public.key, public.version)?;
    let epoch = public.epoch;
    // `unsettled` means that this node also holds another epoch of the version.
    Ok(VersionSummary {
        version: public.version.get(),
        epoch: epoch.number,
        threshold: u32::from(public.committee.threshold().get()),
        committee: public.committee.indices().map(|i| u32::from(i.get())).collect(),
        serving: own_index_if(local, epochs.holds_active(epoch)),
        unsettled: own_index_if(
            local,
            epochs.live.iter().any(|l| l.epoch.is_some_and(|e| e != epoch)),
        ),
    })
}

/// Returns a list with this node's index, or an empty one. A coordinator merges the lists of all
/// nodes.
fn own_index_if(local: &Local, condition: bool) -> Vec<u32> {
    Vec::from_iter(condition.then(|| u32::from(local.index().get())))
}

fn is_imported(birth: &KeyRecord) -> bool {
    let order = Order::from_bytes(&birth.order.0.body);
    order.is_ok_and(|order| matches!(order.action, Action::ImportKey(_)))
}

/// Returns the node's state, with advice if it needs attention.
pub(crate) fn health(core: &Core) -> NodeHealth {
    let local = &*core.local;
    let me = &local.me;
    let state = core.state();
    // The status must work with a failing store, so a read error only zeroes the count.
    let keys = core.keys.served_versions();
    let shareless = core.keys.shareless();
    let behind = format!(
        "holds no share of {shareless} of its keys, whose shares moved while it was away: \
         quorate share repair {}",
        me.index
    );
    let status = quarantine::status(&core.quarantine);
    let held = quarantine::describe(local, &status);
    let forecast = core.archive.warning().unwrap_or_default();
    // Only one piece of advice is shown, so a serving node's problems are ordered by urgency.
    let detail = match state {
        "quarantined" if !quarantine::applies(&core.quarantine) => seals::MISSING,
        "quarantined" => held.as_str(),
        // Reports recognise a node that cannot serve by the first four words.
        "serving" if !local.store.space().allows_writes() => {
            "the disk is full: no use without its audit entry; make room"
        }
        "serving" if !local.store.space().allows_ceremonies() => {
            "the disk is too full for new keys; make room"
        }
        "serving" if shareless > 0 => &behind,
        "serving" => &forecast,
        "wrong clock" => clock::IMPOSSIBLE,
        "removed" => "the newest roster does not name it: it serves no key any more",
        "failed" => "its disk has failed: it is stopping; see its log",
        _ => "",
    };
    NodeHealth {
        node: u32::from(me.index.get()),
        name: me.name.to_string(),
        endpoint: me.endpoint.to_string(),
        provider: me.provider.to_string(),
        location: me.location.to_string(),
        home: me.home.to_string(),
        reachable: true,
        state: state.to_owned(),
        keys,
        latency_micros: 0,
        version: quorate_host::version::reported(),
        detail: detail.to_owned(),
        clock: local.now().wall.0,
        quarantine: match (&status, state) {
            (QuarantineStatus::Behind(behind), _) => behind.split().id(),
            (_, "quarantined") => "waiting",
            _ => "",
        }
        .to_owned(),
    }
}

/// Returns the node's progress statement, the peers that have confirmed it, and its open inquiry.
pub(crate) fn progress(core: &Core) -> CheckpointResponse {
    CheckpointResponse {
        checkpoint: life::progress(&core.quarantine).to_bytes(),
        quarantined: quarantine::applies(&core.quarantine),
        told: core.quarantine.confirming_peers().iter().map(|n| u32::from(n.get())).collect(),
        inquiry: core.deletion.inquiries.question(&core.local).unwrap_or_default(),
        lacks: core.authority.seal.is_missing(),
    }
}

/// The newest entries, as many as were asked for and fit into one message.
pub(crate) fn tail(local: &Local, count: u32) -> Result<TailResponse, Fault> {
    let count = match count {
        0 => 20,
        count => count.min(1000),
    };
    let (length, head) = local.store.audit_head();
    let begin = length.saturating_sub(u64::from(count));
    let read = usize::try_from(length - begin).unwrap_or(0);
    let mut entries = local.store.audit_read(begin, read).map_err(|e| local.store_fault(&e))?;
    // Entries appended since belong to a later head.
    entries.retain(|(at, _)| *at < length);
    let mut bytes = 0;
    let mut start = entries.len();
    // If the entries do not fit, drop the oldest: the rest must lead up to `head`.
    for (at, (_, leaf)) in entries.iter().enumerate().rev() {
        // Eight bytes cover the protobuf framing of an entry.
        bytes += leaf.len() + 8;
        if bytes > orders::PAGE_BYTES {
            break;
        }
        start = at;
    }
    let entries = entries.split_off(start.min(entries.len()));
    let first = entries.first().map_or(length, |(at, _)| *at);
    Ok(TailResponse {
        first,
        entries: entries.into_iter().map(|(_, leaf)| leaf).collect(),
        head: head.to_vec(),
        length,
    })
}

/// Returns the signed orders about a key's state and access, given its name or an alias.
pub(crate) fn key_state(local: &Local, name: &str) -> Result<KeyStateResponse, Fault> {
    let failed = |e: RecordError| e.fault(local);
    let store = &*local.store;
    let mut name = KeyName::new(name).map_err(|e| Fault::invalid(e.to_string()))?;
    if let Some(key) = states::alias(store, &name).map_err(failed)? {
        name = key;
    }
    let held = states::held(store, &name).map_err(failed)?;
    // The receipt promises erasure, so an unfinished destruction gets none.
    let finished =
        states::tombstone(store, &name).map_err(failed)?.filter(|tombstone| tombstone.done);
    let receipt = finished.map(|t| {
        DestroyedReceipt::sign(t.destroyed, local.index(), local.fingerprint(), &local.identity)
    });
    let receipt = match receipt {
        Some(receipt) => Some(receipt.to_bytes()),
        None => {
            let tombstones = versions::tombstones(store, &name).map_err(failed)?;
            let finished = tombstones.into_iter().filter(|(_, tombstone)| tombstone.done);
            versions::receipt(local, &name, finished).map(|receipt| receipt.to_bytes())
        }
    };
    let node_state = NodeKeyState {
        node: u32::from(local.index().get()),
        revision: held.as_ref().map_or(0, |h| h.state.revision),
        receipt: receipt.unwrap_or_default(),
        reason: String::new(),
    };
    let orders = held.into_iter().map(|h| h.signed.to_bytes()).collect();
    let access = access::show(store, &name).map_err(failed)?;
    let access = access.iter().map(|newest| newest.signed.to_bytes()).collect();
    Ok(KeyStateResponse { orders, nodes: vec![node_state], access })
}
