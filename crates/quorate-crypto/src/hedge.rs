//! Randomness that stays secret if the system's generator is predictable, after RFC 8937.
//!
//! ```text
//! seed    = H(hedge, Sign(identity, sig/hedge, fingerprint), 32 fresh bytes, context…)
//! block_n = H(hedge, seed, n)
//! ```

use crate::{
    hash::{Label, hash},
    hashed::Hashed,
    secret::SecretBytes,
    sign::IdentityKey,
};
use rand_core::CryptoRng;

/// Returns a generator for one use, which `context` names. Its parts may be secrets. Not a stable
/// interface.
///
/// # Security
/// To predict it takes the output of `rng`, the identity key and the whole context. If `rng` repeats
/// itself, so does this generator for an equal context.
pub fn hedged<R: CryptoRng>(
    identity: &IdentityKey,
    fingerprint: &[u8; 32],
    context: &[&[u8]],
    rng: &mut R,
) -> impl CryptoRng + use<R> {
    let signature = SecretBytes::new(identity.sign(Label::SIG_HEDGE, fingerprint, &[]).0);
    let fresh = SecretBytes::<32>::random(rng);
    let parts = [&[&signature.expose()[..], &fresh.expose()[..]][..], context].concat();
    let seed = SecretBytes::new(hash(Label::HEDGE, &parts));
    Hashed::new(move |count: u64| {
        SecretBytes::new(hash(Label::HEDGE, &[seed.expose(), &count.to_be_bytes()]))
    })
}
