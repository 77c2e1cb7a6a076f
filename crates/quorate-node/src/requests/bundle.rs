//! Answers the granted requests of a bundle under one seal, with one proof for each share.
//!
//! Each request is decided and logged as in any batch. One that does not fit under the common seal
//! gets the answer that it would get alone.

use super::{
    Answered, Granted, Incoming, Logged, Reply, Requests, Task,
    batch::{answer, settle_all},
    evaluate, refuse_after_all, unsealable,
};
use crate::{
    access::Authentic,
    entropy,
    keys::{ReadyKey, Share, ShareKind, evaluator::Items, signing},
};
use quorate_crypto::{dleq::joint, kem::SealingSession, tdh2::Divisor};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{
    Operation, PartialContext, RequestHead,
    bundle_answer::{AnswerGroup, BundleAnswer, RequestWords},
};
use std::sync::Arc;
use zeroize::Zeroizing;

/// What a bundle says about the form of its answer. Nobody has signed it.
#[derive(Clone, Copy)]
pub(crate) struct Terms {
    /// The divisor of the partials of wrap that a joint proof covers.
    pub(crate) divisor: Divisor,
    /// The name of the ML-KEM session that the client knows.
    pub(crate) session: Option<[u8; 32]>,
}

/// The result for each request, and a canonical `SealedBundle` if any is [`Reply::Bundled`].
pub(crate) type Results = (Vec<Result<Answered, Fault>>, Vec<u8>);

/// The answers that go under the common seal.
struct Enclosure<'a> {
    requests: &'a Requests,
    terms: Terms,
    /// The first granted request with an inner seal, whose client and reply key get the answer.
    receiver: Option<(&'a RequestHead, &'a SealingSession)>,
    finished: BundleAnswer,
    waiting: Vec<Alike<'a>>,
}

/// Requests whose partials are computed and proved together.
struct Alike<'a> {
    key: &'a Arc<ReadyKey>,
    divisor: Divisor,
    prove: bool,
    members: Vec<(&'a Authentic, &'a Items)>,
}

impl Requests {
    /// Returns the card of an open session, which a bundle has named in its place.
    pub(crate) fn card(&self, session: &[u8; 32]) -> Option<Vec<u8>> {
        self.cards.card(session)
    }
}

/// Answers a bundle. Blocks, so it must not run on an async thread.
pub(crate) fn answer_bundle(requests: &Requests, bundle: &[&Incoming], terms: Terms) -> Results {
    let (settled, _permit) = settle_all(requests, bundle);
    let (finished, waiting) = Default::default();
    let mut enclosure = Enclosure { requests, terms, receiver: None, finished, waiting };
    let mut results: Vec<_> = (settled.iter())
        .map(|settled| answer(requests, settled, |request, logged| enclosure.add(request, logged)))
        .collect();
    let sealed = enclosure.seal().unwrap_or_else(|fault| {
        let is_enclosed =
            |result: &&mut _| matches!(result, Ok(Answered { reply: Reply::Bundled, .. }));
        results.iter_mut().filter(is_enclosed).for_each(|result| *result = Err(fault.clone()));
        Vec::new()
    });
    (results, sealed)
}

impl<'a> Enclosure<'a> {
    fn add(&mut self, request: &'a Authentic, logged: &'a Logged) -> Result<Reply, Fault> {
        let Granted { key, task, .. } = &logged.granted;
        let (keys, head) = (&self.requests.keys, &request.head);
        // An answer that waits for cosignatures must not leave with the others.
        let fits = key.demands().cosignatures == 0
            && !key.create().scheme().is_hybrid()
            && self.is_for_receiver(request);
        let (epoch, result) = match task {
            Task::Partials(items)
                if fits && !(head.prove && head.operation == Operation::Decrypt) =>
            {
                self.defer(request, key, items);
                return Ok(Reply::Bundled);
            }
            Task::Draw(order) if fits => (order.epoch, signing::draw(keys, request, key, order)),
            Task::Sign(signing) if fits => {
                let shares = signing::sign(keys, request, key, signing);
                (signing.epoch(), shares.map(|shares| (shares, Vec::new())))
            }
            _ => return evaluate(self.requests, request, logged),
        };
        let (words, hints) = match result {
            Ok(hinted) => hinted,
            Err(denial) => return refuse_after_all(&self.requests.local, request, &denial),
        };
        let answers = vec![RequestWords { request: request.hash, words: words.into(), hints }];
        self.finished.0.push(AnswerGroup { epoch, divisor: Divisor::ONE, answers, proof: None });
        Ok(Reply::Bundled)
    }

    /// Returns whether a request has the signed client and reply key of the first one. A coordinator
    /// could otherwise add its own request in front, and read the answers to all others.
    fn is_for_receiver(&mut self, request: &'a Authentic) -> bool {
        let Some(inner) = request.inner.as_deref() else { return false };
        let (first, _) = self.receiver.get_or_insert((&request.head, inner));
        (first.client, first.reply_key) == (request.head.client, request.head.reply_key)
    }

    fn defer(&mut self, request: &'a Authentic, key: &'a Arc<ReadyKey>, items: &'a Items) {
        let prove = request.head.prove;
        let divisor = if prove && request.head.operation == Operation::Wrap {
            self.terms.divisor
        } else {
            request.divisor
        };
        // A key has one purpose, so its requests have one operation.
        let is_alike = |other: &&mut Alike<'_>| {
            Arc::ptr_eq(other.key, key) && (other.divisor, other.prove) == (divisor, prove)
        };
        match self.waiting.iter_mut().find(is_alike) {
            Some(alike) => alike.members.push((request, items)),
            None => {
                self.waiting.push(Alike { key, divisor, prove, members: vec![(request, items)] })
            }
        }
    }

    fn seal(mut self) -> Result<Vec<u8>, Fault> {
        for alike in &self.waiting {
            // As a single answer, it is given under every epoch that is served.
            for share in alike.key.shares() {
                let group = alike.answer(self.requests, share);
                let unproved = || Fault::new(FaultKind::Internal, "the partials cannot be proved");
                self.finished.0.push(group.ok_or_else(unproved)?);
            }
        }
        let Some((head, inner)) = self.receiver.filter(|_| !self.finished.0.is_empty()) else {
            return Ok(Vec::new());
        };
        let (receiver, inner) = ((&head.client, &head.reply_key), (inner, self.terms.session));
        let now = self.requests.local.now();
        self.requests.sessions.seal_bundle(receiver, inner, &self.finished, now).map_err(unsealable)
    }
}

impl Alike<'_> {
    /// Computes the partials under one share, and proves them if that is asked.
    fn answer(&self, requests: &Requests, share: &Share) -> Option<AnswerGroup> {
        let Self { divisor, ref members, .. } = *self;
        let items = Items::concat(&members.iter().map(|(_, items)| *items).collect::<Vec<_>>())?;
        let partials = requests.keys.evaluator.partials(&divisor.divide(&share.secret), &items);
        let partials = Zeroizing::new(partials);
        let mut words = partials.iter().copied();
        let answers = members.iter().map(|(request, items)| RequestWords {
            request: request.hash,
            words: Zeroizing::new(words.by_ref().take(items.len()).collect()),
            hints: Vec::new(),
        });
        let (public, answers) = (&share.public, answers.collect());
        let mut group = AnswerGroup { epoch: public.epoch, divisor, answers, proof: None };
        if self.prove {
            let ShareKind::Ristretto { own, .. } = &share.kind else { return None };
            let node = requests.local.index();
            let context = PartialContext { public, node, request: group.request_list() }.to_bytes();
            let (points, rng) = (items.joint_points()?, &mut entropy::rng());
            let proof =
                joint::prove(&context, (&share.secret, own), divisor, (&points, &partials), rng);
            group.proof = Some(proof.ok()?.to_bytes());
        }
        Some(group)
    }
}
