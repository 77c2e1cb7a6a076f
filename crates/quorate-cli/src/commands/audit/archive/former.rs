//! Completes the log of a node's former identity, which ends at a last checkpoint.

use super::{Archived, ArchivedLog, check_root, check_size, failure};
use crate::error::{Failure, code};
use quorate_audit::{LogCheckpoint, Note, Tile, TreeHead, tree_root};
use quorate_client::{Error, Operator, audit::Unread};
use quorate_store::TileFolder;
use quorate_types::NodeEntry;

/// Fetches what the archive lacks. Returns `None` if that is nothing, or no node keeps the log.
pub(super) async fn complete(
    operator: &Operator,
    node: &NodeEntry,
    log: &ArchivedLog,
) -> Result<Option<Archived>, Failure> {
    let end = operator.client().former_log_end(&node.identity).await;
    let Some((size, checkpoint)) = end.map_err(|unread| unknown(&unread))? else { return Ok(None) };
    let note = Note::parse(&checkpoint).map_err(Failure::verification)?;
    let head = LogCheckpoint::open(&note, &log.key).map_err(Failure::verification)?.head;
    let mut folder = TileFolder::lock(&log.dir).map_err(failure)?;
    let old = folder.head(&log.key).map_err(failure)?.unwrap_or_else(TreeHead::empty);
    check_size(&head, &old, &log.dir)?;

    // A copy from a node's home can have the checkpoint without all of its entries.
    let is_missing = |tile: &Tile| {
        let mut files =
            (tile.level == 0).then(|| tile.entries_path()).into_iter().chain([tile.path()]);
        Tile::in_tree(tile.level, tile.index, old.size) != Some(*tile)
            || files.any(|file| !log.dir.join(file).is_file())
    };
    let missing = || Tile::added(0, size).filter(is_missing);
    let logs = operator.logs();
    let fetch = async |tile: Tile| {
        logs.former_tile(node, &head, &tile).await.map_err(|error| unfetched(error, log))
    };

    // Nothing is written before the old checkpoint is known to fit. Its partial tiles are the
    // beginnings of the new tree's, and their roots make up its own, from the right.
    let mut cut = (old.size == size).then_some(head.root);
    for partial in Tile::partials(old.size).filter(|_| old.size < size) {
        let tile = Tile::in_tree(partial.level, partial.index, size).unwrap_or(partial);
        let mut hashes = fetch(tile).await?.0;
        hashes.truncate(partial.width.into());
        hashes.extend(cut);
        cut = Some(tree_root(&hashes));
    }
    check_root(&cut.unwrap_or(old.root), &old, &log.dir)?;
    if missing().next().is_none() {
        return Ok(None);
    }
    folder.begin().map_err(failure)?;
    for tile in missing() {
        let (hashes, entries) = fetch(tile).await?;
        if tile.level == 0 {
            folder.put_entries(&tile, &entries).map_err(failure)?;
        }
        folder.put_hashes(&tile, &hashes).map_err(failure)?;
    }
    // The checkpoint comes last, so that it never refers to a tile that is missing.
    folder.publish(&note, old.size).map_err(failure)?;
    Ok(Some(Archived { head, added: Some(size - old.size) }))
}

fn unknown(unread: &Unread) -> Failure {
    // An earlier release answers from its present log, which a liar could do too.
    let advice = if unread.is_proven_fault {
        "; if that node runs 0.1.1 or earlier, upgrade it and run this again"
    } else {
        ""
    };
    let text = format!("the archive may lack a former identity's log: {}{advice}", unread.reason);
    Failure::with_code(code::ATTENTION, text)
}

/// Earlier releases serve no tiles of a former log, and a node may be unable to read its bucket.
fn unfetched(error: Error, log: &ArchivedLog) -> Failure {
    let cause = Failure::from(error);
    if cause.code == code::VERIFICATION {
        return cause;
    }
    let text = format!(
        "the archive lacks entries of a former identity: {}; if that lasts, copy the directory of the \
         same name from former-logs in that node's home, and from its own archive if it has one, to {}",
        cause.message,
        log.dir.display()
    );
    Failure::with_code(code::ATTENTION, text)
}
