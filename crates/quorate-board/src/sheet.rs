//! The postings of one section, as one node holds them.

use crate::{
    call::Entry,
    cooling::Veto,
    notice::{Notice, Section},
    posting::{SignedPosting, VerifiedPosting},
};
use quorate_types::{CodecError, Format, Hash, Millis, Part, Reader, Writer};
use std::{collections::BTreeMap, sync::Arc};

/// The most postings in a section.
pub const MAX_POSTINGS: usize = 16 * 1024;

/// The most unconfirmed postings of one signer in a section, so that nobody fills it alone.
pub const MAX_PER_SIGNER: usize = 256;

/// The same in the inbox and among announcements, where one decision can take many postings.
/// Not a stable interface.
#[doc(hidden)]
pub const MAX_ORDERS_PER_SIGNER: usize = 1024;

/// Below this number of announcements, the first one of a move counts against no signer's limit. The
/// rest of the section stays free for other decisions. Not a stable interface.
#[doc(hidden)]
pub const MAX_MOVES: usize = 12 * 1024;

/// The postings of their section that only vetoes of everything may use. Each operator has one such
/// veto at a time, so this is room for several rosters of the largest size.
const RESERVED_FOR_VETOES: usize = 256;

/// A posting at a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Held {
    /// The posting, verified under the node's newest roster.
    pub posting: Arc<VerifiedPosting>,
    /// The time at which the node took it, by the node's clock.
    pub arrived: Millis,
    /// The time at which the node saw it with a quorum of its newest operators before its expiry,
    /// or took enough peers' word for that. It stays confirmed when those operators leave.
    pub confirmed: Option<Millis>,
}

impl Held {
    /// Returns whether the posting is on the board at this time.
    #[must_use]
    pub fn is_live(&self, now: Millis) -> bool {
        let is_sponsored =
            || !self.posting.operators().is_empty() || !self.posting.sponsors().is_empty();
        !self.is_over(now) && (self.confirmed.is_some() || is_sponsored())
    }

    /// Returns whether its time is over.
    #[must_use]
    pub fn is_over(&self, now: Millis) -> bool {
        self.ends().is_some_and(|end| now > end)
    }

    /// Returns the time at which it leaves the board; `None` if it lasts.
    #[must_use]
    pub fn ends(&self) -> Option<Millis> {
        let lasts = self.confirmed.is_some() && self.posting.notice().lasts();
        (!lasts).then_some(self.posting.posting().expires_at)
    }

    /// Returns the node's statement about it.
    #[must_use]
    pub fn entry(&self) -> Entry {
        Entry {
            hash: self.posting.hash(),
            copy: self.posting.copy_hash(),
            arrived: self.arrived,
            confirmed: self.confirmed,
        }
    }

    /// Returns the form in which a node stores it.
    #[must_use]
    pub fn stored(&self) -> Stored {
        let signed = self.posting.signed().clone();
        Stored { signed, arrived: self.arrived, confirmed: self.confirmed }
    }
}

/// The postings of a section by hash, also those that are no longer [live](Held::is_live).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sheet(pub BTreeMap<Hash, Held>);

impl Sheet {
    /// Returns the postings that are on the board at this time.
    pub fn live(&self, now: Millis) -> impl Iterator<Item = &Held> {
        self.0.values().filter(move |held| held.is_live(now))
    }

    /// Checks that there is room for a posting that the sheet does not have.
    ///
    /// # Errors
    /// The limit that it would pass.
    pub fn check_room(&self, new: &Held, now: Millis) -> Result<(), String> {
        let vetoes_everything =
            matches!(new.posting.notice(), Notice::Veto(Veto { order: None, .. }));
        let capacity = match new.posting.notice().section() {
            Section::Cooling if !vetoes_everything => MAX_POSTINGS - RESERVED_FOR_VETOES,
            _ => MAX_POSTINGS,
        };
        if self.live(now).count() >= capacity {
            return Err(format!("a node keeps at most {capacity} postings of this kind"));
        }
        // Vetoes have a limit of their own. Whoever has a copy of a key could use up this one.
        if matches!(new.posting.notice(), Notice::Veto(_)) {
            return Ok(());
        }
        // Whoever has announced a drain can still announce other decisions.
        let counts = |held: &&Held| new.posting.is_move() || !held.posting.is_move();
        let open = || self.live(now).filter(|held| held.confirmed.is_none()).filter(counts);
        let most = match new.posting.notice().section() {
            Section::Inbox | Section::Waiting => MAX_ORDERS_PER_SIGNER,
            _ => MAX_PER_SIGNER,
        };
        let has_room =
            |signer| open().filter(|held| held.posting.signers().contains(signer)).count() < most;
        if new.confirmed.is_some() || new.posting.sponsors().iter().any(has_room) {
            return Ok(());
        }
        if new.posting.is_move() && self.0.len() >= MAX_MOVES {
            return Err(format!(
                "at most {MAX_MOVES} moves can wait at once; submit the rest later"
            ));
        }
        Err(format!("its signer has {most} open postings of this kind; wait until some expire"))
    }
}

/// A posting in a node's store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The posting.
    pub signed: SignedPosting,
    /// [`Held::arrived`].
    pub arrived: Millis,
    /// [`Held::confirmed`].
    pub confirmed: Option<Millis>,
}

impl Part for Stored {
    fn write(&self, w: &mut Writer) {
        self.signed.write(w);
        self.arrived.write(w);
        w.option(self.confirmed.as_ref());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            signed: Part::read(r)?,
            arrived: Part::read(r)?,
            confirmed: r.option("confirmed")?,
        })
    }
}

impl Format for Stored {
    const KIND: &'static str = "QHPO";
}
