//! The file outside a store that says which store a place has had, and how far it had come.

use crate::{error::Error, location::Location};
use quorate_client::file;
use quorate_host::durable;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::path::{Path, PathBuf};

/// The marker of one place.
pub(crate) struct Marker {
    pub(crate) path: PathBuf,
    place: String,
}

/// A store's identifier, with the highest revision that was seen.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Seen {
    pub(crate) id: String,
    pub(crate) revision: u64,
}

#[derive(Serialize, Deserialize)]
struct Content {
    format: u32,
    /// For people who look for a marker.
    place: String,
    #[serde(flatten)]
    seen: Seen,
}

impl Marker {
    pub(crate) fn new(state: &Path, location: &Location) -> Result<Self, Error> {
        let place = location.canonical()?;
        let file =
            |place: &str| state.join("stores").join(hex::encode(&Sha256::digest(place)[..8]));
        let own = file(&place);
        // A URL that led an earlier release to another server must not look like a first start.
        let former = location.former_canonical().map(|place| file(&place));
        let path = former.filter(|former| former.exists() && !own.exists()).unwrap_or(own);
        Ok(Self { path, place })
    }

    pub(crate) fn read(&self) -> Result<Option<Seen>, Error> {
        if !self.path.try_exists().map_err(|error| Error::io(&self.path, &error))? {
            return Ok(None);
        }
        let text =
            file::read_text(&self.path, MAX_FILE).map_err(|e| Error::Damaged(e.to_string()))?;
        match serde_json::from_str(&text) {
            Ok(Content { format: FORMAT, seen, .. }) => Ok(Some(seen)),
            _ => Err(Error::damaged(
                self.path.display(),
                "the marker is damaged: check the store, and remove it",
            )),
        }
    }

    pub(crate) fn write(&self, seen: Seen) -> Result<(), Error> {
        // Another door of this state may have seen more.
        if self
            .read()
            .ok()
            .flatten()
            .is_some_and(|old| old.id == seen.id && old.revision >= seen.revision)
        {
            return Ok(());
        }
        let content = Content { format: FORMAT, place: self.place.clone(), seen };
        let text = serde_json::to_string(&content).expect("its keys are text") + "\n";
        let folder = self.path.parent().expect("it is below the state");
        durable::create_folder(folder).map_err(|error| Error::io(folder, &error))?;
        file::replace(&self.path, text.as_bytes(), 0o644).map_err(|e| Error::Damaged(e.to_string()))
    }
}

const FORMAT: u32 = 1;
/// Bytes of a marker, whose longest part is a path.
const MAX_FILE: u64 = 64 * 1024;
