//! The contents of boxes: contributions when a key is created, and copies when its seats move.
//!
//! A content has a slot for each set of its receiver. The slots of sets without the dealer are zeros.

use super::{
    SeatSecret, SetSecret, Sharing, Word,
    secret::seat_key,
    set_len, sets_of_seat,
    sharing::{commit, of_set},
};
use crate::{
    IdentityKey, SecretBytes,
    hash::{Label, hash_to_scalar},
    kem::{KEY_LEN, PublicKey},
    seats::{Layout, Seats},
};
use rand_core::CryptoRng;
use zeroize::Zeroizing;

/// The plaintext of a box.
pub type Content = Zeroizing<Vec<u8>>;

/// A seat's contributions to a new key, one for each of its sets.
pub struct Contributions {
    layout: Layout,
    seat: usize,
    words: Zeroizing<Vec<Word>>,
}

impl Contributions {
    /// Draws them. `context` names the attempt. The dealer's seed, which no point reveals, keeps
    /// them secret if the generator is predictable.
    pub fn draw(
        layout: Layout,
        seat: usize,
        context: &[u8],
        dealer: &IdentityKey,
        rng: &mut impl CryptoRng,
    ) -> Self {
        let (fresh, seed) = (SecretBytes::<32>::random(rng), dealer.seed());
        let mut words = Zeroizing::new(Vec::with_capacity(sets_of_seat(layout)));
        for set in layout.sets_of(seat) {
            let parts: [&[u8]; 4] = [fresh.expose(), &seed[..], context, &[set.to_byte()]];
            words.push(
                Zeroizing::new(hash_to_scalar(Label::SUBSET_CONTRIBUTION, &parts)).to_bytes(),
            );
        }
        Self { layout, seat, words }
    }

    /// Returns what the dealer publishes.
    #[must_use]
    pub fn announce(&self, decrypts: bool) -> Announcement {
        Announcement {
            layout: self.layout,
            seat: self.seat,
            commitments: self.words.iter().filter_map(commit).collect(),
            key: decrypts.then(|| seat_key(self.words.as_flattened()).public().clone()),
        }
    }

    /// Returns the content for a receiver.
    #[must_use]
    pub fn content(&self, receiver: usize) -> Content {
        let own = self.words.as_flattened();
        fill(self.layout, receiver, 32, |set| slot(self.layout, self.seat, set, own))
    }
}

/// A dealer's commitments to its contributions and, for a key that decrypts, its seat's key.
#[derive(Clone, Debug)]
pub struct Announcement {
    layout: Layout,
    seat: usize,
    commitments: Vec<Word>,
    key: Option<PublicKey>,
}

impl Announcement {
    /// Returns the length of the encoding.
    #[must_use]
    pub fn encoded_len(layout: Layout, decrypts: bool) -> usize {
        32 * sets_of_seat(layout) + usize::from(decrypts) * KEY_LEN
    }

    /// Decodes the announcement of a seat; `None` for another length, and for an invalid key.
    #[must_use]
    pub fn from_bytes(layout: Layout, seat: usize, decrypts: bool, bytes: &[u8]) -> Option<Self> {
        if bytes.len() != Self::encoded_len(layout, decrypts) {
            return None;
        }
        let (commitments, key) = bytes.split_at(32 * sets_of_seat(layout));
        let key = if decrypts { Some(PublicKey::from_bytes(key)?) } else { None };
        Some(Self { layout, seat, commitments: commitments.as_chunks().0.to_vec(), key })
    }

    /// Returns the encoding.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let key = self.key.iter().flat_map(PublicKey::as_bytes);
        self.commitments.as_flattened().iter().chain(key).copied().collect()
    }

    /// Returns whether a content has the committed contribution for each set that the dealer shares
    /// with the receiver.
    #[must_use]
    pub fn is_kept_by(&self, receiver: usize, content: &[u8]) -> bool {
        let is_kept = |(set, contribution): (Seats, &Word)| {
            self.commitment(set).is_none_or(|c| commit(contribution) == Some(c))
        };
        content.len() == 32 * sets_of_seat(self.layout)
            && self.layout.sets_of(receiver).zip(content.as_chunks().0).all(is_kept)
    }

    fn commitment(&self, set: Seats) -> Option<Word> {
        slot(self.layout, self.seat, set, self.commitments.as_flattened())?.try_into().ok()
    }
}

impl Sharing {
    /// Combines the announcements of all seats, in any order; `None` if one is missing.
    #[must_use]
    pub fn from_announcements(layout: Layout, all: &[Announcement]) -> Option<Self> {
        let of = |seat: usize| all.iter().find(|a| (a.layout, a.seat) == (layout, seat));
        let by_seat: Vec<_> = (0..layout.seats()).map(of).collect::<Option<_>>()?;
        let commitment = |set: Seats| {
            let parts: Option<Vec<_>> = set.iter().map(|d| by_seat[d].commitment(set)).collect();
            Some(of_set(set, &parts?))
        };
        Some(Self {
            layout,
            commitments: layout.sets().map(commitment).collect::<Option<_>>()?,
            seat_keys: by_seat.iter().filter_map(|a| a.key.clone()).collect(),
        })
    }
}

impl SeatSecret {
    /// Joins the contents that a seat has received in a creation, each with its dealer's seat.
    ///
    /// # Errors
    /// The first set whose secret is incomplete or wrong.
    pub fn from_contributions(
        sharing: &Sharing,
        seat: usize,
        contents: &[(usize, Content)],
    ) -> Result<Self, Seats> {
        Self::from_sets(sharing, seat, |set| {
            let mut secret = SetSecret::new(Vec::with_capacity(set_len(sharing.layout)));
            for dealer in set.iter() {
                let (_, content) = contents.iter().find(|(from, _)| *from == dealer)?;
                secret.extend_from_slice(slot(sharing.layout, seat, set, content)?);
            }
            Some(secret)
        })
    }

    /// Returns the content for a receiver in a move.
    #[must_use]
    pub fn copies(&self, layout: Layout, receiver: usize) -> Content {
        fill(layout, receiver, set_len(layout), |set| self.of_set(set))
    }

    /// Takes any right copy of each set's secret from the contents of a move.
    ///
    /// # Errors
    /// The first set of which no copy is right.
    pub fn from_copies(
        sharing: &Sharing,
        seat: usize,
        contents: &[(usize, Content)],
    ) -> Result<Self, Seats> {
        Self::from_sets(sharing, seat, |set| {
            let copies = contents.iter().filter_map(|(_, c)| slot(sharing.layout, seat, set, c));
            copies.into_iter().find(|copy| sharing.commits_to(set, copy))
        })
    }
}

/// Makes a content with slots of `len` bytes.
fn fill<'a>(
    layout: Layout,
    receiver: usize,
    len: usize,
    own: impl Fn(Seats) -> Option<&'a [u8]>,
) -> Content {
    let mut content = Zeroizing::new(vec![0; len * sets_of_seat(layout)]);
    for (set, slot) in layout.sets_of(receiver).zip(content.chunks_mut(len)) {
        if let Some(own) = own(set) {
            slot.copy_from_slice(own);
        }
    }
    content
}

/// Returns a set's slot in bytes that have one for each set of `seat`.
fn slot(layout: Layout, seat: usize, set: Seats, bytes: &[u8]) -> Option<&[u8]> {
    let at = layout.sets_of(seat).position(|own| own == set)?;
    let len = bytes.len() / sets_of_seat(layout);
    bytes.get(at * len..(at + 1) * len)
}
