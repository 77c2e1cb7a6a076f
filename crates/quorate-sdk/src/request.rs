//! The path of a request to a quorum, which all operations share.
//!
//! An operation describes itself as [`Work`] and calls [`Client::work`]. That chooses a coordinator
//! and an epoch, and gives the operation a [`Call`] for each attempt. With the call the operation
//! runs a [`Collection`], which signs a request and asks nodes until `t` have answered. [`answers`]
//! opens each reply, and [`blame`] names the culprit if there is no quorum.

pub(crate) mod answers;
pub(crate) mod approval;
pub(crate) mod batch;
mod blame;
mod bundle;
pub(crate) mod callers;
mod canaries;
pub(crate) mod change;
mod collect;
pub(crate) mod demands;
pub(crate) mod distances;
mod journaling;
pub(crate) mod queue;
mod quorum;
mod release;
pub(crate) mod report;
pub(crate) mod rest;
pub(crate) mod sharing;

pub(crate) use bundle::Bundling;
pub(crate) use collect::{Collection, Exact, Settled};
pub(crate) use quorum::{Partials, Quorum};

use crate::{
    client::{Client, Inner},
    error::{CiphertextError, Error, NodeRef, released},
    key::Key,
    network::{
        failover::{Failures, more_informative},
        transport::{Details, Question, Replies, Transport},
    },
    request::{
        answers::Beside,
        approval::{Approval, Approving},
        blame::Findings,
        change::{Change, Retries, epoch_change},
        sharing::{Kind, Outputs, Start},
    },
    timing::BUSY_PAUSES,
};
use quorate_board::approvals::Item;
use quorate_crypto::{hash::Label, merkle::merkle_root, subsets::sets_of_seat, tdh2::Divisor};
use quorate_host::sync::lock;
use quorate_rpc::{BoxFuture, Deadline, Fault};
use quorate_types::{
    Answer, Cluster, EncryptionContext, EpochName, Format, Hash, HeadWithClaims, Millis, NodeIndex,
    Operation, RequestHead, RequestId, Why,
    ciphertext::MAX_HEAD,
    request::{MAX_ITEMS, MAX_TTL},
};
use rand::Rng;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

/// An operation that a quorum performs: its items, and how to check and combine the partials.
pub(crate) trait Work: Sync {
    /// The result of the operation.
    type Output: Send;

    /// Returns the operation that the request's head names.
    fn operation(&self) -> Operation;

    /// Returns the encoded items for the nodes.
    fn items(&self) -> Arc<[Vec<u8>]>;

    /// Returns the number of items, as a measure of the work.
    fn size(&self) -> usize {
        self.items().len()
    }

    /// Returns the items as approvers see them.
    fn shown(&self) -> Vec<Item> {
        self.items().iter().filter_map(|item| Item::from_request(self.operation(), item)).collect()
    }

    /// Returns the context, which nodes log and compare with the conditions of grants.
    fn context(&self) -> &EncryptionContext;

    /// Makes one attempt, through one transport and under one epoch.
    fn attempt<'a>(&'a self, call: Call<'a>) -> BoxFuture<'a, Result<Self::Output, Failed>>;
}

/// An operation's rules for the answers and refusals of nodes.
pub(crate) trait AnswerCheck: Sync {
    /// Returns the number of partials that an answer to `items` items must have.
    fn length(&self, items: usize) -> usize {
        items
    }

    /// Returns whether the answer is acceptable. The node sealed it, so a bad one proves a lie.
    fn accepts(&self, node: NodeIndex, request: Hash, answer: &Answer) -> bool;

    /// Does the same for an answer that may have come in a bundle.
    fn accepts_with(&self, node: NodeIndex, request: Hash, answer: &Answer, _: Beside) -> bool {
        self.accepts(node, request, answer)
    }

    /// Returns the invalid items. If there are none, a node that refuses an item as invalid lies.
    /// By default the client created the items itself, so all are valid.
    fn bad_items(&self) -> Vec<(usize, CiphertextError)> {
        Vec::new()
    }

    /// Returns whether an honest node of an earlier release would refuse a valid item as invalid.
    fn needs_newer_release(&self) -> bool {
        false
    }
}

impl Client {
    /// Returns `request(inputs)`. If the client shares requests, other calls' inputs may travel
    /// along, up to `most` in all.
    pub(crate) async fn shared<I, O, F>(
        &self,
        key: &Key,
        context: &EncryptionContext,
        inputs: Vec<I>,
        most: usize,
        request: impl Fn(Vec<I>) -> F,
    ) -> Outputs<O>
    where
        I: Clone + Send + 'static,
        O: Send + 'static,
        F: Future<Output = Outputs<O>>,
    {
        // An approval covers exactly the items of one call, and a large call has little to gain.
        // In a batch, one item's defect or refusal must not make nodes count another twice.
        let may_share = matches!(self.2, Approving::Never)
            && (1..=most / 4).contains(&inputs.len())
            && batch::turn().is_none();
        match self.0.sharing.as_ref().filter(|_| may_share) {
            Some(sharing) => {
                let kind = Kind::new(key, context, self.claims());
                Box::pin(sharing.run((kind, Start::InLane), inputs, most, request)).await
            }
            None => request(inputs).await,
        }
    }

    /// Performs `work` with a quorum of the key's nodes. Tries the next coordinator after any
    /// failure that a coordinator could have caused.
    pub(crate) async fn work<W: Work>(&self, key: &Key, work: &W) -> Result<W::Output, Failed> {
        // People take their time, so the wait for them holds no place in the queue.
        let approved = match &self.2 {
            Approving::Asks(ask) => {
                Some(Box::pin(self.approved(ask, &self.0.in_newest_epoch(key), work)).await?)
            }
            _ => None,
        };
        if let Some(turn) = batch::turn() {
            return turn.run(key, || Box::pin(self.work_now(key, work))).await;
        }
        let client = approved.as_ref().unwrap_or(self);
        // An approval is bound to the first request that carries it.
        let may_repeat = matches!(client.2, Approving::Never);
        self.in_turn(work.size(), may_repeat, || client.work_now(key, work)).await
    }

    /// Runs `attempt`, which sends `size` items, once its caller and the client's queue have room.
    async fn in_turn<T, E: queue::Failure, F: Future<Output = Result<T, E>>>(
        &self,
        size: usize,
        may_repeat: bool,
        attempt: impl Fn() -> F,
    ) -> Result<T, E> {
        // The running calls may spend their time limit at each coordinator before they make room.
        let routes = u32::try_from(self.0.routes.in_order().len()).unwrap_or(1);
        let patience = self.0.timeout * routes;
        let mut turn = None;
        if let Some(callers) = &self.0.callers {
            turn = Some(callers.admit(self.claims(), size, Deadline::after(patience)).await?);
        }
        let terms = queue::Terms { patience, may_repeat, is_small: size <= MAX_SMALL };
        let result = self.0.queue.run(terms, attempt).await;
        if let (Ok(_), Some(turn)) = (&result, &mut turn) {
            turn.note_done();
        }
        result
    }

    /// Performs `work` like [`Client::work`], without waiting in the client's queue.
    pub(crate) async fn work_now<W: Work>(&self, key: &Key, work: &W) -> Result<W::Output, Failed> {
        let key = &self.0.in_newest_epoch(key);
        let (known, began) = (self.cluster(), tokio::time::Instant::now());
        let result = match self.work_through_any(key, work).await {
            // A search would delay the refusal, and add connections to the overload.
            Err(Failed::Error(error)) if error.is_busy() && self.0.queue.was_served_lately() => {
                return Err(error.into());
            }
            Err(Failed::Error(error))
                if self.0.routes.lookout.has_returned(began, &error).await =>
            {
                self.work_through_any(key, work).await
            }
            // Operators may have replaced every party since this process started.
            Err(Failed::Error(error)) if self.0.find_parties(&known, &error).await => {
                self.work_through_any(key, work).await
            }
            other => other,
        };
        match result {
            // Nobody is at fault for not serving a version that a recovery has lost.
            Err(Failed::Error(_)) if self.is_void(key) => {
                Err(Error::void_version(key.name(), key.version()).into())
            }
            other => other,
        }
    }

    async fn work_through_any<W: Work>(&self, key: &Key, work: &W) -> Result<W::Output, Failed> {
        // This is not `first_success`, because `Failed::Items` must reach the operation.
        let mut failures = Failures::default();
        for route in self.0.routes.in_order() {
            let error = match self.work_through(route.transport(), key, work).await {
                Ok(output) => {
                    self.0.routes.prefer(&route);
                    return Ok(output);
                }
                // This coordinator has no record of the newer epoch, but another one may.
                Err(Failed::Changed(_, error)) => error,
                Err(Failed::Error(error)) if error.may_succeed_elsewhere() => error,
                // Any other failure would be the same through every coordinator.
                Err(Failed::Error(error)) => {
                    return Err(self.0.statements.explain_denial(error).into());
                }
                Err(failed) => return Err(failed),
            };
            failures.add(error);
        }
        Err(self.0.explain_outage(failures.into_error()).into())
    }

    /// Performs `work` through one transport. If the key changes meanwhile, or has since it was
    /// pinned, fetches the newer record and repeats the work.
    async fn work_through<W: Work>(
        &self,
        transport: &dyn Transport,
        key: &Key,
        work: &W,
    ) -> Result<W::Output, Failed> {
        let mut key = key.clone();
        let (mut retries, first) = (Retries::within(self.0.timeout), Mutex::new(None));
        loop {
            // Fetching a newer record may have brought a newer roster too.
            let cluster = self.cluster();
            let call = Call::new(self, &cluster, transport, &key, work, &first);
            let end = tokio::time::Instant::now() + self.0.timeout;
            let (change, error) = match work.attempt(call).await {
                Err(Failed::Changed(change, error)) => (change, error),
                other => return other,
            };
            // In an outage the nodes would be awaited once more, so only their own hints reach them.
            let asks_nodes = change != Change::KnownToCoordinator;
            // The nodes' replies are only a hint. A verified record must prove the new epoch.
            let lookup = self.0.moved_key(transport, &key, asks_nodes);
            let lookup = if asks_nodes {
                Ok(lookup.await)
            } else {
                tokio::time::timeout_at(end, lookup).await
            };
            // Without a hint, the lookup must not make the call last beyond its timeout.
            let Ok(lookup) = lookup else { return Err(error.into()) };
            let newer = match lookup {
                Ok(newer) if newer.public().epoch != key.public().epoch => newer,
                _ if !asks_nodes => return Err(error.into()),
                // Under the newer roster, the replies of new nodes accuse nobody.
                _ if self.has_missed_roster(transport, &cluster, &error).await => key.clone(),
                Ok(_) if retries.wait_for(change).await => continue,
                // The hint was false or the record is withheld. Repeating the work would not help.
                Ok(_) => {
                    let error = self.explain_pin(transport, &key, error).await;
                    return Err(Failed::Changed(change, error));
                }
                // A revoked client is shown no newer record, so it cannot verify the refusals of
                // new nodes. That is no evidence against the coordinator.
                Err(denial) if denial.is_denied() && error.may_succeed_elsewhere() => {
                    return Err(Failed::Changed(change, denial));
                }
                Err(fault) => return Err(Failed::Changed(change, more_informative(error, fault))),
            };
            // A void version was created again. A ciphertext shows which key it is under, but a
            // signature or a derived secret would silently be another key's.
            let is_checked = matches!(work.operation(), Operation::Decrypt | Operation::Wrap)
                && !key.scheme().is_rsa();
            if newer.public_key() != key.public_key() && !is_checked {
                return Err(Error::void_version(key.name(), key.version()).into());
            }
            if !retries.may_follow() {
                return Err(Error::Invalid(released::SHARES_KEEP_MOVING.into()).into());
            }
            tracing::debug!(target: "quorate_client::request", epoch = newer.public().epoch.number, "the shares have moved");
            key = newer;
        }
    }

    /// Returns whether `error` accuses somebody by a roster whose nodes have changed since.
    async fn has_missed_roster(
        &self,
        transport: &dyn Transport,
        known: &Cluster,
        error: &Error,
    ) -> bool {
        matches!(error, Error::Verification { .. })
            && self.0.refresh_roster_from(transport).await.is_ok()
            && self.cluster().roster().nodes != known.roster().nodes
    }
}

/// The most items of a request whose duration shows the distance to the nodes.
const MAX_SMALL: usize = 16;

/// Returns the limit for items in a request. The partials of `t` nodes must fit into 1 MiB.
pub(crate) fn max_items(key: &Key) -> usize {
    const PARTIALS: usize = 28 * 1024; // 32 bytes each, with room for proofs and seals
    if let Some(layout) = key.hybrid_layout() {
        // An answer has `MAX_ITEMS` words, and a request about 1 MiB.
        return match key.slots_len() {
            0 => MAX_ITEMS / (1 + sets_of_seat(layout)),
            slots => 1024 * 1024 / (slots + MAX_HEAD + 8),
        };
    }
    MAX_ITEMS.min(PARTIALS / key.public().committee.threshold().as_usize())
}

/// The reason for which a call to a quorum failed.
pub(crate) enum Failed {
    /// The listed items are invalid. A request without them may succeed.
    Items(Vec<(usize, CiphertextError)>),
    /// A change of the key may have caused the failure. The caller gets this error if the change is
    /// not confirmed.
    Changed(Change, Error),
    /// The call failed for any other reason.
    Error(Error),
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

impl queue::Failure for Failed {
    fn pause(&self) -> Option<Duration> {
        let Self::Error(error) = self else { return None };
        error.overload_pause()
    }
}

impl Failed {
    /// Converts the failure of work whose items the client created itself, and knows to be valid.
    pub(crate) fn into_error(self) -> Error {
        match self {
            Self::Error(error) | Self::Changed(_, error) => error,
            Self::Items(_) => Error::internal("the items cannot be evaluated"),
        }
    }
}

/// A signed request head, with the hash by which replies refer to it.
#[derive(Clone)]
pub(crate) struct Signed {
    pub(crate) head: Arc<[u8]>,
    pub(crate) hash: Hash,
    pub(crate) signature: quorate_crypto::Signature,
}

/// The first request of a call through one transport.
pub(crate) struct FirstRequest {
    signed: Signed,
    epoch: EpochName,
    items: Arc<[Vec<u8>]>,
    prove: bool,
    expires: Deadline,
}

/// One attempt at an operation, through one transport and under one epoch. It can send several
/// requests, and remembers between them which nodes lied or failed.
pub(crate) struct Call<'a> {
    pub(crate) client: &'a Inner,
    owner: &'a Client,
    pub(crate) cluster: &'a Cluster,
    pub(crate) transport: &'a dyn Transport,
    pub(crate) party: String,
    pub(crate) key: &'a Key,
    pub(crate) operation: Operation,
    pub(crate) items: Arc<[Vec<u8>]>,
    pub(crate) context: &'a EncryptionContext,
    pub(crate) deadline: Deadline,
    /// The number of answers to collect: the threshold, unless the key is hybrid.
    pub(crate) needed: usize,
    /// The evidence from all replies so far.
    pub(crate) findings: Findings,
    /// Nodes that this call does not ask again, with the reason.
    pub(crate) failed: BTreeMap<NodeIndex, String>,
    /// Members that lack a canary which the key demands, with the reason.
    pub(crate) without_canary: BTreeMap<NodeIndex, String>,
    /// Overloaded nodes, which are skipped while others can answer.
    pub(crate) busy: BTreeSet<NodeIndex>,
    /// The unmet condition of the grant, as each refusing node reports it.
    pub(crate) unmet: BTreeMap<NodeIndex, Why>,
    /// The end of the grant, as each answering node reports it.
    pub(crate) ends: BTreeMap<NodeIndex, Millis>,
    pauses: usize,
    first: &'a Mutex<Option<FirstRequest>>,
}

impl<'a> Call<'a> {
    pub(crate) fn new(
        client: &'a Client,
        cluster: &'a Cluster,
        transport: &'a dyn Transport,
        key: &'a Key,
        work: &'a impl Work,
        first: &'a Mutex<Option<FirstRequest>>,
    ) -> Self {
        Self {
            client: &client.0,
            owner: client,
            cluster,
            transport,
            party: transport.party(),
            key,
            operation: work.operation(),
            items: work.items(),
            context: work.context(),
            // Each attempt has the full time, so a hanging coordinator cannot use up the next
            // one's.
            deadline: Deadline::after(client.0.timeout),
            needed: key.public().committee.threshold().as_usize(),
            findings: Findings::default(),
            failed: BTreeMap::new(),
            without_canary: BTreeMap::new(),
            busy: BTreeSet::new(),
            unmet: BTreeMap::new(),
            ends: BTreeMap::new(),
            pauses: 0,
            first,
        }
    }

    /// Returns a signed request for all items. If nodes have answered the same question under a
    /// newer epoch, it is that request again, which their rate limits count only once.
    pub(crate) fn sign(&self, prove: bool) -> Result<Signed, Error> {
        let (epoch, items) = (self.key.public().epoch, Arc::clone(&self.items));
        let mut first = lock(self.first);
        // Nodes answer one request only a few times, so it is repeated for one epoch.
        let is_same = |first: &mut FirstRequest| {
            first.epoch != epoch && (&first.items, first.prove) == (&items, prove)
        };
        if let Some(first) = first.take_if(is_same).filter(|f| !f.expires.remaining().is_zero()) {
            return Ok(first.signed);
        }
        let signed = self.sign_fresh(prove)?;
        // Half of the request's life remains for the repetition.
        let expires = Deadline::after(Duration::from_millis(u64::from(self.ttl()) / 2));
        first.get_or_insert(FirstRequest { signed: signed.clone(), epoch, items, prove, expires });
        Ok(signed)
    }

    /// Returns a request's life in milliseconds. One that a coordinator holds back expires when the
    /// client stops waiting.
    fn ttl(&self) -> u32 {
        u32::try_from(self.client.timeout.as_millis()).unwrap_or(MAX_TTL).clamp(1, MAX_TTL)
    }

    fn sign_fresh(&self, prove: bool) -> Result<Signed, Error> {
        // Nodes detect replays by the id, so each request gets a random one.
        let mut id = [0; 16];
        rand::rng().fill_bytes(&mut id);
        // The head contains this root, so its signature covers every item.
        let root = merkle_root(&self.items).map_err(Error::internal)?;
        let head = RequestHead {
            id: RequestId(id),
            issued_at: (self.client.clock)(),
            ttl: self.ttl(),
            client: self.client.identity.public(),
            key: self.key.name().clone(),
            version: self.key.version(),
            operation: self.operation,
            context: self.context.clone(),
            // Nodes seal their partials to this key, so a coordinator cannot combine them.
            reply_key: self.client.answers.reply_key(),
            prove,
            item_count: u16::try_from(self.items.len()).map_err(Error::internal)?,
            items_root: Hash(root),
        };
        let claims = self.spends().map_or(self.owner.claims(), |approval| &approval.claims);
        let head = HeadWithClaims { head, claims: claims.clone() }.to_bytes();
        // The signature covers the fingerprint, so the request is void in any other cluster.
        let fingerprint = self.cluster.fingerprint();
        let signature =
            self.client.identity.sign(Label::SIG_REQUEST, fingerprint.as_bytes(), &head);
        // Replies name this hash and not the id, so they bind every field of the request.
        Ok(Signed { hash: RequestHead::hash(fingerprint, &head), head: head.into(), signature })
    }

    /// Returns whether the call has an approval, which a failed request to sign would waste.
    pub(crate) fn is_approved(&self) -> bool {
        matches!(self.owner.2, Approving::Holds(_))
    }

    /// Returns the approval of the next request. One for nonces needs none.
    fn spends(&self) -> Option<&'a Approval> {
        match &self.owner.2 {
            Approving::Holds(approval) if self.operation != Operation::SignCommit => Some(approval),
            _ => None,
        }
    }

    /// Has the committee bind the call's approval to a request, if it needs one.
    pub(crate) async fn bind_approval(&self, signed: &Signed) -> Result<(), Error> {
        let Some(approval) = self.spends() else { return Ok(()) };
        Box::pin(self.owner.bind(approval, signed, &self.items)).await
    }

    /// Addresses a request to any `want` members of the committee except `avoid`.
    pub(crate) fn question(&self, signed: &Signed, avoid: Vec<NodeIndex>, want: usize) -> Question {
        Question {
            head: Arc::clone(&signed.head),
            signature: signed.signature,
            items: Arc::clone(&self.items),
            committee: self.key.public().committee.indices().collect(),
            avoid,
            want,
        }
    }

    /// Sends a question to the nodes, with the issuers' statements about the client, and its card.
    pub(crate) async fn ask(
        &self,
        question: Question,
        divisor: Divisor,
        deadline: Deadline,
    ) -> Result<(Replies, Details), Fault> {
        let mut statements = self.client.statements.for_request(deadline).await;
        statements
            .push(self.client.answers.card(self.cluster.fingerprint(), &self.client.identity));
        // An approval is bound to this request, so one through another coordinator would be refused.
        let _hold = self.spends().map(|_| self.client.routes.lookout.hold());
        self.transport.evaluate_divided(question, statements, divisor, deadline).await
    }

    /// Sets the operation and items of this call's next request.
    pub(crate) fn set_request(&mut self, operation: Operation, items: Arc<[Vec<u8>]>) {
        self.operation = operation;
        self.items = items;
    }

    /// Returns the members that have not lied or failed in this call, and are not busy.
    pub(crate) fn candidates(&self) -> impl Iterator<Item = NodeIndex> {
        self.key.public().committee.indices().filter(|node| {
            !self.findings.liars.contains(node)
                && !self.failed.contains_key(node)
                && !self.busy.contains(node)
        })
    }

    /// Pauses, each time longer, and returns the busy nodes, which may now be asked again. Returns
    /// no nodes after the last pause, or if too little time is left.
    pub(crate) async fn wait_for_busy(&mut self) -> BTreeSet<NodeIndex> {
        match BUSY_PAUSES.get(self.pauses) {
            // The repeated request needs some time too.
            Some(pause) if self.deadline.remaining() > 2 * *pause => {
                self.pauses += 1;
                tokio::time::sleep(*pause).await;
                std::mem::take(&mut self.busy)
            }
            _ => BTreeSet::new(),
        }
    }

    /// Marks an error that a change of the key may have caused.
    pub(crate) fn failure(&self, error: Error) -> Failed {
        match epoch_change(&error, &self.findings, self.transport.is_relay()) {
            Some(change) => Failed::Changed(change, error),
            None => error.into(),
        }
    }

    pub(crate) fn threshold(&self) -> usize {
        self.key.public().committee.threshold().as_usize()
    }

    pub(crate) fn node(&self, index: NodeIndex) -> NodeRef {
        NodeRef::from_roster(self.cluster.roster(), index)
    }

    pub(crate) fn nodes(&self, indices: impl IntoIterator<Item = NodeIndex>) -> Vec<NodeRef> {
        indices.into_iter().map(|i| self.node(i)).collect()
    }
}
