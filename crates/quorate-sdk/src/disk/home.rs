//! The home directory of a client or operator: its identity, its cluster and its pins.
//!
//! ```text
//! quorate.toml   fingerprint, role, coordinators to use instead of the roster's
//! identity.key   armored identity key, for its owner only (mode 0600)
//! roster.json    the roster chain, armored text
//! pins/          a file for each key version that was ever used
//! withdrawals/   an operator's copies of the orders that withdraw something
//! recoveries/    the recoveries that an operator has signed
//! memberships/   the issuers' statements about the identity
//! tls/           each coordinator's root certificate, for other gRPC libraries
//! detour         the coordinator that has lately answered in place of a silent one
//! addresses      the last addresses of the parties' names
//! operator.card  an operator's public key with a proof, for a roster
//! client.card    a client's public key with a proof, for the cluster's founders
//! founders       the operators who must sign the bundle for which the home waits
//! ```
//!
//! A home may be read-only: see [`Home::open_with_state`].

mod workload;

pub use crate::error::home::HomeError;

use crate::{
    disk::{
        file, founding,
        pins::{Pin, Pins},
        state_folder,
        statements::{self, StatementError, Statements},
        withdrawals,
    },
    error::{PinError, home::CONFIG},
    workload::{Workload, WorkloadSettings},
};
use quorate_crypto::{IdentityKey, envelope::Cost};
use quorate_types::{
    Cluster, Endpoint, Fingerprint, KeyName, KeyVersion, Millis, PartyName, RosterChain,
    SignedMembership, keyfile,
};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// The role of a home's owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The owner uses keys.
    Client,
    /// The owner signs orders.
    Operator,
}

/// The settings in `quorate.toml`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HomeConfig {
    /// The pinned fingerprint of the cluster, in 64 hexadecimal digits. Never change it.
    pub fingerprint: String,
    /// The owner's role: "client" or "operator".
    pub role: Role,
    /// The default threshold for new keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub threshold: Option<u16>,
    /// Addresses of coordinators that replace the roster's. Their keys still come from the roster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub coordinators: Vec<CoordinatorAddress>,
}

/// All settings of `quorate.toml`. [`HomeConfig`] cannot get new fields, because existing programs
/// name all of them.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ConfigFile {
    fingerprint: String,
    role: Role,
    threshold: Option<u16>,
    #[serde(default)]
    renew: Vec<String>,
    workload: Option<WorkloadSettings>,
    /// Stored homes may have this line. It selects nothing: commands always exit that way.
    #[serde(default, rename = "strict")]
    _strict: bool,
    #[serde(default)]
    coordinators: Vec<CoordinatorAddress>,
}

/// An address of a coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CoordinatorAddress {
    /// The address as `host:port`.
    pub endpoint: String,
}

/// The contents of a new home.
#[derive(Debug)]
pub struct NewHome<'a> {
    /// The role of the owner.
    pub role: Role,
    /// The cluster, verified against a fingerprint that a person has compared.
    pub cluster: &'a Cluster,
    /// The owner's identity key.
    pub identity: &'a IdentityKey,
    /// The passphrase that seals the identity key, if any.
    pub passphrase: Option<&'a [u8]>,
    /// The value for [`HomeConfig::threshold`].
    pub threshold: Option<u16>,
    /// The value for [`HomeConfig::coordinators`].
    pub coordinators: Vec<Endpoint>,
}

/// An opened home directory.
#[derive(Clone, Debug)]
pub struct Home {
    dir: PathBuf,
    /// The folder for newer rosters and pins, if that is not `dir`.
    state: Option<PathBuf>,
    config: HomeConfig,
    renew: Vec<String>,
    workload: Option<Workload>,
    cluster: Cluster,
}

impl Home {
    /// Creates a home in `dir`, which must not be one yet.
    ///
    /// # Errors
    /// [`HomeError`].
    pub fn create(dir: impl Into<PathBuf>, new: &NewHome<'_>) -> Result<Self, HomeError> {
        let dir = dir.into();
        // An identity key cannot be recreated, so never overwrite one, even in an unfinished home.
        if dir.join(CONFIG).exists() || dir.join(IDENTITY).exists() {
            return Err(HomeError::Exists(dir));
        }
        file::private_dir(&dir)?;
        write_identity(&dir.join(IDENTITY), new.identity, new.passphrase)?;
        let config = HomeConfig {
            coordinators: (new.coordinators.iter())
                .map(|e| CoordinatorAddress { endpoint: e.to_string() })
                .collect(),
            ..new_config(new.role, new.cluster, new.threshold)
        };
        let home = Self {
            dir,
            state: None,
            config,
            renew: Vec::new(),
            workload: None,
            cluster: new.cluster.clone(),
        };
        home.write_all_but_identity()?;
        Ok(home)
    }

    /// Turns a folder that has an identity key into a home. A read-only folder stays unchanged, and
    /// the home then exists only in memory.
    ///
    /// # Errors
    /// [`HomeError`]; also for a folder that is a home, or has no key.
    pub fn complete(
        dir: impl Into<PathBuf>,
        role: Role,
        cluster: &Cluster,
        threshold: Option<u16>,
    ) -> Result<Self, HomeError> {
        let dir = dir.into();
        if dir.join(CONFIG).exists() {
            return Err(HomeError::Exists(dir));
        }
        let config = new_config(role, cluster, threshold);
        let home = Self {
            dir,
            state: None,
            config,
            renew: Vec::new(),
            workload: None,
            cluster: cluster.clone(),
        };
        // Fail before writing anything if the key is missing or readable by others.
        home.identity_text()?;
        match home.write_all_but_identity() {
            // A later write warns, unless a state folder takes it.
            Err(HomeError::File(error)) if file::is_read_only(&error) => {}
            written => written?,
        }
        Ok(home)
    }

    fn write_all_but_identity(&self) -> Result<(), HomeError> {
        file::private_dir(&self.dir.join(PINS))?;
        let roster = RosterChain(self.cluster.chain().to_vec()).to_text();
        file::replace(&self.dir.join(ROSTER), roster.as_bytes(), 0o644)?;
        // This file marks a directory as a home, so it comes last: a crash leaves no partial home.
        Ok(file::replace(&self.dir.join(CONFIG), self.config_text().as_bytes(), 0o644)?)
    }

    /// Opens a home, and verifies its roster chain from the pinned fingerprint. Completes a home
    /// that waits for its cluster's bundle, if that has arrived ([`crate::founding`]).
    ///
    /// # Errors
    /// [`HomeError`].
    pub fn open(dir: impl Into<PathBuf>) -> Result<Self, HomeError> {
        Self::open_with_state(dir, None)
    }

    /// Opens a home whose pins and newer rosters go to the folder `state`, by default the one that
    /// `QUORATE_STATE` names.
    ///
    /// # Errors
    /// [`HomeError`].
    pub fn open_with_state(
        dir: impl Into<PathBuf>,
        state: Option<&Path>,
    ) -> Result<Self, HomeError> {
        let dir = dir.into();
        let path = dir.join(CONFIG);
        let (config, renew, workload, mut cluster) = match file::read(&path, MAX_CONFIG)? {
            None => {
                // Without a configuration the folder may be a home that waits for its bundle.
                let home = founding::complete(&dir)?;
                (home.config, home.renew, home.workload, home.cluster)
            }
            Some(text) => {
                let bad = |error: String| HomeError::Config { path: path.clone(), error };
                let ConfigFile {
                    fingerprint, role, threshold, renew, workload, coordinators, ..
                } = toml::from_str(&text)
                    .map_err(|e| bad(e.to_string().trim_end().replace('\n', " ")))?;
                // The configuration pins the fingerprint, against which the roster is verified.
                let config = HomeConfig { fingerprint, role, threshold, coordinators };
                let fingerprint: Fingerprint =
                    config.fingerprint.parse().map_err(|e| bad(format!("fingerprint: {e}")))?;
                let cluster = read_roster(&dir.join(ROSTER), &fingerprint)?;
                let workload = workload.map(|settings| settings.check(&dir)).transpose();
                (config, renew, workload.map_err(|e| bad(format!("workload: {e}")))?, cluster)
            }
        };
        let fingerprint = *cluster.fingerprint();
        let state = state_folder::folder(state, &fingerprint);
        if let Some(newer) = state.as_ref().map(|dir| dir.join(ROSTER)).filter(|path| path.exists())
        {
            // The state folder is writable, so its chain is verified from the home's fingerprint.
            let known = read_roster(&newer, &fingerprint)?;
            // A deployment may have updated the read-only home, so either chain can be the newer.
            if known.chain().len() > cluster.chain().len() {
                cluster = known;
            }
        }
        Ok(Self { dir, state, config, renew, workload, cluster })
    }

    /// Returns the folder for what the home's commands write. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn state_dir(&self) -> &Path {
        self.state.as_deref().unwrap_or(&self.dir)
    }

    /// Returns the home's directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the settings from `quorate.toml`.
    #[must_use]
    pub fn config(&self) -> &HomeConfig {
        &self.config
    }

    /// Returns the setting `renew`, which may be empty: a program with its arguments that prints an
    /// issuer's new statement, as `quorate client issue` does.
    #[must_use]
    pub fn renew(&self) -> &[String] {
        &self.renew
    }

    /// Replaces the setting `renew` in memory. Not a stable interface.
    #[doc(hidden)]
    pub fn set_renew(&mut self, command: Vec<String>) {
        self.renew = command;
    }

    /// Replaces the setting `coordinators` in memory. Not a stable interface.
    #[doc(hidden)]
    pub fn set_coordinators(&mut self, endpoints: Vec<String>) {
        self.config.coordinators =
            endpoints.into_iter().map(|endpoint| CoordinatorAddress { endpoint }).collect();
    }

    /// Returns the home's verified roster chain.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Parses the configured addresses of coordinators.
    ///
    /// # Errors
    /// [`HomeError::Config`].
    pub fn coordinators(&self) -> Result<Vec<Endpoint>, HomeError> {
        let parse = |c: &CoordinatorAddress| {
            c.endpoint.parse().map_err(|e| HomeError::Config {
                path: self.dir.join(CONFIG),
                error: format!("coordinators: {e}"),
            })
        };
        self.config.coordinators.iter().map(parse).collect()
    }

    /// Returns whether the identity key needs a passphrase.
    ///
    /// # Errors
    /// [`HomeError`].
    pub fn is_sealed(&self) -> Result<bool, HomeError> {
        Ok(self.workload.is_none() && keyfile::is_sealed(&self.identity_text()?))
    }

    /// Reads the owner's identity key. Refuses a file that other users can read.
    ///
    /// # Errors
    /// [`HomeError`].
    pub fn identity(&self, passphrase: Option<&[u8]>) -> Result<IdentityKey, HomeError> {
        let text = self.identity_text()?;
        keyfile::read(&text, passphrase, &Cost::FLOOR)
            .map_err(|error| HomeError::Identity { path: self.dir.join(IDENTITY), error })
    }

    /// Stores a longer roster chain of the same cluster.
    ///
    /// # Errors
    /// [`HomeError`].
    pub fn update_roster(&mut self, cluster: Cluster) -> Result<(), HomeError> {
        self.write_roster(&cluster)?;
        self.cluster = cluster;
        Ok(())
    }

    pub(crate) fn write_roster(&self, cluster: &Cluster) -> Result<(), HomeError> {
        let dir = self.written_dir();
        let path = dir.join(ROSTER);
        // Another process of this home may have written a longer chain since.
        let stored = read_roster(&path, cluster.fingerprint());
        if stored.is_ok_and(|stored| matches!(stored.extended(cluster.chain()), Ok(None))) {
            return Ok(());
        }
        let text = RosterChain(cluster.chain().to_vec()).to_text();
        let written =
            file::private_dir(dir).and_then(|()| file::replace(&path, text.as_bytes(), 0o644));
        state_folder::unless_unwritable(written)?;
        Ok(())
    }

    /// Reads the rosters that any process has last stored beside pins of this home.
    pub(crate) fn written_rosters(&self) -> impl Iterator<Item = Cluster> {
        let dirs = self.state.iter().chain([&self.dir]);
        dirs.filter_map(|dir| read_roster(&dir.join(ROSTER), self.cluster.fingerprint()).ok())
    }

    /// Reads the home's roster file again, which somebody may have replaced since it was opened.
    pub(crate) fn reread_roster(&self) -> Result<Cluster, HomeError> {
        read_roster(&self.dir.join(ROSTER), self.cluster.fingerprint())
    }

    /// Stores the result of [`Client::tls_root`](crate::Client::tls_root) as `tls/NAME.pem` in the
    /// home or its state folder. Returns the path.
    ///
    /// # Errors
    /// [`HomeError`].
    pub fn keep_tls_root(&self, coordinator: &PartyName, pem: &str) -> Result<PathBuf, HomeError> {
        let dir = self.written_dir().join(TLS);
        file::private_dir(&dir)?;
        // A `PartyName` has no `/` and no leading dot, so the path stays inside the folder.
        let path = dir.join(format!("{coordinator}.pem"));
        file::replace(&path, pem.as_bytes(), 0o644)?;
        Ok(path)
    }

    /// Reads the pin of a key version, without verifying it.
    ///
    /// # Errors
    /// [`PinError`].
    pub fn pin(&self, name: &KeyName, version: KeyVersion) -> Result<Option<Pin>, PinError> {
        self.pins().get(name, version)
    }

    /// Stores an issuer's statement about this identity, replacing the one about the same group.
    ///
    /// # Errors
    /// [`StatementError::File`].
    pub fn keep_membership(&self, statement: &SignedMembership) -> Result<(), StatementError> {
        statements::keep(&self.dir.join(MEMBERSHIPS), statement)
    }

    /// Returns the issuers' statements about the identity, which expire by `clock`.
    pub(crate) fn statements(&self, clock: fn() -> Millis) -> Statements {
        Statements::from_home(self.dir.join(MEMBERSHIPS), self.renew.clone(), clock)
    }

    pub(crate) fn pins(&self) -> Pins {
        // New pins go to the state folder, and those shipped in the home still count.
        let dirs = self.state.iter().chain([&self.dir]);
        Pins::in_folders(dirs.map(|dir| dir.join(PINS)).collect())
            .for_cluster(*self.cluster.fingerprint())
    }

    /// Returns the folder that takes new files: the state folder, or else the home itself.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn written_dir(&self) -> &Path {
        self.state.as_ref().unwrap_or(&self.dir)
    }

    /// Returns the folders with signed records and orders, which a recovery can use.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn evidence_dirs(&self) -> Vec<PathBuf> {
        let dirs = self.state.iter().chain([&self.dir]);
        dirs.flat_map(|dir| [dir.join(PINS), dir.join(withdrawals::FOLDER)]).collect()
    }

    fn identity_text(&self) -> Result<Zeroizing<String>, HomeError> {
        let path = self.dir.join(IDENTITY);
        if self.workload.is_some() {
            let hint = "workloads make their identities in memory, so this needs another home";
            return Err(HomeError::Missing { path, hint });
        }
        // A sealed key is checked too, since any reader could guess passphrases offline.
        if let Some(mode) = file::open_to_others(&path)? {
            return Err(HomeError::Permissions { path, mode });
        }
        let hint = "it cannot be made again: restore it, or make a new home and have it granted";
        file::read(&path, MAX_IDENTITY)?.ok_or(HomeError::Missing { path, hint })
    }

    fn config_text(&self) -> String {
        let comment =
            "# A Quorate home. `fingerprint` pins the cluster: everything is verified from it.\n";
        let body = toml::to_string(&self.config).expect("strings, a number and a list are TOML");
        format!("{comment}{body}")
    }
}

fn new_config(role: Role, cluster: &Cluster, threshold: Option<u16>) -> HomeConfig {
    HomeConfig {
        fingerprint: cluster.fingerprint().to_string(),
        role,
        threshold: threshold.or(founding::threshold(role, cluster)),
        coordinators: Vec::new(),
    }
}

fn write_identity(
    path: &Path,
    key: &IdentityKey,
    passphrase: Option<&[u8]>,
) -> Result<(), HomeError> {
    let text = match passphrase {
        None => keyfile::plain(key),
        Some(passphrase) => keyfile::sealed(key, passphrase, &Cost::DEFAULT, &mut rand::rng())
            .map(Zeroizing::new)
            .map_err(|error| HomeError::Identity { path: path.to_owned(), error })?,
    };
    Ok(file::replace(path, text.as_bytes(), 0o600)?)
}

fn read_roster(path: &Path, fingerprint: &Fingerprint) -> Result<Cluster, HomeError> {
    let hint = "ask an operator for the cluster's roster file and put it there";
    let text = file::read(path, MAX_ROSTER)?
        .ok_or_else(|| HomeError::Missing { path: path.to_owned(), hint })?;
    let chain = RosterChain::from_text(&text)
        .map_err(|error| HomeError::Format { path: path.to_owned(), error })?;
    // The file itself is not trusted: its chain must begin at the pinned fingerprint.
    Cluster::verify(fingerprint, &chain.0)
        .map_err(|error| HomeError::Roster { path: path.to_owned(), error })
}

const IDENTITY: &str = "identity.key";
const ROSTER: &str = "roster.json";
const PINS: &str = "pins";
const MEMBERSHIPS: &str = "memberships";
const TLS: &str = "tls";

// The size limits of the files, in bytes.
const MAX_CONFIG: u64 = 64 * 1024;
const MAX_IDENTITY: u64 = 256 * 1024;
const MAX_ROSTER: u64 = quorate_types::armor::MAX_TEXT as u64;
