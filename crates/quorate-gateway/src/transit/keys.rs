//! The routes below `keys/`, and the look-up of keys for all other routes.

mod config;
mod creation;
mod description;
mod export;

pub(super) use config::{configure, delete, soft_delete, trim};
pub(super) use creation::{create, rotate, upsert};
pub(super) use description::{list, read};
pub(super) use export::export;

use super::{
    KeyRequest,
    catalog::{Entry, Source},
    fields::Fields,
    now,
};
use crate::base::{Failure, FailureKind, RSA_ONLY_DECRYPTS, RSA_ONLY_SIGNS, refuse_alias};
use quorate_sdk::{Key, Purpose};

/// The family of Transit routes that a key supports.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    Encryption,
    /// Encryption by a request that asks for the convergent form, or its decryption.
    Convergence,
    Signing,
    Hmac,
}

impl Usage {
    /// Returns the usage by which a key is described.
    fn from_entry(entry: &Entry) -> Self {
        match entry.key.public().purpose {
            Purpose::Decrypt | Purpose::Wrap => Self::Encryption,
            Purpose::Sign => Self::Signing,
            Purpose::Derive if entry.policy.convergent => Self::Encryption,
            Purpose::Derive => Self::Hmac,
        }
    }

    /// Checks that a look-up has found a key with this usage.
    pub(super) fn check(self, found: Option<Entry>) -> Result<Entry, Failure> {
        let usage = match self {
            Self::Encryption | Self::Convergence => "encryption",
            Self::Signing => "signing",
            Self::Hmac => "HMAC",
        };
        let Some(entry) = found else {
            let reason = format!("{usage} key not found: create it, or ask operators for it");
            return Err(Failure::new(FailureKind::NotFound, reason));
        };
        let purpose = entry.key.public().purpose;
        let is_supported = match self {
            Self::Convergence => purpose != Purpose::Sign,
            // A caller's key has a companion for it.
            Self::Hmac => purpose == Purpose::Derive || entry.is_managed,
            _ => Self::from_entry(&entry) == self,
        };
        if !is_supported {
            let name = entry.key.name();
            let mut reason =
                format!("key {name} does not support {usage}: its purpose is {purpose}");
            if self != Self::Hmac && entry.key.rsa_public_key().is_some() {
                let cure = if entry.is_oaep() { RSA_ONLY_DECRYPTS } else { RSA_ONLY_SIGNS };
                reason += &format!("; {cure}");
            }
            return Err(Failure::new(FailureKind::WrongPurpose, reason));
        }
        Ok(entry)
    }
}

impl KeyRequest<'_> {
    pub(super) async fn find(&self, source: Source) -> Result<Option<Entry>, Failure> {
        self.catalog.find(self.mount, self.name, source).await
    }

    /// Returns the newest version of the key in the path.
    pub(super) async fn key(&self, usage: Usage) -> Result<Entry, Failure> {
        self.accept(usage, self.find(Source::Cache).await?).await
    }

    /// Checks the result of a look-up for a use, and rotates the key if that is due.
    pub(super) async fn accept(
        &self,
        usage: Usage,
        found: Option<Entry>,
    ) -> Result<Entry, Failure> {
        let mut entry = usage.check(found)?;
        if !entry.is_managed {
            // A `vault:vN:` value works only with its own key, so a moved alias would strand it.
            entry.key = refuse_alias(self.name, entry.key)?;
        }
        self.catalog.rotate_if_due(&mut entry, now()).await;
        Ok(entry)
    }

    /// Returns a version of a key. Zero means the newest one.
    pub(super) async fn key_version(&self, newest: &Key, version: u32) -> Result<Key, Failure> {
        match version {
            0 => Ok(newest.clone()),
            _ => self.backend.key_version(newest.name().as_str(), version).await,
        }
    }

    /// Returns a version that may encrypt, sign or compute a MAC. Zero means the newest one.
    pub(super) async fn writing_version(
        &self,
        entry: &Entry,
        version: u32,
    ) -> Result<Key, Failure> {
        let key = self.key_version(&entry.key, version).await?;
        // A recovery's hold looks like a soft deletion, and stops no encryption to a public key.
        let is_held = key.public().purpose == Purpose::Decrypt
            && entry.policy.is_soft_deleted()
            && self.backend.may_use_public_key(&key).await?;
        match is_held {
            true => entry.policy.check_minimums(key.version())?,
            false => entry.policy.check_writable(key.version())?,
        }
        Ok(key)
    }

    /// Returns the `key_version` of an item, or else that of the request, or else zero.
    pub(super) fn requested_version(&self, item: Fields<'_>) -> Result<u32, Failure> {
        Ok(item.number("key_version")?.or(self.fields.number("key_version")?).unwrap_or(0))
    }

    /// Returns the key in the path as the cluster has it now.
    async fn existing(&self) -> Result<Entry, Failure> {
        let missing = || Failure::new(FailureKind::NotFound, "key not found");
        self.find_in_full().await?.ok_or_else(missing)
    }

    /// Bypasses the cache, and also reads the state of an operators' key.
    async fn find_in_full(&self) -> Result<Option<Entry>, Failure> {
        let Some(mut entry) = self.find(Source::Cluster).await? else { return Ok(None) };
        if !entry.is_managed {
            entry.policy = self.catalog.policy(&entry.key, Source::Cluster).await?;
        }
        Ok(Some(entry))
    }
}
