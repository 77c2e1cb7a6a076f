//! One-time keys of a hybrid key (`docs/protocol/hybrid.md`).
//!
//! Nothing proves the value of a set. So a key may seal only if `w` nodes agree on it, and it opens
//! data only if it fits that data's commitment or tag.

use super::{KeyInput, ProofCheck, Wrapped, encode_nonces, scope};
use crate::{
    client::Client,
    error::{Culprit, Error},
    key::Key,
    request::{
        AnswerCheck, Call, Collection, Failed, Quorum, Settled, Work, max_items, report::Report,
        sharing::MAX_SHARED,
    },
};
use quorate_crypto::{
    seats::Layout,
    subsets::{Values, agreement, sets_of_seat},
    wrap::{COMMITMENT_LEN, OneTimeKey, Scope, Wrapping},
};
use quorate_rpc::BoxFuture;
use quorate_types::{Answer, EncryptionContext, Hash, NodeIndex, Operation};
use std::sync::Arc;

/// Sealed data, by which its one-time key is recognized.
#[derive(Clone)]
pub(crate) enum Sealed {
    Commitment([u8; COMMITMENT_LEN]),
    /// Data without a header, and its other data.
    Tagged(Wrapped, Vec<u8>),
}

impl Sealed {
    fn fits(&self, key: &OneTimeKey) -> bool {
        match self {
            Self::Commitment(commitment) => key.has_commitment(commitment),
            Self::Tagged(data, other) => key.has_sealed(other, &data.ciphertext, &data.tag),
        }
    }
}

impl Client {
    /// Returns the key of each item, or `None` if the item is damaged or of another context.
    pub(crate) async fn fitting_keys(
        &self,
        key: &Key,
        layout: Layout,
        items: Vec<(KeyInput, Sealed)>,
        context: &EncryptionContext,
    ) -> Result<(Vec<Option<OneTimeKey>>, Report), Error> {
        let request = |items: Vec<(KeyInput, Sealed)>| async move {
            let (inputs, sealed): (Vec<_>, Vec<_>) = items.into_iter().unzip();
            let work = Fitting(Agreed { inputs: &inputs, layout, context }, &sealed);
            self.work(key, &work).await.map_err(Failed::into_error)
        };
        self.shared(key, context, items, MAX_SHARED.min(max_items(key)), request).await
    }
}

/// A request for keys on which `w` nodes agree, which makes them safe to encrypt under.
pub(super) struct Agreed<'a> {
    pub(super) inputs: &'a [KeyInput],
    pub(super) layout: Layout,
    pub(super) context: &'a EncryptionContext,
}

impl Work for Agreed<'_> {
    type Output = (Vec<OneTimeKey>, Report);

    fn operation(&self) -> Operation {
        Operation::Wrap
    }

    fn items(&self) -> Arc<[Vec<u8>]> {
        encode_nonces(self.inputs.iter())
    }

    fn context(&self) -> &EncryptionContext {
        self.context
    }

    fn attempt<'a>(&'a self, mut call: Call<'a>) -> BoxFuture<'a, Result<Self::Output, Failed>> {
        Box::pin(async move {
            let ([keys], report) = self.run(&mut call).await?;
            Ok((keys, report))
        })
    }
}

impl Agreed<'_> {
    /// Computes the keys `N` times from the same answers. Proofs are needed only if these disagree.
    pub(super) async fn run<const N: usize>(
        &self,
        call: &mut Call<'_>,
    ) -> Result<([Vec<OneTimeKey>; N], Report), Failed> {
        let label = self.context.label();
        let judge = self.judge(call, &label);
        call.needed = agreement(self.layout);
        let fast = self.ask(call).await?;
        let all: Vec<usize> = (0..fast.partials.len()).collect();
        let copies = |answers: &Quorum, group: &[usize]| {
            let copies: Option<Vec<_>> = (0..N).map(|_| judge.agreed(answers, group)).collect();
            <[_; N]>::try_from(copies?).ok()
        };
        if let Some(keys) = copies(&fast, &all) {
            return Ok((keys, call.report(&fast)));
        }
        let settled = |answers: &Quorum| judge.group(answers).map_or(Settled::No, |_| Settled::Yes);
        let (proved, unheard) = self.ask_with_proofs(call, &fast, settled).await?;
        let agreed = judge.group(&proved).and_then(|group| Some((copies(&proved, &group)?, group)));
        let Some((keys, group)) = agreed else {
            let culprit = Culprit::Nodes(call.nodes(judge.disputants(&proved)));
            let what = "disagree, so one of them lies, and too few others can decide".into();
            return Err(unheard.unwrap_or(Error::Verification { culprit, what }.into()));
        };
        call.findings.liars.extend(judge.dissenters(&proved, &group));
        Ok((keys, call.report(&proved.only(&group))))
    }

    fn judge<'j>(&'j self, call: &Call<'j>, label: &'j [u8]) -> Judge<'j> {
        let (key, scope) = (call.key, scope(call.cluster.fingerprint(), call.key, label));
        let each = sets_of_seat(self.layout);
        Judge { key, scope, layout: self.layout, each, inputs: self.inputs }
    }

    async fn ask(&self, call: &mut Call<'_>) -> Result<Quorum, Failed> {
        let check = WithValues { each: sets_of_seat(self.layout), proofs: None };
        Collection::new(call, &check, false)?.divided().gather(None).await
    }

    async fn ask_with_proofs(
        &self,
        call: &mut Call<'_>,
        fast: &Quorum,
        settled: impl Fn(&Quorum) -> Settled,
    ) -> Result<(Quorum, Option<Failed>), Failed> {
        let proofs = Some(ProofCheck::new(call, &self.inputs.iter().collect::<Vec<_>>())?);
        let check = WithValues { each: sets_of_seat(self.layout), proofs };
        let gathered = Collection::new(call, &check, true)?.gather_until(fast, settled).await?;
        call.mark_changed_partials(fast, &gathered.0);
        Ok(gathered)
    }
}

/// A request for the keys of sealed data, for which `t` honest nodes suffice.
struct Fitting<'a>(Agreed<'a>, &'a [Sealed]);

impl Work for Fitting<'_> {
    type Output = (Vec<Option<OneTimeKey>>, Report);

    fn operation(&self) -> Operation {
        self.0.operation()
    }

    fn items(&self) -> Arc<[Vec<u8>]> {
        self.0.items()
    }

    fn context(&self) -> &EncryptionContext {
        self.0.context
    }

    fn attempt<'a>(&'a self, call: Call<'a>) -> BoxFuture<'a, Result<Self::Output, Failed>> {
        Box::pin(self.run(call))
    }
}

impl Fitting<'_> {
    async fn run(&self, mut call: Call<'_>) -> Result<<Self as Work>::Output, Failed> {
        let Self(request, sealed) = self;
        let label = request.context.label();
        let judge = request.judge(&call, &label);
        let fast = request.ask(&mut call).await?;
        let keys = judge.fitting(&fast, sealed);
        if keys.iter().all(Option::is_some) {
            return Ok((keys, call.report(&fast)));
        }
        let settled = |answers: &Quorum| match judge.group(answers) {
            Some(_) => Settled::Yes,
            None if judge.fitting(answers, sealed).iter().all(Option::is_some) => Settled::Enough,
            None => Settled::No,
        };
        let (proved, unheard) = request.ask_with_proofs(&mut call, &fast, settled).await?;
        // A key that fits names nobody: a liar may have prepared the data with its author.
        let group = judge.group(&proved);
        call.findings.liars.extend(group.iter().flat_map(|group| judge.dissenters(&proved, group)));
        let trusted = group.as_ref().map(|group| proved.only(group)).unwrap_or(proved);
        let keys = judge.fitting(&trusted, sealed);
        match unheard {
            // Without agreement, data is called wrong only after every node has been heard.
            Some(failed) if group.is_none() && keys.iter().any(Option::is_none) => Err(failed),
            _ => Ok((keys, call.report(&trusted))),
        }
    }
}

/// Computes and compares what groups of answers give. A group lists positions in a [`Quorum`].
struct Judge<'a> {
    key: &'a Key,
    scope: Scope<'a>,
    layout: Layout,
    /// The values of a node for each item.
    each: usize,
    inputs: &'a [KeyInput],
}

impl Judge<'_> {
    /// Returns the key of each item if all of a group agree on all.
    fn agreed(&self, answers: &Quorum, group: &[usize]) -> Option<Vec<OneTimeKey>> {
        let items = 0..self.inputs.len();
        let values: Vec<_> =
            items.map(|at| self.values(answers, group, at)).collect::<Option<_>>()?;
        // Partials lie on one polynomial if `t − 1` of them give the same point with each other one.
        let (base, others) = group.split_at(self.layout.threshold() - 1);
        let mut results = others.iter().map(|other| {
            let keys = self.keys(answers, &[base, &[*other]].concat(), |at| Some(&values[at]));
            keys.into_iter().collect::<Option<Vec<_>>>()
        });
        let keys = results.next()??;
        let is_same = |others: Vec<OneTimeKey>| {
            others.iter().zip(&keys).all(|(other, key)| other.has_commitment(key.commitment()))
        };
        results.all(|others| others.is_some_and(is_same)).then_some(keys)
    }

    /// Returns `w` answers that agree.
    fn group(&self, answers: &Quorum) -> Option<Vec<usize>> {
        answers.groups(agreement(self.layout)).find(|group| self.agreed(answers, group).is_some())
    }

    /// Returns the nodes that contradict a group which agrees.
    fn dissenters(&self, answers: &Quorum, group: &[usize]) -> Vec<NodeIndex> {
        let dissents = |at: &usize| {
            !group.contains(at) && self.agreed(answers, &[group, &[*at]].concat()).is_none()
        };
        (0..answers.partials.len()).filter(dissents).map(|at| answers.partials[at].0).collect()
    }

    /// Returns the nodes without one of which the others would agree, or else all.
    fn disputants(&self, answers: &Quorum) -> Vec<NodeIndex> {
        let mut nodes: Vec<_> = answers.partials.iter().map(|(node, _)| *node).collect();
        let rests = answers.groups(nodes.len() - 1).filter(|r| self.agreed(answers, r).is_some());
        let left_out = rests.flat_map(|rest| (0..=rest.len()).find(|at| !rest.contains(at)));
        let left_out: Vec<_> = left_out.map(|at| nodes[at]).collect();
        nodes.retain(|node| left_out.is_empty() || left_out.contains(node));
        nodes
    }

    /// Returns for each item the key of any `t` answers that fits it.
    fn fitting(&self, answers: &Quorum, sealed: &[Sealed]) -> Vec<Option<OneTimeKey>> {
        let mut found: Vec<Option<OneTimeKey>> = sealed.iter().map(|_| None).collect();
        for group in answers.groups(self.layout.threshold()) {
            let sought =
                |at: usize| found[at].is_none().then(|| self.values(answers, &group, at))?;
            let values: Vec<_> = (0..found.len()).map(sought).collect();
            let keys = self.keys(answers, &group, |at| values[at].as_ref());
            for ((found, key), sealed) in found.iter_mut().zip(keys).zip(sealed) {
                *found = found.take().or(key.filter(|key| sealed.fits(key)));
            }
        }
        found
    }

    /// Combines the partials of exactly `t` answers, for the items that have values.
    fn keys<'v>(
        &self,
        answers: &Quorum,
        group: &[usize],
        values: impl Fn(usize) -> Option<&'v Values>,
    ) -> Vec<Option<OneTimeKey>> {
        let combiner = answers.group_combiner(self.key.public().committee.threshold(), group).ok();
        let key = |(at, KeyInput { header, nonce }): (usize, &KeyInput)| {
            let (values, partials) = (values(at)?, answers.words(group, at));
            let wrapping = Wrapping { header, nonce: *nonce, partials: &partials };
            self.scope.hybrid_key(combiner.as_ref()?, &wrapping, values).ok()
        };
        self.inputs.iter().enumerate().map(key).collect()
    }

    fn values(&self, answers: &Quorum, group: &[usize], item: usize) -> Option<Values> {
        let own = |at: &usize| {
            let (node, words) = &answers.partials[*at];
            let values = &words[self.inputs.len() + item * self.each..][..self.each];
            Some((self.key.public().committee.seat(*node)?, values))
        };
        Values::join(self.layout, &group.iter().map(own).collect::<Option<Vec<_>>>()?)
    }
}

/// Accepts answers with `each` values for each item and, if it has `proofs`, with proved partials.
struct WithValues<'a> {
    each: usize,
    proofs: Option<ProofCheck<'a>>,
}

impl AnswerCheck for WithValues<'_> {
    fn length(&self, items: usize) -> usize {
        items * (1 + self.each)
    }

    fn accepts(&self, node: NodeIndex, request: Hash, answer: &Answer) -> bool {
        self.proofs.as_ref().is_none_or(|proofs| proofs.accepts(node, request, answer))
    }
}
