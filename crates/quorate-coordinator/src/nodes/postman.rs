//! Carries orders and ceremony steps to nodes: up to 64 keys in one RPC, so that one flush at
//! the node serves all ceremonies that are at the same step.

mod traffic;

use self::traffic::{Traffic, UnderWay};
use crate::timing;
use prost::Message;
use quorate_ceremony::StepKind;
use quorate_host::sync::lock;
use quorate_quorum::repeat::if_unprocessed;
use quorate_rpc::{
    Channel, Deadline, Fault, MAX_CEREMONY_BYTES, MAX_REQUEST_BYTES, bounded,
    v1::{
        StepRequest, StepResponse, StepResult, ceremony_client::CeremonyClient,
        client_lookups_client::ClientLookupsClient, lookups_client::LookupsClient, step_result,
    },
};
use quorate_types::NodeIndex;
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, timeout, timeout_at},
};
use tonic::{Code, Request, Response, Status};

/// The most items in one RPC.
pub const MAX_ITEMS: usize = 64;
/// The most bytes of items in one RPC; one item alone may be larger.
const MAX_BYTES: usize = MAX_CEREMONY_BYTES / 2;
/// The same for bundles. A node's work grows with their size, to seconds for a large RSA key.
const MAX_BUNDLE_BYTES: usize = 1024 * 1024;
/// The most items that wait for one node and step. Further ones are refused as an overload.
const QUEUE: usize = 4096;

/// The kind of the items in a queue, in the sequence in which a reshare needs them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Errand {
    /// Questions that change nothing.
    Lookup(Lookup),
    /// Orders for the node to apply.
    Order,
    /// The messages of a step.
    Step(StepKind),
}

/// A question that precedes each ceremony.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Lookup {
    /// The heads of a key's chains.
    Heads,
    /// The records of a key version.
    Records,
    /// The state of a key.
    State,
    /// What a caller may read.
    Caller,
}

impl Errand {
    /// Returns whether a client's request may be waiting for the answer.
    const fn is_urgent(self) -> bool {
        matches!(self, Self::Lookup(Lookup::State | Lookup::Caller))
    }
}

/// A node's answer to one item.
#[derive(Debug)]
pub enum StepAnswer {
    /// The step's answer in canonical bytes.
    Done(Vec<u8>),
    /// The node has refused the item.
    Fault {
        /// A fault code of quorate-ceremony, or a gRPC status code if the item was an order.
        code: u16,
        /// The reason, for people.
        message: String,
    },
    /// The node gave no answer.
    Unreachable(Fault),
}

/// A queued item with the channel for its answer.
struct Letter {
    item: Vec<u8>,
    deadline: Deadline,
    answer: oneshot::Sender<StepAnswer>,
}

type Queues = HashMap<(NodeIndex, Errand), mpsc::Sender<Letter>>;

/// Batches messages to nodes, with a queue and a worker for each node and kind of message.
#[derive(Clone)]
pub struct Postman {
    queues: Arc<Mutex<Queues>>,
    /// When each node of an earlier release last turned out to take no batch of clients' questions.
    lacked_at: Arc<Mutex<HashMap<NodeIndex, Instant>>>,
    traffic: Traffic,
    dial: Arc<dyn Fn(NodeIndex) -> Option<Channel> + Send + Sync>,
}

impl std::fmt::Debug for Postman {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Postman")
    }
}

impl Postman {
    /// Creates a postman that finds the nodes' channels with `dial`.
    pub fn new(dial: impl Fn(NodeIndex) -> Option<Channel> + Send + Sync + 'static) -> Self {
        let (queues, lacked_at, traffic) = Default::default();
        Self { queues, lacked_at, traffic, dial: Arc::new(dial) }
    }

    /// Counts a ceremony as under way until the returned guard is dropped.
    pub(crate) fn ceremony(&self) -> UnderWay {
        self.traffic.ceremony()
    }

    /// Sends one step's message to a node and returns the answer.
    pub async fn send(
        &self,
        node: NodeIndex,
        step: StepKind,
        item: Vec<u8>,
        deadline: Deadline,
    ) -> StepAnswer {
        self.post(node, Errand::Step(step), item, deadline).await
    }

    /// Sends an order to a node. Success means that the node has applied it, now or earlier.
    ///
    /// # Errors
    /// The node has refused the order or has not answered.
    pub(crate) async fn order(
        &self,
        node: NodeIndex,
        order: Vec<u8>,
        deadline: Deadline,
    ) -> Result<(), Fault> {
        match self.post(node, Errand::Order, order, deadline).await {
            StepAnswer::Done(_) => Ok(()),
            StepAnswer::Fault { code, message } => Err(call_fault(code, message)),
            StepAnswer::Unreachable(fault) => Err(fault),
        }
    }

    /// Returns whether so many ceremonies run that their messages travel in batches.
    pub(crate) fn is_busy(&self) -> bool {
        self.traffic.is_busy()
    }

    /// Asks a question as part of a batch. Returns `None` if the caller should make its own call: few
    /// ceremonies run, or the batch failed, as it does at a node of an earlier release.
    pub(crate) async fn look_up<A: Message + Default>(
        &self,
        node: NodeIndex,
        lookup: Lookup,
        question: &impl Message,
        deadline: Deadline,
    ) -> Option<Result<A, Fault>> {
        let errand = Errand::Lookup(lookup);
        // A failed batch would cost each client another round trip.
        let lacks = || {
            lock(&self.lacked_at).get(&node).is_some_and(|at| at.elapsed() < timing::LACK_MEMORY)
        };
        if !self.is_busy() || (errand.is_urgent() && lacks()) {
            return None;
        }
        match self.post(node, errand, question.encode_to_vec(), deadline).await {
            // A batch may be larger than a single answer, which the coordinator must be able to pass on.
            StepAnswer::Done(bytes) if bytes.len() <= MAX_REQUEST_BYTES => {
                A::decode(&bytes[..]).ok().map(Ok)
            }
            StepAnswer::Fault { code, message } => Some(Err(call_fault(code, message))),
            StepAnswer::Unreachable(fault)
                if fault.kind == quorate_rpc::FaultKind::Unimplemented =>
            {
                lock(&self.lacked_at).insert(node, Instant::now());
                None
            }
            StepAnswer::Done(_) | StepAnswer::Unreachable(_) => None,
        }
    }

    async fn post(
        &self,
        node: NodeIndex,
        errand: Errand,
        item: Vec<u8>,
        deadline: Deadline,
    ) -> StepAnswer {
        // While this guard exists, batches of later steps know that a straggler is on its way.
        // Most questions of clients lead to no ceremony.
        let _under_way = (!errand.is_urgent()).then(|| self.traffic.message(errand));
        let (answer, answered) = oneshot::channel();
        let Some(queue) = self.queue(node, errand) else {
            return StepAnswer::Unreachable(Fault::unavailable("the node is not in the roster"));
        };
        // Waiting for room would let ceremonies pile up behind a node that hangs.
        if queue.try_send(Letter { item, deadline, answer }).is_err() {
            let text = "too many ceremonies wait for this node";
            return StepAnswer::Unreachable(Fault::overloaded(text, timing::FULL_QUEUE_PAUSE));
        }
        match timeout_at(deadline.instant(), answered).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => StepAnswer::Unreachable(Fault::unavailable("the call was ended")),
            Err(_) => StepAnswer::Unreachable(Fault::new(
                quorate_rpc::FaultKind::DeadlineExceeded,
                "the node gave no answer in time",
            )),
        }
    }

    /// Drops all queues, because an index may belong to another node after a change of the roster.
    pub(crate) fn forget(&self) {
        // Each worker sends the messages already queued, and ends when its last sender is gone.
        lock(&self.queues).clear();
    }

    fn queue(&self, node: NodeIndex, errand: Errand) -> Option<mpsc::Sender<Letter>> {
        let mut queues = lock(&self.queues);
        if let Some(queue) = queues.get(&(node, errand)).filter(|q| !q.is_closed()) {
            return Some(queue.clone());
        }
        let channel = (self.dial)(node)?;
        let (queue, letters) = mpsc::channel(QUEUE);
        // The lock is still held, so two callers cannot start two workers for one queue.
        tokio::spawn(deliver(channel, errand, letters, self.traffic.clone()));
        queues.insert((node, errand), queue.clone());
        Some(queue)
    }
}

/// Sends the items of one queue in batches. Each batch holds the items that arrived during the
/// previous RPC, up to the limits.
async fn deliver(
    channel: Channel,
    errand: Errand,
    mut letters: mpsc::Receiver<Letter>,
    traffic: Traffic,
) {
    // The item that did not fit into the previous batch.
    let mut held: Option<Letter> = None;
    let most_bytes =
        if errand == Errand::Step(StepKind::Receive) { MAX_BUNDLE_BYTES } else { MAX_BYTES };
    loop {
        let first = match held.take() {
            Some(letter) => letter,
            None => match letters.recv().await {
                Some(letter) => letter,
                None => return,
            },
        };
        let mut bytes = first.item.len();
        let mut batch = vec![first];
        let begun = Instant::now();
        while batch.len() < MAX_ITEMS {
            let Some(next) = next_letter(&mut letters, errand, &traffic, begun).await else {
                break;
            };
            if bytes + next.item.len() > most_bytes {
                held = Some(next);
                break;
            }
            bytes += next.item.len();
            batch.push(next);
        }
        // Skip the items whose senders have stopped waiting.
        batch.retain(|letter| !letter.answer.is_closed());
        let call = deliver_one(channel.clone(), errand, batch);
        if errand.is_urgent() {
            // Behind a call to a distant node, a client would wait for another round trip.
            tokio::spawn(call);
        } else {
            // Only one call runs at a time, so a slow node gets larger batches instead of more calls.
            call.await;
        }
    }
}

/// Returns another item for the batch that was `begun` then, or `None` once the batch should leave.
async fn next_letter(
    letters: &mut mpsc::Receiver<Letter>,
    errand: Errand,
    traffic: &Traffic,
    begun: Instant,
) -> Option<Letter> {
    if errand.is_urgent() {
        return timeout_at(begun + timing::URGENT_LINGER, letters.recv()).await.ok()?;
    }
    let patience = match errand {
        // A client's request may be waiting for the answer.
        Errand::Lookup(_) => timing::BATCH_LINGER,
        Errand::Order | Errand::Step(_) => timing::STRAGGLER_WAIT,
    };
    while traffic.is_busy() && begun.elapsed() < patience {
        // Ask before the pause, in which a straggler that has its answers sends its next item.
        let has_stragglers = traffic.has_stragglers(errand);
        match timeout(timing::BATCH_LINGER, letters.recv()).await {
            Ok(letter) => return letter,
            Err(_) if has_stragglers => {}
            Err(_) => break,
        }
    }
    // The wait is over, but items that are queued already still join the batch.
    letters.try_recv().ok()
}

async fn deliver_one(channel: Channel, errand: Errand, batch: Vec<Letter>) {
    let (items, waiting): (Vec<_>, Vec<_>) =
        batch.into_iter().map(|l| (l.item, (l.deadline, l.answer))).unzip();
    // Each sender enforces its own deadline, so the call may last until the latest.
    let Some(deadline) = waiting.iter().map(|(deadline, _)| *deadline).max() else { return };
    let call = if_unprocessed(|| call(channel.clone(), errand, items.clone(), deadline));
    let answers = match call.await {
        Ok(response) => response.results,
        Err(fault) => {
            for (_, answer) in waiting {
                // A sender that has gone needs no answer.
                let _ = answer.send(StepAnswer::Unreachable(fault.clone()));
            }
            return;
        }
    };
    // Results match items by position. If some are missing, those senders get an error.
    let mut answers = answers.into_iter();
    for (_, answer) in waiting {
        let _ = answer.send(read(answers.next()));
    }
}

async fn call(
    channel: Channel,
    errand: Errand,
    items: Vec<Vec<u8>>,
    deadline: Deadline,
) -> Result<StepResponse, Fault> {
    let request: Request<StepRequest> = deadline.request(StepRequest { items })?;
    let mut lookups = bounded!(LookupsClient::new(channel.clone()), MAX_CEREMONY_BYTES);
    let mut views = bounded!(ClientLookupsClient::new(channel.clone()), MAX_CEREMONY_BYTES);
    let mut client = bounded!(CeremonyClient::new(channel), MAX_CEREMONY_BYTES);
    // `grpc-timeout` does not cover the time to connect.
    let answered = timeout_at(deadline.instant(), async {
        match errand {
            Errand::Lookup(Lookup::Records) => lookups.records(request).await,
            Errand::Lookup(Lookup::Heads) => lookups.chain_heads(request).await,
            Errand::Lookup(Lookup::State) => views.states(request).await,
            Errand::Lookup(Lookup::Caller) => views.callers(request).await,
            Errand::Order => client.order(request).await,
            Errand::Step(StepKind::Survey) => client.survey(request).await,
            Errand::Step(StepKind::Prepare) => client.prepare(request).await,
            Errand::Step(StepKind::Deal) => client.deal(request).await,
            Errand::Step(StepKind::Receive) => client.receive(request).await,
            Errand::Step(StepKind::Activate) => client.activate(request).await,
            Errand::Step(StepKind::Retire) => client.retire(request).await,
        }
    });
    match answered.await {
        Ok(result) => result.map(Response::into_inner).map_err(|s: Status| Fault::from(s)),
        Err(_) => Err(Fault::new(
            quorate_rpc::FaultKind::DeadlineExceeded,
            "the node gave no answer in time",
        )),
    }
}

fn call_fault(code: u16, message: String) -> Fault {
    Status::new(Code::from_i32(i32::from(code)), message).into()
}

fn read(result: Option<StepResult>) -> StepAnswer {
    match result.and_then(|r| r.outcome) {
        Some(step_result::Outcome::Done(bytes)) => StepAnswer::Done(bytes),
        Some(step_result::Outcome::Fault(fault)) => StepAnswer::Fault {
            code: u16::try_from(fault.code).unwrap_or(u16::MAX),
            // The text comes from a node and ends up in logs.
            message: quorate_types::text::one_line(&fault.message).chars().take(512).collect(),
        },
        None => StepAnswer::Unreachable(Fault::new(
            quorate_rpc::FaultKind::Internal,
            "the node's answer is empty: it runs other software",
        )),
    }
}
