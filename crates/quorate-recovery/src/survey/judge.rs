//! Applies the rules of belief with the seals that have survived.

use crate::{marks::is_lost_name, remains::Remains};
use quorate_types::{
    Cluster, Hash, KeyName, VerifiedEpoch, VerifiedKey, VerifiedOrder,
    authority::{Seal, belief::Belief},
};
use std::collections::BTreeSet;

pub(super) struct Judge {
    /// The chain with its newest seal. If parts of that are lost, then also the chain as it was before,
    /// back to a whole seal: otherwise a lost file would void the keys.
    chains: Vec<(Cluster, Seal)>,
    adopted: Vec<KeyName>,
    /// Whether a key that only its adoption brings back also keeps its later epochs and orders.
    adopts_history: bool,
}

impl Judge {
    pub(super) fn new(
        cluster: &Cluster,
        remains: &Remains,
        adopted: &[KeyName],
        adopts_history: bool,
    ) -> Self {
        let mut chains = Vec::new();
        let mut next = Some(cluster.clone());
        while let Some(cluster) = next {
            let seal = remains.seal(&cluster);
            let before = &cluster.chain()[..cluster.sealing_roster().version as usize - 1];
            next = seal.missing().and_then(|_| Cluster::from_genesis(before).ok());
            chains.push((cluster, seal));
        }
        Self { chains, adopted: adopted.to_vec(), adopts_history }
    }

    pub(super) fn lacks_seal(&self) -> bool {
        self.chains.len() > 1
    }

    pub(super) fn is_sealed(&self, entry: &Hash) -> bool {
        self.any(|belief| belief.is_sealed(entry))
    }

    pub(super) fn order(&self, order: &VerifiedOrder) -> bool {
        // A signature of former operators alone gives nobody access to an adopted key.
        order.order().chain().is_some_and(|c| c.key().is_some_and(|key| self.adopted.contains(key)))
            || self.any(|belief| belief.order(order))
    }

    pub(super) fn birth(&self, birth: &VerifiedKey) -> bool {
        self.adopts(&birth.public().key) || self.is_current(birth)
    }

    pub(super) fn adopts(&self, key: &KeyName) -> bool {
        self.adopted.contains(key)
    }

    /// Returns whether a version is believed without being adopted.
    pub(super) fn is_current(&self, birth: &VerifiedKey) -> bool {
        self.any(|belief| belief.birth(birth))
    }

    /// Returns whether a version comes back on the word of former signers, with its history.
    pub(super) fn returns(&self, birth: &VerifiedKey) -> bool {
        self.adopts_history && self.adopts(&birth.public().key) && !self.is_current(birth)
    }

    pub(super) fn lost_names(&self) -> BTreeSet<Hash> {
        self.chains
            .iter()
            .flat_map(|(_, seal)| seal.entries())
            .copied()
            .filter(is_lost_name)
            .collect()
    }

    pub(super) fn epoch(&self, birth: &VerifiedKey, epoch: &VerifiedEpoch) -> bool {
        self.returns(birth) || self.any(|belief| belief.epoch(birth, epoch))
    }

    fn any(&self, believes: impl Fn(Belief<'_>) -> bool) -> bool {
        self.chains.iter().any(|(cluster, seal)| believes(Belief::new(cluster, seal)))
    }
}
