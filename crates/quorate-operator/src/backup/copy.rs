//! Copies the coordinators' files into a folder. Their names, lengths and contents are untrusted.

use super::BackupError;
use crate::timing::BACKUP_READ_TIMEOUT;
use futures_util::future::join_all;
use quorate_host::durable;
use quorate_recovery::{names, volume};
use quorate_rpc::Deadline;
use quorate_sdk::{
    CoordinatorTransport, Error,
    internal::{BackupStatus, CALL_TIMEOUT, Failures},
};
use quorate_types::{Hash, text::one_line};
use std::{collections::BTreeSet, fs, path::Path, sync::Arc};

/// The most files of one coordinator. A version that is created alone has about ten.
const MAX_FILES: usize = 16_000_000;
/// The files that are copied at once, unless they reach [`BATCH_BYTES`] before.
const BATCH_FILES: usize = 32;
const BATCH_BYTES: u64 = 8 << 20;
/// The largest file, in bytes. It is held in memory until it is found intact.
const MAX_FILE: u64 = 128 << 20;
/// The most bytes that one fetch takes from one coordinator, which could otherwise fill the disk.
const MAX_TOTAL: u64 = 64 << 30;
/// The most bytes that a plan takes from one coordinator.
const MAX_IN_MEMORY: u64 = 256 << 20;
/// The longest name, in bytes.
const MAX_NAME: usize = 128;
/// The most refused files of one coordinator that are named.
const MAX_REFUSED: usize = 16;

/// What a fetch has copied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Copied {
    /// The number of files that were written.
    pub files: usize,
    /// The number of those that have replaced a damaged file.
    pub repaired: usize,
    /// Their size in bytes.
    pub bytes: u64,
    /// Whether the pass that was asked for is incomplete, so that the newest orders may be missing.
    pub is_behind: bool,
    /// Coordinators that failed or left something out, and files that were not taken.
    pub warnings: Vec<String>,
}

pub(super) struct Copier<'a> {
    dir: &'a Path,
    /// The names that are known to be intact in the folder.
    intact: BTreeSet<String>,
    copied: Copied,
}

impl<'a> Copier<'a> {
    pub(super) fn new(dir: &'a Path) -> Self {
        Self { dir, intact: BTreeSet::new(), copied: Copied::default() }
    }

    /// Warns of a pass that has left something out.
    pub(super) fn note_pass(&mut self, pass: Result<BackupStatus, Error>, order: &Hash) {
        self.copied.warnings.push(match pass {
            Ok(status) if status.is_complete(order) => return,
            Ok(BackupStatus { coordinator, problem, .. }) => {
                let problem = problem.map_or_else(String::new, |problem| format!(": {problem}"));
                format!("{coordinator} has not completed a pass{problem}")
            }
            Err(error) => format!("no pass was made: {error}"),
        });
        self.copied.is_behind = true;
    }

    /// Copies from each coordinator in turn. One that fails costs only its own files.
    pub(super) async fn run(
        mut self,
        coordinators: &[Arc<CoordinatorTransport>],
        mut progress: impl FnMut(usize, usize),
    ) -> Result<Copied, BackupError> {
        self.mend_from_twins()?;
        let (mut failures, mut has_source) = (Failures::default(), false);
        for coordinator in coordinators {
            match self.copy_from(coordinator, &mut progress).await {
                Ok(()) => has_source = true,
                Err(BackupError::Call(error)) => {
                    self.copied.warnings.push(error.to_string());
                    failures.add(error);
                }
                Err(error) => return Err(error),
            }
        }
        if has_source { Ok(self.copied) } else { Err(failures.into_error().into()) }
    }

    /// Restores each file of the state whose other copy is intact. A coordinator may have neither.
    fn mend_from_twins(&mut self) -> Result<(), BackupError> {
        // The verification afterwards names what cannot be read.
        let Ok(entries) = fs::read_dir(self.dir.join(names::STATE)) else { return Ok(()) };
        let paths: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
        for path in paths {
            let file = path.file_name().unwrap_or_default().to_string_lossy();
            let name = format!("{}/{file}", names::STATE);
            let Some(twin) = names::twin(&name).filter(|twin| !self.has(twin)) else { continue };
            let bytes = quorate_host::bounded::read(&path, MAX_FILE).ok();
            if let Some(bytes) = bytes.filter(|b| fault(&name, b).is_none()) {
                self.store(&[(&twin, bytes)])?;
            }
        }
        Ok(())
    }

    async fn copy_from(
        &mut self,
        coordinator: &CoordinatorTransport,
        progress: &mut impl FnMut(usize, usize),
    ) -> Result<(), BackupError> {
        let (party, files) = (coordinator.name(), list(coordinator).await?);
        let (mut taken, mut refused, mut batch) = (0, Vec::new(), Vec::new());
        for (done, (name, length)) in files.iter().enumerate() {
            progress(done, files.len());
            // The roster file comes from the operator's own verified chain.
            if name == super::folder::ROSTER {
                continue;
            }
            if !names::is_volume(name) || *length > MAX_FILE {
                refused.push((
                    &name[..],
                    "its name or size is not that of a backup's file".to_owned(),
                ));
                continue;
            }
            if self.has(name) {
                continue;
            }
            taken += length;
            if taken > MAX_TOTAL {
                return Err(Error::coordinator(party, "has over 64 GiB of new files").into());
            }
            batch.push((&name[..], *length));
            if batch.len() == BATCH_FILES
                || batch.iter().map(|(_, n)| n).sum::<u64>() >= BATCH_BYTES
            {
                refused.extend(self.copy(coordinator, std::mem::take(&mut batch)).await?);
            }
        }
        refused.extend(self.copy(coordinator, batch).await?);
        self.copied.warnings.extend(
            refused.iter().take(MAX_REFUSED).map(|(name, fault)| {
                format!("{} of {party} is not copied: {fault}", one_line(name))
            }),
        );
        Ok(())
    }

    /// Copies files side by side, and returns those that are not intact. If one download fails, the
    /// others are still stored.
    async fn copy<'n>(
        &mut self,
        from: &CoordinatorTransport,
        files: Vec<(&'n str, u64)>,
    ) -> Result<Vec<(&'n str, String)>, BackupError> {
        let downloads = Vec::from_iter(files.iter().map(|(name, n)| download(from, name, *n)));
        let (mut intact, mut refused, mut failure) = (Vec::new(), Vec::new(), None);
        for ((name, _), bytes) in files.iter().zip(join_all(downloads).await) {
            match bytes.map(|bytes| (fault(name, &bytes), bytes)) {
                Ok((None, bytes)) => intact.push((*name, bytes)),
                Ok((Some(fault), _)) => refused.push((*name, fault)),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        self.store(&intact)?;
        failure.map_or(Ok(refused), |error| Err(error.into()))
    }

    fn has(&mut self, name: &str) -> bool {
        let read = || quorate_host::bounded::read(&self.dir.join(name), MAX_FILE);
        let is_intact =
            self.intact.contains(name) || read().is_ok_and(|bytes| fault(name, &bytes).is_none());
        self.intact.extend(is_intact.then(|| name.to_owned()));
        is_intact
    }

    /// A crash leaves each file as it was or whole, and perhaps `NAME.new`, which the next fetch removes.
    fn store(&mut self, files: &[(&str, Vec<u8>)]) -> Result<(), BackupError> {
        let dir = self.dir;
        let paths = Vec::from_iter(files.iter().map(|(name, _)| dir.join(name)));
        for folder in BTreeSet::from_iter(paths.iter().map(|path| path.parent().unwrap_or(dir))) {
            durable::create_folder(folder).map_err(BackupError::at(folder))?;
        }
        let repaired = paths.iter().filter(|path| path.exists()).count();
        // A file system serves concurrent flushes together.
        std::thread::scope(|scope| {
            let writers = paths.iter().zip(files);
            let writers =
                writers.map(|(path, (_, b))| scope.spawn(|| durable::replace(path, b, 0o600)));
            let mut results = Vec::from_iter(writers).into_iter().map(|writer| writer.join());
            results.try_for_each(|result| result.unwrap_or_else(|p| std::panic::resume_unwind(p)))
        })
        .map_err(|e| BackupError::Io(e.path, e.error))?;
        self.intact.extend(files.iter().map(|(name, _)| (*name).to_owned()));
        self.copied.files += files.len();
        self.copied.repaired += repaired;
        self.copied.bytes += files.iter().map(|(_, bytes)| bytes.len() as u64).sum::<u64>();
        Ok(())
    }
}

/// Reads a coordinator's volumes into memory, except those with a `known` file name. Returns whether
/// it has read them all.
pub(crate) async fn read_new(
    coordinator: &CoordinatorTransport,
    known: &BTreeSet<String>,
    remains: &mut quorate_recovery::Remains,
) -> Result<bool, Error> {
    let (mut read, mut taken, mut is_whole) = (BTreeSet::new(), 0, true);
    // In this direction the state comes first, and then the parcels that need it.
    for (name, length) in list(coordinator).await?.into_iter().rev() {
        let is_known = name.rsplit('/').next().is_some_and(|file| known.contains(file))
            || names::twin(&name).is_some_and(|twin| read.contains(&twin));
        if is_known || !names::is_volume(&name) {
            continue;
        }
        if length > MAX_FILE || taken + length > MAX_IN_MEMORY {
            return Ok(false);
        }
        taken += length;
        let bytes = download(coordinator, &name, length).await?;
        if fault(&name, &bytes).is_some() {
            is_whole = false;
            continue;
        }
        remains.add_volume(&bytes);
        read.insert(name);
    }
    Ok(is_whole)
}

async fn list(coordinator: &CoordinatorTransport) -> Result<Vec<(String, u64)>, Error> {
    let mut files: Vec<(String, u64)> = Vec::new();
    loop {
        let after = files.last().map_or("", |(name, _)| name);
        let page = coordinator.backup_files(after, Deadline::after(CALL_TIMEOUT)).await?;
        if page.is_empty() {
            return Ok(files);
        }
        for file in page {
            // Names that do not ascend could repeat a page endlessly.
            let ascends = files.last().is_none_or(|last| last.0 < file.0);
            if !ascends || file.0.len() > MAX_NAME || files.len() >= MAX_FILES {
                let offence = "lists its backup out of order, or beyond the limits";
                return Err(Error::coordinator(coordinator.name(), offence));
            }
            files.push(file);
        }
    }
}

/// Reads a file up to its listed length. One that ends early is found damaged afterwards.
async fn download(from: &CoordinatorTransport, name: &str, length: u64) -> Result<Vec<u8>, Error> {
    // One deadline for all parts, so that a trickle of bytes ends too.
    let deadline = Deadline::after(BACKUP_READ_TIMEOUT);
    let mut bytes = Vec::new();
    while (bytes.len() as u64) < length {
        let part = from.read_backup(name, bytes.len() as u64, deadline).await?;
        if part.is_empty() {
            break;
        }
        bytes.extend(part);
    }
    Ok(bytes)
}

/// Says why these bytes are not the intact file of this name.
fn fault(name: &str, bytes: &[u8]) -> Option<String> {
    if let (_, Some(damage)) = volume::read(bytes) {
        return Some(damage.to_string());
    }
    // Otherwise one coordinator could take the names of another's files with empty volumes.
    (!names::fits(name, bytes)).then(|| "its content does not match its name".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_file_is_mended_from_its_twin() {
        let (dir, bytes) = (tempfile::tempdir().unwrap(), volume::Volume::default().finish());
        let [intact, damaged] = names::state(&bytes).map(|name| dir.path().join(name));
        fs::create_dir(dir.path().join(names::STATE)).unwrap();
        fs::write(intact, &bytes).unwrap();
        fs::write(&damaged, b"rot").unwrap();
        let mut copier = Copier::new(dir.path());
        copier.mend_from_twins().unwrap();
        assert_eq!((fs::read(damaged).unwrap(), copier.copied.repaired), (bytes, 1));
    }

    #[test]
    fn incomplete_pass_leaves_the_copy_behind() {
        let (mut copier, order) = (Copier::new("backup".as_ref()), Hash([1; 32]));
        let mut passed = BackupStatus::default();
        (passed.order, passed.complete_at) = (Some(order), Some(quorate_types::Millis(1)));
        copier.note_pass(Ok(passed.clone()), &order);
        assert!(!copier.copied.is_behind);
        passed.problem = Some("disk full".into());
        copier.note_pass(Ok(passed), &order);
        assert!(copier.copied.is_behind);
    }

    #[test]
    fn a_name_takes_only_its_own_content() {
        let bytes = volume::Volume::default().finish();
        let [name, _] = names::state(&bytes);
        assert_eq!(fault(&name, &bytes), None);
        assert!(fault(&name, &bytes[..bytes.len() - 1]).unwrap().contains("cut short"));
        let other = format!("state/{}.a.qvol", Hash([1; 32]));
        assert!(fault(&other, &bytes).unwrap().contains("does not match"));
    }
}
