//! The order in which rounds get a processor.
//!
//! A set-up costs as much as hundreds of signatures. In a single queue, paired keys would time out
//! behind set-ups, and their clients would turn to other signers and so cause more of them.

use quorate_crypto::ecdsa::SetUp;
use tokio::sync::{Semaphore, SemaphorePermit};

pub(crate) struct Lanes {
    paired: Semaphore,
    pairing: Semaphore,
    /// Admits new set-ups to `pairing`. Without it, none would finish before all have begun.
    beginning: Semaphore,
}

impl Lanes {
    /// Allows so many threads for set-ups, and as many for all other rounds.
    pub(crate) fn new(threads: usize) -> Self {
        Self {
            paired: Semaphore::new(threads),
            pairing: Semaphore::new(threads),
            beginning: Semaphore::new(threads),
        }
    }

    /// Waits for a round's turn, which lasts until the permits are dropped.
    pub(crate) async fn enter(&self, set_up: SetUp) -> [Option<SemaphorePermit<'_>>; 2] {
        let admitted =
            if set_up == SetUp::Missing { self.beginning.acquire().await.ok() } else { None };
        let lane = if set_up == SetUp::Done { &self.paired } else { &self.pairing };
        [admitted, lane.acquire().await.ok()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        pin::{Pin, pin},
        task::{Context, Waker},
    };

    fn has_turn(entry: Pin<&mut impl Future>) -> bool {
        entry.poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[tokio::test]
    async fn new_set_ups_yield_to_other_rounds() {
        let lanes = Lanes::new(1);
        let running = lanes.enter(SetUp::Missing).await;
        let mut new = pin!(lanes.enter(SetUp::Missing));
        let mut begun = pin!(lanes.enter(SetUp::Begun));
        let paired = pin!(lanes.enter(SetUp::Done));
        assert!(!has_turn(new.as_mut()));
        assert!(!has_turn(begun.as_mut()));
        assert!(has_turn(paired));
        drop(running);
        assert!(!has_turn(new.as_mut()));
        assert!(has_turn(begun));
        assert!(has_turn(new));
    }
}
