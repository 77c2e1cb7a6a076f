//! Reads the cards of a new cluster's parties from files and folders.

use crate::{error::Failure, io::text_file};
use quorate_types::{
    ClientCard, CodecError, CoordinatorCard, CoordinatorEntry, Format, NodeCard, NodeEntry,
    OperatorCard, OperatorEntry,
    armor::{self, ArmoredPart, Title},
};
use std::path::{Path, PathBuf};

/// The contents of cards whose self-signatures are verified.
#[derive(Debug, Default)]
pub(super) struct Cards {
    pub(super) nodes: Vec<NodeEntry>,
    pub(super) coordinators: Vec<CoordinatorEntry>,
    pub(super) operators: Vec<OperatorEntry>,
    pub(super) clients: Vec<ClientCard>,
}

impl Cards {
    /// Reads cards of all kinds. Inside a folder, files without armoured text are skipped.
    ///
    /// # Errors
    /// Fails for armoured text that is not a card, and for a card with a bad signature.
    pub(super) fn read(paths: &[PathBuf]) -> Result<Self, Failure> {
        let mut cards = Self::default();
        for path in paths {
            if path.is_dir() {
                for file in files(path)? {
                    cards.add_file(&file)?;
                }
            } else if cards.add_file(path)? == 0 {
                // A file that the user named explicitly must contain a card.
                return Err(Failure::usage(format!("{} holds no card", path.display())));
            }
        }
        Ok(cards)
    }

    /// Adds the cards of a file, and returns their number.
    fn add_file(&mut self, path: &Path) -> Result<usize, Failure> {
        let text = text_file::read(path)?;
        let mut found = 0;
        // One file can hold several cards, one after another.
        for part in armor::parts(&text) {
            if !self
                .add(part)
                .map_err(|error| Failure::verification(format!("{}: {error}", path.display())))?
            {
                let title = part.title;
                let text = format!("{} holds a {title}, which is no card", path.display());
                return Err(Failure::usage(text));
            }
            found += 1;
        }
        Ok(found)
    }

    /// Adds one card. Returns `false` if the part is something else.
    fn add(&mut self, part: ArmoredPart<'_>) -> Result<bool, CodecError> {
        match part.title {
            title if title == Title::NODE.0 => {
                add(&mut self.nodes, read::<NodeCard>(Title::NODE, part)?.entry);
            }
            title if title == Title::COORDINATOR.0 => {
                let card: CoordinatorCard = read(Title::COORDINATOR, part)?;
                add(&mut self.coordinators, card.entry);
            }
            title if title == Title::OPERATOR.0 => {
                add(&mut self.operators, read::<OperatorCard>(Title::OPERATOR, part)?.entry);
            }
            title if title == Title::CLIENT.0 => {
                add(&mut self.clients, read(Title::CLIENT, part)?);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

fn read<F: Format>(title: Title, part: ArmoredPart<'_>) -> Result<F, CodecError> {
    armor::read(title, part.text)
}

fn add<T: PartialEq>(to: &mut Vec<T>, entry: T) {
    // The founder's card often appears twice: in the home and in the folder of cards.
    if !to.contains(&entry) {
        to.push(entry);
    }
}

/// The files of a folder, except hidden and stray ones.
fn files(dir: &Path) -> Result<Vec<PathBuf>, Failure> {
    let io = |e: std::io::Error| Failure::io(dir.display(), &e);
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(io)? {
        let entry = entry.map_err(io)?;
        let hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        // An editor's copy may have an earlier card, which would add a second member.
        if !hidden && !quorate_host::stray::is_stray(&entry.path()) && entry.path().is_file() {
            files.push(entry.path());
        }
    }
    // The order can decide the nodes' indices, so it must not depend on the file system.
    files.sort();
    Ok(files)
}
