//! A cluster before and after a sealed roster that replaces its operators and retires nodes.

use crate::{bits, fixtures::*, has};
use quorate_types::{
    authority::{Seal, belief::Belief, proof::Claim, seal::founding_nonce},
    *,
};
use std::collections::BTreeSet;

/// The operators who sign under the first roster, and whom the second removes.
pub(crate) const FORMER: &[u8] = &[101, 102];
/// The operators who sign under the second roster.
pub(crate) const NEWEST: &[u8] = &[104, 105];
/// The nodes of the first roster. Models count them from 0.
pub(crate) const NODES: usize = 9;

/// What a party knows of the rosters.
#[derive(Clone)]
pub(crate) struct View {
    pub(crate) cluster: Cluster,
    seal: Seal,
}

impl View {
    pub(crate) fn first() -> Self {
        let entry = |i: u16| NodeEntry {
            index: index(i),
            name: format!("node-{i}").parse().unwrap(),
            endpoint: format!("127.0.0.1:{}", 7400 + i).parse().unwrap(),
            identity: public(i as u8),
            ..node(1)
        };
        let nodes = (1..=NODES as u16).map(entry).collect();
        let cluster = cluster_of(&Roster { nodes, nonce: founding_nonce([7; 32]), ..genesis() });
        Self { seal: cluster.seal(), cluster }
    }

    /// Adds the roster that seals `entries`, has other operators, and lacks the `retired` nodes.
    pub(crate) fn sealed(&self, entries: &BTreeSet<Hash>, retired: u16) -> Self {
        let seal = Seal::new(entries).unwrap();
        let mut roster = Roster {
            version: 2,
            previous: self.cluster.roster_hash(),
            nonce: seal.nonce(),
            operators: (3..=5).map(operator).collect(),
            ..self.cluster.roster().clone()
        };
        roster.nodes.retain(|node| !has(retired, usize::from(node.index.get()) - 1));
        let signed = sign_roster(&roster, self.cluster.fingerprint(), FORMER);
        Self { cluster: self.cluster.extended(&[signed]).unwrap().unwrap(), seal }
    }

    pub(crate) fn belief(&self) -> Belief<'_> {
        Belief::new(&self.cluster, &self.seal)
    }

    /// Returns whether the acknowledgements of these nodes prove a claim.
    pub(crate) fn proves(&self, claim: Claim, committee: &Committee, nodes: u16) -> bool {
        let nodes = bits(nodes).map(|at| index(at as u16 + 1)).collect();
        claim.shortfall(committee, self.cluster.roster(), &nodes).is_none()
    }
}

pub(crate) fn committee_of(nodes: u16, t: usize) -> Committee {
    committee(&bits(nodes).map(|at| at as u16 + 1).collect::<Vec<_>>(), t as u16)
}
