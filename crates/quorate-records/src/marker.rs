//! The file outside a store that says which store a place has had, and how far it had come.

use crate::{error::Error, location::Location};
use quorate_host::durable;
use quorate_sdk::file;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::path::{Path, PathBuf};

/// The marker of one place.
pub(crate) struct Marker {
    pub(crate) path: PathBuf,
    /// Its file in an earlier state, which counts until this one has its own.
    inherited: Option<PathBuf>,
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
    place: String,
    #[serde(flatten)]
    seen: Seen,
}

impl Marker {
    pub(crate) fn new(state: &Path, location: &Location) -> Result<Self, Error> {
        let place = location.canonical()?;
        let file = |place: &str| state.join(FOLDER).join(hex::encode(&Sha256::digest(place)[..8]));
        let own = file(&place);
        // A URL that led an earlier release to another server must not look like a first start.
        let former = location.former_canonical().map(|place| file(&place));
        let path = former.filter(|former| former.exists() && !own.exists()).unwrap_or(own);
        Ok(Self { path, inherited: None, place })
    }

    pub(crate) fn inherit(&mut self, earlier: Self) {
        self.inherited = Some(earlier.path).filter(|path| *path != self.path && path.exists());
    }

    /// Returns the files that must go for a place to begin anew.
    pub(crate) fn files(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.path].into_iter().chain(&self.inherited)
    }

    pub(crate) fn read(&self) -> Result<Option<Seen>, Error> {
        let first = self.files().find_map(|path| read(path).transpose()).transpose()?;
        Ok(first.map(|content| content.seen))
    }

    pub(crate) fn write(&self, seen: Seen) -> Result<(), Error> {
        // Another door of this state may have seen more.
        let old = read(&self.path).ok().flatten().map(|content| content.seen);
        if old.is_some_and(|old| old.id == seen.id && old.revision >= seen.revision) {
            return Ok(());
        }
        let content = Content { format: FORMAT, place: self.place.clone(), seen };
        let text = serde_json::to_string(&content).expect("its keys are text") + "\n";
        let folder = self.path.parent().expect("it is below the state");
        durable::create_folder(folder).map_err(|error| Error::io(folder, &error))?;
        file::replace(&self.path, text.as_bytes(), 0o644).map_err(|e| Error::Damaged(e.to_string()))
    }
}

/// Returns the places besides `own` for which a state has a readable marker: the absolute path of a
/// folder, or a database's address without its credentials. Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn other_places(state: &Path, own: &Location) -> Vec<String> {
    let own = own.canonical().ok();
    let files = std::fs::read_dir(state.join(FOLDER)).into_iter().flatten().flatten();
    let places = files.filter_map(|file| Some(read(&file.path()).ok()??.place));
    places.filter(|place| Some(place) != own.as_ref()).collect()
}

fn read(path: &Path) -> Result<Option<Content>, Error> {
    if !path.try_exists().map_err(|error| Error::io(path, &error))? {
        return Ok(None);
    }
    let text = file::read_text(path, MAX_FILE).map_err(|e| Error::Damaged(e.to_string()))?;
    match serde_json::from_str(&text) {
        Ok(content @ Content { format: FORMAT, .. }) => Ok(Some(content)),
        _ => Err(Error::damaged(
            path.display(),
            "the marker is damaged: check the store, and remove it",
        )),
    }
}

const FOLDER: &str = "stores";
const FORMAT: u32 = 1;
/// Bytes of a marker, whose longest part is a path.
const MAX_FILE: u64 = 64 * 1024;
