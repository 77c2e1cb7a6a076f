//! The commands that create a credential and print it for its user.

use super::credentials::{Credential, Credentials};
use crate::base::{SecretFile, StartError};
use quorate_sdk::types::PartyName;
use std::{
    fs::{File, OpenOptions},
    io::{self, Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};
use zeroize::Zeroizing;

/// The options that select a credential.
#[derive(Debug, clap::Args)]
pub(crate) struct NewCredential {
    /// The gateway's file of credentials; it is created if it does not exist
    #[arg(long, value_name = "FILE")]
    credentials_file: PathBuf,
    /// The name of the credential; it is added if the file has none of this name
    #[arg(long, default_value = "default")]
    name: PartyName,
}

impl NewCredential {
    /// Prints the credential as a profile for `~/.aws/credentials`.
    pub(crate) fn print_profile(&self) -> Result<(), StartError> {
        self.print(|credential| Ok(credential.section()))
    }

    /// Prints the credential in some format. A new one is durable before it is printed.
    pub(crate) fn print(
        &self,
        format: impl FnOnce(&Credential) -> Result<Zeroizing<String>, StartError>,
    ) -> Result<(), StartError> {
        let path = &self.credentials_file;
        let io_error = |error| StartError::io(path.display(), &error);
        let mut file = open_locked(path).map_err(io_error)?;
        // Read with the gateway's own loader, which also refuses a file that others can open.
        let credentials = SecretFile::open(path, Credentials::parse)?.current();
        let text = match credentials.by_name(self.name.as_str()) {
            Some(credential) => format(credential)?,
            None => {
                let credential = Credential::generate(&self.name);
                append(&mut file, path, &credential).map_err(io_error)?;
                format(&credential)?
            }
        };
        let printed = io::stdout().write_all(text.as_bytes());
        printed.map_err(|error| StartError::io("standard output", &error))
    }
}

/// Opens or creates the file. The lock keeps two commands from adding the same name.
fn open_locked(path: &Path) -> io::Result<File> {
    let file = OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)?;
    rustix::fs::flock(&file, rustix::fs::FlockOperation::LockExclusive)?;
    Ok(file)
}

/// Appends in one write, which keeps the file's owner, comments and other credentials.
fn append(file: &mut File, path: &Path, credential: &Credential) -> io::Result<()> {
    let mut before = Zeroizing::new(Vec::new());
    file.read_to_end(&mut before)?;
    let before = std::str::from_utf8(&before)
        .map_err(|_| io::Error::other("save the file as UTF-8 before you add a credential"))?;
    let separator = if before.is_empty() { "" } else { "\n" };
    let after = Zeroizing::new([before, separator, &credential.section()].concat());
    // A file past the limit would keep the gateway from starting.
    Credentials::parse(after.trim_start_matches('\u{feff}')).map_err(io::Error::other)?;
    file.write_all(&after.as_bytes()[before.len()..])?;
    file.sync_all()?;
    // The name of a new file is durable only with its directory.
    quorate_host::durable::sync_name(&path.canonicalize()?)
}
