//! The file `frozen` in a node's home, with which its administrator stops uses. Not a stable interface.
//!
//! The file needs no key and no running node, and no call over the network changes it. One that cannot
//! be understood freezes everything, so `touch frozen` is enough.

use super::home;
use quorate_board::{
    freeze::{MAX_OWN, OwnFreeze, Target},
    notice::Remark,
};
use quorate_host::durable;
use quorate_types::{Millis, ids::parse_public_key};
use serde::{Deserialize, Serialize};
use std::{io::ErrorKind, path::Path};

/// The name of the file.
pub const FILE: &str = "frozen";

/// The longest file, in bytes: the most freezes fit.
const MAX_FILE: u64 = 256 * 1024;

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Listed {
    freeze: Vec<Line>,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Line {
    key: Option<String>,
    client: Option<String>,
    by: String,
    reason: String,
    since: u64,
    until: Option<u64>,
}

/// Returns the freezes in a home's file, also those that have ended.
#[must_use]
pub fn read(home: &Path) -> Vec<OwnFreeze> {
    let path = home.join(FILE);
    if path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound) {
        return Vec::new();
    }
    let freezes = home::read_text(&path, MAX_FILE).ok().and_then(|text| parse(&text));
    freezes.unwrap_or_else(|| {
        let remark = |text| Remark::new(text).expect("a short line is a remark");
        let (by, reason) = (remark("somebody"), remark("the node's home has a file named frozen"));
        vec![OwnFreeze { target: Target::Everything, since: Millis(0), until: None, by, reason }]
    })
}

/// Replaces the file durably, or removes it if no freeze is left.
///
/// # Errors
/// A text that names the file and the cause.
pub fn write(home: &Path, freezes: &[OwnFreeze]) -> Result<(), String> {
    let path = home.join(FILE);
    let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    if freezes.len() > MAX_OWN {
        return Err(failed(&format!(
            "it holds at most {MAX_OWN} freezes; freeze everything instead"
        )));
    }
    if freezes.is_empty() {
        let removed = std::fs::remove_file(&path).and_then(|()| durable::sync_name(&path));
        return removed.map_err(|error| failed(&error));
    }
    let listed = Listed { freeze: freezes.iter().map(Line::from).collect() };
    let text = toml::to_string(&listed).map_err(|error| failed(&error))?;
    // The node may run as another user than its administrator.
    durable::replace(&path, text.as_bytes(), 0o644).map_err(|error| failed(&error.error))
}

fn parse(text: &str) -> Option<Vec<OwnFreeze>> {
    let lines = toml::from_str::<Listed>(text).ok()?.freeze;
    let freezes: Vec<_> = lines.into_iter().map(Line::freeze).collect::<Option<_>>()?;
    (1..=MAX_OWN).contains(&freezes.len()).then_some(freezes)
}

impl Line {
    fn freeze(self) -> Option<OwnFreeze> {
        let target = match (self.key, self.client) {
            (None, None) => Target::Everything,
            (Some(key), None) => Target::Key(key.parse().ok()?),
            (None, Some(client)) => Target::Client(parse_public_key(&client).ok()?),
            (Some(_), Some(_)) => return None,
        };
        let (by, reason) = (Remark::new(&self.by).ok()?, Remark::new(&self.reason).ok()?);
        Some(OwnFreeze {
            target,
            since: Millis(self.since),
            until: self.until.map(Millis),
            by,
            reason,
        })
    }
}

impl From<&OwnFreeze> for Line {
    fn from(freeze: &OwnFreeze) -> Self {
        let (key, client) = match &freeze.target {
            Target::Key(name) => (Some(name.to_string()), None),
            Target::Client(key) => (None, Some(key.to_string())),
            _ => (None, None),
        };
        Self {
            key,
            client,
            by: freeze.by.as_str().into(),
            reason: freeze.reason.as_str().into(),
            since: freeze.since.0,
            until: freeze.until.map(|until| until.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_freezes_are_read_again() {
        let home = tempfile::tempdir().unwrap();
        assert_eq!(read(home.path()), []);
        let client = quorate_crypto::IdentityKey::from_seed(&[1; 32]).public();
        let targets =
            [Target::Everything, Target::Key("k".parse().unwrap()), Target::Client(client)];
        let freezes = targets.map(|target| OwnFreeze {
            target,
            since: Millis(5),
            until: Some(Millis(9)),
            by: Remark::new("ada").unwrap(),
            reason: Remark::new("a \"court\" order = [x]").unwrap(),
        });
        write(home.path(), &freezes).unwrap();
        assert_eq!(read(home.path()), freezes);
        write(home.path(), &[]).unwrap();
        assert_eq!(read(home.path()), []);
    }

    #[test]
    fn file_that_is_not_understood_freezes_everything() {
        let home = tempfile::tempdir().unwrap();
        for content in [&b""[..], b"stop", b"freeze = []", b"\xff\xff\xff"] {
            std::fs::write(home.path().join(FILE), content).unwrap();
            let [freeze] = &read(home.path())[..] else { panic!("{content:?}") };
            assert_eq!((&freeze.target, freeze.until), (&Target::Everything, None));
        }
    }
}
