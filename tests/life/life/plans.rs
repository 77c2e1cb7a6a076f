//! `apply` and `plan --check`, and their invariants: a restriction gets through, and a check is true.

use super::{
    Life,
    orders::{UNPROVEN, WAITS},
    shown::concerns,
};
use crate::{
    failure::{Result, ensure},
    model::{Forecast, STAGES, WAIT},
    step::{
        Course,
        Decision::{self, *},
        Name, Node, Party, Scope, Setting, Step,
    },
    world::{Ran, list, text},
};
use serde_json::Value;
use std::{collections::BTreeSet, fs};

/// Not the default name, which `doctor` and the advice would read.
const FILE: &str = "wanted.toml";
const FAILED: i32 = 1;
const USAGE: i32 = 2;
const MISMATCH: i32 = 5;
const DRIFT: i32 = 6;
/// Other values for lines of an exported file, in both directions.
const EDITS: [(&str, &str); 14] = [
    (r#"approvers = ["approver"]"#, r#"approvers = ["approver", "client"]"#),
    (r#"cooling_off = "12h""#, r#"cooling_off = "11h""#),
    (r#"cooling_off = "12h""#, r#"cooling_off = "13h""#),
    (r#"context = ["app"]"#, r#"context = ["app=life"]"#),
    (r#"longest = "1d""#, r#"longest = "2d""#),
    (r#"longest = "1d""#, r#"longest = "2h""#),
    ("per_day = 1000000", "per_day = 1000"),
    ("per_day = 1000000", "per_day = 2000000"),
    ("quota = 20", "quota = 19"),
    ("quota = 20", "quota = 21"),
    (r#"refresh_every = "30d""#, r#"refresh_every = "40d""#),
    (r#"refresh_every = "30d""#, r#"refresh_every = "20d""#),
    (r#"rotate_every = "366d""#, r#"rotate_every = "400d""#),
    (r#"rotate_every = "366d""#, r#"rotate_every = "100d""#),
];

impl Life {
    /// Has one operator propose the file's plan, and another approve it.
    pub(super) fn apply(&mut self, course: Course) -> Result {
        self.write_file(FILE, self.model.file())?;
        let proposed = self.apply_as(0);
        // The last release proposes nothing until an earlier plan has its proof, and names the nodes.
        if self.model.is_earlier_release
            && proposed.code == UNPROVEN
            && proposed.stderr.starts_with("continuing plan")
            && self.start_offline()?
        {
            return if self.model.is_possible(Step::Apply(course)) {
                self.apply(course)
            } else {
                Ok(())
            };
        }
        if self.model.refuses_file() {
            return proposed.exits(&[USAGE]).map(drop);
        }
        ensure!(proposed.code != USAGE, Command, "the file is refused: {proposed:?}");
        while let Some(decision) = self.model.taken_back() {
            self.note_veto(decision);
        }
        let mut plan = self.forecast();
        let id = proposed.order().ok().filter(|_| proposed.json()["stage"] == "open");
        // Otherwise the command has also continued an earlier plan.
        if self.model.unborn.is_empty() {
            match id {
                Some(_) => proposed.stays_open(self.done_by_all()),
                None => self.check_finished(proposed),
            }?;
            let is_needed = plan.decisions.iter().any(|decision| self.is_certain(*decision));
            ensure!(id.is_some() || !is_needed, Drift, "nothing is proposed for {plan:?}");
            if let Some(id) = &id {
                self.check_shown(id, &plan)?;
            }
        }
        match (course, &id) {
            (Course::StaleApprover, Some(id)) => self.approve_with_stale_file(id)?,
            (Course::Outage(node), _) => {
                self.act(Step::Stop(node))?;
                plan = self.forecast();
            }
            _ => {}
        }
        if plan.decisions.contains(&StartBackups) {
            self.generation = self.steps.len();
        }
        // The end of an approval rule awaits a joiner that gets a copy of the group's rule.
        let awaits_joiner = matches!(plan.decisions[..], [EndApproval(name, Scope::Everybody)]
            if self.model.keys[&name].approvals.contains(&Scope::Group))
            && self.model.waiting.iter().any(|waiting| matches!(waiting.decision, Join(_)))
            && self.model.is_possible(Step::Wait);
        let mut is_proven = true;
        match course {
            Course::Crash(node) if id.is_some() => self.approve_during_crash(&plan, node)?,
            Course::Crash(_) => self.see_through(&plan)?,
            _ if awaits_joiner => {
                self.apply_as(1).exits(&[self.done_by_all(), &[WAITS]].concat())?;
                self.act(Step::Wait)?;
                plan.is_staged = true;
                self.see_through(&plan)?;
            }
            _ if plan.is_staged => {
                self.apply_as(1).exits(&[self.done_by_all(), &[WAITS]].concat())?;
                self.eventually(|life| life.check_interim(&plan))?;
                self.see_through(&plan)?;
            }
            _ => is_proven = self.approve_plan(&plan, id)?,
        }
        self.expect_plan(&plan);
        self.model.take_plan(&plan, course);
        self.follow_group_order();
        if !is_proven && self.start_provers(&plan)? {
            let again = Step::Apply(Course::Smooth);
            // The blocked key may have to wait, which the model foresees only if nothing else does.
            if !plan.blocked.is_empty()
                && !self.model.is_possible(again)
                && self.model.is_possible(Step::Wait)
            {
                self.act(Step::Wait)?;
            }
            if !plan.blocked.is_empty() && self.model.is_possible(again) {
                return self.apply(Course::Smooth);
            }
            self.check_finished(self.apply_again())?;
        }
        self.learn_owners_end()?;
        self.eventually(|life| life.check_applied(&plan))?;
        self.end_guards(&plan)
    }

    /// `apply` has nothing left to do. It reports what an earlier command has left waiting.
    fn check_finished(&self, ran: Ran) -> Result<Ran> {
        let waits = (!ran.is_outdated && !self.model.waiting.is_empty()).then_some(WAITS);
        ran.exits(&[self.done_by_all(), waits.as_slice()].concat())
    }

    /// A client that waits to join a group gets its own copy of a changed key's approval rule. As the
    /// command advises, operators apply the file again after the wait, which ends that copy.
    fn end_guards(&mut self, plan: &Forecast) -> Result {
        // For a plan, a grant that still waits is a change of its key too.
        let waiting = Vec::from_iter(self.model.waiting.iter().map(|waiting| waiting.decision));
        let grants = waiting.iter().filter(|d| matches!(d, Grant(..) | AddCaller(..)));
        let mut keys =
            plan.decisions.iter().chain(grants).filter_map(|d| self.model.keys.get(&d.key()?));
        let has_rule = keys.any(|key| key.approvals.contains(&Scope::Group));
        let leaves = |d: &Decision| matches!(d, Leave(_)) && plan.decisions.contains(d);
        let has_joiner = waiting.iter().any(|d| matches!(d, Join(_)) || leaves(d));
        if has_rule && has_joiner && plan.blocked.is_empty() && self.model.is_possible(Step::Wait) {
            self.act(Step::Wait)?;
            self.see_through(plan)?;
        }
        Ok(())
    }

    fn forecast(&self) -> Forecast {
        let plan = self.model.forecast(self.model.file()).expect("the step is possible");
        self.world.note(&format!("{plan:?}"));
        plan
    }

    /// `apply` also fails for a difference that no plan mends. If `plan` confirms that, it is done.
    fn apply_as(&self, signer: usize) -> Ran {
        let home = &self.homes(None)[signer];
        let mut ran = self.submit_to_all(home, &format!("apply {FILE} --yes"));
        if ran.is_open()
            && ran.json()["stage"] != "open"
            && self.world.quorate(home, &format!("plan {FILE} --check")).code == DRIFT
        {
            ran.code = 0;
        }
        ran
    }

    fn is_certain(&self, decision: Decision) -> bool {
        decision.setting().is_none_or(|(setting, _)| !self.model.is_uncertain(setting))
    }

    fn approve_with_stale_file(&self, id: &str) -> Result {
        self.write_file("stale.toml", &self.model.files[1])?;
        let line = format!("order approve {id} --file stale.toml --yes");
        let ran = self.world.quorate(&self.operator(), &line);
        ensure!(ran.code == MISMATCH, Shown, "the approver's file differs from the plan: {ran:?}");
        Ok(())
    }

    /// Returns false if offline nodes leave the plan without its proof.
    fn approve_plan(&mut self, plan: &Forecast, id: Option<String>) -> Result<bool> {
        let Some(id) = id else { return Ok(true) };
        let waiting = match plan.decisions[..] {
            [only] if self.model.must_wait(only) => Some(only),
            _ => None,
        };
        // The end of a backup that a recovery has paused is a further order, which needs its proof.
        let ends_backup =
            self.model.has_spent_backup && self.model.file().wants(Setting::Backups) == Some(false);
        let ran = self.apply_as(1).exits(match waiting {
            Some(rule) if (rule.is_posting() || ends_backup) && !self.model.is_whole() => {
                &[WAITS, UNPROVEN]
            }
            Some(_) => &[WAITS],
            None if plan.blocked.is_empty() => self.done_by_all(),
            None if self.model.unborn.is_empty() => &[FAILED, UNPROVEN],
            None => &[0, FAILED, UNPROVEN],
        })?;
        ensure!(
            ran.stderr.contains(&format!("PLAN {}", &id[..8])),
            Command,
            "the second `apply` does not approve plan {id}"
        );
        if let Some(decision) = waiting {
            let id = self.eventually(|life| life.newly_waiting(decision))?;
            self.waiting.push((decision, id));
        }
        Ok(ran.code != UNPROVEN)
    }

    /// A gain comes only once the restrictions before it are proven, since offline nodes would serve it
    /// without them. Operators bring those nodes back. Returns whether they now apply the file again.
    fn start_provers(&mut self, plan: &Forecast) -> Result<bool> {
        Ok(plan.has_dependant() && self.start_offline()?)
    }

    /// Starts the offline nodes that can return. Returns whether there were any.
    fn start_offline(&mut self) -> Result<bool> {
        let away = self.model.away;
        for step in away.iter().map(Step::Start) {
            if self.model.is_possible(step) {
                self.act(step)?;
            }
        }
        Ok(self.model.away != away)
    }

    fn apply_again(&self) -> Ran {
        let ran = self.apply_as(0);
        if ran.json()["stage"] == "open" { self.apply_as(1) } else { ran }
    }

    /// Kills a node while the last signer's command submits the plan.
    fn approve_during_crash(&mut self, plan: &Forecast, node: Node) -> Result {
        let line = format!("quorate --home {} apply {FILE} --yes", self.operator());
        let (mut command, home) = (self.world.spawn(&line), format!("node-{node}"));
        self.world.await_writes(
            &home,
            1 + self.steps.len() % (2 * plan.decisions.len()),
            &mut command,
        );
        self.world.stop_server(&home);
        let ran = self.world.finish(command);
        // No plan removes what an authoritative file omits.
        if !(ran.is_open() && self.model.file().is_authoritative) {
            ran.exits(&[0, FAILED, UNPROVEN, DRIFT, WAITS])?;
        }
        self.eventually(|life| life.check_interim(plan))?;
        self.world.start_server(&home);
        self.wait_for_nodes()?;
        self.see_through(plan)
    }

    /// Waits and applies the file again, until nothing is left of its plan.
    fn see_through(&mut self, plan: &Forecast) -> Result {
        for _ in 0..=STAGES {
            if !self.model.cooling.is_empty() || plan.begins_cooling_off() {
                self.pass(WAIT)?;
                self.model.pass(WAIT);
                self.eventually(Self::check_nothing_is_due)?;
            }
            let mut ran = self.apply_again();
            if ran.code == UNPROVEN && self.start_provers(plan)? {
                ran = self.apply_again();
            }
            let ran = ran.exits(&[self.done_by_all(), &[WAITS]].concat())?;
            if ran.code != WAITS && list(&ran.json()["waiting"]).next().is_none() {
                break;
            }
        }
        Ok(())
    }

    fn check_interim(&mut self, plan: &Forecast) -> Result {
        for (name, key) in &self.model.keys {
            let data = self.data.get_mut(&key.newest().birth);
            let Some(data) = data.filter(|data| data.bytes.is_some() || key.scheme.signs()) else {
                continue;
            };
            for (user, refusal) in self.model.interim(plan, *name) {
                let client = &self.applications[&user].client;
                let result = self.runtime.block_on(data.open(client, key.scheme));
                if let Some(why) = refusal {
                    ensure!(
                        result.is_err(),
                        Breach,
                        "during a plan, {name} serves {user:?} in spite of {why:?}"
                    );
                } else {
                    ensure!(
                        matches!(result, Ok(true)),
                        Served,
                        "during a plan, {user:?} loses {name}: {result:?}"
                    );
                }
            }
        }
        Ok(())
    }

    /// Expects an event for each subject. A new key's settings can be part of its creation.
    fn expect_plan(&mut self, plan: &Forecast) {
        let mut subjects = BTreeSet::new();
        for &decision in &plan.decisions {
            let is_own_order = match decision {
                Create(name, ..) => !self.model.unborn.contains(&name),
                _ => decision.key().is_none_or(|name| self.model.keys.contains_key(&name)),
            };
            if is_own_order
                && self.is_certain(decision)
                && subjects.insert(self.model.subjects(decision))
            {
                let waits = self.waiting.iter().any(|(waiting, _)| *waiting == decision);
                self.expect(decision, None, waits && !decision.is_posting());
            }
        }
    }

    /// Nothing is left to propose, except for the keys that an offline node blocks.
    fn check_applied(&self, forecast: &Forecast) -> Result {
        let blocked = &forecast.blocked;
        let (ran, model) = (self.check_as(&self.operator())?, &self.model);
        let plan = ran.json();
        for change in list(&plan["changes"]) {
            ensure!(!blocked.is_empty(), Drift, "after `apply`, the plan has {change}");
            let is_blocked = match self.model.is_earlier_release {
                true => blocked.iter().any(|name| change.to_string().contains(&name.to_string())),
                false => {
                    Setting::all().into_iter().any(|s| forecast.holds_up(s) && concerns(change, s))
                }
            };
            ensure!(is_blocked, Restriction, "the new keys {blocked:?} hold up {change}");
        }
        // An authoritative file may also be asked to list what the model does not follow.
        // The custodians of a paused backup can still restore the keys in it.
        let omits_backup = model.has_spent_backup && model.file().wants(Setting::Backups).is_none();
        let is_complete = !model.file().is_authoritative
            || model.unborn.is_empty()
                && !omits_backup
                && model.keys.keys().all(|name| model.file().has(Setting::Key(*name)));
        let is_settled = model.drift().is_none() && model.waiting.is_empty() && is_complete;
        let is_settled = is_settled && !model.has_stopped_schedule();
        let is_unknown = model.away.count() > 0 && list(&plan["unknown"]).next().is_some();
        ensure!(
            ran.code == 0 || !is_settled || is_unknown,
            Drift,
            "after `apply`, the check fails: {plan}"
        );
        Ok(())
    }

    /// Runs `plan --check`, as the reader if there is one.
    pub(super) fn check_file(&mut self) -> Result {
        self.write_file(FILE, self.model.file())?;
        let home = if self.model.has_reader { "eve".into() } else { self.operator() };
        self.eventually(|life| life.check_as(&home)).map(drop)
    }

    fn check_as(&self, home: &str) -> Result<Ran> {
        // The last release refuses the line by which an upgraded home learns that a file is partial.
        let lacks_line = self.model.is_earlier_release && !self.world.outdated.contains(home);
        let file = if lacks_line { "partial.toml" } else { FILE };
        if lacks_line {
            let shared = fs::read_to_string(self.world.path(FILE))?;
            fs::write(self.world.path(file), format!("authoritative = false\n{shared}"))?;
        }
        let ran = self.world.quorate(home, &format!("plan {file} --check")).exits(&[0, DRIFT])?;
        let (drift, waiting) = (self.model.drift(), &self.model.waiting);
        // The last release does not compare a key's state.
        let is_blind = self.model.is_earlier_release && matches!(drift, Some(Setting::Disabled(_)));
        ensure!(
            ran.code == DRIFT || drift.is_none() && waiting.is_empty() || is_blind,
            Untrue,
            "`plan --check` passes in spite of {drift:?} and {waiting:?}"
        );
        Ok(ran)
    }

    /// An exported file asks for no change that the model's own would not.
    pub(super) fn export_file(&mut self) -> Result {
        let path = self.file("export");
        self.world.quorate(&self.operator(), &format!("plan --export {path}")).ok()?;
        self.model.revise(Step::ExportFile);
        self.check_stated(&fs::read_to_string(self.world.path(&path))?)?;
        let plan = self.world.quorate(&self.operator(), &format!("plan {path}")).ok()?.json();
        let own = self.model.forecast(self.model.file());
        ensure!(
            list(&plan["changes"]).next().is_none()
                || own.is_none_or(|own| !own.decisions.is_empty()),
            Drift,
            "an exported file has the plan {plan}"
        );
        if list(&plan["changes"]).next().is_none() && self.model.waiting.is_empty() {
            self.check_edits(&fs::read_to_string(self.world.path(&path))?, &plan)?;
        }
        Ok(())
    }

    /// The model's settings are on or off. Another value of one must be a change too.
    fn check_edits(&self, exported: &str, unedited: &Value) -> Result {
        let lines = exported.split_inclusive('\n');
        let stated: String = lines.filter(|line| !line.starts_with('#')).collect();
        let enabled = self.model.keys.iter().filter(|(_, key)| !key.is_disabled);
        let headings = enabled.map(|(name, _)| format!("[keys.{name}]\n"));
        let disablings = headings.map(|old| (old.clone(), old + "disabled = true\n"));
        let edits = EDITS.into_iter().map(|(old, new)| (old.into(), new.into())).chain(disablings);
        for (old, new) in edits.filter(|(old, _)| stated.contains(old)) {
            fs::write(self.world.path("edited.toml"), stated.replacen(&old, &new, 1))?;
            // A rule may forbid what has to be ordered again, such as a mandate.
            let ran =
                self.world.quorate(&self.operator(), "plan edited.toml").exits(&[0, USAGE])?;
            let (plan, is_refused) = (ran.json(), ran.code == USAGE && ran.stderr.contains("rule"));
            let is_new = |remark: &Value| list(&unedited["by_hand"]).all(|old| old != remark);
            let is_seen = is_refused
                || list(&plan["changes"]).next().is_some()
                || list(&plan["by_hand"]).any(is_new);
            ensure!(is_seen, Untrue, "`{new}` in place of `{old}` is no change: {plan}");
        }
        Ok(())
    }

    /// A plan leaves alone what its file omits, so no plan shows that an export has left it out.
    fn check_stated(&self, exported: &str) -> Result {
        let model = &self.model;
        if model.is_earlier_release || !model.waiting.is_empty() || model.recovery.is_some() {
            return Ok(());
        }
        for setting in model.settings() {
            let (table, line): (String, String) = match setting {
                _ if setting.key() == Some(Name::Shop) => continue,
                Setting::Key(name) => (format!("keys.{name}"), "purpose = ".into()),
                Setting::Disabled(name) => (format!("keys.{name}"), "disabled = true".into()),
                Setting::Client(party) => ("clients".into(), format!("{party} = ")),
                Setting::HybridRule => ("rules".into(), "hybrid = true".into()),
                Setting::OwnerRule => ("rules".into(), "own_threshold = 4".into()),
                Setting::Backups if model.backs_up_keys() => {
                    ("backup".into(), "threshold = 2".into())
                }
                Setting::Mandate
                    if !model.is_mandate_paused() && model.has(Setting::Client(Party::Ann)) =>
                {
                    (r#"mandates."shop/""#.into(), "quota = ".into())
                }
                _ => continue,
            };
            let rest = exported.split_once(&format!("\n[{table}]\n")).map_or("", |(_, rest)| rest);
            let mut own = rest.lines().take_while(|stated| !stated.starts_with('['));
            let is_stated = own.any(|stated| stated.starts_with(line.as_str()));
            ensure!(is_stated, Drift, "an exported file omits {setting:?}: {exported}");
        }
        Ok(())
    }

    /// Returns the ID under which a decision of the last plan waits.
    pub(super) fn newly_waiting(&self, decision: Decision) -> Result<String> {
        let orders = self.read("order waiting")?;
        let is_known = |id: &str| self.waiting.iter().any(|(_, known)| id.starts_with(known));
        // A move or an export has an order for each version, and a schedule may follow the move.
        let is_part = |title: &str| match title.split(" of key").next() {
            Some("move" | "export") => true,
            Some("new version") => !matches!(decision, Create(..) | Rotate(_)),
            _ => false,
        };
        let is_meant = |order: &&Value| {
            order["stage"] == "waits"
                && !is_part(text(&order["title"]))
                && !is_known(text(&order["order"]))
                && (order["title"] == "a mandate") == matches!(decision, GiveMandate(_))
        };
        let found = list(&orders["orders"]).find(is_meant);
        ensure!(found.is_some(), Status, "{decision:?} is not among what waits: {orders}");
        Ok(found.map_or("", |order| text(&order["order"])).into())
    }

    /// `Eve` can read the whole cluster exactly while she is its reader.
    pub(super) fn check_reader(&mut self) -> Result {
        fs::remove_file(self.world.path("reader.toml")).ok();
        let ran = self.world.quorate("eve", "plan --export reader.toml");
        if self.model.has_reader {
            ensure!(ran.code == 0, Served, "the reader gets: {}", ran.stderr);
        } else {
            ensure!(
                ran.stderr.contains("`readers`"),
                Refused,
                "eve is no reader, and gets {ran:?}"
            );
        }
        Ok(())
    }
}
