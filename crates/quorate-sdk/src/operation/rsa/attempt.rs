//! Tries sets of signers, under one epoch and through one transport, until one has answered.

use super::{
    answers::{Answers, Nodes, Shape},
    input::Input,
};
use crate::{
    error::{Error, released},
    request::{Call, Collection, Exact, Failed, distances::Ranking, report::Report},
};
use quorate_crypto::rsa::PublicKey;
use quorate_types::{NodeIndex, Operation};
use rand::seq::SliceRandom;

/// The limit for sets. Each new one omits one of at most seven nodes, or follows a pause.
const MAX_SETS: usize = 70;

struct Attempt<'a, I> {
    call: Call<'a>,
    public: &'a PublicKey,
    items: &'a [I],
    has_reconsidered: bool,
}

pub(super) async fn run<'a, I: Input>(
    call: Call<'a>,
    public: &'a PublicKey,
    items: &'a [I],
) -> Result<(Vec<I::Root>, Report), Failed> {
    let mut attempt = Attempt { call, public, items, has_reconsidered: false };
    for _ in 0..MAX_SETS {
        let Some(signers) = attempt.choose().await else {
            return Err(attempt.call.without_signers());
        };
        if let Some(signed) = attempt.try_set(&signers).await? {
            return Ok(signed);
        }
    }
    Err(Error::Invalid(released::SIGNERS_KEEP_FAILING.into()).into())
}

impl<I: Input> Attempt<'_, I> {
    async fn choose(&mut self) -> Option<Nodes> {
        let t = self.call.threshold();
        loop {
            let mut candidates: Vec<NodeIndex> = self.call.candidates().collect();
            // A liar spoils an approval, and must not be in the set of every new process.
            let ranking = if self.has_one_request() {
                candidates.shuffle(&mut rand::rng());
                Ranking::default()
            } else {
                self.call.client.distances.ranking()
            };
            if let Some(signers) = self.call.client.absences.choose(candidates.clone(), t, &ranking)
            {
                return Some(signers);
            }
            let may_wait = candidates.len() + self.call.busy.len() >= t;
            if may_wait && !self.call.wait_for_busy().await.is_empty() {
                continue;
            }
            return self.reconsider(candidates);
        }
    }

    /// Returns whether a second request would need another approval.
    fn has_one_request(&self) -> bool {
        self.call.is_approved() && I::OPERATION == Operation::SignDigest
    }

    /// Fills one last set with nodes that have refused. The unasked ones decide between a refusal and
    /// an outage, and can only be asked as part of a full set.
    fn reconsider(&mut self, candidates: Vec<NodeIndex>) -> Option<Nodes> {
        let findings = &self.call.findings;
        if self.has_reconsidered || findings.moved || self.call.blame().is_some() {
            return None;
        }
        self.has_reconsidered = true;
        let t = self.call.threshold();
        let refusers = findings.decided.keys().copied();
        let signers: Nodes = candidates.into_iter().chain(refusers).take(t).collect();
        (signers.len() == t).then_some(signers)
    }

    /// Returns the verified roots, or records why this set has none.
    async fn try_set(&mut self, signers: &Nodes) -> Result<Option<(Vec<I::Root>, Report)>, Failed> {
        let prove = self.has_one_request();
        let Some(answers) = self.ask(signers, self.items, prove).await? else { return Ok(None) };
        let spoiled = match answers.combine(self.public, self.items) {
            Ok(roots) => return Ok(Some((roots, self.call.report(&answers.quorum)))),
            Err(spoiled) => spoiled,
        };
        let item = &self.items[spoiled];
        let (mut liars, proved) = if prove {
            (Nodes::new(), answers)
        } else {
            let Some(proved) = self.ask(signers, std::slice::from_ref(item), true).await? else {
                return Ok(None);
            };
            (answers.changed(spoiled, &proved), proved)
        };
        liars.extend(proved.unproved(self.call.key, item).await?);
        if liars.is_empty() {
            return Err(Error::internal("proved partials give no RSA root").into());
        }
        for node in liars {
            self.call.client.absences.note_liar(node);
            self.call.findings.liars.insert(node);
            // The approval is spent, so no report will follow.
            if prove {
                tracing::warn!(target: "quorate_client::operation::rsa::attempt", node = %self.call.node(node), "a node spoiled an approved signature");
            }
        }
        Ok(None)
    }

    /// Sends one request. If a signer does not answer, records that and returns `None`.
    async fn ask(
        &mut self,
        signers: &Nodes,
        items: &[I],
        prove: bool,
    ) -> Result<Option<Answers>, Failed> {
        let call = &mut self.call;
        let epoch = call.key.public().epoch;
        // Each item names the epoch and the exact signers, so the client's signature covers both.
        let items = items.iter().map(|item| item.encode(epoch, signers.iter().copied().collect()));
        call.set_request(I::OPERATION, items.collect());
        let shape = Shape { key: self.public, prove };
        let missing = match Collection::new(call, &shape, prove)?.gather_exactly(signers).await? {
            Exact::All(quorum) => return Ok(Some(shape.read(quorum)?)),
            Exact::Some { missing } => missing,
        };
        for (node, (description, _)) in missing {
            // A decision may concern this caller alone, so later calls do not learn of it.
            if call.findings.liars.contains(&node) {
                call.client.absences.note_liar(node);
            } else if !call.findings.decided.contains_key(&node) {
                call.client.absences.note(node);
            }
            if !call.busy.contains(&node) {
                call.failed.insert(node, description);
            }
        }
        Ok(None)
    }
}
