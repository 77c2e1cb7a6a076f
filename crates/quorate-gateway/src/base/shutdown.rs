//! The orderly end of a gateway's tasks.

use crate::timing::DRAIN;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Tells tasks to stop, and waits for those that have work to finish.
#[derive(Clone, Default)]
pub(crate) struct Shutdown {
    stop: CancellationToken,
    /// Each awaited task holds a receiver, so the channel closes when the last one ends.
    tasks: watch::Sender<()>,
}

impl Shutdown {
    /// Runs a task that is cancelled at shutdown.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let stop = self.stop.clone();
        self.spawn_awaited(async move {
            stop.run_until_cancelled(task).await;
        });
    }

    /// Runs a task that the shutdown waits for.
    pub(super) fn spawn_awaited(&self, task: impl Future<Output = ()> + Send + 'static) {
        // Subscribe before spawning, so that a drain also waits for a task that has not run yet.
        let running = self.tasks.subscribe();
        tokio::spawn(async move {
            task.await;
            drop(running);
        });
    }

    /// Completes when the shutdown has begun.
    pub(super) async fn stopping(&self) {
        self.stop.cancelled().await;
    }

    /// Begins the shutdown, and waits for the requests in progress.
    pub(crate) async fn drain(&self) {
        self.stop.cancel();
        if tokio::time::timeout(DRAIN, self.tasks.closed()).await.is_err() {
            tracing::warn!(connections = self.tasks.receiver_count(), "closing busy connections");
        }
    }
}
