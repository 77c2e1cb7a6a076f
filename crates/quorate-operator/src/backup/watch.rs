//! Has a coordinator bring its folder up to date, and waits for that.

use super::Backups;
use crate::timing::{BACKUP_POLL_INTERVAL, BACKUP_STALL, BACKUP_WAIT};
use quorate_sdk::{Error, internal::BackupStatus};
use quorate_types::Hash;
use tokio::time::{Instant, sleep};

/// The passes that one wait asks for. A later one gets the nodes that were busy.
const PASSES: usize = 3;

impl Backups<'_> {
    /// Asks a coordinator for a pass, and returns its report once the backup under `order` is complete
    /// or gets no further. The coordinator goes on if this call is dropped.
    ///
    /// # Errors
    /// [`Error::Party`].
    pub async fn wait(
        &self,
        order: &Hash,
        mut progress: impl FnMut(&BackupStatus),
    ) -> Result<BackupStatus, Error> {
        let end = Instant::now() + BACKUP_WAIT;
        // A pass that is running may have read the cluster before the caller's last order.
        let mut status = self.follow(false, end, &mut progress).await?;
        for _ in 0..PASSES {
            let before = status.complete_at;
            status = self.follow(true, end, &mut progress).await?;
            let has_stalled = status.running && status.complete_at <= before;
            if status.is_complete(order) || has_stalled {
                break;
            }
            sleep(BACKUP_POLL_INTERVAL).await;
        }
        Ok(status)
    }

    /// Polls until one pass has ended or stalls.
    async fn follow(
        &self,
        renew: bool,
        end: Instant,
        progress: &mut impl FnMut(&BackupStatus),
    ) -> Result<BackupStatus, Error> {
        let mut status = self.operator.backup_status(renew, None).await?;
        let (complete_at, mut advanced) = (status.complete_at, Instant::now());
        // In a busy cluster the next pass may begin at once, so `running` alone would never end this.
        while status.running
            && status.complete_at <= complete_at
            && Instant::now() < end.min(advanced + BACKUP_STALL)
        {
            progress(&status);
            sleep(BACKUP_POLL_INTERVAL).await;
            let next = self.operator.backup_status(false, None).await?;
            if next.backed_up != status.backed_up {
                advanced = Instant::now();
            }
            status = next;
        }
        Ok(status)
    }
}
