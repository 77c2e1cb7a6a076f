//! The copy of stores that are in use, to a file, a folder or a database.

mod file;

use crate::{
    database::{Connection, PAGE},
    error::Error,
    folder::Folder,
    head::{HEAD, Head, StoreKey, Tagger},
    location::Location,
    record::{Change, Kind, MAX_RECORD, Query, Record},
    store::{Backend, altered, is_genuine},
    timing::TURN_WAIT,
};
use file::{Reader, Writer};
use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    fmt,
    fs::{self, File},
    path::Path,
};

/// The names and versions of the cluster's keys without which a store's records are of no use.
pub type Needs = BTreeSet<(String, u32)>;

/// The content of a copy.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Copied {
    /// The number of records of each kind.
    pub records: BTreeMap<Kind, usize>,
    /// The keys that a backup must have for it.
    pub needs: Needs,
}

/// A store or a copy that is being read.
struct Source {
    /// A read-only folder may have none.
    head: Option<Head>,
    revision: u64,
    tagger: Option<Tagger>,
    records: Records,
}

enum Records {
    /// The lock keeps out changes of several records.
    Folder {
        folder: Folder,
        names: Vec<String>,
        _lock: File,
    },
    Database {
        connection: Box<Connection>,
        page: Vec<(Record, Vec<u8>)>,
        last: String,
    },
    File(Box<Reader>),
}

/// A place that becomes a store or a copy only when it is finished.
enum Target {
    Folder { folder: Folder, _lock: File },
    Database { connection: Box<Connection>, page: Vec<Change> },
    File(Box<Writer>),
}

/// Copies one state of each source to a place that has no store, or over an older copy of the first.
/// A path is a folder if it is one or ends in a slash. `inspect` names the keys that a record needs.
///
/// # Errors
/// If a source is missing or altered, two have the same record, or the target is taken.
pub async fn copy(
    sources: &[Location],
    to: &Location,
    key: Option<&StoreKey>,
    mut inspect: impl FnMut(Kind, &Record, &mut Needs) -> Result<(), String>,
) -> Result<Copied, Error> {
    let mut places = HashSet::new();
    for location in sources.iter().chain([to]) {
        if !places.insert(location.canonical()?) {
            return Err(Error::Setting(format!("{location} is named twice")));
        }
    }
    let mut opened = Vec::new();
    for location in sources {
        opened.push(Source::open(location, key).await?);
    }
    // The identifier and the revision stay, so that markers can judge a restored store.
    let first = opened.first().ok_or_else(|| Error::Setting("name a store to copy".into()))?;
    let heads: Vec<_> = opened.iter().map(|source| source.head.as_ref()).collect();
    let (mut head, revision) = (Head::for_copy(&heads), first.revision);
    let mut copied = Copied::default();
    let tagger = match (key, to.path()) {
        (_, Some(path)) if is_folder(path) => None,
        (None, Some(_)) => None,
        _ => Some(StoreKey::required(key, to)?.equip(&mut head).await?),
    };
    copied.needs.extend(key.and_then(|key| key.version(&head)));
    let mut target = Target::open(to, &head, revision).await?;
    let mut names = HashSet::new();
    for (mut source, location) in opened.into_iter().zip(sources) {
        while let Some((kind, record)) = source.next(location).await? {
            let refuse =
                |reason: String| Error::damaged(location, format!("{}: {reason}", record.name));
            if !names.insert(record.name.clone()) {
                return Err(refuse("it occurs twice".into()));
            }
            inspect(kind, &record, &mut copied.needs).map_err(refuse)?;
            *copied.records.entry(kind).or_default() += 1;
            target.add(record, tagger.as_ref(), revision).await?;
        }
        if let Records::File(reader) = source.records {
            reader.finish(source.tagger.as_ref())?;
        }
    }
    if let (Target::File(_), Some(Ok(old))) = (&target, to.path().map(examine)) {
        refuse_fewer(&old, &copied, to)?;
    }
    target.finish(&head, &copied.needs, tagger.as_ref(), revision).await?;
    Ok(copied)
}

/// Reads a copy's file to its end. No quorum takes part, so this finds damage and not forgery.
///
/// # Errors
/// If the file is no whole copy.
pub fn examine(path: &Path) -> Result<Copied, Error> {
    let (mut reader, ..) = Reader::open(path)?;
    let mut records = BTreeMap::new();
    while let Some(record) = reader.next()? {
        let kind =
            Kind::of(&record.name).ok_or_else(|| altered(&path.to_owned().into(), &record.name))?;
        *records.entry(kind).or_default() += 1;
    }
    Ok(Copied { records, needs: reader.finish(None)? })
}

impl Source {
    async fn open(location: &Location, key: Option<&StoreKey>) -> Result<Self, Error> {
        let missing = || Error::Lost(format!("{location} is no store"));
        let (head, revision, records) = match Backend::new(location)? {
            Backend::Folder(Folder(path)) if !path.is_dir() => {
                let (reader, head, revision) = Reader::open(&path)?;
                // Otherwise a forger would just remove the key from the head.
                if key.is_some() && head.wrapped_key().is_none() {
                    return Err(Error::Setting(format!(
                        "{location} was made without --store-key, so nothing shows that it is \
                         genuine: if you trust it, copy it to a folder first, without that option"
                    )));
                }
                (Some(head), revision, Records::File(Box::new(reader)))
            }
            Backend::Folder(folder) => {
                let _lock = folder.lock(TURN_WAIT).await?;
                let names = folder.names(None, "")?;
                let head =
                    folder.get(HEAD)?.map(|head| Head::parse(&head, location)).transpose()?;
                // An empty mount point must not pass for a backup.
                if head.is_none() && names.is_empty() {
                    return Err(missing());
                }
                // With a head, the next copy is known to be of the same store.
                let head = head
                    .or_else(|| Some(Head::new(None)).filter(|new| folder.write_head(new).is_ok()));
                (head, 0, Records::Folder { folder, names, _lock })
            }
            Backend::Database(database) => {
                let mut connection = Box::new(database.connect().await?);
                connection.begin_snapshot().await?;
                let first = connection.read(Query::Named(&[])).await?;
                let head = Head::parse(&first.head.ok_or_else(missing)?, location)?;
                let records =
                    Records::Database { connection, page: Vec::new(), last: String::new() };
                (Some(head), first.revision, records)
            }
        };
        let is_guarded = |head: &&Head| location.path().is_none() || head.wrapped_key().is_some();
        let tagger = match head.as_ref().filter(is_guarded) {
            Some(head) => Some(StoreKey::required(key, location)?.open(head, location).await?),
            None => None,
        };
        Ok(Self { head, revision, tagger, records })
    }

    async fn next(&mut self, location: &Location) -> Result<Option<(Kind, Record)>, Error> {
        let record = match &mut self.records {
            Records::File(reader) => reader.next()?,
            Records::Folder { folder, names, .. } => loop {
                let Some(name) = names.pop() else { break None };
                // A record may have been removed since the listing.
                if let Some(value) = folder.get(&name)? {
                    break Some(Record { name, value });
                }
            },
            Records::Database { connection, page, last } => {
                if page.is_empty() {
                    *page = connection.page(last).await?.rows;
                    *last = page
                        .iter()
                        .map(|(record, _)| record.name.clone())
                        .max()
                        .unwrap_or_default();
                }
                match page.pop() {
                    Some((record, tag)) if !is_genuine(&record, &tag, self.tagger.as_ref()) => {
                        return Err(altered(location, &record.name));
                    }
                    row => row.map(|(record, _)| record),
                }
            }
        };
        let Some(record) = record else { return Ok(None) };
        let kind = Kind::of(&record.name).filter(|_| record.value.len() <= MAX_RECORD);
        Ok(Some((kind.ok_or_else(|| altered(location, &record.name))?, record)))
    }
}

impl Target {
    async fn open(location: &Location, head: &Head, revision: u64) -> Result<Self, Error> {
        match Backend::new(location)? {
            Backend::Folder(Folder(path)) if !is_folder(&path) => {
                Ok(Self::File(Box::new(Writer::create(&path, head, revision)?)))
            }
            Backend::Folder(folder) => {
                folder.create()?;
                let _lock = folder.lock(TURN_WAIT).await?;
                let mut entries = fs::read_dir(&folder.0).map_err(|e| Error::io(&folder.0, &e))?;
                if entries.any(|entry| entry.is_ok_and(|entry| entry.file_name() != "lost+found")) {
                    return Err(taken(location, "is a folder that is not empty"));
                }
                let mut partial = head.clone();
                partial.is_partial = true;
                folder.write_head(&partial)?;
                Ok(Self::Folder { folder, _lock })
            }
            Backend::Database(database) => {
                let mut connection = Box::new(database.connect().await?);
                if !connection.begin_creation().await? {
                    return Err(taken(location, "has a store"));
                }
                Ok(Self::Database { connection, page: Vec::new() })
            }
        }
    }

    async fn add(
        &mut self,
        record: Record,
        tagger: Option<&Tagger>,
        revision: u64,
    ) -> Result<(), Error> {
        match self {
            Self::File(writer) => writer.add(record),
            Self::Folder { folder, .. } => folder.add_unflushed(&record),
            Self::Database { connection, page } => {
                page.push(Change::put(record.name, record.value));
                if page.len() == PAGE {
                    connection.write(page, tagger.expect("a database has a key"), revision).await?;
                    page.clear();
                }
                Ok(())
            }
        }
    }

    async fn finish(
        self,
        head: &Head,
        needs: &Needs,
        tagger: Option<&Tagger>,
        revision: u64,
    ) -> Result<(), Error> {
        match self {
            Self::File(mut writer) => writer.finish(needs, tagger),
            Self::Folder { folder, _lock } => {
                folder.flush()?;
                folder.write_head(head)
            }
            Self::Database { mut connection, mut page } => {
                page.push(Change::put(HEAD, head.to_bytes()));
                connection.write(&page, tagger.expect("a database has a key"), revision).await?;
                connection.commit().await
            }
        }
    }
}

/// Keeps a copy that the store has fallen behind, which a folder's revision cannot show.
fn refuse_fewer(old: &Copied, new: &Copied, file: &Location) -> Result<(), Error> {
    for (kind, before) in &old.records {
        let now = new.records.get(kind).copied().unwrap_or(0);
        // Nothing removes a record of the first two kinds.
        let is_loss = match kind {
            Kind::Objects | Kind::Authorities => now < *before,
            Kind::Secrets => now == 0,
            Kind::Mounts | Kind::Tokens => false,
        };
        if is_loss {
            let kind = kind.as_str();
            return Err(Error::Setting(format!(
                "{file} has {before} records of {kind}, and the store only {now}: name a new place"
            )));
        }
    }
    Ok(())
}

fn taken(place: impl fmt::Display, reason: &str) -> Error {
    Error::Setting(format!("{place} {reason}: name a new place"))
}

fn is_folder(path: &Path) -> bool {
    path.is_dir() || path.as_os_str().as_encoded_bytes().ends_with(b"/")
}
