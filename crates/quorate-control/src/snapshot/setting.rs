//! The values that each order replaces as a whole: a key's grants, a key's state, and a group.

use super::{Key, Snapshot, Version};
use crate::decision::Stamp;
use quorate_types::{
    Action, GroupName, KeyName, KeyVersion, Revised, SetAccess, SetGroup, SetKeyState,
    authority::{Link, Value},
};
use std::collections::BTreeMap;

/// A revised value, with the orders that decide it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// What nodes serve: the base, less what forks and waiting or vetoed orders withdraw.
    pub served: Action,
    /// The orders, in the form in which nodes judge the next one.
    pub orders: Value,
    /// The value before the first order. For grants it is that of the newest version.
    pub initial: Action,
    /// What other nodes report, and a quorum may serve instead. Access that a rival gives may exist.
    pub rivals: Vec<Action>,
    /// The last applied orders, by ascending revision. Only a snapshot of all keys has them.
    pub history: Vec<Link>,
}

impl Setting {
    /// Creates a setting on which the nodes agree.
    #[must_use]
    pub fn new(initial: Action, orders: Value) -> Self {
        Self {
            served: orders.allowed(&initial),
            orders,
            initial,
            rivals: Vec::new(),
            history: Vec::new(),
        }
    }

    /// Creates the setting of a subject that has no order and allows nobody anything.
    #[must_use]
    pub fn blank(subject: &Revised) -> Self {
        let initial = match subject.clone() {
            Revised::Access(name) => {
                Action::SetAccess(SetAccess { name, revision: 0, grants: Vec::new() })
            }
            Revised::KeyState(name) => Action::SetKeyState(SetKeyState::initial(name)),
            Revised::Group(name) => Action::SetGroup(SetGroup::initial(name)),
        };
        Self::new(initial, Value::default())
    }

    /// Returns the latest order that has a part in it; `None` before the first.
    #[must_use]
    pub fn stamp(&self) -> Option<Stamp> {
        self.orders.base.iter().chain(&self.orders.narrowing).map(Stamp::from).max()
    }
}

impl Snapshot {
    /// Returns the grants of a key's newest version; `None` if they were not observed.
    #[must_use]
    pub fn access(&self, key: &KeyName) -> Option<&SetAccess> {
        let served = &self.settings.get(&Revised::Access(key.clone()))?.served;
        if let Action::SetAccess(access) = served { Some(access) } else { None }
    }

    /// Returns the lists of grants that differ from [`Self::access`], also of scheduled versions.
    /// Until a key's first order about access, each version has the grants of its own order.
    #[must_use]
    pub fn other_access(&self, name: &KeyName) -> Vec<SetAccess> {
        let mut others = Vec::new();
        for served in self.access_by_version(name).into_values() {
            if let Action::SetAccess(served) = served
                && Some(&served) != self.access(name)
                && !others.contains(&served)
            {
                others.push(served);
            }
        }
        others
    }

    /// Returns the grants of each version, and under `None` those of scheduled ones. It is empty once
    /// an order has set the grants of all.
    pub(crate) fn access_by_version(&self, name: &KeyName) -> BTreeMap<Option<KeyVersion>, Action> {
        let setting = self.settings.get(&Revised::Access(name.clone()));
        let setting = setting.filter(|setting| setting.orders.base.is_none());
        let (Some(key), Some(setting)) = (self.key(name), setting) else { return BTreeMap::new() };
        let scheduled = key.rotation.iter().filter(|rotation| rotation.schedule.times > 0);
        let scheduled =
            scheduled.map(|r| (None, SetAccess::initial(&r.schedule.create, r.stamp.at)));
        let created = key.versions.iter().filter(|_| key.exists());
        (created.map(|(number, version)| (Some(*number), version.grants())).chain(scheduled))
            .map(|(number, own)| (number, setting.orders.allowed(&Action::SetAccess(own))))
            .collect()
    }

    /// Gives a key its settings, with the first grants of its newest version.
    pub(crate) fn note_key(&mut self, name: &KeyName) {
        let Some(grants) = self.key(name).map(|key| key.newest().grants()) else { return };
        self.settings.entry(Revised::KeyState(name.clone())).or_insert_with_key(Setting::blank);
        let access =
            self.settings.entry(Revised::Access(name.clone())).or_insert_with_key(Setting::blank);
        access.initial = Action::SetAccess(grants);
        access.served = access.orders.allowed(&access.initial);
    }

    /// Returns a key's state; `None` if it was not observed.
    #[must_use]
    pub fn state(&self, key: &KeyName) -> Option<&SetKeyState> {
        let served = &self.settings.get(&Revised::KeyState(key.clone()))?.served;
        if let Action::SetKeyState(state) = served { Some(state) } else { None }
    }

    /// Returns whether a key is known to be destroyed, or scheduled for deletion.
    #[must_use]
    pub fn is_deleted(&self, key: &KeyName) -> bool {
        self.state(key).is_some_and(|state| state.deletion.is_some())
    }

    /// Returns the versions of a key that exist and are not past their own date of deletion. Nodes
    /// keep the records of a destroyed version, which no longer moves.
    pub(crate) fn kept_versions<'k>(
        &self,
        key: &'k Key,
    ) -> impl DoubleEndedIterator<Item = &'k Version> + use<'k> {
        let state = self.state(&key.newest().terms.name);
        let (dates, now) =
            (state.map(SetKeyState::version_deletions).unwrap_or_default(), self.now);
        let is_kept = move |number| dates.get(&number).is_none_or(|date| now < *date);
        key.versions
            .values()
            .filter(move |version| version.exists && is_kept(version.terms.version))
    }

    /// Returns a group; `None` if it was not observed.
    #[must_use]
    pub fn group(&self, name: &GroupName) -> Option<&SetGroup> {
        let served = &self.settings.get(&Revised::Group(name.clone()))?.served;
        if let Action::SetGroup(group) = served { Some(group) } else { None }
    }
}
