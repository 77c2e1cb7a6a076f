//! The sequence in which an operator asks the parties that accept orders.
//!
//! All operators begin with the first, whose reservations keep their orders from forking a chain. If
//! it fails, calls begin for a while with the party that answered instead. Otherwise each key of a long
//! run would wait for one that hangs.

use crate::timing::DETOUR;
use quorate_host::sync;
use std::sync::{Mutex, MutexGuard};
use tokio::time::Instant;

/// The position of the party that replaces the first, and the time until which it does.
#[derive(Debug, Default)]
pub struct Detour(Mutex<Option<(usize, Instant)>>);

impl Detour {
    /// Returns the parties with their positions, in the sequence in which to ask them.
    pub fn in_turn<P: Clone>(&self, parties: &[P]) -> Vec<(usize, P)> {
        let mut parties: Vec<_> = parties.iter().cloned().enumerate().collect();
        let first = current(*self.lock());
        parties.sort_by_key(|(position, _)| *position != first);
        parties
    }

    /// Records that a party has answered.
    pub fn note_success(&self, position: usize) {
        let mut detour = self.lock();
        // Further answers do not prolong a detour, or the first party would never be asked again.
        if position != current(*detour) {
            *detour = Some((position, Instant::now() + DETOUR));
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<(usize, Instant)>> {
        sync::lock(&self.0)
    }
}

fn current(detour: Option<(usize, Instant)>) -> usize {
    detour.filter(|(_, until)| Instant::now() < *until).map_or(0, |(position, _)| position)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep;

    #[tokio::test(start_paused = true)]
    async fn party_that_answered_comes_first_for_a_while() {
        let detour = Detour::default();
        let sequence = || String::from_iter(detour.in_turn(&['a', 'b', 'c']).iter().map(|p| p.1));
        detour.note_success(0);
        assert_eq!(sequence(), "abc");
        for expected in ["cab", "abc"] {
            detour.note_success(2);
            sleep(DETOUR * 2 / 3).await;
            assert_eq!(sequence(), expected);
        }
    }
}
