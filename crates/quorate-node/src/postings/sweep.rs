//! Removes the finished announcements of a large drain, and replaced rules.
//!
//! Each commit of a section removes what has become pointless. For each move, or among thousands of
//! announcements, that search would make a drain's cost quadratic, so it runs here. A rule is replaced
//! when a later one passes, which needs no commit.

use super::{
    cooling::KEPT,
    sections,
    take::{MAX_REMOVED, commit, pointless},
};
use crate::{core::Core, log::unlogged, timing::SWEEP_ANNOUNCEMENTS};
use quorate_board::{Section, Sheet};
use quorate_rpc::Fault;
use quorate_store::Batch;
use quorate_types::Hash;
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
            tracing::warn!(%fault, "finished postings stay on the board");
        }
    }
}

/// Removes what the board no longer needs. Blocks.
pub(crate) fn sweep(core: &Core) -> Result<(), Fault> {
    let local = &*core.local;
    // Coordinators would bring a replaced rule to new nodes, where it would wait for ever.
    let replaced = sections::superseded(core, Section::Cooling, &*local.sheet(Section::Cooling)?);
    remove(core, Section::Cooling, &replaced)?;
    let sheet = local.sheet(Section::Waiting)?;
    if !is_crowded(Section::Waiting, &sheet) {
        return Ok(());
    }
    remove(core, Section::Waiting, &pointless(core, Section::Waiting, &sheet, local.now().wall))
}

/// Postings can arrive between its commits.
fn remove(core: &Core, section: Section, hashes: &[Hash]) -> Result<(), Fault> {
    let local = &*core.local;
    for hashes in hashes.chunks(MAX_REMOVED) {
        let _writer = local.board.writer(section);
        unlogged::settle(&core.log)?;
        let (before, removed) = (local.sheet(section)?, hashes.iter().copied().collect());
        let change = (&before, Sheet::clone(&before));
        commit(core, section, change, &removed, Batch::new(), Vec::new())?;
    }
    Ok(())
}
