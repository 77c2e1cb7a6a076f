//! The objects: one record for each, and all of them in memory.
//!
//! Replicas share a database, and each request first fetches what the others have changed. A folder
//! has one gateway. It takes one record at a time, so a change of several objects, such as a Re-key,
//! is first written as a whole to one further record, from which the next start completes it.

mod index;

use super::{
    error::{Error, Reason, Result},
    identifier::DerivedId,
    object::{Material, Object},
};
use crate::base::Failure;
use index::Objects;
use quorate_host::sync;
use quorate_records::{self as records, Kind, Needs, Turn};
use quorate_sdk::{Client, text};
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::{
    cmp::Reverse,
    fs::{File, Metadata},
    os::unix::fs::MetadataExt,
    path::Path,
    sync::Mutex,
};

/// The objects of a store.
pub(super) struct Store {
    records: records::Store,
    content: Mutex<Content>,
    /// Held during the first read and during a change. It keeps a folder's lock.
    writing: tokio::sync::Mutex<Option<File>>,
}

#[derive(Default)]
struct Content {
    objects: Objects,
    /// The revision up to which `objects` is complete; `None` before the first read.
    revision: Option<u64>,
    /// While the record `PENDING` may exist: the objects whose own records may be behind it.
    pending: Option<Vec<String>>,
}

/// Copies of objects, which replace the originals only once they are durable.
pub(super) struct Change<'a> {
    objects: &'a Objects,
    changed: Vec<Object>,
}

/// The content of a record. A later format gets a new variant.
#[derive(Serialize, Deserialize)]
enum Record<T> {
    #[serde(rename = "kmip-object-v1")]
    V1(T),
    #[serde(rename = "kmip-change-v1")]
    Change(Vec<T>),
}

type Stored<T> = std::result::Result<T, records::Error>;

impl Store {
    pub(super) fn new(records: records::Store) -> Self {
        Self { records, content: Mutex::default(), writing: tokio::sync::Mutex::default() }
    }

    /// Brings the objects up to date. A damaged record fails this, or its client would learn that
    /// its key does not exist.
    pub(super) async fn refresh(&self) -> Stored<()> {
        let Some(since) = self.locked(|content| content.revision) else { return self.load().await };
        if self.folder().is_some() && self.has_lost(self.writing.lock().await.as_ref()) {
            return self.load().await;
        }
        self.absorb(self.records.changes(Kind::Objects, Some(since)).await?)
    }

    pub(super) async fn get(&self, id: &str) -> Result<Option<Object>> {
        self.read(|objects| objects.get(id).cloned()).await
    }

    /// Returns the identifiers of the matching objects, the newest first. If all of them have a
    /// `name`, no others are visited.
    pub(super) async fn find(
        &self,
        name: Option<&str>,
        matches: impl Fn(&Object) -> bool,
    ) -> Result<Vec<String>> {
        self.read(|objects| {
            let mut found: Vec<&Object> = match name {
                Some(name) => objects.named(name).filter(|object| matches(object)).collect(),
                None => objects.all().filter(|object| matches(object)).collect(),
            };
            found.sort_by_key(|object| (Reverse(object.sequence), &object.id));
            found.into_iter().map(|object| object.id.clone()).collect()
        })
        .await
    }

    /// Adds an object.
    pub(super) async fn insert(
        &self,
        object: Object,
        visible: impl Fn(&Object) -> bool,
    ) -> Result<()> {
        self.change(visible, |change| change.insert(object)).await
    }

    /// Changes an object.
    pub(super) async fn update<T>(
        &self,
        id: &str,
        visible: impl Fn(&Object) -> bool,
        edit: impl FnOnce(&mut Object) -> Result<T>,
    ) -> Result<T> {
        self.change(visible, |change| edit(change.edit(id)?)).await
    }

    /// Adds and changes objects together, or none if `edit` or the store fails. New names must be
    /// unique among the objects that are `visible` to the client.
    pub(super) async fn change<T>(
        &self,
        visible: impl Fn(&Object) -> bool,
        edit: impl FnOnce(&mut Change<'_>) -> Result<T>,
    ) -> Result<T> {
        // In an outage each request fails here, and not after all those before it.
        self.refresh().await?;
        let _writing = self.writing.lock().await;
        // The next start would repeat a pending change, and so undo this one.
        self.settle().await?;
        let turn = self.turn().await?;
        let (result, changed) = self.locked(|content| {
            let mut change = Change { objects: &content.objects, changed: Vec::new() };
            let result = edit(&mut change)?;
            change.check_names(visible)?;
            Result::Ok((result, change.changed))
        })?;
        let is_pending = self.folder().is_some() && changed.len() > 1;
        let writes = if is_pending {
            // A write that fails may still leave the record, which must then be removed.
            self.locked(|content| content.pending = Some(Vec::new()));
            vec![put(PENDING, &Record::Change(changed.iter().collect()))]
        } else {
            changed.iter().map(put_object).collect()
        };
        let revision = turn.commit(&writes).await?;
        self.locked(|content| {
            content.pending = is_pending.then(|| ids(&changed));
            // A reader may have fetched this change already, and later ones.
            if self.folder().is_some() || content.revision < Some(revision) {
                content.revision = Some(revision);
                changed.into_iter().for_each(|object| content.objects.insert(object));
            }
        });
        // The change is durable by now, so this failure is not the client's.
        if let Err(error) = self.settle().await {
            tracing::warn!(%error, "the KMIP store takes no further change until it can write");
        }
        Ok(result)
    }

    async fn read<T>(&self, look: impl FnOnce(&Objects) -> T) -> Result<T> {
        // Nobody else changes a folder. If its disk dies, the memory has the only copy.
        if self.folder().is_none() || self.locked(|content| content.revision.is_none()) {
            self.refresh().await?;
        }
        Ok(self.locked(|content| look(&content.objects)))
    }

    async fn load(&self) -> Stored<()> {
        self.records.check().await?;
        let mut lock = self.writing.lock().await;
        if self.locked(|content| content.revision.is_some()) && !self.has_lost(lock.as_ref()) {
            return Ok(());
        }
        // Lock before reading: a second gateway would work from a stale copy in its memory.
        let own = self.folder().map(lock_folder).transpose()?;
        let all = self.records.changes(Kind::Objects, None).await?;
        self.locked(|content| content.revision = None);
        self.absorb(all)?;
        *lock = own;
        let objects = self.locked(|content| content.objects.len());
        tracing::info!(objects, "opened the KMIP store");
        self.settle().await
    }

    /// Returns whether a folder's lock file was removed or replaced, which lets another gateway in.
    fn has_lost(&self, lock: Option<&File>) -> bool {
        let identity = |file: Metadata| (file.dev(), file.ino());
        self.folder().zip(lock).is_some_and(|(dir, lock)| {
            let files =
                tokio::task::block_in_place(|| [dir.join(LOCK).metadata(), lock.metadata()]);
            let [named, held] = files.map(|file| file.ok().map(identity));
            named != held
        })
    }

    /// Takes in all records that have changed up to a revision.
    fn absorb(&self, (revision, records): (u64, Vec<records::Record>)) -> Stored<()> {
        let damaged = |record: &records::Record, reason| {
            records::Error::Damaged(format!(
                "{}/{}: {reason}",
                self.records.location(),
                record.name
            ))
        };
        self.locked(|content| {
            if content.revision >= Some(revision) {
                return Ok(());
            }
            let parsed = records.iter().map(|record| parse(record).map_err(|e| damaged(record, e)));
            let mut pending = None;
            for record in parsed.collect::<Stored<Vec<_>>>()? {
                match record {
                    Record::V1(object) => content.objects.insert(object),
                    Record::Change(changed) => pending = Some(changed),
                }
            }
            if let Some(mut changed) = pending {
                // A copy of a running folder can contain a change that a Destroy has since followed.
                let is_destroyed = |object: &Object| object.material.is_none();
                changed.retain(|new| !content.objects.get(&new.id).is_some_and(is_destroyed));
                content.pending = Some(ids(&changed));
                changed.into_iter().for_each(|object| content.objects.insert(object));
            }
            content.revision = Some(revision);
            Ok(())
        })
    }

    /// Waits for the other writers, and takes in what they have written.
    async fn turn(&self) -> Stored<Turn<'_>> {
        let mut turn = self.records.turn().await?;
        let since = self.locked(|content| content.revision);
        self.absorb(turn.changes(Kind::Objects, since).await?)?;
        Ok(turn)
    }

    /// Gives the objects of a pending change their own records. After a crash here it runs again.
    async fn settle(&self) -> Stored<()> {
        let Some(ids) = self.locked(|content| content.pending.clone()) else { return Ok(()) };
        let turn = self.turn().await?;
        let mut writes: Vec<_> = self.locked(|content| {
            ids.iter().filter_map(|id| content.objects.get(id)).map(put_object).collect()
        });
        writes.push(records::Change::remove(PENDING));
        turn.commit(&writes).await?;
        self.locked(|content| content.pending = None);
        Ok(())
    }

    fn folder(&self) -> Option<&Path> {
        self.records.location().path()
    }

    fn locked<T>(&self, work: impl FnOnce(&mut Content) -> T) -> T {
        // The lock's holder may visit all objects, which must not stall the other doors.
        tokio::task::block_in_place(|| work(&mut sync::lock(&self.content)))
    }
}

impl Change<'_> {
    pub(super) fn insert(&mut self, mut object: Object) -> Result<()> {
        if self.objects.get(&object.id).is_some() {
            return Err(Error::invalid("an object with this identifier exists"));
        }
        if self.objects.len() >= MAX_OBJECTS {
            let message = format!("the store is full: it holds {MAX_OBJECTS} objects");
            return Err(Error::new(Reason::GeneralFailure, message));
        }
        // Number the object after all existing ones, which records the order of creation.
        let later = self.changed.iter().map(|other| other.sequence.saturating_add(1));
        object.sequence = later.fold(self.objects.next_sequence(), u64::max);
        self.changed.push(object);
        Ok(())
    }

    pub(super) fn edit(&mut self, id: &str) -> Result<&mut Object> {
        if self.changed.iter().all(|object| object.id != id) {
            self.changed.extend(self.objects.get(id).cloned());
        }
        self.changed.iter_mut().find(|object| object.id == id).ok_or_else(Error::no_object)
    }

    fn check_names(&self, visible: impl Fn(&Object) -> bool) -> Result<()> {
        let is_unchanged = |old: &&Object| self.changed.iter().all(|new| new.id != old.id);
        for object in &self.changed {
            for name in object.names() {
                let has_name = |other: &Object| other.names().any(|taken| taken == name);
                // Only new names count: after `--share-objects` is set, old ones may collide.
                let is_new = !self.objects.get(&object.id).is_some_and(has_name);
                let stored = self.objects.named(name.name_values().next().unwrap_or_default());
                let mut all = stored.filter(is_unchanged).chain(&self.changed);
                if is_new
                    && all.any(|other| other.id != object.id && visible(other) && has_name(other))
                {
                    return Err(Error::invalid("another object has this Name"));
                }
            }
        }
        Ok(())
    }
}

impl From<records::Error> for Error {
    fn from(error: records::Error) -> Self {
        Failure::from(error).into()
    }
}

/// Adds the keys of the cluster that a record's objects come from.
pub(crate) fn note_needs(
    record: &records::Record,
    client: &Client,
    needs: &mut Needs,
) -> std::result::Result<(), String> {
    let objects = match parse(record)? {
        Record::V1(object) => vec![object],
        Record::Change(objects) => objects,
    };
    for Object { id, material, .. } in objects {
        needs.extend(match material {
            Some(Material::Derived(key)) => DerivedId::parse(&id).map(|id| (key, id.version.get())),
            Some(Material::Wrapped(ciphertext)) => {
                let (key, version) =
                    client.ciphertext_key(&ciphertext.0).map_err(|e| e.to_string())?;
                Some((key.to_string(), version.get()))
            }
            None => None,
        });
    }
    Ok(())
}

fn lock_folder(dir: &Path) -> Stored<File> {
    let failed = |reason| records::Error::Damaged(format!("{}: {reason}", dir.display()));
    let lock = File::create(dir.join(LOCK)).map_err(|error| failed(error.to_string()))?;
    flock(&lock, FlockOperation::NonBlockingLockExclusive).map_err(|error| {
        failed(format!(
            "cannot lock it; does another gateway use it? Replicas need a database: {error}"
        ))
    })?;
    Ok(lock)
}

fn parse(record: &records::Record) -> std::result::Result<Record<Object>, String> {
    let text = text::decode(&record.value).map_err(|error| error.to_string())?;
    let parsed: Record<Object> = serde_json::from_str(&text)
        .map_err(|error| format!("damaged, or written by a newer release: {error}"))?;
    let name = match &parsed {
        Record::V1(object) => record_name(&object.id),
        Record::Change(_) => PENDING.to_owned(),
    };
    // A stray copy could bring a destroyed object back.
    if record.name != name {
        return Err(format!("the file of this object is {name}"));
    }
    Ok(parsed)
}

fn put_object(object: &Object) -> records::Change {
    put(&record_name(&object.id), &Record::V1(object))
}

fn put(name: &str, record: &Record<&Object>) -> records::Change {
    records::Change::put(name, serde_json::to_vec(record).expect("a record contains no map"))
}

fn ids(objects: &[Object]) -> Vec<String> {
    objects.iter().map(|object| object.id.clone()).collect()
}

/// Hashes the identifier, which a client may have chosen.
fn record_name(id: &str) -> String {
    hex::encode(Sha256::digest(id)) + ".json"
}

/// The file that a gateway locks.
const LOCK: &str = "lock";
/// The record with a change of several objects, until each of them has its own.
const PENDING: &str = "pending.json";
/// Objects in a store, destroyed ones included. A Locate without a Name visits them all.
const MAX_OBJECTS: usize = 100_000;
