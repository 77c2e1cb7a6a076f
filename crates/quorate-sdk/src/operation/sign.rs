//! Signatures by quorum: FROST (RFC 9591), which any Ed25519 verifier accepts.
//!
//! A signature takes two requests. First nodes commit to nonces, in advance if a key signs often.
//! Then an exact set of signers signs, and all of them must answer. If one does not, or its
//! signature share is invalid, the nonces are spent, and the next set signs with fresh ones.

mod check;
mod older;
pub(crate) mod pool;
mod refill;
mod verify;

use crate::{
    client::Client,
    error::{Error, released},
    key::Key,
    request::{Bundling, Call, Collection, Exact, Failed, Work, max_items, report::Report},
};
use check::{DrawCheck, ShareCheck};
use older::advise_upgrade;
use pool::{Drawn, PoolId, REFILL_PAIRS};
use quorate_board::approvals::Item;
use quorate_crypto::frost::{
    AggregateError, COMMITMENTS_LEN, NonceCommitments, SIGNATURE_LEN, SigningSet,
};
use quorate_rpc::BoxFuture;
use quorate_types::{
    EncryptionContext, Format, NodeIndex, Operation, RefusalReason,
    signing::{
        MAX_MESSAGE, MAX_MESSAGE_BEFORE, MAX_NONCES, NonceOrder, SignItem, SignerCommitments,
    },
};
use refill::Demand;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// An Ed25519 signature (RFC 8032).
pub type Signature = [u8; SIGNATURE_LEN];

/// The longest message that [`Client::sign`] accepts, in bytes.
pub const MAX_SIGN_MESSAGE: usize = MAX_MESSAGE;

/// The limit for sets of signers in one call. Each new set omits a node or has new nonces.
const MAX_SETS: usize = 70;
/// The limit for nonce requests for one set. Other calls may take the pairs that arrive.
const MAX_DRAWS: usize = 16;
/// Bytes of items in one request, below the 1 MiB that a request may have.
const MAX_BYTES: usize = 900 * 1024;
/// The most messages of one request. A busy node needs longer for 1,024 than its time limit allows.
const MAX_MESSAGES: usize = 256;

/// # Sign with Ed25519
impl Client {
    /// Signs a message of at most [`MAX_SIGN_MESSAGE`] bytes under the newest version of a key.
    /// The client verifies the signature under the pinned public key before it returns it.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// let signature = client.sign("release", b"v1.2.3 is good").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Only the version that has signed verifies the signature. [`Client::sign_newest`] shows which one
    /// that is, so that you can store it:
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// let (mut key, context) = (client.key("release").await?, Default::default());
    /// let (signatures, _) = client.sign_newest(&mut key, &[b"v1.2.3 is good"], &context).await?;
    /// let version = key.version();
    ///
    /// let key = client.verification_key("release", Some(version)).await?;
    /// key.verify_signature(b"v1.2.3 is good", &signatures[0])?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::WrongPurpose`] for a key that does not sign, [`Error::Invalid`] for a message that
    /// is too long or a key for ECDSA or RSA, otherwise as for [`Client::decrypt`].
    pub async fn sign(&self, key: &str, message: &[u8]) -> Result<Signature, Error> {
        let mut key = self.key_record(key).await?;
        let context = EncryptionContext::default();
        let (mut signatures, _) = self.sign_newest(&mut key, &[message], &context).await?;
        signatures.pop().ok_or_else(|| Error::internal("the message has no signature"))
    }

    /// Signs many messages, in order, all or none. One request carries up to 256.
    ///
    /// # Errors
    /// The same as for [`Client::sign`].
    pub async fn sign_batch(
        &self,
        key: &str,
        messages: &[impl AsRef<[u8]>],
    ) -> Result<Vec<Signature>, Error> {
        let mut key = self.key_record(key).await?;
        let context = EncryptionContext::default();
        self.sign_newest(&mut key, messages, &context).await.map(|(signatures, _)| signatures)
    }

    /// Signs like [`Client::sign_with_report`], and follows rotations: if another version
    /// [signs](Client::signing_key), replaces `key` with it and signs again.
    ///
    /// # Errors
    /// The same as for [`Client::sign`].
    pub async fn sign_newest(
        &self,
        key: &mut Key,
        messages: &[impl AsRef<[u8]>],
        context: &EncryptionContext,
    ) -> Result<(Vec<Signature>, Report), Error> {
        let sign = |key| async move { self.sign_with_report(&key, messages, context).await };
        self.following_rotations(key, sign).await
    }

    /// Signs like [`Client::sign_batch`] with a given version, which must be the one that signs, and
    /// reports which nodes signed and which lied. Nodes see and log the context; the signature does
    /// not cover it.
    ///
    /// # Errors
    /// The same as for [`Client::sign`].
    pub async fn sign_with_report(
        &self,
        key: &Key,
        messages: &[impl AsRef<[u8]>],
        context: &EncryptionContext,
    ) -> Result<(Vec<Signature>, Report), Error> {
        key.must_be_ed25519()?;
        // Check all messages first, so that no batch is signed and logged for a call that fails.
        if let Some(long) = messages.iter().map(|m| m.as_ref().len()).find(|l| *l > MAX_MESSAGE) {
            return Err(Error::Invalid(format!(
                "a message to sign has at most {MAX_MESSAGE} bytes, got {long}: sign its hash, or \
                 in a format that does"
            )));
        }
        let messages: Vec<&[u8]> = messages.iter().map(AsRef::as_ref).collect();
        // Sharing copies the messages, and a request of up to `REFILL_PAIRS` finds its nonces in stock.
        if self.0.sharing.is_none() || messages.len() > REFILL_PAIRS {
            return self.sign_checked(key, &messages, context).await;
        }
        let copies = messages.iter().map(|message| message.to_vec()).collect();
        let request = |messages: Vec<Vec<u8>>| async move {
            let messages: Vec<&[u8]> = messages.iter().map(Vec::as_slice).collect();
            self.sign_checked(key, &messages, context).await
        };
        self.shared(key, context, copies, REFILL_PAIRS, request).await
    }

    async fn sign_checked(
        &self,
        key: &Key,
        messages: &[&[u8]],
        context: &EncryptionContext,
    ) -> Result<(Vec<Signature>, Report), Error> {
        // Nonces are stocked for an epoch.
        let key = &self.0.in_newest_epoch(key);
        let mut signatures = Vec::with_capacity(messages.len());
        let mut report = Report::default();
        // Items contain their messages, so the longest one decides the size of a batch.
        let longest = messages.iter().map(|m| m.len()).max().unwrap_or(0);
        // While this guard exists, refills count this call's messages towards their target.
        let demand = Demand::new(self, key, messages.len());
        for batch in messages.chunks(max_messages(key, longest)) {
            let messages = batch.to_vec();
            let (batch_signatures, batch_report) =
                self.work(key, &Signing { messages, context }).await.map_err(|failed| {
                    let error = failed.into_error();
                    if longest > MAX_MESSAGE_BEFORE { advise_upgrade(error) } else { error }
                })?;
            signatures.extend(batch_signatures);
            report.merge(batch_report);
        }
        // Only a successful call refills, so a refused client causes no background requests.
        demand.refill(key, context);
        Ok((signatures, report))
    }

    /// Requests nonces in advance, so that the next `count` signatures take one round trip each.
    /// Nodes keep them for ten minutes. For an ECDSA key this pairs the signers, and fills the stock
    /// of presignatures up to `count`, at most 1,024. An RSA key has nothing to prepare.
    ///
    /// # Errors
    /// The same as for [`Client::sign`].
    pub async fn prepare_signing(&self, key: &Key, count: usize) -> Result<(), Error> {
        key.must_allow(Operation::Sign)?;
        let context = &EncryptionContext::default();
        if key.ecdsa_public_key().is_some() {
            return self.presign(key, count, context).await;
        }
        if key.public().rsa_public_key().is_some() {
            return Ok(());
        }
        let _turn = self.0.nonces.turn(self.0.timeout).await;
        // A node creates at most `MAX_NONCES` pairs for one request.
        for from in (0..count).step_by(usize::from(MAX_NONCES)) {
            let count = (count - from).min(usize::from(MAX_NONCES));
            // The calls that fill the queue may be waiting for this turn.
            self.work_now(key, &Drawing { count, context }).await.map_err(Failed::into_error)?;
        }
        Ok(())
    }
}

/// A request for the signatures of a batch of messages.
struct Signing<'a> {
    messages: Vec<&'a [u8]>,
    context: &'a EncryptionContext,
}

impl Work for Signing<'_> {
    type Output = (Vec<Signature>, Report);

    fn operation(&self) -> Operation {
        Operation::Sign
    }

    fn size(&self) -> usize {
        self.messages.len()
    }

    fn shown(&self) -> Vec<Item> {
        Item::from_messages(&self.messages)
    }

    /// Returns no items: they name the signers, so each attempt builds its own.
    fn items(&self) -> Arc<[Vec<u8>]> {
        Arc::new([])
    }

    fn context(&self) -> &EncryptionContext {
        self.context
    }

    fn attempt<'a>(&'a self, call: Call<'a>) -> BoxFuture<'a, Result<Self::Output, Failed>> {
        Box::pin(attempt(&self.messages, call))
    }
}

/// A request for nonces to be used later.
struct Drawing<'a> {
    count: usize,
    context: &'a EncryptionContext,
}

impl Work for Drawing<'_> {
    type Output = ();

    fn operation(&self) -> Operation {
        Operation::SignCommit
    }

    fn items(&self) -> Arc<[Vec<u8>]> {
        Arc::new([])
    }

    fn context(&self) -> &EncryptionContext {
        self.context
    }

    fn attempt<'a>(&'a self, mut call: Call<'a>) -> BoxFuture<'a, Result<(), Failed>> {
        Box::pin(async move { stock(&mut call, self.count, None).await.map(drop) })
    }
}

/// Tries sets of signers, under one epoch and through one transport, until one has signed.
async fn attempt(
    messages: &[&[u8]],
    mut call: Call<'_>,
) -> Result<(Vec<Signature>, Report), Failed> {
    let id = pool_id(call.key);
    // A node that lost its nonces once has probably restarted. The second time it is excluded.
    let mut forgetful = BTreeSet::new();
    for _ in 0..MAX_SETS {
        // This removes the nonces from the pool, so no two sets ever share one.
        let signers = signers(&mut call, messages.len()).await?;
        let sets = sets(messages, &signers);
        // Round two (RFC 9591, §5.2). The nonces are spent from here on, whatever the result.
        let failed = match ask(&mut call, messages, &signers).await? {
            Exact::All(quorum) => match combine(&call, &sets, &quorum.partials)? {
                Ok(signatures) => return Ok((signatures, call.report(&quorum))),
                Err(cheaters) => {
                    // Liars are no candidates, so the next set is chosen without them.
                    call.findings.liars.extend(&cheaters);
                    cheaters
                }
            },
            Exact::Some { missing } => {
                let mut failed = Vec::new();
                for (node, (description, refused)) in missing {
                    failed.push(node);
                    let may_sign_yet = match refused {
                        // `insert` is true only the first time.
                        Some(RefusalReason::NonceGone) => forgetful.insert(node),
                        // A node at a grant's limit also reports `Busy`, but for much longer.
                        Some(RefusalReason::Busy) => !call.unmet.contains_key(&node),
                        _ => false,
                    };
                    if !may_sign_yet {
                        call.failed.insert(node, description);
                    }
                }
                failed
            }
        };
        // The other pooled nonces of these nodes would probably fail the same way.
        failed.into_iter().for_each(|node| call.client.nonces.forget(&id, node));
    }
    Err(Error::Invalid(released::SIGNERS_KEEP_FAILING.into()).into())
}

/// Returns `t` nodes with `need` nonce pairs each, from the pool or from new requests.
async fn signers(
    call: &mut Call<'_>,
    need: usize,
) -> Result<BTreeMap<NodeIndex, Vec<Drawn>>, Failed> {
    // Pooled nonces may be gone, or a node's that is down now.
    if call.is_approved() {
        return draw(call, need, None).await;
    }
    let id = pool_id(call.key);
    let t = call.threshold();
    let mut before: Option<BTreeSet<NodeIndex>> = None;
    let mut turn = None;
    for _ in 0..MAX_DRAWS {
        let candidates: Vec<NodeIndex> = call.candidates().collect();
        if let Some(taken) = call.client.nonces.take(&id, &candidates, t, need) {
            return Ok(taken);
        }
        // A small call draws its own pairs, so it waits for no other call and loses none to one.
        if need <= REFILL_PAIRS {
            call.client.nonces.note_miss(&id);
            return draw(call, need, None).await;
        }
        if turn.is_none() {
            // While this call waits for its turn, another one may fill the pool.
            turn = call.client.nonces.turn(call.deadline.remaining()).await;
            if let Some(taken) = call.client.nonces.take(&id, &candidates, t, need) {
                return Ok(taken);
            }
        }
        let count = need.min(usize::from(MAX_NONCES));
        // Prefer the same nodes as before, so that `t` of them reach the needed number.
        before = Some(stock(call, count, before.as_ref()).await?);
    }
    Err(Error::Invalid(released::TOO_FEW_NONCES.into()).into())
}

/// Adds nonces of `t` nodes to the pool, and returns these nodes.
async fn stock(
    call: &mut Call<'_>,
    count: usize,
    first: Option<&BTreeSet<NodeIndex>>,
) -> Result<BTreeSet<NodeIndex>, Failed> {
    let drawn = draw(call, count, first).await?;
    let nodes = drawn.keys().copied().collect();
    call.client.nonces.put(&pool_id(call.key), drawn.into_values().flatten());
    Ok(nodes)
}

/// Requests `count` nonce pairs from each of `t` nodes.
async fn draw(
    call: &mut Call<'_>,
    count: usize,
    first: Option<&BTreeSet<NodeIndex>>,
) -> Result<BTreeMap<NodeIndex, Vec<Drawn>>, Failed> {
    let id = pool_id(call.key);
    // Nonces are drawn for one epoch's share, and end with that epoch.
    let order = NonceOrder { epoch: id.epoch, count: u16::try_from(count).unwrap_or(MAX_NONCES) };
    call.set_request(Operation::SignCommit, Arc::new([order.to_bytes()]));
    // Commitments are decoded on arrival, while a bad one can be blamed on its node. In a signing
    // request it would make the honest signers refuse.
    let check = DrawCheck::new(order.count);
    // A signature that comes alone asks for no hints, which would cost it a round trip at an earlier
    // coordinator.
    let hints = (count >= REFILL_PAIRS).then(Vec::new);
    let bundling = Bundling { nonces: count, hints, ..Bundling::default() };
    let quorum = Collection::new(call, &check, false)?.bundled(bundling).gather(first).await?;
    let mut drawn = check.into_drawn();
    // A hedged request can bring the pairs of more than `t` nodes.
    drawn.retain(|node, _| quorum.partials.iter().any(|(member, _)| member == node));
    Ok(drawn)
}

/// Asks the exact set to sign.
async fn ask(
    call: &mut Call<'_>,
    messages: &[&[u8]],
    signers: &BTreeMap<NodeIndex, Vec<Drawn>>,
) -> Result<Exact, Failed> {
    let epoch = call.key.public().epoch;
    // Each item lists all signers' commitments, to which FROST binds every signature share.
    let items = messages.iter().enumerate().map(|(at, message)| {
        // The map yields the signers by ascending node, as RFC 9591 requires (§4.3).
        let signers = signers.values().map(|drawn| drawn[at].wire).collect();
        SignItem { epoch, signers, message: message.to_vec() }.to_bytes()
    });
    call.set_request(Operation::Sign, items.collect());
    let set = signers.keys().copied().collect();
    let check = ShareCheck { longest: messages.iter().map(|m| m.len()).max().unwrap_or(0) };
    // Each share depends on the whole set, so no other node can replace a slow one.
    let bundling = Bundling { hints: hints(messages.len(), signers), ..Bundling::default() };
    Collection::new(call, &check, false)?.bundled(bundling).gather_exactly(&set).await
}

/// Returns the hints for each signer of each message, with zeros for those that are unknown; `None` if
/// all are.
fn hints(messages: usize, signers: &BTreeMap<NodeIndex, Vec<Drawn>>) -> Option<Vec<u8>> {
    let pairs = (0..messages).flat_map(|at| signers.values().map(move |drawn| &drawn[at].points));
    let hints: Vec<_> = pairs.map(NonceCommitments::hints).collect();
    let bytes = hints.iter().flat_map(|hints| hints.unwrap_or([0; COMMITMENTS_LEN]));
    hints.iter().any(Option::is_some).then(|| bytes.collect())
}

/// Pairs each message with its signers' decoded commitments.
fn sets(messages: &[&[u8]], signers: &BTreeMap<NodeIndex, Vec<Drawn>>) -> Vec<SigningSet> {
    let sets = messages.iter().enumerate().map(|(at, message)| {
        let points: BTreeMap<NodeIndex, NonceCommitments> =
            signers.iter().map(|(node, drawn)| (*node, drawn[at].points)).collect();
        SigningSet::new(message, points)
    });
    sets.collect()
}

/// Returns the verified signatures, or the nodes with invalid shares. The outer error is a bug.
fn combine(
    call: &Call<'_>,
    sets: &[SigningSet],
    shares: &[(NodeIndex, crate::request::Partials)],
) -> Result<Result<Vec<Signature>, Vec<NodeIndex>>, Failed> {
    let public = call.key.public_shares().map_err(Error::internal)?;
    let mut signatures = Vec::with_capacity(sets.len());
    let mut cheaters = BTreeSet::new();
    for (at, set) in sets.iter().enumerate() {
        let item_shares: Vec<_> = shares.iter().map(|(node, shares)| (*node, shares[at])).collect();
        match public.aggregate(set, &item_shares) {
            Ok(signature) => signatures.push(signature),
            // Check the remaining messages too, so that the next set omits all cheaters.
            Err(AggregateError::Cheaters(nodes)) => cheaters.extend(nodes),
            Err(error) => return Err(Error::internal(error).into()),
        }
    }
    Ok(if cheaters.is_empty() { Ok(signatures) } else { Err(cheaters.into_iter().collect()) })
}

fn pool_id(key: &Key) -> PoolId {
    let public = key.public();
    PoolId { key: public.key.clone(), version: public.version, epoch: public.epoch }
}

/// Returns how many messages of length `longest` fit into one request.
fn max_messages(key: &Key, longest: usize) -> usize {
    let signers = key.public().committee.threshold().as_usize();
    // 64 bytes cover an item's format tag, epoch and length fields. Hints are as long as commitments.
    let item = 64 + signers * (SignerCommitments::LEN + COMMITMENTS_LEN) + longest;
    // `chunks` panics for a size of zero.
    max_items(key).min(MAX_MESSAGES).min(MAX_BYTES / item).max(1)
}
