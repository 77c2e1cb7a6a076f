//! The first `cluster.toml` of a new cluster, whose first `apply` gives the cluster its safeguards.

use crate::{
    commands::plan::FILE,
    error::Failure,
    io::{output::shell_word, text_file},
};
use quorate_control::desired::{Toml, quoted};
use quorate_crypto::PublicKey;
use quorate_types::{Fingerprint, PartyName};
use std::path::{Path, PathBuf};

/// The days between two refreshes of a key's shares in a new cluster.
pub(super) const REFRESH_DAYS: u32 = 30;

/// Adds the table of rules with which every cluster begins.
pub(crate) fn add_rules(file: &mut Toml) {
    file.table("rules").set("refresh_every", quoted(format!("{REFRESH_DAYS}d")));
    file.set("cooling_off", quoted("48h")).set(
        "# quick_rollback",
        "\"15min\"   # all operators together can then undo a mistaken restriction that soon",
    );
}

/// Writes the file into a directory, and returns its path.
pub(super) fn write<'a>(
    directory: &Path,
    fingerprint: &Fingerprint,
    threshold: u16,
    clients: impl IntoIterator<Item = (&'a PartyName, PublicKey)>,
) -> Result<PathBuf, Failure> {
    let mut file = Toml::new(fingerprint);
    file.table("defaults").set("threshold", threshold);
    add_rules(&mut file);
    file.table("clients");
    for (name, key) in clients {
        file.client(name, &key);
    }
    // Another cluster's file stays as it is.
    let named = format!("cluster-{:.16}.toml", fingerprint.to_string());
    let path = directory.join(if directory.join(FILE).exists() { &named } else { FILE });
    // With operators on other machines, nothing else may have been written here.
    std::fs::create_dir_all(directory).map_err(|e| Failure::io(directory.display(), &e))?;
    text_file::write(&path, &file.0)?;
    Ok(path)
}

/// Returns the step that puts the file's rules in force.
pub(super) fn next_step(path: &Path) -> String {
    format!(
        "once the servers run, a quorum of operators turns on the share refresh and the time lock: \
         quorate apply {}",
        shell_word(path)
    )
}
