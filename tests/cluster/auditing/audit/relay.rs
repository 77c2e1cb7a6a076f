//! A hostile coordinator between a client and the real nodes.

use quorate_client::{
    Client, ClientBuilder, Deadline, EncryptionContext, Fault, Home, KeyVersion, NodeIndex,
    NodesTransport,
    transport::{BoxFuture, Details, Question, Replies, SignedBytes, Transport},
};
use quorate_tests::Cluster;
use std::sync::Arc;

pub(super) struct Relay {
    nodes: NodesTransport,
    /// The only nodes that get requests.
    reached: &'static [u16],
    pub(super) strips_receipts: bool,
    /// Changes each page of node 1.
    pub(super) tamper: Box<dyn Fn(&mut SignedBytes) + Send + Sync>,
}

impl Relay {
    pub(super) fn new(cluster: &Cluster, reached: &'static [u16]) -> Self {
        let home = Home::open(cluster.home("client")).unwrap();
        let nodes = NodesTransport::new(&home.identity(None).unwrap(), home.cluster().roster());
        Self { nodes: nodes.unwrap(), reached, strips_receipts: false, tamper: Box::new(|_| ()) }
    }

    /// Returns a client that has only this coordinator.
    pub(super) fn client(self, cluster: &Cluster) -> ClientBuilder {
        Client::builder().home(cluster.home("client")).transport(Arc::new(self))
    }
}

/// Uses the key `ids` under the context `case=…`, and returns whether that succeeded.
pub(super) async fn derive(client: ClientBuilder, case: &str) -> bool {
    let context = EncryptionContext::from_pairs([("case", case)]).unwrap();
    client
        .build()
        .unwrap()
        .derive_version("ids", KeyVersion::FIRST, b"input", &context)
        .await
        .is_ok()
}

impl Transport for Relay {
    quorate_tests::forward!(nodes: rosters, key);

    fn party(&self) -> String {
        "relay".into()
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
        question.committee.retain(|node| self.reached.contains(&node.get()));
        question.want = self.reached.len();
        Box::pin(async move {
            let (replies, details) =
                self.nodes.evaluate_with(question, statements, deadline).await?;
            Ok((replies, if self.strips_receipts { Details::new() } else { details }))
        })
    }

    fn uses(
        &self,
        node: NodeIndex,
        query: SignedBytes,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<SignedBytes, Fault>> {
        Box::pin(async move {
            let mut page = self.nodes.uses(node, query, deadline).await?;
            if node.get() == 1 {
                (self.tamper)(&mut page);
            }
            Ok(page)
        })
    }
}
