//! Reads a custodian's seed, and writes what it signs.

use crate::{
    commands::backup::verify,
    error::Failure,
    io::{
        destination::replaced_file,
        page::{read_seed, typed_lines},
        text_file,
    },
};
use clap::Args;
use quorate_client::backup::{Expected, Folder, Note, Seed, SignedNote};
use quorate_types::{Fingerprint, armor};
use std::{
    io::IsTerminal,
    path::{Path, PathBuf},
};

/// The source of a seed. It is never an argument, which other users and the shell's history see.
#[derive(Debug, Default, Args)]
pub(crate) struct SeedSource {
    /// A file with the page that `keygen` printed (default: ask for its lines)
    #[arg(long, value_name = "FILE")]
    pub(crate) paper: Option<PathBuf>,
}

impl SeedSource {
    /// # Errors
    /// Fails with the place of a typing error.
    pub(super) fn read(&self) -> Result<Seed, Failure> {
        let lines = match &self.paper {
            Some(path) => read_seed(path)?,
            None => {
                if std::io::stdin().is_terminal() {
                    eprintln!("Type the four lines of the seed.");
                }
                typed_lines()?
            }
        };
        Seed::from_paper(&lines).map_err(Failure::usage)
    }

    /// Writes a note, unless that would replace the page by a slip.
    pub(super) fn write_note(path: &Path, note: &SignedNote) -> Result<(), Failure> {
        // The content decides, since the seed may have come from there through a pipe.
        let is_page = || read_seed(path).is_ok_and(|lines| Seed::from_paper(&lines).is_ok());
        if replaced_file(Some(path)).is_some() && is_page() {
            return Err(Failure::usage(format!(
                "{} is the page: name another --out",
                path.display()
            )));
        }
        text_file::write(path, &armor::write(Note::TITLE, note))
    }
}

/// Reads a backup, before anybody has typed a seed in vain.
pub(super) fn open(dir: &Path, fingerprint: Option<&Fingerprint>) -> Result<Folder, Failure> {
    verify::open(dir, fingerprint.map_or(Expected::Any, Expected::Fingerprint))
}
