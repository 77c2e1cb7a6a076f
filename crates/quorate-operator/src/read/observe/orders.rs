//! Reads the orders, the nodes' inventories of them, and single settings.

use super::Observer;
use crate::read::{AccessOrders, Current};
use futures_util::{StreamExt, stream};
use quorate_board::Notice;
use quorate_control::{
    assemble::{Inventory, Listed, Reports},
    snapshot::{Known, Part},
};
use quorate_sdk::Error;
use quorate_types::{
    Grantee, GroupName, Hash, KeyName, KeyVersion, Revised, VerifiedOrder,
    authority::{Link, proof::stated_effect},
    fork::fallen,
    history::Topic,
};
use std::collections::{BTreeMap, BTreeSet};

/// The settings that are read concurrently.
const AT_ONCE: usize = 8;
/// The most orders that are fetched singly because a coordinator does not list them.
const MAX_UNLISTED: usize = 16;
/// The most keys whose grants are read for the wait of a group. Others can only lengthen that wait.
const MAX_RELATED: usize = 32;

type Values = BTreeMap<Revised, Known<Current>>;

impl Observer<'_> {
    pub(super) async fn orders(&self) -> (Option<Known<Vec<Listed>>>, Option<Known<Inventory>>) {
        if self.scope.has(Part::Keys) {
            return match self.read(self.all_orders()).await {
                Ok((orders, inventory)) => (Some(Ok(listed(orders))), Some(Ok(inventory))),
                Err(reason) => (None, Some(Err(reason))),
            };
        }
        if !self.scope.has(Part::Clients) && !self.scope.has(Part::Groups) {
            return (None, None);
        }
        let groups = async {
            let is_needed = self.scope.has(Part::Groups);
            if is_needed { self.operator.history(&[Topic::Groups]).await } else { Ok(Vec::new()) }
        };
        let (clients, groups) =
            tokio::join!(self.read(AccessOrders::about_clients(self.operator)), self.read(groups));
        let both = clients.and_then(|clients| Ok(listed([clients.0, groups?].concat())));
        (Some(self.whole(both)), None)
    }

    async fn all_orders(&self) -> Result<(Vec<VerifiedOrder>, Inventory), Error> {
        let operator = self.operator;
        let (inventory, orders) =
            tokio::join!(Box::pin(operator.holdings()), operator.history(&[Topic::Live]));
        let (mut inventory, mut orders) = (inventory?, orders?);
        // Orders may have arrived between the two readings, or be held by few nodes.
        for topic in [Topic::Live, Topic::All] {
            if unlisted(&inventory, &orders).len() > MAX_UNLISTED {
                add(&mut orders, operator.history(&[topic]).await?);
            }
        }
        for hash in unlisted(&inventory, &orders).into_iter().take(MAX_UNLISTED) {
            let Some(order) = operator.shown_order(&hash).await? else { continue };
            if order.reshare().is_some() || operator.client().inner().believes_order(&order).await?
            {
                orders.push(order);
            }
        }
        let unsettled = unsettled(&inventory, &orders);
        if !unsettled.is_empty() {
            add(&mut orders, operator.history(&unsettled).await?);
        }
        // The end of a fork that no node holds must not make an order fall.
        orders.retain(|o| o.resolves().is_none() || inventory.orders.contains_key(&o.hash()));
        Box::pin(self.add_births(&mut orders, &mut inventory)).await?;
        Ok((orders, inventory))
    }

    /// Adds the orders that created recovered versions. A verified record proves its order, so all nodes
    /// count as holders of that order.
    async fn add_births(
        &self,
        orders: &mut Vec<VerifiedOrder>,
        inventory: &mut Inventory,
    ) -> Result<(), Error> {
        let holders = |(name, version): &(KeyName, KeyVersion)| {
            inventory.versions.get(name).and_then(|held| held.get(version)).map_or(0, BTreeSet::len)
        };
        let mut births = Vec::new();
        for (version, birth) in
            self.operator.reader.unlisted_births(orders, |v| holders(v) > 0).await
        {
            match birth {
                // One node may lie about a version that is destroyed.
                Err(Error::UnknownKey { .. }) if holders(&version) == 1 => {}
                birth => births.push(birth?),
            }
        }
        if !births.is_empty() {
            inventory.orders.extend(births.iter().map(|b| (b.hash(), inventory.answered.clone())));
            add(orders, births);
        }
        Ok(())
    }

    pub(super) async fn values(&self, subjects: BTreeSet<Revised>) -> Values {
        let mut calls = Vec::new();
        for subject in subjects {
            calls.push(async move {
                (subject.clone(), self.read(self.operator.current(&subject)).await)
            });
        }
        stream::iter(calls).buffered(AT_ONCE).collect().await
    }

    /// Reports the settings that were read, and those for which the first answers show a need.
    pub(super) async fn add_values(&self, mut values: Values, reports: &mut Reports) {
        let mut further = self.further_subjects(reports);
        further.retain(|subject| !values.contains_key(subject));
        values.extend(self.values(further).await);
        let mut keys = self.scope.keys.clone();
        for (subject, current) in values {
            // Until a key's first order about access, each version has grants of its own.
            if let (Revised::Access(name), Ok(current)) = (&subject, &current) {
                let newest = current.granting_version.filter(|newest| *newest > KeyVersion::FIRST);
                keys.extend(newest.map(|newest| (name.clone(), newest)));
            }
            reports.values.insert(subject, current.map(Current::into_views));
        }
        if keys.is_empty() || self.scope.has(Part::Keys) {
            return;
        }
        let topics = Vec::from_iter(keys.keys().cloned().map(Topic::Key));
        let history = self.read(self.operator.history(&topics)).await.map(listed);
        for (name, newest) in keys {
            let own = history.iter().flatten().filter(|o| o.link.order.action.key() == Some(&name));
            reports.single_keys.insert(name.clone(), (newest, own.cloned().collect()));
            if let Err(reason) = &history {
                reports.values.insert(Revised::Access(name), Err(reason.clone()));
            }
        }
    }

    fn further_subjects(&self, reports: &Reports) -> BTreeSet<Revised> {
        let waiting = reports.waiting.iter().flatten().flatten();
        if self.scope.has(Part::Keys) {
            // Inventories leave out an order that waits or was vetoed, and yet its withdrawals act.
            let orders = waiting.filter_map(|waiting| waiting.decision.as_ref()?.order());
            let narrowing = orders.filter(|order| stated_effect(order).withdraws);
            let announced = narrowing.filter_map(|order| Some(order.action.revises()?.0));
            // Announcements expire, but nodes up to 0.1.2 give no other hint.
            let named = reports.inventory.iter().flatten().flat_map(Inventory::to_read);
            return announced.chain(named.cloned()).collect();
        }
        // The wait of a group depends on the grants of the keys that have rules of their own.
        let has = |group: &GroupName| self.scope.settings.contains(&Revised::Group(group.clone()));
        let has_groups = self.scope.settings.iter().any(|s| matches!(s, Revised::Group(_)));
        let sections = reports.board.values().flatten().filter(|_| has_groups);
        let keys = sections.flat_map(|section| section.sheet.0.values()).filter_map(|held| match held.posting.notice() {
            Notice::Rule(rule) if rule.wait > 0 => rule.key.clone(),
            Notice::ApprovalRule(rule) if matches!(&rule.grantee, Some(Grantee::Group(g)) if has(g)) => Some(rule.key.clone()),
            _ => None,
        });
        keys.map(Revised::Access).take(MAX_RELATED).collect()
    }
}

/// Returns the orders that nodes hold and a list lacks, those of most nodes first.
fn unlisted(inventory: &Inventory, orders: &[VerifiedOrder]) -> Vec<Hash> {
    let known: BTreeSet<Hash> = orders.iter().map(VerifiedOrder::hash).collect();
    let mut missing: Vec<Hash> =
        inventory.orders.keys().filter(|h| !known.contains(h)).copied().collect();
    missing.sort_by_key(|hash| std::cmp::Reverse(inventory.orders[hash].len()));
    missing
}

/// Returns the keys whose superseded orders are needed. Only a whole chain shows whether nodes that
/// disagree are behind or on the sides of a fork, and which orders the end of a fork has dropped.
fn unsettled(inventory: &Inventory, orders: &[VerifiedOrder]) -> Vec<Topic> {
    let known =
        BTreeSet::from_iter(orders.iter().map(VerifiedOrder::hash).chain([Hash::default()]));
    let (mut with_gap, mut disputed) = (BTreeSet::new(), BTreeSet::new());
    for order in orders {
        let Some(key) = order.order().action.key() else { continue };
        let is_chained = order.order().chain().is_some();
        if is_chained && !known.contains(&order.order().predecessor) {
            with_gap.insert(key);
        }
        let holders = inventory.orders.get(&order.hash()).filter(|_| is_chained);
        if order.resolves().is_some() || holders.is_some_and(|nodes| *nodes != inventory.answered) {
            disputed.insert(key);
        }
    }
    with_gap.intersection(&disputed).map(|key| Topic::Key((*key).clone())).collect()
}

/// Adds orders to a list that has each once, oldest first.
fn add(orders: &mut Vec<VerifiedOrder>, further: Vec<VerifiedOrder>) {
    orders.extend(further);
    orders.sort_by_cached_key(|order| (order.order().issued_at, std::cmp::Reverse(order.hash())));
    orders.dedup_by_key(|order| order.hash());
}

fn listed(orders: Vec<VerifiedOrder>) -> Vec<Listed> {
    let fallen = fallen(&orders);
    let entries = orders.into_iter().map(|order| Listed {
        link: Link { hash: order.hash(), order: order.order().clone() },
        is_mandated: order.is_mandated(),
        has_fallen: fallen.contains(&order.hash()),
    });
    entries.collect()
}
