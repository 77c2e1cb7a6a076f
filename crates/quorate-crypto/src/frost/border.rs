//! Conversions to the types of `frost-core`: indices, shares, points and randomness.

use super::suite::Suite;
use crate::{
    group::Element,
    hash::{Label, hash},
    hashed::Hashed,
    index::ShareIndex,
    secret::{SecretBytes, SecretScalar},
};
use rand_core::CryptoRng;

pub(super) type Identifier = frost_core::Identifier<Suite>;
pub(super) type KeyPackage = frost_core::keys::KeyPackage<Suite>;
pub(super) type SigningCommitments = frost_core::round1::SigningCommitments<Suite>;
pub(super) type SigningNonces = frost_core::round1::SigningNonces<Suite>;
pub(super) type SigningPackage = frost_core::SigningPackage<Suite>;
pub(super) type VerifyingKey = frost_core::VerifyingKey<Suite>;
type SigningShare = frost_core::keys::SigningShare<Suite>;
type VerifyingShare = frost_core::keys::VerifyingShare<Suite>;

/// A conversion has failed. That would be a bug in this crate, since all values here are valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Barred;

/// Converts an index. Identifiers must not be 0, and no index is.
pub(super) fn identifier(index: ShareIndex) -> Result<Identifier, Barred> {
    Identifier::try_from(index.get()).map_err(|_| Barred)
}

pub(super) fn signing_share(share: &SecretScalar) -> Result<SigningShare, Barred> {
    SigningShare::deserialize(&share.to_bytes()[..]).map_err(|_| Barred)
}

/// Converts a verifying share. The suite refuses the identity.
pub(super) fn verifying_share(point: &Element) -> Result<VerifyingShare, Barred> {
    // The bytes of a ristretto255 point could decode as an unrelated point of edwards25519.
    let Element::Edwards(_) = point else { return Err(Barred) };
    VerifyingShare::deserialize(&point.encode()).map_err(|_| Barred)
}

pub(super) fn verifying_key(point: &Element) -> Result<VerifyingKey, Barred> {
    let Element::Edwards(_) = point else { return Err(Barred) };
    VerifyingKey::deserialize(&point.encode()).map_err(|_| Barred)
}

/// Returns a random generator that does not repeat itself even if `rng` does. Every output is
/// hashed from fresh bytes, data unique to this use, and a counter.
pub(super) fn hedged<'a>(
    unique: &'a [u8],
    rng: &'a mut impl CryptoRng,
) -> Hashed<impl FnMut(u64) -> SecretBytes<64> + 'a> {
    Hashed::new(move |count| {
        let fresh = SecretBytes::<32>::random(rng);
        // The counter keeps the two nonces of a pair apart even if `fresh` repeats.
        let parts: [&[u8]; 3] = [fresh.expose(), unique, &count.to_be_bytes()];
        SecretBytes::new(hash(Label::FROST_NONCE, &parts))
    })
}

/// A current random generator with the interface of `rand_core` 0.6.
pub(super) struct Rng06<'a, R>(pub(super) &'a mut R);

impl<R: CryptoRng> rand_core_06::RngCore for Rng06<'_, R> {
    fn next_u32(&mut self) -> u32 {
        self.0.next_u32()
    }

    fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    fn fill_bytes(&mut self, dest: &mut [u8]) {
        self.0.fill_bytes(dest);
    }

    fn try_fill_bytes(&mut self, dest: &mut [u8]) -> Result<(), rand_core_06::Error> {
        self.0.fill_bytes(dest);
        Ok(())
    }
}

impl<R: CryptoRng> rand_core_06::CryptoRng for Rng06<'_, R> {}

#[cfg(test)]
mod tests {
    use super::*;
    use rand_core::{Infallible, Rng, TryCryptoRng, TryRng};

    /// A generator without any randomness.
    struct Sevens;

    impl TryRng for Sevens {
        type Error = Infallible;
        fn try_next_u32(&mut self) -> Result<u32, Infallible> {
            Ok(0x0707_0707)
        }
        fn try_next_u64(&mut self) -> Result<u64, Infallible> {
            Ok(0x0707_0707_0707_0707)
        }
        fn try_fill_bytes(&mut self, out: &mut [u8]) -> Result<(), Infallible> {
            out.fill(7);
            Ok(())
        }
    }

    impl TryCryptoRng for Sevens {}

    #[test]
    fn earlier_interface_fills_from_the_generator() {
        let mut bytes = [0; 8];
        rand_core_06::RngCore::try_fill_bytes(&mut Rng06(&mut Sevens), &mut bytes).unwrap();
        assert_eq!(bytes, [7; 8]);
    }

    #[test]
    fn hedging_hashes_unique_data_and_a_counter() {
        let mut bytes = [0; 80];
        hedged(b"unique", &mut Sevens).fill_bytes(&mut bytes);
        assert_eq!(
            hex::encode(bytes),
            concat!(
                "5b103ce6201aeead9c476f047d6c8814d13094a869d7f9895edaa23f6808f1118fea4ebbb04cd775",
                "ace00c79c345ef11a8a20d19504ccf35705d239b17c776eec346f13ca15d67f986cf8d70b177fe62"
            )
        );
    }
}
