//! Waits for the administrator to release an own node from its quarantine.

use crate::{core::Core, setup::release, timing::OWN_FREEZE_POLL};
use std::{path::PathBuf, sync::Weak};

/// Reads the file until it differs from `at_start`, while the node exists.
pub(super) async fn follow(core: Weak<Core>, home: PathBuf, at_start: Option<u128>) {
    loop {
        tokio::time::sleep(OWN_FREEZE_POLL).await;
        let Some(core) = core.upgrade() else { return };
        // The folder's entry is in the kernel's cache, so this does not wait for the disk.
        if release::read(&home).is_some_and(|content| Some(content) != at_start) {
            tracing::warn!("the administrator vouches for this disk, in the place of an own node");
            core.quarantine.release();
            return;
        }
    }
}
