//! Relays a client's signed request to nodes and returns their answers.

mod admission;
pub(crate) mod bundle;

use crate::{
    key::{KeyDirectory, records::Known},
    nodes::Nodes,
    readers::{Caller, Readers},
};
use admission::{Admission, Demand, Lane};
use quorate_board::approvals::CLAIM_USE;
use quorate_host::sync::lock;
use quorate_quorum::carrier::signers_with_rounds;
use quorate_rpc::{
    Deadline, Fault, FaultKind, Peer, Pipeline,
    dispatch::Turn,
    index,
    v1::{
        EvaluateRequest, EvaluateResponse, NodeAnswer, NodeEvaluateRequest, NodeFailure,
        node_answer,
    },
};
use quorate_types::{
    Format, HeadWithClaims, NodeIndex, Operation, RefusalReason, SignedRefusal, rsa_signing,
};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};
use tokio::sync::watch;

/// The path of a client's request.
#[derive(Debug)]
pub(crate) struct Relay {
    nodes: Arc<Nodes>,
    readers: Arc<Readers>,
    directory: Arc<KeyDirectory>,
    pub(crate) admission: Admission,
}

/// What the relay sends to a node: one request, or a bundle.
trait Message: Send + Sync + 'static {
    type Answer: Send + 'static;

    fn send(
        &self,
        node: NodeIndex,
        pipeline: &Pipeline,
        deadline: Deadline,
    ) -> impl Future<Output = Result<Self::Answer, Fault>> + Send;

    /// Returns the node that an answer names, and whether it has partials or only refusals. The
    /// latter is `None` for an empty answer.
    fn summary(answer: &Self::Answer) -> (u32, Option<bool>);
}

/// The nodes' answers, refusals among them, and the nodes that gave neither.
type Relayed<M> = (Vec<<M as Message>::Answer>, Vec<NodeFailure>);

impl Message for NodeEvaluateRequest {
    type Answer = NodeAnswer;

    async fn send(
        &self,
        _: NodeIndex,
        pipeline: &Pipeline,
        deadline: Deadline,
    ) -> Result<NodeAnswer, Fault> {
        pipeline.ask_node(self, deadline).await
    }

    fn summary(answer: &NodeAnswer) -> (u32, Option<bool>) {
        let outcome = answer.outcome.as_ref();
        (answer.node, outcome.map(|outcome| matches!(outcome, node_answer::Outcome::Sealed(_))))
    }
}

/// A message on its way to the nodes.
struct Errand<M = NodeEvaluateRequest> {
    message: Arc<M>,
    demand: Demand,
    avoid: BTreeSet<u32>,
    /// The number of answers that the client wants; 0 for the threshold.
    want: usize,
    /// Whether it names its signers, and the client can try others.
    has_other_signers: bool,
    deadline: Deadline,
}

impl Relay {
    pub(crate) fn new(
        nodes: Arc<Nodes>,
        readers: Arc<Readers>,
        directory: Arc<KeyDirectory>,
    ) -> Self {
        Self { nodes, readers, directory, admission: Admission::default() }
    }

    /// Relays a request to as many nodes as it needs. The head is parsed only to find the
    /// committee; every node verifies the client's signature itself.
    pub(crate) async fn evaluate(
        &self,
        peer: Option<Peer>,
        caller: Caller,
        request: EvaluateRequest,
        deadline: Deadline,
    ) -> Result<EvaluateResponse, Fault> {
        let EvaluateRequest { head, signature, items, avoid, want, statements, divisor } = request;
        let HeadWithClaims { head: parsed, claims } =
            HeadWithClaims::from_bytes(&head).map_err(|e| Fault::invalid(e.to_string()))?;
        if items.len() != usize::from(parsed.item_count) {
            return Err(Fault::invalid("the number of items is not the one in the signed head"));
        }
        let demand = Demand::new(peer, &parsed, &items);
        // The head travels on as the client's own bytes, since the signature covers exactly those.
        let message = Arc::new(NodeEvaluateRequest { head, signature, items, statements, divisor });
        // An approval is spent on one request, so its signers are worth the whole wait.
        let may_repeat = !claims.pairs().contains_key(CLAIM_USE);
        // ECDSA rounds name their own signers, so no committee has to be looked up.
        if let Some(signers) = signers_with_rounds(&message) {
            let key = self.directory.records.cached(&parsed.key, parsed.version.get());
            let members = key.filter(|_| may_repeat).map(|key| self.members(&key));
            let members = members.unwrap_or_default();
            return Ok(self.carry_rounds(&signers, &members, &message, deadline).await);
        }
        let avoid = avoid.into_iter().collect();
        let has_other_signers = match parsed.operation {
            Operation::Sign | Operation::SignDigest => may_repeat,
            // RSA's ciphertexts go to an exact set too, and one approval covers every set.
            Operation::Decrypt => rsa_signing::work(&message.items).is_some(),
            _ => false,
        };
        let errand =
            Errand { message, demand, avoid, want: want as usize, has_other_signers, deadline };
        let key = match self.directory.record(&parsed.key, parsed.version.get(), deadline).await {
            Ok(key) => key,
            Err(fault) => {
                // The error would show a stranger which key names exist.
                return match self.readers.reader(caller, deadline).await {
                    Ok(_) => Err(fault),
                    Err(_) => self.evaluate_anywhere(&errand).await,
                };
            }
        };
        let first = self.evaluate_at(&key, &errand).await?;
        if !first.answers.iter().any(has_no_share) {
            return Ok(first);
        }
        // The cached committee may be out of date. If the shares have moved, ask the new one once.
        match self.directory.fresh_record(&parsed.key, parsed.version.get(), deadline).await {
            Ok(moved) if moved.epoch().name() != key.epoch().name() => {
                self.evaluate_at(&moved, &errand).await
            }
            _ => Ok(first),
        }
    }

    /// Carries the letters of an ECDSA request. Its items name the signers, and no other node can
    /// replace one, so the key's record is not needed.
    async fn carry_rounds(
        &self,
        signers: &[NodeIndex],
        members: &[NodeIndex],
        message: &NodeEvaluateRequest,
        deadline: Deadline,
    ) -> EvaluateResponse {
        let outcome = self.nodes.pool.carry_rounds_among(signers, members, message, deadline).await;
        // Any caller can name signers, so only those of the roster get a visit.
        let unavailable = outcome.failures.iter().filter(|(node, fault)| {
            fault.kind == FaultKind::Unavailable && self.nodes.pool.channel(*node).is_some()
        });
        self.nodes.request_visits(unavailable.map(|(node, _)| *node));
        let failures = outcome.failures.iter().map(|(node, fault)| NodeFailure {
            node: node.get().into(),
            reason: fault.reason().to_owned(),
        });
        let answers = outcome.answers.into_iter().map(|(_, answer)| answer).collect();
        EvaluateResponse { answers, failures: failures.collect() }
    }

    /// Asks the committee of the current epoch.
    async fn evaluate_at(&self, key: &Known, errand: &Errand) -> Result<EvaluateResponse, Fault> {
        let threshold = key.public().committee.threshold().as_usize();
        let (answers, failures) = self.ask_in_turn(self.members(key), threshold, errand).await?;
        Ok(EvaluateResponse { answers, failures })
    }

    fn members(&self, key: &Known) -> Vec<NodeIndex> {
        // A node that has replaced a member in the roster has no share yet.
        let (cluster, members) = (self.nodes.cluster(), key.public().committee.members().iter());
        members.filter(|m| cluster.names(m.index, &m.identity)).map(|m| m.index).collect()
    }

    /// Asks as if every node had a share. A caller without proven read access thus gets the nodes'
    /// refusals, whether or not the key exists.
    async fn evaluate_anywhere(&self, errand: &Errand) -> Result<EvaluateResponse, Fault> {
        let nodes = self.nodes.all();
        // No threshold is known here, so the default is to ask all.
        let threshold = nodes.len();
        let (answers, failures) = self.ask_in_turn(nodes, threshold, errand).await?;
        Ok(EvaluateResponse { answers, failures })
    }

    async fn ask_in_turn<M: Message>(
        &self,
        members: Vec<NodeIndex>,
        threshold: usize,
        errand: &Errand<M>,
    ) -> Result<Relayed<M>, Fault> {
        let Errand { demand, avoid, want, deadline, .. } = errand;
        let mut candidates = members.clone();
        candidates.retain(|node| !avoid.contains(&u32::from(node.get())));
        // By default `t` answers suffice. A client can ask for more, up to the whole committee.
        let want = if *want == 0 { threshold } else { members.len().min(*want) };
        let is_absent = |node| self.nodes.pool.health(node).is_some_and(|h| !h.reachable());
        let lane = Lane::of(&candidates, want, is_absent);
        let signers = if errand.has_other_signers { members.clone() } else { Vec::new() };
        let turn = self.admission.admit(members, threshold, lane, *demand, *deadline).await?;
        let response = self.ask(&candidates, want, &signers, errand, turn).await;
        if response.0.iter().any(|answer| M::summary(answer).1 == Some(true)) {
            self.admission.note_granted(*demand);
        }
        Ok(response)
    }

    /// Asks `want` of the `candidates`. A client that loses a signer can choose among `signers`.
    async fn ask<M: Message>(
        &self,
        candidates: &[NodeIndex],
        want: usize,
        signers: &[NodeIndex],
        errand: &Errand<M>,
        turn: Turn,
    ) -> Relayed<M> {
        let (deadline, delay) = (errand.deadline, turn.expected_delay());
        let spare_nodes = candidates.len().saturating_sub(want);
        let turn = Arc::new(Mutex::new(Some(turn)));
        let refusals = Arc::new(Mutex::new(Vec::new()));
        let is_denied = watch::Sender::new(false);
        let outcome = self
            .nodes
            .pool
            .ask_patiently(candidates, want, deadline, delay, |node, _| {
                let pipeline = self.nodes.pool.pipeline(node);
                // Nobody can stand in for a silent signer, and no answer can lift a denial. Only then is
                // the call to a silent node given up.
                let is_spare = self.nodes.pool.can_spare(node, want, signers);
                let (loss, is_denied) = (self.nodes.pool.loss(node), is_denied.clone());
                let mut denial = is_denied.subscribe();
                let loss = async move {
                    let _ = denial.wait_for(|is_denied| *is_denied || is_spare).await;
                    loss.await
                };
                let message = Arc::clone(&errand.message);
                let (refusals, turn) = (Arc::clone(&refusals), Arc::clone(&turn));
                async move {
                    let pipeline = pipeline
                        .ok_or_else(|| Fault::unavailable("the node has left the roster"))?;
                    let answer = tokio::select! {
                        biased;
                        answer = message.send(node, &pipeline, deadline) => answer?,
                        fault = loss => return Err(fault),
                    };
                    let settled = settle::<M>(node, answer, &refusals);
                    // A denied request still waits for a slow node, and must hold up no other.
                    if lock(&refusals).len() > spare_nodes {
                        *lock(&turn) = None;
                        is_denied.send_replace(true);
                    }
                    settled
                }
            })
            .await;
        let turn = lock(&turn).take();
        if let Some(mut turn) = turn.filter(|_| !outcome.answers.is_empty()) {
            turn.note_done();
        }
        // An unavailable node may have restarted, and needs a visit to leave quarantine.
        let unavailable = outcome.failures.iter().filter(|(_, f)| f.kind == FaultKind::Unavailable);
        self.nodes.request_visits(unavailable.map(|(node, _)| *node));
        let mut answers: Vec<M::Answer> =
            outcome.answers.into_iter().map(|(_, answer)| answer).collect();
        // The pool counts refusals as failures, but the client needs them with their signatures.
        let refused = std::mem::take(&mut *lock(&refusals));
        let deciders: BTreeSet<u32> = refused.iter().map(|refusal| M::summary(refusal).0).collect();
        answers.extend(refused);
        // A node that has refused must not be listed as failed too.
        let failures = (outcome.failures.into_iter())
            .map(|(node, fault)| (u32::from(node.get()), fault))
            .filter(|(node, _)| !deciders.contains(node))
            .map(|(node, fault)| NodeFailure { node, reason: fault.reason().to_owned() })
            .collect();
        (answers, failures)
    }
}

/// Returns whether any node has answered with sealed partials.
pub(crate) fn has_partials(response: &EvaluateResponse) -> bool {
    response.answers.iter().any(|a| matches!(a.outcome, Some(node_answer::Outcome::Sealed(_))))
}

/// Returns whether a node has signed that it holds no share of the key.
fn has_no_share(answer: &NodeAnswer) -> bool {
    let Some(node_answer::Outcome::Refusal(bytes)) = &answer.outcome else { return false };
    // The signature is not verified here: a false claim only makes the coordinator look again.
    SignedRefusal::from_bytes(bytes).is_ok_and(|r| r.refusal.reason == RefusalReason::NoShare)
}

/// Accepts a sealed answer. A refusal is saved for the client and returned as an error, so that the
/// pool asks another node.
fn settle<M: Message>(
    node: NodeIndex,
    answer: M::Answer,
    refusals: &Mutex<Vec<M::Answer>>,
) -> Result<M::Answer, Fault> {
    let (named, has_partials) = M::summary(&answer);
    // The channel proves which node answered, and clients attribute answers by this field.
    if index("node", named).ok() != Some(node.get()) {
        return Err(Fault::unavailable("the node answers in another's name"));
    }
    match has_partials {
        Some(true) => Ok(answer),
        Some(false) => {
            lock(refusals).push(answer);
            Err(Fault::denied("the node refuses"))
        }
        None => Err(Fault::unavailable("the node's answer is empty")),
    }
}
