//! The one handler for uses of keys, whether they come as unary calls or on a stream.

use super::Api;
use crate::{
    records::ClientStatus,
    requests::{
        Answered, Incoming, Reply,
        workers::{EVALUATE, size},
    },
};
use quorate_crypto::PublicKey;
use quorate_rpc::{
    Deadline, Fault, Peer, PipelineHandler,
    dispatch::{Account, Turn},
    distance::MAX_CALLS,
    v1::{NodeAnswer, NodeEvaluateRequest, node_answer::Outcome},
};
use std::net::SocketAddr;

impl PipelineHandler for Api {
    type Request = NodeEvaluateRequest;
    type Response = NodeAnswer;

    /// Any key can connect, and strangers must not use up the streams that coordinators need.
    fn admits(&self, peer: &Peer) -> bool {
        self.core.local.conducts(&peer.key)
    }

    async fn call(
        &self,
        peer: Peer,
        request: NodeEvaluateRequest,
        deadline: Deadline,
    ) -> Result<NodeAnswer, Fault> {
        self.use_key(peer.key, Some(peer.addr), request, deadline).await
    }
}

impl Api {
    /// Charges the key that TLS has proved. The client that a relayed head names is unproved until a
    /// worker has verified it, so a coordinator is one account, which it divides among its clients.
    fn account(&self, peer: PublicKey, connection: Option<SocketAddr>) -> Account {
        let access = &self.core.access;
        let is_known = self.core.local.conducts(&peer)
            || match access.clients.status(&peer) {
                Some(status) => status == ClientStatus::Known,
                None => access.groups.know(&peer),
            };
        Account { identity: is_known.then_some(peer), connection }
    }

    pub(super) async fn use_key(
        &self,
        peer: PublicKey,
        connection: Option<SocketAddr>,
        request: NodeEvaluateRequest,
        deadline: Deadline,
    ) -> Result<NodeAnswer, Fault> {
        let NodeEvaluateRequest { head, signature, items, statements, divisor } = request;
        let incoming = Incoming {
            peer,
            head,
            signature,
            items,
            statements,
            divisor,
            hints: Vec::new(),
            deadline: deadline.instant().into_std(),
        };
        let turn = self.turn(peer, connection, std::slice::from_ref(&incoming), deadline).await?;
        self.release(self.workers.answer(incoming, turn).await?, deadline).await
    }

    /// Waits for the turn of requests that are answered together.
    pub(super) async fn turn(
        &self,
        peer: PublicKey,
        connection: Option<SocketAddr>,
        requests: &[Incoming],
        deadline: Deadline,
    ) -> Result<Turn, Fault> {
        // Signature and log entry cost about as much as one item.
        let work = requests.iter().map(|incoming| 1 + size(incoming)).sum();
        // A distant coordinator sends a whole window at once. Only small requests come in such numbers.
        let places = if self.core.local.conducts(&peer) { MAX_CALLS } else { 0 };
        let account = self.account(peer, connection);
        let turn = self.uses.admit_with_places(account, work, deadline, places).await;
        let metrics = &self.core.local.metrics;
        turn.inspect_err(|fault| {
            requests.iter().for_each(|_| metrics.count(EVALUATE, fault.kind.as_str()));
        })
    }

    /// Returns the message with an answer, once it has the cosignatures that its key demands.
    pub(super) async fn release(
        &self,
        Answered { reply, ends, receipt, hold, .. }: Answered,
        deadline: Deadline,
    ) -> Result<NodeAnswer, Fault> {
        // The worker and the turn are free again, so waiting for cosignatures blocks neither.
        let release = match hold {
            Some(hold) => hold.release(&self.core.cosigner, deadline).await?,
            None => Vec::new(),
        };
        // Beside a sealed answer, `why` carries the warning that the grant expires soon.
        let (outcome, also, why) = match reply {
            Reply::Sealed(bytes, also) => (Some(Outcome::Sealed(bytes)), also, ends),
            Reply::Bundled => (None, Vec::new(), ends),
            Reply::Refused(_, bytes) => (Some(Outcome::Refusal(bytes)), Vec::new(), Vec::new()),
            Reply::Unmet(_, bytes, why) => (Some(Outcome::Refusal(bytes)), Vec::new(), why),
        };
        let node = u32::from(self.core.local.index().get());
        Ok(NodeAnswer { node, outcome, also, why, log_receipt: receipt, release })
    }
}
