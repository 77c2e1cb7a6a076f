//! Sends requests that are ready together in one message, and hands each its own replies.
//!
//! Only the first round of a request travels in a bundle. What the replies mean, and whom to ask next,
//! is decided for each request by its [`Collection`](super::Collection).

mod unpack;

use super::{
    Call, Signed,
    answers::Read,
    approval::Approving,
    batch,
    sharing::{Destination, Start},
};
use crate::{
    error::Error,
    key::Key,
    network::{
        api::avoided,
        transport::{Details, Question, Replies},
    },
    request::report::Report,
};
use quorate_crypto::{EncodedPoint, tdh2::Divisor};
use quorate_rpc::{Deadline, Fault, v1};
use quorate_types::{
    Hash, NodeIndex,
    bundle_answer::{MAX_REQUESTS, MAX_SIZE},
};
use std::sync::Arc;

/// The most bytes of a request that waits for others. A bundle of such requests fits into a message.
const MAX_BYTES: usize = 24 * 1024;

/// What a request needs in a bundle, beside its question.
#[derive(Default)]
pub(crate) struct Bundling {
    /// The number of nonce pairs that it asks for.
    pub(crate) nonces: usize,
    /// The points that a joint proof must cover, if it asks for proofs.
    pub(crate) points: Vec<EncodedPoint>,
    /// The hints that it sends, or none if it asks for some. Only a bundle has room for either, so such a
    /// request goes as one even if it is alone.
    pub(crate) hints: Option<Vec<u8>>,
}

/// The replies to one question.
pub(super) struct Round {
    pub(super) replies: Replies,
    pub(super) details: Details,
    /// By node, what was under its common seal; `None` if the question went alone.
    pub(super) enclosed: Option<Vec<(NodeIndex, Vec<Read>)>>,
}

/// A request that waits for its bundle.
struct Member {
    hash: Hash,
    key: Key,
    question: Question,
    divisor: Divisor,
    bundling: Bundling,
    deadline: Deadline,
}

/// The result of a member; `None` if it has to go alone after all.
type Sent = Option<Result<Round, Fault>>;

impl Call<'_> {
    /// Sends a question like [`Call::ask`], in a bundle if it has `bundling` and that is of use.
    pub(super) async fn round(
        &self,
        signed: &Signed,
        (question, divisor): (Question, Divisor),
        bundling: Option<Bundling>,
        deadline: Deadline,
    ) -> Result<Round, Fault> {
        let Some(bundling) = bundling.filter(|_| self.may_bundle(deadline)) else {
            return self.alone(question, divisor, deadline).await;
        };
        let key = self.key.clone();
        let member =
            Arc::new(Member { hash: signed.hash, key, question, divisor, bundling, deadline });
        let sent = match self.start(&member) {
            Some(start) => Box::pin(self.gather(Arc::clone(&member), start)).await,
            None => Box::pin(self.send(vec![Arc::clone(&member)])).await.pop().flatten(),
        };
        match sent {
            Some(round) => round,
            None => self.alone(member.question.clone(), divisor, deadline).await,
        }
    }

    fn may_bundle(&self, deadline: Deadline) -> bool {
        self.transport.takes_bundles()
            && matches!(self.owner.2, Approving::Never)
            // Its answers are large, and are judged by agreement.
            && !self.key.scheme().is_hybrid()
            // Its answers wait for witnesses, and would make the others wait too.
            && self.demanded_cosignatures().is_ok_and(|demanded| demanded == 0)
            // A bundle ends with its first deadline.
            && deadline.remaining() > self.client.timeout / 4
    }

    /// Returns when a request starts that waits for others; `None` if it waits for none.
    fn start(&self, member: &Member) -> Option<Start> {
        let Member { question: Question { head, items, .. }, bundling, .. } = member;
        let hints = bundling.hints.as_ref().map_or(0, Vec::len);
        let bytes = head.len() + hints + items.iter().map(Vec::len).sum::<usize>();
        if bytes > MAX_BYTES || items.len().max(bundling.nonces) > MAX_SIZE / MAX_REQUESTS {
            return None;
        }
        batch::turn().map(|_| Start::WithBatch).or(self
            .client
            .sharing
            .as_ref()
            .map(|_| Start::InLane))
    }

    async fn gather(&self, member: Arc<Member>, start: Start) -> Sent {
        let destination = Destination {
            transport: std::ptr::from_ref(self.transport).addr(),
            committee: self.key.public().committee.clone(),
            avoid: member.question.avoid.clone(),
            want: member.question.want,
        };
        let send =
            |members| async { Ok::<_, Error>((self.send(members).await, Report::default())) };
        let sent = self.client.bundling.run((destination, start), vec![member], MAX_REQUESTS, send);
        sent.await.ok()?.0.pop()?
    }

    /// Sends requests with the destination of this call, and returns a result for each.
    async fn send(&self, members: Vec<Arc<Member>>) -> Vec<Sent> {
        let Some(deadline) = members.iter().map(|member| member.deadline).min() else {
            return Vec::new();
        };
        if let [lone] = &members[..]
            && lone.bundling.hints.is_none()
        {
            return vec![Some(self.alone(lone.question.clone(), lone.divisor, deadline).await)];
        }
        let committee = &self.key.public().committee;
        let named = self.client.answers.named_sessions(committee);
        // A node that has replaced a member has no share yet.
        let in_roster =
            committee.members().iter().filter(|m| self.cluster.names(m.index, &m.identity));
        let bundle = v1::Bundle {
            statements: self.client.statements.for_request(deadline).await,
            requests: members.iter().map(|member| member.request()).collect(),
            card: self.client.answers.card(self.cluster.fingerprint(), &self.client.identity),
            sessions: named.iter().map(|(i, (name, _))| (i.get().into(), name.to_vec())).collect(),
            divisor: Divisor::for_committee(&members[0].question.committee).get(),
            committee: in_roster.map(|member| member.index.get().into()).collect(),
            threshold: committee.threshold().get().into(),
            avoid: avoided(&members[0].question),
            want: u32::try_from(members[0].question.want).unwrap_or(0),
        };
        match self.transport.evaluate_bundle(bundle, deadline).await {
            Ok(Some(response)) => {
                self.unpack(&members, response, &named).into_iter().map(Ok).map(Some).collect()
            }
            Ok(None) => members.iter().map(|_| None).collect(),
            Err(fault) => members.iter().map(|_| Some(Err(fault.clone()))).collect(),
        }
    }

    async fn alone(
        &self,
        question: Question,
        divisor: Divisor,
        deadline: Deadline,
    ) -> Result<Round, Fault> {
        let (replies, details) = self.ask(question, divisor, deadline).await?;
        Ok(Round { replies, details, enclosed: None })
    }
}

impl Member {
    fn request(&self) -> v1::BundledRequest {
        v1::BundledRequest {
            head: self.question.head.to_vec(),
            signature: self.question.signature.0.to_vec(),
            items: self.question.items.to_vec(),
            divisor: self.divisor.get(),
            hints: self.bundling.hints.clone().unwrap_or_default(),
        }
    }
}
