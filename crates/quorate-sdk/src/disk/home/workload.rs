//! The home of workloads, which names an issuer in place of an identity key.

use super::{Home, HomeError, IDENTITY, ROSTER, Role, new_config};
use crate::{
    disk::file::{self, FileError},
    error::home::CONFIG,
    workload::Workload,
};
use quorate_types::{Cluster, RosterChain};
use std::path::Path;

impl Home {
    /// Writes a home without secrets to `dir`. Each client that opens it makes an identity in memory.
    ///
    /// # Errors
    /// [`HomeError`]; also if `dir` is a home already.
    pub fn create_for_workload(
        dir: &Path,
        cluster: &Cluster,
        workload: &Workload,
    ) -> Result<(), HomeError> {
        if dir.join(CONFIG).exists() || dir.join(IDENTITY).exists() {
            return Err(HomeError::Exists(dir.to_owned()));
        }
        // The folder is not private, since workloads run as other users.
        std::fs::create_dir_all(dir).map_err(|error| FileError::Io { path: dir.into(), error })?;
        let roster = RosterChain(cluster.chain().to_vec()).to_text();
        file::replace(&dir.join(ROSTER), roster.as_bytes(), 0o644)?;
        let config = toml::to_string(&new_config(Role::Client, cluster, None));
        let config = config.expect("strings are TOML");
        let text = format!("# A Quorate home for workloads.\n{config}\n{}", workload.to_toml());
        Ok(file::replace(&dir.join(CONFIG), text.as_bytes(), 0o644)?)
    }

    /// Returns the table `[workload]`. A home that has it has no identity key.
    #[must_use]
    pub fn workload(&self) -> Option<&Workload> {
        self.workload.as_ref()
    }
}
