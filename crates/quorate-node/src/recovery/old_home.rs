//! The home of a stopped node, opened to read what is left in it.

use super::{RecoveryError, disk, paths};
use crate::setup::{
    config::{self, Config},
    enrol::{self, MAX_ROSTER},
    home,
    kek::{self, KekError, Membership},
    succession::FORMER,
};
use quorate_crypto::IdentityKey;
use quorate_recovery::Share;
use quorate_store::{Kek, Limits, Opening, SalvagedStore, SledStore, Store, StoreError};
use quorate_types::{Cluster, NodeEntry, NodeIndex, RosterChain, cluster_bundle};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Begins the name of the folder in which a guided recovery keeps the old home.
pub const BEFORE_RECOVERY: &str = "before-recovery-";

/// What an old home holds.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct DiskSummary {
    /// The home.
    pub home: PathBuf,
    /// Its node.
    pub node: NodeEntry,
    /// The number of shares that match their commitments.
    pub shares: usize,
    /// The length of its audit log; 0 if that is unknown.
    pub log_length: u64,
}

pub(super) struct OldHome {
    pub(super) path: PathBuf,
    pub(super) config: Config,
    pub(super) identity: IdentityKey,
    pub(super) entry: NodeEntry,
    pub(super) cluster: Cluster,
    pub(super) store: SalvagedStore,
    kek: Kek,
    membership: Membership,
}

impl OldHome {
    /// Opens the named homes, and after them those that renewals and recoveries have left inside them.
    /// `warn` gets each inner home that cannot be read.
    pub(super) fn open_all(
        paths: &[PathBuf],
        mut warn: impl FnMut(String),
    ) -> Result<Vec<Self>, RecoveryError> {
        let mut homes = paths.iter().map(|path| Self::open(path)).collect::<Result<Vec<_>, _>>()?;
        let mut seen: Vec<_> = paths.iter().map(|path| path.canonicalize().ok()).collect();
        for path in paths.iter().flat_map(|path| inner_homes(path)) {
            let real = path.canonicalize().ok();
            if !seen.contains(&real) {
                seen.push(real);
                homes.extend(Self::open_inner(&path, &mut warn));
            }
        }
        Ok(homes)
    }

    fn open_inner(path: &Path, mut warn: impl FnMut(String)) -> Option<Self> {
        let warn = |error| warn(format!("{path:?} may hold shares, and is left out: {error}"));
        Self::open(path).map_err(warn).ok()
    }

    /// Opens a home without changing it, whatever its node's state.
    pub(super) fn open(path: &Path) -> Result<Self, RecoveryError> {
        let config = paths::load_config(path)?;
        // Whoever had the disk could have chosen the program.
        if let Ok(Some(command)) = crate::setup::kek_command::KekCommand::from_source(&config.kek)
            && std::env::var_os("QUORATE_RUN_KEK_COMMAND").is_none_or(|value| value != "1")
        {
            return Err(RecoveryError::OldKekCommand(path.to_owned(), command.words().to_vec()));
        }
        let kek = kek::unlock(&config.kek, &config.identity);
        let kek = kek.map_err(|error| RecoveryError::OldKek(path.to_owned(), Box::new(error)))?;
        let (identity, membership) = kek::open(&config.identity, &kek)?;
        let no_roster = || RecoveryError::NoRoster(path.to_owned());
        let bundle = path.join(cluster_bundle::FILE);
        let file = read_chain(&config.roster).or_else(|| read_chain(&bundle));
        let fingerprint = match &file {
            Some(cluster) => *cluster.fingerprint(),
            None => enrol::pin(path)?.ok_or_else(no_roster)?,
        };
        let opening = |node| Opening {
            node,
            cluster: *fingerprint.as_bytes(),
            identity: identity.clone(),
            kek: kek.clone(),
            limits: Limits::default(),
            on_poison: None,
        };
        let listed = file.as_ref().and_then(|cluster| cluster.entry_of(&identity.public()));
        let index = listed.map(|entry| entry.index).or(NodeIndex::new(1).ok());
        let store = salvage(&config.store, index.ok_or_else(no_roster)?, opening);
        let store = store.map_err(|error| match error {
            StoreError::InUse { .. } => RecoveryError::Running(path.to_owned()),
            error => RecoveryError::Store(Box::new(error)),
        })?;
        let cluster = newest(disk::rosters(&store), file).ok_or_else(no_roster)?;
        let entry = cluster.entry_of(&identity.public()).ok_or_else(no_roster)?.clone();
        Ok(Self { path: path.to_owned(), config, identity, entry, cluster, store, kek, membership })
    }

    pub(super) fn shares(&self) -> Vec<Share> {
        disk::shares(&self.store, &self.identity)
    }

    /// Returns a value that is greater for a later copy of a node. A successor begins a new log, but
    /// under a later roster.
    pub(super) fn progress(&self) -> (usize, u64) {
        (self.cluster.chain().len(), self.store.audit_head().0)
    }

    pub(super) fn summary(&self, shares: usize) -> DiskSummary {
        let (log_length, _) = self.store.audit_head();
        DiskSummary { home: self.path.clone(), node: self.entry.clone(), shares, log_length }
    }

    /// Names the identity and the store if they lie outside the home, where a copy shares them with
    /// its original.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let paths = [&self.config.identity, &self.config.store].into_iter();
        paths.filter(|path| paths::enclosing_home(path).is_none()).map(|path| {
            let (home, path) = (self.path.display(), path.display());
            format!("{home} uses {path}; if it is a snapshot, correct that path in its node.toml")
        })
    }

    /// Marks the identity, so that the home never starts again. Its store stays as it is.
    pub(super) fn retire(&self) -> Result<(), KekError> {
        if self.membership == Membership::Retired {
            return Ok(());
        }
        kek::mark(&self.config.identity, &self.identity, &self.kek, Membership::Retired)
    }
}

/// Returns the homes that renewals and recoveries have left inside a home. `warn` gets each one that
/// cannot be read.
pub fn earlier_homes(home: &Path, mut warn: impl FnMut(String)) -> Vec<PathBuf> {
    let mut homes = inner_homes(home);
    homes.retain(|path| OldHome::open_inner(path, &mut warn).is_some());
    homes
}

/// Finds the earlier homes inside a home. It follows no link, which could lead to any other node.
fn inner_homes(home: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(home).into_iter().flatten().flatten() {
        let (name, path) = (entry.file_name(), entry.path());
        if (name == FORMER || name.to_string_lossy().starts_with(BEFORE_RECOVERY))
            && entry.file_type().is_ok_and(|kind| kind.is_dir())
            && [config::FILE, "store"].iter().any(|part| path.join(part).exists())
        {
            found.extend(inner_homes(&path));
            found.push(path);
        }
    }
    found.sort();
    found
}

/// Returns the chain in a roster file or a bundle, if that is intact.
pub(super) fn read_chain(path: &Path) -> Option<Cluster> {
    let chain = RosterChain::from_text(&home::read_text(path, MAX_ROSTER).ok()?).ok()?;
    Cluster::from_genesis(&chain.0).ok()
}

fn salvage(
    dir: &Path,
    index: NodeIndex,
    opening: impl Fn(NodeIndex) -> Opening,
) -> Result<SalvagedStore, StoreError> {
    SledStore::salvage(dir, opening(index)).or_else(|error| {
        // Without a roster file only the store knows its index. It still checks the identity.
        let StoreError::OtherNode { got, .. } = &error else { return Err(error) };
        let Ok(own) = NodeIndex::new(*got) else { return Err(error) };
        SledStore::salvage(dir, opening(own))
    })
}

/// Returns the longer chain. If the two have forked, the stored one counts, as it does at a start.
fn newest(stored: Option<Cluster>, file: Option<Cluster>) -> Option<Cluster> {
    match (stored, file) {
        (Some(stored), Some(file)) => stored.extended(file.chain()).ok().flatten().or(Some(stored)),
        (stored, file) => stored.or(file),
    }
}
