//! Opening of a store. Damage is refused, never skipped or re-initialised.

use quorate_crypto::{IdentityKey, SecretBytes, ShareIndex};
use std::{
    fs,
    fs::File,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::{
    StoreError,
    audit_log::AuditLog,
    commit::Live,
    copies,
    create::is_vacant,
    disk::{Disk, OnPoison, open_existing, temporary_path, unreadable},
    engine::{Engine, cache_for},
    format::Format,
    kek::{Kek, Stretch},
    keyring::Keyring,
    lock,
    manifest::{Manifest, Slots},
    medium,
    read::{Census, Reading, census},
    read_ahead::ReadAhead,
    room::{Limits, Room},
    seal::Owner,
};

/// The identity, keys and settings with which a node opens its store.
pub struct Opening {
    /// The node's index in the roster.
    pub node: ShareIndex,
    /// The fingerprint of the node's cluster.
    pub cluster: [u8; 32],
    /// The key that signs the manifest.
    pub identity: IdentityKey,
    /// Opens the key file.
    pub kek: Kek,
    /// The free space below which writes are refused.
    pub limits: Limits,
    /// Called once after a failed write, on the thread that wrote. A node exits here with code 70,
    /// since every later store call would fail.
    pub on_poison: Option<OnPoison>,
}

/// A store's parts, verified against one another.
pub(crate) struct Parts {
    pub(crate) owner: Owner,
    pub(crate) identity: IdentityKey,
    pub(crate) disk: Arc<Disk>,
    pub(crate) engine: Engine,
    pub(crate) slots: Slots,
    pub(crate) audit: AuditLog,
    pub(crate) live: Live,
    pub(crate) room: Room,
    /// Held while the store is open. The operating system releases it when the process ends.
    pub(crate) lock: File,
}

/// Opens a store and verifies it: the records against the manifest, the keys against the epochs,
/// the newest audit segments against the manifest's head, and older ones by their closing records.
pub(crate) fn open(disk: Arc<Disk>, dir: &Path, opening: Opening) -> Result<Parts, StoreError> {
    // The disk may just not be mounted. A node that started empty would forget what it has signed,
    // and could sign the opposite.
    if is_vacant(dir)? {
        return Err(StoreError::Missing { path: dir.to_owned() });
    }
    let owner = Owner { node: opening.node, cluster: opening.cluster };
    let public = opening.identity.public();
    // Check the owner first, so that a wrong path changes nothing in another node's store.
    let format = Format::read(dir)?;
    format.belongs_to(dir, &owner, &public)?;
    // The steps below change files, which would damage the store of a running process.
    let lock = lock(dir)?;
    // A crash during a check of the medium leaves a copy, which only takes room.
    let _ = fs::remove_dir_all(dir.join(medium::SCRATCH));
    let room = Room::new(dir, opening.limits);
    // sled writes while it opens, so a full disk needs the reserve now.
    room.give_back_if_full();
    remove_temporaries(&disk, dir)?;
    // A killed process's writes may be in the page cache only. Make them durable before relying on
    // them. The engine and the audit log do the same for their files.
    for file in [Keyring::path(dir), Slots::path(dir)] {
        disk.sync(&open_existing(&file)?)?;
    }
    disk.sync_dir(dir)?;

    // The KEK is checked before sled opens, so a wrong one leaves sled's files untouched.
    let kek = wrapping_key(dir, &opening, format.stretch.as_ref())?;
    let mut keyring = Keyring::open(dir, owner, kek, opening.kek.kind())?;
    let slots = Slots::open(dir)?;
    let newest = slots.newest(&owner, &public)?;

    let _read_ahead = ReadAhead::start(&sled_dir(dir).join("db"));
    let engine = Engine::open(Arc::clone(&disk), &sled_dir(dir), cache_for(newest.count))?;
    // Verification: the records against the manifest, then their keys, then the audit log.
    let reading = Reading { engine: &engine, owner: &owner, keyring: &keyring };
    let mut census = census(&reading, newest.count)?;
    let manifest = verify_manifest(&engine, &mut census, &slots, &newest, |bytes| {
        Manifest::verify(bytes, &owner, &public)
    })?;
    census.opened?;
    let audit = AuditLog::open(
        Arc::clone(&disk),
        Room::new(dir, opening.limits),
        &audit_dir(dir),
        owner,
        &manifest.audit,
        &census.log,
        segment_len(),
    )?;

    // Everything is verified, so it is now safe to repair the effects of a crash.
    if manifest != newest {
        // sled is one manifest ahead, so the crash came just before this write.
        slots.write(&disk, &manifest)?;
    }
    let Census { index, sealed, .. } = census;
    // This completes an erasure that a crash interrupted before the key file was rewritten.
    if keyring.has_leftovers(|epoch| sealed.contains_key(epoch)) {
        keyring.retain(|epoch| sealed.contains_key(epoch));
        keyring.rewrite(&disk)?;
    }
    room.set_aside();
    copies::warn(dir);
    let live = Live { index, keyring, sealed, manifest };
    let identity = opening.identity;
    Ok(Parts { owner, identity, disk, engine, slots, audit, live, room, lock })
}

/// Checks the live records against sled's manifest, and that manifest against the slots.
fn verify_manifest(
    engine: &Engine,
    census: &mut Census,
    slots: &Slots,
    newest: &Manifest,
    verify: impl Fn(&[u8]) -> Option<Manifest>,
) -> Result<Manifest, StoreError> {
    let refuse = |what: String| Err(StoreError::corrupt(engine.dir(), what));
    let Some(bytes) = &census.manifest else {
        return refuse(format!(
            "sled has lost the manifest; its log was cut or changed (expected number {})",
            newest.sequence
        ));
    };
    let Some(manifest) = verify(bytes) else {
        return refuse("the manifest in sled is not signed by this node".into());
    };
    // After damage to its log, sled can open in an older state that is consistent in itself. Only
    // the slots outside sled reveal that.
    slots.admit(newest, &manifest)?;
    let count = census.index.count();
    let root = census.index.root();
    if count != manifest.count {
        return refuse(format!(
            "sled holds {count} physical records, manifest {} says {}",
            manifest.sequence, manifest.count
        ));
    }
    // Each record's checksum passed, so only the root reveals an old but intact record.
    if root != manifest.root {
        return refuse(format!(
            "a record is intact, but does not match manifest {}: an older one was put back",
            manifest.sequence
        ));
    }
    Ok(manifest)
}

pub(crate) fn wrapping_key(
    dir: &Path,
    opening: &Opening,
    stretch: Option<&Stretch>,
) -> Result<SecretBytes<32>, StoreError> {
    opening.kek.wrapping_key(&opening.cluster, stretch).ok_or_else(|| StoreError::KekKind {
        path: dir.to_owned(),
        expected: if stretch.is_some() { "passphrase" } else { "key" },
        got: opening.kek.kind(),
    })
}

/// Locks the store, and waits briefly if another process holds the lock.
pub(crate) fn lock(dir: &Path) -> Result<File, StoreError> {
    let (file, path) = lock_file(dir)?;
    match lock::exclusive(&file) {
        Ok(()) => Ok(file),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(StoreError::InUse { path: dir.to_owned() }),
        Err(e) => Err(unreadable(&path, "lock", &e.into())),
    }
}

/// Opens the lock file. It has no content, so a missing one is simply created.
pub(crate) fn lock_file(dir: &Path) -> Result<(File, PathBuf), StoreError> {
    let path = dir.join(LOCK);
    let mut options = File::options();
    options.read(true).write(true).create(true).truncate(false).mode(0o600);
    let file = options.open(&path).map_err(|e| unreadable(&path, "open", &e))?;
    Ok((file, path))
}

/// Removes the file that a crash in [`Disk::replace`] leaves.
fn remove_temporaries(disk: &Disk, dir: &Path) -> Result<(), StoreError> {
    let temporary = temporary_path(&Keyring::path(dir));
    if temporary.exists() { disk.remove(&temporary) } else { Ok(()) }
}

pub(crate) fn sled_dir(dir: &Path) -> PathBuf {
    dir.join("sled")
}

pub(crate) fn audit_dir(dir: &Path) -> PathBuf {
    dir.join("audit")
}

/// The name of the lock file.
pub(crate) const LOCK: &str = "lock";

/// The size in bytes at which the audit log begins a new file. A start reads one or two files.
#[cfg(not(test))]
const fn segment_len() -> u64 {
    64 << 20
}

#[cfg(test)]
use crate::tests::segment_len;
