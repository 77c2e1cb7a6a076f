//! Tells a client which of its keys have changed, and a coordinator whether anything has
//! (`docs/protocol/news.md`).

use super::readers::Reader;
use crate::{
    access::{self, Access, mandates},
    core::Core,
    journal::Change,
    lifecycle::{states, versions},
    orders,
    records::{self, Read, RecordError, Scan, tag},
};
use quorate_board::{
    call::Viewer,
    news::{Answer, Coverage, Cursor, MAX_NAMES, Mark, Question},
    posting::hash_of,
    retirement,
};
use quorate_ceremony::Standing;
use quorate_rpc::{Fault, v1::NodeSummary};
use quorate_store::{Store, Tree};
use quorate_types::{
    Attested, Disabled, Format, Grantee, GroupName, Hash, KeyName, KeyVersion, Part, Purpose,
    SetKeyState, Writer, history::Topic, mandate::is_mandated,
};
use std::{collections::BTreeMap, sync::Arc};

/// Answers a question whose viewer the caller may speak for. Blocks.
pub(crate) fn answer(core: &Core, question: &Question) -> Result<Attested<Answer>, Fault> {
    let answer = match reader(core, &question.viewer)? {
        Some(reader) => tell(core, &reader, question)?,
        // A revoked client gets this signed, since a coordinator could invent a refusal.
        None => {
            let is_continued = question.since == Some(Cursor::default());
            Answer {
                roster: 0,
                cursor: Cursor::default(),
                coverage: if is_continued { Coverage::Whole } else { Coverage::Broken },
                changed: Vec::new(),
                named: vec![Mark::BLANK; question.names.len()],
            }
        }
    };
    Ok(core.local.attest(&question.to_bytes(), answer))
}

/// Says which versions of a key are retired, to a viewer whom the caller may speak for. Blocks.
pub(crate) fn retirement(
    core: &Core,
    question: &retirement::Question,
) -> Result<Attested<retirement::Answer>, Fault> {
    let answer = match reader(core, &question.viewer)? {
        Some(reader) => retired(&core.access, &reader, &question.name),
        None => Ok(retirement::Answer::BLANK),
    };
    Ok(core.local.attest(&question.to_bytes(), answer.map_err(|e| e.fault(&core.local))?))
}

/// Identifies a viewer; `None` for a stranger or a revoked client.
fn reader(core: &Core, viewer: &Viewer) -> Result<Option<Reader>, Fault> {
    // A node in quarantine may lack orders, and must not vouch that there are none.
    if core.state() != "serving" {
        return Err(Fault::unavailable(format!("the node does not serve: {}", core.state())));
    }
    let statements: Vec<_> = viewer.statements.iter().map(Format::to_bytes).collect();
    Ok(Reader::new(core, viewer.key, &statements))
}

fn retired(access: &Access, reader: &Reader, name: &KeyName) -> Read<retirement::Answer> {
    let store = &*access.local.store;
    let Some(newest) = records::newest_version(store, name)? else {
        return Ok(retirement::Answer::BLANK);
    };
    let is_shown = is_public(store, name, newest)? || is_own(access, reader, name)?;
    if !is_shown || !has_public_key(store, name, newest)? {
        return Ok(retirement::Answer::BLANK);
    }
    let state = match states::held(store, name)? {
        Some(held) => retirement::public_part(&held.state),
        None => SetKeyState::initial(name.clone()),
    };
    let destroyed = match states::tombstone(store, name)? {
        Some(_) => Disabled::All,
        None => Disabled::Versions(versions::tombstones(store, name)?.into_keys().collect()),
    };
    Ok(retirement::Answer { state: Some(state), destroyed })
}

fn tell(core: &Core, reader: &Reader, question: &Question) -> Result<Answer, Fault> {
    let (access, failed) = (&*core.access, |e: RecordError| e.fault(&core.local));
    let groups = groups_of(access, reader);
    let run = run(core, reader, &groups)?;
    // The cursor is fixed before any mark is read, so a change in between is listed next time.
    let since = question.since.filter(|since| since.run == run);
    let listed =
        since.and_then(|since| Some((since.next, core.journal.read(since.next, MAX_NAMES)?)));
    let (coverage, next, changes) = match listed {
        Some((from, changes)) => {
            let coverage = if changes.len() < MAX_NAMES { Coverage::Whole } else { Coverage::Part };
            (coverage, from + changes.len() as u64, changes)
        }
        None => (Coverage::Broken, core.journal.end(), Vec::new()),
    };
    let named = question.names.iter().map(|name| mark(access, reader, name));
    Ok(Answer {
        roster: core.local.cluster().roster().version,
        cursor: Cursor { run, next },
        coverage,
        changed: changed(access, reader, &groups, &changes).map_err(failed)?,
        named: named.collect::<Read<_>>().map_err(failed)?,
    })
}

/// Returns the marks of the changed keys that the reader may use, or has lost by these changes.
fn changed(
    access: &Access,
    reader: &Reader,
    groups: &[GroupName],
    changes: &[Arc<Change>],
) -> Read<Vec<(KeyName, Mark)>> {
    let is_reader = |grantee: &Grantee| match grantee {
        Grantee::Client { client, .. } => matches!(reader, Reader::Client(own, _) if own == client),
        Grantee::Group(group) => groups.contains(group),
    };
    let mut keys: BTreeMap<&KeyName, bool> = BTreeMap::new();
    for change in changes {
        *keys.entry(&change.key).or_default() |= change.former.iter().any(is_reader);
    }
    let mut marks = Vec::new();
    for (key, was_own) in keys {
        if was_own || is_own(access, reader, key)? {
            marks.push((key.clone(), mark(access, reader, key)?));
        }
    }
    Ok(marks)
}

fn mark(access: &Access, reader: &Reader, name: &KeyName) -> Read<Mark> {
    let store = &*access.local.store;
    let alias_of = states::alias(store, name)?;
    let key = alias_of.as_ref().unwrap_or(name);
    let mut mark = Mark { is_own: is_own(access, reader, key)?, ..Mark::BLANK };
    let mut shows_state = mark.is_own;
    if let Some(version) = records::newest_version(store, key)?
        && (mark.is_own || (alias_of.is_none() && is_public(store, key, version)?))
    {
        mark.version = version.get();
        mark.epoch = records::epochs(store, key, version)?.in_force.map_or(0, |epoch| epoch.number);
        shows_state = shows_state || has_public_key(store, key, version)?;
    }
    if shows_state {
        mark.state = states::held(store, key)?.map_or(mark.state, |held| held.state.rank());
    }
    if mark.is_own {
        mark.access = access::held(store, key)?.map_or(0, |access| access.revision);
        mark.alias_of = alias_of;
    }
    Ok(mark)
}

fn is_own(access: &Access, reader: &Reader, key: &KeyName) -> Read<bool> {
    reader.reads_topic(access, &Topic::Key(key.clone()))
}

/// Returns whether every client gets a key's records: no holder of a mandate has made it.
fn is_public(store: &dyn Store, key: &KeyName, newest: KeyVersion) -> Read<bool> {
    for version in [KeyVersion::FIRST, newest] {
        if records::record(store, key, version)?.is_some_and(|r| is_mandated(&r.order.0.body)) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns whether clients encrypt or verify under a key without asking any node.
fn has_public_key(store: &dyn Store, key: &KeyName, version: KeyVersion) -> Read<bool> {
    let purpose = records::record(store, key, version)?.map(|r| r.certificate.public.purpose);
    Ok(matches!(purpose, Some(Purpose::Decrypt | Purpose::Sign)))
}

/// Returns the groups into which operators or issuers put a reader, by name.
fn groups_of(access: &Access, reader: &Reader) -> Vec<GroupName> {
    let Reader::Client(client, vouched) = reader else { return Vec::new() };
    let mut groups = [access.groups.of(client), vouched.clone()].concat();
    groups.sort();
    groups.dedup();
    groups
}

/// Hashes what can change many marks at once without an entry in the journal.
fn run(core: &Core, reader: &Reader, groups: &[GroupName]) -> Result<Hash, Fault> {
    let mut w = Writer::new();
    w.raw(b"QNWR");
    core.quarantine.life.this.boot.write(&mut w);
    core.local.cluster().roster_hash().write(&mut w);
    if let Reader::Client(client, vouched) = reader {
        for prefix in mandates::held_by(&core.access, client, vouched)? {
            prefix.write(&mut w);
        }
        // No name is empty, so this separates the two lists.
        w.bytes(&[]);
        groups.iter().for_each(|group| group.write(&mut w));
    }
    Ok(hash_of(&w.finish()))
}

/// Sums up the node's orders and, if asked, its epochs. Blocks.
pub(crate) fn summary(core: &Core, with_epochs: bool) -> Result<NodeSummary, Fault> {
    // Counted first, so that a change during the reading shows in the next summary.
    let changes = core.journal.commits();
    let orders = orders::digests(&core.orders)?;
    let epochs = with_epochs.then(|| epochs_digest(&*core.local.store)).transpose();
    let epochs = epochs.map_err(|e| e.fault(&core.local))?;
    Ok(NodeSummary {
        boot: core.quarantine.life.this.boot.0.to_vec(),
        changes,
        orders: orders.orders,
        orders_digest: hash_of(&[&b"QNWO"[..], &orders.digests[..]].concat()).0.to_vec(),
        epochs_digest: epochs.map(|digest| digest.0.to_vec()).unwrap_or_default(),
    })
}

/// Returns a hash that is equal at nodes that know the same epochs in force, and serve the same.
fn epochs_digest(store: &dyn Store) -> Read<Hash> {
    let mut w = Writer::new();
    w.raw(b"QNWE");
    for record in Scan::new(store, Tree::Records, tag::EPOCHS) {
        let (place, bytes) = record?;
        let epochs = Standing::from_bytes(&bytes).map_err(|_| RecordError::Damaged("standing"))?;
        // A share that is pending here must meet the record that ends it.
        let held: Vec<_> = epochs.live.iter().filter_map(|live| live.epoch).collect();
        w.bytes(&place);
        w.option(epochs.in_force.as_ref());
        w.list(&epochs.serves().collect::<Vec<_>>());
        w.list(&held);
    }
    Ok(hash_of(&w.finish()))
}
