//! The letters of one request, between the courier of their sender and that of their receiver.

use quorate_crypto::{MAX_COMMITTEE, ecdsa::MAX_LETTER_LEN};
use quorate_rpc::{Deadline, Fault, v1::SealedLetter};
use quorate_types::NodeIndex;
use std::collections::BTreeMap;
use tokio::{sync::watch, time::timeout_at};

pub(super) struct Mailbox(watch::Sender<Outboxes>);

type Outboxes = BTreeMap<NodeIndex, Outbox>;

#[derive(Default)]
struct Outbox {
    /// The uncollected letters by round. A signer can be one round ahead of another.
    rounds: BTreeMap<u32, Vec<SealedLetter>>,
    has_left: bool,
}

impl Mailbox {
    pub(super) fn new(signers: impl Iterator<Item = NodeIndex>) -> Self {
        Self(watch::Sender::new(signers.map(|node| (node, Outbox::default())).collect()))
    }

    /// Stores a signer's letters of a round.
    pub(super) fn post(
        &self,
        sender: NodeIndex,
        round: u32,
        letters: Vec<SealedLetter>,
    ) -> Result<(), Fault> {
        // The call to their receiver would fail, and the client would avoid the wrong node.
        if letters.len() > MAX_COMMITTEE || letters.iter().any(|l| l.body.len() > MAX_LETTER_LEN) {
            return Err(Fault::unavailable("the node's letters exceed their limits"));
        }
        self.0.send_modify(|outboxes| {
            outboxes.entry(sender).or_default().rounds.insert(round, letters);
        });
        Ok(())
    }

    /// Notes that no further letters will come from a signer.
    pub(super) fn leave(&self, sender: NodeIndex) {
        self.0.send_modify(|outboxes| outboxes.entry(sender).or_default().has_left = true);
    }

    /// Waits for a round's letters to `receiver`. The error is a signer that has not sent them.
    pub(super) async fn collect(
        &self,
        receiver: NodeIndex,
        round: u32,
        deadline: Deadline,
    ) -> Result<Vec<SealedLetter>, NodeIndex> {
        let mut changes = self.0.subscribe();
        // Wait until all have posted, or the awaited signer has left and never will.
        let settled = changes
            .wait_for(|outboxes| late(outboxes, round).is_none_or(|node| outboxes[&node].has_left));
        let _ = timeout_at(deadline.instant(), settled).await;
        // The state decides, whether the wait ended by a change or by the deadline.
        if let Some(node) = late(&self.0.borrow(), round) {
            return Err(node);
        }
        let mut collected = Vec::new();
        self.0.send_modify(|outboxes| {
            for (sender, outbox) in outboxes {
                let letters = outbox.rounds.entry(round).or_default();
                let addressed = letters.extract_if(.., |l| l.peer == u32::from(receiver.get()));
                // `peer` names the receiver in an outbox, and the sender on delivery.
                collected
                    .extend(addressed.map(|l| SealedLetter { peer: sender.get().into(), ..l }));
            }
        });
        Ok(collected)
    }
}

/// Returns a signer whose letters of a round are missing, preferably one that has left.
fn late(outboxes: &Outboxes, round: u32) -> Option<NodeIndex> {
    let missing = outboxes.iter().filter(|(_, outbox)| !outbox.rounds.contains_key(&round));
    missing.max_by_key(|(_, outbox)| outbox.has_left).map(|(node, _)| *node)
}
