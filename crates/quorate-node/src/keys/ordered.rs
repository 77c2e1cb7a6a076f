//! Finds the committees that orders give to key versions in which this node has no part.
//!
//! Only a version's holders know that it exists. If all of them are silent, or all that answer have
//! destroyed it, the orders are the only sign that a quorum may have missed a withdrawal.

use crate::{
    lifecycle::states,
    local::Local,
    records::{self, Read, tag},
};
use quorate_crypto::MAX_COMMITTEE;
use quorate_store::{Store, Tree};
use quorate_types::{
    Action, ChainId, Committee, Hash, KeyName, KeyVersion, Member, Order, Roster, Terms,
    authority::proof::stated_effect,
};
use std::collections::{BTreeSet, HashSet};

/// The versions without a share for which a member names the other members. Earlier clients count these
/// as a whole committee, so it names only those that can matter to the question.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Gaps {
    /// For the order of a ceremony, which its record proves.
    None,
    /// Those that it has never had, for an order that only gives.
    Missed,
    /// Also those that it has destroyed.
    All,
}

impl Gaps {
    /// Returns what the proof of these orders needs. One that the node lacks could do anything.
    pub(super) fn of(store: &dyn Store, orders: &[Hash]) -> Read<Self> {
        orders.iter().try_fold(Self::None, |most, hash| {
            let Some(signed) = records::order(store, hash)? else { return Ok(Self::All) };
            let order = records::parse_order(&signed)?;
            let effect = stated_effect(&order);
            Ok(match Terms::stated(&order.action) {
                _ if effect.withdraws || effect.cancels => Self::All,
                None => most.max(Self::Missed),
                Some(_) => most,
            })
        })
    }
}

/// Collects the nodes other than this one that may hold a key, as committees.
pub(super) struct Ordered<'a> {
    pub(super) local: &'a Local,
    pub(super) roster: &'a Roster,
    pub(super) gaps: Gaps,
    /// The committees that the node names from its own records.
    pub(super) own: &'a [Committee],
    pub(super) found: HashSet<Committee>,
}

impl Ordered<'_> {
    pub(super) fn add_key(&mut self, name: &KeyName) -> Read<()> {
        let placed = self.add_chain(name)?;
        self.add_schedules(name, &placed)
    }

    /// Returns the committees, or a [`summary`] if they have more members. `None` if there is no summary.
    pub(super) fn finish(self, max_listed: usize) -> Option<Vec<Committee>> {
        if self.found.iter().map(Committee::size).sum::<usize>() <= max_listed {
            return Some(self.found.into_iter().collect());
        }
        let others =
            self.roster.nodes.iter().filter(|node| node.identity != self.local.me.identity);
        let others = others.map(|node| Member { index: node.index, identity: node.identity });
        let lowest = self.found.iter().map(|committee| committee.threshold().get()).min()?;
        summary(&Vec::from_iter(others), lowest)
    }

    /// Adds the newest order of each version, and returns the versions that have one.
    fn add_chain(&mut self, name: &KeyName) -> Read<BTreeSet<KeyVersion>> {
        let store = &*self.local.store;
        let (mut open, mut placed) = (None, BTreeSet::new());
        for order in chain(store, &ChainId::Key(name.clone())) {
            let order = order?;
            let Some(terms) = Terms::from_action(&order.action) else { continue };
            let open = match &mut open {
                Some(open) => open,
                None => open.insert(without_part(store, name, terms.newest.get())?),
            };
            if open.contains(&terms.version) {
                let is_destroyed = states::is_destroyed(store, name, terms.version)?;
                self.add(terms.committee, is_destroyed);
                // A member without a part shows that a move may not have taken place.
                let is_move = matches!(order.action, Action::Reshare(_));
                if is_destroyed || !is_move || !self.is_member(terms.committee) {
                    open.remove(&terms.version);
                    placed.insert(terms.version);
                }
            }
            if open.is_empty() {
                break;
            }
        }
        Ok(placed)
    }

    fn add_schedules(&mut self, name: &KeyName, placed: &BTreeSet<KeyVersion>) -> Read<()> {
        let store = &*self.local.store;
        // A schedule creates no version from the first of a later one on.
        let mut ceiling = u32::MAX;
        for order in chain(store, &ChainId::Rotation(name.clone())) {
            let Action::RotateKey(rotate) = order?.action else { continue };
            let first = rotate.create.version.get();
            let last = rotate.last_in_time().map_or(0, KeyVersion::get).min(ceiling);
            ceiling = ceiling.min(first - 1);
            for version in (first..=last).filter_map(KeyVersion::new) {
                if !placed.contains(&version) && !has_part(store, name, version)? {
                    let is_destroyed = states::is_destroyed(store, name, version)?;
                    if self.add(&rotate.create.committee, is_destroyed) {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    /// Adds a committee's other members that are in the roster, if they are a quorum. Returns whether
    /// this node reports such a version at all.
    fn add(&mut self, committee: &Committee, is_destroyed: bool) -> bool {
        let is_member = self.is_member(committee);
        if is_member && self.gaps < if is_destroyed { Gaps::All } else { Gaps::Missed } {
            return false;
        }
        let is_other = |member: &Member| {
            member.identity != self.local.me.identity
                && self.roster.node_by_identity(&member.identity).is_some()
        };
        let others: Vec<Member> = committee.members().iter().copied().filter(is_other).collect();
        let threshold = committee.threshold();
        // A quorum of the others is then a quorum of a committee that counts anyway.
        let covers = |own: &Committee| {
            own.threshold() == threshold && others.iter().all(|m| own.members().contains(m))
        };
        if !(is_member && self.own.iter().any(covers)) {
            self.found.extend(Committee::new(others, threshold.get()).ok());
        }
        true
    }

    fn is_member(&self, committee: &Committee) -> bool {
        committee.members().iter().any(|member| member.identity == self.local.me.identity)
    }
}

/// Returns committees of which any `threshold` of these nodes contain a quorum.
fn summary(nodes: &[Member], threshold: u16) -> Option<Vec<Committee>> {
    let parts = nodes.len().div_ceil(MAX_COMMITTEE).max(1);
    let threshold = threshold.div_ceil(u16::try_from(parts).ok()?);
    let parts = nodes.chunks(nodes.len().div_ceil(parts).max(1));
    parts.map(|members| Committee::new(members.to_vec(), threshold).ok()).collect()
}

/// Returns whether the node names the version's committee from a record of its own.
fn has_part(store: &dyn Store, name: &KeyName, version: KeyVersion) -> Read<bool> {
    let get = |tag| store.get(Tree::Records, &records::version_key(tag, name, version));
    Ok(get(tag::EPOCHS)?.is_some() && (get(tag::NEWEST)?.is_some() || get(tag::BIRTH)?.is_some()))
}

fn without_part(store: &dyn Store, name: &KeyName, newest: u32) -> Read<BTreeSet<KeyVersion>> {
    let mut versions = BTreeSet::new();
    for version in (1..=newest).filter_map(KeyVersion::new) {
        if !has_part(store, name, version)? {
            versions.insert(version);
        }
    }
    Ok(versions)
}

/// Iterates over a chain's orders, from the newest back.
fn chain(store: &dyn Store, id: &ChainId) -> impl Iterator<Item = Read<Order>> {
    let mut next = records::head(store, id).transpose();
    std::iter::from_fn(move || {
        let signed = next.take()?.and_then(|hash| records::order(store, &hash)).transpose()?;
        let order = signed.and_then(|signed| records::parse_order(&signed));
        next = order.as_ref().ok().map(|order| Ok(order.predecessor));
        Some(order)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::IdentityKey;
    use quorate_types::NodeIndex;

    #[test]
    fn summary_has_a_quorum_among_any_threshold_of_nodes() {
        let member = |number: u8| Member {
            index: NodeIndex::new(number.into()).unwrap(),
            identity: IdentityKey::from_seed(&[number; 32]).public(),
        };
        let nodes: Vec<_> = (1..=127).map(member).collect();
        for (count, threshold) in [(15, 2), (64, 3), (65, 3), (127, 3), (127, 4), (127, 64)] {
            let parts = summary(&nodes[..count], threshold).unwrap();
            let members = parts.iter().flat_map(|part| part.members());
            assert!(members.eq(&nodes[..count]));
            let harmless: u16 = parts.iter().map(|part| part.threshold().get() - 1).sum();
            assert!(harmless < threshold && threshold - harmless <= 2, "{count}, {threshold}");
        }
        assert_eq!(summary(&nodes, 2), None);
    }
}
