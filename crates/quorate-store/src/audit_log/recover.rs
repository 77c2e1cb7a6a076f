//! The start of the audit log: old segments come from their records, and the newest are read.

use quorate_audit::Chain;
use quorate_host::stray;
use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{Durable, close, derived::Derived};
use crate::{
    StoreError,
    closed::Closed,
    disk::{Disk, open_existing, unreadable},
    log_tree::{LogRecords, LogTree},
    room::Room,
    seal::Owner,
    segment::{Segment, Tail, first_index},
};

/// Returns the log, and the number of leading segments that have closing records.
pub(super) fn recover(
    disk: &Disk,
    room: &Room,
    dir: &Path,
    owner: &Owner,
    remembered: &Chain,
    records: &LogRecords,
) -> Result<(Durable, usize), StoreError> {
    let is_archived = |path: &PathBuf| first_index(path) < Some(records.first);
    let (archived, mut paths): (Vec<_>, Vec<_>) = list(dir)?.into_iter().partition(is_archived);
    // A crash may have interrupted the creation of the newest file, but of no older one.
    let is_half_created = paths.len() > 1 && Segment::is_half_created(&paths[paths.len() - 1])?;
    let half_created = paths.pop_if(|_| is_half_created);
    // A killed process's writes may be in the page cache only, so sync before relying on them.
    // Older segments were durable before the newest was created.
    if let Some(newest) = paths.last() {
        disk.sync(&open_existing(newest)?)?;
        disk.sync_dir(dir)?;
    }
    let mut tree = LogTree::default();
    // First restore the old segments from their records, without reading their entries.
    let mut closed = closed_by_record(dir, owner, &paths, records, &mut tree)?;
    // Removed segments have records but no files, so fewer paths are skipped than are recorded.
    let skipped = closed.iter().filter(|closed| closed.entries().start >= records.first).count();
    let recorded = closed.len();
    let mut chain = closed.last().map_or_else(Chain::new, |last| last.after().clone());
    // The check below runs only after a frame. A log without new frames already matches here.
    let mut head_seen = chain == *remembered;
    let mut newest: Option<Segment> = None;
    if paths.len() > skipped + USUAL_SEGMENTS {
        let files = paths.len() - skipped;
        tracing::info!(files, "reading the audit log from entry {} on", chain.length());
    }
    // Then verify the remaining segments frame by frame. Each one closes its predecessor.
    for (number, path) in paths.iter().enumerate().skip(skipped) {
        closed.extend(newest.take().map(|full| close(room, dir, full, &chain, &mut tree)));
        let check = |chain: &Chain, leaves: &[Vec<u8>]| {
            tree.append(leaves);
            check_head(path, chain, remembered, &mut head_seen)
        };
        let (segment, tail) = Segment::verify(path, owner, &mut chain, check)?;
        if let Tail::Torn { why, is_padding } = tail {
            // Only the very last write can be torn. Cutting anywhere else would lose acknowledged
            // entries.
            let last = number + 1 == paths.len();
            if !last || chain.length() < remembered.length() {
                return Err(segment.broken(chain.length(), &why));
            }
            if is_padding {
                tracing::info!(entry = chain.length(), "cut zeros off the audit log");
            } else {
                tracing::warn!(entry = chain.length(), "cut a torn batch off the audit log");
            }
            segment.trim(disk)?;
        }
        newest = Some(segment);
    }
    // A log that was cut between two frames is consistent. Only the manifest reveals the cut.
    let Some(newest) = newest.filter(|_| head_seen) else {
        let problem = format!(
            "the log ends after {} entries, the manifest remembers {}",
            chain.length(),
            remembered.length()
        );
        return Err(StoreError::corrupt(dir, problem));
    };
    // Until here the file could have been the remains of acknowledged entries, and so evidence.
    if let Some(path) = half_created {
        disk.remove(&path)?;
        disk.sync_dir(dir)?;
    }
    // A crash has interrupted the removal of these.
    for first in archived.iter().filter_map(|path| first_index(path)) {
        Derived::rows(dir, first).remove();
        disk.remove(&Segment::path(dir, first))?;
    }
    Ok((Durable { chain, closed, newest, tree }, recorded))
}

/// Returns the leading segments that have closing records, up to the first gap. A gap marks a
/// segment that was found damaged, so the caller verifies the log from there.
fn closed_by_record(
    dir: &Path,
    owner: &Owner,
    paths: &[PathBuf],
    records: &LogRecords,
    tree: &mut LogTree,
) -> Result<Vec<Arc<Closed>>, StoreError> {
    let mut closed = Vec::new();
    let mut before = Chain::new();
    let mut paths = paths.iter();
    for closing in &records.closings {
        // Earlier releases wrote no tree records. That is a gap too, so their log is read once.
        let hashes = records.trees.get(&closing.first()).map_or(&[][..], Vec::as_slice);
        if closing.first() != before.length() || !tree.restore(hashes, closing.end()) {
            break;
        }
        let segment = Closed::from_closing(before, closing, tree.open_tile().to_vec());
        // Only the signed record of a removal excuses a missing file.
        if closing.first() >= records.first {
            segment.check_file(dir, owner)?;
            // The caller skips as many files as there are records, so both lists must line up.
            let path = paths.next();
            if path.and_then(|path| first_index(path)) != Some(closing.first()) {
                let problem = "no segment of this log begins at that index";
                return Err(StoreError::corrupt(path.map_or(dir, |p| p), problem));
            }
        }
        before = segment.after().clone();
        closed.push(Arc::new(segment));
    }
    Ok(closed)
}

/// Checks that a frame ends at the manifest's length, with the manifest's head.
fn check_head(
    path: &Path,
    chain: &Chain,
    remembered: &Chain,
    head_seen: &mut bool,
) -> Result<(), StoreError> {
    *head_seen |= chain == remembered;
    // Entries beyond the manifest's head are normal, since most appends write no manifest.
    if *head_seen || chain.length() < remembered.length() {
        return Ok(());
    }
    let problem = format!(
        "the log's head after {} entries is not the one that the manifest remembers",
        remembered.length()
    );
    Err(StoreError::corrupt(path, problem))
}

fn list(dir: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let unreadable = |e: std::io::Error| unreadable(dir, "list", &e);
    let mut paths = Vec::new();
    let mut copies = Vec::new();
    for entry in fs::read_dir(dir).map_err(|e| match e.kind() {
        std::io::ErrorKind::NotFound => StoreError::corrupt(dir, "the directory is missing"),
        _ => unreadable(e),
    })? {
        let path = entry.map_err(unreadable)?.path();
        if first_index(&path).is_some() {
            paths.push(path);
        } else if stray::is_stray(&path) {
            copies.push(path);
        } else {
            // Ignoring the file could hide a segment that was renamed.
            return Err(StoreError::in_the_way(path, NO_SEGMENT));
        }
    }
    // The indices in the names are zero-padded, so this is the order of the log.
    paths.sort();
    // A missing segment leaves a gap, except for the newest: no manifest may know of its entries.
    let newest = paths.last().and_then(|path| first_index(path));
    let copied = |path: &Path| first_index(Path::new(stray::original(path)?));
    match copies.into_iter().find(|path| copied(path) > newest) {
        Some(path) => Err(StoreError::in_the_way(path, NO_SEGMENT)),
        None => Ok(paths),
    }
}

const NO_SEGMENT: &str = "it is not a segment of the audit log: if it is a renamed \
                          segment, restore its name; otherwise remove it";

/// The most segments that a start normally reads. More can take minutes, so it logs a notice.
const USUAL_SEGMENTS: usize = 4;
