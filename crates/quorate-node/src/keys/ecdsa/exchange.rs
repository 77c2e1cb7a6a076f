//! One request on its way through the rounds, with an attempt for each of its tasks.
//!
//! An attempt is consumed by each round, so repeated letters can never compute a round twice.

use super::{items::Job, pauses::Pauses, tables::SignerSet};
use crate::{
    access::Authentic,
    clock::Now,
    keys::Keys,
    sync::lock,
    timing::{EXCHANGE_IDLE, EXCHANGE_LIFETIME},
};
use quorate_crypto::{
    MAX_COMMITTEE, PublicKey,
    ecdsa::{
        Attempt, AttemptError, HELLO_LEN, Letter, Partial, Presignature, SetUp, Signer, Step, Task,
    },
};
use quorate_rpc::v1::{AdvanceRequest, NodeAnswer, SealedLetter};
use quorate_types::{NodeIndex, ecdsa::EcdsaStatus};
use std::{
    collections::BTreeMap,
    mem,
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};
use tokio::sync::Notify;

/// The most bytes of a round's letters. The set-up with 63 peers needs 9 MB.
const MAX_INBOX: usize = 12 << 20;
/// The number in place of an attempt's under which a signer's offer travels, once for all attempts.
/// Earlier releases drop such a letter, and would refuse a hello that included the offer.
const OFFER: u32 = u32::MAX;

pub(crate) struct Exchange {
    pub(crate) request: Authentic,
    /// The issuer of the statement on which the request's grant depends.
    pub(crate) issuer: Option<PublicKey>,
    pub(super) signers: Arc<SignerSet>,
    /// The number of words in the answer, after its status.
    pub(super) words: usize,
    /// The carrier, and the answer's log receipt and release. No letter moves before it is set.
    pub(crate) released: OnceLock<(PublicKey, NodeAnswer)>,
    /// Wakes the calls that wait for a round.
    pub(crate) changed: Notify,
    node: NodeIndex,
    peers: Vec<NodeIndex>,
    /// The peers without a pair at the beginning.
    unpaired: Vec<NodeIndex>,
    pauses: Arc<Pauses>,
    begun: Now,
    state: Mutex<State>,
}

struct State {
    stage: Stage,
    /// The time of the carrier's last call, by the steady clock.
    touched: Duration,
}

enum Stage {
    /// The node waits for its peers' letters.
    Collecting(Round),
    /// The letters wait for a processor.
    Queued(Round),
    /// A thread has taken the round.
    Computing,
    Ended(Result<Product, EcdsaStatus>),
}

#[derive(Default)]
struct Round {
    number: u32,
    attempts: Vec<Attempt>,
    outbox: Vec<SealedLetter>,
    /// The letters by sender and attempt.
    inbox: BTreeMap<(NodeIndex, u32), Vec<u8>>,
}

/// The results of all attempts. One of the two lists is empty.
#[derive(Default)]
pub(super) struct Product {
    pub(super) presignatures: Vec<Presignature>,
    pub(super) partials: Vec<Partial>,
}

/// The state of an exchange as its carrier sees it.
pub(crate) enum Progress {
    Pending,
    Letters(Vec<SealedLetter>),
    Ended,
}

impl Exchange {
    pub(super) fn begin(
        keys: &Keys,
        request: &Authentic,
        issuer: Option<PublicKey>,
        job: &Job,
        signer: &Signer,
        tasks: &[Task],
    ) -> Result<Self, AttemptError> {
        let members = &job.signers.members;
        let (node, begun) = (keys.local.index(), keys.local.now());
        let pauses = Arc::clone(&keys.pairing.pauses);
        let stage = match check_pauses(&pauses, members, begun.steady) {
            Ok(()) => Stage::Collecting(Round::first(keys, request, members, signer, tasks)?),
            Err(status) => Stage::Ended(Err(status)),
        };
        let peers: Vec<_> = members.iter().map(|(peer, _)| *peer).filter(|p| *p != node).collect();
        Ok(Self {
            request: request.clone(),
            issuer,
            signers: Arc::clone(&job.signers),
            words: job.words,
            released: OnceLock::new(),
            changed: Notify::new(),
            node,
            unpaired: peers.iter().copied().filter(|peer| !signer.is_paired(*peer)).collect(),
            peers,
            pauses,
            begun,
            state: Mutex::new(State { stage, touched: begun.steady }),
        })
    }

    pub(crate) fn client(&self) -> PublicKey {
        self.request.head.client
    }

    /// Returns the peer with an index that a carrier has stated.
    pub(crate) fn peer(&self, index: u32) -> Option<NodeIndex> {
        self.peers.iter().copied().find(|peer| u32::from(peer.get()) == index)
    }

    /// Accepts letters of the current round. Returns whether [`Self::compute`] is now due.
    pub(crate) fn deliver(&self, delivery: AdvanceRequest, now: Now) -> bool {
        // A resumed memory image must not answer other letters with the same secrets.
        if now.has_jumped_since(self.begun) {
            self.abort();
        }
        let mut state = lock(&self.state);
        state.touched = now.steady;
        // Deliveries outside the collection of their round are ignored, so repeats are harmless.
        let Stage::Collecting(round) = &mut state.stage else { return false };
        if round.number != delivery.round {
            return false;
        }
        for letter in delivery.letters {
            if let Some(peer) = self.peer(letter.peer) {
                // Each peer gets an equal part of the inbox, so none can crowd out another.
                round.accept(peer, letter, MAX_INBOX / self.peers.len());
            }
        }
        // Letters can come in several pages. The last one completes the round.
        if !delivery.more {
            state.stage = Stage::Queued(mem::take(round));
        }
        !delivery.more
    }

    /// Returns the least advanced set-up that the queued round needs.
    pub(crate) fn set_up(&self) -> SetUp {
        let state = lock(&self.state);
        let Stage::Queued(round) = &state.stage else { return SetUp::Done };
        // All attempts of a request need the same pairs.
        let needs = self.peers.iter().filter_map(|peer| {
            let letter = round.inbox.get(&(*peer, 0))?;
            let attempt = round.attempts.first()?;
            Some(match round.inbox.get(&(*peer, OFFER)) {
                Some(offer) => attempt.set_up(*peer, &[&letter[..], offer].concat()),
                None => attempt.set_up(*peer, letter),
            })
        });
        needs.max().unwrap_or(SetUp::Done)
    }

    /// Computes the queued round. Blocks, for seconds if a pair must be set up.
    pub(crate) fn compute(&self) {
        let mut state = lock(&self.state);
        let Stage::Queued(round) = &mut state.stage else { return };
        let round = mem::take(round);
        state.stage = Stage::Computing;
        let now = state.touched;
        drop(state);
        let next = self.advance(round, now).unwrap_or_else(|status| Stage::Ended(Err(status)));
        let mut state = lock(&self.state);
        // If the exchange has ended meanwhile, only the signer's new pairs remain of this work.
        if matches!(state.stage, Stage::Computing) {
            state.stage = next;
        }
        self.changed.notify_waiters();
    }

    fn advance(&self, mut round: Round, now: Duration) -> Result<Stage, EcdsaStatus> {
        // Otherwise a liar could keep open requests in store for its pause.
        check_pauses(&self.pauses, &self.signers.members, now)?;
        let mut next = Round { number: round.number + 1, ..Round::default() };
        let mut product = Product::default();
        for (number, attempt) in (0..).zip(round.attempts) {
            // An attempt needs a letter from every peer. The first one missing is reported.
            let mut letters = Vec::new();
            for &peer in &self.peers {
                let body = round.inbox.remove(&(peer, number));
                let mut body = body.ok_or(EcdsaStatus::Waiting(peer))?;
                body.extend(round.inbox.get(&(peer, OFFER)).into_iter().flatten());
                letters.push(Letter::new(peer, self.node, body));
            }
            match attempt.advance(&letters).map_err(|error| self.note_error(error, now))? {
                Step::Continue(attempt, letters) => next.add(number, attempt, letters),
                Step::Presigned(presignatures) => product.presignatures.extend(presignatures),
                Step::Signed(partial) => product.partials.push(partial),
            }
        }
        // All attempts have the same number of rounds, so they end together.
        Ok(if next.attempts.is_empty() {
            Stage::Ended(Ok(product))
        } else {
            Stage::Collecting(next)
        })
    }

    /// Logs an attempt's error, pauses its culprit, and returns the status for the client.
    fn note_error(&self, error: AttemptError, now: Duration) -> EcdsaStatus {
        let mut pause_seconds = None;
        let status = match error {
            AttemptError::Lie(peer) => {
                let liar = self.signers.members.iter().find(|(member, _)| *member == peer);
                pause_seconds = liar.map(|(_, key)| self.pauses.note_failure(*key, now).as_secs());
                EcdsaStatus::Accuses(peer)
            }
            AttemptError::Inconsistent => EcdsaStatus::Spoiled,
            AttemptError::Outdated(peer) => {
                tracing::warn!(key = %self.signers.scope.key, %error, "cannot sign with a peer");
                return EcdsaStatus::Waiting(peer);
            }
            // A carrier can cause the others, so they blame nobody.
            _ => return EcdsaStatus::Waiting(error.peer().unwrap_or(self.node)),
        };
        tracing::warn!(key = %self.signers.scope.key, %error, pause_seconds, "a signer has failed a check");
        status
    }

    /// Hands out the node's letters of a round, once.
    pub(crate) fn progress(&self, number: u32) -> Progress {
        match &mut lock(&self.state).stage {
            Stage::Collecting(round) if round.number == number => {
                Progress::Letters(mem::take(&mut round.outbox))
            }
            Stage::Ended(_) => Progress::Ended,
            _ => Progress::Pending,
        }
    }

    /// Takes the result, or drops the attempts and returns the reason for their delay.
    pub(super) fn end(&self, late: NodeIndex) -> Result<Product, EcdsaStatus> {
        let ended = Stage::Ended(Err(EcdsaStatus::Waiting(self.node)));
        let stage = mem::replace(&mut lock(&self.state).stage, ended);
        self.changed.notify_waiters();
        if let Stage::Ended(result) = stage {
            return result;
        }
        // Even a set-up that has just finished was the cause, and the same signers will be faster.
        let unpaired = self.unpaired.iter().max_by_key(|peer| **peer == late);
        Err(unpaired.map_or(EcdsaStatus::Waiting(late), |peer| EcdsaStatus::Pairing(*peer)))
    }

    /// Drops attempts and results.
    pub(crate) fn abort(&self) {
        drop(self.end(self.node));
    }

    pub(super) fn is_expired(&self, now: Now) -> bool {
        let idle = lock(&self.state).touched + EXCHANGE_IDLE;
        now.steady >= idle.min(self.begun.steady + EXCHANGE_LIFETIME)
            || now.has_jumped_since(self.begun)
    }
}

/// Repeats the accusation of a paused signer. Clients then avoid that pair of nodes, whereas a
/// refusal would have them avoid this node: a liar could exclude every honest one that way.
fn check_pauses(
    pauses: &Pauses,
    members: &[(NodeIndex, PublicKey)],
    now: Duration,
) -> Result<(), EcdsaStatus> {
    let paused = members.iter().find(|(_, identity)| !pauses.remaining(identity, now).is_zero());
    paused.map_or(Ok(()), |(peer, _)| Err(EcdsaStatus::Accuses(*peer)))
}

impl Round {
    /// Begins an attempt for each task.
    fn first(
        keys: &Keys,
        request: &Authentic,
        members: &[(NodeIndex, PublicKey)],
        signer: &Signer,
        tasks: &[Task],
    ) -> Result<Self, AttemptError> {
        let mut round = Self::default();
        for (number, task) in (0u32..).zip(tasks) {
            // The number keeps a carrier from swapping letters between attempts of one request.
            let id = [&request.hash.0[..], &number.to_be_bytes()].concat();
            let (attempt, letters) = signer.begin(&id, members, *task, &mut keys.ecdsa_rng())?;
            round.add(number, attempt, letters);
        }
        round.detach_offers();
        Ok(round)
    }

    fn add(&mut self, number: u32, attempt: Attempt, letters: Vec<Letter>) {
        self.attempts.push(attempt);
        self.outbox.extend(letters.into_iter().map(|letter| SealedLetter {
            peer: letter.to.get().into(),
            attempt: number,
            body: letter.bytes,
        }));
    }

    /// Moves the offers from the hellos into letters of their own, if carriers take so many.
    fn detach_offers(&mut self) {
        let peers = self.outbox.len() / self.attempts.len().max(1);
        if self.outbox.len() + peers > MAX_COMMITTEE {
            return;
        }
        let mut offers = BTreeMap::new();
        for letter in &mut self.outbox {
            offers.insert(letter.peer, letter.body.split_off(HELLO_LEN));
        }
        let letter = |(peer, body)| SealedLetter { peer, attempt: OFFER, body };
        self.outbox.extend(offers.into_iter().map(letter));
    }

    /// Keeps a peer's first letter for each attempt. Each peer has its own `room`, so that long
    /// letters of one cannot make another look silent.
    fn accept(&mut self, peer: NodeIndex, letter: SealedLetter, room: usize) {
        // The inbox is sorted by peer, so this range is all that it holds from this one.
        let held = self.inbox.range((peer, 0)..=(peer, u32::MAX));
        let held: usize = held.map(|(_, body)| body.len()).sum();
        let is_offer = self.number == 0 && letter.attempt == OFFER;
        if (is_offer || (letter.attempt as usize) < self.attempts.len())
            && held + letter.body.len() <= room
        {
            self.inbox.entry((peer, letter.attempt)).or_insert(letter.body);
        }
    }
}
