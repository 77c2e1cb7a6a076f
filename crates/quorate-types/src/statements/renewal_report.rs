//! The messages with which an operator asks a node what keeps renewals open.
//!
//! Not a stable interface.

use crate::{
    committees::seating::MAX_MOVED_HOLDERS,
    encoding::codec::{CodecError, Format, Part, Reader, Writer, ascending},
    ids::{Hash, KeyName, KeyVersion},
    statements::share_proof::ShareId,
};
use quorate_crypto::PublicKey;

/// The most former identities in a report. A node that has more signs none, since a missing one
/// would pass for a closed renewal.
pub const MAX_FORMER: usize = 2048;

/// The most keys with saved pieces that a report names. One is enough to keep old copies counting.
pub const MAX_SAVED: usize = 16;

/// The question for a node's [`RenewalReport`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenewalQuery {
    /// The asker's fresh challenge.
    pub nonce: [u8; 32],
}

/// A node's statement of its roster, and of all its shares whose committees that roster outdates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenewalReport {
    /// The hash of the node's newest roster.
    pub roster: Hash,
    /// The members of those committees that the roster lacks, ascending.
    pub former: Vec<FormerMember>,
    /// The hybrid version with the most holders. It is absent until some identity has left.
    pub fullest_seating: Option<SeatingUse>,
    /// Whether the node's disk still has the home of its predecessor, with its identity and shares.
    pub has_former_home: bool,
    /// The first RSA keys of which the node holds pieces that a recovery has brought back, ascending.
    pub saved_pieces: Vec<KeyName>,
}

/// An identity that has left the roster, but not the committees of some shares.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormerMember {
    /// The identity.
    pub identity: PublicKey,
    /// The number of key versions with such a share, served or pending, or with a key to receive one.
    pub versions: u32,
    /// The first of these shares.
    pub example: ShareId,
}

/// How much of a hybrid version's seating is used. Each renewal of a member adds a holder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeatingUse {
    /// The key's name.
    pub key: KeyName,
    /// The hybrid version.
    pub version: KeyVersion,
    /// The identities that were ever given a seat.
    pub holders: u16,
    /// The number of seats, and so of members.
    pub seats: u16,
}

impl SeatingUse {
    /// Returns how often the version can still move to a new identity.
    #[must_use]
    pub fn renewals_left(&self) -> usize {
        MAX_MOVED_HOLDERS.saturating_sub(self.holders.into())
    }

    /// Returns how often all of its members can still be renewed.
    #[must_use]
    pub fn rounds_left(&self) -> usize {
        self.renewals_left() / usize::from(self.seats.max(1))
    }

    /// Returns a value that is least for the seating that runs out first.
    #[must_use]
    pub fn room(&self) -> (usize, usize) {
        (self.rounds_left(), self.renewals_left())
    }
}

impl Part for RenewalQuery {
    fn write(&self, w: &mut Writer) {
        w.raw(&self.nonce);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { nonce: r.array("nonce")? })
    }
}

impl Format for RenewalQuery {
    const KIND: &'static str = "QRNQ";
}

impl Part for RenewalReport {
    fn write(&self, w: &mut Writer) {
        self.roster.write(w);
        w.list(&self.former);
        w.option(self.fullest_seating.as_ref());
        w.bool(self.has_former_home);
        w.list(&self.saved_pieces);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let roster = Part::read(r)?;
        let former: Vec<FormerMember> = r.list(MAX_FORMER, "former members")?;
        ascending(&former, "former members", |member| *member.identity.as_bytes())?;
        let fullest_seating = r.option("seating")?;
        let has_former_home = r.bool("former home")?;
        let saved_pieces = r.list(MAX_SAVED, "keys with saved pieces")?;
        Ok(Self { roster, former, fullest_seating, has_former_home, saved_pieces })
    }
}

impl Format for RenewalReport {
    const KIND: &'static str = "QRNR";
}

impl Part for FormerMember {
    fn write(&self, w: &mut Writer) {
        self.identity.write(w);
        w.u32(self.versions);
        self.example.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { identity: Part::read(r)?, versions: r.u32("versions")?, example: Part::read(r)? })
    }
}

impl Part for SeatingUse {
    fn write(&self, w: &mut Writer) {
        self.key.write(w);
        self.version.write(w);
        w.u16(self.holders);
        w.u16(self.seats);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            key: Part::read(r)?,
            version: Part::read(r)?,
            holders: r.u16("holders")?,
            seats: r.u16("seats")?,
        })
    }
}
