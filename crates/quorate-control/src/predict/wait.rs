//! How long a decision cools off.
//!
//! Nodes decide this from their stores, in `quorate-node/src/authority/widening.rs`. This file asks a
//! snapshot the same questions, and makes the same comparisons.

use crate::{
    decision::{Content, Decision},
    diff::covers,
    snapshot::{Key, Setting, Snapshot},
};
use quorate_board::{
    Notice,
    cooling::{Waits, can_give},
    widening::{is_weaker, loosens},
};
use quorate_recovery::{BackupOrder, Pause};
use quorate_types::{
    Action, CreateKey, Grantee, GroupName, KeyName, KeyVersion, Order, Revised, SetAccess,
    SetGroup, authority::meet::effect, mandate::Mandate,
};

impl Snapshot {
    /// Returns the milliseconds for which a decision would wait. It is 0 if the rules are unknown, so
    /// that nobody counts on time for a veto.
    #[must_use]
    pub fn wait(&self, decision: &Decision) -> u64 {
        let Ok(rules) = &self.rules else { return 0 };
        let waits = &rules.waits;
        match &decision.value {
            _ if waits.longest() == 0 => 0,
            Content::Order(order) => match &order.action {
                Action::SetGroup(group) => {
                    self.joining(waits, group).max(self.leaving(waits, group))
                }
                Action::ResolveFork(fork) if fork.chain.key().is_none() => waits.longest(),
                action if self.widens(waits, order) => waits.of(action.key()),
                _ => 0,
            },
            Content::Notice(Notice::OwnerRule(_)) if rules.owner.is_none() => 0,
            Content::Notice(Notice::Mandate(new))
                if self.held_mandates().any(|old| new.is_within(old)) =>
            {
                0
            }
            Content::Notice(notice) if can_give(notice) => waits.for_posting(notice),
            Content::Backup(order) if self.deals_more(order) => {
                waits.among(|key| order.coverage.includes(key))
            }
            Content::Notice(_) | Content::Backup(_) => 0,
            Content::Roster(_) => waits.longest(),
        }
    }

    fn widens(&self, waits: &Waits, order: &Order) -> bool {
        let action = &order.action;
        if let Some(create) = action.create_key().filter(|c| c.version == KeyVersion::FIRST) {
            return waits.own(Some(&create.name)) > 0;
        }
        match action {
            Action::AddClient { .. } | Action::RevokeClient { .. } => false,
            Action::SetAccess(access) => {
                // The first order about access opens every version to all whom it names.
                let mut versions = self.access_by_version(&access.name);
                versions.remove(&None);
                self.gives(action) || versions.values().any(|own| effect(own, action).gives)
            }
            Action::SetKeyState(new) => self.state(&new.name).is_none_or(|old| loosens(old, new)),
            Action::ExportKey(export) => export.recipient().is_some(),
            Action::Reshare(to) => {
                let from = self.key(&to.name).and_then(|key| key.versions.get(&to.version));
                from.is_none_or(|from| is_weaker(&from.terms.committee, &to.committee))
            }
            Action::CreateKey(create) => self.version_widens(order, create),
            Action::RotateKey(rotate) => {
                rotate.last_in_time().is_some() && self.version_widens(order, &rotate.create)
            }
            Action::SetGroup(_) | Action::ResolveFork(_) | Action::ImportKey(_) => true,
        }
    }

    fn gives(&self, action: &Action) -> bool {
        action.revises().is_some_and(|(subject, _)| {
            let blank = Setting::blank(&subject);
            effect(&self.settings.get(&subject).unwrap_or(&blank).served, action).gives
        })
    }

    fn version_widens(&self, order: &Order, create: &CreateKey) -> bool {
        let Some((key, access)) = self.key(&create.name).zip(self.access(&create.name)) else {
            return true;
        };
        let born = || key.versions.range(..create.version).map(|(_, version)| version);
        let (new, mut known) = (SetAccess::initial(create, order.issued_at), access.clone());
        born().flat_map(|version| version.grants().grants).for_each(|grant| known.put(grant));
        let grants_more = if access.revision == 0 {
            let orders = &self.settings[&Revised::Access(create.name.clone())].orders;
            effect(&orders.allowed(&Action::SetAccess(known)), &Action::SetAccess(new)).gives
        } else {
            new.grants.iter().any(|new| !known.grants.iter().any(|old| old.to.matches(&new.to)))
        };
        grants_more
            || is_weaker(&key.newest().terms.committee, &create.committee)
            || create.rights.exportable && !born().any(|version| version.terms.rights.exportable)
    }

    /// Whoever joins a group gains its grants and mandates.
    fn joining(&self, waits: &Waits, after: &SetGroup) -> u64 {
        let group = Grantee::Group(after.name.clone());
        if !self.gives(&Action::SetGroup(after.clone())) {
            0
        } else if self.tenants(|_| true).contains(&group) {
            waits.longest()
        } else {
            waits.among(|key| self.grantees(key, 0).contains(&group))
        }
    }

    /// Whoever leaves a group is rid of its approvals, which is a gain if another grant remains.
    fn leaving(&self, waits: &Waits, after: &SetGroup) -> u64 {
        let Some(before) = self.applied_group(&after.name) else { return 0 };
        let mut leavers: Vec<_> = before.members.iter().map(|member| member.client).collect();
        leavers.retain(|client| !after.contains(client) && !self.is_revoked(client));
        // An issuer may have admitted anybody.
        let anybody_leaves = before.issuers.iter().any(|old| {
            !after.issuers.iter().any(|new| new.key == old.key && new.longest >= old.longest)
        });
        let admits = |group: &SetGroup| {
            leavers.iter().any(|client| group.contains(client) || !group.issuers.is_empty())
        };
        let frees = |other: &Grantee| match other {
            Grantee::Group(name) if *name == after.name => false,
            _ if anybody_leaves => true,
            Grantee::Client { client, .. } => leavers.contains(client),
            Grantee::Group(name) => {
                self.applied_group(name).is_some_and(admits)
                    || (self.announced())
                        .any(|a| matches!(a, Action::SetGroup(g) if g.name == *name && admits(g)))
            }
        };
        let group = Some(Grantee::Group(after.name.clone()));
        let rules = self.approvals.iter().flatten().filter(|rule| rule.value.grantee == group);
        let freed = rules.map(|rule| &rule.value.key).filter(|key| {
            if self.state(key).and_then(|state| state.deletion).is_some_and(|at| at <= self.now) {
                return false;
            }
            let applied = self.access(key).map_or(0, |access| access.revision);
            // A node that knows neither a key's birth nor an order about its grants cannot tell.
            if applied == 0 && self.keys.is_ok() && !self.key(key).is_some_and(Key::exists) {
                return anybody_leaves || !leavers.is_empty();
            }
            let tenants = self.tenants(|mandate| mandate.covers(key));
            self.grantees(key, applied).iter().chain(&tenants).any(frees)
        });
        freed.map(|key| waits.of(Some(key))).max().unwrap_or(0)
    }

    /// Returns a group with the members that waiting orders have withdrawn.
    fn applied_group(&self, name: &GroupName) -> Option<&SetGroup> {
        let setting = self.settings.get(&Revised::Group(name.clone()))?;
        match setting.orders.base.as_ref().map_or(&setting.initial, |base| &base.order.action) {
            Action::SetGroup(group) => Some(group),
            _ => None,
        }
    }

    /// Returns those who have a grant of a key, or get one by an announced revision after `applied`.
    /// Such an order counts until it expires, whatever has become of it.
    fn grantees(&self, key: &KeyName, applied: u64) -> Vec<Grantee> {
        let announced = self.announced_grants.iter().filter(|order| self.now <= order.expires_at);
        let announced = announced.filter_map(|order| match &order.action {
            Action::SetAccess(new) if new.name == *key && new.revision > applied => Some(new),
            _ => None,
        });
        let grants = announced.chain(self.access(key)).flat_map(|access| &access.grants);
        grants.map(|grant| grant.to.clone()).collect()
    }

    /// Returns those to whom the holders of some mandates can grant their keys.
    fn tenants(&self, is_concerned: impl Fn(&Mandate) -> bool) -> Vec<Grantee> {
        let mandates = self.held_mandates().chain(&self.posted_mandates);
        let tenants = mandates.filter(|mandate| is_concerned(mandate)).flat_map(|mandate| {
            [Some(mandate.holder.clone()), mandate.grant_within.clone().map(Grantee::Group)]
        });
        tenants.flatten().collect()
    }

    fn announced(&self) -> impl Iterator<Item = &Action> {
        self.cooling().filter_map(|decision| Some(&decision.order()?.action))
    }

    pub(crate) fn held_mandates(&self) -> impl Iterator<Item = &Mandate> {
        self.mandates.iter().flatten().map(|(_, held)| &held.mandate)
    }

    pub(crate) fn cooling_mandates(&self) -> impl Iterator<Item = &Mandate> {
        self.cooling().filter_map(mandate)
    }

    /// Returns whether a backup order names other custodians, or more keys, than the nodes took last.
    fn deals_more(&self, new: &BackupOrder) -> bool {
        let mut taken = self
            .backup
            .iter()
            .flatten()
            .filter(|old| matches!(old.pause, None | Some(Pause::Operators)));
        let includes = |old: &BackupOrder| {
            old.generation == new.generation && covers(&old.coverage, &new.coverage)
        };
        new.generation.is_some() && !taken.any(|old| includes(&old.order))
    }
}

fn mandate(decision: &Decision) -> Option<&Mandate> {
    match &decision.value {
        Content::Notice(Notice::Mandate(mandate)) => Some(mandate),
        _ => None,
    }
}
