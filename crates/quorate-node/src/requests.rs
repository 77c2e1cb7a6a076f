//! The path of a request through a node: authenticate, decide, log, evaluate, seal.
//!
//! Each stage needs the type that the previous one returns, so none can be skipped. An
//! [`Authentic`] request has a valid signature, a [`Granted`] one has passed every check, and only
//! a [`Logged`] one, whose audit entry is durable, reaches the share. Unauthenticated callers are
//! counted but never logged, so they cannot fill the disk. The refusals of all others are logged
//! within [`budgets`].
//!
//! [`Requests`] owns the replay cache, the sessions that seal answers, and the budgets of refusals.

mod batch;
pub(crate) mod budgets;
pub(crate) mod bundle;
mod cards;
mod decide;
mod digests;
mod proofs;
mod recovery;
pub(crate) mod replay;
pub(crate) mod rounds;
mod sessions;
pub(crate) mod tallies;
pub(crate) mod workers;

pub(crate) use batch::answer_all;
pub(crate) use recovery::refill_replay;

use crate::{
    access::{Access, Authentic, Denial, groups::Vouched},
    cosigning::release::Hold,
    custody::{Custody, canaries},
    entropy,
    keys::{
        Keys, ReadyKey, Share, ShareKind, ecdsa,
        evaluator::Items,
        rsa, seat,
        signing::{self, Signing},
    },
    local::Local,
    quarantine::Quarantine,
    sync::lock,
};
use budgets::Budgets;
use cards::Cards;
use quorate_crypto::{PublicKey, answer::AnswerError};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{
    Answer, Decision, EpochName, Event, Format, Millis, Operation, PartialContext, Refusal,
    RefusalDetail, RefusalReason, RequestHead, SignedRefusal, SignedRefusalDetail, Why,
    request::{MAX_HEAD, MAX_ITEMS, claimed_client},
    signing::{MAX_SIGN_ITEM, NonceOrder},
};
use replay::{ReplayCache, ReplayLimits};
use sessions::{Sessions, Subject};
use std::{
    sync::{Arc, Mutex},
    time::Instant,
};
use zeroize::{Zeroize, Zeroizing};

/// What the node remembers of requests, and every subject that decides or answers one.
pub(crate) struct Requests {
    local: Arc<Local>,
    access: Arc<Access>,
    keys: Arc<Keys>,
    quarantine: Arc<Quarantine>,
    custody: Arc<Custody>,
    replay: Mutex<ReplayCache>,
    sessions: Sessions,
    cards: Cards,
    budgets: Budgets,
    approval_rules: crate::local::board::Derived<crate::approvals::Rules>,
}

impl Requests {
    pub(crate) fn new(
        local: &Arc<Local>,
        access: &Arc<Access>,
        keys: &Arc<Keys>,
        quarantine: &Arc<Quarantine>,
        custody: &Arc<Custody>,
        limits: ReplayLimits,
    ) -> Self {
        Self {
            local: Arc::clone(local),
            access: Arc::clone(access),
            keys: Arc::clone(keys),
            quarantine: Arc::clone(quarantine),
            custody: Arc::clone(custody),
            replay: Mutex::new(ReplayCache::new(limits)),
            sessions: Sessions::new(*local.fingerprint(), local.index(), local.identity.clone()),
            cards: Cards::default(),
            budgets: Budgets::default(),
            approval_rules: crate::local::board::Derived::default(),
        }
    }

    /// Runs a closure on the locked replay cache. Every request needs this lock, so the closure
    /// must be fast.
    pub(crate) fn replay<T>(&self, ask: impl FnOnce(&mut ReplayCache) -> T) -> T {
        ask(&mut lock(&self.replay))
    }
}

/// A request before any check.
pub(crate) struct Incoming {
    /// The TLS identity of the caller, which may be a relay.
    pub(crate) peer: PublicKey,
    pub(crate) head: Vec<u8>,
    pub(crate) signature: Vec<u8>,
    pub(crate) items: Vec<Vec<u8>>,
    /// Issuers' statements about the client's groups.
    pub(crate) statements: Vec<Vec<u8>>,
    /// The number by which the caller wants the partials divided; 0 for none.
    pub(crate) divisor: u64,
    /// Unsigned hints for the nonce commitments in the items, or none.
    pub(crate) hints: Vec<u8>,
    /// The time after which the caller no longer waits.
    pub(crate) deadline: Instant,
}

/// A reply, with the operation that was requested.
#[derive(Debug)]
pub(crate) struct Answered {
    pub(crate) operation: Operation,
    pub(crate) reply: Reply,
    /// A canonical `SignedRefusalDetail` that warns of the grant's expiry, or empty.
    pub(crate) ends: Vec<u8>,
    /// A canonical `LogReceipt` if the request was granted, or empty.
    pub(crate) receipt: Vec<u8>,
    /// The cosignatures without which the reply must not leave.
    pub(crate) hold: Option<Hold>,
}

/// A node's answer or refusal, encoded for the wire.
#[derive(Debug)]
pub(crate) enum Reply {
    /// A `SealedAnswer` for the current epoch, and one for each other served epoch.
    Sealed(Vec<u8>, Vec<Vec<u8>>),
    /// An answer under the seal of its bundle.
    Bundled,
    /// A `SignedRefusal` without details.
    Refused(RefusalReason, Vec<u8>),
    /// A `SignedRefusal` and a `SignedRefusalDetail`.
    Unmet(RefusalReason, Vec<u8>, Vec<u8>),
}

impl Reply {
    /// Returns the label for metrics.
    pub(crate) fn outcome(&self) -> &'static str {
        match self {
            Self::Sealed(..) => "granted",
            Self::Bundled => "granted",
            Self::Refused(reason, _) | Self::Unmet(reason, ..) => outcome_of(*reason),
        }
    }
}

/// A request that passed every check.
pub(crate) struct Granted {
    pub(crate) key: Arc<ReadyKey>,
    pub(crate) task: Task,
    /// What the seat of a hybrid key needs of the items.
    seat: seat::Inputs,
    /// The issuer's statement on which the grant depends.
    pub(crate) vouched: Option<Vouched>,
    /// The expiry of the grant, if it is near.
    pub(crate) ends: Option<Millis>,
}

impl Granted {
    /// Returns the epoch under which the use is logged.
    fn epoch(&self) -> Result<EpochName, Fault> {
        let Some(share) = self.key.share() else {
            return Err(Fault::new(FaultKind::Internal, "granted without a share"));
        };
        // A request to sign names its epoch. Others are logged under that of the key's share.
        Ok(match &self.task {
            Task::Partials(_) => share.public.epoch,
            Task::Draw(order) => order.epoch,
            Task::Sign(signing) => signing.epoch(),
            Task::Ecdsa(job) => job.epoch(),
            Task::Rsa(job) => job.epoch(),
        })
    }

    /// Returns the detail that accompanies the answer. It has room for only one.
    fn notice(&self, custody: &Custody) -> Option<Why> {
        canaries::demanded(custody, &self.key).map(Why::Canary).or(self.ends.map(Why::Ends))
    }
}

/// The checked work that a request asks for.
pub(crate) enum Task {
    /// Partials over ristretto255, under every epoch that is served.
    Partials(Items),
    /// Nonces to be drawn, for the epoch that is named.
    Draw(NonceOrder),
    /// Messages to be signed, under the epoch that is named.
    Sign(Signing),
    /// Presignatures or signatures of an ECDSA key, under the epoch that is named.
    Ecdsa(ecdsa::Job),
    /// Signatures of an RSA key, under the epoch that is named.
    Rsa(rsa::Job),
}

/// A request whose audit entry is durable.
struct Logged {
    granted: Granted,
    /// The entry's position in the log.
    index: u64,
}

/// Answers a request that comes alone.
#[cfg(test)]
pub(crate) fn answer(requests: &Requests, incoming: &Incoming) -> Result<Answered, Fault> {
    answer_all(requests, &[incoming]).remove(0)
}

/// Checks sizes and the caller, before any cryptography is spent on the request.
fn admit(local: &Local, incoming: &Incoming) -> Result<(), Fault> {
    let head = &incoming.head;
    let items = &incoming.items;
    if head.len() > MAX_HEAD || items.is_empty() || items.len() > MAX_ITEMS {
        return Err(Fault::invalid(format!(
            "a request has a head of at most {MAX_HEAD} bytes and 1 to {MAX_ITEMS} items"
        )));
    }
    // This is the largest limit of any operation. The exact one needs the parsed head.
    if items.iter().any(|i| i.len() > MAX_SIGN_ITEM) {
        return Err(Fault::invalid(format!("an item has at most {MAX_SIGN_ITEM} bytes")));
    }
    if local.removed() {
        return Err(removed_fault());
    }
    let client = claimed_client(head).map_err(|e| Fault::invalid(e.to_string()))?;
    // Anyone who has seen a signed request could send it again, so only roster parties may relay.
    if local.conducts(&incoming.peer) || incoming.peer == client {
        return Ok(());
    }
    Err(Fault::denied("requests come from their client or a coordinator of the roster"))
}

/// Checks the size of each item against the operation's limit.
fn check_item_sizes(head: &RequestHead, items: &[Vec<u8>]) -> Result<(), Fault> {
    let operation = head.operation;
    let most = head.operation.max_item();
    if items.iter().any(|i| i.len() > most) {
        let text = format!("an item of a request to {operation} has at most {most} bytes");
        return Err(Fault::invalid(text));
    }
    Ok(())
}

/// Returns the error of a node that has left the cluster.
fn removed_fault() -> Fault {
    let text = "the newest roster does not name this node: it serves no key any more";
    Fault::new(FaultKind::FailedPrecondition, text)
}

/// Logs an issuer's statement before the first use that depends on it.
fn log_vouched(
    access: &Access,
    request: &Authentic,
    vouched: Option<&Vouched>,
) -> Result<(), Fault> {
    let Some(Vouched { group, unlogged: Some(statement), .. }) = vouched else { return Ok(()) };
    // Another request of the same batch may have come first.
    if access.groups.knows(request.head.client, group, statement) {
        return Ok(());
    }
    access.local.log(Event::Vouched { statement: statement.clone() })?;
    // Cache it only now: a cached statement is not logged again.
    access.groups.remember(request.head.client, group.clone(), statement.clone());
    Ok(())
}

fn refuse(local: &Local, request: &Authentic, denial: &Denial) -> Reply {
    let node = local.index();
    let reason = denial.reason;
    let at = local.now().wall;
    let refusal = Refusal { node, request: request.hash, at, reason, item: denial.item };
    let signed = SignedRefusal::sign(refusal, local.fingerprint(), &local.identity).to_bytes();
    // Details are signed separately, so that older clients can still read the refusal.
    let Some(why) = denial.why.clone() else { return Reply::Refused(reason, signed) };
    Reply::Unmet(reason, signed, detail(local, request, why))
}

fn detail(local: &Local, request: &Authentic, why: Why) -> Vec<u8> {
    let detail = RefusalDetail { node: local.index(), request: request.hash, why };
    SignedRefusalDetail::sign(detail, local.fingerprint(), &local.identity).to_bytes()
}

fn evaluate(requests: &Requests, request: &Authentic, logged: &Logged) -> Result<Reply, Fault> {
    let Granted { key, task, seat, vouched, .. } = &logged.granted;
    let (epoch, words) = match task {
        Task::Partials(items) => return partials(requests, request, key, (items, seat)),
        Task::Draw(order) => {
            (order.epoch, signing::draw(&requests.keys, request, key, order).map(|drawn| drawn.0))
        }
        Task::Sign(signing) => {
            (signing.epoch(), signing::sign(&requests.keys, request, key, signing))
        }
        Task::Ecdsa(job) => {
            let issuer = vouched.as_ref().map(|vouched| vouched.issuer);
            (job.epoch(), ecdsa::execute(&requests.keys, request, issuer, key, job))
        }
        Task::Rsa(job) => (job.epoch(), rsa::raise(&requests.keys, key, job)),
    };
    reply_with(requests, request, epoch, words)
}

/// Seals the words of a logged request, or refuses it after all.
fn reply_with(
    requests: &Requests,
    request: &Authentic,
    epoch: EpochName,
    words: Result<Vec<[u8; 32]>, Denial>,
) -> Result<Reply, Fault> {
    match words {
        Ok(partials) => {
            let mut answer = Answer { partials, proof: None };
            let sealed = seal(requests, request, epoch, &answer);
            answer.partials.zeroize();
            Ok(Reply::Sealed(sealed?, Vec::new()))
        }
        Err(denial) => refuse_after_all(&requests.local, request, &denial),
    }
}

/// Refuses a request that the log already shows as granted, and adds that it failed.
fn refuse_after_all(local: &Local, request: &Authentic, denial: &Denial) -> Result<Reply, Fault> {
    local.log(request.event(Decision::Refused(denial.reason)))?;
    Ok(refuse(local, request, denial))
}

/// Answers under every epoch that is served.
fn partials(
    requests: &Requests,
    request: &Authentic,
    key: &ReadyKey,
    inputs: (&Items, &seat::Inputs),
) -> Result<Reply, Fault> {
    let mut words = seat::words(requests.local.fingerprint(), &request.head, key, inputs);
    let words = Zeroizing::new(requests.keys.evaluator.seat_words(std::mem::take(&mut words)));
    let answer = |share| answer_for_epoch(requests, request, share, inputs.0, &words);
    // Nodes switch epochs at different moments. With all answers the client still finds a quorum of
    // one epoch.
    let sealed = key.shares().iter().map(answer);
    let mut sealed = sealed.collect::<Result<Vec<_>, _>>()?.into_iter();
    let first = sealed.next().ok_or_else(|| Fault::new(FaultKind::Internal, "no share"))?;
    Ok(Reply::Sealed(first, sealed.collect()))
}

/// Computes, proves if requested, and seals the partials of one epoch.
fn answer_for_epoch(
    requests: &Requests,
    request: &Authentic,
    share: &Share,
    items: &Items,
    seat_words: &[[u8; 32]],
) -> Result<Vec<u8>, Fault> {
    let partials = requests.keys.evaluator.partials(&request.divisor.divide(&share.secret), items);
    let proof = if request.head.prove {
        let public = &share.public;
        let node = requests.local.index();
        // The context names epoch, node and request, so a proof that binds it fits no other answer.
        let context = PartialContext { public, node, request: request.hash }.to_bytes();
        let mut rng = entropy::rng();
        let proof = match &share.kind {
            ShareKind::Ristretto { own, .. } => {
                items.prove(&context, &share.secret, own, &partials, &mut rng)
            }
            // Signature shares never come with this kind of proof.
            ShareKind::Edwards(_) | ShareKind::Curve { .. } | ShareKind::Rsa { .. } => None,
        };
        let proof = proof
            .ok_or_else(|| Fault::new(FaultKind::Internal, "the partials cannot be proved"))?;
        Some(proof.to_bytes())
    } else {
        None
    };
    let mut answer = Answer { partials: [&Zeroizing::new(partials), seat_words].concat(), proof };
    let sealed = seal(requests, request, share.public.epoch, &answer);
    answer.partials.zeroize();
    sealed
}

fn seal(
    requests: &Requests,
    request: &Authentic,
    epoch: EpochName,
    answer: &Answer,
) -> Result<Vec<u8>, Fault> {
    let head = &request.head;
    let (divisor, inner) = (request.divisor, request.inner.as_deref());
    let subject = Subject { request: request.hash, epoch, divisor, inner };
    // The client has signed its reply key, so a relay cannot put its own in that place.
    requests
        .sessions
        .seal(&head.client, &head.reply_key, subject, answer, requests.local.now())
        .map_err(unsealable)
}

fn unsealable(error: AnswerError) -> Fault {
    Fault::invalid(format!("the answer cannot be sealed: {error}"))
}

/// Returns the metrics label of a refusal.
const fn outcome_of(reason: RefusalReason) -> &'static str {
    match reason {
        RefusalReason::UnknownKey => "refused_unknown_key",
        RefusalReason::NotGranted => "refused_not_granted",
        RefusalReason::GrantExpired => "refused_grant_expired",
        RefusalReason::UnknownClient => "refused_unknown_client",
        RefusalReason::Clock => "refused_clock",
        RefusalReason::Expired => "refused_expired",
        RefusalReason::Replayed => "refused_replayed",
        RefusalReason::WrongPurpose => "refused_wrong_purpose",
        RefusalReason::InvalidItem => "refused_invalid_item",
        RefusalReason::ItemsMismatch => "refused_items_mismatch",
        RefusalReason::NoShare => "refused_no_share",
        RefusalReason::Busy => "refused_busy",
        RefusalReason::NonceGone => "refused_nonce_gone",
        RefusalReason::TooManyNonces => "refused_too_many_nonces",
        RefusalReason::Disabled => "refused_disabled",
        RefusalReason::PendingDeletion => "refused_pending_deletion",
        RefusalReason::Destroyed => "refused_destroyed",
        RefusalReason::OlderVersion => "refused_older_version",
    }
}
