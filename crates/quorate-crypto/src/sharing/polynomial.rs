//! The secret polynomial of a dealer.

use super::{commitments::Commitments, feldman};
use crate::{
    group::{Group, with_scalars},
    hash::{Label, hash},
    hashed::Hashed,
    index::{ShareIndex, Threshold},
    secret::{SecretBytes, SecretScalar},
};
use rand_core::CryptoRng;
use std::fmt;
use zeroize::Zeroizing;

/// The reason for which a polynomial cannot be made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PolynomialError {
    /// The caller's fault: the secret is zero, whose public key would be the identity.
    #[error("a secret to share must not be zero")]
    ZeroConstant,
    /// The store's fault: the bytes are not `t` coefficients of 32 bytes.
    #[error("a stored polynomial has {expected} bytes, got {got}")]
    Length {
        /// The expected length, 32 bytes for each coefficient.
        expected: usize,
        /// The length of the stored bytes.
        got: usize,
    },
    /// The store's fault: a coefficient is not reduced, or is zero.
    #[error("a stored polynomial has an invalid coefficient")]
    Coefficient,
}

/// The polynomial `f(x) = Σ a_k·x^k` of degree `t − 1`. `a_0` is the secret, and no coefficient is
/// zero. It is wiped on drop and never printed.
pub struct Polynomial(Vec<SecretScalar>);

impl Polynomial {
    /// Draws a polynomial of degree `t − 1` with the given constant, over the constant's field.
    ///
    /// # Errors
    /// [`PolynomialError::ZeroConstant`].
    pub fn random(
        t: Threshold,
        constant: &SecretScalar,
        rng: &mut impl CryptoRng,
    ) -> Result<Self, PolynomialError> {
        // The commitment to zero is the identity, which every receiver refuses.
        if constant.is_zero() {
            return Err(PolynomialError::ZeroConstant);
        }
        // a_1 … a_{t−1} are uniform, so fewer than t shares do not determine a_0.
        // A growing vector would leave copies in freed memory.
        let mut coefficients = Vec::with_capacity(t.as_usize());
        coefficients.push(constant.clone());
        coefficients.extend((1..t.get()).map(|_| random_nonzero(constant.field(), rng)));
        Ok(Self(coefficients))
    }

    /// Returns the one polynomial with which a share is dealt in this `scope`, so that a dealer
    /// without a memory never deals it in two ways.
    ///
    /// # Security
    /// The coefficients are hashes of the share. They are as secret as the share itself, which its
    /// verifying key already lets anybody test. `scope` must name the receivers and the threshold.
    ///
    /// # Errors
    /// [`PolynomialError::ZeroConstant`].
    pub fn from_share(
        t: Threshold,
        share: &SecretScalar,
        scope: &[u8],
    ) -> Result<Self, PolynomialError> {
        let bytes = share.to_bytes();
        let mut stream = Hashed::new(|count: u64| {
            let parts: [&[u8]; 4] =
                [&bytes[..], &t.get().to_be_bytes(), scope, &count.to_be_bytes()];
            SecretBytes::new(hash(Label::DEALING_SHARE, &parts))
        });
        Self::random(t, share, &mut stream)
    }

    /// Returns the commitments `C_k = a_k·B` in `group`, in constant time. Over a group with other
    /// scalars they are the identity, which can be neither dealt nor decoded.
    #[must_use]
    pub fn commit(&self, group: Group) -> Commitments {
        Commitments::from_nonzero(group, &self.0)
    }

    /// Returns the share `f(index)`, in constant time.
    #[must_use]
    pub fn evaluate(&self, index: ShareIndex) -> SecretScalar {
        with_scalars!(self.0[0].field(), S => feldman::evaluate::<S>(&self.0, index))
            .expect("all coefficients are of one field")
    }

    /// Returns the constant term `a_0`.
    pub(crate) fn constant(&self) -> SecretScalar {
        // A polynomial has t >= 2 coefficients.
        self.0[0].clone()
    }

    /// Returns `a_0 ‖ … ‖ a_{t−1}`, 32 bytes each, so that a dealer can keep the polynomial.
    #[must_use]
    pub fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        // The final capacity from the start: a growing vector would leave copies in freed memory.
        let mut out = Zeroizing::new(Vec::with_capacity(32 * self.0.len()));
        for a in &self.0 {
            out.extend_from_slice(&a.to_bytes()[..]);
        }
        out
    }

    /// Decodes the bytes that [`Polynomial::to_bytes`] returned for a polynomial mod ℓ.
    ///
    /// # Errors
    /// [`PolynomialError::Length`], [`PolynomialError::Coefficient`].
    pub fn from_bytes(t: Threshold, bytes: &[u8]) -> Result<Self, PolynomialError> {
        Self::from_bytes_in(Group::Ristretto255, t, bytes)
    }

    /// Decodes a polynomial over the scalars of `group`.
    ///
    /// # Errors
    /// [`PolynomialError::Length`], [`PolynomialError::Coefficient`].
    pub fn from_bytes_in(
        group: Group,
        t: Threshold,
        bytes: &[u8],
    ) -> Result<Self, PolynomialError> {
        let expected = 32 * t.as_usize();
        // The empty pattern requires that no bytes remain after the last whole scalar.
        let (chunks, []) = bytes.as_chunks::<32>() else {
            return Err(PolynomialError::Length { expected, got: bytes.len() });
        };
        if chunks.len() != t.as_usize() {
            return Err(PolynomialError::Length { expected, got: bytes.len() });
        }
        let mut coefficients = Vec::with_capacity(chunks.len());
        for chunk in chunks {
            // `commit` relies on nonzero coefficients, and `random` never draws a zero.
            let a = SecretScalar::from_bytes_in(group, chunk).filter(|a| !a.is_zero());
            coefficients.push(a.ok_or(PolynomialError::Coefficient)?);
        }
        Ok(Self(coefficients))
    }
}

impl fmt::Debug for Polynomial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Polynomial([redacted])")
    }
}

/// Draws a scalar that is not zero, since its commitment would be the identity. Drawing again
/// happens with probability 2⁻²⁵², so it causes no measurable bias.
fn random_nonzero(group: Group, rng: &mut impl CryptoRng) -> SecretScalar {
    loop {
        let a = SecretScalar::random_in(group, rng);
        if !a.is_zero() {
            return a;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use curve25519_dalek::Scalar;

    #[test]
    fn a_polynomial_survives_storage() {
        let rng = &mut rand::rng();
        let t = Threshold::new(4, 6).unwrap();
        let f = Polynomial::random(t, &SecretScalar::random(rng), rng).unwrap();
        let again = Polynomial::from_bytes(t, &f.to_bytes()).unwrap();
        assert_eq!(f.to_bytes(), again.to_bytes());
        for group in [Group::Ristretto255, Group::Edwards25519] {
            assert_eq!(f.commit(group), again.commit(group));
        }
        let i = ShareIndex::new(65535).unwrap();
        assert_eq!(f.evaluate(i).to_bytes(), again.evaluate(i).to_bytes());
    }

    #[test]
    fn other_lengths_and_coefficients_are_refused() {
        let rng = &mut rand::rng();
        let t = Threshold::new(3, 6).unwrap();
        let f = Polynomial::random(t, &SecretScalar::random(rng), rng).unwrap();
        let bytes = f.to_bytes();
        for len in [0, 1, 32, 64, 95] {
            let error = PolynomialError::Length { expected: 96, got: len };
            assert_eq!(Polynomial::from_bytes(t, &bytes[..len]).unwrap_err(), error);
        }
        for bad in [[0; 32], [0xff; 32]] {
            for k in 0..3 {
                let mut changed = bytes.clone();
                changed[32 * k..32 * (k + 1)].copy_from_slice(&bad);
                let error = Polynomial::from_bytes(t, &changed).unwrap_err();
                assert_eq!(error, PolynomialError::Coefficient);
            }
        }
    }

    #[test]
    fn zero_is_not_shared() {
        let t = Threshold::new(2, 3).unwrap();
        let zero = SecretScalar::new(Scalar::ZERO);
        let error = Polynomial::random(t, &zero, &mut rand::rng()).unwrap_err();
        assert_eq!(error, PolynomialError::ZeroConstant);
    }
}
