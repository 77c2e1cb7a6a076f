//! Remembers who leaves a ceremony's requests unanswered, so that an outage costs one wait, and not
//! one in each step of each ceremony.

use super::Ceremonies;
use crate::{nodes::postman::StepAnswer, timing};
use quorate_ceremony::Advice;
use quorate_host::sync::lock;
use quorate_rpc::{Deadline, Fault};
use quorate_types::{NodeIndex, VerifiedOrder, absence};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::Instant;

/// The parties that owe one ceremony an answer.
pub(super) struct Silence {
    /// Those that were silent in an earlier ceremony, and have not been back since.
    known: BTreeSet<NodeIndex>,
    /// The time of each party's oldest request that no answer has followed.
    asked: BTreeMap<NodeIndex, Instant>,
    patience: Duration,
}

impl Silence {
    pub(super) fn note_request(&mut self, party: NodeIndex) {
        self.asked.entry(party).or_insert_with(Instant::now);
    }

    pub(super) fn note_answer(&mut self, party: NodeIndex, answer: &StepAnswer) {
        let takes_part = match answer {
            StepAnswer::Done(_) => true,
            // A node in quarantine answers every request with "later".
            StepAnswer::Fault { code, .. } => Advice::from_code(*code) != Advice::Retry,
            StepAnswer::Unreachable(_) => false,
        };
        if takes_part {
            self.known.remove(&party);
            self.asked.remove(&party);
        }
    }

    /// Returns the parties that have had their time.
    pub(super) fn parties(&self) -> BTreeSet<NodeIndex> {
        let overdue = self.asked.iter().filter(|(_, since)| since.elapsed() >= self.patience);
        overdue.map(|(party, _)| *party).chain(self.known.iter().copied()).collect()
    }
}

impl Ceremonies {
    /// Begins to watch a ceremony whose steps wait for `patience` milliseconds.
    pub(super) fn silence(&self, patience: u64) -> Silence {
        let pool = &self.nodes.pool;
        // A node that has just taken the order is back, even if its catch-up has not ended.
        self.silence_among(patience, |node| {
            pool.is_silent(node) || pool.health(node).is_some_and(|health| !health.reachable())
        })
    }

    fn silence_among(&self, patience: u64, is_gone: impl Fn(NodeIndex) -> bool) -> Silence {
        let away = self.nodes.away().clone();
        let mut silent = lock(&self.silent);
        silent.retain(|node| away.contains(node) && is_gone(*node));
        let patience = Duration::from_millis(patience);
        Silence { known: silent.clone(), asked: BTreeMap::new(), patience }
    }

    /// Keeps what a ceremony has found for the next ones.
    pub(super) fn remember(&self, silence: &Silence) {
        let roster = self.nodes.all();
        let mut silent = silence.parties();
        // What was known before may have ended meanwhile.
        silent.retain(|party| roster.contains(party) && !silence.known.contains(party));
        // These have missed a step, so their next answer begins with a catch-up.
        self.nodes.away().extend(&silent);
        lock(&self.silent).extend(silent);
    }

    /// Refuses a holder's creation that too few members could join, before it takes a name at any node.
    pub(crate) async fn check_attendance(
        &self,
        order: &VerifiedOrder,
        deadline: Deadline,
    ) -> Result<(), Fault> {
        let Some(terms) = order.terms().filter(|_| order.is_mandated()) else { return Ok(()) };
        let (members, least) = (terms.committee, absence::least_members(order.order(), &terms));
        let away = self.nodes.away().clone();
        if members.indices().filter(|member| !away.contains(member)).count() >= least {
            return Ok(());
        }
        // A node also counts as away while it catches up, so only a question decides.
        let mut gone = self.nodes.health(deadline.within(timing::LOOKUP_TIMEOUT)).await;
        gone.retain(|node| {
            let is_node = |member: NodeIndex| u32::from(member.get()) == node.node;
            !node.reachable && members.indices().any(|m| is_node(m) && away.contains(&m))
        });
        if members.size() - gone.len() >= least {
            return Ok(());
        }
        let names: Vec<&str> = gone.iter().map(|node| node.name.as_str()).collect();
        Err(Fault::unavailable(format!(
            "no answer from {}, and this key needs {least} of its {} nodes to be created; nothing was \
             changed, so try again later",
            names.join(", "),
            members.size()
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{
        fixtures::node,
        mock::{Behaviour, start},
    };
    use quorate_ceremony::fault::QUARANTINED;

    #[tokio::test]
    async fn silent_member_is_remembered_until_it_returns() {
        let state = start(Behaviour::Honest);
        let (ceremonies, mut first) = (&state.ceremonies, state.ceremonies.silence(0));
        (1..=3).for_each(|index| first.note_request(node(index)));
        first.note_answer(node(1), &StepAnswer::Done(Vec::new()));
        first
            .note_answer(node(2), &StepAnswer::Fault { code: QUARANTINED, message: String::new() });
        ceremonies.remember(&first);
        let expected = || Vec::from_iter(ceremonies.silence_among(60_000, |_| true).parties());
        assert_eq!(expected(), [node(2), node(3)]);
        state.nodes.away().remove(&node(3));
        assert_eq!(expected(), [node(2)]);
        state.nodes.away().insert(node(3));
        assert_eq!(expected(), [node(2)], "a new outage gets its wait");
        assert!(ceremonies.silence(60_000).parties().is_empty(), "no call to node 2 has failed");
    }
}
