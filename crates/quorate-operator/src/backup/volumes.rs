//! Reads the files of backups and recoveries.

use quorate_host::tree;
use quorate_recovery::{Remains, names, volume::Damage};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// The largest file that is read: the plan of about half a million key versions.
const MAX_VOLUME: u64 = 8 << 30;
/// The most bytes from a pipe or a device, whose length shows only when the memory is spent.
const MAX_PIPED: u64 = 256 << 20;
/// The extension of every volume.
pub const EXTENSION: &str = "qvol";
const MISNAMED: &str = "its content does not match its name";

/// A file that could be read only in part, or not at all.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DamagedFile {
    /// The file.
    pub path: PathBuf,
    /// What is wrong with it.
    pub reason: String,
}

/// Adds what is intact in a volume, or in the volumes below a folder, and returns the damaged files.
/// In a folder, a volume is a file whose name contains `.qvol`, in capitals too, as some media have it.
///
/// # Errors
/// Fails if `path` itself cannot be read.
pub fn read_volumes(path: &Path, remains: &mut Remains) -> io::Result<Vec<DamagedFile>> {
    visit_volumes(path, |_, bytes| remains.add_volume(bytes))
}

/// Like [`read_volumes`], and gives the bytes of each volume to `take`, which returns its damage.
pub(crate) fn visit_volumes(
    path: &Path,
    mut take: impl FnMut(&Path, &[u8]) -> Option<Damage>,
) -> io::Result<Vec<DamagedFile>> {
    let (files, unreadable) = tree::files(path);
    let mut damaged = Vec::new();
    for (failed, error) in unreadable {
        if failed == path {
            return Err(error);
        }
        damaged.push(DamagedFile { path: failed, reason: error.to_string() });
    }
    // A copy such as `a.qvol.bak` is read too, since it may be the only intact one.
    let is_volume = |file: &PathBuf| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        file == path || name.split('.').skip(1).any(|part| part.eq_ignore_ascii_case(EXTENSION))
    };
    for file in files.into_iter().filter(is_volume) {
        let reason = match read(&file) {
            Ok(bytes) => (take(&file, &bytes).as_ref().map(Damage::to_string))
                .or_else(|| is_misnamed(&file, &bytes).then(|| MISNAMED.to_owned())),
            Err(error) => Some(error.to_string()),
        };
        damaged.extend(reason.map(|reason| DamagedFile { path: file, reason }));
    }
    Ok(damaged)
}

/// Returns whether a file of a backup has the hash of other content in its name.
fn is_misnamed(file: &Path, bytes: &[u8]) -> bool {
    let folder = file.parent().and_then(Path::file_name).unwrap_or_default();
    let name = format!("{}/{}", folder.display(), file.file_name().unwrap_or_default().display());
    let name = name.to_ascii_lowercase();
    names::is_volume(&name) && !names::fits(&name, bytes)
}

pub(crate) fn read(file: &Path) -> io::Result<Vec<u8>> {
    let metadata = fs::metadata(file)?;
    if metadata.len() > MAX_VOLUME {
        return Err(io::Error::other("it is larger than 8 GiB"));
    }
    quorate_host::bounded::read(file, if metadata.is_file() { MAX_VOLUME } else { MAX_PIPED })
}
