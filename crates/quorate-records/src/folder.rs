//! A store as files. Each is replaced atomically, and flushed before it becomes visible.

use crate::{
    error::Error,
    head::{HEAD, Head},
    record::{Change, Kind, MAX_RECORD, Query, Record, Snapshot, is_authority},
    timing::LOCK_PAUSE,
};
use quorate_host::{bounded, durable};
use quorate_sdk::file;
use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
};
use std::{
    collections::BTreeSet,
    fs::{self, DirBuilder, File},
    io::{self, ErrorKind, Read, Write},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    time::Instant,
};

/// The folder. Its functions block, and belong in [`blocking`].
pub(crate) struct Folder(pub(crate) PathBuf);

impl Folder {
    pub(crate) fn read(&self, query: Query<'_>) -> Result<Snapshot, Error> {
        let names = match query {
            Query::Named(names) => names.iter().map(|name| (*name).to_owned()).collect(),
            Query::Since(kind, None) => self.names(Some(kind), "")?,
            // Only the one process that writes a kind follows its changes.
            Query::Since(_, Some(_)) => Vec::new(),
            Query::Names(kind, prefix) => self.names(Some(kind), prefix)?,
        };
        let mut rows = Vec::new();
        for name in names {
            let is_bare = matches!(query, Query::Names(..));
            let value = if is_bare { Some(Vec::new()) } else { self.get(&name)? };
            rows.extend(value.map(|value| (Record { name, value }, Vec::new())));
        }
        // The head comes last, so that it vouches for what was not found.
        Ok(Snapshot { head: self.get(HEAD)?, revision: 0, rows })
    }

    pub(crate) fn get(&self, name: &str) -> Result<Option<Vec<u8>>, Error> {
        let path = self.0.join(name);
        match bounded::read(&path, MAX_RECORD as u64) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            result => result.map(Some).map_err(|error| Error::io(&path, &error)),
        }
    }

    /// Lists records, without what a crash or a file manager has left among them.
    pub(crate) fn names(&self, kind: Option<Kind>, prefix: &str) -> Result<Vec<String>, Error> {
        let descends = matches!(kind, None | Some(Kind::Authorities));
        let (mut names, mut folders) = (Vec::new(), vec![String::new()]);
        while let Some(folder) = folders.pop() {
            let path = self.0.join(&folder);
            let entries = match fs::read_dir(&path) {
                // Copies through git or object stores lose empty folders.
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                entries => entries.map_err(|error| Error::io(&path, &error))?,
            };
            for entry in entries {
                let entry = entry.map_err(|error| Error::io(&path, &error))?;
                let Ok(last) = entry.file_name().into_string() else { continue };
                let name = format!("{folder}{last}");
                let is_inner = match folder.matches('/').count() {
                    0 => is_authority(&last),
                    1 => matches!(&*last, "issued" | "revoked"),
                    _ => false,
                };
                if descends && is_inner && (name.starts_with(prefix) || prefix.starts_with(&name)) {
                    folders.push(name + "/");
                } else if name.starts_with(prefix)
                    && Kind::of(&name).is_some_and(|own| kind.is_none_or(|kind| kind == own))
                    && !(last.starts_with("._") && is_apple_double(&entry.path()))
                {
                    names.push(name);
                }
            }
        }
        Ok(names)
    }

    /// Applies changes in their order. Each is durable before the next begins.
    pub(crate) fn write(&self, changes: &[Change]) -> Result<(), Error> {
        for Change { name, value } in changes {
            let path = self.0.join(name);
            match value {
                Some(value) => {
                    self.create_inner(name)?;
                    file::replace(&path, value, mode(name))
                        .map_err(|e| Error::Damaged(e.to_string()))?;
                }
                None => match fs::remove_file(&path) {
                    Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
                    // Without this, a crash could bring the record back.
                    _ => durable::sync_name(&path),
                }
                .map_err(|error| Error::io(&path, &error))?,
            }
        }
        Ok(())
    }

    /// Adds the record of a copy, which flushes all at its end.
    pub(crate) fn add_unflushed(&self, record: &Record) -> Result<(), Error> {
        self.create_inner(&record.name)?;
        let path = self.0.join(&record.name);
        let file = durable::create(&path, mode(&record.name));
        file.and_then(|mut file| file.write_all(&record.value)).map_err(|e| Error::io(&path, &e))
    }

    /// Makes all records and their names durable.
    pub(crate) fn flush(&self) -> Result<(), Error> {
        // One flush for all files takes a fraction of one for each, but it reports no failure.
        rustix::fs::sync();
        let files: Vec<_> = self.names(None, "")?.iter().map(|name| self.0.join(name)).collect();
        let folders: BTreeSet<&Path> = files.iter().filter_map(|file| file.parent()).collect();
        files.iter().map(PathBuf::as_path).chain(folders).try_for_each(|path| {
            File::open(path).and_then(|file| file.sync_all()).map_err(|e| Error::io(path, &e))
        })
    }

    pub(crate) fn write_head(&self, head: &Head) -> Result<(), Error> {
        self.write(&[Change::put(HEAD, head.to_bytes())])
    }

    /// Makes the folder, and none above it: a missing one may be a volume that is not mounted.
    pub(crate) fn create(&self) -> Result<(), Error> {
        let created = match DirBuilder::new().mode(0o700).create(&self.0) {
            Err(_) if self.0.is_dir() => return Ok(()),
            created => created.and_then(|()| File::open(self.0.join(".."))?.sync_all()),
        };
        created.map_err(|error| Error::Uncreated(format!("{}: {error}", self.0.display())))
    }

    /// Waits for the other processes that take turns here.
    pub(crate) async fn lock(&self, patience: Duration) -> Result<File, Error> {
        let folder = File::open(&self.0).map_err(|error| Error::io(&self.0, &error))?;
        lock(folder, &self.0, patience).await
    }

    /// Waits for the other processes that lock a file of this name.
    pub(crate) async fn hold(&self, name: &str, patience: Duration) -> Result<File, Error> {
        self.create_inner(name)?;
        let path = self.0.join(name);
        let file = File::options().create(true).append(true).open(&path);
        lock(file.map_err(|error| Error::io(&path, &error))?, &path, patience).await
    }

    fn create_inner(&self, name: &str) -> Result<(), Error> {
        let Some((inner, _)) = name.rsplit_once('/') else { return Ok(()) };
        let path = self.0.join(inner);
        durable::create_folder(&path).map_err(|error| Error::io(&path, &error))
    }
}

/// Runs work that waits for a disk, without stalling other tasks. No cancellation interrupts it.
pub(crate) fn blocking<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

async fn lock(file: File, path: &Path, patience: Duration) -> Result<File, Error> {
    let deadline = Instant::now() + patience;
    loop {
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => return Ok(file),
            Err(Errno::WOULDBLOCK) if Instant::now() < deadline => {}
            Err(Errno::WOULDBLOCK) => {
                return Err(Error::Away(format!(
                    "{}: another process keeps it locked",
                    path.display()
                )));
            }
            Err(error) => return Err(Error::io(path, &io::Error::from(error))),
        }
        tokio::time::sleep(LOCK_PAUSE).await;
    }
}

/// Gateways of other users may have to read the records that hold no secret.
fn mode(name: &str) -> u32 {
    match Kind::of(name) {
        Some(Kind::Objects | Kind::Secrets | Kind::Mounts) => 0o600,
        _ => 0o644,
    }
}

/// Recognizes the `._NAME` that macOS puts beside a file. A secret may have such a name too.
fn is_apple_double(path: &Path) -> bool {
    let mut magic = [0; 4];
    File::open(path).and_then(|mut file| file.read_exact(&mut magic)).is_ok()
        && magic == APPLE_DOUBLE
}

/// The first bytes of a file in which macOS keeps the attributes of another.
const APPLE_DOUBLE: [u8; 4] = [0x00, 0x05, 0x16, 0x07];
