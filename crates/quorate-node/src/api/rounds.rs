//! The `Rounds` service, through which a carrier takes an ECDSA request from round to round.

use super::Api;
use crate::{
    keys::ecdsa::{Exchange, Progress, ROUNDS_LABEL},
    requests::{Reply, rounds},
    timing::{REQUEST_TIMEOUT, ROUND_POLL},
};
use quorate_crypto::PublicKey;
use quorate_rpc::{
    Deadline, Fault, array32,
    v1::{
        AdvanceRequest, CloseRequest, NodeAnswer, NodeEvaluateRequest, RoundsResponse,
        node_answer::Outcome, rounds_server::Rounds,
    },
};
use quorate_types::{Hash, NodeIndex, RequestHead};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{task::spawn_blocking, time::timeout};
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl Rounds for Api {
    async fn begin(
        &self,
        request: Request<NodeEvaluateRequest>,
    ) -> Result<Response<RoundsResponse>, Status> {
        let carrier = self.peer(&request)?;
        let deadline = Deadline::from_metadata(request.metadata(), REQUEST_TIMEOUT);
        Ok(Response::new(self.begin_rounds(carrier, request.into_inner(), deadline).await?))
    }

    async fn advance(
        &self,
        request: Request<AdvanceRequest>,
    ) -> Result<Response<RoundsResponse>, Status> {
        let carrier = self.peer(&request)?;
        Ok(Response::new(self.advance_rounds(carrier, request.into_inner()).await?))
    }

    async fn close(&self, request: Request<CloseRequest>) -> Result<Response<NodeAnswer>, Status> {
        let carrier = self.peer(&request)?;
        Ok(Response::new(self.close_rounds(carrier, request.into_inner()).await?))
    }
}

impl Api {
    pub(crate) async fn begin_rounds(
        &self,
        carrier: PublicKey,
        request: NodeEvaluateRequest,
        deadline: Deadline,
    ) -> Result<RoundsResponse, Fault> {
        let hash = RequestHead::hash(self.core.local.fingerprint(), &request.head);
        // This decides and logs the request, and waits for any cosignatures that its key demands.
        let answer = self.use_key(carrier, None, request, deadline).await?;
        // A refused repetition must not take over the exchange of the original.
        let (Some(Outcome::Sealed(_)), Ok(exchange)) =
            (&answer.outcome, self.core.keys.ecdsa.exchange(&hash))
        else {
            return Ok(RoundsResponse { answer: Some(answer), ..RoundsResponse::default() });
        };
        exchange.released.get_or_init(|| (carrier, answer));
        let response = self.respond(exchange.progress(0), exchange).await?;
        Ok(RoundsResponse { request: hash.0.to_vec(), ..response })
    }

    pub(crate) async fn advance_rounds(
        &self,
        carrier: PublicKey,
        request: AdvanceRequest,
    ) -> Result<RoundsResponse, Fault> {
        let exchange = self.carried(carrier, &request.request)?;
        let next = request.round.saturating_add(1);
        let wait = Duration::from_millis(request.wait_millis.into()).min(ROUND_POLL);
        let has_more = request.more;
        // Subscribe before looking, so that no change in between is missed.
        let changed = exchange.changed.notified();
        if exchange.deliver(request, self.core.local.now()) {
            self.queue_round(Arc::clone(&exchange));
        }
        let mut progress = exchange.progress(next);
        if matches!(progress, Progress::Pending) && !has_more {
            let _ = timeout(wait, changed).await;
            progress = exchange.progress(next);
        }
        self.respond(progress, Arc::clone(&exchange)).await
    }

    pub(crate) async fn close_rounds(
        &self,
        carrier: PublicKey,
        request: CloseRequest,
    ) -> Result<NodeAnswer, Fault> {
        let exchange = self.carried(carrier, &request.request)?;
        let late = exchange.peer(request.late).unwrap_or(self.core.local.index());
        self.conclude(exchange, late).await
    }

    /// Returns an open exchange, but only to the carrier that began it.
    fn carried(&self, carrier: PublicKey, request: &[u8]) -> Result<Arc<Exchange>, Fault> {
        let exchange = self.core.keys.ecdsa.exchange(&Hash(array32("request", request)?))?;
        match exchange.released.get() {
            Some((owner, _)) if *owner == carrier => Ok(exchange),
            _ => Err(Fault::denied("only the caller that began a request may continue it")),
        }
    }

    /// Computes a round in a task of its own, so that a set-up outlasts the call that asked for it.
    fn queue_round(&self, exchange: Arc<Exchange>) {
        let lanes = Arc::clone(&self.rounds);
        // A strong reference would keep a stopping node from closing its store.
        let core = Arc::downgrade(&self.core);
        tokio::spawn(async move {
            let begun = Instant::now();
            let _turn = lanes.enter(exchange.client(), exchange.set_up()).await;
            let checking = core.clone();
            let round = spawn_blocking(move || {
                if let Some(core) = checking.upgrade() {
                    rounds::abort_if_stopped(&core.requests, &exchange);
                }
                exchange.compute();
            });
            let _ = round.await;
            if let Some(core) = core.upgrade() {
                core.local.metrics.time(ROUNDS_LABEL, begun.elapsed());
            }
        });
    }

    async fn respond(
        &self,
        progress: Progress,
        exchange: Arc<Exchange>,
    ) -> Result<RoundsResponse, Fault> {
        let mut response = RoundsResponse::default();
        match progress {
            // An empty response makes the carrier ask again.
            Progress::Pending => {}
            Progress::Letters(letters) => response.letters = letters,
            Progress::Ended => {
                response.answer = Some(self.conclude(exchange, self.core.local.index()).await?);
            }
        }
        Ok(response)
    }

    /// Returns the final answer, with the log receipt and the release from the beginning.
    async fn conclude(
        &self,
        exchange: Arc<Exchange>,
        late: NodeIndex,
    ) -> Result<NodeAnswer, Fault> {
        let answer = exchange.released.get().map(|(_, answer)| answer.clone()).unwrap_or_default();
        let reply =
            self.run("rounds_end", move |core| rounds::conclude(&core.requests, &exchange, late));
        let outcome = match reply.await? {
            Reply::Sealed(bytes, _) => Some(Outcome::Sealed(bytes)),
            Reply::Refused(_, bytes) | Reply::Unmet(_, bytes, _) => Some(Outcome::Refusal(bytes)),
            Reply::Bundled => None,
        };
        Ok(NodeAnswer { outcome, ..answer })
    }
}
