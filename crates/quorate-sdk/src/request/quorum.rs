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

/// Partials for every item from exactly `t` nodes of one epoch, or from more for a hybrid key.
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
        self.group_combiner(threshold, &(0..self.partials.len()).collect::<Vec<_>>())
    }

    /// Returns every group of `size` answers, as their positions. A hybrid key has at most 7.
    pub(crate) fn groups(&self, size: usize) -> impl Iterator<Item = Vec<usize>> + use<> {
        let count = self.partials.len();
        let sets = (0..1_usize << count).filter(move |set| set.count_ones() as usize == size);
        sets.map(move |set| (0..count).filter(|at| set >> at & 1 == 1).collect())
    }

    /// Returns the answers of a group.
    pub(crate) fn only(&self, group: &[usize]) -> Self {
        let partials = group.iter().map(|at| self.partials[*at].clone()).collect();
        Self { epoch: self.epoch, partials, divisors: self.divisors.clone() }
    }

    /// Returns one word of each answer of a group.
    pub(crate) fn words(&self, group: &[usize], word: usize) -> Partials {
        Zeroizing::new(group.iter().map(|at| self.partials[*at].1[word]).collect())
    }

    /// Returns the combiner for a group of `t` answers.
    pub(crate) fn group_combiner(
        &self,
        threshold: Threshold,
        group: &[usize],
    ) -> Result<Combiner, OpenError> {
        let nodes: Vec<NodeIndex> = group.iter().map(|at| self.partials[*at].0).collect();
        Ok(Combiner::new(threshold, &nodes)?.divided(|node| self.divisors[&node]))
    }

    /// Returns whether a node is in this quorum with an answer that does not match this plain one.
    /// The words after the partials of the `items` are never divided.
    pub(super) fn contradicts(&self, node: NodeIndex, plain: &Partials, items: usize) -> bool {
        let node_partials = self.partials.iter().filter(|(other, _)| *other == node);
        // Multiply the divisor back in, since partials with a proof of their own are never divided.
        node_partials.flat_map(|(_, partials)| partials.iter().zip(plain.iter()).enumerate()).any(
            |(at, (word, plain))| match at < items {
                true => self.divisors[&node].restore(word) != Some(*plain),
                false => word != plain,
            },
        )
    }
}
