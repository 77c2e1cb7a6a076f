//! Rescues and restores, by the steps of `docs/recover/offline-recovery.md`.

use super::{Life, commands::CUSTODIANS, mistakes::check_refused, reports::committee};
use crate::{
    failure::{Result, ensure},
    model::{Recovery, WEEK},
    step::{Choice, Confirm, Name, Node, Phase, Source, Step, Victim},
    world::{list, text},
};
use serde_json::Value;
use std::fs;

/// What people have noted of a recovery.
#[derive(Clone, Default)]
pub(super) struct Papers {
    pub(super) folder: String,
    /// The new nodes' codes.
    codes: String,
    /// The plan's code.
    digits: String,
    /// The command that both operators confirm with.
    pub(super) confirmation: String,
}

impl Life {
    pub(super) fn fetch(&mut self) -> Result {
        // A member that was replaced or went offline before it dealt is missed, but the copy is whole.
        let is_damaged = !self.model.is_whole();
        self.last_fetched.set("copy");
        self.eventually(|life| {
            let ran = life.world.quorate(&life.operator(), "backup fetch copy");
            let is_explained =
                ran.stdout.contains("too few members have dealt") && ran.json()["whole"] != false;
            ran.exits(if is_damaged && is_explained { &[0, 6] } else { &[0] })
        })?;
        self.copied_generation = self.generation;
        self.model.fetch();
        Ok(())
    }

    /// Takes all stages in a row.
    pub(super) fn recover(&mut self, source: Source, confirm: Confirm) -> Result {
        for phase in [Phase::Plan(source), Phase::Sign, Phase::Deal, Phase::Run] {
            self.take_phase(phase)?;
        }
        if confirm == Confirm::AfterEnablingKeys {
            for (name, _) in self.model.keys.iter().filter(|(_, key)| !key.is_disabled) {
                self.order(&format!("key enable {name}"))?.ok()?;
            }
        }
        self.confirm_first()?;
        self.confirm_last()
    }

    pub(super) fn take_phase(&mut self, phase: Phase) -> Result {
        match phase {
            Phase::Plan(source) => self.plan_recovery(source),
            Phase::Sign => self.sign_recovery(),
            Phase::Deal => self.deal(),
            Phase::Run => self.run_recovery(None),
            Phase::FirstConfirm => self.confirm_first(),
            Phase::LastConfirm => self.confirm_last(),
        }
    }

    pub(super) fn recovery(&self) -> (Recovery, Papers) {
        self.model.recovery.clone().zip(self.recoveries.last().cloned()).expect("it is planned")
    }

    /// The last signer of orders plans, since that home has kept them with all their signatures.
    fn plan_recovery(&mut self, source: Source) -> Result {
        if let Some(node) = self.model.dead_node() {
            self.call_off_replacement(node)?;
        }
        self.model.foresee(Step::Recovery(Phase::Plan(source)));
        self.waiting.clear();
        self.recoveries.push(Papers { folder: self.file("recovery"), ..Papers::default() });
        let (recovery, Papers { folder, .. }) = self.recovery();
        let codes = self.prepare_nodes()?;
        let mut line =
            format!("recovery plan offers {} --out {folder}", self.further_sources(&recovery)?);
        if self.model.may_break_owner_rule() {
            line += " --danger-concentrated";
        }
        if matches!(source, Source::Disks(_)) && !recovery.losses.is_empty() {
            check_refused(&self.world.quorate(&self.operator(), &line))?;
        }
        let plan = self.world.quorate(&self.operator(), &(line + &self.consent(&recovery)));
        let plan = plan.stays_open(&[0])?.json();
        let papers = self.recoveries.last_mut().expect("it is planned");
        (papers.codes, papers.digits) = (codes, format!("{:.16}", text(&plan["recovery"])));
        self.discard("copy")?;
        self.check_plan(&plan, &recovery)
    }

    /// Makes new homes and their offers, and returns their codes.
    fn prepare_nodes(&mut self) -> Result<String> {
        let old = format!("{}.old", self.recovery().1.folder);
        for folder in [&old, "offers"] {
            self.discard(folder)?;
            fs::create_dir(self.world.path(folder))?;
        }
        let mut codes = Vec::new();
        for node in self.model.nodes.iter() {
            let (home, disks) = (format!("node-{node}"), self.disks_of(node));
            self.world.stop_server(&home);
            fs::rename(self.world.path(&home), self.world.path(&format!("{old}/{node}")))?;
            let source = if disks.is_empty() { self.world.place(node)? } else { disks };
            let line = format!(
                "quorate-node recovery prepare --home {home} --kek-file {home}/kek {source} \
                 --out offers/{node}.qvol"
            );
            codes.push(self.world.run(&line).ok()?.digits_after("code ")?);
        }
        Ok(codes.join(","))
    }

    /// Returns the options that name a node's old homes.
    fn disks_of(&self, node: Node) -> String {
        let (recovery, _) = self.recovery();
        let sets = self.recoveries.iter().rev().zip([recovery.disks, recovery.late_disks]);
        let own = sets.filter(|(_, disks)| disks.has(node));
        own.map(|(papers, _)| format!("--from {}.old/{node}", papers.folder))
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Returns the arguments that a plan needs beside the offers.
    fn further_sources(&mut self, recovery: &Recovery) -> Result<String> {
        match recovery.source {
            Source::Disks(_) => Ok(String::new()),
            Source::Backup => {
                self.world.stop_all();
                self.discard("coordinator")?;
                let (name, address) = (self.file("coordinator"), self.world.address()?);
                self.world.run(&format!("quorate-coordinator init --home coordinator --name {name} {address} --public-out {name}.card")).ok()?;
                Ok(format!("copy --coordinator-file {name}.card"))
            }
            Source::LateDisks(choice) => {
                let mut options = String::new();
                options.extend(recovery.adopted.iter().map(|name| format!(" --adopt {name}")));
                let guide = self.read(&format!("recovery plan offers {options}"))?;
                // Several lost keys can have had one name, and only one of them is to return.
                let is_wanted = |key: &&Value| {
                    let known = self.data.iter().find(|(_, data)| {
                        let hash = data.key.record().certificate.hash();
                        hash.to_string().starts_with(text(&key["id"]))
                    });
                    known.map_or(key["current"] == (choice == Choice::Newer), |(birth, _)| {
                        self.model.living().any(|(.., version)| version.birth == *birth)
                    })
                };
                let chosen = list(&guide["clashes"]).filter(is_wanted);
                options.extend(chosen.map(|key| format!(" --choose {}", text(&key["id"]))));
                Ok(options)
            }
        }
    }

    /// The plan saves exactly the model's versions, and names the keys for which disks are missing.
    fn check_plan(&mut self, plan: &Value, recovery: &Recovery) -> Result {
        let is_saved = |name: Name, number: u32| {
            list(&plan["saved"]).any(|v| v["key"] == name.to_string() && v["version"] == number)
        };
        if recovery.may_lack_seal || recovery.lacks_nodes {
            self.model
                .void(|name, v| recovery.destroyed.contains(&v.birth) && !is_saved(name, v.number));
        }
        let now = self.model.now;
        self.model.void(|name, v| {
            let is_overdue = v.deletion > Some(now) && v.first_due.is_some_and(|date| date <= now);
            (is_overdue || recovery.uncopied.contains(&v.birth)) && !is_saved(name, v.number)
        });
        // A version that comes back awaits its deletion for another week.
        for (name, key) in &mut self.model.keys {
            let first = &mut key.versions[0];
            if first.deletion.is_some_and(|date| date <= now) && is_saved(*name, first.number) {
                first.deletion = Some(now + WEEK);
                (first.is_gone_when_due, first.is_left_out) = (false, false);
            }
        }
        // A key is gone if only a destroyed version is older than the backup.
        let emptied =
            self.model.keys.iter().filter(|(_, key)| self.model.is_past(key.newest().deletion));
        let emptied = Vec::from_iter(emptied.map(|(name, _)| *name));
        self.model.void(|name, _| emptied.contains(&name));
        for (name, number, _) in self.model.living() {
            ensure!(
                is_saved(name, number),
                Terms,
                "the plan lacks {name} version {number}: {plan}"
            );
        }
        let named = [&plan["lost"], &plan["only_ordered"], &plan["doubts"]["unbelieved_keys"]];
        let is_named =
            |name: &Name| named.iter().any(|keys| keys.to_string().contains(&name.to_string()));
        let is_told =
            !matches!(recovery.source, Source::Disks(_)) || recovery.losses.iter().all(is_named);
        ensure!(is_told, Terms, "the plan does not report {:?} as lost: {plan}", recovery.losses);
        // Only the planner's home can know of a key that is newer than the backup.
        let gone = &recovery.losses | &recovery.unborn;
        self.model.lost.retain(|name| is_named(name) || !gone.contains(name));
        // A home remembers a key that an earlier recovery has left out, and former operators prove no deletion.
        let is_deleted = |name: &Name| list(&plan["deleted"]).any(|d| d["key"] == name.to_string());
        let doubted = Name::ALL.into_iter().filter(|name| is_named(name) && !is_deleted(name));
        let reserved = Vec::from_iter(doubted.filter(|name| !self.model.keys.contains_key(name)));
        self.model.lost.extend(reserved.into_iter().filter(|_| self.recoveries.len() > 1));
        // Only a recovery that saves a key of that name ends a reservation.
        let kept = recovery.reserved.iter().filter(|name| !self.model.keys.contains_key(name));
        self.model.lost.extend(kept);
        Ok(())
    }

    fn sign_recovery(&mut self) -> Result {
        let (recovery, Papers { folder, codes, .. }) = self.recovery();
        let line =
            format!("recovery sign {folder} --node-codes {codes} --yes{}", self.consent(&recovery));
        self.world.quorate(&self.homes(None)[0], &line).stays_open(&[0])?;
        self.model.foresee(Step::Recovery(Phase::Sign));
        Ok(())
    }

    fn deal(&mut self) -> Result {
        let (recovery, Papers { folder, digits, .. }) = self.recovery();
        for node in self.model.nodes.iter() {
            let from = self.disks_of(node);
            self.world.run(&format!("quorate-node recovery deal {folder} --home node-{node} {from} --consent {digits}")).ok()?;
            self.world.start_server(&format!("node-{node}"));
        }
        if recovery.source == Source::Backup {
            for name in &CUSTODIANS[..2] {
                let page = format!("seeds-{}/{name}.page", self.copied_generation);
                let line =
                    format!("quorate custodian deal {folder} --paper {page} --consent {digits}");
                self.world.run(&line).ok()?;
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
        self.model.foresee(Step::Recovery(Phase::Deal));
        Ok(())
    }

    /// Returns the command that runs the last recovery, with the nodes that are online now.
    pub(super) fn run_line(&self) -> String {
        let Papers { folder, .. } = self.recoveries.last().expect("it is planned");
        format!("recovery run {folder} --allow-absent {}", self.model.away.count())
    }

    pub(super) fn run_recovery(&mut self, victim: Option<Victim>) -> Result {
        let (planner, line) = (self.operator(), self.run_line());
        if let Some(victim) = victim {
            self.kill_during(&planner, &line, victim)?;
        }
        self.eventually(|life| {
            let ran = life.world.quorate(&planner, &line).ok()?;
            let is_true = ran.misses_coordinator() == life.model.is_coordinator_away;
            ensure!(is_true, Command, "the warning about coordinators is wrong: {ran:?}");
            Ok(())
        })?;
        self.has_missed_recovery = self.model.is_coordinator_away;
        self.follow_committees()?;
        self.model.foresee(victim.map_or(Step::Recovery(Phase::Run), Step::Kill));
        self.expected.push(("recovery", None));
        self.open_applications()?;
        self.wait_for_nodes()
    }

    /// Finds out which of the committees that the model allows each version has got.
    fn follow_committees(&mut self) -> Result {
        let status = self.read("share status --all")?;
        for (name, key) in &mut self.model.keys {
            for version in &mut key.versions {
                let shown = list(&status["keys"])
                    .find(|v| v["key"] == name.to_string() && v["version"] == version.number);
                let alternatives = std::mem::take(&mut version.alternatives);
                let later = std::mem::take(&mut version.later);
                if let Some(moved) =
                    shown.map(committee).filter(|shown| alternatives.contains(shown))
                {
                    let order = later.iter().rfind(|(committee, _)| *committee == moved);
                    let absences = order.map_or(version.absences, |(_, absences)| *absences);
                    let absences = absences.min(moved.most_absences());
                    if moved == version.committee {
                        version.later_absences = Some(absences);
                    } else {
                        version.absences = absences;
                    }
                    (version.committee, version.holders) = (moved, moved.nodes);
                }
            }
        }
        Ok(())
    }

    /// Returns the options with which signers accept the risks that the model expects, and no others.
    fn consent(&self, recovery: &Recovery) -> String {
        let loses = !recovery.losses.is_empty() || recovery.adopts_in_part;
        let keys = if loses { " --accept-lost-keys" } else { "" };
        let seal = if recovery.may_lack_seal { " --accept-lost-seal" } else { "" };
        let is_older = recovery.source == Source::Backup && self.last_fetched.get() != "copy";
        let older = if is_older { " --accept-older-backup" } else { "" };
        format!("{keys}{seal}{older}")
    }
}
