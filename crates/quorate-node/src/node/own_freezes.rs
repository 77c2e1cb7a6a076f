//! Follows the administrator's file of freezes.

use crate::{access::Access, setup::own_freezes, timing::OWN_FREEZE_POLL};
use std::{
    path::{Path, PathBuf},
    sync::Weak,
};

/// Reads the file into the node. Blocks.
pub(super) fn load(access: &Access, home: &Path) {
    access.freezes.home.get_or_init(|| home.to_owned());
    let freezes = own_freezes::read(home);
    let count = freezes.len();
    if access.freezes.set_own(freezes) {
        tracing::warn!(freezes = count, "the administrator's freezes have changed");
    }
}

/// Reads the file again and again, while the node exists.
pub(super) async fn follow(access: Weak<Access>, home: PathBuf) {
    loop {
        tokio::time::sleep(OWN_FREEZE_POLL).await;
        // The folder's entry is in the kernel's cache, so this does not wait for the disk.
        let Some(access) = access.upgrade() else { return };
        load(&access, &home);
    }
}
