//! Carries the letters between the signers of an ECDSA request.
//!
//! Each signer has a courier of its own, so a silent one cannot keep the others from answering.
//! The client then misses only the answers of the nodes that have really failed.

mod mailbox;
mod remote;

use crate::{
    pool::Outcome,
    timing::{MAX_CLOSING_TIME, MAX_LETTER_WAIT, MAX_ROUNDS_TIME, SIGNER_POLL, SIGNER_SILENCE},
};
use mailbox::Mailbox;
use quorate_crypto::ecdsa::{MAX_LETTER_LEN, ROUNDS};
use quorate_rpc::{
    Deadline, Fault, FaultKind,
    v1::{
        AdvanceRequest, CloseRequest, NodeAnswer, NodeEvaluateRequest, RoundsResponse, SealedLetter,
    },
};
use quorate_types::{Format, NodeIndex, ecdsa::EcdsaItem};
use std::sync::Arc;
use tokio::{sync::oneshot, time::timeout_at};

/// The calls of the service `Rounds` at one signer.
pub trait SignerLink: Send + Sync + 'static {
    /// Has the node decide the request, and returns its first letters or its refusal.
    fn begin(
        &self,
        request: NodeEvaluateRequest,
        deadline: Deadline,
    ) -> impl Future<Output = Result<RoundsResponse, Fault>> + Send;

    /// Delivers letters, and returns the node's next letters or its answer if they are ready.
    fn advance(
        &self,
        request: AdvanceRequest,
        deadline: Deadline,
    ) -> impl Future<Output = Result<RoundsResponse, Fault>> + Send;

    /// Ends the request early.
    fn close(
        &self,
        request: CloseRequest,
        deadline: Deadline,
    ) -> impl Future<Output = Result<NodeAnswer, Fault>> + Send;
}

/// Returns the signers of a request that needs rounds, and `None` for every other request.
#[must_use]
pub fn signers_with_rounds(request: &NodeEvaluateRequest) -> Option<Vec<NodeIndex>> {
    // Nodes refuse a request whose other items differ from the first.
    let item = EcdsaItem::from_bytes(request.items.first()?).ok()?;
    item.task.needs_rounds().then_some(item.signers)
}

/// Takes a request through all rounds. Refusals count as answers.
pub async fn carry<L: SignerLink>(
    links: Vec<(NodeIndex, L)>,
    request: &NodeEvaluateRequest,
    deadline: Deadline,
) -> Outcome<NodeAnswer> {
    let mailbox = Arc::new(Mailbox::new(links.iter().map(|(node, _)| *node)));
    let left = deadline.remaining().min(MAX_ROUNDS_TIME);
    let closing = Deadline::after(left - (left / 5).min(MAX_CLOSING_TIME));
    let mut results = Vec::new();
    for (node, link) in links {
        let (sender, receiver) = oneshot::channel();
        let courier = Courier { node, link, mailbox: Arc::clone(&mailbox), closing, deadline };
        // The task outlives a caller that leaves, or the request would occupy the node for seconds.
        tokio::spawn(courier.run(request.clone(), sender));
        results.push((node, receiver));
    }
    let mut outcome = Outcome { answers: Vec::new(), failures: Vec::new() };
    for (node, result) in results {
        match result.await.unwrap_or_else(|_| Err(Fault::unavailable("the call was ended"))) {
            Ok(NodeAnswer { outcome: None, .. }) => {
                outcome.failures.push((node, Fault::unavailable("the node's answer is empty")));
            }
            // The link proves which node answered, whatever index the node states.
            Ok(answer) => {
                outcome.answers.push((node, NodeAnswer { node: node.get().into(), ..answer }));
            }
            Err(fault) => outcome.failures.push((node, fault)),
        }
    }
    outcome
}

/// The task that makes all calls to one signer.
struct Courier<L> {
    node: NodeIndex,
    link: L,
    mailbox: Arc<Mailbox>,
    /// The end of the rounds, which leaves time to collect the answers of an unfinished request.
    closing: Deadline,
    deadline: Deadline,
}

impl<L: SignerLink> Courier<L> {
    async fn run(
        self,
        request: NodeEvaluateRequest,
        mut caller: oneshot::Sender<Result<NodeAnswer, Fault>>,
    ) {
        // Nobody is authenticated yet, so abandoned calls must not pile up.
        let begun = tokio::select! {
            begun = self.call(|deadline| self.link.begin(request, deadline)) => begun,
            () = caller.closed() => Err(Fault::unavailable("the caller has left")),
        };
        let result = match begun {
            Ok(response) => self.exchange(response).await,
            Err(fault) => Err(fault),
        };
        self.mailbox.leave(self.node);
        let _ = caller.send(result);
    }

    async fn exchange(&self, mut response: RoundsResponse) -> Result<NodeAnswer, Fault> {
        let request = std::mem::take(&mut response.request);
        for round in (0..).take(ROUNDS) {
            if let Some(answer) = response.answer {
                return Ok(answer);
            }
            // Post this node's letters, and wait for those that its peers address to it.
            self.mailbox.post(self.node, round, response.letters)?;
            let until = self.closing.within(MAX_LETTER_WAIT);
            let mut letters = match self.mailbox.collect(self.node, round, until).await {
                Ok(letters) => letters,
                Err(late) => return self.close(request, late).await,
            };
            response = RoundsResponse::default();
            // Set-up takes seconds. Short calls distinguish a node that computes from a silent one.
            while response.letters.is_empty() && response.answer.is_none() {
                let wait = self.closing.remaining().min(SIGNER_POLL);
                let wait_millis = u32::try_from(wait.as_millis()).unwrap_or(0);
                if wait_millis == 0 {
                    return self.close(request, self.node).await;
                }
                // Deliver a page at a time. After the last, empty pages poll for the result.
                let page = take_page(&mut letters);
                let more = !letters.is_empty();
                let request = request.clone();
                let advance = AdvanceRequest { request, round, letters: page, more, wait_millis };
                response = self.call(|deadline| self.link.advance(advance, deadline)).await?;
            }
        }
        response.answer.ok_or_else(|| Fault::unavailable("the node asks for too many rounds"))
    }

    async fn close(&self, request: Vec<u8>, late: NodeIndex) -> Result<NodeAnswer, Fault> {
        let request = CloseRequest { request, late: late.get().into() };
        self.call(|deadline| self.link.close(request, deadline)).await
    }

    /// Makes one call, and gives up on a silent node.
    async fn call<T, F>(&self, start: impl FnOnce(Deadline) -> F) -> Result<T, Fault>
    where
        F: Future<Output = Result<T, Fault>>,
    {
        let deadline = self.deadline.within(SIGNER_SILENCE);
        timeout_at(deadline.instant(), start(deadline)).await.unwrap_or_else(|_| {
            Err(Fault::new(FaultKind::DeadlineExceeded, "the node gave no answer in time"))
        })
    }
}

/// Removes as many letters as fit into one call. The mailbox admits none that is too long alone.
fn take_page(letters: &mut Vec<SealedLetter>) -> Vec<SealedLetter> {
    let mut bytes = 0;
    let fitting = letters.iter().take_while(|letter| {
        bytes += letter.body.len();
        bytes <= MAX_LETTER_LEN
    });
    let count = fitting.count();
    letters.drain(..count).collect()
}
