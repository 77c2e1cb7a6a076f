//! The randomness of a member in a ceremony, or in an ECDSA attempt.

use crate::{
    IdentityKey, SecretBytes,
    hash::{Label, hash},
    hashed::Hashed,
};
use rand_core::CryptoRng;

/// Returns a generator for one step or attempt, after RFC 8937. Not a stable interface.
///
/// ```text
/// k       = H(dealing/hedge., fresh, identity's seed, occasion…)
/// block i = H(dealing/hedge., k, u64 i)
/// ```
///
/// # Security
/// With a good `rng`, the output is hidden even from a thief of the identity. With one that is
/// predictable or repeats itself, it is still hidden from everybody who lacks the identity or a secret
/// in `occasion`, and differs between members and occasions.
#[doc(hidden)]
pub fn hedged<R: CryptoRng>(
    member: &IdentityKey,
    occasion: &[&[u8]],
    rng: &mut R,
) -> impl CryptoRng + use<R> {
    let (fresh, seed) = (SecretBytes::<32>::random(rng), member.seed());
    let mut parts: Vec<&[u8]> = vec![fresh.expose(), &seed[..]];
    parts.extend_from_slice(occasion);
    let key = SecretBytes::new(hash(Label::DEALING_HEDGE, &parts));
    Hashed::new(move |count: u64| {
        SecretBytes::new(hash(Label::DEALING_HEDGE, &[key.expose(), &count.to_be_bytes()]))
    })
}
