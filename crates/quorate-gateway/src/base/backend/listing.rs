//! Lists a range of key names, without reading the keys outside it.

use super::Backend;
use crate::base::{Failure, FailureKind};
use quorate_sdk::{KeyName, KeySummary};

/// It sorts after every character of a key's name.
const END: &str = "~";
/// The most keys that one call reads.
const MAX_LISTED: usize = 1_000_000;

impl Backend {
    /// Lists the granted keys whose names begin with a prefix.
    pub(crate) async fn keys_below(&self, prefix: &str) -> Result<Vec<KeySummary>, Failure> {
        self.keys_between(prefix, &format!("{prefix}{END}"), usize::MAX, &|_| true).await
    }

    /// Lists up to `count` wanted keys with names in `from..to`. The list is a coordinator's word.
    pub(crate) async fn keys_between(
        &self,
        from: &str,
        to: &str,
        count: usize,
        is_wanted: &(dyn Fn(&KeySummary) -> bool + Sync),
    ) -> Result<Vec<KeySummary>, Failure> {
        // A cursor excludes its own name, so the list begins just before `from`.
        let mut after = from.to_owned();
        if let Some(last) = after.pop() {
            after.push(char::from((last as u8).saturating_sub(1)));
            after.push_str(&END.repeat(KeyName::MAX.saturating_sub(after.len())));
        }
        let (mut keys, mut read) = (Vec::new(), 0);
        while read <= MAX_LISTED {
            let page = self.client.list_keys_after(&after).await?;
            // Empty pages count too, which ends a list that a liar never finishes.
            read += page.keys.len().max(100);
            let is_in_range = |key: &KeySummary| (from..to).contains(&key.name.as_str());
            keys.extend(page.keys.into_iter().filter(|key| is_in_range(key) && is_wanted(key)));
            match page.next {
                Some(next) if keys.len() < count && next.as_str() < to => after = next,
                _ => {
                    keys.truncate(count);
                    return Ok(keys);
                }
            }
        }
        let text = format!("one call reads at most {MAX_LISTED} keys: name the key instead");
        Err(Failure::new(FailureKind::TooLarge, text))
    }
}
