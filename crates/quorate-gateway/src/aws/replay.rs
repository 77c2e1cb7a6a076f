//! The memory of verified signatures, by which a captured request is refused.
//!
//! SigV4 has no nonce, and its time counts seconds. So equal calls of one second, and a quick retry,
//! honestly have one signature. A signature may therefore arrive again for a few seconds after its
//! first use, and never later. Within that window, the [`CallId`] decides.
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

// The settings of both doors. (clap would show a doc comment here as the door's help.)
#[derive(Debug, clap::Args, serde::Deserialize)]
pub(crate) struct RepeatWindow {
    /// Milliseconds after its first use in which a signature may arrive again [default: 5000]
    #[arg(long, value_name = "MS")]
    repeat_window_ms: Option<u64>,
    /// Each credential has one host: refuse a repeated signature from any other address or user
    #[arg(long)]
    #[serde(default)]
    unshared_credentials: bool,
}

impl RepeatWindow {
    pub(crate) fn window(&self) -> Duration {
        self.repeat_window_ms.map_or(REPEAT_WINDOW, Duration::from_millis)
    }
}

/// The arrival of a request whose signature is valid.
pub(super) struct Arrival<'a> {
    pub(super) credential: &'a str,
    pub(super) signature: [u8; 32],
    pub(super) signed_at: SystemTime,
    pub(super) sender: Option<&'a Peer>,
    pub(super) id: CallId<'a>,
}

/// The part of a request that tells it from an equal call.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum CallId<'a> {
    /// Each attempt has a signature of its own, so every repeat is a replay.
    SignedAttempt,
    /// Only a retry has the same signature. The door must answer it without a second use of the key.
    SignedCall,
    /// The call's id and the attempt's number. They expose a plain copy, but anybody can edit them.
    UnsignedAttempt(&'a [u8], &'a [u8]),
    /// A replay looks exactly like an equal call.
    Missing,
}

/// The signatures that a door has accepted.
pub(super) struct Replays {
    window: Duration,
    unshared_credentials: bool,
    capacity: usize,
    /// By credential, so that a flood under one cannot lock the others out.
    ledgers: HashMap<String, Ledger>,
    hasher: RandomState,
}

#[derive(Default)]
struct Ledger {
    /// First uses by the signed time and a keyed hash of the signature. A collision costs a retry.
    /// Each unsigned attempt has a further entry.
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
            window: setting.window(),
            unshared_credentials: setting.unshared_credentials,
            capacity: MAX_SIGNATURES,
            ledgers: HashMap::new(),
            hasher: RandomState::new(),
        }
    }

    /// Records a signature, or refuses it as a replay. Returns whether it has arrived before.
    pub(super) fn admit(
        &mut self,
        arrival: &Arrival<'_>,
        clock: SystemTime,
        now: Instant,
    ) -> Result<bool, Failure> {
        self.expire(clock);
        let sender = self.sender(arrival);
        let id = (arrival.signed_at, self.hasher.hash_one(arrival.signature));
        let ledger = self.ledgers.entry(arrival.credential.to_owned()).or_default();
        let is_repeat = match ledger.uses.get(&id) {
            Some(_) if arrival.id == CallId::SignedAttempt => return Err(used_signature()),
            // The window counts from the first use, so repeats do not extend it.
            Some(first) if first.sender == sender && now - first.at < self.window => true,
            Some(_) => return Err(used_signature()),
            // This signature may be one that `make_room` has dropped, and so may be a replay.
            None if ledger.forgotten >= Some(arrival.signed_at) => {
                return Err(refusal("at this rate of requests, the signature is too old to check"));
            }
            None => false,
        };
        // Retries of this kind can share a signature, but each attempt counts only once.
        if matches!(arrival.id, CallId::UnsignedAttempt(..)) {
            let attempt =
                (arrival.signed_at, self.hasher.hash_one((arrival.signature, arrival.id)));
            if ledger.uses.insert(attempt, FirstUse { at: now, sender }).is_some() {
                return Err(used_signature());
            }
        }
        ledger.uses.entry(id).or_insert(FirstUse { at: now, sender });
        self.make_room();
        Ok(is_repeat)
    }

    /// Returns a hash of what the sender of a repeat must have in common with the first one.
    fn sender(&self, arrival: &Arrival<'_>) -> u64 {
        // Hosts that share a credential make equal calls, unless each call has a signed id.
        let has_one_sender = self.unshared_credentials || arrival.id == CallId::SignedCall;
        self.hasher.hash_one(arrival.sender.filter(|_| has_one_sender).map(|peer| {
            // A retry comes from a new port, and through a load balancer also from another address.
            let address =
                peer.address.filter(|_| self.unshared_credentials || !peer.may_be_relayed);
            (address.map(|address| address.ip()), peer.uid, &peer.tls_name)
        }))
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
        while self.ledgers.values().map(|ledger| ledger.uses.len()).sum::<usize>() > self.capacity
            && let Some(busiest) = self.ledgers.values_mut().max_by_key(|ledger| ledger.uses.len())
        {
            // Drop its oldest signature, and note up to which time repeats can no longer be seen.
            let dropped = busiest.uses.pop_first().map(|((signed_at, _), _)| signed_at);
            busiest.forgotten = busiest.forgotten.max(dropped);
        }
    }
}

/// Returns the refusal of a replay.
pub(crate) fn used_signature() -> Failure {
    refusal("this signature has been used")
}

/// Reports throttling, after which AWS's libraries sign the request again and retry.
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
        Replays::new(&RepeatWindow { repeat_window_ms, unshared_credentials: false })
    }

    fn arrival(credential: &str, second: u8) -> Arrival<'_> {
        let signed_at = START + Duration::from_secs(second.into());
        Arrival {
            credential,
            signature: [second; 32],
            signed_at,
            sender: None,
            id: CallId::Missing,
        }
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
