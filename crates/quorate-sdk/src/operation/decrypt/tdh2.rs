//! Payload keys from TDH2 ciphertexts.
//!
//! The fast path combines partials without proofs, and compares each key with the ciphertext's
//! commitment. After a mismatch every node must prove its partials, which identifies the liars.

use super::hybrid::Search;
use crate::{
    ciphertext::diagnose,
    error::CiphertextError,
    key::Key,
    request::{
        AnswerCheck, Bundling, Call, Collection, Failed, Quorum, Settled, Work, report::Report,
    },
};
use quorate_crypto::{
    SecretBytes,
    dleq::Proof,
    subsets::Sharing,
    tdh2::{self, BatchFault, Ciphertext, Combiner, OpenError, Verified},
};
use quorate_host::cores::spread;
use quorate_rpc::BoxFuture;
use quorate_types::{
    Answer, CiphertextHead, EncryptionContext, Hash, NodeIndex, Operation, PartialContext,
};
use std::{collections::BTreeSet, sync::Arc};

/// The head of one ciphertext, prepared for a request.
#[derive(Clone)]
pub(crate) struct Item {
    /// The item that nodes receive: the header, the encapsulation, and the slots of a hybrid key.
    pub(crate) bytes: Vec<u8>,
    /// The bytes to which the encapsulation is bound: the header, and the hash of any slots.
    pub(crate) header: Vec<u8>,
    /// The encapsulation, split into its fields.
    pub(crate) ciphertext: Ciphertext,
    /// The parsed head, for the diagnosis of an invalid item.
    pub(crate) head: CiphertextHead,
}

/// The payload key or the defect of each item, with the call's report.
pub(crate) struct Opened {
    pub(crate) keys: Vec<Result<SecretBytes<32>, CiphertextError>>,
    pub(crate) report: Report,
}

/// Items of one key to be opened under one context.
pub(crate) struct Opening<'a> {
    pub(crate) items: &'a [Item],
    pub(crate) context: &'a EncryptionContext,
}

impl Work for Opening<'_> {
    type Output = Opened;

    fn operation(&self) -> Operation {
        Operation::Decrypt
    }

    fn items(&self) -> Arc<[Vec<u8>]> {
        self.items.iter().map(|i| i.bytes.clone()).collect()
    }

    fn context(&self) -> &EncryptionContext {
        self.context
    }

    fn attempt<'a>(&'a self, call: Call<'a>) -> BoxFuture<'a, Result<Opened, Failed>> {
        Box::pin(Attempt { call, items: self.items }.run())
    }
}

/// One attempt to decrypt a group of items.
struct Attempt<'a> {
    call: Call<'a>,
    items: &'a [Item],
}

/// Accepts any answer, since the commitment in the ciphertext reveals a wrong result.
struct Unproved<'a> {
    key: &'a Key,
    items: &'a [Item],
    context: &'a EncryptionContext,
}

/// Returns the words of an answer: a partial for each item, and a share too if the key is hybrid.
fn answer_length(key: &Key, items: usize) -> usize {
    if key.hybrid().is_some() { 2 * items } else { items }
}

impl AnswerCheck for Unproved<'_> {
    fn length(&self, items: usize) -> usize {
        answer_length(self.key, items)
    }

    fn accepts(&self, _: NodeIndex, _: Hash, _: &Answer) -> bool {
        true
    }

    fn bad_items(&self) -> Vec<(usize, CiphertextError)> {
        bad_items(self.key, self.items, self.context)
    }
}

/// Returns the items that do not verify under this key and context.
fn bad_items(
    key: &Key,
    items: &[Item],
    context: &EncryptionContext,
) -> Vec<(usize, CiphertextError)> {
    // Every key that decrypts has a binding.
    let Ok(binding) = key.binding() else { return Vec::new() };
    (items.iter().enumerate())
        .filter_map(|(i, item)| Some((i, diagnose(&item.head, &item.header, &binding, context)?)))
        .collect()
}

impl Attempt<'_> {
    /// Asks without proofs and combines the partials. If a result does not match its commitment,
    /// asks again with proofs.
    async fn run(mut self) -> Result<Opened, Failed> {
        let check = Unproved { key: self.call.key, items: self.items, context: self.call.context };
        let collection = Collection::new(&mut self.call, &check, false)?.divided();
        let quorum = collection.bundled(Bundling::default()).gather(None).await?;
        if let Some(sharing) = self.call.key.hybrid() {
            return Box::pin(self.open_hybrid(sharing, quorum)).await;
        }
        let results = self.combine(&quorum);
        // `Wrapped` is not listed: the commitment matched there, so the partials were right.
        let any_wrong = (results.iter())
            .any(|r| matches!(r, Err(OpenError::Commitment | OpenError::Partial { .. })));
        if !any_wrong {
            return Ok(self.opened(&quorum, results));
        }
        self.settle(&quorum).await
    }

    /// Handles partials that do not combine, because a ciphertext is bad or a node lied. Asks the
    /// same nodes again with proofs, then other nodes in place of those that fail.
    async fn settle(mut self, fast: &Quorum) -> Result<Opened, Failed> {
        // Rule out a bad ciphertext before any node is accused.
        let verified = self.verify_items()?;
        let check = ProofCheck {
            key: self.call.key,
            items: self.items,
            context: self.call.context,
            verified: &verified,
        };
        // Asking the same nodes first exposes the liar. Another quorum might only avoid it.
        let contributors: BTreeSet<NodeIndex> =
            fast.partials.iter().map(|(node, _)| *node).collect();
        let proved =
            Collection::new(&mut self.call, &check, true)?.gather(Some(&contributors)).await?;
        // A liar may answer correctly once it has to prove its partials.
        self.call.mark_changed_partials(fast, &proved);
        let results = self.combine(&proved);
        Ok(self.opened(&proved, results))
    }

    /// Opens the items of a hybrid key. If one stays closed, asks with proofs until that is decided.
    async fn open_hybrid(
        mut self,
        sharing: &Sharing,
        mut answers: Quorum,
    ) -> Result<Opened, Failed> {
        let (key, items, context) = (self.call.key, self.items, self.call.context);
        let search =
            Search { key, sharing, binding: key.binding()?, label: context.label(), items };
        let mut found = search.open(&answers);
        if found.iter().any(Option::is_none) {
            let check = ProofCheck { key, items, context, verified: &self.verify_items()? };
            let settled = |answers: &Quorum| match search.is_decided(answers, &search.open(answers))
            {
                true => Settled::Yes,
                false => Settled::No,
            };
            let collection = Collection::new(&mut self.call, &check, true)?;
            let (proved, unheard) = collection.gather_until(&answers, settled).await?;
            unheard.map_or(Ok(()), Err)?;
            self.call.mark_changed_partials(&answers, &proved);
            found = search.open(&proved);
            let liars = search.liars(&proved, &found);
            let honest =
                (0..proved.partials.len()).filter(|at| !liars.contains(&proved.partials[*at].0));
            answers = proved.only(&honest.collect::<Vec<_>>());
            self.call.findings.liars.extend(liars);
        }
        let results =
            found.into_iter().map(|found| found.ok_or(OpenError::Commitment)?.payload_key);
        Ok(self.opened(&answers, results.collect()))
    }

    /// Verifies the proof of every item, and names the invalid items.
    fn verify_items(&self) -> Result<Vec<Verified>, Failed> {
        let items: Vec<_> =
            self.items.iter().map(|i| (&i.header[..], i.ciphertext.clone())).collect();
        let binding = self.call.key.binding()?;
        let label = self.call.context.label();
        tdh2::verify_batch(&binding, &label, &items, &mut rand::rng()).map_err(
            |BatchFault { item, .. }| {
                // The batch check names one item. Find all, so that one more request is enough.
                let bad = bad_items(self.call.key, self.items, self.call.context);
                Failed::Items(if bad.is_empty() {
                    vec![(item, CiphertextError::Proof)]
                } else {
                    bad
                })
            },
        )
    }

    /// Combines a quorum's partials into payload keys. A large batch uses all cores.
    fn combine(&self, quorum: &Quorum) -> Vec<Result<SecretBytes<32>, OpenError>> {
        let combiner = match quorum.combiner(self.call.key.public().committee.threshold()) {
            Ok(combiner) => combiner,
            Err(error) => return self.items.iter().map(|_| Err(error)).collect(),
        };
        spread(self.items, |at, items| self.combine_some(&combiner, quorum, at, items))
    }

    /// Combines the partials of the items from position `at` on.
    fn combine_some(
        &self,
        combiner: &Combiner,
        quorum: &Quorum,
        at: usize,
        items: &[Item],
    ) -> Vec<Result<SecretBytes<32>, OpenError>> {
        // Answers are lists by node, and the combiner needs them by item.
        let by_item: Vec<_> = (at..at + items.len()).map(|i| quorum.item_partials(i)).collect();
        let inputs: Vec<_> = (items.iter().zip(&by_item))
            .map(|(item, partials)| (&item.header[..], &item.ciphertext, &partials[..]))
            .collect();
        match self.call.key.binding() {
            Ok(binding) => combiner.open_batch(&binding, &self.call.context.label(), &inputs),
            Err(_) => items.iter().map(|_| Err(OpenError::Commitment)).collect(),
        }
    }

    fn opened(&self, quorum: &Quorum, results: Vec<Result<SecretBytes<32>, OpenError>>) -> Opened {
        // Wrong partials are ruled out by now, so a remaining failure is the encryptor's fault.
        let keys = results.into_iter().map(|r| r.map_err(|_| CiphertextError::BadlyMade)).collect();
        Opened { keys, report: self.call.report(quorum) }
    }
}

/// Checks proofs against the public values of one epoch.
struct ProofCheck<'a> {
    key: &'a Key,
    items: &'a [Item],
    context: &'a EncryptionContext,
    verified: &'a [Verified],
}

impl AnswerCheck for ProofCheck<'_> {
    fn length(&self, items: usize) -> usize {
        answer_length(self.key, items)
    }

    /// Returns whether the node proved that it computed the partials with its share.
    fn accepts(&self, node: NodeIndex, request: Hash, answer: &Answer) -> bool {
        // The proof is bound to epoch, node and request, so it cannot be reused elsewhere.
        let context = PartialContext { public: self.key.public(), node, request };
        // The node's public share comes from the verified record, never from its answer.
        let Ok(public) = self.key.commitments().ristretto_at(node) else { return false };
        let Some(Ok(proof)) = answer.proof.as_ref().map(Proof::from_bytes) else { return false };
        let context = context.to_bytes();
        let partials = &answer.partials[..self.verified.len()];
        tdh2::verify_partials(&context, &public, self.verified, partials, &proof).is_ok()
    }

    fn bad_items(&self) -> Vec<(usize, CiphertextError)> {
        bad_items(self.key, self.items, self.context)
    }
}
