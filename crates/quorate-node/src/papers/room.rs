//! Keeps the papers within their limit, and always leaves room for an order that ends backups.

use quorate_recovery::{Finding, Paper, Papers, VerifiedDecree};
use quorate_types::Hash;

/// Whether a decree that was just added can stay.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Room {
    Free,
    /// It takes the place of this paper.
    Replaces(Hash),
    Full,
}

/// Finds room for the decree `added`, which `papers` already contain.
pub(crate) fn find(papers: &Papers, added: &Hash, limit: usize) -> Room {
    if papers.decrees().filter(|decree| !ends_backups(decree)).count() >= limit {
        return Room::Full;
    }
    let list = papers.to_list();
    if list.len() <= limit {
        return Room::Free;
    }
    oldest_note(&list).or_else(|| earlier_end(papers, added)).map_or(Room::Full, Room::Replaces)
}

/// Returns the oldest check, or else the oldest other note.
fn oldest_note(list: &[(Hash, Paper)]) -> Option<Hash> {
    let notes = list.iter().filter_map(|(hash, paper)| match paper {
        Paper::Note(note) => {
            Some((note.body().finding == Finding::Destroyed, note.body().at, *hash))
        }
        _ => None,
    });
    notes.min().map(|(_, _, hash)| hash)
}

/// Returns an order that ended backups before `added` did. It names no custodian, so no account needs it.
fn earlier_end(papers: &Papers, added: &Hash) -> Option<Hash> {
    papers.newest_backup().filter(|newest| newest.hash() == *added && ends_backups(newest))?;
    let ends = papers.decrees().filter(|decree| ends_backups(decree));
    ends.map(VerifiedDecree::hash).find(|hash| hash != added)
}

fn ends_backups(decree: &VerifiedDecree) -> bool {
    decree.backup().is_some_and(|order| order.generation.is_none())
}
