//! Combines each node's report of its health with the coordinator's own observations.

use super::Nodes;
use crate::{clock::now, nodes::clocks};
use quorate_quorum::reads::Read;
use quorate_rpc::{
    Deadline, Fault, MAX_REQUEST_BYTES, bounded,
    v1::{NodeHealth, NodeStatusRequest, node_client::NodeClient},
};
use quorate_types::{NodeIndex, Split};
use std::collections::BTreeMap;

impl Nodes {
    /// Returns the health of every node of the roster, including unreachable ones.
    pub(crate) async fn health(&self, deadline: Deadline) -> Vec<NodeHealth> {
        let outcome = self
            .pool
            .read(Read::Report, &self.all(), deadline, |_, channel| async move {
                let request = deadline.request(NodeStatusRequest {})?;
                let mut node = bounded!(NodeClient::new(channel), MAX_REQUEST_BYTES);
                Ok(node.status(request).await?.into_inner())
            })
            .await;
        let mut reports: BTreeMap<NodeIndex, NodeHealth> = outcome.answers.into_iter().collect();
        clocks::compare(reports.values_mut(), now());
        let failed: BTreeMap<NodeIndex, Fault> = outcome.failures.into_iter().collect();
        // A node in quarantine should not have to wait for its next regular visit.
        self.request_visits(
            reports.iter().filter(|(_, h)| h.quarantine == "waiting").map(|(n, _)| *n),
        );
        let cluster = self.cluster();
        // Go by the roster, not by the answers, so that silent nodes get an entry too.
        let nodes =
            cluster.roster().nodes.iter().map(|node| {
                self.describe(node, reports.remove(&node.index), failed.get(&node.index))
            });
        nodes.collect()
    }

    fn describe(
        &self,
        node: &quorate_types::NodeEntry,
        report: Option<NodeHealth>,
        fault: Option<&Fault>,
    ) -> NodeHealth {
        let latency = self.pool.health(node.index).and_then(|h| h.latency());
        let split = self.split(node.index);
        // Names and places come from the roster, so that a node cannot misstate them.
        NodeHealth {
            node: u32::from(node.index.get()),
            name: node.name.to_string(),
            endpoint: node.endpoint.to_string(),
            provider: node.provider.to_string(),
            location: node.location.to_string(),
            home: node.home.to_string(),
            reachable: report.is_some(),
            latency_micros: latency.map_or(0, |l| u32::try_from(l.as_micros()).unwrap_or(u32::MAX)),
            detail: if self.is_forked(node.index) {
                FORKED.to_owned()
            } else {
                detail(report.as_ref(), fault, split, node.index)
            },
            quarantine: match (split, &report) {
                // An alarm known here overrides the node's own report.
                (Some(split), _) => split.id().to_owned(),
                (None, Some(report)) => report.quarantine.clone(),
                (None, None) => String::new(),
            },
            state: report.as_ref().map_or("unreachable".into(), |o| o.state.clone()),
            keys: report.as_ref().map_or(0, |o| o.keys),
            clock: report.as_ref().map_or(0, |o| o.clock),
            version: report.map(|o| o.version).unwrap_or_default(),
        }
    }
}

/// The detail for a node on the other side of a fork of rosters.
const FORKED: &str = "it follows another roster than this coordinator: operators must choose one: \
                      quorate cluster resolve";

/// Combines a node's own detail with an alarm about its identity. A cloned node may not know of its
/// clone.
fn detail(
    report: Option<&NodeHealth>,
    failed: Option<&Fault>,
    split: Option<Split>,
    node: NodeIndex,
) -> String {
    let reported = match (report, failed) {
        (Some(report), _) => report.detail.clone(),
        (None, Some(fault)) => fault.to_string(),
        (None, None) => String::new(),
    };
    match split {
        // Add the alarm only if the node does not report it already.
        Some(split) if !reported.contains(split.as_str()) => {
            let alarm =
                format!("ALARM: {}: quorate cluster replace {node} --invite", split.as_str());
            if reported.is_empty() { alarm } else { format!("{alarm}; it says: {reported}") }
        }
        _ => reported,
    }
}
