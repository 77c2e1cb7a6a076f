//! Findings about keys: too few nodes that serve them, or no clients that may use them.

use super::{Finding, SHOWN, Severity, short_list};
use crate::{admin::hint::Hint, network::api::ListedKey, timing};
use quorate_quorum::holders::{Obstacle, Obstacles};
use quorate_types::Millis;

/// Finds keys that are out of reach, have no spare node, or are missing on a node. The last
/// leaves out the nodes whose obstacle `is_reported` elsewhere.
pub(super) fn shares(
    keys: &[ListedKey],
    obstacles: &Obstacles,
    is_reported: fn(Obstacle) -> bool,
) -> Vec<Finding> {
    let mut out_of_reach = Vec::new();
    let mut read_only = Vec::new();
    let (mut no_spare, mut hybrid_no_spare) = (Vec::new(), Vec::new());
    let mut behind = Vec::new();
    let is_news = |node| !obstacles.get(node).is_some_and(is_reported);
    for key in keys.iter().filter(|k| k.is_expected(obstacles)) {
        let lacks = || key.versions(obstacles).iter().any(|v| v.holders.missing().any(is_news));
        // `spare` counts serving nodes beyond the threshold, and is negative below it.
        match key.spare(obstacles) {
            ..0 => out_of_reach.push(&key.name[..]),
            _ if key.is_read_only(obstacles) => read_only.push(&key.name[..]),
            0 if key.suite.parse().is_ok_and(quorate_types::Scheme::is_hybrid) => {
                hybrid_no_spare.push(&key.name[..]);
            }
            0 => no_spare.push(&key.name[..]),
            _ if lacks() => behind.push(&key.name[..]),
            _ => {}
        }
    }
    let is_down = |node: &u32| obstacles.get(*node) == Some(Obstacle::Silent);
    let regain = match keys.iter().any(|key| key.committee.iter().any(is_down)) {
        true => "start nodes that are down; if too few return, quorate recovery plan",
        false => "if too few can serve again, keep every disk: quorate recovery plan",
    };
    // One finding covers all keys with the same problem.
    let about = [
        (out_of_reach, Severity::Critical, "fewer nodes serve than the threshold", regain),
        (
            read_only,
            Severity::Critical,
            "can be read, but no longer written: a hybrid key wraps only if more nodes agree",
            "start nodes that are down; quorate share status shows which to repair",
        ),
        (
            no_spare,
            Severity::Warning,
            "no node to spare: if one more is lost, it cannot be used",
            "quorate share status shows which node to repair; more nodes: quorate share reshare KEY",
        ),
        (
            hybrid_no_spare,
            Severity::Warning,
            "no node to spare: if one more is lost, it cannot be used",
            "quorate share status shows which node to repair; a hybrid version gets no more nodes: \
             quorate key rotate KEY --committee NODES, and re-encrypt",
        ),
        (
            behind,
            Severity::Warning,
            "not served by all of their nodes",
            "quorate share status shows which node to repair",
        ),
    ];
    let found = about.into_iter().filter_map(|(names, severity, problem, mend)| {
        finding(&names, severity, problem.to_owned(), mend.to_owned())
    });
    found.collect()
}

/// Returns the earliest deletion of a version that is still listed, and so not destroyed yet.
fn version_deletion(key: &ListedKey) -> Option<Millis> {
    let stated =
        |(name, value): &(String, String)| quorate_types::version_deletion::from_tag(name, value);
    let deletions = key.tags.iter().find_map(stated)?.into_iter();
    let waiting = deletions.filter(|(v, _)| key.older.iter().any(|older| older.version == v.get()));
    waiting.map(|(_, at)| at).min()
}

/// Finds keys that await deletion, have no valid grant, or have one that expires soon.
pub(super) fn uses(keys: &[ListedKey], now: Millis) -> Vec<Finding> {
    let mut closed = Vec::new();
    let mut ending = Vec::new();
    let mut deleted = Vec::new();
    let (mut thinned, mut first_version) = (Vec::new(), None::<u64>);
    let mut first_end = None::<u64>;
    let mut first_deletion = None::<u64>;
    for key in keys.iter().filter(|k| !k.is_destroyed()) {
        if let Some(at) = version_deletion(key).filter(|_| key.deletion.is_none()) {
            thinned.push(&key.name[..]);
            first_version = earlier(first_version, at.0);
        }
        // A key gets only its most serious finding about all of its versions.
        match (key.deletion, key.grants_end.filter(|at| *at < timing::notice_horizon(now).0)) {
            (Some(at), _) => {
                deleted.push(&key.name[..]);
                first_deletion = earlier(first_deletion, at);
            }
            _ if key.closed => closed.push(&key.name[..]),
            (_, Some(at)) => {
                ending.push(&key.name[..]);
                first_end = earlier(first_end, at);
            }
            _ => {}
        }
    }
    // One finding for each kind, with the earliest date among its keys.
    let about = [
        (
            deleted,
            format!("destroyed at the nodes from {} on", optional_time(first_deletion)),
            match first_deletion.is_some_and(|at| Millis(at).plus(Millis::DAY) < now) {
                true => "overdue: quorate key show KEY says why",
                false => "quorate key cancel-deletion KEY, if that is not meant",
            },
        ),
        (
            thinned,
            format!("older versions are destroyed from {} on", optional_time(first_version)),
            "quorate key show KEY names them; key cancel-deletion KEY --version N keeps one",
        ),
        (closed, "nobody may use it".to_owned(), "quorate key grant KEY --client NAME"),
        (
            ending,
            format!("grants end from {} on", optional_time(first_end)),
            "quorate key access KEY shows whose; quorate key grant renews them",
        ),
    ];
    let found = about.into_iter().filter_map(|(names, problem, mend)| {
        finding(&names, Severity::Warning, problem, mend.to_owned())
    });
    found.collect()
}

fn optional_time(at: Option<u64>) -> String {
    at.map_or_else(String::new, |at| Millis(at).to_string())
}

fn earlier(known: Option<u64>, at: u64) -> Option<u64> {
    Some(known.map_or(at, |known| known.min(at)))
}

pub(super) fn finding(
    names: &[&str],
    severity: Severity,
    problem: String,
    mend: String,
) -> Option<Finding> {
    let text = match names.len() {
        0 => return None,
        1 => format!("key {}: {problem}", names[0]),
        n if n <= SHOWN => format!("keys {}: {problem}", short_list(names)),
        n => format!("{n} keys ({}): {problem}", short_list(names)),
    };
    Some(Finding { severity, about: "keys", text, mend })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::api::KeySummary;

    fn key(name: &str, change: impl FnOnce(&mut ListedKey)) -> ListedKey {
        let mut key = ListedKey::from(KeySummary {
            name: name.into(),
            state: "active".into(),
            threshold: 2,
            committee: vec![1, 2, 3, 4],
            serving: vec![1, 2, 3, 4],
            ..KeySummary::default()
        });
        change(&mut key);
        key
    }

    #[test]
    fn keys_about_to_be_useless_are_found() {
        let now = Millis(1_800_000_000_000);
        let at = |days: u64| Some(now.plus(days * Millis::DAY).0);
        let keys = [
            key("fine", |_| {}),
            key("later", |k| k.grants_end = at(31)),
            key("soon", |k| k.grants_end = at(29)),
            key("closed", |k| k.closed = true),
            key("deleted", |k| (k.summary.deletion, k.closed) = (at(20), true)),
            key("gone", |k| {
                (k.summary.lifecycle, k.summary.deletion) = ("destroyed".into(), at(0));
            }),
        ];
        let lines: Vec<String> = uses(&keys, now).iter().map(Finding::line).collect();
        assert_eq!(lines.len(), 3, "{lines:?}");
        assert!(
            lines[0].starts_with("key deleted: destroyed at the nodes from 2027-"),
            "{lines:?}"
        );
        assert!(lines[1].starts_with("key closed: nobody may use it: quorate key grant"));
        assert!(lines[2].starts_with("key soon: grants end from 2027-"), "{lines:?}");
    }

    #[test]
    fn unreachable_node_is_reported_once() {
        let keys = [key("a", |k| k.summary.serving = vec![1, 2, 3])];
        let silent = Obstacles::from_iter([(4, Obstacle::Silent)]);
        assert_eq!(shares(&keys, &silent, |_| true), []);
        let found = shares(&keys, &Obstacles::NONE, |_| true);
        assert!(found[0].text.starts_with("key a: not served by all"), "{found:?}");
    }
}
