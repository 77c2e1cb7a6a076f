//! TDH2 (Shoup–Gennaro, EUROCRYPT 1998, also called SG02) over ristretto255, as a key encapsulation
//! in commitment form.
//!
//! Notation: `B` and `B2` are the generators; `x` is the shared key and `Y = x·B`; `s_i` is node
//! `i`'s share and `Y_i = s_i·B`; `t` is the threshold.
//!
//! ```text
//! encapsulate: r, s random scalars, k a random payload key
//!   U = r·B   Ū = r·B2   W = s·B   W̄ = s·B2
//!   wrap ‖ commitment = H(tdh2/dem, fingerprint, key, version, U, r·Y, label)
//!   wrapped = AES-256-GCM(wrap, nonce 0, aad = header, k)
//!   e = H(tdh2/proof, fingerprint, key, version, Y, label,
//!         U, Ū, W, W̄, header, commitment, wrapped)
//!   z = s + e·r
//! verify:      z·B = W + e·U  and  z·B2 = W̄ + e·Ū
//! partial:     U_i = s_i·U
//! decapsulate: r·Y = Σ λ_i·U_i
//! ```
//!
//! # Security
//! The scheme is chosen-ciphertext secure in the random-oracle model under DDH against fewer than
//! `t` static corruptions. A node that answered without [`verify`] would be a static Diffie–Hellman
//! oracle, so only a [`Verified`] ciphertext can be evaluated. AES-GCM is not key-committing. The
//! commitment, which is compared before unwrapping, makes the scheme so: a ciphertext opens to one
//! payload key or to none, with any partials. `docs/protocol/tdh2.md` has the bytes.

mod check;
mod ciphertext;
mod divisor;
pub mod hybrid;
mod open;
mod partial;
mod seal;

#[cfg(test)]
mod attacks;
#[cfg(test)]
mod model;
#[cfg(test)]
pub(crate) mod tests;
#[cfg(test)]
mod vectors;

pub use check::{BatchFault, Unverified, Verified, verify, verify_batch, verify_together};
pub use ciphertext::{CIPHERTEXT_LEN, Ciphertext, CiphertextFault};
pub use divisor::Divisor;
pub use open::{Combiner, OpenError, decapsulate};
pub use partial::{PartialFault, partial, partial_batch, prove_partials, verify_partials};
pub(crate) use partial::{prove_points, verify_points};
pub use seal::encapsulate;

use crate::{
    EncodedPoint, SecretScalar,
    group::PointBytes,
    hash::{Label, hash, hash_to_scalar},
};
use curve25519_dalek::scalar::Scalar;
use zeroize::Zeroizing;

/// The key that a ciphertext binds: cluster, key name, version and public key. The epoch is not
/// part of it, because ciphertexts stay valid when the shares move.
#[derive(Clone, Debug)]
pub struct Binding<'a> {
    fingerprint: &'a [u8; 32],
    key: &'a [u8],
    version: [u8; 4],
    public: EncodedPoint,
    /// The key `K` of one hybrid ciphertext.
    second: Option<&'a SecretScalar>,
}

impl<'a> Binding<'a> {
    /// Returns the binding to version `version` of the key named `key` in the cluster
    /// `fingerprint`, whose public key is `public`.
    #[must_use]
    pub fn new(
        fingerprint: &'a [u8; 32],
        key: &'a [u8],
        version: u32,
        public: &EncodedPoint,
    ) -> Self {
        Self { fingerprint, key, version: version.to_be_bytes(), public: *public, second: None }
    }

    fn with_second(&self, key: &'a SecretScalar) -> Self {
        Self { second: Some(key), ..self.clone() }
    }

    /// Returns the public key `Y`.
    #[must_use]
    pub fn public(&self) -> &EncodedPoint {
        &self.public
    }

    /// Returns `wrap ‖ commitment = H(tdh2/dem, fingerprint, key, version, U, r·Y, label)`.
    fn dem(&self, u: &PointBytes, shared: &PointBytes, label: &[u8]) -> Zeroizing<[u8; 64]> {
        let parts: [&[u8]; 6] = [self.fingerprint, self.key, &self.version, u, shared, label];
        Zeroizing::new(match self.second {
            None => hash(Label::TDH2_DEM, &parts),
            Some(key) => hash(Label::TDH2_HYBRID, &[&parts[..], &[&*key.to_bytes()]].concat()),
        })
    }

    /// Returns the challenge `e`, a hash over all fields of a ciphertext except `z`, and over all
    /// that it binds.
    fn challenge(&self, label: &[u8], header: &[u8], c: &Ciphertext) -> Scalar {
        let parts: [&[u8]; 12] = [
            self.fingerprint,
            self.key,
            &self.version,
            self.public.bytes(),
            // The label is in the proof, so a ciphertext cannot be presented under another one.
            label,
            &c.u,
            &c.u2,
            &c.w,
            &c.w2,
            // With these three, no part of a ciphertext can be changed without a new proof.
            header,
            &c.commitment,
            &c.wrapped,
        ];
        hash_to_scalar(Label::TDH2_PROOF, &parts)
    }
}
