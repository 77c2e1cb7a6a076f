//! Joins a node to its cluster: creates the store, marks the identity file, and pins the
//! fingerprint.
//!
//! The mark is in the identity file because a node cannot run without that file. A marked identity
//! without a store means that the store was lost, and the node refuses to start over.

use super::{
    config::Config,
    home::{self, HomeError},
    kek::{self, KekError, Membership},
};
use quorate_crypto::IdentityKey;
use quorate_store::{Kek, Limits, OnPoison, Opening, SledStore, StoreError};
use quorate_types::{
    Cluster, CodecError, Fingerprint, NameError, NodeEntry, RosterChain, RosterError,
};
use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};
use thiserror::Error;

/// The name of the pin in a home.
pub const PIN: &str = "fingerprint";
/// The largest roster file, which is the limit of the armor format.
pub(crate) const MAX_ROSTER: u64 = quorate_types::armor::MAX_TEXT as u64;

/// An error in joining or finding the cluster.
#[derive(Debug, Error)]
pub enum EnrolError {
    /// The key-encryption key or the identity cannot be loaded.
    #[error(transparent)]
    Kek(#[from] KekError),
    /// Roster or pin cannot be read or written.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The roster's file is damaged.
    #[error("{path}: {error}")]
    Codec {
        /// The path of the file.
        path: PathBuf,
        /// The cause of the error.
        error: CodecError,
    },
    /// The roster is refused.
    #[error("{path}: {error}")]
    Roster {
        /// The path of the file.
        path: PathBuf,
        /// The cause of the error.
        error: RosterError,
    },
    /// The pin, or the file with the founders, is damaged.
    #[error("{path}: {error}")]
    Pin {
        /// The path of the file.
        path: PathBuf,
        /// The cause of the error.
        error: NameError,
    },
    /// The roster belongs to another cluster than the administrator expected.
    #[error("the roster's fingerprint is {got}, expected {expected}: this is another cluster")]
    Fingerprint {
        /// The fingerprint that the administrator gave.
        expected: Fingerprint,
        /// The fingerprint of the roster.
        got: Fingerprint,
    },
    /// The roster does not have this node.
    #[error(
        "the newest roster has no node with this identity ({0}…): give the operators this node's \
         public part (quorate-node init), or take their newest roster"
    )]
    NotInRoster(String),
    /// The store cannot be created or opened.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A node in its cluster.
#[derive(Clone, Debug)]
pub(crate) struct Place {
    pub(crate) cluster: Cluster,
    pub(crate) me: NodeEntry,
}

/// Reads the roster chain and verifies it against the pin. Without a pin it trusts the first
/// roster.
pub(crate) fn find_place(
    config: &Config,
    home: &Path,
    identity: &IdentityKey,
    membership: Membership,
) -> Result<Place, EnrolError> {
    let path = &config.roster;
    let text = home::read_text(path, MAX_ROSTER)?;
    let chain = RosterChain::from_text(&text)
        .map_err(|error| EnrolError::Codec { path: path.clone(), error })?;
    let cluster = match pin(home)? {
        Some(fingerprint) => Cluster::verify(&fingerprint, &chain.0),
        None => Cluster::from_genesis(&chain.0),
    }
    .map_err(|error| EnrolError::Roster { path: path.clone(), error })?;
    let cluster = super::succession::with_renewed(home, cluster);
    let public = identity.public();
    // A removed node must still start, so that it can learn which shares to erase.
    let me = match membership {
        Membership::New => cluster.roster().node_by_identity(&public),
        Membership::Joined => cluster.entry_of(&public),
        Membership::Retired => return Err(retired(&config.identity).into()),
    };
    let me = me.cloned();
    let me = me.ok_or_else(|| EnrolError::NotInRoster(public.to_string()[..16].to_owned()))?;
    Ok(Place { cluster, me })
}

fn retired(identity: &Path) -> HomeError {
    let text = "this node's shares were dealt in a recovery, so it never serves again; start the new \
                home that `quorate-node recovery deal` was given";
    HomeError::Io { path: identity.to_owned(), action: "use", error: std::io::Error::other(text) }
}

/// Opens the node's store. The first start creates it, marks the identity as joined, and pins the
/// cluster.
pub(crate) fn open_store(
    config: &Config,
    home: &Path,
    place: &Place,
    identity: &IdentityKey,
    membership: Membership,
    kek: Kek,
    on_poison: Option<OnPoison>,
) -> Result<SledStore, EnrolError> {
    let identity_kek = kek.clone();
    let opening = Opening {
        node: place.me.index,
        cluster: *place.cluster.fingerprint().as_bytes(),
        identity: identity.clone(),
        kek,
        limits: Limits::default(),
        on_poison,
    };
    let pinned = pin(home)?.is_some();
    let new = membership == Membership::New;
    // A crash can leave a store beside an unmarked identity. That store has no share yet, so it is
    // safe to open.
    let store = if new && !pinned && !SledStore::exists(&config.store) {
        SledStore::create(&config.store, opening)?
    } else {
        SledStore::open(&config.store, opening)?
    };
    // After a crash here the next start opens the store and marks the identity.
    if new {
        kek::mark(&config.identity, identity, &identity_kek, Membership::Joined)?;
    }
    // After a crash here the next start writes the pin. Until then the store binds the cluster.
    if !pinned {
        let fingerprint = format!("{}\n", place.cluster.fingerprint());
        match home::write_new(&home.join(PIN), fingerprint.as_bytes(), 0o644) {
            Err(HomeError::Io { error, .. }) if error.kind() == ErrorKind::ReadOnlyFilesystem => {
                // The store has the fingerprint too, and opens for no other cluster.
                tracing::warn!("the home is read-only: the cluster is pinned in the store alone");
            }
            written => written?,
        }
        tracing::info!(fingerprint = %place.cluster.fingerprint(), "joined the cluster");
    }
    Ok(store)
}

/// Joins a node to its cluster without starting it. `expected` is a fingerprint from a trusted
/// channel. [`crate::Node::start`] joins too, but trusts the roster file.
///
/// # Errors
/// [`EnrolError`].
pub fn enrol(
    home: &Path,
    config: &Config,
    expected: Option<&Fingerprint>,
) -> Result<Fingerprint, EnrolError> {
    let kek = kek::unlock(&config.kek, &config.identity)?;
    let (identity, membership) = kek::open(&config.identity, &kek)?;
    let place = find_place(config, home, &identity, membership)?;
    let actual = *place.cluster.fingerprint();
    // Compare before the store is created, which binds the node to the cluster permanently.
    if let Some(expected) = expected.filter(|e| **e != actual) {
        return Err(EnrolError::Fingerprint { expected: *expected, got: actual });
    }
    open_store(config, home, &place, &identity, membership, kek, None)?.close()?;
    Ok(actual)
}

/// Copies the roster that a node was enrolled with to the path in its configuration.
///
/// # Errors
/// [`HomeError`], but not for a read-only home.
pub fn keep_roster(config: &Config, given: &Path) -> Result<(), HomeError> {
    // The administrator may have named the configured file itself.
    if std::path::absolute(given).is_ok_and(|given| given == config.roster) {
        return Ok(());
    }
    let text = home::read_text(given, MAX_ROSTER)?;
    match home::replace(&config.roster, text.as_bytes(), 0o644) {
        Err(HomeError::Io { error, .. }) if error.kind() == ErrorKind::ReadOnlyFilesystem => Ok(()),
        written => written,
    }
}

pub(crate) fn pin(home: &Path) -> Result<Option<Fingerprint>, EnrolError> {
    let path = home.join(PIN);
    // Only a missing file means no pin. An unreadable one must not let any roster be trusted.
    if home::must_be_free(&path).is_ok() {
        return Ok(None);
    }
    let text = home::read_text(&path, 256)?;
    text.trim().parse().map(Some).map_err(|error| EnrolError::Pin { path, error })
}
