//! Divided partials, which any quorum combines with a few additions.
//!
//! Lagrange coefficients are fractions of small integers, but as scalars they have 252 bits. If `Δ`
//! is a multiple of all their denominators, each `Δ·λ_i` is a small integer (Shoup, "Practical
//! Threshold Signatures", EUROCRYPT 2000). A node divides its share by `Δ`, once for a request:
//!
//! ```text
//! partial: V_i = (s_i / Δ)·U
//! combine: Σ (Δ·λ_i)·V_i = Σ λ_i·U_i
//! ```
//!
//! # Security
//! `Δ` is public and invertible, so `V_i` and `U_i` can be computed from each other. No choice of
//! `Δ` gives its receiver more than the plain partial does.

use crate::{
    SecretScalar, ShareIndex,
    group::{PointBytes, decode_point, encode_point},
    memo::Memo,
};
use curve25519_dalek::{RistrettoPoint, Scalar, traits::Identity};
use std::num::NonZeroU64;
use zeroize::Zeroizing;

/// The public number `Δ` by which a node divides its partials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Divisor(NonZeroU64);

/// The inverses of divisors in recent use. An inversion costs a fifth of a partial.
static INVERSES: Memo<u64, Scalar> = Memo::new(256);

impl Divisor {
    /// The divisor of plain partials.
    pub const ONE: Self = Self(NonZeroU64::MIN);

    /// Returns the divisor with this value. Zero, the value of an absent field, means one.
    #[must_use]
    pub fn new(value: u64) -> Self {
        NonZeroU64::new(value).map_or(Self::ONE, Self)
    }

    /// Returns `2·lcm_i Π_{j≠i} |j − i|`, which suits every quorum of these nodes, or one if that
    /// exceeds 64 bits. The factor 2 is for the halved coefficients of a combiner.
    #[must_use]
    pub fn for_committee(nodes: &[ShareIndex]) -> Self {
        let multiple = nodes.iter().try_fold(1, |multiple: u64, i| {
            let distances = nodes.iter().map(|j| u64::from(j.get().abs_diff(i.get())));
            // In any quorum, the denominator of λ_i divides this product over the whole committee.
            let denominator = distances.filter(|d| *d != 0).try_fold(2, u64::checked_mul)?;
            // lcm(a, b) = a·b / gcd(a, b)
            multiple.checked_mul(denominator / gcd(multiple, denominator))
        });
        // Plain partials are always correct, only slower to combine.
        multiple.map_or(Self::ONE, Self::new)
    }

    /// Returns the value.
    #[must_use]
    pub const fn get(self) -> u64 {
        self.0.get()
    }

    /// Returns `s_i / Δ`, in constant time for the share.
    #[must_use]
    pub fn divide(self, share: &SecretScalar) -> SecretScalar {
        SecretScalar::new(share.expose() * self.inverse())
    }

    /// Returns `1 / Δ`.
    pub(crate) fn inverse(self) -> Scalar {
        INVERSES.get(&self.get()).unwrap_or_else(|| {
            // 0 < Δ < 2⁶⁴ < ℓ, and ℓ is prime, so the inverse exists.
            let inverse = Scalar::from(self.get()).invert();
            INVERSES.put(self.get(), inverse);
            inverse
        })
    }

    /// Returns the plain partial `Δ·V_i`; `None` if the bytes are not a valid point.
    #[must_use]
    pub fn restore(self, partial: &PointBytes) -> Option<PointBytes> {
        let point = Zeroizing::new([decode_point(partial).ok()?]);
        Some(encode_point(&vartime_small_sum(&[self.get().into()], &*point)))
    }

    /// Returns the suffix of a sealed answer's associated data, which is empty for plain partials.
    /// With it a relay cannot change the divisor and so make an honest node look like a liar.
    #[must_use]
    pub fn associated_data(self) -> Vec<u8> {
        if self == Self::ONE { Vec::new() } else { self.get().to_be_bytes().to_vec() }
    }
}

fn gcd(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { gcd(b, a % b) }
}

/// Returns a public scalar as an integer, if it or its negative has at most 64 bits.
pub(super) fn small_integer(scalar: &Scalar) -> Option<i128> {
    let magnitude = |scalar: &Scalar| {
        let (low, high) = scalar.as_bytes().split_first_chunk()?;
        high.iter().all(|byte| *byte == 0).then(|| i128::from(u64::from_le_bytes(*low)))
    };
    // The integer −w is the scalar ℓ − w.
    magnitude(scalar).or_else(|| Some(-magnitude(&-scalar)?))
}

/// Returns `Σ w_i·P_i` by doubling and adding. The time depends on the weights only.
pub(super) fn vartime_small_sum(weights: &[i128], points: &[RistrettoPoint]) -> RistrettoPoint {
    let bits = weights.iter().map(|w| u128::BITS - w.unsigned_abs().leading_zeros()).max();
    let mut sum = RistrettoPoint::identity();
    // All terms share one chain of doublings, from the highest bit down (Straus).
    for bit in (0..bits.unwrap_or(0)).rev() {
        sum += sum;
        for (weight, point) in weights.iter().zip(points) {
            if (weight.unsigned_abs() >> bit) & 1 == 1 {
                sum = if *weight < 0 { sum - point } else { sum + point };
            }
        }
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        sharing::lagrange_at_zero,
        tdh2::{Combiner, partial, tests::*},
    };

    #[test]
    fn every_quorum_combines_with_small_integers() {
        let toy = Toy::new(3);
        let (ciphertext, key) = toy.seal();
        let verified = toy.verified(&ciphertext);
        for committee in [[1, 2, 3, 4, 5].map(index), [7, 30, 61, 102, 128].map(index)] {
            let divisor = Divisor::for_committee(&committee);
            for mask in (0..32_u8).filter(|mask| mask.count_ones() == 3) {
                let nodes: Vec<_> =
                    (0..5).filter(|i| (mask >> i) & 1 == 1).map(|i| committee[i]).collect();
                for lambda in lagrange_at_zero(&nodes).unwrap() {
                    assert!(small_integer(&(lambda * Scalar::from(divisor.get() / 2))).is_some());
                }
                // The last node is an older one, which does not divide.
                let applied = |node| if node == committee[4] { Divisor::ONE } else { divisor };
                let answer =
                    |i: &ShareIndex| partial(&applied(*i).divide(&toy.share(i.get())), &verified);
                let partials: Vec<_> = nodes.iter().map(answer).collect();
                let combiner = Combiner::new(toy.threshold(), &nodes).unwrap().divided(applied);
                let opened = combiner.open(&toy.binding(), LABEL, HEADER, &ciphertext, &partials);
                assert_eq!(opened.unwrap().expose(), key.expose());
                let plain = partial(&toy.share(nodes[0].get()), &verified);
                assert_eq!(divisor.restore(&partials[0]), Some(plain));
            }
        }
    }

    #[test]
    fn divisors_and_their_bytes_are_pinned() {
        let divisor = |n| Divisor::for_committee(&(1..=n).map(index).collect::<Vec<_>>());
        assert_eq!(divisor(5).associated_data(), [0, 0, 0, 0, 0, 0, 0, 48]);
        assert_eq!(divisor(64), Divisor::ONE);
        assert!(Divisor::new(0).associated_data().is_empty());
    }
}
