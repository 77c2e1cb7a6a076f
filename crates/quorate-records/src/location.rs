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

    /// Returns a warning for each option of a URL that has no effect.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let Place::Url(url) = &self.0 else { return Vec::new() };
        let ignored = Address::parse(url).map(|address| address.ignored).unwrap_or_default();
        ignored.iter().map(|name| format!("{self}: the option {name} has no effect")).collect()
    }

    /// Returns what [`Self::canonical`] was for a database in 0.1.2.
    pub(crate) fn former_canonical(&self) -> Option<String> {
        let Place::Url(url) = &self.0 else { return None };
        let (place, address) = (Address::former_place(url)?, Address::parse(url).ok()?);
        Some(format!("{place} {}", address.options().unwrap_or_default()).trim().into())
    }

    /// Returns a text that is the same at each start, whatever the working directory or password.
    pub(crate) fn canonical(&self) -> Result<String, Error> {
        let path = match &self.0 {
            Place::Path(path) => path,
            Place::Url(url) => {
                let address = Address::parse(url)?;
                return Ok(format!("{address} {}", address.options().unwrap_or_default())
                    .trim()
                    .into());
            }
        };
        let absolute = std::path::absolute(path).map_err(|error| Error::io(path, &error))?;
        Ok(absolute.components().collect::<PathBuf>().display().to_string())
    }
}

impl From<PathBuf> for Location {
    fn from(path: PathBuf) -> Self {
        // A mistyped URL, or libpq's other form, must not become a folder with a password's name.
        let is_database = |text: &&str| {
            let has_login = text.split_once(':').is_some_and(|(_, rest)| rest.contains('@'));
            let signs = ["://", "postgres:", "host=", "dbname=", "password="];
            (has_login || signs.iter().any(|sign| text.contains(sign))) && !path.exists()
        };
        match path.to_str().filter(is_database) {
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
