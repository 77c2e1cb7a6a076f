//! Removes the finished announcements of a large drain.
//!
//! Each commit of a section removes what has become pointless. For each move, or among thousands of
//! announcements, that search would make a drain's cost quadratic, so it runs here.

use super::{
    cooling::KEPT,
    take::{MAX_REMOVED, commit, pointless},
};
use crate::{core::Core, log::unlogged, timing::SWEEP_ANNOUNCEMENTS};
use quorate_board::{Section, Sheet};
use quorate_rpc::Fault;
use quorate_store::Batch;
use std::sync::Weak;
use tokio_util::sync::CancellationToken;

/// Returns whether a section is too large to be tidied with each posting.
pub(super) fn is_crowded(section: Section, sheet: &Sheet) -> bool {
    section == Section::Waiting && sheet.0.len() > 2 * KEPT
}

/// Sweeps until the node stops.
pub(crate) async fn run(core: Weak<Core>, stop: CancellationToken) {
    while stop.run_until_cancelled(tokio::time::sleep(SWEEP_ANNOUNCEMENTS)).await.is_some() {
        let Some(core) = core.upgrade() else { return };
        if let Ok(Err(fault)) = tokio::task::spawn_blocking(move || sweep(&core)).await {
            tracing::warn!(%fault, "finished announcements stay on the board");
        }
    }
}

/// Removes what a crowded section no longer needs. Postings can arrive between its commits. Blocks.
pub(crate) fn sweep(core: &Core) -> Result<(), Fault> {
    let (local, section) = (&*core.local, Section::Waiting);
    let sheet = local.sheet(section)?;
    if !is_crowded(section, &sheet) {
        return Ok(());
    }
    for hashes in pointless(core, section, &sheet, local.now().wall).chunks(MAX_REMOVED) {
        let _writer = local.board.writer(section);
        unlogged::settle(&core.log)?;
        let (before, removed) = (local.sheet(section)?, hashes.iter().copied().collect());
        let change = (&before, Sheet::clone(&before));
        commit(core, section, change, &removed, Batch::new(), Vec::new())?;
    }
    Ok(())
}
