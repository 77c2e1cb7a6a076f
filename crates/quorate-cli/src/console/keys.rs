//! Searches the reported list of keys. The browser gets one page, however many keys there are.

use quorate_client::{ListedKey, admin::hint::Hint};
use quorate_quorum::holders::Obstacles;
use quorate_types::{KeyName, Scheme};
use serde_json::{Value, json};

/// Returns a page of the keys that contain every word of the query, in any case.
pub(super) fn search(keys: &[ListedKey], obstacles: &Obstacles, query: &str, page: usize) -> Value {
    let query = query.to_lowercase();
    let matches = |key: &&ListedKey| {
        let text = searched_text(key);
        query.split_whitespace().all(|word| text.contains(word))
    };
    let found: Vec<_> = keys.iter().filter(|key| query.is_empty() || matches(key)).collect();
    let pages = found.len().div_ceil(PAGE).max(1);
    // The list may have shrunk under an open page.
    let page = page.min(pages - 1);
    let rows: Vec<_> =
        found.iter().skip(page * PAGE).take(PAGE).map(|key| row(key, obstacles)).collect();
    json!({ "total": keys.len(), "found": found.len(), "page": page, "pages": pages, "rows": rows })
}

/// Finds a key that is not destroyed. The list is sorted by name.
pub(super) fn find<'a>(keys: &'a [ListedKey], name: &KeyName) -> Option<&'a ListedKey> {
    let at = keys.binary_search_by(|key| key.name.as_str().cmp(name.as_str())).ok()?;
    Some(&keys[at]).filter(|key| !key.is_destroyed())
}

fn searched_text(key: &ListedKey) -> String {
    let mut text = [&key.name, &key.purpose, key.state_name(), &key.aliases.join(" ")].join(" ");
    for (name, value) in &key.tags {
        text.extend([" ", name, "=", value]);
    }
    text.to_lowercase()
}

fn row(key: &ListedKey, obstacles: &Obstacles) -> Value {
    json!({
        "name": key.name, "purpose": key.purpose, "state": key.state_name(), "version": key.version,
        "threshold": key.threshold, "nodes": key.committee.len(), "spare": key.spare(obstacles),
        "tags": key.tags, "aliases": key.aliases, "closed": key.closed,
        "hybrid": key.suite.parse().is_ok_and(Scheme::is_hybrid),
        "read_only": key.is_read_only(obstacles),
        "imported": key.imported, "exported": key.exported,
    })
}

/// The keys on a page.
const PAGE: usize = 50;

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_client::KeySummary;

    #[test]
    fn ten_thousand_keys_are_searched_and_paged() {
        let key = |number: usize| KeySummary {
            name: format!("key-{number:05}"),
            tags: vec![("owner".into(), ["Ärzte", "sales"][number % 2].into())],
            ..KeySummary::default()
        };
        let keys: Vec<ListedKey> = (0..10_000).map(|number| key(number).into()).collect();
        let last = search(&keys, &Obstacles::NONE, "", usize::MAX);
        assert_eq!(last["page"], 199);
        assert_eq!(last["rows"][PAGE - 1]["name"], "key-09999");
        let found = search(&keys, &Obstacles::NONE, " owner=äRZ  key-07", 1);
        assert_eq!(found["found"], 500);
        assert_eq!(found["rows"][0]["name"], "key-07100");
        assert_eq!(search(&keys, &Obstacles::NONE, "none", 3)["rows"], json!([]));
    }
}
