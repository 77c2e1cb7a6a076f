//! Finds out what seized shares yield, by interpolating them against the public key.
//!
//! For shares `s_i` and Lagrange coefficients `λ_i`, `Σ λ_i·s_i` is the private key exactly if
//! `Σ λ_i·(s_i·B)` is the public key. The drill computes the second sum, which is no secret.

use quorate_crypto::{group::Element, sharing::interpolate, subsets::agreement};
use quorate_node::node::SeizedShare;
use quorate_types::{EpochPublic, NodeIndex, Purpose};
use std::collections::BTreeMap;

/// The seized shares of one epoch of a key version.
pub(super) struct Haul {
    pub(super) public: EpochPublic,
    points: Vec<(NodeIndex, Element)>,
}

impl Haul {
    /// Groups shares by epoch, since each epoch has another polynomial. The hauls that lack the
    /// fewest shares come first.
    pub(super) fn group(shares: Vec<(NodeIndex, SeizedShare)>) -> Vec<Self> {
        let mut hauls = BTreeMap::new();
        for (node, SeizedShare { public, point, .. }) in shares {
            // An epoch is identified by its bundle too, since the number alone need not be unique.
            let id = (public.key.clone(), public.version, public.epoch.number, public.epoch.bundle);
            hauls
                .entry(id)
                .or_insert(Self { public, points: Vec::new() })
                .points
                .push((node, point));
        }
        let mut hauls: Vec<Self> = hauls.into_values().collect();
        hauls.sort_by_key(Self::lacks);
        hauls
    }

    pub(super) fn holders(&self) -> Vec<NodeIndex> {
        self.points.iter().map(|(node, _)| *node).collect()
    }

    pub(super) fn threshold(&self) -> usize {
        self.public.committee.threshold().as_usize()
    }

    /// The seats that the holders have of a hybrid version; none for other keys.
    pub(super) fn seats(&self) -> impl Iterator<Item = usize> {
        let committee = &self.public.committee;
        self.points.iter().filter_map(|(node, _)| committee.seating().and(committee.seat(*node)))
    }

    /// Returns whether so many nodes can unwrap, and are too few to wrap the drill's text first.
    pub(super) fn only_unwraps(&self, nodes: usize) -> bool {
        let layout =
            self.public.committee.layout().filter(|_| self.public.purpose == Purpose::Wrap);
        layout.is_some_and(|layout| (self.threshold()..agreement(layout)).contains(&nodes))
    }

    /// The number of further nodes that a use needs.
    pub(super) fn lacks(&self) -> usize {
        self.threshold().saturating_sub(self.points.len())
    }

    /// The members whose shares were not seized.
    pub(super) fn others(&self) -> impl Iterator<Item = NodeIndex> {
        let holders = self.holders();
        self.public.committee.indices().filter(move |node| !holders.contains(node))
    }

    /// Returns whether the first `count` shares interpolate to the key. The threshold plays no part
    /// here.
    pub(super) fn yields_key(&self, count: usize) -> bool {
        self.is_key(&self.points[..count])
    }

    /// The control: whether `t` points give the key, with the other members' public points in place
    /// of missing shares. Without it, misread shares would look like a safe key.
    pub(super) fn passes_control(&self) -> bool {
        let Ok(commitments) = self.public.decode_commitments() else { return false };
        let unseized = self.others().map(|node| (node, commitments.verifying_key(node)));
        let mut points = self.points.clone();
        points.extend(unseized.take(self.lacks()));
        self.is_key(&points)
    }

    fn is_key(&self, points: &[(NodeIndex, Element)]) -> bool {
        interpolate(points).is_some_and(|point| point.encode() == *self.public.public_key())
    }
}
