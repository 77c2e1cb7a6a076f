//! The transport directly to the nodes, without a coordinator.

use super::{
    ClusterStatus, KeysPage, ListedPage, NodeStatus, TimedStatus, details, key_states,
    reading::Reading, records, reply, status::clocks, uses,
};
use crate::{
    disk::statements::Statements,
    error::Error,
    network::transport::{
        Details, KeyStates, Question, Records, Replies, Reply, RosterChain, SignedBytes, Transport,
    },
    timing::PROBE_TIMEOUT,
};
use quorate_crypto::{IdentityKey, tdh2::Divisor};
use quorate_quorum::{Peer, Pool, absence::Absence, carrier::signers_with_rounds, reads::Read};
use quorate_rpc::{
    BoxFuture, Channel, Deadline, Fault, FaultKind, MAX_CEREMONY_BYTES, bounded,
    v1::{self, node_client::NodeClient, orders_client::OrdersClient},
};
use quorate_types::{
    KeyName, KeyVersion, NodeEntry, NodeIndex, Roster, SignedRoster, authority::Seal,
    roster::MAX_CHAIN,
};
use std::sync::Arc;

/// Connections to the nodes of a roster, which follow later rosters.
#[derive(Debug)]
pub struct NodesTransport {
    pool: Pool,
    statements: Arc<Statements>,
}

impl NodesTransport {
    /// Creates the transport to all nodes of `roster`.
    ///
    /// # Errors
    /// [`Error::Invalid`].
    pub fn new(identity: &IdentityKey, roster: &Roster) -> Result<Self, Error> {
        Ok(Self { pool: Pool::from_roster(roster, identity)?, statements: Arc::default() })
    }

    /// Attaches the issuers' statements about the client to later calls.
    pub(crate) fn with_statements(self, statements: &Arc<Statements>) -> Self {
        Self { statements: Arc::clone(statements), ..self }
    }

    /// Fetches the unverified roster chain of each node that answers.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub async fn chains(&self, deadline: Deadline) -> Vec<(NodeIndex, Vec<Vec<u8>>)> {
        let reading = Reading::new(&self.statements, deadline).await;
        let call = |_: NodeIndex, channel: Channel| fetch_chain(channel, reading.clone());
        self.pool.ask_all(&self.pool.indices(), deadline, call).await.answers
    }

    /// Delivers rosters to some nodes, and returns their refusals.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub async fn put_rosters(
        &self,
        nodes: &[NodeIndex],
        rosters: &[SignedRoster],
        deadline: Deadline,
    ) -> Vec<(NodeIndex, Fault)> {
        let pages = super::rosters::pages(rosters);
        let call = |_: NodeIndex, channel: Channel| {
            let pages = pages.clone();
            async move {
                let mut node = bounded!(OrdersClient::new(channel), MAX_CEREMONY_BYTES);
                // In sequence, since a roster verifies only after its predecessor.
                for page in pages {
                    node.put_roster(deadline.request(page)?).await?;
                }
                Ok(())
            }
        };
        let outcome = self.pool.ask_all(nodes, deadline, call).await;
        // An unreachable node has refused nothing, and gets the rosters when it returns.
        outcome.failures.into_iter().filter(|(_, fault)| fault.kind.is_decision()).collect()
    }

    /// Fetches the orders about a key's state and grants.
    async fn orders_about(
        &self,
        name: &KeyName,
        deadline: Deadline,
    ) -> Result<Vec<(NodeIndex, v1::KeyStateResponse)>, Fault> {
        let nodes = self.pool.indices();
        let reading = Reading::new(&self.statements, deadline).await;
        let call = |_: NodeIndex, channel: Channel| {
            let name = name.to_string();
            let reading = reading.clone();
            async move {
                let request = reading.request(v1::KeyStateRequest { name })?;
                Ok(node(channel).key_state(request).await?.into_inner())
            }
        };
        // Ask half of the nodes, so that a lagging one does not hide the newest order.
        let outcome = self.pool.read(Read::Direct, &nodes, deadline, call).await;
        unless_denied(outcome.answers, outcome.failures, nodes.len())
    }
}

/// Returns the answers of so many `nodes`, unless they are fewer than half and another node denies the
/// question. A few nodes may have missed the end of a grant, and then also the state that came after it.
fn unless_denied<T>(
    answers: Vec<T>,
    mut failures: Vec<(NodeIndex, Fault)>,
    nodes: usize,
) -> Result<Vec<T>, Fault> {
    if answers.is_empty() {
        return Err(most_informative(failures));
    }
    failures.retain(|(_, fault)| fault.kind == FaultKind::PermissionDenied);
    if answers.len() < Read::Direct.quorum(nodes) && !failures.is_empty() {
        return Err(most_informative(failures));
    }
    Ok(answers)
}

/// Fetches a node's roster chain, oldest roster first.
pub(super) async fn fetch_chain(channel: Channel, reading: Reading) -> Result<Vec<Vec<u8>>, Fault> {
    let mut node = bounded!(OrdersClient::new(channel), MAX_CEREMONY_BYTES);
    let mut chain = Vec::new();
    loop {
        // Versions count from 1 without gaps, so the length is the newest version received.
        let after = u32::try_from(chain.len()).unwrap_or(u32::MAX);
        let request = reading.request(v1::RosterRequest { after })?;
        let page = node.get_roster(request).await?.into_inner();
        // The node's claimed version alone must not keep this loop running.
        let ended = page.rosters.is_empty() || chain.len() > MAX_CHAIN;
        super::rosters::add(&mut chain, page.rosters)?;
        if ended || chain.len() >= page.version as usize {
            return Ok(chain);
        }
    }
}

impl Transport for NodesTransport {
    fn party(&self) -> String {
        "a node".into()
    }

    fn is_relay(&self) -> bool {
        false
    }

    /// Returns the longest chain, valid or not. The client chooses from `roster_chains` instead.
    fn rosters(&self, deadline: Deadline) -> BoxFuture<'_, Result<RosterChain, Fault>> {
        Box::pin(async move {
            let chains = self.roster_chains(deadline).await?;
            Ok(chains.into_iter().max_by_key(Vec::len).unwrap_or_default())
        })
    }

    /// Fetches the chains of half of the nodes.
    fn roster_chains(&self, deadline: Deadline) -> BoxFuture<'_, Result<Vec<RosterChain>, Fault>> {
        Box::pin(async move {
            let nodes = self.pool.indices();
            let reading = Reading::new(&self.statements, deadline).await;
            let call = |_: NodeIndex, channel: Channel| fetch_chain(channel, reading.clone());
            let outcome = self.pool.read(Read::Direct, &nodes, deadline, call).await;
            if outcome.answers.is_empty() {
                return Err(most_informative(outcome.failures));
            }
            Ok(outcome.answers.into_iter().map(|(_, chain)| chain).collect())
        })
    }

    fn follow(&self, roster: &Roster) {
        let peer =
            |n: &NodeEntry| Peer { index: n.index, endpoint: n.endpoint.clone(), key: n.identity };
        if let Err(error) = self.pool.set_peers(roster.nodes.iter().map(peer)) {
            tracing::warn!(target: "quorate_client::network::api::nodes", %error, "the nodes of a newer roster cannot be dialled");
        }
    }

    /// Asks half of the nodes, so that a lying or lagging one does not decide alone.
    fn key(
        &self,
        name: KeyName,
        version: Option<KeyVersion>,
        _fresh: bool,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Vec<Records>, Fault>> {
        Box::pin(async move {
            let nodes = self.pool.indices();
            let reading = Reading::new(&self.statements, deadline).await;
            let call = |_: NodeIndex, channel: Channel| {
                let name = name.to_string();
                let reading = reading.clone();
                async move {
                    // On the wire, version 0 asks for the newest.
                    let version = version.map_or(0, KeyVersion::get);
                    let request =
                        reading.request(v1::GetKeyRequest { name, version, fresh: true })?;
                    Ok(records(node(channel).get_key(request).await?.into_inner()))
                }
            };
            let outcome = self.pool.read(Read::Direct, &nodes, deadline, call).await;
            // One answer is enough to go on, since the caller verifies the records.
            if outcome.answers.is_empty() {
                return Err(without_record(&name, nodes.len(), outcome.failures));
            }
            Ok(outcome.answers.into_iter().map(|(_, record)| record).collect())
        })
    }

    fn seal_part(
        &self,
        request: v1::SealRequest,
        known: Seal,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Vec<u8>, Fault>> {
        Box::pin(async move {
            let statements = self.statements.for_request(deadline).await;
            let part = request.part;
            let is_valid = move |bytes: &[u8]| known.clone().add(part, bytes).is_ok();
            self.pool.read_seal(&request, &statements, is_valid, deadline).await
        })
    }

    fn board(
        &self,
        node: quorate_types::NodeIndex,
        call: Vec<u8>,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Vec<u8>, Fault>> {
        Box::pin(self.pool.call_board(node, call, deadline))
    }

    fn news(
        &self,
        node: quorate_types::NodeIndex,
        question: Vec<u8>,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Vec<u8>, Fault>> {
        Box::pin(self.pool.ask_news(node, question, deadline))
    }

    fn canaries(
        &self,
        request: v1::CanariesRequest,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<v1::CanariesResponse, Fault>> {
        Box::pin(async move {
            let statements = self.statements.for_request(deadline).await;
            self.pool.exchange_canaries(&request, &statements, deadline.within(PROBE_TIMEOUT)).await
        })
    }

    fn attest(
        &self,
        request: v1::AttestRequest,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<v1::AttestResponse, Fault>> {
        Box::pin(async move {
            let statements = self.statements.for_request(deadline).await;
            self.pool.attest_key(&request, &statements, deadline.within(PROBE_TIMEOUT)).await
        })
    }

    fn cluster_status(&self, deadline: Deadline) -> BoxFuture<'_, Result<ClusterStatus, Error>> {
        Box::pin(async move { Ok(self.timed_status(deadline).await?.0) })
    }

    /// Lists the nodes that answer.
    fn timed_status(&self, deadline: Deadline) -> BoxFuture<'_, Result<TimedStatus, Error>> {
        Box::pin(async move {
            let reading = Reading::new(&self.statements, deadline).await;
            let call = |_: NodeIndex, channel: Channel| {
                let request = reading.request(v1::NodeStatusRequest {});
                async move { Ok(node(channel).status(request?).await?.into_inner()) }
            };
            let outcome = self.pool.read(Read::Report, &self.pool.indices(), deadline, call).await;
            if outcome.answers.is_empty() {
                return Err(Error::party(&self.party(), most_informative(outcome.failures)));
            }
            let clocks = clocks(outcome.answers.iter().map(|(_, health)| health));
            // A node reports on itself only, whichever index it states.
            let nodes = outcome.answers.into_iter().map(|(index, health)| NodeStatus {
                node: index.get().into(),
                reachable: true,
                ..health.into()
            });
            Ok((ClusterStatus { nodes: nodes.collect(), ..ClusterStatus::default() }, clocks))
        })
    }

    fn uses(
        &self,
        node: NodeIndex,
        query: SignedBytes,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<SignedBytes, Fault>> {
        Box::pin(async move {
            let request = uses::request(node, query, self.statements.for_request(deadline).await);
            let call = |_, channel| uses::read(channel, request.clone(), deadline);
            let mut outcome = self.pool.ask_all(&[node], deadline, call).await;
            outcome
                .answers
                .pop()
                .map(|(_, page)| page)
                .ok_or_else(|| most_informative(outcome.failures))
        })
    }

    /// Merges the lists of all nodes, since each knows only its own keys.
    fn keys_page(
        &self,
        after: String,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<KeysPage, Error>> {
        Box::pin(async move {
            let reading = Reading::new(&self.statements, deadline).await;
            let call = |_: NodeIndex, channel: Channel| {
                let request =
                    reading.request(v1::ListKeysRequest { page_size: 0, after: after.clone() });
                async move { Ok(node(channel).list_keys(request?).await?.into_inner()) }
            };
            let outcome = self.pool.read(Read::Report, &self.pool.indices(), deadline, call).await;
            if outcome.answers.is_empty() {
                return Err(Error::party(&self.party(), most_informative(outcome.failures)));
            }
            let pages = outcome.answers.into_iter().map(|(_, page)| ListedPage::from(page).into());
            Ok(merge_pages(pages.collect()))
        })
    }

    fn key_state(
        &self,
        name: KeyName,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<KeyStates, Fault>> {
        Box::pin(async move {
            let mut merged = KeyStates::default();
            for (node, answer) in self.orders_about(&name, deadline).await? {
                let mut states = key_states(answer);
                // A node may report only about itself.
                states.nodes.retain(|n| n.node == node);
                merged.orders.append(&mut states.orders);
                merged.nodes.append(&mut states.nodes);
            }
            Ok(merged)
        })
    }

    fn access(
        &self,
        name: KeyName,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Vec<Vec<u8>>, Fault>> {
        Box::pin(async move {
            let answers = self.orders_about(&name, deadline).await?;
            Ok(answers.into_iter().flat_map(|(_, answer)| answer.access).collect())
        })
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
        question: Question,
        statements: Vec<Vec<u8>>,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<(Replies, Details), Fault>> {
        self.evaluate_divided(question, statements, Divisor::ONE, deadline)
    }

    fn evaluate_divided(
        &self,
        question: Question,
        statements: Vec<Vec<u8>>,
        divisor: Divisor,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<(Replies, Details), Fault>> {
        Box::pin(async move {
            let nodes: Vec<NodeIndex> = (question.committee.iter().copied())
                .filter(|i| !question.avoid.contains(i))
                .collect();
            let request = v1::NodeEvaluateRequest {
                head: question.head.to_vec(),
                signature: question.signature.0.to_vec(),
                items: question.items.to_vec(),
                statements,
                divisor: divisor.get(),
            };
            let call = |_: NodeIndex, channel: Channel| {
                let request = request.clone();
                async move { Ok(node(channel).evaluate(deadline.request(request)?).await?.into_inner()) }
            };
            // ECDSA signers exchange letters first. In direct mode this client carries them.
            let mut outcome = match signers_with_rounds(&request) {
                Some(signers) => self.pool.carry_rounds(&signers, &request, deadline).await,
                None => self.pool.ask(&nodes, question.want, deadline, call).await,
            };
            let details = details(outcome.answers.iter_mut().map(|(_, answer)| answer));
            // TLS proved which node answered, so ignore the label that the node chose.
            let answers = outcome.answers.into_iter().filter_map(|(i, answer)| {
                Some(Reply { node: u32::from(i.get()), ..reply(answer)? })
            });
            let replies = Replies {
                answers: answers.collect(),
                failures: (outcome.failures.into_iter())
                    .map(|(i, fault)| (u32::from(i.get()), fault.reason().to_owned()))
                    .collect(),
            };
            Ok((replies, details))
        })
    }
}

/// Picks a decision if any node made one: "not found" explains more than "unreachable".
fn most_informative(failures: Vec<(NodeIndex, Fault)>) -> Fault {
    let mut faults: Vec<Fault> = failures.into_iter().map(|(_, fault)| fault).collect();
    // `false` sorts first, so decisions come before outages. Another key may mean a newer roster.
    faults.sort_by_key(|f| (!f.kind.is_decision(), f.kind != FaultKind::WrongPeer));
    faults
        .into_iter()
        .next()
        .unwrap_or_else(|| Fault::new(FaultKind::Unavailable, "no node answered in time"))
}

/// Explains why none of so many nodes has shown a key.
fn without_record(name: &KeyName, nodes: usize, failures: Vec<(NodeIndex, Fault)>) -> Fault {
    let answered = failures.iter().filter(|(_, fault)| fault.kind == FaultKind::NotFound).count();
    let fault = most_informative(failures);
    // Nodes do not tell clients which keys are ordered.
    let doubt = Absence { nodes, answered, unordered: 0 }.doubt(name);
    doubt.filter(|_| fault.kind == FaultKind::NotFound).unwrap_or(fault)
}

/// Joins several nodes' pages, and keeps the newest version of each key.
fn merge_pages(pages: Vec<KeysPage>) -> KeysPage {
    // Names beyond the shortest page wait for the next one, or that node's names would be skipped.
    let next = pages.iter().filter_map(|page| page.next.clone()).min();
    let mut keys: Vec<_> = pages.into_iter().flat_map(|page| page.keys).collect();
    keys.retain(|key| next.as_ref().is_none_or(|last| key.name <= *last));
    // `dedup_by` keeps the first of each name, so the highest version is sorted first.
    keys.sort_by(|a, b| a.name.cmp(&b.name).then(b.version.cmp(&a.version)));
    keys.dedup_by(|a, b| a.name == b.name);
    KeysPage { keys, next }
}

fn node(channel: Channel) -> NodeClient<Channel> {
    // Answers under several epochs may be larger than a request.
    bounded!(NodeClient::new(channel), MAX_CEREMONY_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_answers_do_not_outvote_a_denial() {
        let read = |answers: u16, fault: Fault| {
            let failures = (answers + 1..=5).map(|i| (NodeIndex::new(i).unwrap(), fault.clone()));
            unless_denied(Vec::from_iter(0..answers), failures.collect(), 5).map_err(|f| f.kind)
        };
        for answers in 0..3 {
            assert_eq!(read(answers, Fault::not_granted()), Err(FaultKind::PermissionDenied));
        }
        assert!(read(3, Fault::not_granted()).is_ok(), "two nodes have missed a new grant");
        assert!(read(1, Fault::unavailable("down")).is_ok(), "an outage denies nothing");
    }
}
