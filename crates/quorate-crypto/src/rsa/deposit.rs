//! Splits pieces among custodians, verifiably: Feldman's scheme over the integers.
//!
//! A piece `s` becomes the values of `f(x) = Δ·s + a_1·x + … + a_{k−1}·x^{k−1}`, with `Δ = 16!`.
//! The dealer publishes each `g^(a_i) mod N`. The [`Sharing`] has `g^s`, so a custodian can check
//! its part against the epoch. `k` parts give `Σ Δ·λ_c·f(c) = Δ²·s`, and each `Δ·λ_c` is an integer.
//!
//! Not a stable interface.

use crate::{
    ShareIndex, Threshold,
    hash::Label,
    rsa::{
        MAX_BITS, Pieces, Seats, Sharing,
        generator::{Committer, generator},
        integer::{Integer, Widths, expand},
        ring::{Residue, Ring, raise_public, raise_secret},
    },
};
use std::num::NonZeroU8;
use zeroize::Zeroizing;

/// The highest index of a custodian.
const LAST: u8 = 16;
/// `Δ = 16!`.
const DELTA: u64 = 20_922_789_888_000;
/// The bytes by which a coefficient is longer than a piece. Another piece fits `k − 1` parts if the
/// coefficients shift by less than `2^49` times the difference, and 128 more bits hide that.
const COEFFICIENT: usize = 24;
/// The bytes by which a part is longer than a piece: the powers of an index add up to less than `2^64`.
const PART: usize = COEFFICIENT + 8;

/// The most sets that a seat is in: those of four of seven.
pub const MAX_SETS_OF_SEAT: usize = 20;
/// No part is longer.
pub const MAX_PART_LEN: usize = MAX_BITS / 8 + 64;
/// The most bytes of the commitments of a [`Split`].
pub const MAX_COMMITMENTS_LEN: usize = (LAST as usize - 1) * (MAX_BITS / 8);

/// A piece or a part of one, big-endian. It is wiped on drop.
pub type Secret = Zeroizing<Vec<u8>>;

/// One piece, split.
#[non_exhaustive]
pub struct Split {
    /// `g^(a_1) ‖ … ‖ g^(a_{k−1})`.
    pub commitments: Vec<u8>,
    /// The part of each custodian.
    pub parts: Vec<Secret>,
}

/// Splits, checks and joins the pieces of a sharing. A set is its position in the layout's sets.
pub struct Depot {
    sharing: Sharing,
    sets: Vec<Seats>,
    widths: Widths,
}

impl Depot {
    /// Takes the sharing of an epoch.
    #[must_use]
    pub fn new(sharing: Sharing) -> Self {
        let (sets, widths) = (sharing.layout().sets().collect(), Widths::of(sharing.key()));
        Self { sharing, sets, widths }
    }

    /// Returns the sets that a seat is in, ascending.
    #[must_use]
    pub fn sets_of(&self, seat: usize) -> Vec<usize> {
        (0..self.sets.len()).filter(|set| self.sets[*set].contains(seat)).collect()
    }

    /// Returns the length of a part.
    #[must_use]
    pub fn part_len(&self) -> usize {
        self.widths.piece() + PART
    }

    /// Returns the length of the commitments of a [`Split`].
    #[must_use]
    pub fn commitments_len(&self, threshold: Threshold) -> usize {
        (threshold.as_usize() - 1) * self.sharing.key().size()
    }

    /// Returns whether these are the pieces of a seat.
    #[must_use]
    pub fn are_of(&self, seat: usize, pieces: &Pieces) -> bool {
        pieces.seat() == seat && pieces.check(&self.sharing).is_ok()
    }

    /// Splits the piece of a set so that `threshold` custodians have it. Returns `None` if the seat
    /// is not in the set, and for a threshold or an index above 16.
    ///
    /// # Security
    /// The coefficients are hashed from the piece, the threshold and `scope`, which must fix the
    /// custodians. Constant time in the piece.
    #[must_use]
    pub fn split(
        &self,
        pieces: &Pieces,
        set: usize,
        threshold: Threshold,
        custodians: &[ShareIndex],
        scope: &[u8],
    ) -> Option<Split> {
        let piece = self.piece(pieces, set)?;
        let (k, len) = (small(threshold.get())?, self.widths.piece() + COEFFICIENT);
        let draw = |power: u8| {
            let place = [k, power, self.sets[set].to_byte()];
            self.widths.unsigned(&expand(Label::DEALING_INTEGER, &[piece, &place, scope], len))
        };
        let coefficients: Vec<Integer> = (1..k).map(draw).collect();
        let constant = self.scaled(piece);
        let part = |custodian: &ShareIndex| {
            let x = self.number(small(custodian.get())?.into());
            let mut value = self.widths.zero();
            for coefficient in coefficients.iter().rev() {
                value.add(coefficient);
                value = value.times(&x);
            }
            value.add(&constant);
            Some(value.to_bytes(self.part_len()))
        };
        let parts = custodians.iter().map(part).collect::<Option<_>>()?;
        let ring = Ring::new(self.sharing.key());
        let committer = Committer::for_len(&ring, len);
        let commitments = coefficients.iter().flat_map(|a| committer.commit(a)).collect();
        Some(Split { commitments, parts })
    }

    /// Returns the piece of a set as a part that [`Self::join`] takes alone, under any index.
    #[must_use]
    pub fn whole(&self, pieces: &Pieces, set: usize) -> Option<Secret> {
        Some(self.scaled(self.piece(pieces, set)?).to_bytes(self.part_len()))
    }

    /// Returns whether a custodian's part lies on the committed polynomial, and that passes through
    /// the set's piece. Constant time in the part.
    #[must_use]
    pub fn verify(
        &self,
        set: usize,
        threshold: Threshold,
        commitments: &[u8],
        custodian: ShareIndex,
        part: &[u8],
    ) -> bool {
        if part.len() != self.part_len() || commitments.len() != self.commitments_len(threshold) {
            return false;
        }
        let ring = Ring::new(self.sharing.key());
        self.committed(&ring, set, commitments, custodian).is_some_and(|expected| {
            let bits = 8 * self.part_len() as u32;
            raise_secret(&generator(&ring), &self.widths.unsigned(part), bits) == expected
        })
    }

    /// Joins parts. Returns `None` unless they make the piece that the sharing commits to.
    #[must_use]
    pub fn join(&self, set: usize, parts: &[(ShareIndex, Secret)]) -> Option<Secret> {
        let indices = parts.iter().map(|(index, _)| small(index.get()));
        let indices = indices.collect::<Option<Vec<_>>>()?;
        // The terms may wrap around. Their sum does not, if the parts are right.
        let mut sum = self.widths.zero();
        for (at, (_, part)) in parts.iter().enumerate() {
            let weight = self.widths.signed(&weight(&indices, at)?.to_be_bytes());
            let part = (part.len() == self.part_len()).then(|| self.widths.unsigned(part))?;
            sum.add(&part.times(&weight));
        }
        let factors = (2..=LAST).chain(2..=LAST).filter_map(NonZeroU8::new);
        let piece = factors.fold(sum, |sum, factor| sum.over(factor)).to_bytes(self.widths.piece());
        self.sharing.check_pieces([(*self.sets.get(set)?, &piece[..])]).ok()?;
        Some(piece)
    }

    /// Makes the secret of `seat` in the [reseated](Sharing::reseated) sharing, and checks it.
    /// `pieces` are those of [the sets](Self::sets_of) of `before[seat]`.
    #[must_use]
    pub fn assemble(&self, before: &[usize], seat: usize, pieces: &[Secret]) -> Option<Pieces> {
        let (sharing, sets) = (self.sharing.reseated(before)?, self.sets_of(*before.get(seat)?));
        let piece = |set: Seats| {
            let wanted = Seats::new(set.iter().map(|seat| before[seat])).ok()?;
            let at = sets.iter().position(|set| self.sets[*set] == wanted)?;
            pieces.get(at).map(|piece| &piece[..])
        };
        Pieces::from_pieces(&sharing, seat, piece).ok()
    }

    /// Returns `g^f(custodian)`, from the commitments.
    fn committed(
        &self,
        ring: &Ring,
        set: usize,
        commitments: &[u8],
        custodian: ShareIndex,
    ) -> Option<Residue> {
        let (set, x) = (*self.sets.get(set)?, self.number(small(custodian.get())?.into()));
        let mut power = ring.one();
        for commitment in commitments.chunks_exact(ring.key().size()).rev() {
            power = raise_public(&power.mul(&ring.decode(commitment)?), &x)?;
        }
        let constant = self.sharing.product(ring, |other| other == set);
        Some(power.mul(&raise_public(&constant, &self.number(DELTA))?))
    }

    fn piece<'p>(&self, pieces: &'p Pieces, set: usize) -> Option<&'p [u8]> {
        let wanted = *self.sets.get(set)?;
        let (_, piece) = pieces.iter().find(|(set, _)| *set == wanted)?;
        (piece.len() == self.widths.piece()).then_some(piece)
    }

    fn scaled(&self, piece: &[u8]) -> Integer {
        self.widths.unsigned(piece).times(&self.number(DELTA))
    }

    fn number(&self, number: u64) -> Integer {
        self.widths.unsigned(&number.to_be_bytes())
    }
}

fn small(number: u16) -> Option<u8> {
    u8::try_from(number).ok().filter(|number| *number <= LAST)
}

/// Returns `Δ·λ` for one of the indices; `None` if it is there twice.
fn weight(indices: &[u8], at: usize) -> Option<i128> {
    let (mut above, mut below) = (1_i128, 1_i128);
    for (_, index) in indices.iter().enumerate().filter(|(other, _)| *other != at) {
        above = above.checked_mul((*index).into())?;
        below = below.checked_mul(i128::from(*index) - i128::from(indices[at]))?;
    }
    i128::from(DELTA).checked_div(below)?.checked_mul(above)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rsa::{Layout, PrivateKey};

    #[test]
    fn any_k_parts_make_the_piece_and_fewer_or_changed_ones_do_not() {
        let key = PrivateKey::generate(2048).unwrap();
        let dealt = key.deal(Layout::new(2, 3).unwrap(), &mut rand::rng());
        let depot = Depot::new(Sharing::combine(None, [dealt.dealing()]).unwrap());
        let pieces = dealt.dealing().open(1, &dealt.plaintext(1)).unwrap();
        let (set, other) = (depot.sets_of(1)[0], depot.sets_of(1)[1]);
        let piece = depot.piece(&pieces, set).unwrap();
        let all: Vec<_> = (1..=16).map(|index| ShareIndex::new(index).unwrap()).collect();
        assert!(depot.part_len() - 256 + MAX_BITS / 8 <= MAX_PART_LEN);
        assert_eq!(
            &depot.join(set, &[(all[0], depot.whole(&pieces, set).unwrap())]).unwrap()[..],
            piece
        );
        assert!(depot.are_of(1, &pieces) && !depot.are_of(0, &pieces));
        for k in [2, 3, 16] {
            let threshold = Threshold::new(k, 16).unwrap();
            let split = depot.split(&pieces, set, threshold, &all, b"scope").unwrap();
            let mut parts: Vec<_> = all.iter().copied().zip(split.parts).collect();
            let k = usize::from(k);
            for chosen in [&parts[..k], &parts[16 - k..]] {
                assert_eq!(&depot.join(set, chosen).unwrap()[..], piece);
                assert!(depot.join(set, &chosen[1..]).is_none());
            }
            let fits = |set, (index, part): &(ShareIndex, Secret)| {
                depot.verify(set, threshold, &split.commitments, *index, part)
            };
            assert!(fits(set, &parts[0]) && fits(set, &parts[15]) && !fits(other, &parts[0]));
            // A leading zero leaves the number as it is, and a coefficient of zero the polynomial.
            let longer = (parts[0].0, Secret::new([&[0], &parts[0].1[..]].concat()));
            assert!(!fits(set, &longer));
            let higher = [&split.commitments[..], &[0; 255], &[1]].concat();
            assert!(!depot.verify(set, threshold, &higher, parts[0].0, &parts[0].1));
            parts[0].1[100] ^= 1;
            assert!(!fits(set, &parts[0]) && depot.join(set, &parts[..k]).is_none());
        }
    }
}
