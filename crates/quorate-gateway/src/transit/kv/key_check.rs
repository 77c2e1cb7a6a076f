//! The check that `--kv-key` is the key of the store's secrets.
//!
//! A replica with another key would write secrets that no other can read. The secrets themselves
//! name the key, so the first one decides, and stores of earlier releases need no new record.

use super::note_needs;
use quorate_host::sync;
use quorate_records::{Error, Kind, Needs, Store, Turn};
use quorate_sdk::Client;
use std::sync::Mutex;

/// A gateway's key, with what is known of its use in the store.
pub(in crate::transit) struct KeyCheck {
    store: Store,
    client: Client,
    key: String,
    /// The record that had the key at the last check.
    example: Mutex<Option<String>>,
}

impl KeyCheck {
    pub(super) fn new(store: Store, client: Client, key: &str) -> Self {
        Self { store, client, key: key.to_owned(), example: Mutex::default() }
    }

    /// Fails if the store's secrets have only other keys. A writer reads in its `turn`, because a
    /// pooler may have no second connection for it.
    pub(in crate::transit) async fn check(
        &self,
        mut turn: Option<&mut Turn<'_>>,
    ) -> Result<(), Error> {
        let example = sync::lock(&self.example).clone();
        if let Some(name) = example
            && self.keys(&name, turn.as_deref_mut()).await?.contains(&self.key)
        {
            return Ok(());
        }
        *sync::lock(&self.example) = None;
        let mut names = match &mut turn {
            Some(turn) => turn.names(Kind::Secrets, "").await?,
            None => self.store.names(Kind::Secrets, "").await?,
        };
        names.sort_unstable();
        let mut other = None;
        for name in names.iter().step_by(names.len() / SAMPLE + 1) {
            let mut keys = self.keys(name, turn.as_deref_mut()).await?;
            if keys.contains(&self.key) {
                *sync::lock(&self.example) = Some(name.clone());
                return Ok(());
            }
            other = other.or(keys.pop());
        }
        let Some(other) = other else { return Ok(()) };
        let (place, own) = (self.store.location(), &self.key);
        Err(Error::Setting(format!(
            "the secrets in {place} have the key {other}, and --kv-key is {own}: give every replica the same"
        )))
    }

    /// Checks unless the key is known to be right. A writer calls this in its turn, so that two
    /// replicas cannot both write the first secret.
    pub(super) async fn confirm(&self, turn: &mut Turn<'_>) -> Result<(), Error> {
        let is_known = sync::lock(&self.example).is_some();
        if is_known { Ok(()) } else { Box::pin(self.check(Some(turn))).await }
    }

    /// Returns the keys of a secret. A damaged one has none, and fails only its own reads.
    async fn keys(&self, name: &str, turn: Option<&mut Turn<'_>>) -> Result<Vec<String>, Error> {
        let read = match turn {
            Some(turn) => turn.get_all(&[name]).await,
            None => self.store.get_all(&[name]).await,
        };
        let records = match read {
            Err(Error::Damaged(_)) => Vec::new(),
            records => records?,
        };
        let mut needs = Needs::new();
        for record in &records {
            let _ = note_needs(record, &self.client, &mut needs);
        }
        Ok(needs.into_iter().map(|(key, _)| key).collect())
    }
}

/// The most secrets that one check reads, spread evenly over the store.
const SAMPLE: usize = 64;
