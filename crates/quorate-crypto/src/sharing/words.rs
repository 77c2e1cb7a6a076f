//! The encoding of commitments as words of 32 bytes, which dealings and certificates contain.
//!
//! A point of ristretto255 or edwards25519 is one word. A point of an ECDSA curve has 33 bytes, so
//! its commitments are `digest(C_0) ‖ C_0 ‖ … ‖ C_{t−1}`, padded with zeros to a whole word. In every
//! group, the first word thus identifies the public key.

use super::CommitmentsError;
use crate::{
    curve::{COMPRESSED_LEN, CurvePoint},
    group::{DecodeError, Element, Group, PointBytes},
};

impl Group {
    /// Returns the number of 32-byte words that encode `t` commitments.
    #[must_use]
    pub const fn commitment_words(self, t: usize) -> usize {
        // On ECDSA's curves: one word for the key's digest, then 33 bytes a point, rounded up.
        if self.curve().is_some() { 1 + (COMPRESSED_LEN * t).div_ceil(32) } else { t }
    }
}

/// Encodes at least one point, all of one group.
pub(super) fn encode(points: &[Element]) -> Vec<PointBytes> {
    let group = points[0].group();
    if group.curve().is_none() {
        return points.iter().map(Element::encode).collect();
    }
    // Points of 33 bytes fit no word: digest of the first ‖ all points ‖ zero padding.
    let mut bytes = points[0].encode().to_vec();
    bytes.extend(points.iter().flat_map(Element::to_bytes));
    bytes.resize(32 * group.commitment_words(points.len()), 0);
    bytes.as_chunks::<32>().0.to_vec()
}

/// Decodes exactly `t` points, none of them the identity. `t` is at least 1.
pub(super) fn decode(
    group: Group,
    t: usize,
    words: &[PointBytes],
) -> Result<Vec<Element>, CommitmentsError> {
    // The number of commitments is the real threshold, and shares verify under any number.
    if words.len() != group.commitment_words(t) {
        let actual = (0..=words.len()).find(|t| group.commitment_words(*t) == words.len());
        return Err(CommitmentsError::Count { expected: t, got: actual.unwrap_or(0) });
    }
    let Some(curve) = group.curve() else {
        return (words.iter().enumerate())
            .map(|(k, word)| {
                group.decode(word).map_err(|error| CommitmentsError::Point { k, error })
            })
            .collect();
    };
    let (points, padding) = words[1..].as_flattened().as_chunks::<COMPRESSED_LEN>();
    // Orders and pins compare only the first word, so it must not name another key than C_0.
    if words[0] != curve.digest(&points[0]) {
        return Err(invalid(0));
    }
    // Other padding would give the same commitments a second encoding.
    if padding.iter().any(|byte| *byte != 0) {
        return Err(invalid(t - 1));
    }
    (points.iter().enumerate())
        .map(|(k, point)| {
            CurvePoint::from_sec1(curve, point).map(Element::from).or(Err(invalid(k)))
        })
        .collect()
}

const fn invalid(k: usize) -> CommitmentsError {
    CommitmentsError::Point { k, error: DecodeError::Point }
}
