//! Reads and writes the files of the backup folder.

use quorate_host::durable::{self, create_folder};
use quorate_recovery::names::{self, STATE, is_subfolder};
use quorate_types::{Cluster, RosterChain};
use std::{
    collections::BTreeMap,
    fs::{self, File, Metadata},
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
    time::SystemTime,
};

/// A backup folder, which need not exist.
#[derive(Debug)]
pub(super) struct Folder(pub(super) PathBuf);

/// What shows a change of a file without reading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    pub(super) length: u64,
    modified: Option<SystemTime>,
}

impl Folder {
    /// Lists the files that have the name of a volume.
    pub(super) fn scan(&self) -> io::Result<BTreeMap<String, Stamp>> {
        let stamped = |name: String| self.stamp(&name).map(|stamp| (name, stamp));
        Ok(self.names()?.into_iter().filter_map(stamped).collect())
    }

    /// Lists the entries that have the name of a volume, ascending, and looks at none of them.
    pub(super) fn names(&self) -> io::Result<Vec<String>> {
        let mut all = Vec::new();
        // The state comes last, so that it includes what the listed parcels need.
        for folder in entries(&self.0)?.into_iter().filter(|name| is_subfolder(name)) {
            let files = entries(&self.0.join(&folder))?.into_iter();
            all.extend(
                files.map(|file| format!("{folder}/{file}")).filter(|n| names::is_volume(n)),
            );
        }
        all.sort_unstable();
        Ok(all)
    }

    /// Returns `None` for a name that is no file, or no longer.
    pub(super) fn stamp(&self, name: &str) -> Option<Stamp> {
        fs::symlink_metadata(self.0.join(name)).ok().filter(Metadata::is_file).as_ref().map(stamp)
    }

    /// Reads a volume, and compares it with its name.
    pub(super) fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let bytes = self.read_part(name, 0, MAX_FILE_BYTES)?;
        if !names::fits(name, &bytes) {
            return Err(io::Error::other("its content does not match its name"));
        }
        Ok(bytes)
    }

    /// Reads a part of a file that [`Self::scan`] would list. Any other name is not found.
    pub(super) fn read_part(&self, name: &str, offset: u64, limit: u64) -> io::Result<Vec<u8>> {
        names::is_volume(name).then_some(()).ok_or(io::ErrorKind::NotFound)?;
        let path = self.0.join(name);
        let metadata = fs::symlink_metadata(&path)?;
        if !metadata.is_file() {
            return Err(io::ErrorKind::NotFound.into());
        }
        let (mut file, mut bytes) = (File::open(path)?, Vec::new());
        file.seek(SeekFrom::Start(offset.min(metadata.len())))?;
        file.take(limit).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Writes a volume durably. A crash leaves it whole or absent.
    pub(super) fn write(&self, name: &str, bytes: &[u8]) -> io::Result<Stamp> {
        let path = self.0.join(name);
        if self.read(name).is_err() {
            path.parent().map_or(Ok(()), create_folder)?;
            durable::replace(&path, bytes, FILE_MODE)?;
        }
        Ok(stamp(&fs::metadata(path)?))
    }

    /// Replaces `roster.json`, unless it has rosters that this chain lacks.
    pub(super) fn write_roster(&self, cluster: &Cluster) -> io::Result<()> {
        let path = self.0.join(ROSTER_FILE);
        let saved = quorate_host::bounded::read(&path, MAX_FILE_BYTES)
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok())
            .and_then(|text| Cluster::from_genesis(&RosterChain::from_text(&text).ok()?.0).ok());
        if saved.is_some_and(|saved| !matches!(saved.extended(cluster.chain()), Ok(Some(_)))) {
            return Ok(());
        }
        create_folder(&self.0)?;
        let text = RosterChain(cluster.chain().to_vec()).to_text();
        Ok(durable::replace(&path, text.as_bytes(), FILE_MODE)?)
    }

    pub(super) fn has_state(&self) -> bool {
        self.0.join(STATE).exists()
    }
}

fn stamp(metadata: &Metadata) -> Stamp {
    Stamp { length: metadata.len(), modified: metadata.modified().ok() }
}

/// Lists a folder. One that does not exist is empty.
fn entries(folder: &Path) -> io::Result<Vec<String>> {
    let listing = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        listing => listing?,
    };
    let mut entries = Vec::new();
    for entry in listing {
        entries.extend(entry?.file_name().into_string().ok());
    }
    entries.sort_unstable();
    Ok(entries)
}

const ROSTER_FILE: &str = "roster.json";
/// The files name keys and clients. A group may read them, so that a job can copy them away.
const FILE_MODE: u32 = 0o640;
/// The most bytes that are read of a file: more than a full volume and the largest frame.
const MAX_FILE_BYTES: u64 = 128 << 20;
