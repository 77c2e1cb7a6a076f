//! Unverified lists of keys, and the verified records of single keys.

use crate::operator::Operator;
use quorate_rpc::Deadline;
use quorate_sdk::{
    CoordinatorTransport, Error, Key, KeyState, KeySummary, ListedKey, Surveyed,
    internal::{CALL_TIMEOUT, EmptyPages, summaries},
};
use quorate_types::{KeyName, KeyVersion, VerifiedKey};

impl Operator {
    /// Lists all keys. The list is the coordinator's unverified view.
    ///
    /// # Errors
    /// [`Error::Party`].
    pub async fn keys(&self) -> Result<Vec<KeySummary>, Error> {
        self.listed_keys().await.map(summaries)
    }

    /// Lists all keys like [`Operator::keys`], with all details that a coordinator reports.
    ///
    /// # Errors
    /// [`Error::Party`].
    pub async fn listed_keys(&self) -> Result<Vec<ListedKey>, Error> {
        self.reader
            .ask_coordinators(|coordinator| async move { all_keys(&coordinator).await })
            .await
    }

    /// Lists up to `limit` matching keys whose names follow `after`, sorted by name and unverified.
    /// Also returns the `after` of the next page, if there may be one.
    ///
    /// # Errors
    /// [`Error::Party`].
    pub async fn keys_where(
        &self,
        wanted: &KeyFilter,
        after: &str,
        limit: usize,
    ) -> Result<(Vec<KeySummary>, Option<String>), Error> {
        let (keys, next) = self.listed_keys_where(wanted, after, limit).await?;
        Ok((summaries(keys), next))
    }

    /// Lists keys like [`Operator::keys_where`], with all details that a coordinator reports.
    ///
    /// # Errors
    /// [`Error::Party`].
    pub async fn listed_keys_where(
        &self,
        wanted: &KeyFilter,
        after: &str,
        limit: usize,
    ) -> Result<(Vec<ListedKey>, Option<String>), Error> {
        self.reader
            .ask_coordinators(|coordinator| async move {
                keys_where(&coordinator, wanted, after, limit).await
            })
            .await
    }

    /// Fetches, verifies and pins the record of a key's newest version.
    ///
    /// # Errors
    /// The same as for [`Client::key`](quorate_sdk::Client::key).
    pub async fn key_record(&self, name: &str) -> Result<VerifiedKey, Error> {
        Ok(self.client().key_record(name).await?.verified().clone())
    }

    /// Fetches a key's newest version with its current epoch from the nodes, and pins it.
    ///
    /// # Errors
    /// The same as for [`Client::key`](quorate_sdk::Client::key).
    pub async fn key_in_force(&self, name: &KeyName) -> Result<Key, Error> {
        self.client().inner().newest_key(name, true).await
    }

    /// Fetches one version of a key with its current epoch from the nodes, and pins it.
    ///
    /// # Errors
    /// The same as for [`Client::key`](quorate_sdk::Client::key).
    pub async fn version_in_force(
        &self,
        name: &KeyName,
        version: KeyVersion,
    ) -> Result<Key, Error> {
        self.client().inner().fetch_key(name, Some(version), true).await
    }

    /// Fetches all versions of a key with their current epochs from the nodes, and pins them. The
    /// result is in ascending order.
    ///
    /// # Errors
    /// The same as for [`Client::key`](quorate_sdk::Client::key).
    pub async fn versions_in_force(&self, name: &KeyName) -> Result<Vec<Key>, Error> {
        self.client().inner().versions_in_force(name).await
    }

    /// Fetches the verified state of a key, with the nodes' reports about it.
    ///
    /// # Errors
    /// The same as for [`Client::key_state`](quorate_sdk::Client::key_state).
    pub async fn key_state(&self, name: &KeyName) -> Result<KeyState, Error> {
        self.client().inner().key_state(name).await
    }

    /// Asks each node what it holds of a key version. Returns unverified, canonical
    /// `SurveyAnswer`s.
    ///
    /// # Errors
    /// [`Error::Party`].
    pub async fn survey(&self, name: &KeyName, version: KeyVersion) -> Result<Surveyed, Error> {
        self.reader
            .ask_coordinators(|coordinator| async move {
                coordinator.survey(name, version.get(), Deadline::after(CALL_TIMEOUT)).await
            })
            .await
    }
}

/// The conditions that listed keys must meet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyFilter {
    /// The beginning of the key's name.
    pub prefix: String,
    /// The key's [`KeySummary::state_name`].
    pub state: Option<String>,
    /// The purpose of the key.
    pub purpose: Option<String>,
    /// Tags that the key must all have.
    pub tags: Vec<(String, String)>,
}

impl KeyFilter {
    fn matches(&self, key: &KeySummary) -> bool {
        key.name.starts_with(&self.prefix)
            && self.state.as_ref().is_none_or(|state| key.state_name() == state)
            && self.purpose.as_ref().is_none_or(|purpose| key.purpose == *purpose)
            && self.tags.iter().all(|tag| key.tags.contains(tag))
    }

    /// Returns a cursor just before all names with the prefix, so that earlier pages are skipped.
    fn before(&self) -> String {
        let mut bytes = self.prefix.clone().into_bytes();
        let Some(last) = bytes.pop() else { return String::new() };
        // A cursor excludes its own name, so the prefix itself would skip a key of that name.
        bytes.push(last.saturating_sub(1));
        if bytes.len() < KeyName::MAX {
            bytes.push(0x7f); // sorts after every character that names may contain
        }
        // An empty cursor is always correct. It only reads more pages.
        String::from_utf8(bytes).unwrap_or_default()
    }

    fn is_past(&self, name: &str) -> bool {
        !name.starts_with(&self.prefix) && name > self.prefix.as_str()
    }
}

async fn keys_where(
    coordinator: &CoordinatorTransport,
    wanted: &KeyFilter,
    after: &str,
    limit: usize,
) -> Result<(Vec<ListedKey>, Option<String>), Error> {
    let mut keys = Vec::new();
    let mut read = 0;
    let mut empty_pages = EmptyPages::default();
    // Begin at the prefix or at the caller's cursor, whichever comes later.
    let mut after = wanted.before().max(after.to_owned());
    loop {
        let page = coordinator.listed_keys(&after, Deadline::after(CALL_TIMEOUT)).await?;
        empty_pages.check(coordinator.name(), &page.keys)?;
        for key in page.keys {
            // Pages are sorted by name, so no later key can match.
            if wanted.is_past(&key.name) {
                return Ok((keys, None));
            }
            if wanted.matches(&key) {
                // Offer a next page only once a further match is known to exist.
                if keys.len() >= limit {
                    let last = keys.last().map(|k: &ListedKey| k.name.clone());
                    return Ok((keys, last));
                }
                keys.push(key);
            }
            read += 1;
        }
        match page.next {
            Some(next) if next > after && read < MAX_KEYS_READ && !wanted.is_past(&next) => {
                after = next
            }
            // Stop reading, and let the caller decide whether to continue.
            Some(next) if next > after && read >= MAX_KEYS_READ => return Ok((keys, Some(next))),
            _ => return Ok((keys, None)),
        }
    }
}

async fn all_keys(coordinator: &CoordinatorTransport) -> Result<Vec<ListedKey>, Error> {
    let mut keys = Vec::new();
    let mut after = String::new();
    let mut empty_pages = EmptyPages::default();
    loop {
        let page = coordinator.listed_keys(&after, Deadline::after(CALL_TIMEOUT)).await?;
        empty_pages.check(coordinator.name(), &page.keys)?;
        keys.extend(page.keys);
        match page.next {
            // With a truncated list, a reshare of all keys would silently skip some.
            Some(_) if keys.len() >= MAX_KEYS_READ => {
                let offence = format!("lists more than {MAX_KEYS_READ} keys: no more are read");
                return Err(Error::coordinator(coordinator.name(), offence));
            }
            // A cursor that does not advance would repeat the page endlessly.
            Some(next) if next > after => after = next,
            _ => return Ok(keys),
        }
    }
}

/// The limit for keys read for one list, so that a coordinator cannot send names endlessly.
const MAX_KEYS_READ: usize = 1_000_000;
