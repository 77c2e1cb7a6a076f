//! The confirmation of a recovery, and the outcomes that the model leaves to its sources.

use super::{
    Life,
    orders::UNPROVEN,
    remembered::{entries, is_remembered},
};
use crate::{
    failure::Result,
    model::{Subject, WEEK},
    step::{Decision, Name, Party, Phase, Scope, Setting, Source, Step},
    world::{Ran, list, text},
};
use serde_json::Value;
use std::fs;

impl Life {
    pub(super) fn confirm_first(&mut self) -> Result {
        let (recovery, mut papers) = self.recovery();
        papers.confirmation = format!("recovery confirm {} --yes", papers.folder);
        let lacks_signers = (recovery.lacks_proof || !matches!(recovery.source, Source::Disks(_)))
            && self.model.operators != [1, 2, 3];
        let may_list_ended = lacks_signers || self.may_remember_too_much(&recovery);
        let is_dropped = |entry: &str, is_partly_signed: bool| {
            is_guard(entry)
                || (lacks_signers || is_partly_signed || may_list_ended && is_remembered(entry))
                    && self.has_ended(entry)
        };
        papers.confirmation += &self.drop_options(&papers.folder, is_dropped);
        if recovery.lacks_proof {
            papers.confirmation += " --accept-doubts";
            let disabled = self.model.keys.iter().filter(|(_, key)| key.is_disabled);
            papers.confirmation.extend(disabled.map(|(name, _)| format!(" --except {name}")));
        }
        // If no key is left to enable, the first signer is told that the restrictions do not bind yet.
        let ran = self.confirm_as(&self.homes(None)[0], &papers.confirmation)?;
        let is_open = |name: &Name| self.model.doubts.contains(&Subject::State(*name));
        let may_be_complete =
            self.model.keys.iter().all(|(name, key)| key.is_disabled || is_open(name))
                || ran.json()["enabled_before"] != 0;
        if !(may_be_complete && ran.code == 0 && ran.json()["complete"] == true) {
            ran.stays_open(&[0, UNPROVEN])?;
        }
        *self.recoveries.last_mut().expect("it is planned") = papers;
        self.model.foresee(Step::Recovery(Phase::FirstConfirm));
        Ok(())
    }

    /// The whole copies of withdrawals leave with their last signer, so their proposer gives them up.
    fn confirm_as(&self, home: &str, line: &str) -> Result<Ran> {
        let ran = self.confirm_keeping(home, line);
        let partial = ran.json()["partly_signed_withdrawals"].take();
        if self.model.operators[1] == 2 || list(&partial).next().is_none() {
            return Ok(ran);
        }
        for hash in list(&partial).map(text) {
            fs::remove_file(self.world.path(&format!("{home}/withdrawals/{hash}.partial")))?;
        }
        Ok(self.confirm_keeping(home, line))
    }

    /// Operators keep each partly signed restriction that they have not dropped.
    fn confirm_keeping(&self, home: &str, line: &str) -> Ran {
        let ran = self.world.quorate(home, line);
        if !ran.stderr.contains("--keep ID") {
            return ran;
        }
        let undecided = entries(&ran.stderr, "with enough signatures").into_iter();
        let options: String = undecided.map(|(_, id)| format!(" --keep {id}")).collect();
        self.world.quorate(home, &format!("{line}{options}"))
    }

    /// A backup that a recovery has paused prevents new keys. So operators end it before their next
    /// decision, unless that is about backups.
    pub(super) fn end_spent_backup_before(&mut self, step: Step) -> Result {
        let can_wait = match step {
            Step::Inbox(decision) | Step::File(decision) | Step::Plan(decision) => {
                decision == Decision::StartBackups && self.model.cooling.is_empty()
            }
            Step::Check | Step::Doctor | Step::ExportFile | Step::Wait | Step::Month => true,
            Step::Stop(_) | Step::Start(_) | Step::Rescue(_) | Step::Restore(_) => true,
            _ => step.is_edit() || self.model.recovery.is_some(),
        };
        if self.model.has_spent_backup && !can_wait {
            self.order(&self.command(Decision::StopBackups)?)?.exits(&[0, UNPROVEN])?;
            self.model.has_spent_backup = false;
        }
        Ok(())
    }

    pub(super) fn confirm_last(&mut self) -> Result {
        let confirm =
            |life: &Self| life.confirm_keeping(&life.operator(), &life.recovery().1.confirmation);
        let mut ran = confirm(self);
        // No key is enabled before the own nodes have the restrictions.
        if ran.code == UNPROVEN && self.model.lacks_own_nodes() {
            self.check_nothing_serves()?;
            self.model.away.iter().try_for_each(|node| self.start(node))?;
            ran = confirm(self);
        }
        // A late find changes what is signed, so the first signer confirms again.
        if ["late_withdrawals", "unsigned"]
            .iter()
            .all(|field| list(&ran.json()[field]).next().is_some())
        {
            self.confirm_as(&self.homes(None)[0], &self.recovery().1.confirmation)?;
            ran = confirm(self);
        }
        let report = ran.json();
        // Nodes take no signed withdrawal of former operators, so the keys that it concerns stay disabled.
        // So do those of a withdrawal that only its proposer's home knows after several recoveries.
        let has = |field: &str| list(&report[field]).next().is_some();
        if has("untaken_withdrawals")
            && (self.model.operators != [1, 2, 3] || !self.model.doubts.is_empty())
            || has("partly_signed_withdrawals")
                && (self.recoveries.len() > 1 || !self.model.doubts.is_empty())
        {
            for (name, key) in &mut self.model.keys {
                key.is_disabled |= list(&report["disabled"]).any(|d| d["key"] == name.to_string());
            }
        }
        // An unproven order about the group leaves the keys in doubt for which it needs approvals.
        let is_group_open = self.model.doubts.contains(&Subject::Group);
        for (name, key) in self.model.keys.iter_mut().filter(|_| is_group_open) {
            key.is_disabled |= key.approvals.contains(&Scope::Group)
                && list(&report["disabled"]).any(|d| d["key"] == name.to_string());
        }
        // The command cannot tell whether a key that was disabled before an earlier recovery is meant to be.
        let is_meant = |kept: &Value| {
            self.model
                .keys
                .iter()
                .any(|(name, key)| key.is_disabled && kept["key"] == name.to_string())
        };
        let open = ["awaiting", "unrenewed", "unproven", "unsigned"];
        let is_unsure = ran.is_open()
            && open.iter().all(|field| list(&report[field]).next().is_none())
            && (!self.model.doubts.is_empty() || list(&report["disabled"]).any(is_meant));
        if !is_unsure {
            ran.exits(self.done(Decision::Seal))?;
        }
        let (recovery, _) = self.recovery();
        self.model.foresee(Step::Recovery(Phase::LastConfirm));
        self.lift_stray_freezes(&recovery)?;
        self.follow_sealed_gains()?;
        self.resolve_doubts()?;
        // With too few disks, an order that both gives and withdraws only withdraws.
        let swapped_in = std::mem::take(&mut self.model.swapped_in);
        if recovery.lacks_proof && !swapped_in.is_empty() {
            let listed = self.members()?;
            self.model
                .members
                .retain(|party| !swapped_in.contains(party) || listed.contains(party));
            self.model.unbind_leavers();
        }
        self.keep_last_versions()
    }

    /// A restore can lose a version, and still know that its predecessor was to be deleted. As the plan
    /// advises, operators cancel that.
    fn keep_last_versions(&mut self) -> Result {
        let doomed = self.model.keys.iter().filter(|(_, key)| key.newest().deletion.is_some());
        for name in Vec::from_iter(doomed.map(|(name, _)| *name)) {
            for command in ["cancel-deletion", "enable"] {
                let ran = self.order(&format!("key {command} {name} --version 1"))?;
                ran.exits(self.done(Decision::Enable(name)))?;
            }
            let version = &mut self.model.keys.get_mut(&name).expect("it is listed").versions[0];
            (version.deletion, version.first_due) = (None, None);
        }
        Ok(())
    }

    /// Takes from the reports which of the gains that a roster has sealed since the backup are back.
    fn follow_sealed_gains(&mut self) -> Result {
        use Decision::*;
        for (gain, is_sealed) in std::mem::take(&mut self.model.later_gains) {
            if !is_sealed || gain.key().is_some_and(|name| !self.model.keys.contains_key(&name)) {
                continue;
            }
            let listed = |name: Name| self.read(&format!("key list --prefix {name}"));
            let (is_back, effect) = match gain {
                Grant(name, to) | AddCaller(name, to) => {
                    (self.granted(name)?.contains(&to), AddCaller(name, to))
                }
                Join(party) => (self.members()?.contains(&party), gain),
                AddClient(party) => {
                    let clients = self.read("client list")?;
                    (list(&clients).any(|client| client["name"] == party.to_string()), gain)
                }
                Alias(name) => (list(&listed(name)?[0]["aliases"]).next().is_some(), gain),
                Enable(name) | CancelDeletion(name) => {
                    (listed(name)?[0]["state"] == "active", Enable(name))
                }
                _ => unreachable!("{gain:?} is no gain"),
            };
            if is_back {
                self.model.enact(effect);
            }
        }
        Ok(())
    }

    /// Returns the group's members and issuers.
    pub(super) fn members(&self) -> Result<Vec<Party>> {
        let group = &self.read("group list")?[0];
        let shown = list(&group["members"]).chain(list(&group["issuers"]));
        let is_shown = |party: &Party| shown.clone().any(|one| one["name"] == party.to_string());
        Ok(Party::ALL.into_iter().filter(is_shown).collect())
    }

    /// Operators read the list of restrictions before they confirm. Returns the options that drop some.
    fn drop_options(&self, folder: &str, is_dropped: impl Fn(&str, bool) -> bool) -> String {
        let shown = self.world.quorate(&self.operator(), &format!("recovery confirm {folder}"));
        let listed = entries(&shown.stderr, "--drop takes").into_iter();
        let partly_signed = entries(&shown.stderr, "with enough signatures");
        listed
            .filter(|listed| is_dropped(&listed.0, partly_signed.contains(listed)))
            .map(|(_, id)| format!(" --drop {id}"))
            .collect()
    }

    pub(super) fn has_all_witnesses(&self) -> bool {
        !self.recovery().0.lacks_nodes && self.recoveries.len() == 1 && !self.past.has_retired()
    }

    /// A restore lists an ended restriction again if a signer of its end has left.
    fn has_ended(&self, entry: &str) -> bool {
        let key = Name::ALL.into_iter().find(|name| entry.contains(&name.to_string()));
        let scope = if entry.contains("group web") { Scope::Group } else { Scope::Everybody };
        let setting = match key {
            _ if entry.starts_with("freeze") => {
                let mut lasting = self.model.freezes.iter().filter(|(_, lone)| lone.is_none());
                return !lasting.any(|(target, _)| entry.contains(&format!("{target:?}")));
            }
            _ if entry.starts_with("COOLING-OFF") => Setting::CoolingOff(key),
            _ if entry.starts_with("require hybrid") => Setting::HybridRule,
            _ if entry.starts_with("keys need one") => Setting::OwnerRule,
            // The nodes that have acknowledged its end prove that, unless they have left.
            _ if entry.starts_with("a refresh") && self.has_all_witnesses() => return false,
            _ if entry.starts_with("a refresh") => Setting::RefreshRule,
            Some(name) => Setting::Approval(name, scope),
            None => return false,
        };
        !self.model.has(setting)
    }

    /// A withdrawal that was only signed, or is newer than the backup, acts if a source has it. The
    /// model takes that loss from the reports. It takes no loss of a key.
    fn resolve_doubts(&mut self) -> Result {
        for subject in self.model.doubts.clone() {
            match subject {
                Subject::Grants(name) if self.model.keys.contains_key(&name) => {
                    let granted = self.granted(name)?;
                    let listed = self.grantees(name, 0)?;
                    let key = self.model.key_mut(name);
                    key.grants.retain(|to| granted.contains(to));
                    key.lapsed = &listed - &granted;
                }
                Subject::State(name) if self.model.keys.contains_key(&name) => {
                    let listed = self.read(&format!("key list --prefix {name}"))?;
                    let state = self.read(&format!("key show {name}"))?["state"].take();
                    let has_deletion = list(&state["version_deletions"]).next().is_some();
                    let (now, key) = (self.model.now, self.model.key_mut(name));
                    // The list has the state of the newest version, which may be the first.
                    let lacks_first = list(&state["disabled"]).any(|v| *v == 1);
                    key.is_disabled |= listed[0]["state"] == "disabled" && !lacks_first;
                    if has_deletion {
                        key.versions[0].deletion.get_or_insert(now + WEEK);
                    }
                    // An unproven deletion only disables its version. Operators keep that version.
                    if key.versions[0].deletion.is_none() && lacks_first {
                        let enabled = self.order(&format!("key enable {name} --version 1"))?;
                        enabled.exits(self.done(Decision::Seal))?;
                    }
                }
                Subject::Group => {
                    let members = self.members()?;
                    self.model.members.retain(|party| members.contains(party));
                    self.model.unbind_leavers();
                }
                Subject::Clients => {
                    let clients = self.read("client list")?;
                    for party in Party::ALL.into_iter().skip(1) {
                        let identity = &self.identities[&party.to_string()];
                        if list(&clients).any(|client| {
                            client["revoked"] == true && identity.ends_with(text(&client["key"]))
                        }) {
                            self.model.revoked.insert(party);
                        }
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// A plan gives a client that waits to join the group its own copy of the group's approval rule. A
/// recovery ends the wait, and keeps that copy.
fn is_guard(entry: &str) -> bool {
    entry.starts_with("require") && entry.contains(" by client ")
}
