//! The end of the gateway's own grants, which is an outage unless operators hear of it in time.

use crate::timing::GRANT_NOTICE_MS;
use quorate_sdk::{Client, Error, GrantStatus, Key, Millis};
use std::time::{Duration, SystemTime};

/// Returns the end of the client's longest grant for a key, if it has one, and warns if it is near.
pub(super) async fn check_end(client: &Client, key: &Key) -> Result<Option<Millis>, Error> {
    // `standing` trusts a pinned grant that lasts, and would miss an order that has shortened it.
    client.access(key.name().as_str()).await?;
    let status = client.standing(key, Duration::ZERO).await?;
    let (GrantStatus::Until(end) | GrantStatus::Ended(end)) = status else { return Ok(None) };
    warn_if_near(key.name().as_str(), end);
    Ok(Some(end))
}

pub(super) fn warn_if_near(key: &str, end: Millis) {
    let notice = Duration::from_millis(end.0.saturating_sub(GRANT_NOTICE_MS));
    if SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default() >= notice {
        tracing::warn!(%key, %end, "the grant ends: ask for `quorate key grant`");
    }
}
