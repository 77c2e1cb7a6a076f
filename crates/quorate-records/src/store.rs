//! The reads and writes of a store, whichever its kind.

mod identity;

use crate::{
    database::{Connection, Database},
    error::Error,
    folder::{Folder, blocking},
    head::{StoreKey, Tagger},
    location::{Location, Place},
    marker::Marker,
    record::{Change, Kind, MAX_RECORD, Query, Record, Snapshot},
    timing::{HOLD_WAIT, LOCK_PAUSE, TURN_WAIT},
};
use identity::Known;
use std::{
    collections::HashMap,
    fs::File,
    path::Path,
    sync::{Arc, Mutex},
};
use tokio::{
    sync::{Mutex as AsyncMutex, MutexGuard},
    time::{Instant, sleep, timeout},
};

/// A store. Cheap to clone. Every function fails if the store is away, lost or foreign, so an empty
/// result means that there is no such record.
#[derive(Clone)]
pub struct Store(Arc<Inner>);

/// What becomes of a place that has no store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Missing {
    /// It is refused.
    Refuse,
    /// A folder serves as it is, since its user has other means to notice a loss.
    Ignore,
    /// An existing folder becomes a store, unless the marker knows of an earlier one.
    Adopt,
    /// A store is made, unless the marker knows of an earlier one.
    Create,
    /// A store is made, also in place of a lost one, but only at the start.
    Replace,
}

/// The right to write, which one user of a store has at a time. What it reads stays as it is until
/// it ends. Wait for nothing else meanwhile.
pub struct Turn<'a> {
    store: &'a Store,
    lock: Lock,
    _local: MutexGuard<'a, ()>,
}

/// A lock of one name, which may be kept while a quorum answers. It ends with its process, or
/// unnoticed with its session. So it only spares conflicts, and writes need [`Store::write_if`].
pub struct Hold {
    _lock: Lock,
}

struct Inner {
    location: Location,
    backend: Backend,
    missing: Missing,
    key: Option<StoreKey>,
    marker: Option<Marker>,
    known: Mutex<Known>,
    /// Held while a head is admitted; it keeps the last failure of that.
    opening: AsyncMutex<Option<(Instant, Error)>>,
    /// The writers of this process wait here, and so leave the connections to readers.
    turns: AsyncMutex<()>,
}

pub(crate) enum Backend {
    Folder(Folder),
    Database(Database),
}

enum Lock {
    Folder { _file: File },
    Database(Box<Connection>),
}

impl Backend {
    pub(crate) fn new(location: &Location) -> Result<Self, Error> {
        Ok(match &location.0 {
            Place::Path(path) => Self::Folder(Folder(path.clone())),
            Place::Url(url) => Self::Database(Database::new(url)?),
        })
    }
}

#[allow(clippy::missing_errors_doc, reason = "the type says when its functions fail")]
impl Store {
    /// Checks the settings, and reads the marker in `state`. It does not reach the store yet.
    /// A database needs a `key`.
    pub fn new(
        location: Location,
        missing: Missing,
        state: Option<&Path>,
        key: Option<StoreKey>,
    ) -> Result<Self, Error> {
        let marker = state.map(|state| Marker::new(state, &location)).transpose()?;
        Self::with_marker(location, missing, marker, key)
    }

    /// Does [`Self::new`], and goes by the marker in an `earlier` state while `state` has none.
    pub fn inheriting(
        location: Location,
        missing: Missing,
        state: &Path,
        earlier: &Path,
        key: Option<StoreKey>,
    ) -> Result<Self, Error> {
        let mut marker = Marker::new(state, &location)?;
        marker.inherit(Marker::new(earlier, &location)?);
        Self::with_marker(location, missing, Some(marker), key)
    }

    fn with_marker(
        location: Location,
        missing: Missing,
        marker: Option<Marker>,
        key: Option<StoreKey>,
    ) -> Result<Self, Error> {
        let backend = Backend::new(&location)?;
        if location.path().is_none() {
            StoreKey::required(key.as_ref(), &location)?;
        }
        let known = Mutex::new(marker.as_ref().map(Known::new).transpose()?.unwrap_or_default());
        let (opening, turns) = Default::default();
        Ok(Self(Arc::new(Inner { location, backend, missing, key, marker, known, opening, turns })))
    }

    /// Returns the place.
    #[must_use]
    pub fn location(&self) -> &Location {
        &self.0.location
    }

    /// Finds out whether the store answers.
    pub async fn check(&self) -> Result<(), Error> {
        self.read(Query::Named(&[])).await.map(drop)
    }

    /// Returns a record's value.
    pub async fn get(&self, name: &str) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.get_all(&[name]).await?.pop().map(|record| record.value))
    }

    /// Returns those of the named records that exist, in any order.
    pub async fn get_all(&self, names: &[&str]) -> Result<Vec<Record>, Error> {
        Ok(self.read(Query::Named(names)).await?.1)
    }

    /// Returns the sorted names of a kind that have a prefix. Only a read shows that one is genuine.
    pub async fn names(&self, kind: Kind, prefix: &str) -> Result<Vec<String>, Error> {
        let (_, records) = self.read(Query::Names(kind, prefix)).await?;
        let mut names: Vec<String> = records.into_iter().map(|record| record.name).collect();
        names.sort_unstable();
        Ok(names)
    }

    /// Returns the revision, and the records of a kind that were written after `since`, or else all.
    /// Removals do not show. A folder reports no changes, so it suits a kind with one writer.
    pub async fn changes(
        &self,
        kind: Kind,
        since: Option<u64>,
    ) -> Result<(u64, Vec<Record>), Error> {
        self.read(Query::Since(kind, since)).await
    }

    /// Applies changes whatever the records are by now, as [`Turn::commit`] does.
    pub async fn write(&self, changes: &[Change]) -> Result<(), Error> {
        let Backend::Folder(folder) = &self.0.backend else {
            return self.turn().await?.commit(changes).await.map(drop);
        };
        self.check_changes(changes)?;
        self.check().await?;
        blocking(|| folder.write(changes))
    }

    /// Applies the changes of those records whose present value `is_expected`, and returns whether
    /// that were all.
    pub async fn write_if(
        &self,
        changes: &[Change],
        is_expected: impl Fn(Option<&[u8]>) -> bool,
    ) -> Result<bool, Error> {
        let names: Vec<&str> = changes.iter().map(|change| &*change.name).collect();
        let mut turn = self.turn().await?;
        let records = turn.get_all(&names).await?;
        let values: HashMap<_, _> = records.iter().map(|it| (&it.name, &*it.value)).collect();
        let mut due = changes.to_vec();
        due.retain(|change| is_expected(values.get(&change.name).copied()));
        if !due.is_empty() {
            turn.commit(&due).await?;
        }
        Ok(due.len() == changes.len())
    }

    /// Waits for the other writers.
    pub async fn turn(&self) -> Result<Turn<'_>, Error> {
        // This creates and opens the store, for which nobody else should have to wait.
        self.check().await?;
        let local = timeout(TURN_WAIT, self.0.turns.lock()).await.map_err(|_| self.busy())?;
        let lock = match &self.0.backend {
            Backend::Folder(folder) => Lock::Folder { _file: folder.lock(TURN_WAIT).await? },
            Backend::Database(database) => {
                let mut connection = database.connect().await?;
                connection.begin_turn().await?;
                Lock::Database(Box::new(connection))
            }
        };
        Ok(Turn { store: self, lock, _local: local })
    }

    /// Waits for the others who hold this name, which in a folder is that of a file.
    pub async fn hold(&self, name: &str) -> Result<Hold, Error> {
        self.check().await?;
        let mut connection = match &self.0.backend {
            Backend::Folder(folder) => {
                return Ok(Hold {
                    _lock: Lock::Folder { _file: folder.hold(name, HOLD_WAIT).await? },
                });
            }
            Backend::Database(database) => database.connect().await?,
        };
        let deadline = Instant::now() + HOLD_WAIT;
        while !connection.try_hold(name).await? {
            if Instant::now() > deadline {
                return Err(self.busy());
            }
            sleep(10 * LOCK_PAUSE).await;
        }
        Ok(Hold { _lock: Lock::Database(Box::new(connection)) })
    }

    async fn read(&self, query: Query<'_>) -> Result<(u64, Vec<Record>), Error> {
        let mut floor = self.floor();
        let mut answer = self.ask(query, None).await?;
        if answer.head.is_none() && self.may_create() {
            self.create().await?;
            floor = self.floor();
            answer = self.ask(query, None).await?;
        }
        self.verify(query, answer, floor).await
    }

    async fn ask(&self, query: Query<'_>, lock: Option<&mut Lock>) -> Result<Snapshot, Error> {
        if let Query::Named(names) = query {
            names.iter().try_for_each(|name| self.check_name(name))?;
        }
        match (&self.0.backend, lock) {
            (Backend::Folder(folder), _) => blocking(|| folder.read(query)),
            (_, Some(Lock::Database(connection))) => connection.read(query).await,
            (Backend::Database(database), _) => database.read(query).await,
        }
    }

    async fn verify(
        &self,
        query: Query<'_>,
        answer: Snapshot,
        floor: u64,
    ) -> Result<(u64, Vec<Record>), Error> {
        let tagger = self.admit(&answer, floor).await?;
        for (record, tag) in &answer.rows {
            // A database could answer with a genuine record that nobody has asked for.
            let (is_asked, tagger) = match query {
                Query::Named(names) => (names.contains(&&*record.name), tagger.as_deref()),
                Query::Since(kind, _) => (Kind::of(&record.name) == Some(kind), tagger.as_deref()),
                Query::Names(kind, prefix) => {
                    (Kind::of(&record.name) == Some(kind) && record.name.starts_with(prefix), None)
                }
            };
            if !is_asked || !is_genuine(record, tag, tagger) {
                return Err(altered(&self.0.location, &record.name));
            }
        }
        Ok((answer.revision, answer.rows.into_iter().map(|(record, _)| record).collect()))
    }

    fn check_name(&self, name: &str) -> Result<(), Error> {
        let refusal = || Error::damaged(&self.0.location, format!("no record is named {name:?}"));
        Kind::of(name).map(drop).ok_or_else(refusal)
    }

    fn check_changes(&self, changes: &[Change]) -> Result<(), Error> {
        changes.iter().try_for_each(|Change { name, value }| match value {
            Some(value) if value.len() > MAX_RECORD => {
                Err(Error::damaged(name, format!("a record has at most {MAX_RECORD} bytes")))
            }
            _ => self.check_name(name),
        })
    }

    fn busy(&self) -> Error {
        Error::Away(format!("{}: other writers keep it busy", self.0.location))
    }
}

#[allow(clippy::missing_errors_doc, reason = "they fail as those of a store")]
impl Turn<'_> {
    /// Returns a record's value.
    pub async fn get(&mut self, name: &str) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.get_all(&[name]).await?.pop().map(|record| record.value))
    }

    /// As [`Store::get_all`].
    pub async fn get_all(&mut self, names: &[&str]) -> Result<Vec<Record>, Error> {
        Ok(self.read(Query::Named(names)).await?.1)
    }

    /// As [`Store::names`], in any order.
    pub async fn names(&mut self, kind: Kind, prefix: &str) -> Result<Vec<String>, Error> {
        let (_, records) = self.read(Query::Names(kind, prefix)).await?;
        Ok(records.into_iter().map(|record| record.name).collect())
    }

    /// As [`Store::changes`].
    pub async fn changes(
        &mut self,
        kind: Kind,
        since: Option<u64>,
    ) -> Result<(u64, Vec<Record>), Error> {
        self.read(Query::Since(kind, since)).await
    }

    /// Makes changes of different records durable, and returns the new revision. A database applies
    /// all or none, and a folder one after the other. After a failure they may have been applied.
    pub async fn commit(mut self, changes: &[Change]) -> Result<u64, Error> {
        let store = self.store;
        store.check_changes(changes)?;
        let floor = store.floor();
        let answer = store.ask(Query::Named(&[]), Some(&mut self.lock)).await?;
        let tagger = store.admit(&answer, floor).await?;
        match (&store.0.backend, self.lock, tagger) {
            (Backend::Folder(folder), _lock, _) => blocking(|| folder.write(changes)).map(|()| 0),
            (_, Lock::Database(mut connection), Some(tagger)) => {
                let revision = answer.revision + 1;
                connection.write(changes, &tagger, revision).await?;
                connection.commit().await?;
                store.advance(revision);
                Ok(revision)
            }
            _ => unreachable!("a database is locked by a connection, and admitted with a key"),
        }
    }

    async fn read(&mut self, query: Query<'_>) -> Result<(u64, Vec<Record>), Error> {
        let floor = self.store.floor();
        let answer = self.store.ask(query, Some(&mut self.lock)).await?;
        self.store.verify(query, answer, floor).await
    }
}

pub(crate) fn is_genuine(record: &Record, tag: &[u8], tagger: Option<&Tagger>) -> bool {
    tagger.is_none_or(|tagger| tagger.verifies(&record.name, &record.value, tag))
}

pub(crate) fn altered(place: &Location, name: &str) -> Error {
    Error::damaged(place, format!("the record {name:.255?} was altered: restore it from a copy"))
}
