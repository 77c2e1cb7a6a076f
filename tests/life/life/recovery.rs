//! Rescues and restores, by the steps of `docs/recover/disaster-recovery.md`.

use super::{Life, commands::CUSTODIANS, reports::committee};
use crate::{
    failure::Result,
    model::Subject,
    step::{Confirm, Name, Nodes, Party, Scope, Setting},
    world::{list, text},
};
use std::fs;

impl Life {
    pub(super) fn fetch(&mut self) -> Result {
        // A member that was replaced before it dealt is missed until a repair, but the copy is whole.
        let is_damaged = self.model.living().any(|(.., v)| v.holders != v.committee.nodes);
        self.eventually(|life| {
            let ran = life.world.quorate(&life.operator(), "backup fetch copy");
            let is_explained = ran.stdout.contains("too few members have dealt");
            ran.exits(if is_damaged && is_explained { &[0, 6] } else { &[0] })
        })?;
        self.copied_generation = self.generation;
        self.model.fetch();
        Ok(())
    }

    pub(super) fn rescue(&mut self, confirm: Confirm) -> Result {
        let disks = self.model.running();
        self.model.recover();
        self.recover(disks, "", confirm)
    }

    pub(super) fn restore(&mut self, confirm: Confirm) -> Result {
        self.model.restore();
        self.world.stop_all();
        self.discard("coordinator")?;
        let (name, address) = (self.file("coordinator"), self.world.address()?);
        self.world.run(&format!("quorate-coordinator init --home coordinator --name {name} {address} --public-out {name}.card")).ok()?;
        self.recover(Nodes::default(), &format!("copy --coordinator-file {name}.card"), confirm)
    }

    fn recover(&mut self, disks: Nodes, sources: &str, confirm: Confirm) -> Result {
        // The last signer of orders plans, since that home has kept them with all their signatures.
        let ([signer, planner], folder) = (self.homes(None), self.file("recovery"));
        let codes = self.prepare_nodes(disks)?;
        // The model says what may be lost, and the checks that follow find any other loss.
        let plan = format!(
            "recovery plan offers {sources} --out {folder} --accept-lost-keys --acknowledge-fragile"
        );
        let digits = self
            .world
            .run(&format!("quorate --home {planner} {plan}"))
            .ok()?
            .digits_after("recovery ")?;
        self.world
            .quorate(
                &signer,
                &format!("recovery sign {folder} --node-codes {codes} --accept-lost-keys --yes"),
            )
            .ok()?;
        for node in self.model.nodes.iter() {
            let from = if disks.has(node) { format!("--from old/{node}") } else { String::new() };
            self.world.run(&format!("quorate-node recovery deal {folder} --home node-{node} {from} --consent {digits}")).ok()?;
            self.world.start_server(&format!("node-{node}"));
        }
        if disks.count() == 0 {
            for name in &CUSTODIANS[..2] {
                let page = format!("seeds-{}/{name}.page", self.copied_generation);
                self.world
                    .run(&format!(
                        "quorate custodian deal {folder} --paper {page} --consent {digits}"
                    ))
                    .ok()?;
            }
            let operators = self.model.operators.map(|operator| format!("operator-{operator}"));
            let homes = self.identities.keys().chain(&operators).map(String::as_str);
            homes
                .chain(["client", "coordinator"])
                .try_for_each(|home| self.give_roster(&folder, home))?;
            self.world.start_server("coordinator");
            self.applications.clear();
        }
        self.world.wait_until_idle();
        self.eventually(|life| {
            life.world.quorate(&planner, &format!("recovery run {folder}")).ok()
        })?;
        let has_lost_signer = disks.count() == 0 && self.model.operators != [1, 2, 3];
        let dropped =
            if has_lost_signer { self.ended_restrictions(&folder) } else { String::new() };
        self.confirm(&format!("{folder}{dropped}"), confirm)?;
        self.waiting.clear();
        self.discard("copy")?;
        self.expected.push(("recovery", None));
        self.open_applications()?;
        self.wait_for_nodes()?;
        self.follow_committees()?;
        self.resolve_doubts()
    }

    /// Finds out which of the committees that the model allows each version has got.
    fn follow_committees(&mut self) -> Result {
        let status = self.read("share status --all")?;
        for (name, key) in &mut self.model.keys {
            for version in &mut key.versions {
                let shown = list(&status["keys"])
                    .find(|v| v["key"] == name.to_string() && v["version"] == version.number);
                let alternatives = std::mem::take(&mut version.alternatives);
                if let Some(moved) =
                    shown.map(committee).filter(|shown| alternatives.contains(shown))
                {
                    (version.committee, version.holders) = (moved, moved.nodes);
                }
            }
        }
        Ok(())
    }

    /// Makes new homes and their offers, and returns their codes.
    fn prepare_nodes(&mut self, disks: Nodes) -> Result<String> {
        for folder in ["old", "offers"] {
            self.discard(folder)?;
            fs::create_dir(self.world.path(folder))?;
        }
        let mut codes = Vec::new();
        for node in self.model.nodes.iter() {
            let (home, old) = (format!("node-{node}"), format!("old/{node}"));
            self.world.stop_server(&home);
            fs::rename(self.world.path(&home), self.world.path(&old))?;
            let source =
                if disks.has(node) { format!("--from {old}") } else { self.world.place(node)? };
            let line = format!(
                "quorate-node recovery prepare --home {home} {source} --out offers/{node}.qvol"
            );
            codes.push(self.world.run(&line).ok()?.digits_after("code ")?);
        }
        Ok(codes.join(","))
    }

    /// A restore lists an ended restriction again if a signer of its end has left. Operators read the
    /// list before they confirm. Returns the options with which they drop those.
    fn ended_restrictions(&self, folder: &str) -> String {
        let shown = self.world.quorate(&self.operator(), &format!("recovery confirm {folder}"));
        let lines = shown.stderr.lines().skip_while(|line| !line.contains("--drop takes")).skip(1);
        let (mut entry, mut options) = (String::new(), String::new());
        for line in lines.take_while(|line| line.starts_with(' ')).map(str::trim) {
            match line.strip_prefix("order ").and_then(|rest| rest.split_once(',')) {
                Some((id, _)) if self.has_ended(&std::mem::take(&mut entry)) => {
                    options += &format!(" --drop {id}")
                }
                Some(_) => {}
                None => entry += line,
            }
        }
        options
    }

    fn has_ended(&self, entry: &str) -> bool {
        let key = Name::ALL.into_iter().find(|name| entry.contains(&name.to_string()));
        let scope = if entry.contains("group web") { Scope::Group } else { Scope::Everybody };
        let setting = match key {
            _ if entry.starts_with("freeze") => {
                return !self
                    .model
                    .freezes
                    .keys()
                    .any(|target| entry.contains(&format!("{target:?}")));
            }
            _ if entry.starts_with("COOLING-OFF") => Setting::CoolingOff(key),
            _ if entry.starts_with("require hybrid") => Setting::HybridRule,
            _ if entry.starts_with("keys need one") => Setting::OwnerRule,
            _ if entry.starts_with("a refresh") => Setting::RefreshRule,
            Some(name) => Setting::Approval(name, scope),
            None => return false,
        };
        !self.model.has(setting)
    }

    fn confirm(&mut self, arguments: &str, confirm: Confirm) -> Result {
        if confirm == Confirm::AfterEnablingKeys {
            for (name, _) in self.model.keys.iter().filter(|(_, key)| !key.is_disabled) {
                self.order(&format!("key enable {name}"))?.ok()?;
            }
        }
        // If no key is left to enable, the first signer is told that the restrictions do not bind yet.
        let ([first, last], line) =
            (self.homes(None), format!("recovery confirm {arguments} --yes"));
        self.world.quorate(&first, &line).exits(&[0, 4])?;
        let report = self.world.quorate(&last, &line).ok()?.json();
        // Nodes take no signed withdrawal of former operators, so the keys that it concerns stay disabled.
        if list(&report["untaken_withdrawals"]).next().is_some() && !self.model.doubts.is_empty() {
            for (name, key) in &mut self.model.keys {
                key.is_disabled |= list(&report["disabled"]).any(|d| d["key"] == name.to_string());
            }
        }
        Ok(())
    }

    /// A withdrawal that was only signed, or is newer than the backup, acts if a source has it. The
    /// model takes that loss from the reports. It takes no gain, and no loss of a key.
    fn resolve_doubts(&mut self) -> Result {
        for subject in self.model.doubts.clone() {
            match subject {
                Subject::Grants(name) if self.model.keys.contains_key(&name) => {
                    let granted = self.granted(name)?;
                    self.model.key_mut(name).grants.retain(|to| granted.contains(to));
                }
                Subject::State(name) if self.model.keys.contains_key(&name) => {
                    let listed = self.read(&format!("key list --prefix {name}"))?;
                    self.model.key_mut(name).is_disabled |= listed[0]["state"] == "disabled";
                }
                Subject::Group => {
                    let group = &self.read("group list")?[0];
                    let parties = list(&group["members"]).chain(list(&group["issuers"]));
                    let names: Vec<&str> = parties.map(|party| text(&party["name"])).collect();
                    self.model.members.retain(|party| names.contains(&&*party.to_string()));
                    self.model.release_leavers();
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
