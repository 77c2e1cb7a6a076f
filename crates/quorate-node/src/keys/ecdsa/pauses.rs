//! The peers whose letters have failed checks, and the time for which the node does not sign with
//! each.
//!
//! A failed check is a guess at the secrets of an offer, and the next offer allows another. DKLs
//! bans such a peer for good. A pause that doubles bounds its guesses too, and lets a node with one
//! flipped bit sign again after a second. The counts are in memory, so a restart clears them.

use crate::{
    sync::lock,
    timing::{FIRST_SIGNER_PAUSE, LONGEST_SIGNER_PAUSE, SIGNER_PROBATION},
};
use quorate_crypto::PublicKey;
use std::{collections::HashMap, sync::Mutex, time::Duration};

/// The failures of each peer, for all keys. Times are those of the steady clock.
///
/// Peers are known by identity, so a replacement inherits no pause. Identities come from the
/// certificates of served epochs, which limits their number.
#[derive(Default)]
pub(crate) struct Pauses(Mutex<HashMap<PublicKey, Failures>>);

#[derive(Default)]
struct Failures {
    total: u64,
    /// The length of the last pause.
    pause: Duration,
    /// The end of that pause.
    until: Duration,
}

impl Pauses {
    /// Counts a failed check, and returns the length of the pause that begins.
    pub(super) fn note_failure(&self, peer: PublicKey, now: Duration) -> Duration {
        let mut peers = lock(&self.0);
        let failures = peers.entry(peer).or_default();
        // Successes shorten nothing: a liar could put one between any two guesses.
        if now >= failures.until + SIGNER_PROBATION {
            failures.pause = Duration::ZERO;
        }
        failures.total += 1;
        failures.pause = (2 * failures.pause).clamp(FIRST_SIGNER_PAUSE, LONGEST_SIGNER_PAUSE);
        failures.until = failures.until.max(now + failures.pause);
        failures.pause
    }

    /// Returns the time that is left of a peer's pause.
    pub(crate) fn remaining(&self, peer: &PublicKey, now: Duration) -> Duration {
        let until = lock(&self.0).get(peer).map(|failures| failures.until);
        until.unwrap_or_default().saturating_sub(now)
    }

    /// Returns the number of a peer's failed checks since the start.
    pub(crate) fn failures(&self, peer: &PublicKey) -> u64 {
        lock(&self.0).get(peer).map_or(0, |failures| failures.total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::IdentityKey;

    #[test]
    fn liar_gets_few_guesses_in_a_year() {
        let [liar, other] = [1, 2].map(|seed| IdentityKey::from_seed(&[seed; 32]).public());
        let (pauses, mut now) = (Pauses::default(), Duration::ZERO);
        let mut lengths = Vec::new();
        while now < Duration::from_secs(365 * 86_400) {
            lengths.push(pauses.note_failure(liar, now).as_secs());
            assert!(pauses.remaining(&other, now).is_zero());
            now += pauses.remaining(&liar, now);
        }
        assert_eq!(lengths[..14], [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048, 3600, 3600]);
        assert!(lengths.len() < 9000);

        // The pause starts over only after a whole probation, and the count never does.
        now += SIGNER_PROBATION - FIRST_SIGNER_PAUSE;
        assert_eq!(pauses.note_failure(liar, now), LONGEST_SIGNER_PAUSE);
        now += LONGEST_SIGNER_PAUSE + SIGNER_PROBATION;
        assert_eq!(pauses.note_failure(liar, now), FIRST_SIGNER_PAUSE);
        assert_eq!(pauses.failures(&liar), lengths.len() as u64 + 2);
    }
}
