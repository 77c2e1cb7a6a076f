//! The coordinator's own calls to nodes about backups.

use crate::{nodes::Nodes, timing};
use quorate_quorum::recovery::parse;
use quorate_recovery::{Call, Reply};
use quorate_rpc::{Deadline, Fault};
use quorate_types::{Format, NodeIndex};
use tokio::{
    task::JoinSet,
    time::{Instant, timeout_at},
};

pub(super) async fn call(
    nodes: &Nodes,
    node: NodeIndex,
    call: Call,
    deadline: Deadline,
) -> Result<Reply, Fault> {
    parse(&nodes.pool.call_node(node, call.to_bytes(), deadline).await?)
}

/// Collects answers until they are enough. The other calls then get as much time again, so that a
/// slow node still counts and one that hangs costs little.
pub(super) async fn collect<T: 'static>(
    mut calls: JoinSet<T>,
    is_enough: impl Fn(&[T]) -> bool,
) -> Vec<T> {
    let begun = Instant::now();
    let mut answers = Vec::new();
    while !is_enough(&answers) {
        let Some(answer) = calls.join_next().await else { return answers };
        answers.extend(answer.ok());
    }
    let until = Instant::now() + begun.elapsed().max(timing::BACKUP_LINGER);
    while let Ok(Some(answer)) = timeout_at(until, calls.join_next()).await {
        answers.extend(answer.ok());
    }
    answers
}

/// Runs work that reads the disk or checks many points, away from the threads that serve calls.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Fault> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(|_| Fault::unavailable("the coordinator is stopping"))
}
