//! The revocation lists in the nodes' logs, which no restore of an authority's records takes back.
//!
//! Nodes log only a digest of what they sign. So the request for a list claims its number, and a
//! hash of all serial numbers that the records had revoked by then.

use super::records::Revocations;
use crate::timing::LIST_SEARCH_TIMEOUT;
use quorate_client::{
    Claims, Client, Key, Millis,
    audit::{Departed, Outcome, Use, UseFilter},
};
use quorate_types::uses::LIST_NUMBER_CLAIM;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

/// A list that nodes were asked to sign. The attempt may have failed afterwards.
pub(super) struct LoggedList {
    pub(super) number: u64,
    pub(super) at: Millis,
    /// `None` for a list that was signed through the SDK.
    hash: Option<String>,
}

/// The result of a search of the logs.
pub(super) struct Search {
    /// The lists, oldest first.
    pub(super) lists: Vec<LoggedList>,
    /// The reason why the search may have missed a list.
    pub(super) doubt: Option<String>,
}

/// Returns the claims with which a list is signed.
pub(super) fn claims(number: u64, revocations: &Revocations) -> Claims {
    let pairs =
        [(LIST_NUMBER_CLAIM, number.to_string()), (REVOKED, hash(revocations, Millis(u64::MAX)))];
    Claims::from_pairs(pairs).expect("they are within the limits")
}

/// Returns the logged lists that none of the `given` numbers has replaced. The search goes back to the
/// time of the `last` list that has passed it, or else to the key's creation.
pub(super) async fn lists_after(
    client: &Client,
    key: &Key,
    last: Option<Millis>,
    given: &BTreeSet<u64>,
) -> Search {
    let created = key.verified().order().order().issued_at;
    // The operator who dated that order may have had a wrong clock.
    let since = last.unwrap_or(Millis(created.0.saturating_sub(Millis::DAY)));
    let Search { mut lists, mut doubt } = search(client, key, since).await;
    // A number alone is no start: another program's can be any, and its list replaces none of these.
    let newest = lists.iter().rfind(|list| given.contains(&list.number)).map(|list| list.at);
    let start = newest.or(last).unwrap_or(created);
    // What is missing in the logs may be too old to matter.
    if doubt.is_some() && start > since {
        let later = search(client, key, start).await;
        doubt = later.doubt;
        lists.extend(later.lists);
        lists.sort_by_key(|list| list.at);
    }
    lists.retain(|list| Some(list.at) >= newest && !given.contains(&list.number));
    Search { lists, doubt }
}

async fn search(client: &Client, key: &Key, since: Millis) -> Search {
    let mut lists = Vec::new();
    let reading = tokio::time::timeout(LIST_SEARCH_TIMEOUT, read(client, key, since, &mut lists));
    let doubt = match reading.await {
        Ok(Ok(doubt)) => doubt.map(str::to_owned),
        Ok(Err(error)) => Some(error.to_string()),
        Err(_) => Some(format!("the search takes over {} s", LIST_SEARCH_TIMEOUT.as_secs())),
    };
    lists.sort_by_key(|list| list.at);
    Search { lists, doubt }
}

async fn read(
    client: &Client,
    key: &Key,
    since: Millis,
    lists: &mut Vec<LoggedList>,
) -> Result<Option<&'static str>, quorate_client::Error> {
    let mut filter = UseFilter::default();
    filter.key = Some(key.name().clone());
    filter.outcome = Some(Outcome::Granted);
    filter.only_lists = true;
    filter.since = Some(since);
    let mut uses = client.uses(&filter).await?;
    while let Some(batch) = uses.next_batch().await? {
        let own = batch.iter().filter(|used| used.version == key.version());
        lists.extend(own.filter_map(LoggedList::from_use));
    }
    if uses.departed().is_some_and(Departed::may_hide_uses) {
        return Ok(Some("several are gone"));
    }
    // Each signature is in `t` logs.
    let missing = uses.unread().len() + uses.departed().map_or(0, |logs| logs.nodes.len());
    let threshold = key.public().committee.threshold().as_usize();
    Ok((missing >= threshold).then_some("too few of them can be read"))
}

impl LoggedList {
    fn from_use(used: &Use) -> Option<Self> {
        let claims = used.request.as_ref()?.claims.pairs();
        let number = claims.get(LIST_NUMBER_CLAIM)?.parse().ok()?;
        Some(Self { number, at: used.at, hash: claims.get(REVOKED).cloned() })
    }

    /// Returns whether it was made from these revocations, or from those that they had at its time.
    /// That holds after a failed attempt, and after a restore that has lost none.
    pub(super) fn is_made_from(&self, revocations: &Revocations) -> bool {
        [Millis(u64::MAX), self.at]
            .into_iter()
            .any(|until| Some(hash(revocations, until)) == self.hash)
    }
}

/// Hashes the sorted serial numbers that were revoked up to a time, one a line.
fn hash(revocations: &Revocations, until: Millis) -> String {
    let mut lines = Sha256::new();
    for (serial, _) in revocations.iter().filter(|(_, revocation)| revocation.at <= until) {
        lines.update(format!("{serial}\n"));
    }
    hex::encode(&lines.finalize()[..16])
}

const REVOKED: &str = "crl.revoked";
