//! Compares today's listing with the released one.

use crate::{Lines, listing::Listing};
use std::collections::{BTreeMap, BTreeSet};

/// Separates an item's path from all its variants, fields or required members.
pub(crate) const CLOSED: &str = " closed:";

/// Returns each released line that no longer holds.
pub(crate) fn breaks(released: &Lines, today: &Lines) -> Vec<String> {
    let closed: BTreeMap<_, _> = today.iter().filter_map(|line| members(line)).collect();
    let judge = |line: &String| {
        let Some((path, before)) = members(line) else {
            let start = format!("{} ", line.split(' ').next().unwrap_or_default());
            let same_item = today.range(start.clone()..).take_while(|new| new.starts_with(&start));
            let new = same_item.filter(|new| !released.contains(*new));
            return Some(new.fold(format!("gone: {line}"), |text, new| text + "\n now: " + new));
        };
        let Some(now) = closed.get(path) else {
            return Some(format!("gone, or no longer exhaustive: {path}"));
        };
        // A member that left has a line of its own; a method that gained a default breaks nothing.
        let gained: Vec<_> = now.difference(&before).copied().collect();
        (!gained.is_empty()).then(|| format!("grown: {path} gains {}", gained.join(", ")))
    };
    released.difference(today).filter_map(judge).collect()
}

/// Like [`breaks`], for lines that begin with the name of a private item. A fact may move to a new
/// item, unless the old one has gained another fact, which may stand in its place.
pub(crate) fn changes(released: &Lines, today: &Lines) -> Vec<String> {
    let owners: BTreeSet<_> = released.iter().filter_map(|line| line.split(' ').next()).collect();
    let (changed, moved): (Vec<_>, Vec<_>) = (today.difference(released))
        .filter_map(|line| line.split_once(' '))
        .partition(|(owner, _)| owners.contains(owner));
    let has_moved = |(owner, fact): (&str, &str)| {
        moved.iter().any(|(_, new)| *new == fact) && changed.iter().all(|(old, _)| *old != owner)
    };
    let stayed = released.iter().filter(|line| !line.split_once(' ').is_some_and(has_moved));
    breaks(&stayed.cloned().collect(), today)
}

/// Returns each type that a release would freeze.
pub(crate) fn new_closed_types(released: &Lines, today: &Listing) -> Vec<String> {
    let frozen: BTreeMap<_, _> = released.iter().filter_map(|line| members(line)).collect();
    let new = today.closed_types.iter().filter(|path| !frozen.contains_key(path.as_str()));
    new.map(|path| format!("neither #[non_exhaustive] nor #[doc(hidden)]: {path}")).collect()
}

fn members(line: &str) -> Option<(&str, BTreeSet<&str>)> {
    let (path, members) = line.split_once(CLOSED)?;
    Some((path, members.split_whitespace().collect()))
}
