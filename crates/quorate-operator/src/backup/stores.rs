//! The coordinators' reports on their backup folders.

use crate::operator::Operator;
use quorate_rpc::Deadline;
use quorate_sdk::{
    Error,
    internal::{BackupStatus, CALL_TIMEOUT},
};
use quorate_types::KeyName;

impl Operator {
    /// Fetches the report of the first coordinator that answers. With `renew`, that coordinator begins
    /// a pass, unless one is running. With `key`, it counts only that key's versions.
    ///
    /// # Errors
    /// [`Error::Party`]; its fault is `Unimplemented` if the coordinators run an earlier release.
    pub async fn backup_status(
        &self,
        renew: bool,
        key: Option<&KeyName>,
    ) -> Result<BackupStatus, Error> {
        self.reader
            .ask_coordinators(|coordinator| async move {
                coordinator.backup_status(renew, key, Deadline::after(CALL_TIMEOUT)).await
            })
            .await
    }
}
