//! The progress of the long steps of a recovery.

use crate::draft::BatchProgress;
use std::time::Instant;

/// What a [`BatchProgress`] of a recovery counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// New nodes that have the roster and its seal, and serve.
    Nodes,
    /// Orders that were sent to the nodes.
    Orders,
    /// Key versions whose move has ended.
    Versions,
    /// Keys whose access was read.
    Access,
}

pub(super) type Observer<'a> = &'a mut (dyn FnMut(Step, BatchProgress) + Send);

/// Counts the items of one step for an observer.
pub(super) struct Meter<'a> {
    observer: Observer<'a>,
    step: Step,
    total: usize,
    begun: Instant,
}

impl<'a> Meter<'a> {
    pub(super) fn new(observer: Observer<'a>, step: Step, total: usize) -> Self {
        Self { observer, step, total, begun: Instant::now() }
    }

    pub(super) fn show(&mut self, finished: usize, failed: usize) {
        let (total, elapsed) = (self.total, self.begun.elapsed());
        let finished = finished.min(total);
        (self.observer)(self.step, BatchProgress { finished, failed, total, elapsed });
    }
}
