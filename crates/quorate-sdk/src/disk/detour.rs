//! The coordinator that has lately answered in place of a silent one, kept for the home's next
//! commands. It only decides who is asked first, so nothing verifies it.

use super::{file, home::Home};
use crate::timing::{DETOUR, now};
use quorate_host::sync::lock;
use quorate_types::{Endpoint, Millis};
use std::{path::PathBuf, sync::Mutex};

const FILE: &str = "detour";
/// The largest file, in bytes: an address and a time.
const MAX_FILE: u64 = 1024;
const LIFETIME_MILLIS: u64 = DETOUR.as_secs() * 1000;

/// The file with that coordinator's address, and the time at which it answered.
#[derive(Debug, Default)]
pub(crate) struct DetourFile {
    path: Option<PathBuf>,
    written: Mutex<Option<(Endpoint, Millis)>>,
}

impl DetourFile {
    pub(crate) fn new(home: Option<&Home>) -> Self {
        Self { path: home.map(|home| home.written_dir().join(FILE)), written: Mutex::default() }
    }

    /// Returns the address, unless it is too old.
    pub(crate) fn read(&self) -> Option<Endpoint> {
        let text = file::read(self.path.as_ref()?, MAX_FILE).ok()??;
        let (endpoint, at) = text.trim_end().split_once(' ')?;
        // A time ahead of the clock does not count, or a wrong clock could make a detour last.
        let age = now().0.checked_sub(at.parse::<u64>().ok()?)?;
        endpoint.parse().ok().filter(|_| age < LIFETIME_MILLIS)
    }

    pub(crate) fn write(&self, endpoint: &Endpoint) {
        let Some(path) = &self.path else { return };
        let (mut written, now) = (lock(&self.written), now());
        // Many calls find the same silence at once.
        let is_recent = |at: &Millis| now.0.abs_diff(at.0) < LIFETIME_MILLIS / 2;
        if written.as_ref().is_some_and(|(known, at)| known == endpoint && is_recent(at)) {
            return;
        }
        *written = Some((endpoint.clone(), now));
        let text = format!("{endpoint} {}\n", now.0);
        let stored = (path.parent().map_or(Ok(()), file::private_dir))
            .and_then(|()| file::replace(path, text.as_bytes(), 0o644));
        // With a read-only home, each command finds the silence anew.
        if let Err(error) = stored {
            tracing::debug!(target: "quorate_client::disk::detour", %error, "the coordinator that answers is not kept in the home");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_recent_detour_counts() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(FILE);
        let detour = DetourFile { path: Some(path.clone()), written: Mutex::default() };
        let endpoint: Endpoint = "spare.example:7400".parse().unwrap();
        detour.write(&endpoint);
        assert_eq!(detour.read().as_ref(), Some(&endpoint));
        for at in [now().0 - LIFETIME_MILLIS, now().0 + 100 * LIFETIME_MILLIS] {
            std::fs::write(&path, format!("{endpoint} {at}\n")).unwrap();
            assert_eq!(detour.read(), None);
        }
    }
}
