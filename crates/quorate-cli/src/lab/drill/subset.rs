//! A transport whose requests reach only some of the nodes.

use quorate_client::{
    Deadline, Fault,
    transport::{
        BoxFuture, Details, KeyStates, Question, Records, Replies, RosterChain, Transport,
    },
};
use quorate_rpc::v1::{CanariesRequest, CanariesResponse, SealRequest};
use quorate_types::{
    Attested, Format, KeyName, KeyVersion, NodeIndex, authority::Seal, canary::CanaryReport,
};
use std::sync::{Arc, OnceLock};

/// Wraps a transport, and treats all other nodes as unreachable.
///
/// It neither fetches nor follows rosters, whose addresses would lead from copies to live nodes.
pub(super) struct Subset {
    inner: Arc<dyn Transport>,
    nodes: Vec<NodeIndex>,
    first_head: OnceLock<Arc<[u8]>>,
}

impl Subset {
    pub(super) fn new(inner: Arc<dyn Transport>, nodes: &[NodeIndex]) -> Arc<Self> {
        Arc::new(Self { inner, nodes: nodes.to_vec(), first_head: OnceLock::new() })
    }

    /// The head of the first request, which any node that answers it must log.
    pub(super) fn first_head(&self) -> Option<Arc<[u8]>> {
        self.first_head.get().cloned()
    }

    /// Excludes the other nodes from a question, and returns those that it could have reached.
    fn narrow(&self, question: &mut Question) -> Vec<u32> {
        self.first_head.get_or_init(|| Arc::clone(&question.head));
        let candidates = question.committee.iter().filter(|node| !question.avoid.contains(node));
        let absent: Vec<_> =
            candidates.filter(|node| !self.nodes.contains(node)).copied().collect();
        question.avoid.extend(&absent);
        absent.iter().map(|node| node.get().into()).collect()
    }

    fn mark_absent(&self, replies: &mut Replies, absent: Vec<u32>) {
        // A coordinator that ignores the exclusion must not make the drill pass.
        replies.answers.retain(|reply| self.nodes.iter().any(|n| u32::from(n.get()) == reply.node));
        // The SDK then treats the excluded nodes exactly as in a real outage.
        replies.failures.extend(absent.into_iter().map(|node| (node, "unavailable".to_owned())));
    }
}

impl Transport for Subset {
    fn party(&self) -> String {
        self.inner.party()
    }

    fn is_relay(&self) -> bool {
        self.inner.is_relay()
    }

    fn rosters(&self, _deadline: Deadline) -> BoxFuture<'_, Result<RosterChain, Fault>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn seal_part(
        &self,
        request: SealRequest,
        known: Seal,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Vec<u8>, Fault>> {
        self.inner.seal_part(request, known, deadline)
    }

    fn key(
        &self,
        name: KeyName,
        version: Option<KeyVersion>,
        fresh: bool,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Vec<Records>, Fault>> {
        self.inner.key(name, version, fresh, deadline)
    }

    fn canaries(
        &self,
        request: CanariesRequest,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<CanariesResponse, Fault>> {
        Box::pin(async move {
            let mut response = self.inner.canaries(request, deadline).await?;
            // Lost nodes would confirm no canary either.
            response.reports.retain(|bytes| {
                Attested::<CanaryReport>::from_bytes(bytes)
                    .is_ok_and(|r| self.nodes.contains(&r.node))
            });
            Ok(response)
        })
    }

    fn key_state(
        &self,
        name: KeyName,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<KeyStates, Fault>> {
        self.inner.key_state(name, deadline)
    }

    fn evaluate(
        &self,
        question: Question,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Replies, Fault>> {
        Box::pin(async move { Ok(self.evaluate_with(question, Vec::new(), deadline).await?.0) })
    }

    fn evaluate_with(
        &self,
        mut question: Question,
        statements: Vec<Vec<u8>>,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<(Replies, Details), Fault>> {
        Box::pin(async move {
            let absent = self.narrow(&mut question);
            let (mut replies, details) =
                self.inner.evaluate_with(question, statements, deadline).await?;
            self.mark_absent(&mut replies, absent);
            Ok((replies, details))
        })
    }
}
