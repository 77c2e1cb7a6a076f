//! Asks nodes as the table of [`Read`]s says.

use super::{Finished, Outcome, Pool, Round, erase, restore};
use crate::reads::{Audience, Read};
use quorate_rpc::{Channel, Deadline, Fault};
use quorate_types::NodeIndex;
use std::sync::Arc;

impl Pool {
    /// Asks these nodes, and waits as long as this kind of read needs. The silent ones are failures in
    /// the result, and their calls go on until the deadline. Not a stable interface.
    #[doc(hidden)]
    pub async fn read<T, F, Fut>(
        &self,
        read: Read,
        nodes: &[NodeIndex],
        deadline: Deadline,
        call: F,
    ) -> Outcome<T>
    where
        F: Fn(NodeIndex, Channel) -> Fut,
        Fut: Future<Output = Result<T, Fault>> + Send + 'static,
        T: Send + 'static,
    {
        match read.audience() {
            Audience::Fastest => self.ask(nodes, read.quorum(nodes.len()), deadline, call).await,
            Audience::Present => self.read_until(read, nodes, deadline, call, |_| false).await,
        }
    }

    /// Asks all these nodes like [`Pool::read`], and also ends once the read's quorum has answered and
    /// `is_settled` holds. The nodes that are then still awaited are not in the result. Not a stable
    /// interface.
    #[doc(hidden)]
    pub async fn read_until<T, F, Fut>(
        &self,
        read: Read,
        nodes: &[NodeIndex],
        deadline: Deadline,
        call: F,
        mut is_settled: impl FnMut(&Outcome<T>) -> bool,
    ) -> Outcome<T>
    where
        F: Fn(NodeIndex, Channel) -> Fut,
        Fut: Future<Output = Result<T, Fault>> + Send + 'static,
        T: Send + 'static,
    {
        let (call, quorum) = (erase(call), read.quorum(nodes.len()));
        let mut round = Round { read: Some(read), ..Round::new(deadline) };
        for link in nodes.iter().filter_map(|node| self.link(*node)) {
            round.start(link, &call);
        }
        let mut outcome = Outcome { answers: Vec::new(), failures: Vec::new() };
        while round.under_way() > 0 {
            let has_quorum = outcome.heard() >= quorum;
            if has_quorum && is_settled(&outcome) {
                round.leave();
                return outcome;
            }
            match round.next_unless_silent(has_quorum).await {
                Some(Finished::Answered | Finished::Failed) => {
                    outcome.extend(restore(round.take()));
                }
                Some(Finished::Unprocessed(link)) => round.start(link, &call),
                Some(Finished::TimeIsUp) => break,
                None => {
                    outcome.failures.extend(round.asked.keys().map(|node| (*node, super::late())));
                    round.leave();
                    return outcome;
                }
            }
        }
        // No number of answers is enough here, so every unfinished call is a failure.
        outcome.extend(restore(round.end(usize::MAX)));
        outcome
    }
}

impl<T> Outcome<T> {
    /// Returns the number of nodes that have answered or refused.
    fn heard(&self) -> usize {
        self.answers.len() + self.failures.iter().filter(|(_, f)| f.kind.is_decision()).count()
    }

    fn extend(&mut self, more: Self) {
        self.answers.extend(more.answers);
        self.failures.extend(more.failures);
    }
}

impl Round {
    /// Waits for the next call to finish. With `has_quorum`, returns `None` once only silent nodes
    /// are left.
    async fn next_unless_silent(&mut self, has_quorum: bool) -> Option<Finished> {
        let awaited: Vec<_> = self.asked.values().map(|(link, _)| Arc::clone(link)).collect();
        let all_silent = async {
            while let Some(link) = awaited.iter().find(|link| !link.presence.is_silent()) {
                link.presence.silent().await;
            }
        };
        tokio::select! {
            biased;
            finished = self.next() => Some(finished),
            () = all_silent, if has_quorum => None,
        }
    }

    /// Returns the results that have arrived since the last call of this.
    fn take(&mut self) -> Outcome<super::Answer> {
        let (answers, failures) = (&mut self.answers, &mut self.failures);
        Outcome { answers: std::mem::take(answers), failures: std::mem::take(failures) }
    }

    /// Lets the remaining calls finish unobserved: an order still arrives, and a far node's latency
    /// is still measured.
    fn leave(mut self) {
        tokio::spawn(async move {
            while self.under_way() > 0 && !matches!(self.next().await, Finished::TimeIsUp) {}
            self.end(usize::MAX);
        });
    }
}

#[cfg(test)]
mod tests;
