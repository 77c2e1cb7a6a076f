//! The partials of a quorum, ready to be combined.

use quorate_crypto::{
    Threshold,
    tdh2::{Combiner, Divisor, OpenError},
};
use quorate_types::{EpochName, NodeIndex};
use std::collections::BTreeMap;
use zeroize::Zeroizing;

/// One node's partials, one for each item. They are secret: those of `t` nodes give the result.
pub(crate) type Partials = Zeroizing<Vec<[u8; 32]>>;

/// Partials for every item from exactly `t` nodes of one epoch.
pub(crate) struct Quorum {
    pub(crate) epoch: EpochName,
    pub(crate) partials: Vec<(NodeIndex, Partials)>,
    /// The number by which each of these nodes has divided its partials.
    pub(super) divisors: BTreeMap<NodeIndex, Divisor>,
}

impl Quorum {
    /// Returns the partials of one item, in the order of the nodes.
    pub(crate) fn item_partials(&self, item: usize) -> Partials {
        Zeroizing::new(self.partials.iter().map(|(_, partials)| partials[item]).collect())
    }

    /// Returns the combiner for all items, whose coefficients depend only on the nodes.
    pub(crate) fn combiner(&self, threshold: Threshold) -> Result<Combiner, OpenError> {
        let nodes: Vec<NodeIndex> = self.partials.iter().map(|(node, _)| *node).collect();
        Ok(Combiner::new(threshold, &nodes)?.divided(|node| self.divisors[&node]))
    }

    /// Returns whether a node is in this quorum with partials that do not match these plain ones.
    pub(super) fn contradicts(&self, node: NodeIndex, plain: &Partials) -> bool {
        let node_partials = self.partials.iter().filter(|(other, _)| *other == node);
        // Multiply the divisor back in, since proved partials are never divided.
        node_partials
            .flat_map(|(_, partials)| partials.iter().zip(plain.iter()))
            .any(|(partial, plain)| self.divisors[&node].restore(partial) != Some(*plain))
    }
}
