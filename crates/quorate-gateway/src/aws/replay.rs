//! The memory of verified signatures, by which a captured request is refused.
//!
//! SigV4 has no nonce, and its time counts seconds. So equal calls of one second, and a quick retry,
//! honestly have one signature. A signature may therefore arrive again for a few seconds after its
//! first use, and never later. If the request has a signed id of its own, only its first sender may
//! repeat it, as far as the gateway can tell senders apart.
//!
//! The memory is that of one process: neither a restart nor a second gateway shares it.

use crate::{
    base::{Failure, FailureKind, Peer},
    timing::{REPEAT_WINDOW, SIGNATURE_RETENTION},
};
use std::{
    collections::{BTreeMap, HashMap},
    hash::{BuildHasher, RandomState},
    time::{Duration, Instant, SystemTime},
};

// The setting of both doors. (clap would show a doc comment here as the door's help.)
#[derive(Debug, clap::Args, serde::Deserialize)]
pub(crate) struct RepeatWindow {
    /// Milliseconds after its first use in which a signature may arrive again [default: 5000]
    #[arg(long, value_name = "MS")]
    repeat_window_ms: Option<u64>,
}

/// The arrival of a request whose signature is valid.
pub(super) struct Arrival<'a> {
    pub(super) credential: &'a str,
    pub(super) signature: [u8; 32],
    pub(super) signed_at: SystemTime,
    /// The sender, if the signature covers an id that no other honest sender would choose.
    pub(super) only_sender: Option<&'a Peer>,
}

/// The signatures that a door has accepted.
pub(super) struct Replays {
    window: Duration,
    capacity: usize,
    /// By credential, so that a flood under one cannot lock the others out.
    ledgers: HashMap<String, Ledger>,
    hasher: RandomState,
}

#[derive(Default)]
struct Ledger {
    /// First uses by the signed time and a keyed hash of the signature. A collision costs a retry.
    uses: BTreeMap<(SystemTime, u64), FirstUse>,
    /// The newest signed time of which a signature was dropped for lack of room.
    forgotten: Option<SystemTime>,
}

struct FirstUse {
    at: Instant,
    sender: u64,
}

impl Replays {
    pub(super) fn new(setting: &RepeatWindow) -> Self {
        Self {
            window: setting.repeat_window_ms.map_or(REPEAT_WINDOW, Duration::from_millis),
            capacity: MAX_SIGNATURES,
            ledgers: HashMap::new(),
            hasher: RandomState::new(),
        }
    }

    /// Records a signature, or refuses it as a replay.
    pub(super) fn admit(
        &mut self,
        arrival: &Arrival<'_>,
        clock: SystemTime,
        now: Instant,
    ) -> Result<(), Failure> {
        self.expire(clock);
        // A retry comes from a new port, and through a load balancer also from another address.
        let sender = arrival.only_sender.map(|peer| {
            let address = peer.address.filter(|_| !peer.may_be_relayed);
            (address.map(|address| address.ip()), peer.uid, &peer.tls_name)
        });
        let sender = self.hasher.hash_one(sender);
        let id = (arrival.signed_at, self.hasher.hash_one(arrival.signature));
        let ledger = self.ledgers.entry(arrival.credential.to_owned()).or_default();
        match ledger.uses.get(&id) {
            // The window counts from the first use, so repeats do not extend it.
            Some(first) if first.sender == sender && now - first.at < self.window => Ok(()),
            Some(_) => Err(refusal("this signature has been used")),
            // This signature may be one that `make_room` has dropped, and so may be a replay.
            None if ledger.forgotten >= Some(arrival.signed_at) => {
                Err(refusal("at this rate of requests, the signature is too old to check"))
            }
            None => {
                ledger.uses.insert(id, FirstUse { at: now, sender });
                self.make_room();
                Ok(())
            }
        }
    }

    fn expire(&mut self, clock: SystemTime) {
        let is_over = |signed_at: SystemTime| signed_at + SIGNATURE_RETENTION < clock;
        self.ledgers.retain(|_, ledger| {
            while let Some(oldest) = ledger.uses.first_entry().filter(|old| is_over(old.key().0)) {
                oldest.remove();
            }
            // An empty ledger stays as long as its dropped signatures could still be replayed.
            !ledger.uses.is_empty() || !ledger.forgotten.is_none_or(is_over)
        });
    }

    /// Shortens the validity of the busiest credential's signatures, so that fresh ones still pass.
    fn make_room(&mut self) {
        if self.ledgers.values().map(|ledger| ledger.uses.len()).sum::<usize>() > self.capacity
            && let Some(busiest) = self.ledgers.values_mut().max_by_key(|ledger| ledger.uses.len())
        {
            busiest.forgotten = busiest.uses.pop_first().map(|((signed_at, _), _)| signed_at);
        }
    }
}

/// Reports throttling, after which AWS's libraries sign the request anew and retry.
fn refusal(reason: &str) -> Failure {
    Failure::new(FailureKind::Throttled, format!("{reason}: sign the request again"))
}

/// Signatures of 48 bytes each. AWS's quota for XKS, 1,800 requests a second, needs 648,000.
const MAX_SIGNATURES: usize = 700_000;

#[cfg(test)]
mod tests {
    use super::*;

    const START: SystemTime = SystemTime::UNIX_EPOCH;

    fn replays(repeat_window_ms: Option<u64>) -> Replays {
        Replays::new(&RepeatWindow { repeat_window_ms })
    }

    fn arrival(credential: &str, second: u8) -> Arrival<'_> {
        let signed_at = START + Duration::from_secs(second.into());
        Arrival { credential, signature: [second; 32], signed_at, only_sender: None }
    }

    #[test]
    fn repeats_do_not_extend_the_window() {
        let mut replays = replays(None);
        let now = Instant::now();
        for (seconds, passes) in [(0, true), (0, true), (4, true), (5, false), (330, false)] {
            let passed = Duration::from_secs(seconds);
            let result = replays.admit(&arrival("a", 0), START + passed, now + passed);
            assert_eq!(result.is_ok(), passes, "after {seconds} s");
        }
        replays.expire(START + 2 * SIGNATURE_RETENTION);
        assert!(replays.ledgers.is_empty());
    }

    #[test]
    fn full_memory_admits_no_replay() {
        let mut replays = Replays { capacity: 4, ..replays(Some(0)) };
        let mut passes =
            |name, second| replays.admit(&arrival(name, second), START, Instant::now()).is_ok();
        assert!((0..100).all(|second| passes("busy", second)));
        assert!((0..100).all(|second| !passes("busy", second)));
        assert!(passes("quiet", 0));
        assert_eq!(replays.ledgers["busy"].uses.len(), 3);
    }
}
