//! The cluster's file as a value, with its history. Commands change the cluster and leave it stale.

use super::Model;
use crate::step::{
    Committee, Decision, Grantee, Kind, Name, Party, Scheme,
    Setting::{self, *},
    Step,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

/// The number of earlier revisions to which operators go back.
pub(crate) const HISTORY: usize = 6;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct File {
    pub(crate) is_authoritative: bool,
    /// What it states. A client that is off is listed as revoked.
    settings: BTreeMap<Setting, bool>,
    pub(crate) keys: BTreeMap<Name, Terms>,
    pub(crate) mandate: Option<Committee>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Terms {
    pub(crate) scheme: Scheme,
    pub(crate) committee: Committee,
    pub(crate) allows_absence: bool,
}

impl File {
    /// Returns `None` for what the file leaves alone. The entry of a key or group ends what it omits.
    pub(crate) fn wants(&self, setting: Setting) -> Option<bool> {
        let is_in_entry = match setting {
            Member(_) => true,
            Disabled(_) => false,
            _ => setting.key().is_some_and(|name| self.keys.contains_key(&name)),
        };
        self.settings.get(&setting).copied().or(is_in_entry.then_some(false))
    }

    pub(crate) fn has(&self, setting: Setting) -> bool {
        self.wants(setting) == Some(true)
    }

    pub(super) fn revokes(&self, party: Party) -> bool {
        self.wants(Client(party)) == Some(false)
    }

    /// Returns whether the file has all that a decision names, and does not state it yet.
    pub(crate) fn can_state(&self, decision: Decision) -> bool {
        decision.setting().is_some_and(|(setting, is_on)| match (setting, is_on) {
            (Granted(_, to), _) if decision.kind() == Kind::AddCaller && to.caller().is_none() => {
                false
            }
            (Key(_) | Client(_), true) => self.wants(setting).is_none(),
            _ => {
                self.wants(setting) != Some(is_on)
                    && setting.key().is_none_or(|name| self.has(Key(name)))
                    && setting.party().is_none_or(|party| self.has(Client(party)))
            }
        })
    }

    fn state(&mut self, decision: Decision, allows_absence: bool) {
        match decision {
            Decision::Create(name, scheme, committee) => {
                self.keys.insert(name, Terms { scheme, committee, allows_absence });
                self.settings.insert(Granted(name, Grantee::Ann), true);
            }
            Decision::GiveMandate(committee) => self.mandate = Some(committee),
            Decision::Revoke(party) => self.omit(Client(party)),
            Decision::Grant(name, to) | Decision::Ungrant(name, to) => self.settings.retain(
                |other, _| !matches!(other, Granted(key, _) if *key == name && other.party() == to.party()),
            ),
            _ => {}
        }
        self.settings.extend(decision.setting());
    }

    /// Deletes a setting's line, and the lines that name it.
    fn omit(&mut self, setting: Setting) {
        self.settings.retain(|other, _| match setting {
            Key(name) => other.key() != Some(name),
            Client(party) => other.party() != Some(party),
            _ => *other != setting,
        });
        self.keys.retain(|name, _| setting != Key(*name));
    }
}

impl Model {
    pub(crate) fn file(&self) -> &File {
        &self.files[0]
    }

    /// Takes a step that changes only the file.
    pub(crate) fn revise(&mut self, step: Step) {
        let mut file = self.file().clone();
        match step {
            Step::Rewrite | Step::ExportFile => file = self.expected().to_file(),
            Step::Plan(decision) => {
                file = self.expected().to_file();
                file.state(decision, self.does_without_member(decision));
            }
            Step::Edit(decision) => file.state(decision, false),
            Step::Omit(setting) => file.omit(setting),
            Step::Revert(revisions) => file = File::clone(&self.files[revisions]),
            Step::MakeAuthoritative => file.is_authoritative = true,
            _ => unreachable!("{step:?} is no edit"),
        }
        self.files.insert(0, Rc::new(file));
        self.files.truncate(HISTORY + 1);
    }

    pub(super) fn to_file(&self) -> File {
        let mut settings = BTreeMap::from_iter(self.settings().into_iter().map(|on| (on, true)));
        settings.retain(|setting, _| match setting {
            // A file cannot state a schedule for one version.
            Schedule(name) => self.keys[name].rotation.is_some_and(|rotation| rotation.is_yearly),
            Disabled(_) => !self.is_earlier_release,
            _ => true,
        });
        // An export states these also while they are off.
        for setting in [RefreshRule, CoolingOff(None), Reader] {
            settings.entry(setting).or_default();
        }
        let keys = self.keys.iter().filter(|(name, _)| settings.contains_key(&Key(**name)));
        let keys = keys.map(|(name, key)| {
            let (scheme, committee) = (key.scheme, key.newest().committee);
            (*name, Terms { scheme, committee, allows_absence: false })
        });
        File {
            is_authoritative: self.files.first().is_some_and(|file| file.is_authoritative),
            keys: keys.collect(),
            mandate: self.mandate.as_ref().map(|mandate| mandate.committee),
            settings,
        }
    }

    /// Returns the settings that are on, and have an effect.
    pub(crate) fn settings(&self) -> BTreeSet<Setting> {
        Setting::all().into_iter().filter(|s| self.has(*s) && !self.is_moot(*s)).collect()
    }

    /// Returns whether a setting concerns a revoked client or a deleted key.
    pub(crate) fn is_moot(&self, setting: Setting) -> bool {
        let key = setting.key().and_then(|name| self.keys.get(&name));
        key.is_some_and(|key| key.deletion.is_some())
            || setting.party().is_some_and(|party| self.revoked.contains(&party))
    }

    pub(crate) fn has(&self, setting: Setting) -> bool {
        let key = setting.key().and_then(|name| self.keys.get(&name));
        match setting {
            Client(party) => self.is_client(party),
            Backups => self.backups.is_some(),
            HybridRule => self.requires_hybrid,
            OwnerRule => self.has_owner,
            RefreshRule => self.has_refresh_rule,
            Reader => self.has_reader,
            Key(_) => key.is_some(),
            Approval(_, scope) => key.is_some_and(|key| key.approvals.contains(&scope)),
            Member(party) => self.members.contains(&party),
            Granted(_, to) => key.is_some_and(|key| key.grants.contains(&to)),
            Disabled(_) => key.is_some_and(|key| key.is_disabled),
            Schedule(_) => key.is_some_and(|key| key.rotation.is_some()),
            Mandate => self.mandate.is_some(),
            CoolingOff(name) => self.cooling.contains(&name),
        }
    }

    /// Returns whether a setting is a schedule that a later decision may have ended.
    pub(crate) fn is_uncertain(&self, setting: Setting) -> bool {
        let Schedule(name) = setting else { return false };
        self.keys.get(&name).is_some_and(|key| key.rotation.is_some() || key.has_former_schedule)
            && !self.must_rotate(name)
    }

    /// Returns a setting for which `plan --check` must fail.
    pub(crate) fn drift(&self) -> Option<Setting> {
        let file = self.file();
        Setting::all().into_iter().find(|&setting| match (setting, file.wants(setting)) {
            (Key(name), Some(_)) => self.keys.get(&name).is_none_or(|key| {
                key.deletion.is_some() || key.newest().committee != file.keys[&name].committee
            }),
            _ if self.is_moot(setting) || self.is_uncertain(setting) => false,
            (Mandate, Some(true)) => !self.has_mandate_of(file),
            (Backups, Some(true)) => !self.backs_up_keys(),
            (_, Some(is_on)) => is_on != self.has(setting),
            (Disabled(name), None) => self.has(setting) && file.has(Key(name)),
            (Key(_) | Schedule(_), None) => false,
            (_, None) => file.is_authoritative && self.has(setting),
        })
    }

    /// Returns whether a schedule that the file states has not followed its key, or a later rule stops it.
    pub(crate) fn has_stopped_schedule(&self) -> bool {
        let mut scheduled = self.keys.iter().filter(|(name, _)| self.file().has(Schedule(**name)));
        scheduled.any(|(_, key)| {
            key.rotation.iter().any(|own| {
                own.committee != key.newest().committee
                    || !self.rules_allow(key.scheme, own.committee)
            })
        })
    }

    pub(super) fn has_mandate_of(&self, file: &File) -> bool {
        !self.is_mandate_paused() && self.mandate.as_ref().map(|m| m.committee) == file.mandate
    }

    /// Returns whether the file must be refused: it lists a revoked client as a client, or has a new
    /// key that breaks the owner's rule before its end is in effect.
    pub(crate) fn refuses_file(&self) -> bool {
        let is_new = |name: &Name| !self.keys.contains_key(name) && !self.is_lost(*name);
        let mut new =
            self.file().keys.iter().filter(|(name, _)| is_new(name) && !self.unborn.contains(name));
        self.revoked.iter().any(|party| self.file().has(Client(*party)))
            || self.waiting.is_empty()
                && self.file().wants(OwnerRule) == Some(false)
                && new.any(|(_, terms)| !self.owner_allows(terms.committee))
    }
}
