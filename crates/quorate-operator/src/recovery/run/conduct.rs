//! Drives the conductors of a recovery. They compute on threads of their own, and call the nodes
//! through the runtime.

use super::Dealt;
use crate::recovery::{
    new_nodes::NewNodes,
    progress::{Meter, Observer, Step},
};
use quorate_recovery::{Conductor, Ending, Pool, Report};
use quorate_types::VerifiedOrder;
use std::{panic::resume_unwind, sync::Arc, thread};
use tokio::{
    runtime::Handle,
    sync::mpsc::{UnboundedSender, unbounded_channel},
    task::spawn_blocking,
};

/// With two, one computes while the nodes work for the other. More would only queue at the nodes.
const CONDUCTORS: usize = 2;

/// Conducts the moves until each has ended. Dropping the future stops them after their current calls.
pub(super) async fn moves(
    dealt: &Arc<Dealt>,
    nodes: &Arc<NewNodes>,
    moves: Vec<VerifiedOrder>,
    allow_absent: usize,
    observer: Observer<'_>,
) -> Report {
    if moves.is_empty() {
        return Report::default();
    }
    let mut meter = Meter::new(observer, Step::Versions, moves.len());
    let (ended, mut endings) = unbounded_channel();
    let driver =
        Driver { nodes: Arc::clone(nodes), runtime: Handle::current(), allow_absent, ended };
    let dealt = Arc::clone(dealt);
    let work = spawn_blocking(move || driver.conduct_all(&dealt, &moves));
    let (mut finished, mut failed) = (0, 0);
    while let Some((more, more_failed)) = endings.recv().await {
        (finished, failed) = (finished + more, failed + more_failed);
        meter.show(finished, failed);
    }
    work.await.unwrap_or_else(|error| resume_unwind(error.into_panic()))
}

struct Driver {
    nodes: Arc<NewNodes>,
    runtime: Handle,
    allow_absent: usize,
    /// Takes the numbers of moves that have just ended, and of the failed among them.
    ended: UnboundedSender<(usize, usize)>,
}

impl Driver {
    fn conduct_all(&self, dealt: &Dealt, moves: &[VerifiedOrder]) -> Report {
        let pool = &Pool::new(&dealt.recovery, &dealt.parcels);
        thread::scope(|scope| {
            let spawn = |part| scope.spawn(move || self.conduct(pool, part));
            let threads: Vec<_> = parts(moves).into_iter().map(spawn).collect();
            let mut whole = Report::default();
            for thread in threads {
                let report = thread.join().unwrap_or_else(|panic| resume_unwind(panic));
                whole.endings.extend(report.endings);
                whole.suspects.extend(report.suspects);
            }
            whole
        })
    }

    fn conduct<'a>(&self, pool: &'a Pool<'a>, moves: &'a [VerifiedOrder]) -> Report {
        let mut conductor = Conductor::new(pool, moves, self.allow_absent, self.nodes.identity());
        let (mut finished, mut failed) = (0, 0);
        loop {
            let calls = conductor.calls();
            let endings = conductor.endings();
            let failures = endings.values().filter(|e| matches!(e, Ending::Failed(_))).count();
            let is_watched = self.ended.send((endings.len() - finished, failures - failed)).is_ok();
            (finished, failed) = (endings.len(), failures);
            if calls.is_empty() || !is_watched {
                return conductor.into_report();
            }
            conductor.take(self.runtime.block_on(self.nodes.call_each(calls)));
        }
    }
}

/// Divides the moves among the conductors. The versions of a key stay together, in their sequence.
fn parts(moves: &[VerifiedOrder]) -> Vec<&[VerifiedOrder]> {
    let key = |at: usize| moves.get(at).and_then(|order| order.order().action.key());
    let (mut parts, mut start) = (Vec::new(), 0);
    while start < moves.len() {
        let least = start + moves.len().div_ceil(CONDUCTORS);
        let end = (least..moves.len()).find(|at| key(*at) != key(at - 1)).unwrap_or(moves.len());
        parts.push(&moves[start..end]);
        start = end;
    }
    parts
}
