//! The backup folder with its index. Files are only ever added: nothing here removes one.

mod folder;
mod index;
mod reading;

pub(super) use index::{Entry, Index};

use super::calls::blocking;
use crate::timing;
use folder::Folder;
use quorate_host::sync::lock;
use quorate_recovery::{Parcel, ShareId, names, volume::Volume};
use quorate_rpc::{Fault, FaultKind, v1::BackupFile};
use quorate_types::{Cluster, Fingerprint, Hash};
use reading::Reading;
use std::{
    collections::HashSet,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Instant,
};

/// The folder, and what is known to be in it.
#[derive(Debug)]
pub(crate) struct Shelf {
    fingerprint: Fingerprint,
    /// Unset for a coordinator without a home.
    folder: OnceLock<Folder>,
    /// Has only what is durable. Before the first reading it lacks the files of earlier runs.
    index: Mutex<Index>,
    read_at: Mutex<Option<Instant>>,
    /// Counts the replacements of the index, each of which may have dropped entries.
    edition: AtomicU64,
    /// Held while files are written, and while the index is replaced or compared with them.
    writing: Mutex<()>,
    /// The names that the latest first page has found, until a reader has come to their end.
    listing: Mutex<Option<Vec<String>>>,
}

/// One dealer's parcels.
#[derive(Debug)]
pub(super) struct Dealt {
    /// The number and the hash of the generation.
    pub(super) generation: (u32, Hash),
    pub(super) parcels: Vec<Parcel>,
    /// The shares whose pieces have passed the check.
    pub(super) shares: Vec<ShareId>,
}

impl Shelf {
    pub(super) fn new(fingerprint: Fingerprint) -> Self {
        Self {
            fingerprint,
            folder: OnceLock::new(),
            index: Mutex::default(),
            read_at: Mutex::default(),
            edition: AtomicU64::default(),
            writing: Mutex::default(),
            listing: Mutex::default(),
        }
    }

    /// Names the folder, once. It is created with its first file.
    pub(crate) fn place(&self, path: PathBuf) {
        let _ = self.folder.set(Folder(path));
    }

    pub(crate) fn path(&self) -> Option<&Path> {
        self.folder.get().map(|folder| folder.0.as_path())
    }

    /// Returns a page of the files after a name, without those that are known to be damaged.
    pub(crate) async fn list(self: &Arc<Self>, after: String) -> Result<Vec<BackupFile>, Fault> {
        self.work(move |shelf, folder| {
            let mut listing = lock(&shelf.listing);
            let known = listing.take().filter(|_| !after.is_empty());
            let names = known.map_or_else(|| folder.names(), Ok)?;
            let damaged = shelf.index().damaged.clone();
            let rest = names[names.partition_point(|name| *name <= after)..].iter();
            let files = rest.filter(|name| !damaged.contains(*name)).filter_map(|name| {
                Some(BackupFile { name: name.clone(), length: folder.stamp(name)?.length })
            });
            let page: Vec<BackupFile> = files.take(MAX_LISTED).collect();
            *listing = (!page.is_empty()).then_some(names);
            Ok(page)
        })
        .await
    }

    /// Returns a part of a file that [`Self::list`] names.
    pub(crate) async fn read(
        self: &Arc<Self>,
        name: String,
        offset: u64,
    ) -> Result<Vec<u8>, Fault> {
        let part = self.work(move |shelf, folder| {
            if shelf.index().damaged.contains(&name) {
                return Ok(None);
            }
            match folder.read_part(&name, offset, MAX_PART_BYTES) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                part => part.map(Some),
            }
        });
        part.await?.ok_or_else(|| Fault::new(FaultKind::NotFound, "the backup has no such file"))
    }

    pub(super) fn index(&self) -> MutexGuard<'_, Index> {
        lock(&self.index)
    }

    /// Returns whether the index includes the files of earlier runs.
    pub(super) fn is_read(&self) -> bool {
        lock(&self.read_at).is_some()
    }

    /// Returns a number that changes whenever entries may have left the index. It notices at once
    /// if the folder has vanished.
    pub(super) async fn edition(self: &Arc<Self>) -> Result<u64, Fault> {
        self.work(|shelf, folder| {
            if !shelf.index().files.is_empty() && !folder.has_state() {
                tracing::warn!(path = %folder.0.display(), "the backup folder has vanished");
                let _writing = lock(&shelf.writing);
                shelf.replace_index(Index::default(), None);
            }
            Ok(shelf.edition.load(Ordering::SeqCst))
        })
        .await
    }

    /// Reads the folder if that is due or its files have changed, and restores lost copies.
    pub(super) async fn inspect(self: &Arc<Self>, cluster: Arc<Cluster>) -> Result<(), Fault> {
        self.work(move |shelf, folder| {
            if shelf.is_outdated(folder)? {
                shelf.reread(folder, &cluster)?;
            }
            shelf.restore_copies(folder)
        })
        .await
    }

    /// Writes the entries that the state lacks, and then the parcels.
    ///
    /// A crash in between leaves records without parcels, which the next pass fetches again.
    pub(super) async fn store(
        self: &Arc<Self>,
        entries: Vec<Entry>,
        dealt: Vec<Dealt>,
    ) -> Result<(), Fault> {
        self.work(move |shelf, folder| {
            let _writing = lock(&shelf.writing);
            shelf.write_state(folder, &entries)?;
            dealt.iter().try_for_each(|dealt| shelf.write_parcels(folder, dealt))
        })
        .await
    }

    pub(super) async fn store_roster(self: &Arc<Self>, cluster: Arc<Cluster>) -> Result<(), Fault> {
        self.work(move |shelf, folder| {
            let _writing = lock(&shelf.writing);
            folder.write_roster(&cluster)
        })
        .await
    }

    async fn work<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self, &Folder) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Fault> {
        let shelf = Arc::clone(self);
        blocking(move || {
            let failed = |text: String| Fault::new(FaultKind::FailedPrecondition, text);
            let folder = shelf.folder.get();
            let folder =
                folder.ok_or_else(|| failed("the coordinator has no backup folder".into()))?;
            work(&shelf, folder).map_err(|error| {
                failed(format!("cannot use the backup folder {}: {error}", folder.0.display()))
            })
        })
        .await?
    }

    fn is_outdated(&self, folder: &Folder) -> io::Result<bool> {
        let _writing = lock(&self.writing);
        let files = folder.scan()?;
        let is_due = lock(&self.read_at).is_none_or(|at| at.elapsed() >= timing::BACKUP_REREAD);
        Ok(is_due || files != self.index().files)
    }

    fn reread(&self, folder: &Folder, cluster: &Cluster) -> io::Result<()> {
        let mut reading = Reading::new(folder, cluster);
        reading.read_new_files()?;
        // New keys went on being backed up during the long part, and wait only for this one.
        let _writing = lock(&self.writing);
        reading.read_new_files()?;
        for name in self.index().files.keys().filter(|n| !reading.index.files.contains_key(*n)) {
            tracing::warn!(file = name, "a file of the backup is missing");
        }
        self.replace_index(reading.index, Some(Instant::now()));
        Ok(())
    }

    fn replace_index(&self, index: Index, read_at: Option<Instant>) {
        *self.index() = index;
        *lock(&self.read_at) = read_at;
        self.edition.fetch_add(1, Ordering::SeqCst);
    }

    fn restore_copies(&self, folder: &Folder) -> io::Result<()> {
        let _writing = lock(&self.writing);
        let lone: Vec<(String, String)> = {
            let index = self.index();
            let pairs = index.files.keys().filter_map(|n| Some((n.clone(), names::twin(n)?)));
            pairs.filter(|(name, twin)| index.is_intact(name) && !index.is_intact(twin)).collect()
        };
        for (name, twin) in lone {
            let stamp = folder.write(&twin, &folder.read(&name)?)?;
            tracing::warn!(file = twin, "a file of the backup was restored from its copy");
            self.index().add_file(twin, stamp);
        }
        Ok(())
    }

    fn write_state(&self, folder: &Folder, entries: &[Entry]) -> io::Result<()> {
        let mut seen = HashSet::new();
        let mut lacking = (entries.iter().map(|entry| (entry.id(&self.fingerprint), entry)))
            .filter(|(id, _)| seen.insert(*id) && !self.index().has(id))
            .peekable();
        while lacking.peek().is_some() {
            let (mut volume, mut length, mut added) = (Volume::default(), 0, Vec::new());
            while let Some((id, entry)) = lacking.next_if(|_| length < VOLUME_BYTES) {
                let frame = entry.to_frame();
                length += frame.len();
                volume.push_frame(&frame);
                added.push((id, entry));
            }
            let bytes = volume.finish();
            for name in names::state(&bytes) {
                let stamp = folder.write(&name, &bytes)?;
                self.index().add_file(name, stamp);
            }
            let mut index = self.index();
            added.into_iter().for_each(|(id, entry)| index.add_entry(id, entry));
        }
        Ok(())
    }

    fn write_parcels(&self, folder: &Folder, dealt: &Dealt) -> io::Result<()> {
        let mut volume = Volume::default();
        dealt.parcels.iter().for_each(|parcel| volume.push(parcel));
        let (bytes, (number, generation)) = (volume.finish(), dealt.generation);
        let name = names::parcels(number, &bytes);
        let stamp = folder.write(&name, &bytes)?;
        let mut index = self.index();
        index.add_file(name, stamp);
        for parcel in &dealt.parcels {
            index.add_shares(generation, &dealt.shares, &parcel.body().pieces);
        }
        Ok(())
    }
}

/// The most names on a page.
const MAX_LISTED: usize = 4096;
/// The most bytes of a file in one response.
const MAX_PART_BYTES: u64 = 4 << 20;
/// The bytes after which a volume of the state ends, so that reading one needs little memory.
const VOLUME_BYTES: usize = 8 << 20;
