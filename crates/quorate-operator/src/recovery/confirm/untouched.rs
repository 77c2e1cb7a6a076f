//! Computes the values of the keys about which nodes hold only the orders of the recovery.
//!
//! The nodes' signed inventories show that for 2,048 orders a call. Asking for the values takes two
//! calls a key.

use crate::{operator::Operator, read::Current};
use quorate_recovery::Recovery;
use quorate_sdk::Error;
use quorate_types::{
    Action, Hash, KeyName, NodeIndex, Order, Reshare, SetAccess, VerifiedOrder, authority::Lineage,
};
use std::collections::{BTreeMap, BTreeSet};

/// The most orders outside the plan that are fetched, each with a call, to learn their keys.
const MAX_UNKNOWN: usize = 256;

/// The state and the access of some keys.
pub(super) type Untouched = BTreeMap<KeyName, (Current, SetAccess)>;

/// Returns the values of those `keys` that need no question of their own. All their versions are back.
pub(super) async fn read(
    operator: &Operator,
    recovery: &Recovery,
    keys: &BTreeSet<KeyName>,
) -> Result<Untouched, Error> {
    let (nodes, listed) = operator.inventoried_orders().await?;
    let own = recovery.own_orders();
    let known: BTreeMap<Hash, _> =
        recovery.plan().survey().orders().chain(own).map(|order| (order.hash(), order)).collect();
    let unknown: Vec<&Hash> = listed.keys().filter(|hash| !known.contains_key(hash)).collect();
    if unknown.len() > MAX_UNKNOWN {
        return Ok(Untouched::new());
    }
    let mut touched = BTreeSet::new();
    for hash in unknown {
        // An order that is withheld could be about any key.
        let Some(order) = operator.shown_order(hash).await? else { return Ok(Untouched::new()) };
        touched.extend(order.order().action.key().cloned());
    }
    let mut by_key: BTreeMap<&KeyName, Vec<&VerifiedOrder>> = BTreeMap::new();
    for order in listed.keys().filter_map(|hash| known.get(hash).copied()) {
        let action = &order.order().action;
        let Some(key) = action.key().filter(|_| action.revises().is_some()) else { continue };
        touched.extend((listed[&order.hash()] < nodes.len()).then(|| key.clone()));
        by_key.entry(key).or_default().push(order);
    }
    let mut moves: BTreeMap<&KeyName, Vec<&Reshare>> = BTreeMap::new();
    for to in recovery.moves().iter().filter_map(VerifiedOrder::reshare) {
        moves.entry(&to.name).or_default().push(to);
    }
    let of_key = |hold: &VerifiedOrder| {
        let key =
            hold.order().action.key().filter(|k| keys.contains(k) && !touched.contains(*k))?;
        Some((key.clone(), values(recovery, hold, moves.get(key)?, by_key.get(key)?, &nodes)?))
    };
    Ok(recovery.holds().iter().filter_map(of_key).collect())
}

/// Computes a key's values from the orders about its state and access, which all `nodes` hold.
fn values(
    recovery: &Recovery,
    hold: &VerifiedOrder,
    moves: &[&Reshare],
    orders: &[&VerifiedOrder],
    nodes: &[NodeIndex],
) -> Option<(Current, SetAccess)> {
    let threshold = moves.iter().map(|to| to.committee.threshold().as_usize()).max()?;
    let (states, access): (Vec<&VerifiedOrder>, Vec<_>) =
        orders.iter().copied().partition(|order| order.key_state().is_some());
    let mut access: Vec<_> =
        access.into_iter().map(|order| (order.hash(), order.order())).collect();
    access.sort_by_key(|(_, order)| revision(order));
    let is_held = matches!(states[..], [only] if only.hash() == hold.hash());
    if nodes.len() < threshold || !is_held || !is_line(&access) {
        return None;
    }
    let access = if let Some((_, Order { action: Action::SetAccess(access), .. })) = access.last() {
        access.clone()
    } else {
        let newest = moves.iter().map(|to| (to.name.clone(), to.version)).max()?;
        let birth = recovery.plan().survey().versions().get(&newest)?.birth();
        SetAccess::initial(birth.create(), birth.order().order().issued_at)
    };
    Some((Current::from_base(hold.clone(), nodes.to_vec(), threshold), access))
}

/// Returns whether each order replaces the one before it, so that the last alone is the value.
fn is_line(orders: &[(Hash, &Order)]) -> bool {
    orders.windows(2).all(|pair| {
        let ((hash, earlier), (_, later)) = (pair[0], pair[1]);
        revision(earlier) < revision(later)
            && (later.predecessor == hash || Lineage::from_order(later).is_none())
    })
}

fn revision(order: &Order) -> Option<u64> {
    order.action.revises().map(|(_, revision)| revision)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::{Fingerprint, Millis, authority::Effect};

    fn order(revision: u64, predecessor: u8) -> Order {
        let access = SetAccess { name: "k".parse().unwrap(), revision, grants: Vec::new() };
        Order {
            fingerprint: Fingerprint([1; 32]),
            roster_version: 1,
            roster_hash: Hash::default(),
            issued_at: Millis(1),
            expires_at: Millis(2),
            nonce: Lineage { effect: Effect::default(), merges: Vec::new() }.to_nonce([0; 6]),
            predecessor: Hash([predecessor; 32]),
            action: Action::SetAccess(access),
        }
    }

    #[test]
    fn forks_and_gaps_are_left_to_nodes() {
        let follows = |next| is_line(&[(Hash([1; 32]), &order(1, 0)), (Hash([2; 32]), &next)]);
        assert!(follows(order(2, 1)));
        assert!(!follows(order(1, 0)) && !follows(order(3, 9)));
    }
}
