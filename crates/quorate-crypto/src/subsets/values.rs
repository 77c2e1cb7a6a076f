//! The pseudorandom function: a value for each set, which all its seats compute alike.

use super::{SeatSecret, Word};
use crate::{
    SecretBytes,
    hash::Label,
    kem::derive,
    seats::{Layout, Seats},
};
use subtle::{Choice, ConstantTimeEq};
use zeroize::Zeroizing;

/// The key `k_A` of each of a seat's sets.
#[derive(Debug)]
pub struct SetKeys(Vec<SecretBytes<32>>);

impl SetKeys {
    /// Hashes the seat's secrets.
    #[must_use]
    pub fn new(seat: &SeatSecret) -> Self {
        let key =
            |(set, secret): (Seats, _)| derive(Label::SUBSET_KEY, &[&[set.to_byte()], secret]);
        Self(seat.iter().map(key).collect())
    }

    pub(crate) fn evaluate(&self, input: [u8; 64]) -> impl Iterator<Item = Word> {
        self.0.iter().map(move |key| *derive(Label::SUBSET_VALUE, &[key.expose(), &input]).expose())
    }
}

/// The values of all sets for one input. They are wiped on drop.
pub struct Values {
    layout: Layout,
    words: Zeroizing<Vec<Word>>,
}

impl Values {
    /// Joins the values of some seats; `None` if they lack a set, or differ about one.
    #[must_use]
    pub fn join(layout: Layout, answers: &[(usize, &[Word])]) -> Option<Self> {
        let mut words = Zeroizing::new(Vec::with_capacity(layout.sets().count()));
        // For each answer, the position of its next set.
        let mut next = vec![0; answers.len()];
        for set in layout.sets() {
            let mut first = None;
            for ((seat, own), at) in answers.iter().zip(&mut next) {
                if set.contains(*seat) {
                    first = first.or(own.get(*at));
                    *at += 1;
                }
            }
            words.push(*first?);
        }
        let values = Self { layout, words };
        answers.iter().all(|(seat, own)| values.agree_with(*seat, own)).then_some(values)
    }

    /// Returns whether a seat has given exactly these values for its sets, in constant time.
    #[must_use]
    pub fn agree_with(&self, seat: usize, own: &[Word]) -> bool {
        let sets = self.layout.sets().zip(self.words.iter());
        let expected: Vec<_> = sets.filter(|(set, _)| set.contains(seat)).collect();
        let pairs = expected.iter().zip(own);
        let same = pairs.fold(Choice::from(1), |all, ((_, a), b)| all & same_word(a, b));
        expected.len() == own.len() && same.into()
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.words.as_flattened()
    }
}

/// Compares eight bytes at a time, since each comparison of `subtle` passes a barrier.
fn same_word(a: &Word, b: &Word) -> Choice {
    let limbs = a.as_chunks().0.iter().zip(b.as_chunks().0);
    limbs.fold(0, |all, (a, b)| all | (u64::from_ne_bytes(*a) ^ u64::from_ne_bytes(*b))).ct_eq(&0)
}
