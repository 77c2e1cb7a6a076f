//! Watches the folders that the client writes. Without room for pins it serves on, and without its
//! journal it sends no request.

use super::Backend;
use crate::base::{Failure, FailureKind};
use quorate_host::sync;
use std::time::Duration;

/// The result of the last check.
#[derive(Clone, Copy, Default)]
pub(crate) struct Disk {
    pub(crate) is_state_full: bool,
    pub(crate) is_journal_failing: bool,
}

impl Backend {
    pub(crate) fn disk(&self) -> Disk {
        *sync::lock(&self.disk)
    }

    /// Fails a protocol's own health check while no request could be sent.
    pub(crate) fn require_journal(&self) -> Result<(), Failure> {
        if self.disk().is_journal_failing {
            return Err(Failure::new(FailureKind::Internal, NO_JOURNAL));
        }
        Ok(())
    }

    /// Checks until it is cancelled. A gateway that is not ready gets no request that could tell.
    pub(super) async fn watch_disk(&self, pause: Duration) {
        loop {
            let client = self.client.clone();
            let check = move || (client.is_state_disk_full(), client.check_journal());
            if let Ok((is_state_full, journal)) = tokio::task::spawn_blocking(check).await {
                let last = self.disk();
                // The client has warned of the full disk itself.
                if last.is_state_full && !is_state_full {
                    tracing::info!("the disk has room for pins and rosters again");
                }
                match (&journal, last.is_journal_failing) {
                    (Err(error), false) => tracing::warn!(%error, "not ready: no request is sent"),
                    (Ok(()), true) => tracing::info!("the journal can be written again"),
                    _ => {}
                }
                let is_journal_failing = journal.is_err();
                *sync::lock(&self.disk) = Disk { is_state_full, is_journal_failing };
            }
            tokio::time::sleep(pause).await;
        }
    }
}

pub(super) const NO_JOURNAL: &str = "the journal cannot be written";
