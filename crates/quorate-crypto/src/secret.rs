//! Secret values. They are wiped on drop, never printed, and never compared with `==`.

use crate::{
    curve::{Curve, CurveSecret},
    group::{Group, GroupScalar, with_scalars},
};
use curve25519_dalek::{ristretto::RistrettoPoint, scalar::Scalar};
use rand_core::CryptoRng;
use sha2::{Digest, Sha512};
use std::fmt;
use subtle::ConstantTimeEq;
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

/// A secret scalar. Unlike dalek's `Scalar`, it is not `Copy` and does not print its bytes. All
/// operations on it take constant time.
///
/// It is a number mod ℓ, unless it was made for P-256 or secp256k1. Such a scalar can be shared,
/// dealt and proven like any other, and is used through [`Self::curve_secret`].
#[derive(Clone, Zeroize, ZeroizeOnDrop)]
pub struct SecretScalar(pub(crate) AnyScalar);

/// A scalar with its field, so that no share is ever used in a group of another order.
#[derive(Clone, Zeroize)]
pub(crate) enum AnyScalar {
    Curve25519(Scalar),
    P256(p256::Scalar),
    Secp256k1(k256::Scalar),
}

impl SecretScalar {
    /// Wraps a scalar. The caller wipes its own copy.
    #[must_use]
    pub fn new(scalar: Scalar) -> Self {
        Self(AnyScalar::Curve25519(scalar))
    }

    /// Draws a uniform scalar mod ℓ.
    pub fn random(rng: &mut impl CryptoRng) -> Self {
        // Twice the length of a scalar, so that the reduction mod ℓ has no measurable bias.
        let mut wide = Zeroizing::new([0; 64]);
        rng.fill_bytes(&mut wide[..]);
        Self::new(Scalar::from_bytes_mod_order_wide(&wide))
    }

    /// Decodes a canonical scalar. Returns `None` for a number of ℓ or more.
    #[must_use]
    pub fn from_bytes(bytes: &[u8; 32]) -> Option<Self> {
        Option::from(Scalar::from_canonical_bytes(*bytes)).map(Self::new)
    }

    /// Draws a uniform scalar of `group`.
    pub fn random_in(group: Group, rng: &mut impl CryptoRng) -> Self {
        match group.curve() {
            Some(curve) => Self::from(&CurveSecret::random(curve, rng)),
            None => Self::random(rng),
        }
    }

    /// Decodes a canonical scalar of `group`, as [`Self::to_bytes`] returns it.
    #[must_use]
    pub fn from_bytes_in(group: Group, bytes: &[u8; 32]) -> Option<Self> {
        with_scalars!(group, S => Some(Zeroizing::new(S::decode(bytes)?).to_secret()))
    }

    /// Decodes the bytes that [`Self::to_stored`] returned.
    #[must_use]
    pub fn from_stored(stored: &[u8]) -> Option<Self> {
        // A scalar of ECDSA follows its curve's object identifier. One mod ℓ has no prefix.
        let (tag, bytes) = stored.split_last_chunk()?;
        let curve = Curve::ALL.into_iter().find(|curve| curve.oid() == tag);
        match curve {
            Some(curve) => Self::from_bytes_in(curve.group(), bytes),
            None if tag.is_empty() => Self::from_bytes(bytes),
            None => None,
        }
    }

    /// Returns the scalar of an Ed25519 private key (RFC 8032, §5.1.5): the first half of the hash
    /// of its 32 bytes, pruned as the RFC demands, mod ℓ.
    ///
    /// The reduction keeps the public key, because `B` has order ℓ.
    #[must_use]
    pub fn from_ed25519_seed(seed: &[u8; 32]) -> Self {
        // 1. Hash the 32-byte private key using SHA-512
        let mut h = Zeroizing::new([0; 64]);
        h.copy_from_slice(&Zeroizing::new(Sha512::digest(seed))[..]);
        // 2. Prune the buffer: the lowest three bits of the first octet are cleared, the highest
        //    bit of the last octet is cleared, and the second highest bit of the last octet is set.
        let mut pruned = Zeroizing::new([0; 32]);
        pruned.copy_from_slice(&h[..32]);
        pruned[0] &= 0b1111_1000;
        pruned[31] &= 0b0111_1111;
        pruned[31] |= 0b0100_0000;
        // 3. Interpret the buffer as the little-endian integer, forming a secret scalar s.
        Self::new(Scalar::from_bytes_mod_order(*pruned))
    }

    /// Wraps a scalar from an expanded Ed25519 key, mod ℓ. Returns `None` if the bits are not
    /// pruned as RFC 8032 demands.
    #[must_use]
    pub fn from_pruned(bytes: &[u8; 32]) -> Option<Self> {
        // The three lowest bits and bit 255 must be clear, and bit 254 set.
        let pruned = bytes[0] & 0b111 == 0 && bytes[31] & 0b1100_0000 == 0b0100_0000;
        pruned.then(|| Self::new(Scalar::from_bytes_mod_order(*bytes)))
    }

    /// Returns whether the scalar is zero. Zero cannot be shared, since its public key would be the
    /// identity. Only the result of the comparison can show in the running time.
    #[must_use]
    pub fn is_zero(&self) -> bool {
        self.to_bytes()[..].ct_eq(&[0; 32]).into()
    }

    /// Returns the canonical encoding, wiped on drop: little-endian mod ℓ, big-endian on a curve.
    #[must_use]
    pub fn to_bytes(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(match &self.0 {
            AnyScalar::Curve25519(scalar) => scalar.to_bytes(),
            AnyScalar::P256(scalar) => scalar.encode(),
            AnyScalar::Secp256k1(scalar) => scalar.encode(),
        })
    }

    /// Returns the encoding for storage: the object identifier of the curve, if any, then the scalar.
    #[must_use]
    pub fn to_stored(&self) -> Zeroizing<Vec<u8>> {
        let tag = self.field().curve().map(Curve::oid).unwrap_or_default();
        Zeroizing::new([tag, &self.to_bytes()[..]].concat())
    }

    /// Returns the scalar as ECDSA takes it, if it belongs to P-256 or secp256k1 and is not zero.
    #[must_use]
    pub fn curve_secret(&self) -> Option<CurveSecret> {
        CurveSecret::from_bytes(self.field().curve()?, &self.to_bytes())
    }

    /// Returns `x·B` in ristretto255, in constant time. [`Group::mul_base`] serves all groups.
    ///
    /// # Panics
    /// As [`Self::expose`].
    #[must_use]
    pub fn public(&self) -> RistrettoPoint {
        RistrettoPoint::mul_base(self.expose())
    }

    /// Returns the scalar, only for arithmetic in the cryptography of this workspace.
    ///
    /// # Panics
    /// For a scalar of P-256 or secp256k1. A key's suite decides its schemes, so that is a bug.
    #[must_use]
    pub fn expose(&self) -> &Scalar {
        Scalar::from_secret(self).expect("no scheme mod ℓ is given the share of an ECDSA key")
    }

    /// Returns a group that has this scalar's field; for a number mod ℓ, ristretto255.
    pub(crate) const fn field(&self) -> Group {
        match self.0 {
            AnyScalar::Curve25519(_) => Group::Ristretto255,
            AnyScalar::P256(_) => Group::P256,
            AnyScalar::Secp256k1(_) => Group::Secp256k1,
        }
    }
}

impl From<&CurveSecret> for SecretScalar {
    fn from(secret: &CurveSecret) -> Self {
        Self::from_bytes_in(secret.curve().group(), &secret.to_bytes())
            .expect("a curve's secret is below its order")
    }
}

impl fmt::Debug for SecretScalar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretScalar([redacted])")
    }
}

/// An array of `N` secret bytes.
#[derive(Clone, Zeroize, ZeroizeOnDrop)]
pub struct SecretBytes<const N: usize>([u8; N]);

impl<const N: usize> SecretBytes<N> {
    /// Wraps bytes. The caller wipes its own copy.
    #[must_use]
    pub fn new(bytes: [u8; N]) -> Self {
        Self(bytes)
    }

    /// Draws `N` uniform bytes.
    pub fn random(rng: &mut impl CryptoRng) -> Self {
        let mut bytes = [0; N];
        rng.fill_bytes(&mut bytes);
        Self(bytes)
    }

    /// Returns the secret bytes.
    #[must_use]
    pub fn expose(&self) -> &[u8; N] {
        &self.0
    }
}

impl<const N: usize> fmt::Debug for SecretBytes<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretBytes([redacted])")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 8032, §7.1 (tests 1 to 3 and SHA(abc)), and random ones against ed25519-dalek.
    #[test]
    fn scalar_of_a_seed_keeps_its_public_key() {
        let hex = |text: &str| <[u8; 32]>::try_from(hex::decode(text).unwrap()).unwrap();
        let rfc = [
            (
                "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60",
                "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a",
            ),
            (
                "4ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb",
                "3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c",
            ),
            (
                "c5aa8df43f9f837bedb7442f31dcb7b166d38535076f094b85ce3a2e0b4458f7",
                "fc51cd8e6218a1a38da47ed00230f0580816ed13ba3303ac5deb911548908025",
            ),
            (
                "833fe62409237b9d62ec77587520911e9a759cec1d19755b7da901b96dca3d42",
                "ec172b93ad5e563bf4932c70e1245034c35467ef2efd4d64ebf819683467e2bf",
            ),
        ];
        let edwards = crate::group::Group::Edwards25519;
        for (seed, public) in rfc {
            let scalar = SecretScalar::from_ed25519_seed(&hex(seed));
            assert_eq!(edwards.mul_base(&scalar).encode(), hex(public), "{seed}");
        }
        for _ in 0..100 {
            let seed = SecretBytes::<32>::random(&mut rand::rng());
            let scalar = SecretScalar::from_ed25519_seed(seed.expose());
            let theirs = ed25519_dalek::SigningKey::from_bytes(seed.expose()).verifying_key();
            assert_eq!(edwards.mul_base(&scalar).encode(), theirs.to_bytes());
            assert!(!scalar.is_zero());
        }
    }

    #[test]
    fn secrets_print_nothing_and_are_wiped() {
        let s = SecretScalar::new(Scalar::from(0x1234_5678_u64));
        assert_eq!(format!("{s:?}"), "SecretScalar([redacted])");
        assert_eq!(format!("{:?}", SecretBytes([7; 4])), "SecretBytes([redacted])");
        assert!(std::mem::needs_drop::<SecretScalar>());
        assert!(std::mem::needs_drop::<SecretBytes<32>>());
    }
}
