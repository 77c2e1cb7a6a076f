//! Creation of a store. A crash leaves either a whole store or a directory that counts as empty.

use quorate_audit::Chain;
use quorate_host::stray;
use std::{
    fs, io,
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::{
    Opening, StoreError,
    audit_log::AuditLog,
    disk::{Disk, unreadable},
    engine::{Changes, Engine},
    format::Format,
    kek::{Kek, Stretch},
    keyring::Keyring,
    manifest::{Claims, Manifest, Slots},
    merkle::Index,
    open::{LOCK, audit_dir, lock, lock_file, sled_dir, wrapping_key},
    record::MANIFEST_KEY,
    seal::Owner,
};

/// Creates an empty store in a vacant directory.
pub(crate) fn create(disk: &Arc<Disk>, dir: &Path, opening: &Opening) -> Result<(), StoreError> {
    must_be_vacant(dir)?;
    if dir.exists() { create_inside(disk, dir, opening) } else { create_beside(disk, dir, opening) }
}

/// Whether a directory has no part of a store that a node could have used. It may be missing, or
/// hold stray files or an unfinished store.
pub(crate) fn is_vacant(dir: &Path) -> Result<bool, StoreError> {
    Ok(occupant(dir)?.is_none())
}

/// Refuses a directory that has a store, or names the file that is in the way of a new one.
fn must_be_vacant(dir: &Path) -> Result<(), StoreError> {
    match occupant(dir)? {
        None => Ok(()),
        Some(_) if has_parts(dir) => Err(StoreError::NotEmpty { path: dir.to_owned() }),
        Some(path) => Err(StoreError::in_the_way(
            path,
            "a new store needs an empty directory: remove this file, or name another directory",
        )),
    }
}

/// Whether a directory has any of the files of a store.
pub(crate) fn has_parts(dir: &Path) -> bool {
    parts(dir).iter().any(|path| path.exists())
}

/// Returns an entry that keeps the directory from being vacant.
fn occupant(dir: &Path) -> Result<Option<PathBuf>, StoreError> {
    let entries = match fs::read_dir(dir) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        entries => entries.map_err(|e| unreadable(dir, "list", &e))?,
    };
    if dir.join(UNFINISHED).exists() {
        return Ok(None);
    }
    for entry in entries {
        let path = entry.map_err(|e| unreadable(dir, "list", &e))?.path();
        if !stray::is_stray(&path) && !path.ends_with(LOCK) {
            return Ok(Some(path));
        }
    }
    Ok(None)
}

/// Builds the store under a marker. The directory may be a mount point, which no rename replaces.
fn create_inside(disk: &Arc<Disk>, dir: &Path, opening: &Opening) -> Result<(), StoreError> {
    let _lock = lock(dir)?;
    // Another process may have finished a store since the first check.
    must_be_vacant(dir)?;
    // A platform may own the volume's root, and then its permissions stay.
    let _ = fs::set_permissions(dir, fs::Permissions::from_mode(0o700));
    let marker = dir.join(UNFINISHED);
    if marker.exists() {
        parts(dir).iter().try_for_each(|path| remove(path))?;
    } else {
        disk.create(&marker)?;
    }
    disk.sync_dir(dir)?;
    fill(disk, dir, opening)?;
    disk.sync_dir(dir)?;
    // With this removal the store exists, and all its files are durable by now.
    disk.remove(&marker)?;
    disk.sync_dir(dir)
}

/// Builds the store beside its place, and renames it.
fn create_beside(disk: &Arc<Disk>, dir: &Path, opening: &Opening) -> Result<(), StoreError> {
    let scratch = scratch_path(dir);
    // An interrupted creation has left this folder. No node has ever used it.
    if scratch.exists() {
        fs::remove_dir_all(&scratch).map_err(|e| unreadable(&scratch, "remove", &e))?;
    }
    // The parent of a bare name is the empty path, which cannot be opened for the sync.
    let parent = dir.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
    fs::create_dir_all(parent).map_err(|e| unreadable(parent, "make", &e))?;
    let mut builder = fs::DirBuilder::new();
    builder.mode(0o700).create(&scratch).map_err(|e| unreadable(&scratch, "make", &e))?;
    fill(disk, &scratch, opening)?;
    disk.sync_dir(&scratch)?;
    // With this rename the store exists, and all its files are durable by now.
    disk.rename(&scratch, dir)?;
    disk.sync_dir(parent)
}

fn fill(disk: &Arc<Disk>, dir: &Path, opening: &Opening) -> Result<(), StoreError> {
    let owner = Owner { node: opening.node, cluster: opening.cluster };
    let stretch = matches!(opening.kek, Kek::Passphrase(_)).then(Stretch::fresh);
    let kek = wrapping_key(dir, opening, stretch.as_ref())?;
    let format = Format::new(&owner, &opening.identity.public(), stretch);
    disk.replace(&Format::path(dir), &format.encode())?;
    disk.sync_path(&lock_file(dir)?.1)?;
    Keyring::create(disk, dir, owner, kek)?;
    AuditLog::create(disk, &audit_dir(dir), &owner)?;
    // Even an empty store has a manifest, so a missing one always means damage.
    let claims = Claims { count: 0, root: Index::new().root(), audit: Chain::new() };
    let first = Manifest::next(None, claims, &owner, &opening.identity);
    let engine = Engine::create(Arc::clone(disk), &sled_dir(dir))?;
    engine.apply(&Changes::from([(MANIFEST_KEY.to_vec(), Some(first.bytes().to_vec()))]))?;
    // sled writes when it closes, so close it before the directory is synced.
    drop(engine);
    disk.sync_dir(&sled_dir(dir))?;
    Slots::create(disk, dir)?.write(disk, &first)
}

/// The files and folders that every store has.
fn parts(dir: &Path) -> [PathBuf; 5] {
    [Format::path(dir), Keyring::path(dir), Slots::path(dir), sled_dir(dir), audit_dir(dir)]
}

fn remove(path: &Path) -> Result<(), StoreError> {
    let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    match removed {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(unreadable(path, "remove", &e)),
        _ => Ok(()),
    }
}

fn scratch_path(dir: &Path) -> PathBuf {
    // With a trailing slash, the scratch folder would be inside the folder that it becomes.
    let mut name = dir.components().as_path().as_os_str().to_owned();
    name.push(".creating");
    name.into()
}

/// The file that marks a store as unfinished. No node has used such a store.
const UNFINISHED: &str = "store.unfinished";
