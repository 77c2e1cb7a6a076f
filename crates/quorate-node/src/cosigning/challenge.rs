//! A witness's challenges. Each contains its own time under a secret tag, so any number of carriers
//! can hold challenges while the node stores none.

use crate::{clock::Now, entropy};
use quorate_crypto::hash::{Label, hash32};
use quorate_types::Millis;
use quorate_witness::Nonce;
use rand::RngExt;
use std::{sync::OnceLock, time::Duration};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

/// The issuer of one process's challenges.
#[derive(Default)]
pub(super) struct Challenges {
    secret: OnceLock<Zeroizing<[u8; 32]>>,
}

impl Challenges {
    /// Returns `wall time u64 ‖ monotonic time u64 ‖ tag`.
    pub(super) fn issue(&self, now: Now) -> Nonce {
        // The secret ends with the process, as does the meaning of its monotonic times.
        let secret = self.secret.get_or_init(|| Zeroizing::new(entropy::rng().random()));
        let steady = u64::try_from(now.steady.as_millis()).unwrap_or(u64::MAX);
        let times = [now.wall.0.to_be_bytes(), steady.to_be_bytes()].concat();
        let mut challenge = hash32(Label::COSIGN_CHALLENGE, &[&secret[..], &times]);
        // The times overwrite the first half of the hash, which leaves a tag of 128 bits.
        challenge[..times.len()].copy_from_slice(&times);
        challenge
    }

    /// Returns the time of a challenge, if this process has issued it.
    pub(super) fn issued_at(&self, challenge: &Nonce) -> Option<Now> {
        let (words, _) = challenge.as_chunks();
        let wall = Millis(u64::from_be_bytes(words[0]));
        let at = Now { wall, steady: Duration::from_millis(u64::from_be_bytes(words[1])) };
        // Compare in constant time, so that a carrier cannot guess the tag byte by byte.
        bool::from(self.issue(at).ct_eq(challenge)).then_some(at)
    }
}
