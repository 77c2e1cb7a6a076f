//! Backups to offline custodians (`docs/backup.md`).

pub use crate::network::api::BackupStatus;
