//! The place of a store, as a user names it.

use crate::{database::Address, error::Error};
use std::{
    ffi::OsString,
    fmt,
    path::{Path, PathBuf},
};
use zeroize::Zeroizing;

/// A folder, or the URL of a database. It prints without user and password.
#[derive(Clone, serde::Deserialize)]
#[serde(from = "PathBuf")]
pub struct Location(pub(crate) Place);

#[derive(Clone)]
pub(crate) enum Place {
    Path(PathBuf),
    /// It is parsed when it is used, since a parser of arguments would quote it in its errors.
    Url(Zeroizing<String>),
}

impl Location {
    /// Returns the path, unless this is a database.
    #[must_use]
    pub fn path(&self) -> Option<&Path> {
        match &self.0 {
            Place::Path(path) => Some(path),
            Place::Url(_) => None,
        }
    }

    /// Returns a text that is the same at each start, whatever the working directory or password.
    pub(crate) fn canonical(&self) -> Result<String, Error> {
        let Some(path) = self.path() else { return Ok(self.to_string()) };
        let absolute = std::path::absolute(path).map_err(|error| Error::io(path, &error))?;
        Ok(absolute.components().collect::<PathBuf>().display().to_string())
    }
}

impl From<PathBuf> for Location {
    fn from(path: PathBuf) -> Self {
        // Any scheme makes a URL, so that a mistyped one creates no folder with a password's name.
        match path.to_str().filter(|text| text.contains("://")) {
            Some(url) => Self(Place::Url(Zeroizing::new(url.trim().to_owned()))),
            None => Self(Place::Path(path)),
        }
    }
}

impl From<OsString> for Location {
    fn from(text: OsString) -> Self {
        PathBuf::from(text).into()
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Place::Path(path) => path.display().fmt(f),
            Place::Url(url) => match Address::parse(url) {
                Ok(address) => address.fmt(f),
                Err(_) => f.write_str("the database"),
            },
        }
    }
}

impl fmt::Debug for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
