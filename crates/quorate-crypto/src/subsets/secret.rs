//! What one seat holds.

use super::{Sharing, set_len, sets_of_seat};
use crate::{
    hash::{Label, hash},
    kem,
    seats::{Layout, Seats},
};
use std::fmt;
use zeroize::Zeroizing;

/// The secret of one set, or a custodian's part of it. It is wiped on drop.
pub type SetSecret = Zeroizing<Vec<u8>>;

/// Begins the stored form. That of an RSA key's pieces begins with a threshold, which is below 8.
const STORED: u8 = 0x80;

/// The secrets of a seat's sets. They are wiped on drop and never printed.
#[derive(Clone)]
pub struct SeatSecret {
    layout: Layout,
    seat: usize,
    bytes: Zeroizing<Vec<u8>>,
}

impl SeatSecret {
    /// Takes the secret of each of a seat's sets from `secret`, and checks it.
    ///
    /// # Errors
    /// The first set whose secret is missing or wrong.
    pub fn from_sets<B: AsRef<[u8]>>(
        sharing: &Sharing,
        seat: usize,
        mut secret: impl FnMut(Seats) -> Option<B>,
    ) -> Result<Self, Seats> {
        let layout = sharing.layout;
        // The buffer must not grow, which would leave secrets in freed memory.
        let mut bytes = Zeroizing::new(Vec::with_capacity(sets_of_seat(layout) * set_len(layout)));
        for set in layout.sets_of(seat) {
            let found = secret(set).filter(|secret| sharing.commits_to(set, secret.as_ref()));
            bytes.extend_from_slice(found.ok_or(set)?.as_ref());
        }
        Ok(Self { layout, seat, bytes })
    }

    /// Returns whether these are the secrets of this seat of the sharing.
    #[must_use]
    pub fn is_of(&self, sharing: &Sharing, seat: usize) -> bool {
        (self.layout, self.seat) == (sharing.layout, seat)
            && self.iter().all(|(set, secret)| sharing.commits_to(set, secret))
    }

    /// Returns the seat.
    #[must_use]
    pub fn seat(&self) -> usize {
        self.seat
    }

    /// Returns the seat's sets in their order, each with its secret.
    pub fn iter(&self) -> impl Iterator<Item = (Seats, &[u8])> {
        self.layout.sets_of(self.seat).zip(self.bytes.chunks(set_len(self.layout)))
    }

    /// Returns the secret of a set, if the seat is in it.
    #[must_use]
    pub fn of_set(&self, set: Seats) -> Option<&[u8]> {
        self.iter().find(|(own, _)| *own == set).map(|(_, secret)| secret)
    }

    /// Returns the seat's ML-KEM key.
    #[must_use]
    pub fn seat_key(&self) -> kem::SecretKey {
        let mut own = Zeroizing::new(Vec::with_capacity(32 * sets_of_seat(self.layout)));
        for (set, secret) in self.iter() {
            let at = set.iter().take_while(|seat| *seat < self.seat).count();
            own.extend_from_slice(&secret[32 * at..][..32]);
        }
        seat_key(&own)
    }

    /// Returns the form for a node's store.
    #[must_use]
    pub fn to_stored(&self) -> Zeroizing<Vec<u8>> {
        let head = [self.layout.threshold(), self.layout.seats(), self.seat].map(|n| n as u8);
        Zeroizing::new([&[STORED][..], &head, &self.bytes].concat())
    }

    /// Reads what [`Self::to_stored`] wrote.
    #[must_use]
    pub fn from_stored(stored: &[u8]) -> Option<Self> {
        let [STORED, t, n, seat, ref bytes @ ..] = *stored else { return None };
        let (layout, seat) = (Layout::new(t.into(), n.into()).ok()?, usize::from(seat));
        let is_whole = bytes.len() == sets_of_seat(layout) * set_len(layout);
        (seat < layout.seats() && is_whole).then(|| Self {
            layout,
            seat,
            bytes: Zeroizing::new(bytes.to_vec()),
        })
    }
}

impl fmt::Debug for SeatSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SeatSecret(seat {}, [redacted])", self.seat)
    }
}

/// Expands a seat's own contributions. Any `t − 1` other seats lack one of them.
pub(super) fn seat_key(contributions: &[u8]) -> kem::SecretKey {
    kem::SecretKey::from_seed(&kem::Seed::new(hash(Label::SUBSET_SEAT, &[contributions])))
}
