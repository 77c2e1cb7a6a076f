//! Derives keys, clients and groups from the orders that nodes hold.

use super::{
    Inventory, LOWEST_THRESHOLD, Listed, Nodes, Quorums, Reports, others, requested, require_most,
    settings,
};
use crate::{
    decision::Stamp,
    snapshot::{Doubt, Key, Known, Snapshot, Unknown, Version},
};
use quorate_recovery::is_move;
use quorate_types::{Action, Hash, KeyName, KeyVersion, Order, Revised, Terms};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

/// An order with the nodes that have applied it.
pub(super) struct Applied<'a> {
    pub(super) listed: &'a Listed,
    pub(super) holders: Nodes,
}

impl<'a> Applied<'a> {
    fn action(&self) -> &'a Action {
        &self.listed.link.order.action
    }
}

pub(super) fn assemble(snapshot: &mut Snapshot, reports: &Reports) {
    if let Err(reason) = from_listing(snapshot, reports) {
        if reports.inventory.is_some() {
            snapshot.keys = Err(reason.clone());
        }
        (snapshot.clients, snapshot.groups) = (Err(reason.clone()), Err(reason));
    }
    let all = others(snapshot, &Nodes::new());
    for (name, (newest, listed)) in &reports.single_keys {
        let existing = (1..=newest.get()).filter_map(KeyVersion::new).collect();
        let key = key(unchecked(listed, &all).iter().collect(), &existing, &Nodes::new());
        snapshot.single_keys.extend(key.map(|key| (name.clone(), key)));
    }
}

fn from_listing(snapshot: &mut Snapshot, reports: &Reports) -> Known<()> {
    let mut answered = others(snapshot, &Nodes::new());
    let orders = if reports.inventory.is_some() {
        let inventory = requested(reports.inventory.as_ref())?;
        let silent = require_most(snapshot, &inventory.answered)?;
        let orders = applied(snapshot, requested(reports.orders.as_ref())?, inventory, &silent)?;
        keys(snapshot, &orders, inventory, &silent);
        snapshot.orders = Some(orders.len());
        answered.clone_from(&inventory.answered);
        orders
    } else {
        unchecked(requested(reports.orders.as_ref())?, &answered)
    };
    let quorums = Quorums::new(snapshot, None);
    let mut revisions = BTreeMap::<Revised, Vec<&Applied<'_>>>::new();
    for order in &orders {
        let subject = order.action().revises().map(|(subject, _)| subject);
        if let Some(subject) =
            subject.filter(|s| snapshot.keys.is_ok() || matches!(s, Revised::Group(_)))
        {
            revisions.entry(subject).or_default().push(order);
        }
    }
    let mut groups = BTreeSet::new();
    for (subject, orders) in revisions {
        settings::from_orders(snapshot, &subject, orders, &answered, &quorums);
        if let Revised::Group(name) = subject {
            groups.insert(name);
        }
    }
    snapshot.groups = Ok(groups);
    clients(snapshot, &orders, &answered, &quorums);
    let silent = others(snapshot, &answered);
    for name in snapshot.keys.iter().flat_map(BTreeMap::keys) {
        if !snapshot.is_deleted(name) && Quorums::new(snapshot, Some(name)).is_among(&silent) {
            snapshot.doubts.insert(Doubt::SilentQuorum(name.clone()));
        }
    }
    Ok(())
}

/// Takes a coordinator's word that all nodes hold its orders.
fn unchecked<'a>(listed: &'a [Listed], all: &Nodes) -> Vec<Applied<'a>> {
    let standing = listed.iter().filter(|listed| !listed.has_fallen);
    standing.map(|listed| Applied { listed, holders: all.clone() }).collect()
}

/// Holds a coordinator's list against the inventories, so that it can neither add nor hide an order.
fn applied<'a>(
    snapshot: &mut Snapshot,
    listed: &'a [Listed],
    inventory: &Inventory,
    silent: &Nodes,
) -> Known<Vec<Applied<'a>>> {
    let by_hash: BTreeMap<Hash, &Listed> = listed.iter().map(|l| (l.link.hash, l)).collect();
    let mut holders = BTreeMap::<Hash, Nodes>::new();
    for (hash, nodes) in &inventory.orders {
        let mut next = by_hash.get(hash);
        if next.is_none() && 2 * nodes.len() > inventory.answered.len() {
            return Err(Unknown::Withheld);
        } else if next.is_none() && is_credible(nodes, silent) {
            snapshot.doubts.insert(Doubt::Order(*hash));
        }
        // An order of a chain proves those before it.
        while let Some(Listed { link, .. }) = next {
            let known = holders.entry(link.hash).or_default();
            let goes_on = !nodes.is_subset(known) && link.order.chain().is_some();
            known.extend(nodes);
            let before = link.order.predecessor;
            next = by_hash.get(&before).filter(|_| goes_on);
            // Where nodes disagree about a schedule, an order that is left out can hide a fork.
            if matches!(link.order.action, Action::RotateKey(_))
                && *nodes != inventory.answered
                && is_credible(nodes, silent)
                && before != Hash::default()
                && !by_hash.contains_key(&before)
            {
                snapshot.doubts.insert(Doubt::Order(before));
            }
        }
    }
    let held = listed
        .iter()
        .filter(|listed| !listed.has_fallen)
        .filter_map(|listed| Some(Applied { listed, holders: holders.remove(&listed.link.hash)? }));
    // A former holder of a mandate can sign at any time, so its signature proves nothing alone.
    Ok(held.filter(|o| !o.listed.is_mandated || is_credible(&o.holders, silent)).collect())
}

/// Returns false if all nodes answer, and one contradicts the rest.
fn is_credible(holders: &Nodes, silent: &Nodes) -> bool {
    holders.len() + silent.len() >= LOWEST_THRESHOLD
}

fn keys(snapshot: &mut Snapshot, orders: &[Applied<'_>], inventory: &Inventory, silent: &Nodes) {
    let mut by_key = BTreeMap::<&KeyName, Vec<&Applied<'_>>>::new();
    for order in orders {
        order.action().key().inspect(|name| by_key.entry(name).or_default().push(order));
    }
    let names: Vec<&KeyName> = by_key.keys().copied().collect();
    let keys = by_key.into_iter().filter_map(|(name, orders)| {
        let held = inventory.versions.get(name).into_iter().flatten();
        let existing =
            held.filter(|(_, nodes)| is_credible(nodes, silent)).map(|(v, _)| *v).collect();
        Some((name.clone(), key(orders, &existing, silent)?))
    });
    snapshot.keys = Ok(keys.collect());
    names.into_iter().for_each(|name| snapshot.note_key(name));
}

/// Replays the chains of one key.
fn key<'a>(
    mut orders: Vec<&Applied<'a>>,
    existing: &BTreeSet<KeyVersion>,
    silent: &Nodes,
) -> Option<Key> {
    orders.retain(|order| order.listed.link.order.chain().is_some());
    orders.sort_by_key(|order| Reverse(order.holders.len()));
    let mut successors = BTreeMap::new();
    // A recovery may begin the chains anew. Earlier orders then come from the versions' records, and
    // only state their terms.
    let links = || orders.iter().map(|order| &order.listed.link);
    let anew = links().find(|l| is_move(&l.order) && l.order.predecessor == Hash::default());
    let since = anew.map_or(0, |link| link.order.roster_version);
    let is_chained = |order: &Order| order.roster_version >= since;
    let fork = links().filter(|link| is_chained(&link.order)).find_map(|link| {
        Some([
            successors.insert((link.order.chain(), link.order.predecessor), link.hash)?,
            link.hash,
        ])
    });
    // Clocks can be wrong, so epoch numbers decide what is later. A version exists before it moves.
    orders.sort_by_key(|order| {
        let (action, issued_at) = (order.action(), order.listed.link.order.issued_at);
        let number = Terms::stated(action).map(|terms| terms.first_number);
        (matches!(action, Action::Reshare(_)), number, order.holders.len(), issued_at)
    });
    let created = orders.iter().find_map(|o| Some((o.listed, o.action().create_key()?.clone())));
    let scheduled = |order: &&Applied<'a>| {
        let terms = existing.iter().find_map(|number| order.action().create_key_of(*number))?;
        Some((order.listed, terms.into_owned()))
    };
    let (first, terms) = created.or_else(|| orders.iter().find_map(scheduled))?;
    let mut key = Key::new(terms, &first.link.order, Stamp::from(&first.link));
    (key.is_mandated, key.fork) = (first.is_mandated, fork);
    orders.retain(|order| is_credible(&order.holders, silent));
    let followed = BTreeSet::from_iter(orders.iter().map(|o| o.listed.link.order.predecessor));
    let schedules = orders.iter().filter(|o| matches!(o.action(), Action::RotateKey(_)));
    let latest = schedules.filter_map(|o| Terms::stated(o.action())).map(|t| t.first_number).max();
    for applied in &orders {
        let (order, stamp) = (&applied.listed.link.order, Stamp::from(&applied.listed.link));
        // The end of a schedule has no epoch numbers, so only its chain shows that it is the latest.
        // The direct successor of an earlier schedule may be superseded, and not listed.
        let is_earlier = !is_chained(order)
            || followed.contains(&stamp.order)
            || Terms::stated(&order.action).is_some_and(|terms| Some(terms.first_number) < latest);
        if !matches!(order.action, Action::RotateKey(_)) || !is_earlier {
            key.apply(order, stamp);
        }
        key.is_mandated |= applied.listed.is_mandated;
        if let Action::RotateKey(rotate) = &order.action {
            for terms in existing.iter().filter_map(|number| rotate.create(*number)) {
                key.versions.insert(terms.version, Version::new(terms, order, stamp));
            }
        }
    }
    key.versions
        .iter_mut()
        .for_each(|(number, version)| version.exists = existing.contains(number));
    Some(key)
}

fn clients(snapshot: &mut Snapshot, orders: &[Applied<'_>], answered: &Nodes, quorums: &Quorums) {
    snapshot.clients = Ok(BTreeMap::new());
    let mut revocations = BTreeMap::new();
    for order in orders {
        let (action, link) = (order.action(), &order.listed.link);
        // A client that only a replaced list of grants names is gone.
        let base = snapshot.setting_of(action).and_then(|setting| setting.orders.base.as_ref());
        if !matches!(action, Action::SetAccess(_)) || base.is_none_or(|b| b.rank() <= link.rank()) {
            snapshot.note_clients(action);
        }
        if let Action::RevokeClient { client } = action {
            let known = revocations.entry(*client).or_insert((Stamp::from(link), Nodes::new()));
            known.1.extend(&order.holders);
        }
    }
    for (client, (stamp, holders)) in revocations {
        // Silent nodes that are a quorum by themselves are a doubt about their key.
        if holders != *answered && quorums.is_among(&others(snapshot, &holders)) {
            snapshot.doubts.insert(Doubt::Revocation(client));
        } else if let Ok(clients) = &mut snapshot.clients {
            clients.entry(client).or_default().revoked = Some(stamp);
        }
    }
}
