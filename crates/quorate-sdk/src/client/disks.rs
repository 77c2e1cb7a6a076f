//! The checks of a client's folders that a server makes between requests. They block.

use super::Client;
use crate::{
    disk::{journal, state_folder},
    error::Error,
};

impl Client {
    /// Checks that the journal, if there is one, could take a request now. Not a stable interface.
    ///
    /// # Errors
    /// [`Error::Io`].
    #[doc(hidden)]
    pub fn check_journal(&self) -> Result<(), Error> {
        self.journal().map_or(Ok(()), journal::check)
    }

    /// Returns whether a write of pins or rosters has met a full disk, which still has no room.
    /// Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn is_state_disk_full(&self) -> bool {
        self.0.home.as_ref().is_some_and(|home| state_folder::stays_full(home.written_dir()))
    }
}
