//! Values from files that are replaced while the gateway runs: tokens, credentials, certificates.

use super::StartError;
use crate::timing::{RELOAD_GRACE, RELOAD_PAUSE};
use quorate_host::sync;
use sha2::{Digest, Sha256};
use std::{
    fs::{self, File},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Instant,
};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

/// The parsed content of files with secrets, which follows changes to them.
pub(crate) struct SecretFile<T> {
    paths: Vec<PathBuf>,
    load: Box<dyn Fn() -> Result<T, StartError> + Send + Sync>,
    loaded: Mutex<Loaded<T>>,
    /// The content that admits nobody. The gateway's own certificate has none.
    empty: Option<Arc<T>>,
}

struct Loaded<T> {
    value: Arc<T>,
    stamps: Vec<Option<Stamp>>,
    checked: Instant,
    /// The last check at which the files had this value.
    confirmed: Instant,
}

/// Inode, size and time of the last change, which `cp -p` cannot preserve.
type Stamp = (u64, u64, i64, i64);

impl<T: 'static> SecretFile<T> {
    /// Reads a private file of credentials. The errors of `parse` are logged, so they must quote
    /// no secret.
    pub(crate) fn open(
        path: &Path,
        parse: fn(&str) -> Result<T, String>,
    ) -> Result<Self, StartError>
    where
        T: Default,
    {
        Self::follow(path, move |path| {
            parse(&read_secret(path)?)
                .map_err(|error| StartError::config(format!("{}: {error}", path.display())))
        })
    }

    /// Follows a file that admits callers, and that `load` reads.
    pub(crate) fn follow(
        path: &Path,
        load: impl Fn(&Path) -> Result<T, StartError> + Send + Sync + 'static,
    ) -> Result<Self, StartError>
    where
        T: Default,
    {
        let path = path.to_owned();
        let file = Self::watch(vec![path.clone()], move || load(&path))?;
        Ok(Self { empty: Some(Arc::default()), ..file })
    }

    /// Calls `load` now, and again after any of the files has changed.
    pub(super) fn watch(
        paths: Vec<PathBuf>,
        load: impl Fn() -> Result<T, StartError> + Send + Sync + 'static,
    ) -> Result<Self, StartError> {
        // The stamps come first, so that a change during the reading is seen at the next check.
        let stamps = stamps(&paths);
        let now = Instant::now();
        let loaded = Loaded { value: Arc::new(load()?), stamps, checked: now, confirmed: now };
        Ok(Self { paths, load: Box::new(load), loaded: Mutex::new(loaded), empty: None })
    }

    /// Returns the newest valid content, but no credentials from a file that stays invalid.
    pub(crate) fn current(&self) -> Arc<T> {
        self.current_at(Instant::now())
    }

    /// Returns whether the files have changed and cannot be loaded.
    pub(crate) fn reload_fails(&self) -> bool {
        // Called for its effect: it checks the files if a check is due.
        self.current();
        let loaded = sync::lock(&self.loaded);
        loaded.confirmed < loaded.checked
    }

    fn current_at(&self, now: Instant) -> Arc<T> {
        let mut loaded = sync::lock(&self.loaded);
        if now.duration_since(loaded.checked) >= RELOAD_PAUSE {
            loaded.checked = now;
            match self.reload_if_changed(&mut loaded) {
                Ok(()) => loaded.confirmed = now,
                // The old stamps stay, so the attempt and the warning repeat until the file is valid.
                Err(error) if self.empty.is_some() => {
                    tracing::error!(%error, "cannot reload; its credentials end within {RELOAD_GRACE:?}")
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot reload; the old content stays in force")
                }
            }
        }
        // The person who removed or broke the file may have meant to revoke a credential.
        let is_stale = now.duration_since(loaded.confirmed) > RELOAD_GRACE;
        Arc::clone(self.empty.as_ref().filter(|_| is_stale).unwrap_or(&loaded.value))
    }

    fn reload_if_changed(&self, loaded: &mut Loaded<T>) -> Result<(), StartError> {
        let stamps = stamps(&self.paths);
        if stamps != loaded.stamps {
            loaded.value = Arc::new((self.load)()?);
            // The stamps change only after a success, so a failed load is tried again.
            loaded.stamps = stamps;
            tracing::info!(files = ?self.paths, "reloaded");
        }
        Ok(())
    }
}

/// Compares in a time that does not depend on where the secrets differ.
pub(crate) fn secrets_equal(left: &[u8], right: &[u8]) -> bool {
    // Digests have one length, so there is no early exit for secrets of different lengths.
    Sha256::digest(left)[..].ct_eq(&Sha256::digest(right)[..]).into()
}

/// Reads a text file that other users must not be able to open.
pub(super) fn read_secret(path: &Path) -> Result<Zeroizing<String>, StartError> {
    require_private(path)?;
    quorate_sdk::file::read_text(path, MAX_FILE).map_err(StartError::config)
}

/// Fails if other users can open the file.
pub(super) fn require_private(path: &Path) -> Result<(), StartError> {
    // A pipe can be opened only once, and keeps nothing for others to read.
    if path.is_file() {
        let exposure = File::open(path).and_then(|file| quorate_host::exposure(&file));
        if let Some(exposed) = exposure.map_err(|error| StartError::io(path.display(), &error))? {
            return Err(StartError::config(format!("{}: {exposed}", path.display())));
        }
    }
    Ok(())
}

fn stamps(paths: &[PathBuf]) -> Vec<Option<Stamp>> {
    let stamp = |path| {
        // This follows symbolic links, which Kubernetes swaps to update a mounted secret.
        let file = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
        Some((file.ino(), file.size(), file.ctime(), file.ctime_nsec()))
    };
    paths.iter().map(stamp).collect()
}

/// Bytes of a file: room for a system's whole bundle of authorities.
pub(super) const MAX_FILE: u64 = 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    fn number(text: &str) -> Result<u32, String> {
        text.trim().parse().map_err(|_| "not a number".into())
    }

    #[test]
    fn only_valid_replacements_take_effect() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "1").unwrap();
        let secret = SecretFile::open(file.path(), number).unwrap();
        let mut now = Instant::now();
        for (text, expected) in [("\u{feff}22\r\n", 22), ("broken", 22), ("333", 333)] {
            fs::write(&file, text).unwrap();
            now += RELOAD_PAUSE;
            assert_eq!(*secret.current_at(now), expected);
        }
    }

    #[test]
    fn readable_secret_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
        let error = SecretFile::open(file.path(), number).err().unwrap();
        assert!(error.to_string().contains("chmod"), "{error}");
    }

    #[test]
    fn credentials_end_with_their_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "1").unwrap();
        let secret = SecretFile::open(file.path(), number).unwrap();
        let start = Instant::now();
        assert_eq!(*secret.current_at(start + 2 * RELOAD_GRACE), 1);
        let moved = tempfile::NamedTempFile::new().unwrap();
        fs::rename(&file, &moved).unwrap();
        assert_eq!(*secret.current_at(start + 3 * RELOAD_GRACE), 1);
        assert_eq!(*secret.current_at(start + 3 * RELOAD_GRACE + RELOAD_PAUSE), 0);
        fs::rename(&moved, &file).unwrap();
        assert_eq!(*secret.current_at(start + 4 * RELOAD_GRACE), 1);
    }
}
