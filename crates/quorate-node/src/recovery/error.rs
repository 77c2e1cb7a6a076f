//! The errors of `quorate-node recovery`.

use crate::setup::{
    config::ConfigError, enrol::EnrolError, home::HomeError, init::InitError, kek::KekError,
};
use quorate_recovery::ConsentError;
use quorate_store::StoreError;
use quorate_types::Millis;
use std::path::PathBuf;
use thiserror::Error;

/// The reason for which a home is not prepared, or a disk not dealt.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RecoveryError {
    /// A home's configuration cannot be read.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A key-encryption key or an identity cannot be loaded.
    #[error(transparent)]
    Kek(#[from] KekError),
    /// The key-encryption key of an old home cannot be loaded.
    #[error("{1}; if the key has moved, correct the setting `kek` in {0}/node.toml")]
    OldKek(PathBuf, Box<KekError>),
    /// An old home gets its key-encryption key from a program, which nobody has approved.
    #[error(
        "{0} gets its key from the program {1:?}. If that is the one you set up, repeat this command \
         with QUORATE_RUN_KEK_COMMAND=1"
    )]
    OldKekCommand(PathBuf, Vec<String>),
    /// An earlier run ended before the new home was complete.
    #[error(
        "{0} is half prepared. If no node has ever run there, remove identity.key and node.toml from \
         it, and repeat this command"
    )]
    HalfPrepared(PathBuf),
    /// The recovery is not valid by this machine's clock.
    #[error(
        "{error}. The plan is of {planned} and lasts 30 days, and this machine's clock shows {now}"
    )]
    Clock {
        /// The refusal.
        error: ConsentError,
        /// The time of the plan, by its author's clock.
        planned: Millis,
        /// The time here.
        now: Millis,
    },
    /// A file cannot be read or written.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The new home cannot be created.
    #[error(transparent)]
    Init(#[from] InitError),
    /// A pin or a card is damaged.
    #[error(transparent)]
    Enrol(#[from] EnrolError),
    /// An old store cannot be opened.
    #[error("{0}")]
    Store(Box<StoreError>),
    /// The node of an old home is running.
    #[error("the node of {0} is running: stop it first")]
    Running(PathBuf),
    /// An old home has no roster that names its identity.
    #[error("{0} has no roster with its node; copy the cluster's roster.json into it")]
    NoRoster(PathBuf),
    /// The identity or the store of an old home is that of another home.
    #[error(
        "{home} has no own copy of {path}, which leads into another home; name that home with \
         --from, or correct the path in node.toml"
    )]
    OtherHome {
        /// The old home.
        home: PathBuf,
        /// The identity or the store.
        path: PathBuf,
    },
    /// A setting of the new node is neither given nor inherited.
    #[error("the new node needs --{0}, or an old home to take it from: --from")]
    Missing(&'static str),
    /// The new node's key-encryption key is not named, and no old one lies outside its home.
    #[error(
        "name the new node's key-encryption key, outside the home that it protects: --kek-file \
         /etc/quorate/kek, --passphrase-file FILE or --kek-credential NAME"
    )]
    NoKek,
    /// The new home exists with another setting.
    #[error(
        "{0} is already prepared with another --{1}; leave the option out, or name another home"
    )]
    Differs(PathBuf, &'static str),
    /// The new home has been a node before.
    #[error(
        "{0} is the home of a node that has served; name it with --from, and a new folder with --home"
    )]
    NotNew(PathBuf),
    /// A home that should be dealt is a node of the recovery itself.
    #[error("{0} is a new node of this recovery; --from names the homes from before it")]
    NotOld(PathBuf),
    /// Neither a new home nor an old one is named.
    #[error("name a new home with --home, or old ones with --from")]
    Nothing,
    /// The folder has no signed recovery that is valid now, or an old home is not of its cluster.
    #[error("{0}: {1}")]
    Refused(PathBuf, ConsentError),
    /// The plan would take the keys out of the owner's rule.
    #[error("nothing was dealt: {0}")]
    Owner(#[from] quorate_types::owner::OwnerError),
    /// The plan does not give the new home a place.
    #[error(
        "the plan does not have the new node in {0}: give the operators its offer \
         (`quorate-node recovery prepare`), and have them plan again"
    )]
    NotPlanned(PathBuf),
    /// The administrator has not named this recovery.
    #[error(
        "nothing was dealt: that needs the first 12 or more digits of this recovery. Ask an operator \
         whom you know for them, and type them here or pass --consent"
    )]
    NoConsent,
    /// The plan has the new node, but not all that it has offered.
    #[error(
        "nothing was dealt: the plan lacks a part of the offer that {0} has written. Have the operators \
         plan again, with new offers"
    )]
    OtherOffer(PathBuf),
}

impl RecoveryError {
    /// Returns the program's exit code for this error.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Store(error) => u8::try_from(error.exit_code()).unwrap_or(78),
            Self::Running(_) => quorate_host::TRY_AGAIN,
            Self::Missing(_) | Self::NoKek | Self::Nothing | Self::NoConsent => 64,
            _ => 78,
        }
    }
}
