//! Relays a bundle of requests with one turn, one choice of nodes and one message for each node.
//!
//! A node that grants any request has answered. The client itself takes the others to further nodes,
//! so a request that is refused delays no other.

use super::{Errand, Message, Relay, admission::Demand};
use futures_util::future::join_all;
use quorate_rpc::{
    Deadline, Fault, Peer, Pipeline, bundle,
    v1::{
        Bundle, BundleResponse, BundledAnswer, BundledRequest, NodeBundle, NodeEvaluateRequest,
        node_answer::Outcome,
    },
};
use quorate_types::{Format, HeadWithClaims, NodeIndex, Operation};
use std::sync::Arc;

impl Relay {
    /// Relays a [checked](bundle::check) bundle to the committee that it names, or declines it.
    pub(crate) async fn evaluate_bundle(
        &self,
        peer: Peer,
        mut bundle: Bundle,
        deadline: Deadline,
    ) -> Result<BundleResponse, Fault> {
        let threshold = bundle.threshold as usize;
        let members = self.in_roster(&bundle.committee);
        // No key is looked up, so none delays the others. But only a single request, with its verified
        // record, may create a committee's queue: a caller could otherwise invent a queue for itself.
        let Some(members) = members.filter(|m| self.admission.knows(&peer.key, m, threshold))
        else {
            return Ok(BundleResponse { declined: true, ..BundleResponse::default() });
        };
        let (mut demands, mut has_other_signers) = (Vec::new(), true);
        for BundledRequest { head, items, .. } in &bundle.requests {
            let parsed =
                HeadWithClaims::from_bytes(head).map_err(|e| Fault::invalid(e.to_string()))?;
            has_other_signers &= parsed.head.operation == Operation::Sign;
            demands.push(Demand::new(Some(peer), &parsed.head, items));
        }
        let demand = demands.into_iter().reduce(Demand::and).expect("a bundle is not empty");
        let avoid = std::mem::take(&mut bundle.avoid).into_iter().collect();
        let (want, message) = (bundle.want as usize, Arc::new(bundle));
        let errand = Errand { message, demand, avoid, want, has_other_signers, deadline };
        let (nodes, failures) = self.ask_in_turn(members, threshold, &errand).await?;
        Ok(BundleResponse { nodes, failures, declined: false })
    }

    /// Returns the nodes with these numbers, if the roster has all of them.
    fn in_roster(&self, numbers: &[u32]) -> Option<Vec<NodeIndex>> {
        let mut nodes = self.nodes.all();
        nodes.retain(|node| numbers.contains(&node.get().into()));
        (nodes.len() == numbers.len()).then_some(nodes)
    }
}

impl Message for Bundle {
    type Answer = NodeBundle;

    async fn send(
        &self,
        node: NodeIndex,
        pipeline: &Pipeline,
        deadline: Deadline,
    ) -> Result<NodeBundle, Fault> {
        let node = u32::from(node.get());
        // A node with a session has the card, unless it has restarted or a day has passed.
        for sends_card in [!self.sessions.contains_key(&node), true] {
            let message = || for_node(self, node, sends_card);
            match pipeline.send_bundle(message, deadline).await? {
                Some(BundleResponse { declined: true, .. }) => {}
                Some(mut response) => return Ok(response.nodes.pop().unwrap_or_default()),
                None => return send_singly(self, node, pipeline, deadline).await,
            }
        }
        Err(Fault::unavailable("the node declines a bundle with its card"))
    }

    fn summary(bundle: &NodeBundle) -> (u32, Option<bool>) {
        (bundle.node, bundle.answers.iter().filter_map(has_partials).max())
    }
}

/// Returns whether a node has granted or refused a request; `None` if it has failed.
pub(crate) fn has_partials(bundled: &BundledAnswer) -> Option<bool> {
    bundled.answer.as_ref().map(|answer| !matches!(answer.outcome, Some(Outcome::Refusal(_))))
}

fn for_node(bundle: &Bundle, node: u32, sends_card: bool) -> Bundle {
    Bundle {
        requests: bundle.requests.clone(),
        statements: bundle.statements.clone(),
        card: if sends_card { bundle.card.clone() } else { Vec::new() },
        sessions: bundle.sessions.get(&node).map(|name| (node, name.clone())).into_iter().collect(),
        divisor: bundle.divisor,
        ..Bundle::default()
    }
}

/// Unpacks a bundle for a node of an earlier release, whose answers then have a seal each.
async fn send_singly(
    bundle: &Bundle,
    node: u32,
    pipeline: &Pipeline,
    deadline: Deadline,
) -> Result<NodeBundle, Fault> {
    let mut calls = Vec::new();
    for BundledRequest { head, signature, items, divisor, .. } in bundle.requests.clone() {
        let statements = bundle.statements.iter().chain([&bundle.card]).cloned().collect();
        let request = NodeEvaluateRequest { head, signature, items, statements, divisor };
        calls.push(async move { pipeline.ask_node(&request, deadline).await });
    }
    Ok(NodeBundle { node, answers: bundle::answers(join_all(calls).await)?, sealed: Vec::new() })
}
