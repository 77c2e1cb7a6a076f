//! Threshold ECDSA at a node.
//!
//! A request is checked during the decision (`items`), and executed once its audit entry is
//! durable. With presignatures that yields its answer. Every other request opens an [`Exchange`],
//! which a carrier takes through the rounds. All state is in memory (`tables`).

mod exchange;
mod items;
mod lanes;
mod pairing;
mod pauses;
mod presignatures;
mod tables;

pub(crate) use exchange::{Exchange, Progress};
pub(crate) use items::{Job, check};
pub(crate) use lanes::Lanes;
pub(crate) use pairing::Pairing;
pub(crate) use tables::{Scope, Tables};

use super::{Keys, ReadyKey, Share, ShareKind};
use crate::{
    access::{Authentic, Denial, bad_item},
    keys,
    local::Local,
    timing::ECDSA_SWEEP_INTERVAL,
};
use exchange::Product;
use items::Work;
use quorate_crypto::{
    PublicKey, Threshold,
    ecdsa::{Partial, Signer},
};
use quorate_rpc::Fault;
use quorate_types::{
    EpochName, KeyName, NodeIndex, Operation, RefusalReason,
    ecdsa::{EcdsaStatus, PresignatureHandle},
};
use std::sync::{Arc, Weak};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// The words of an answer, or the decision against it.
type Words = Result<Vec<[u8; 32]>, Denial>;

/// The label of requests with rounds in the metrics.
pub(crate) const ROUNDS_LABEL: &str = "rounds";

/// Executes a logged request. The answer to one with rounds only says that the node waits.
/// `issuer` has signed the statement on which the request's grant depends.
pub(crate) fn execute(
    keys: &Keys,
    request: &Authentic,
    issuer: Option<PublicKey>,
    key: &ReadyKey,
    job: &Job,
) -> Words {
    let local = &*keys.local;
    let tasks = match &job.work {
        Work::Presigned(messages) => return sign_presigned(keys, request, job, messages),
        Work::Rounds(tasks) => tasks,
    };
    let scope = &job.signers.scope;
    let fresh =
        new_signer(local, scope, items::share(key, scope)?)?.with_pairs(&keys.pairing.pairs);
    // The epoch's existing signer is preferred, since it holds the pairs with earlier releases.
    let signer = keys.ecdsa.signer(scope, fresh, local.now());
    let signer = signer.allowing_first_engine(!refuses_first_engine(local, key));
    let opened = Exchange::begin(keys, request, issuer, job, &signer, tasks)
        .map_err(|_| bad_item(0))
        .and_then(|exchange| keys.ecdsa.open(exchange));
    // The epoch may have ended since the decision, when there was nothing to remove yet.
    prune_scope(keys, scope);
    opened.map(|()| unfinished(EcdsaStatus::Waiting(local.index()), job.words))
}

/// Returns whether the node refuses to sign with a peer that states the first engine.
///
/// Only what operators have signed counts here, and never the release that a node states.
fn refuses_first_engine(local: &Local, key: &ReadyKey) -> bool {
    local.cluster().refuses_first_engine()
        || key.demands().no_first_engine
        // All other signers may be outside nodes, which is the case in which that engine leaks.
        || !matches!(crate::owner::posting(local), Ok(None))
}

fn new_signer(local: &Local, scope: &Scope, share: &Share) -> Result<Signer, Denial> {
    let ShareKind::Curve { secret, commitments } = &share.kind else {
        return Err(RefusalReason::WrongPurpose.into());
    };
    // The commitment to the polynomial's constant term is the public key.
    let key = commitments.constant().curve_point().ok_or(RefusalReason::WrongPurpose)?;
    let cluster = local.fingerprint().as_bytes();
    let t = share.public.committee.threshold();
    Ok(Signer::new(&local.identity, cluster, &scope.to_bytes(), &key, t, local.index(), secret))
}

/// Consumes every presignature that the request names, and signs only if all were present.
fn sign_presigned(
    keys: &Keys,
    request: &Authentic,
    job: &Job,
    messages: &[(PresignatureHandle, Vec<u8>)],
) -> Words {
    let handles = messages.iter().map(|(handle, _)| handle);
    // Remove them before signing: two signatures from one presignature reveal the key.
    let taken = keys.ecdsa.take(&request.head.client, &job.signers, handles, keys.local.now());
    if let Some(at) = taken.iter().position(Option::is_none) {
        return Err(Denial { reason: RefusalReason::NonceGone, ..bad_item(at) });
    }
    let pairs = taken.into_iter().flatten().zip(messages);
    Ok(share_words(keys, pairs.map(|(presignature, (_, message))| presignature.sign(message))))
}

/// An exchange that has ended, with its key as it is now.
pub(crate) struct Ended<'a> {
    exchange: &'a Exchange,
    key: Option<Arc<ReadyKey>>,
    result: Result<Product, EcdsaStatus>,
}

/// Ends an exchange and removes it. An unfinished one names `late` as the signer that it waited
/// for.
pub(crate) fn end<'a>(
    keys: &Keys,
    exchange: &'a Exchange,
    late: NodeIndex,
) -> Result<Ended<'a>, Fault> {
    // Only one caller can remove the exchange, so no second reply is possible.
    keys.ecdsa.remove(&exchange.request.hash)?;
    let result = exchange.end(late);
    let status = result.as_ref().err().copied().unwrap_or(EcdsaStatus::Done);
    keys.local.metrics.count(ROUNDS_LABEL, outcome_of(status));
    Ok(Ended { exchange, key: load(keys, &exchange.signers.scope)?, result })
}

impl Ended<'_> {
    pub(crate) fn threshold(&self) -> Option<Threshold> {
        self.key.as_ref().and_then(|key| key.threshold())
    }

    pub(crate) fn epoch(&self) -> EpochName {
        self.exchange.signers.scope.epoch
    }

    /// Refuses if the key may no longer sign in the exchange's epoch.
    pub(crate) fn check_usable(&self) -> Result<(), Denial> {
        check_usable(self.key.as_deref(), &self.exchange.signers.scope)
    }

    /// Returns the answer for the client, and keeps the presignatures that the exchange has made.
    pub(crate) fn into_words(self, keys: &Keys) -> Words {
        match self.result {
            Ok(product) => product_words(keys, self.exchange, product),
            // A failed exchange is no refusal. Its status tells the client why.
            Err(status) => Ok(unfinished(status, self.exchange.words)),
        }
    }
}

fn product_words(keys: &Keys, exchange: &Exchange, product: Product) -> Words {
    if product.presignatures.is_empty() {
        return Ok(share_words(keys, product.partials.into_iter()));
    }
    // Presignatures never leave the node. The client gets only their handles.
    let handles = keys.ecdsa.keep(exchange, product.presignatures, keys.local.now())?;
    let handles = handles.into_iter().map(|handle| handle.0);
    Ok(std::iter::once(EcdsaStatus::Done.to_word()).chain(handles).collect())
}

fn share_words(keys: &Keys, partials: impl Iterator<Item = Partial>) -> Vec<[u8; 32]> {
    // The answer is the status, followed by three words for each share.
    let mut words = vec![EcdsaStatus::Done.to_word()];
    for partial in partials {
        words.extend_from_slice(keys.evaluator.ecdsa_share(partial.to_bytes()).as_chunks().0);
    }
    words
}

/// Returns an answer without results. It has the usual length, which clients check first.
fn unfinished(status: EcdsaStatus, words: usize) -> Vec<[u8; 32]> {
    std::iter::once(status.to_word()).chain(std::iter::repeat_n([0; 32], words)).collect()
}

/// Drops pairs, attempts and presignatures of the epochs that no longer sign, for one key or all.
/// The caller has already invalidated the cache of keys.
pub(crate) fn prune(keys: &Keys, name: Option<&KeyName>) {
    // An epoch keeps its presignatures through the steps of a ceremony.
    for scope in keys.ecdsa.scopes(name) {
        prune_scope(keys, &scope);
    }
}

fn prune_scope(keys: &Keys, scope: &Scope) {
    if !load(keys, scope).is_ok_and(|key| check_usable(key.as_deref(), scope).is_ok()) {
        keys.ecdsa.void(scope);
        // With the letters that corrupt peers have kept, the pairs would bring back an erased share.
        keys.pairing.pairs.renew();
    }
}

fn load(keys: &Keys, scope: &Scope) -> Result<Option<Arc<ReadyKey>>, Fault> {
    let Scope { key, version, .. } = scope;
    keys.cache.get(key, *version, || keys::load_key(&keys.local, key, *version))
}

fn check_usable(key: Option<&ReadyKey>, scope: &Scope) -> Result<(), Denial> {
    let key = key.ok_or(RefusalReason::UnknownKey)?;
    match key.refuses().or_else(|| key.refuses_to(Operation::Sign)) {
        Some(reason) => Err(reason.into()),
        None => items::share(key, scope).map(drop),
    }
}

/// Wipes expired state until the node stops, so that secrets do not wait for the next request.
pub(crate) async fn sweep(keys: Weak<Keys>, stop: CancellationToken) {
    while stop.run_until_cancelled(sleep(ECDSA_SWEEP_INTERVAL)).await.is_some() {
        let Some(keys) = keys.upgrade() else { return };
        keys.ecdsa.expire(keys.local.now());
    }
}

const fn outcome_of(status: EcdsaStatus) -> &'static str {
    match status {
        EcdsaStatus::Done => "done",
        EcdsaStatus::Pairing(_) => "pairing",
        EcdsaStatus::Waiting(_) => "waiting",
        EcdsaStatus::Accuses(_) => "accused",
        _ => "spoiled",
    }
}
