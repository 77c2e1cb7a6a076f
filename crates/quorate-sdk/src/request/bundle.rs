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
    client::Inner,
    error::Error,
    key::Key,
    network::{
        api::avoided,
        routes::Route,
        transport::{Details, Question, Replies},
    },
    request::report::Report,
};
use quorate_crypto::{EncodedPoint, tdh2::Divisor};
use quorate_host::sync::lock;
use quorate_rpc::{Deadline, Fault, v1};
use quorate_types::{
    Hash, NodeIndex,
    bundle_answer::{MAX_REQUESTS, MAX_SIZE},
};
use std::sync::{Arc, Mutex};
use tokio::sync::oneshot;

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

/// A member with the channel for its result, which is taken when the member leaves.
type Letter = (Arc<Member>, Arc<Mutex<Option<oneshot::Sender<Sent>>>>);

/// What a bundle needs on its way, whichever of its calls still wait.
struct Courier {
    client: Arc<Inner>,
    route: Route,
    /// The key of any member, for their common committee.
    key: Key,
}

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
            None => Box::pin(self.send_one(Arc::clone(&member))).await,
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
        let (reply, sent) = oneshot::channel();
        let letter = (member, Arc::new(Mutex::new(Some(reply))));
        let send = |letters: Vec<Letter>| async move {
            let done = vec![(); letters.len()];
            self.send_letters(letters).await;
            Ok::<_, Error>((done, Report::default()))
        };
        let kind = (destination, start);
        self.client.bundling.run(kind, vec![letter], MAX_REQUESTS, send).await.ok()?;
        sent.await.ok()?
    }

    /// Sends the requests that have not left yet. A call whose host was cancelled comes here again.
    async fn send_letters(&self, letters: Vec<Letter>) {
        let unsent = |(member, reply): Letter| Some((member, lock(&reply).take()?));
        let (mut members, mut replies): (Vec<_>, Vec<_>) =
            letters.into_iter().filter_map(unsent).unzip();
        if members.len() <= 1 {
            if let Some((member, reply)) = members.pop().zip(replies.pop()) {
                let _ = reply.send(self.send_one(member).await);
            }
        } else if let Some(courier) = self.courier() {
            // The bundle outlives this call. If the others were sent again, nodes would log them twice,
            // and would have spent their nonces.
            let delivery = tokio::spawn(async move {
                let results = replies.into_iter().zip(courier.send(&members).await);
                results.for_each(|(reply, sent)| _ = reply.send(sent));
            });
            let _ = delivery.await;
        }
    }

    async fn send_one(&self, member: Arc<Member>) -> Sent {
        if member.bundling.hints.is_none() {
            return Some(
                self.alone(member.question.clone(), member.divisor, member.deadline).await,
            );
        }
        self.courier()?.send(&[member]).await.pop()?
    }

    /// Returns `None` if a newer roster has replaced this call's coordinator.
    fn courier(&self) -> Option<Courier> {
        let mut routes = self.client.routes.in_order().into_iter();
        let route = routes.find(|route| std::ptr::addr_eq(route.transport(), self.transport))?;
        Some(Courier { client: Arc::clone(&self.owner.0), route, key: self.key.clone() })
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

impl Courier {
    /// Sends requests with one destination, and returns a result for each.
    async fn send(&self, members: &[Arc<Member>]) -> Vec<Sent> {
        let Some(deadline) = members.iter().map(|member| member.deadline).min() else {
            return Vec::new();
        };
        let (cluster, committee) = (self.client.cluster(), &self.key.public().committee);
        let named = self.client.answers.named_sessions(committee);
        // A node that has replaced a member has no share yet.
        let in_roster = committee.members().iter().filter(|m| cluster.names(m.index, &m.identity));
        let bundle = v1::Bundle {
            statements: self.client.statements.for_request(deadline).await,
            requests: members.iter().map(|member| member.request()).collect(),
            card: self.client.answers.card(cluster.fingerprint(), &self.client.identity),
            sessions: named.iter().map(|(i, (name, _))| (i.get().into(), name.to_vec())).collect(),
            divisor: Divisor::for_committee(&members[0].question.committee).get(),
            committee: in_roster.map(|member| member.index.get().into()).collect(),
            threshold: committee.threshold().get().into(),
            avoid: avoided(&members[0].question),
            want: u32::try_from(members[0].question.want).unwrap_or(0),
        };
        match self.route.transport().evaluate_bundle(bundle, deadline).await {
            Ok(Some(response)) => {
                self.unpack(members, response, &named).into_iter().map(Ok).map(Some).collect()
            }
            Ok(None) => members.iter().map(|_| None).collect(),
            Err(fault) => members.iter().map(|_| Some(Err(fault.clone()))).collect(),
        }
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
