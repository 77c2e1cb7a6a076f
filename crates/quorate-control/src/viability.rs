//! Whether a key version can be used, succeeded and moved, under all its requirements.
//!
//! Enough shares are only one requirement. A 4-of-5 key with five shares is unusable if it requires
//! canaries and three nodes have one. Reviews, `share status` and `doctor` all ask
//! [`assess`](crate::viability::assess), so that none of them counts shares alone.

mod effects;

pub use self::effects::{Effect, effects};
use crate::snapshot::{Snapshot, health::Shares};
use quorate_crypto::{seats::Layout, subsets::agreement};
use quorate_types::{Committee, CreateKey, Demands, KeyName, KeyVersion, Purpose, Roster};
use std::collections::BTreeSet;

/// Nodes, by index.
pub type Indices = BTreeSet<u32>;

/// Where a key version lives, and what it requires.
#[derive(Clone, Debug, Default)]
pub struct Placement {
    pub threshold: usize,
    pub members: Indices,
    /// The members that have their share.
    pub holders: Indices,
    /// The nodes whose administrators have frozen the key.
    pub frozen_at: Indices,
    /// The members that a ceremony needs: the standing `q`.
    pub receipts: usize,
    pub is_hybrid: bool,
    pub wraps: bool,
    pub demands: Demands,
}

/// The nodes around a key.
#[derive(Clone, Debug, Default)]
pub struct Surroundings {
    pub roster: Indices,
    /// The nodes that serve.
    pub online: Indices,
    /// The nodes with a valid canary; `None` if that is unknown.
    pub canaries: Option<Indices>,
}

/// What a use needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Requirement {
    Shares,
    /// Nodes whose administrators have not frozen the key.
    Consent,
    Canaries,
    Cosignatures,
}

/// The nodes that a version can lose before each ability ends. Below 0, it lacks that many.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Viability {
    pub spare: i64,
    /// The requirement that decides `spare`.
    pub limit: Requirement,
    /// Whether it requires canaries of which nothing is known, so that `spare` is an upper bound.
    pub is_uncertain: bool,
    /// For a version that needs more nodes to wrap than to unwrap.
    pub spare_to_wrap: Option<i64>,
    /// For a further version on the same terms.
    pub spare_to_create: i64,
    /// For a refresh.
    pub spare_to_move: i64,
    /// Whether it is hybrid and a member has left. Such a version cannot move to fewer nodes.
    pub is_stranded: bool,
}

/// Holds a version against each of its requirements.
#[must_use]
pub fn assess(version: &Placement, nodes: &Surroundings) -> Viability {
    let spare = |has: usize, needs: usize| signed(has) - signed(needs);
    let present = &version.members & &nodes.online;
    let holding = &present & &version.holders;
    // An administrator's freeze stops uses, and neither refreshes nor rotations.
    let serving = &holding - &version.frozen_at;
    let canaries = nodes.canaries.as_ref().filter(|_| version.demands.canaries);
    let answering = canaries.map_or(serving.len(), |valid| (&serving & valid).len());
    // Any node can cosign, and a node's own signature does not count.
    let cosigners = version.demands.cosignatures_among(nodes.roster.len());
    let spare_cosigners = (cosigners > 0).then(|| spare(nodes.online.len(), cosigners + 1));

    // Among equal figures, shares come first: more of them would help in any case.
    let of_shares = (spare(holding.len(), version.threshold), Requirement::Shares);
    let of_consent = (spare(serving.len(), version.threshold), Requirement::Consent);
    let of_canaries = (spare(answering, version.threshold), Requirement::Canaries);
    let of_cosigners = spare_cosigners.map(|spare| (spare, Requirement::Cosignatures));
    let (least, limit) =
        [of_consent, of_canaries].into_iter().chain(of_cosigners).fold(of_shares, Ord::min);

    let layout = Layout::new(version.threshold, version.members.len()).ok();
    let wrappers = layout.filter(|_| version.is_hybrid && version.wraps).map(agreement);
    let wrappers = wrappers.filter(|needed| *needed > version.threshold);
    let creators = if version.is_hybrid { version.members.len() } else { version.receipts };
    Viability {
        spare: least,
        limit,
        is_uncertain: version.demands.canaries && nodes.canaries.is_none(),
        spare_to_wrap: wrappers.map(|needed| spare(answering, needed).min(least)),
        spare_to_create: spare(present.len(), creators),
        spare_to_move: spare(present.len(), version.receipts).min(of_shares.0),
        is_stranded: version.is_hybrid && !version.members.is_subset(&nodes.roster),
    }
}

impl Placement {
    /// Describes a version of which every member has its share, and which demands nothing.
    #[must_use]
    pub fn new(committee: &Committee, q: u16, purpose: Purpose) -> Self {
        let members: Indices = committee.indices().map(|node| node.get().into()).collect();
        Self {
            threshold: committee.threshold().as_usize(),
            holders: members.clone(),
            members,
            receipts: q.into(),
            is_hybrid: committee.seating().is_some(),
            wraps: purpose == Purpose::Wrap,
            ..Self::default()
        }
    }

    /// Returns the version as it would be if every member had its share, and none had frozen it.
    #[must_use]
    pub fn at_full_strength(&self) -> Self {
        Self { holders: self.members.clone(), frozen_at: Indices::new(), ..self.clone() }
    }
}

impl Surroundings {
    /// Describes a roster whose nodes all serve.
    #[must_use]
    pub fn new(roster: &Roster) -> Self {
        let roster: Indices = roster.nodes.iter().map(|node| node.index.get().into()).collect();
        Self { online: roster.clone(), roster, canaries: None }
    }

    /// Returns the same nodes without their outages.
    #[must_use]
    pub fn at_full_strength(&self) -> Self {
        Self { online: self.roster.clone(), ..self.clone() }
    }
}

impl Snapshot {
    /// Returns the roster's nodes, with the outages and canaries that are known.
    #[must_use]
    pub fn surroundings(&self) -> Surroundings {
        let mut nodes = Surroundings::new(&self.roster);
        for out in self.health.nodes.iter().flatten().filter(|node| node.outage.is_some()) {
            nodes.online.remove(&out.index);
        }
        nodes.canaries = self.health.canaries.as_ref().ok().map(|all| {
            all.iter().filter(|c| c.state.holds()).map(|c| c.node.get().into()).collect()
        });
        nodes
    }

    /// Returns a version as it will be once its newest order is carried out.
    pub(crate) fn as_ordered(&self, terms: &CreateKey) -> Placement {
        self.with_requirements(
            &terms.name,
            Placement::new(&terms.committee, terms.q, terms.purpose),
        )
    }

    /// Returns a version as nodes hold it now. Without its orders, it counts as plain.
    pub(crate) fn as_held(&self, name: &KeyName, shares: &Shares) -> Placement {
        let number = KeyVersion::new(shares.version);
        let ordered =
            self.key(name).zip(number).and_then(|(key, number)| key.versions.get(&number));
        let terms = ordered.map(|v| Placement::new(&v.terms.committee, v.terms.q, v.terms.purpose));
        let held = Placement {
            threshold: shares.threshold,
            members: shares.members().collect(),
            holders: shares.serving.iter().copied().collect(),
            ..terms.unwrap_or_default()
        };
        self.with_requirements(name, held)
    }

    fn with_requirements(&self, name: &KeyName, placement: Placement) -> Placement {
        let freezes = self.freezes.iter().flatten().filter(|f| f.target.covers(Some(name), None));
        Placement {
            demands: self.state(name).map(|state| state.demands()).unwrap_or_default(),
            frozen_at: freezes.filter_map(|freeze| Some(freeze.node?.get().into())).collect(),
            ..placement
        }
    }
}

fn signed(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subset(mask: u32) -> Indices {
        (1..=5).filter(|node| mask >> (node - 1) & 1 == 1).collect()
    }

    /// Returns whether a request succeeds, node by node as the protocol has it.
    fn is_served(version: &Placement, nodes: &Surroundings, online: &Indices) -> bool {
        let answers = |node: &&u32| {
            online.contains(node)
                && (!version.demands.canaries
                    || nodes.canaries.iter().flatten().any(|n| n == *node))
                && online.iter().filter(|other| other != node).count()
                    >= version.demands.cosignatures.into()
        };
        version.holders.iter().filter(answers).count() >= version.threshold
    }

    #[test]
    fn spare_nodes_equal_those_of_a_search() {
        let shapes = [(2, 0b00111), (2, 0b11111), (3, 0b01111), (3, 0b11111), (4, 0b11111)];
        for ((threshold, members), canaries) in
            shapes.into_iter().flat_map(|s| (0..32).map(move |c| (s, c)))
        {
            for (cosignatures, online) in
                (0..5).flat_map(|w| [0b11111, 0b11110, 0b01101].map(|o| (w, o)))
            {
                let (members, mut demands) = (subset(members), Demands::default());
                (demands.canaries, demands.cosignatures) = (canaries > 0, cosignatures);
                let version = Placement {
                    threshold,
                    holders: members.clone(),
                    members,
                    demands,
                    ..Placement::default()
                };
                let nodes = Surroundings {
                    roster: subset(31),
                    online: subset(online),
                    canaries: Some(subset(canaries)),
                };
                let fatal = (0..32)
                    .map(subset)
                    .filter(|lost| !is_served(&version, &nodes, &(&nodes.online - lost)));
                let searched =
                    fatal.map(|lost| signed(lost.len()) - 1).min().expect("all can be lost");
                assert_eq!(
                    assess(&version, &nodes).spare.max(-1),
                    searched,
                    "{version:?} among {nodes:?}"
                );
            }
        }
    }

    #[test]
    fn freeze_of_a_node_stops_uses_and_no_refresh() {
        let (all, frozen_at) = (subset(31), subset(0b00011));
        let (members, holders) = (all.clone(), all.clone());
        let version = Placement {
            threshold: 3,
            members,
            holders,
            receipts: 5,
            frozen_at,
            ..Placement::default()
        };
        let found =
            assess(&version, &Surroundings { roster: all.clone(), online: all, canaries: None });
        assert_eq!((found.spare, found.limit), (0, Requirement::Consent));
        assert_eq!((found.spare_to_create, found.spare_to_move), (0, 0));
    }

    #[test]
    fn hybrid_version_without_a_member_is_stranded() {
        let members = subset(31);
        let plain = Placement {
            threshold: 3,
            holders: members.clone(),
            members,
            receipts: 4,
            ..Placement::default()
        };
        let hybrid = Placement { is_hybrid: true, ..plain.clone() };
        let nodes = Surroundings { roster: subset(15), online: subset(15), canaries: None };
        let abilities = |version| {
            let found = assess(version, &nodes);
            (found.spare, found.spare_to_create, found.spare_to_move, found.is_stranded)
        };
        assert_eq!([&plain, &hybrid].map(abilities), [(1, 0, 0, false), (1, -1, 0, true)]);
    }
}
