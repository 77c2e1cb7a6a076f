//! Tells apart the keys that have had one name.
//!
//! Orders name a key, and a new key can get the name of one that a recovery has left out. So an order
//! belongs to the key that had the name under the order's roster.

use super::{Survey, VersionId, proof::Evidence};
use crate::{marks::lost_name, plan::Fate};
use quorate_types::{Cluster, Hash, KeyName, KeyVersion, Millis, Order, Roster, VerifiedOrder};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

/// Returns the version of the newest sealed roster, up to `version`, that keeps no node of the one
/// before it; or 0. Only a recovery brings keys across such a change.
#[must_use]
pub fn last_recovery(cluster: &Cluster, version: u32) -> u32 {
    let roster = |version: u32| cluster.roster_at(version).map(|(roster, _)| roster);
    let replaces = |(before, after): (&Roster, &Roster)| {
        cluster.seals(after)
            && after.nodes.iter().all(|node| before.node_by_identity(&node.identity).is_none())
    };
    let is_recovery = |at: &u32| roster(at - 1).zip(roster(*at)).is_some_and(replaces);
    (2..=version.min(cluster.roster().version)).rfind(is_recovery).unwrap_or(0)
}

impl Survey {
    /// Returns whether an order is about another key than the one that has its name here.
    #[must_use]
    pub fn is_about_namesake(&self, order: &Order) -> bool {
        order.action.key().is_some_and(|key| self.was_namesake(key, order.roster_version))
    }

    /// Returns whether a name belonged to another key under a roster version.
    #[must_use]
    pub fn was_namesake(&self, key: &KeyName, roster_version: u32) -> bool {
        let tenure = self.tenures.get(key).and_then(|all| all.range(..=roster_version).next_back());
        self.lives.get(key).is_some_and(|life| !life.contains(&roster_version))
            || tenure.is_some_and(|(_, is_own)| !is_own)
    }

    /// Returns the seal entries that reserve the names and aliases of lost keys, also those of earlier
    /// recoveries. Applications use both alike, and a new key would keep either from a returning one.
    pub(crate) fn lost_names(
        &self,
        fates: &BTreeMap<VersionId, Fate>,
        now: Millis,
    ) -> BTreeSet<Hash> {
        let ordered = self.orders().filter_map(|order| order.order().action.key());
        let known: BTreeSet<&KeyName> = ordered.chain(&self.doubts.unbelieved_keys).collect();
        let is_living = |key: &&KeyName| self.claimed_state(key).deletion.is_none_or(|at| at > now);
        let mut entries = self.reserved.clone();
        let saved = fates.iter().filter(|(_, fate)| **fate == Fate::Saved);
        let saved: BTreeSet<&KeyName> = saved.map(|((key, _), _)| key).collect();
        for key in known.difference(&saved).copied().filter(is_living) {
            entries.extend(self.claimed_state(key).aliases.iter().chain([key]).map(lost_name));
        }
        for key in saved {
            for name in self.state(key).aliases.iter().chain([key]) {
                entries.remove(&lost_name(name));
            }
        }
        entries
    }

    pub(super) fn drop_orders_about_namesakes(&mut self) {
        if last_recovery(&self.cluster, u32::MAX) == 0 {
            return;
        }
        self.lives = self.by_key.keys().map(|key| (key.clone(), self.life(key))).collect();
        self.drop_orders(|survey, order| survey.is_about_namesake(order.order()));
    }

    /// Returns the orders that may have created a key. There is one, unless the first version's record
    /// is gone.
    pub(super) fn foundings(&self, key: &KeyName) -> Vec<&VerifiedOrder> {
        if let Some(first) = self.versions.get(&(key.clone(), KeyVersion::FIRST)) {
            return vec![first.birth().order()];
        }
        let best = self.creations(key).map(|order| self.evidence(order)).min();
        self.creations(key).filter(|order| Some(self.evidence(order)) == best).collect()
    }

    /// Returns the roster versions under which a name meant the key whose versions are believed.
    fn life(&self, key: &KeyName) -> RangeInclusive<u32> {
        let era =
            |order: &VerifiedOrder| last_recovery(&self.cluster, order.order().roster_version);
        let born = || self.versions_of(key).map(|version| era(version.birth().order()));
        let (oldest, newest) = (born().min().unwrap_or(u32::MAX), born().max().unwrap_or(u32::MAX));
        let foundings = self.foundings(key).into_iter().map(era);
        let first = foundings.filter(|era| *era <= oldest).max().unwrap_or(0);
        let later = self.creations(key).filter(|order| self.evidence(order) == Evidence::Proven);
        let next = later.map(era).filter(|era| *era > newest).min();
        first..=next.map_or(u32::MAX, |next| next - 1)
    }

    fn creations(&self, key: &KeyName) -> impl Iterator<Item = &VerifiedOrder> + use<'_> {
        let is_first = |order: &&VerifiedOrder| {
            order.create_key().is_some_and(|create| create.version == KeyVersion::FIRST)
        };
        self.orders_of(key).filter(is_first)
    }
}
