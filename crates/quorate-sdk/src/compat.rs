//! Earlier names of public items, which existing programs still use.

pub use crate::trust::access::GrantStatus as Standing;

use crate::{KeyAccess, KeySummary, NodeRef, disk::file::Target};
use quorate_crypto::PublicKey;
use quorate_types::{KeyGrant, NodeIndex, Roster, SignedMembership};
use std::{io, path::Path};

impl NodeRef {
    #[doc(hidden)]
    #[must_use]
    pub fn of(roster: &Roster, index: NodeIndex) -> Self {
        Self::from_roster(roster, index)
    }
}

impl KeyAccess {
    #[doc(hidden)]
    pub fn of<'a>(
        &'a self,
        client: PublicKey,
        statements: &'a [SignedMembership],
    ) -> impl Iterator<Item = &'a KeyGrant> {
        self.grants_for(client, statements)
    }
}

impl KeySummary {
    #[doc(hidden)]
    #[must_use]
    pub fn word(&self) -> &str {
        self.state_name()
    }
}

impl Target {
    #[doc(hidden)]
    pub fn of(path: &Path) -> io::Result<Self> {
        Self::from_path(path)
    }
}
