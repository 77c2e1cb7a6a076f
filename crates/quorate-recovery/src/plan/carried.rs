//! Selects the earlier orders that the new nodes take over.

use crate::survey::Survey;
use quorate_types::{
    Action, ChainId, Hash, KeyName, KeyVersion, Millis, RotateKey, VerifiedOrder, fork,
};
use std::collections::{BTreeMap, BTreeSet};

/// The end of a key's chain, which the recovery's orders continue.
#[derive(Debug)]
pub(super) struct Head {
    /// Zeros if the chain is not carried. Only a move that names zeros may begin a chain, so no
    /// coordinator shuts out earlier orders by delivering a later one first.
    pub(super) order: Hash,
    /// The highest version that is known to have been ordered, or was due by a carried schedule.
    pub(super) newest: KeyVersion,
    /// The highest epoch number that a known order has reserved.
    pub(super) last_number: u64,
}

/// Returns the orders about clients, groups and the saved keys, and the head of each such key.
///
/// The states of keys are not among them, since the recovery states each anew. Nor are the branches
/// of a fork and its resolution: the new nodes get one branch.
pub(super) fn select<'a>(
    survey: &'a Survey,
    saved: impl Iterator<Item = &'a KeyName>,
    now: Millis,
) -> (Vec<&'a VerifiedOrder>, BTreeMap<&'a KeyName, Head>) {
    let general = || survey.orders().filter(|order| order.order().action.key().is_none());
    let policy = members(&general().collect::<Vec<_>>(), &ChainId::Policy);
    let mut chained = longest_chain(&policy);
    let mut others: Vec<_> = general().filter(|order| is_unchained(order)).collect();
    let mut heads = BTreeMap::new();
    for key in saved {
        let (chains, head) = key_chains(survey, key, now);
        chained.extend(chains);
        others.extend(survey.orders_of(key).filter(|order| is_unchained(order)));
        heads.extend(head.map(|head| (key, head)));
    }
    // New nodes take all of a sealed order.
    others.retain(|order| survey.is_carried(order));
    // A node takes the revisions of a value best in their sequence.
    others.sort_by_key(|order| {
        let revision = order.order().action.revises().map(|(_, revision)| revision);
        (revision, order.order().issued_at, order.hash())
    });
    chained.extend(others);
    (chained, heads)
}

fn is_unchained(order: &VerifiedOrder) -> bool {
    order.order().chain().is_none()
        && !matches!(order.order().action, Action::SetKeyState(_) | Action::ResolveFork(_))
}

/// Returns a key's two chains if they are whole. Otherwise the new nodes begin the key's chain with the
/// recovery's own order, like any node that joins a committee.
fn key_chains<'a>(
    survey: &'a Survey,
    key: &KeyName,
    now: Millis,
) -> (Vec<&'a VerifiedOrder>, Option<Head>) {
    let orders: Vec<_> = survey.orders_of(key).collect();
    let of = |chain: ChainId| members(&orders, &chain);
    let (own, schedules) = (of(ChainId::Key(key.clone())), of(ChainId::Rotation(key.clone())));
    let (whole, schedule) = (longest_chain(&own), longest_chain(&schedules));
    let versions = survey.versions().range((key.clone(), KeyVersion::FIRST)..);
    let born = versions.take_while(|((name, _), _)| name == key).map(|((_, version), _)| *version);
    let stated = own.iter().filter_map(|order| Some(order.terms()?.newest));
    let Some(newest) = born.chain(stated).max() else { return (Vec::new(), None) };
    let last_number = orders.iter().filter_map(|o| Some(*o.terms()?.numbers().end())).max();

    let ordered = whole.last().and_then(|head| head.terms()).map_or(0, |terms| terms.newest.get());
    let scheduled = schedule.last().and_then(|head| head.rotation()).map_or(0, RotateKey::last);
    let is_whole = !whole.is_empty() && newest.get() <= ordered.max(scheduled);
    let order = whole.last().filter(|_| is_whole).map(|head| head.hash()).unwrap_or_default();
    let chains = if is_whole { interleave(&whole, &schedule) } else { Vec::new() };
    // A scheduled version may be lost without a trace, and its number must not be used again.
    let newest = last_due(&chains, now).map_or(newest, |due| due.max(newest));
    (chains, Some(Head { order, newest, last_number: last_number.unwrap_or(0) }))
}

/// Returns the last version that a schedule among `orders` was due to have created by `now`.
///
/// Nodes accept no version above the last of the newest schedule.
fn last_due(orders: &[&VerifiedOrder], now: Millis) -> Option<KeyVersion> {
    let most = orders.iter().rev().find_map(|order| order.rotation())?.last();
    let (mut end, mut last) = (now, None);
    for order in orders.iter().rev() {
        let Some(schedule) = order.rotation() else { continue };
        let elapsed = RotateKey { until: schedule.until.min(end), ..schedule.clone() };
        last = last.max(elapsed.last_in_time());
        // A schedule ends the one before it.
        end = end.min(order.order().issued_at);
    }
    KeyVersion::new(last?.get().min(most))
}

/// Returns the orders of one chain, without the branches that operators have dropped at a fork.
fn members<'a>(orders: &[&'a VerifiedOrder], chain: &ChainId) -> Vec<&'a VerifiedOrder> {
    let fallen = match orders.iter().any(|order| order.resolves().is_some()) {
        true => fork::fallen(&orders.iter().copied().cloned().collect::<Vec<_>>()),
        false => BTreeSet::new(),
    };
    let is_member = |order: &&VerifiedOrder| {
        order.order().chain().as_ref() == Some(chain) && !fallen.contains(&order.hash())
    };
    orders.iter().copied().filter(is_member).collect()
}

/// Returns the longest sequence from a first order on in which each names the one before it.
fn longest_chain<'a>(orders: &[&'a VerifiedOrder]) -> Vec<&'a VerifiedOrder> {
    let mut followers: BTreeMap<Hash, Vec<&VerifiedOrder>> = BTreeMap::new();
    for order in orders {
        followers.entry(order.order().predecessor).or_default().push(order);
    }
    let mut deepest = None;
    let mut level = followers.remove(&Hash::default()).unwrap_or_default();
    while let Some(best) = level.iter().copied().max_by_key(rank) {
        deepest = Some(best);
        level =
            level.iter().filter_map(|order| followers.remove(&order.hash())).flatten().collect();
    }
    let by_hash: BTreeMap<Hash, &VerifiedOrder> = orders.iter().map(|o| (o.hash(), *o)).collect();
    let before = |order: &&VerifiedOrder| by_hash.get(&order.order().predecessor).copied();
    let mut chain: Vec<_> = std::iter::successors(deepest, before).collect();
    chain.reverse();
    chain
}

fn rank(order: &&VerifiedOrder) -> (Option<u64>, quorate_types::Millis, Hash) {
    (order.terms().map(|terms| terms.first_number), order.order().issued_at, order.hash())
}

/// Merges a key's chain with that of its schedules. A schedule needs the version before its first, and
/// an order that names a scheduled version needs that schedule; so each goes as early as it can.
fn interleave<'a>(
    own: &[&'a VerifiedOrder],
    schedules: &[&'a VerifiedOrder],
) -> Vec<&'a VerifiedOrder> {
    let mut waiting = schedules.iter().copied().peekable();
    let (mut merged, mut newest) = (Vec::new(), 0);
    for order in own {
        merged.push(*order);
        newest = newest.max(order.terms().map_or(0, |terms| terms.newest.get()));
        while let Some(schedule) = waiting.next_if(|schedule| {
            schedule.rotation().is_some_and(|r| r.create.version.get() <= newest.saturating_add(1))
        }) {
            newest = newest.max(schedule.rotation().map_or(0, RotateKey::last));
            merged.push(schedule);
        }
    }
    merged
}
