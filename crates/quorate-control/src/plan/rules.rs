//! Plans what takes one decision each: clients, the cluster's rules, mandates, schedules and the backup.

use super::{Intent, Phase, Planner, access::first_version, bridge::grantee};
use crate::{
    desired::{Key, Remark, Subject, has_same_custodians},
    diff::usable,
    snapshot::{HeldMandate, MandateState, RuleName},
};
use quorate_board::{Notice, cooling, hybrid, mandate::EndMandate, readers, refresh, rollback};
use quorate_recovery::{BackupOrder, Pause};
use quorate_types::{
    Action, CreateKey, Grant, KeyName, KeyVersion, Millis, RotateKey,
    mandate::Mandate,
    order::{MAX_VERSIONS, NUMBERS_PER_ORDER},
    owner::OwnNodes,
};
use std::collections::BTreeSet;

impl<'a> Planner<'a> {
    pub(super) fn clients(&mut self) {
        let (snapshot, desired) = (self.snapshot, self.desired);
        for client in desired.revoked.iter().filter(|client| !snapshot.is_revoked(client)) {
            self.order(Phase::Revoke, Action::RevokeClient { client: *client });
        }
        for (name, key) in desired.clients.iter().filter(|(_, key)| snapshot.client(key).is_none())
        {
            self.order(Phase::Register, Action::AddClient { name: name.clone(), client: *key });
        }
    }

    pub(super) fn rules(&mut self) {
        let (snapshot, desired) = (self.snapshot, self.desired);
        let Ok(actual) = &snapshot.rules else { return };
        if let Some(every) = desired.refresh.filter(|every| *every != actual.refresh.unwrap_or(0)) {
            self.notice(Phase::Rules, Notice::RefreshRule(refresh::Rule { every }));
            self.remarks.push(if every == 0 { Remark::RefreshEnds } else { Remark::RefreshBegins });
        }
        if let Some(is_required) = desired.is_hybrid.filter(|stated| *stated != actual.is_hybrid) {
            self.notice(Phase::Rules, Notice::HybridRule(hybrid::Rule { is_required }));
        }
        let terms = |nodes: &OwnNodes| (nodes.own(&snapshot.roster), nodes.threshold());
        if let Some(rule) = &desired.owner
            && rule.nodes(&snapshot.cluster).as_ref().map(terms) != actual.owner.as_ref().map(terms)
        {
            self.notice(Phase::Rules, Notice::OwnerRule(rule.clone()));
        }
        let readers = actual.readers.iter().filter(|reader| !snapshot.is_void(&grantee(reader)));
        let readers: BTreeSet<_> = readers.map(|reader| reader.client).collect();
        if let Some(stated) = &desired.readers
            && !stated.iter().map(|reader| reader.client).eq(readers)
        {
            self.notice(Phase::Rules, Notice::Readers(readers::Rule(stated.clone())));
        }
        for (key, wait) in &desired.rollbacks {
            if *wait != actual.rollbacks.own(key.as_ref()) {
                let rule = rollback::Rule { key: key.clone(), wait: *wait };
                self.notice(Phase::Rules, Notice::RollbackRule(rule));
            }
        }
        // The cluster's own time comes last, or a key's shorter one would wait for it.
        for (key, wait) in desired.waits.iter().rev() {
            if *wait != actual.waits.own(key.as_ref()) {
                let rule = cooling::Rule { key: key.clone(), wait: *wait };
                self.notice(Phase::CoolingOff, Notice::Rule(rule));
            }
        }
    }

    pub(super) fn mandates(&mut self) {
        for (prefix, stated) in &self.desired.mandates {
            let held = self.held_mandate(prefix);
            // The decision also replaces the mandates that wait.
            let waiting = self.snapshot.cooling_mandates().filter(|next| next.prefix == *prefix);
            let revisions = held.map(|held| &held.mandate).into_iter().chain(waiting);
            let revision = revisions.map(|mandate| mandate.revision).max().unwrap_or(0);
            let Some(new) = stated else {
                if held.is_some() {
                    let end = EndMandate { prefix: prefix.clone(), revision };
                    self.notice(Phase::EndMandate, Notice::EndMandate(end));
                }
                continue;
            };
            // A line that time has overtaken must not stop the rest of its file.
            if let Some(until) = new.until.filter(|until| *until <= self.snapshot.now)
                && self.is_over(prefix)
            {
                self.remarks.push(Remark::ExpiredMandate(prefix.clone(), until));
                continue;
            }
            let left = held.and_then(|held| usable(self.snapshot, &held.mandate));
            let phase = match held {
                Some(held) if self.is_as_stated(held, new) => continue,
                Some(_) if left.is_some_and(|left| new.is_within(&left)) => Phase::NarrowMandate,
                Some(_) => Phase::ChangeMandate,
                None => Phase::Delegate,
            };
            let revision = revision.saturating_add(1);
            self.notice(phase, Notice::Mandate(Mandate { revision, ..new.clone() }));
        }
    }

    /// Returns the mandates that the plan ends or replaces, and their waiting successors, which limit them.
    pub(super) fn replaced_mandates(&self) -> impl Iterator<Item = &'a Mandate> {
        let replaced = self.desired.mandates.iter().filter_map(|(prefix, stated)| {
            let held = self.held_mandate(prefix)?;
            stated.as_ref().is_none_or(|new| !self.is_as_stated(held, new)).then_some(&held.mandate)
        });
        replaced.flat_map(|held| {
            self.snapshot.cooling_mandates().filter(|next| next.prefix == held.prefix).chain([held])
        })
    }

    fn held_mandate(&self, prefix: &KeyName) -> Option<&'a HeldMandate> {
        self.snapshot.mandates.as_ref().ok()?.get(prefix)
    }

    /// Returns whether a prefix has had a mandate, which has expired or was ended.
    fn is_over(&self, prefix: &KeyName) -> bool {
        match self.held_mandate(prefix) {
            Some(held) => self.snapshot.mandate_state(held) == MandateState::Expired,
            None => self.snapshot.decided.contains_key(&RuleName::Mandate(prefix.clone())),
        }
    }

    fn is_as_stated(&self, held: &HeldMandate, stated: &Mandate) -> bool {
        matches!(self.snapshot.mandate_state(held), MandateState::InForce | MandateState::Expired)
            && stated.is_within(&held.mandate)
            && held.mandate.is_within(stated)
    }

    pub(super) fn backup(&mut self) {
        let Some(mut order) = self.desired.backup.clone() else { return };
        let newest = self.snapshot.backup.iter().flatten().next();
        let running = newest.and_then(|backup| Some((backup, backup.order.generation.as_ref()?)));
        match (running, &order.generation) {
            (None, None) => return,
            (Some((backup, actual)), Some(stated)) if has_same_custodians(actual, stated) => {
                let waivers = |order: &BackupOrder| {
                    [
                        ("danger_concentrated", order.danger_concentrated),
                        ("acknowledge_fragile", order.acknowledge_fragile),
                    ]
                };
                let differing =
                    waivers(&backup.order).into_iter().filter(|w| !waivers(&order).contains(w));
                self.remarks
                    .extend(differing.map(|(name, value)| Remark::BackupWaiver(name, value)));
                match backup.pause {
                    Some(Pause::Recovery) => return self.remarks.push(Remark::SpentSeeds),
                    None if order.coverage == backup.order.coverage => return,
                    _ => order = BackupOrder { coverage: order.coverage, ..backup.order.clone() },
                }
            }
            _ => {}
        }
        order.revision = newest.map_or(1, |backup| backup.order.revision.saturating_add(1));
        let phase = if running.is_some() { Phase::ChangeBackup } else { Phase::Delegate };
        self.intents.push((phase, Subject::Backup, Intent::Backup(order)));
    }

    /// Starts, changes or ends a key's schedule. The SDK fits the order to the key's chain.
    pub(super) fn rotation(&mut self, name: &KeyName, key: &Key) {
        if key.rotate_every == self.rotation_interval(name) {
            return;
        }
        let (now, known) = (self.snapshot.now, self.snapshot.key(name));
        let Some(every) = key.rotate_every else {
            let Some(old) = known.and_then(|key| key.rotation.clone()) else { return };
            let end = RotateKey { times: 0, from: now, until: now, ..old.schedule };
            return self.order(Phase::First, Action::RotateKey(end));
        };
        let newest = known.map(|key| {
            let (mut terms, created) = (key.newest().terms.clone(), key.newest().created.at);
            // An order encodes "no end" relative to its own time.
            for grant in &mut terms.grants {
                grant.expires_at = grant.until(created).unwrap_or(Grant::endless(now));
            }
            terms
        });
        let Some(newest) = first_version(key, now).or(newest) else { return };
        let (step, last) = (u64::from(every) * 1000, newest.version.get());
        let times = (SCHEDULE_LIFE / step).min(MAX_VERSIONS.saturating_sub(last).into());
        let create = CreateKey {
            version: KeyVersion::new(last.saturating_add(1)).expect("it follows a version"),
            first_number: newest.first_number.saturating_add(NUMBERS_PER_ORDER),
            ..newest
        };
        let times = u16::try_from(times).expect("a key has few versions");
        let (from, until) = (now.plus(step), now.plus(SCHEDULE_LIFE));
        self.order(
            Phase::Schedule,
            Action::RotateKey(RotateKey { create, from, every, times, until }),
        );
    }

    pub(super) fn rotation_interval(&self, name: &KeyName) -> Option<u32> {
        Some(self.snapshot.running_rotation(self.snapshot.key(name)?)?.schedule.every)
    }
}

/// The milliseconds for which a schedule runs. A plan orders it again when it has run out.
const SCHEDULE_LIFE: u64 = 3650 * Millis::DAY;
