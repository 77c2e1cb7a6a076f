//! The steps from an unverified list of keys to the verified keys that a call lists.

use super::caller::Caller;
use crate::base::{Failure, FailureKind};
use quorate_sdk::{Key, KeySummary};

impl Caller {
    /// Returns the newest version of a listed key.
    pub(super) async fn listed_key(&self, listed: &KeySummary) -> Result<Key, Failure> {
        let key = self.backend().key(&listed.name).await?;
        // The listing is not verified, so its version only hints that the cache is stale.
        if key.version().get() < listed.version {
            return self.backend().fresh_key(&listed.name).await;
        }
        Ok(key)
    }
}

/// Turns the refusal of one key into `None`, so that it does not hide the others.
pub(super) fn if_usable<T>(lookup: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match lookup {
        Ok(found) => Ok(Some(found)),
        Err(failure) => match failure.kind {
            FailureKind::Disabled | FailureKind::Denied | FailureKind::NotFound => Ok(None),
            // After an outage, callers would take a partial list for the whole one.
            _ => Err(failure),
        },
    }
}

/// Lookups at a time for one listing, which must leave the coordinator to other requests.
pub(super) const PARALLEL_LOOKUPS: usize = 8;
