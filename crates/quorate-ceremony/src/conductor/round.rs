//! A round: one request to every member, and the state of each answer.

use super::{FailReason, Pace, Send, Ticket};
use crate::StepKind;
use quorate_types::{Millis, NodeIndex};
use std::{collections::BTreeMap, sync::Arc};

/// A step of an attempt. All members get the same bytes: anything else would be equivocation.
pub(super) struct Round {
    id: u32,
    pub(super) step: StepKind,
    pub(super) number: u64,
    pub(super) request: Arc<[u8]>,
    started: Option<Millis>,
    asks: BTreeMap<NodeIndex, Ask>,
    /// The first refusal in this round.
    pub(super) refusal: Option<FailReason>,
    /// Whether a member is out because it reports the number as used.
    pub(super) number_disputed: bool,
}

/// The state of the request to one member.
enum Ask {
    /// Not sent yet, and due at once.
    Idle,
    /// Sent at this time. Counts as lost if no answer comes in time.
    Sent(Millis),
    /// To be sent again at this time.
    Later(Millis),
    /// The member gave a valid answer.
    Done,
    /// The member will not contribute to this round.
    Out,
}

impl Round {
    pub(super) fn new(
        id: u32,
        step: StepKind,
        number: u64,
        request: Vec<u8>,
        members: impl Iterator<Item = NodeIndex>,
    ) -> Self {
        let asks = members.map(|m| (m, Ask::Idle)).collect();
        Self {
            id,
            step,
            number,
            request: request.into(),
            started: None,
            asks,
            refusal: None,
            number_disputed: false,
        }
    }

    /// Returns the requests that are due, and marks them as sent.
    pub(super) fn due(&mut self, now: Millis, pace: &Pace) -> Vec<Send> {
        // A round's time limits count from its first request. Retries do not extend them.
        self.started.get_or_insert(now);
        let mut sends = Vec::new();
        for (node, ask) in &mut self.asks {
            let due = match ask {
                Ask::Idle => true,
                // Steps are idempotent, so a repeat is safe even if only the answer was lost.
                Ask::Sent(at) => now >= at.plus(pace.answer_within),
                Ask::Later(at) => now >= *at,
                Ask::Done | Ask::Out => false,
            };
            if due {
                *ask = Ask::Sent(now);
                let ticket =
                    Ticket { node: *node, step: self.step, number: self.number, round: self.id };
                sends.push(Send { ticket, request: Arc::clone(&self.request) });
            }
        }
        sends
    }

    /// Returns whether an answer to this ticket is still awaited.
    pub(super) fn awaits(&self, ticket: &Ticket) -> bool {
        // A repeated request can be answered twice, and only the first answer counts.
        ticket.round == self.id
            && matches!(self.asks.get(&ticket.node), Some(Ask::Idle | Ask::Sent(_) | Ask::Later(_)))
    }

    pub(super) fn done(&mut self, node: NodeIndex) {
        self.set(node, Ask::Done);
    }

    pub(super) fn out(&mut self, node: NodeIndex) {
        self.set(node, Ask::Out);
    }

    pub(super) fn retry(&mut self, node: NodeIndex, at: Millis) {
        self.set(node, Ask::Later(at));
    }

    fn set(&mut self, node: NodeIndex, to: Ask) {
        if let Some(ask) = self.asks.get_mut(&node) {
            *ask = to;
        }
    }

    /// The milliseconds since the round's first request.
    pub(super) fn age(&self, now: Millis) -> u64 {
        // The clock may have been set back since the round began.
        self.started.map_or(0, |at| now.0.saturating_sub(at.0))
    }

    /// Members that may still answer.
    pub(super) fn open(&self) -> impl Iterator<Item = NodeIndex> + '_ {
        self.asks.iter().filter(|(_, a)| !matches!(a, Ask::Done | Ask::Out)).map(|(n, _)| *n)
    }

    /// Members that have given no valid answer.
    pub(super) fn missing(&self) -> impl Iterator<Item = NodeIndex> + '_ {
        self.asks.iter().filter(|(_, a)| !matches!(a, Ask::Done)).map(|(n, _)| *n)
    }

    /// The number of members that have given a valid answer.
    pub(super) fn answered(&self) -> usize {
        self.asks.values().filter(|a| matches!(a, Ask::Done)).count()
    }

    /// The number of members in the round.
    pub(super) fn size(&self) -> usize {
        self.asks.len()
    }
}
