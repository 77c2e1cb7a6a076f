//! Finds the files of an old home that was copied, moved or mounted elsewhere.
//!
//! Its `node.toml` may have absolute paths into the place where it ran. That place now has another
//! state or another node, which must be neither dealt nor retired in the copy's name.

use super::RecoveryError;
use crate::setup::config::{self, Config, KekSource};
use std::path::{Path, PathBuf};

/// Loads the configuration of an old home, with paths that lead to its own files.
pub(super) fn load_config(home: &Path) -> Result<Config, RecoveryError> {
    let mut config = Config::load(home)?;
    let kek = match &mut config.kek {
        KekSource::File(file) | KekSource::PassphraseFile(file) => Some(file),
        KekSource::Credential(_) => None,
    };
    for path in [&mut config.identity, &mut config.store, &mut config.roster].into_iter().chain(kek)
    {
        if let Some(own) = counterpart(home, path) {
            *path = own;
        }
    }
    // Snapshots may leave out the KEK, and a roster proves itself. So those two may be another home's.
    for path in [&config.identity, &config.store] {
        if other_home(home, path).is_some() {
            return Err(RecoveryError::OtherHome { home: home.to_owned(), path: path.clone() });
        }
    }
    Ok(config)
}

/// Returns the innermost home that contains a file.
pub(super) fn enclosing_home(path: &Path) -> Option<PathBuf> {
    let path = path.canonicalize().ok()?;
    path.ancestors().skip(1).find(|dir| dir.join(config::FILE).exists()).map(Path::to_owned)
}

fn other_home(home: &Path, path: &Path) -> Option<PathBuf> {
    enclosing_home(path).filter(|found| home.canonicalize().is_ok_and(|home| home != *found))
}

/// Returns the file in `home` for an absolute path that is gone or leads into another home. Any other
/// path stands, such as that of a store on its own volume.
fn counterpart(home: &Path, path: &Path) -> Option<PathBuf> {
    if path.starts_with(home) || path.exists() && other_home(home, path).is_none() {
        return None;
    }
    // The former home is one of the ancestors. The longest rest that exists here is the best match.
    let rests = path.ancestors().skip(1).filter_map(|former| path.strip_prefix(former).ok());
    rests.map(|rest| home.join(rest)).filter(|own| own.exists()).last()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    /// Makes a home with a store, whose settings name `store`.
    fn lay_out(home: &Path, store: &Path) {
        fs::create_dir_all(home.join("store")).unwrap();
        fs::write(home.join(config::FILE), format!("store = {store:?}")).unwrap();
    }

    #[test]
    fn copy_never_leads_into_its_original() {
        let dir = tempfile::tempdir().unwrap();
        let (original, copy) = (dir.path().join("node"), dir.path().join("copy"));
        lay_out(&copy, &original.join("store"));
        assert_eq!(load_config(&copy).unwrap().store, copy.join("store"), "the original is gone");
        lay_out(&original, &original.join("store"));
        for home in [&original, &copy] {
            assert_eq!(load_config(home).unwrap().store, home.join("store"));
        }
        fs::remove_dir(copy.join("store")).unwrap();
        assert!(matches!(load_config(&copy), Err(RecoveryError::OtherHome { .. })));
        std::os::unix::fs::symlink(original.join("store"), copy.join("store")).unwrap();
        assert!(matches!(load_config(&copy), Err(RecoveryError::OtherHome { .. })));
    }

    #[test]
    fn store_on_its_own_volume_stands() {
        let dir = tempfile::tempdir().unwrap();
        let (home, store) = (dir.path().join("node"), dir.path().join("volume/store"));
        fs::create_dir_all(&store).unwrap();
        lay_out(&home, &store);
        assert_eq!(load_config(&home).unwrap().store, store);
    }
}
