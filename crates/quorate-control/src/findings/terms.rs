//! Whether each key version has the terms that operators have ordered, and what those terms allow.

use super::{about_keys, codes, renewals};
use crate::{
    diagnostic::{Advice, Diagnostic, Field},
    snapshot::{
        Key, Snapshot, Version,
        health::{KeyHealth, Shares},
    },
};
use quorate_types::{KeyName, KeyVersion};

/// Reports the reshares that nodes have applied and that have made no epoch, each with the command
/// that finishes it.
pub(super) fn unfinished(snapshot: &Snapshot, keys: &[KeyHealth]) -> Vec<Diagnostic> {
    // A renewal finishes these reshares.
    if renewals::is_under_way(snapshot) {
        return Vec::new();
    }
    let mut open = versions(snapshot, keys).filter(|(key, version, _)| key.is_unfinished(version));
    let first = open.by_ref().take(MAX_UNFINISHED);
    let mut found: Vec<_> =
        first.map(|(_, version, held)| finish(snapshot, version, held)).collect();
    let others =
        about_keys(&codes::RESHARE_UNFINISHED, open.map(|(_, version, _)| &version.terms.name));
    found.extend(others.map(|found| found.advising(codes::REPEAT_RESHARES)));
    found
}

fn finish(snapshot: &Snapshot, version: &Version, held: &Shares) -> Diagnostic {
    let (terms, nodes) = (&version.terms, snapshot.surroundings());
    let ordered = snapshot.as_ordered(terms);
    let found = Diagnostic::new(&codes::RESHARE_UNFINISHED)
        .with("keys", Field::names([&terms.name]))
        .with("key", &terms.name)
        .with("version", terms.version)
        .with("threshold", ordered.threshold)
        .with("nodes", Field::names(&ordered.members));
    let advice = if !ordered.members.is_subset(&nodes.roster) {
        codes::RESHARE_ELSEWHERE
    } else if ordered.members == held.members().collect() {
        codes::RESHARE_UNFINISHED.advice
    } else {
        codes::FINISH_MOVE
    };
    // The command would stall again.
    let is_ready = ordered.members.is_subset(&nodes.online);
    found.advising(if is_ready { advice } else { Advice::Manual(advice.template()) })
}

/// Shows the keys whose ceremonies may all do without some members.
pub(super) fn allowances(snapshot: &Snapshot, keys: &[KeyHealth]) -> Option<Diagnostic> {
    let terms = versions(snapshot, keys).map(|(_, version, _)| &version.terms);
    let lenient = terms.filter(|terms| usize::from(terms.q) < terms.committee.size());
    about_keys(&codes::ABSENCE_ALLOWED, lenient.map(|terms| &terms.name))
}

/// Pairs the listed versions of the keys that can take orders with their signed terms.
fn versions<'a>(
    snapshot: &'a Snapshot,
    keys: &'a [KeyHealth],
) -> impl Iterator<Item = (&'a Key, &'a Version, &'a Shares)> {
    let listed = keys.iter().filter(|listed| listed.deletion.is_none());
    let keys = listed.filter_map(|listed| {
        Some((snapshot.key(&KeyName::new(listed.name.as_str()).ok()?)?, listed))
    });
    keys.filter(|(key, _)| key.fork.is_none()).flat_map(|(key, listed)| {
        listed.versions.iter().filter_map(move |shares| {
            Some((key, key.versions.get(&KeyVersion::new(shares.version)?)?, shares))
        })
    })
}

/// The most reshares with a finding of their own. A drain can leave one for each key.
const MAX_UNFINISHED: usize = 8;
