//! The states that keys had before earlier recoveries that nobody has confirmed.
//!
//! New nodes get no state but the hold. So only the plan of that recovery shows whether a key was
//! disabled before it.

use super::late::LateFinds;
use crate::recovery::Folder;
use quorate_recovery::{Recovery, Remains, is_hold};
use quorate_types::{Cluster, Disabled, Hash, KeyName, SetKeyState, VerifiedOrder};
use std::collections::BTreeSet;

/// The earlier recoveries among an operator's sources.
pub(super) struct Earlier(Vec<Layer>);

struct Layer {
    recovery: Recovery,
    holds: BTreeSet<Hash>,
    late: LateFinds,
}

impl Earlier {
    /// Reads the recoveries in `folders` that precede `recovery`. `found` has all sources.
    pub(super) fn read(
        cluster: &Cluster,
        recovery: &Recovery,
        folders: &[Folder],
        mut found: Remains,
    ) -> Self {
        let states = recovery.plan().survey().orders().filter(|order| order.key_state().is_some());
        states.for_each(|order| found.add(order.signed()));
        let version = recovery.cluster().roster().version;
        let layer = |recovery: Recovery| Layer {
            holds: recovery.holds().iter().map(VerifiedOrder::hash).collect(),
            late: LateFinds::new(cluster, &recovery, &found),
            recovery,
        };
        let signed = folders.iter().filter_map(|folder| folder.recovery(cluster).ok());
        Self(signed.filter(|r| r.cluster().roster().version < version).map(layer).collect())
    }

    /// Returns a key's states before its oldest unconfirmed hold; `None` without that hold's plan.
    pub(super) fn states(
        &self,
        recovery: &Recovery,
        late: &LateFinds,
        key: &KeyName,
    ) -> Option<[SetKeyState; 2]> {
        self.origin(recovery, late, key).map(|(recovery, late)| late.states(recovery, key))
    }

    /// Returns the last version that operators had disabled, if a mandate's holder had disabled later ones.
    pub(super) fn holders_bound(
        &self,
        recovery: &Recovery,
        late: &LateFinds,
        key: &KeyName,
    ) -> Option<u16> {
        let (recovery, late) = self.origin(recovery, late, key)?;
        let survey = recovery.plan().survey();
        let last = match survey.state(key).disabled {
            Disabled::Versions(versions) => versions.last()?.get(),
            Disabled::All => u32::MAX,
        };
        let bound = survey.last_disabled_by_operators(key, &late.about_state(key))?;
        (last > u32::from(bound)).then_some(bound)
    }

    /// Returns whether this plan doubts a key, or the plan of its oldest unconfirmed hold did.
    pub(super) fn doubts(&self, recovery: &Recovery, late: &LateFinds, key: &KeyName) -> bool {
        let doubts =
            |recovery: &Recovery| recovery.plan().survey().doubts().unproven_keys.contains(key);
        doubts(recovery) || self.origin(recovery, late, key).is_some_and(|(first, _)| doubts(first))
    }

    fn origin<'a>(
        &'a self,
        recovery: &'a Recovery,
        late: &'a LateFinds,
        key: &KeyName,
    ) -> Option<(&'a Recovery, &'a LateFinds)> {
        let survey = recovery.plan().survey();
        let revision = |order: &&VerifiedOrder| order.key_state().map(|state| state.revision);
        let newest = survey.orders_of(key).max_by_key(revision);
        let is_unconfirmed = |hold: &&VerifiedOrder| {
            is_hold(hold.order())
                && hold.key_state() == Some(&survey.state(key))
                && !late.has_state_since(key, hold.order().roster_version)
        };
        let Some(hold) = newest.filter(is_unconfirmed) else {
            return Some((recovery, late));
        };
        // A plan has only orders of lower roster versions than its own, so this ends.
        let layer = self.0.iter().find(|layer| layer.holds.contains(&hold.hash()))?;
        self.origin(&layer.recovery, &layer.late, key)
    }
}
