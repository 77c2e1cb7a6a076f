//! The roster chains that nodes follow. There are several if rosters have forked.

use crate::{operator::Operator, timing::ROSTER_EXCHANGE_TIMEOUT};
use quorate_rpc::Deadline;
use quorate_sdk::{Error, NodesTransport};
use quorate_types::{Cluster, Format, NodeIndex, SignedRoster};

/// A roster chain with the nodes that follow it.
#[derive(Clone, Debug)]
pub struct Branch {
    /// The longest chain that any node of the branch knows.
    pub cluster: Cluster,
    /// The reachable nodes that follow this branch.
    pub nodes: Vec<NodeIndex>,
}

impl Operator {
    /// Asks the nodes directly for their chains. There is one branch unless rosters have forked,
    /// and the first is always this home's.
    ///
    /// # Errors
    /// [`Error::Invalid`] for nodes that cannot be dialled at all.
    pub async fn branches(&self) -> Result<Vec<Branch>, Error> {
        let known = self.cluster();
        let mut branches = vec![Branch { cluster: Cluster::clone(&known), nodes: Vec::new() }];
        // A coordinator follows one branch itself, so it cannot show the others.
        let nodes = NodesTransport::new(self.identity(), known.roster())?;
        for (node, chain) in nodes.chains(Deadline::after(ROSTER_EXCHANGE_TIMEOUT)).await {
            let chain: Result<Vec<_>, _> =
                chain.iter().map(|bytes| SignedRoster::from_bytes(bytes)).collect();
            // A branch needs operators' signatures, so a lying node cannot invent a fork.
            let verified = chain.ok().and_then(|c| Cluster::verify(known.fingerprint(), &c).ok());
            match verified {
                Some(cluster) => join(&mut branches, node, cluster),
                None => {
                    tracing::warn!(target: "quorate_client::operator::branches", %node, "a node shows a roster chain that does not verify")
                }
            }
        }
        Ok(branches)
    }

    /// Delivers a chain that ends a fork to the nodes on the discarded branch. They get it before
    /// any other party, because they may have to refuse it.
    ///
    /// # Errors
    /// [`Error::Party`] with the first node's reason.
    pub async fn end_fork(&self, chain: &[SignedRoster]) -> Result<(), Error> {
        let ended = Cluster::verify(self.cluster().fingerprint(), chain)?;
        let discarded = self.branches().await?.into_iter();
        // A branch that merely lags does not conflict with the chain, and is left alone.
        let discarded = discarded.filter(|branch| branch.cluster.fork(&ended).is_some());
        let discarded: Vec<NodeIndex> = discarded.flat_map(|branch| branch.nodes).collect();
        let nodes = NodesTransport::new(self.identity(), self.cluster().roster())?;
        // Every node has the first roster.
        let later = chain.get(1..).unwrap_or_default();
        let refused =
            nodes.put_rosters(&discarded, later, Deadline::after(ROSTER_EXCHANGE_TIMEOUT)).await;
        match refused.into_iter().next() {
            Some((node, fault)) => Err(Error::party(&format!("node {node}"), fault)),
            None => Ok(()),
        }
    }
}

/// Adds a node to the branch that agrees with its chain, or starts a new branch.
fn join(branches: &mut Vec<Branch>, node: NodeIndex, cluster: Cluster) {
    let Some(branch) = branches.iter_mut().find(|b| b.cluster.fork(&cluster).is_none()) else {
        branches.push(Branch { cluster, nodes: vec![node] });
        return;
    };
    branch.nodes.push(node);
    // Nodes of one branch may lag. The longest chain represents it.
    if cluster.roster().version > branch.cluster.roster().version {
        branch.cluster = cluster;
    }
}
