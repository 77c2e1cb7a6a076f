//! Starts the ceremonies of a long run in groups.
//!
//! Ceremonies that start together share their calls, and each call costs a node several flushes. If a
//! new one started whenever another ended, a single delay would scatter them for the rest of the run.

use crate::timing::WAVE_WAIT;
use tokio::{
    sync::{Mutex, Semaphore, SemaphorePermit},
    time::timeout,
};

/// Limits concurrent steps, and admits further ones only once most have ended.
pub(super) struct Waves {
    size: u16,
    running: Semaphore,
    /// The turns that remain in the current wave.
    turns: Mutex<u16>,
}

impl Waves {
    pub(super) fn new(size: u16) -> Self {
        let size = size.max(1);
        Self { size, running: Semaphore::new(size.into()), turns: Mutex::new(size) }
    }

    /// Waits for a turn, which lasts until the permit is dropped.
    pub(super) async fn turn(&self) -> SemaphorePermit<'_> {
        let mut turns = self.turns.lock().await;
        if *turns == 0 {
            // A few keys that hang must not hold up every wave, and more of them only for a while.
            let most = self.size - self.size / 8;
            drop(timeout(WAVE_WAIT, self.running.acquire_many(most.into())).await);
            *turns = self.size;
        }
        *turns -= 1;
        self.running.acquire().await.expect("the semaphore is never closed")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::time::Instant;

    /// Returns the wait for a turn in the second wave of eight, while some of the first still run.
    async fn wait_beside(still_running: usize) -> Duration {
        let waves = Waves::new(8);
        let mut running = Vec::new();
        for _ in 0..8 {
            running.push(waves.turn().await);
        }
        running.truncate(still_running);
        let begun = Instant::now();
        drop(waves.turn().await);
        begun.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn next_wave_waits_a_while_for_most() {
        assert_eq!(wait_beside(1).await, Duration::ZERO);
        assert_eq!(wait_beside(2).await, WAVE_WAIT);
    }
}
