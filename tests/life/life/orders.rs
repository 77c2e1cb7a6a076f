//! The ways on which a decision gets its signatures.

use super::{Life, commands::REUSE, mistakes::check_refused};
use crate::{
    failure::{Result, ensure},
    model::{Forecast, Subject, WAIT},
    step::{
        Decision::{self, *},
        Step,
    },
    world::{Process, Ran, list, text, time::now, users::MESSAGE},
};
use std::{collections::BTreeSet, fs, thread, time::Duration};

const TOO_LATE: i32 = 1;
pub(super) const UNPROVEN: i32 = 4;
pub(super) const WAITS: i32 = 8;

impl Life {
    pub(super) fn decide(&mut self, step: Step, decision: Decision) -> Result {
        let is_holders = matches!(step, Step::Holder(_));
        let waits = !is_holders && self.model.must_wait(decision);
        if matches!(decision, Create(name, ..) | Import(name, ..) if self.model.is_lost(name)) {
            let unaware = self.command(decision)?.replace(REUSE, "");
            check_refused(&self.world.quorate(&self.operator(), &unaware))?;
        }
        if waits && self.model.is_dealt(decision) {
            return self.deal_after_wait(decision);
        }
        let begun = now();
        let (id, ran) = match step {
            Step::Holder(_) => {
                (None, self.world.quorate("client", &self.holders_command(decision)?))
            }
            Step::File(_) => (None, self.submit_files(decision)?),
            Step::Late(_) => (None, self.submit(decision, self.shelved_files(decision))?),
            Step::Disturbed(_, trouble) => self.approve_in_trouble(decision, trouble, waits)?,
            Step::Once(_) => {
                let line = self.command(decision)?.replace("--allow-absent", "--allow-absent-once");
                self.use_inbox(decision, &line)?
            }
            _ => self.use_inbox(decision, &self.command(decision)?)?,
        };
        let is_announced = waits && !decision.is_posting();
        let ran = self.check_outcome(ran, decision, waits)?;
        if waits {
            let id = if is_announced { ran.digits_after("order veto ")? } else { ran.order()? };
            self.waiting.push((decision, id));
        }
        self.expect(decision, id, is_announced);
        let [author, submitter] = self.homes(Some(decision));
        self.note_freeze_by(decision, &author);
        match step {
            Step::Disturbed(..) | Step::Once(_) => self.model.foresee(step),
            _ => self.model.decide(decision, is_holders),
        }
        if matches!(step, Step::Inbox(_) | Step::File(_)) {
            self.check_precedence(decision)?;
        }
        if decision == StartBackups {
            self.generation = self.steps.len();
        }
        if decision.is_roster() && !waits {
            self.follow_roster(decision, &submitter)?;
        }
        if !waits && matches!(step, Step::Inbox(_) | Step::File(_)) {
            self.eventually(|life| life.check_backed_up(decision, begun))?;
        }
        self.dismiss_dropped()
    }

    /// Checks the exit code of a decision's last command.
    pub(super) fn check_outcome(&self, ran: Ran, decision: Decision, waits: bool) -> Result<Ran> {
        let done = self.done(decision);
        match (waits, decision.is_posting()) {
            (false, _) if self.model.cannot_prove(decision) && !self.model.is_earlier_release => {
                ran.exits(&[UNPROVEN])
            }
            (false, _) => ran.exits(done),
            (true, false) => ran.exits(&[WAITS]),
            // A rule that waits is on the board, which an earlier release counts as done.
            (true, true) if !ran.is_outdated => ran.exits(&[&[WAITS], &done[1..]].concat()),
            (true, true) => ran.exits(done),
        }
    }

    /// Returns the ID of a proposal. A freeze acts with its first signature.
    pub(super) fn check_proposal(&self, ran: Ran, decision: Decision) -> Result<String> {
        let done = self.done(decision);
        if matches!(decision, Freeze(_)) { ran.exits(done) } else { ran.stays_open(done) }?.order()
    }

    /// Returns the exit codes of a decision that takes effect. Its proof can do without one node.
    pub(super) fn done(&self, decision: Decision) -> &'static [i32] {
        let is_ceremony = matches!(self.model.subjects(decision)[..], [Subject::Shares(_), ..])
            && !matches!(decision, Export(_) | CloseExport(_));
        let needs_all = match decision {
            RequireApproval(..) | EndApproval(..) | RenewBackups | StopBackups => true,
            NameOwner => self.model.after(decision).lacks_own_nodes(),
            // It needs ⌈(n + t)/2⌉ members.
            CancelDeletion(name) => self.model.keys[&name]
                .versions
                .iter()
                .flat_map(|version| version.ordered.into_iter().chain([version.committee]))
                .any(|committee| committee.threshold + 1 == committee.nodes.count()),
            _ => decision.is_about_halt(),
        };
        // Proofs also count the committee of a version whose deletion is overdue.
        let lacks_two = self.model.overdue().any(|(_, v)| {
            v.replaced.count() > 0
                && v.committee.nodes.minus(v.replaced).and(self.model.away).count() > 0
        });
        let can_spare = !needs_all
            && !lacks_two
            && self.model.most_missing() == 1
            && !self.model.lacks_own_nodes()
            && !self.model.is_earlier_release;
        if can_spare || is_ceremony { &[0] } else { self.done_by_all() }
    }

    /// The same for a veto, a halt, an approval rule, and a plan, which may have any of them.
    pub(super) fn done_by_all(&self) -> &'static [i32] {
        if self.model.is_whole() { &[0] } else { &[0, UNPROVEN] }
    }

    pub(super) fn homes(&self, decision: Option<Decision>) -> [String; 2] {
        self.model.signers(decision).map(|signer| format!("operator-{signer}"))
    }

    /// Gives an order that the model does not follow.
    pub(super) fn order(&self, line: &str) -> Result<Ran> {
        let [first, second] = self.homes(None);
        let mut ran = self.world.run(&format!("quorate --home {first} {line}"));
        let ids: BTreeSet<String> = ran.all_digits_after("order approve ").collect();
        for id in ids {
            ran.may_stay_open(self.done(Seal))?;
            ran = self.approve(&second, &id);
        }
        Ok(ran)
    }

    pub(super) fn approve(&self, home: &str, id: &str) -> Ran {
        self.submit_to_all(home, &self.approval(id))
    }

    /// A node that has joined while backups were paused takes their renewal on its peers' word, a
    /// moment after them. As the command advises, the operator runs it again.
    pub(super) fn submit_to_all(&self, home: &str, line: &str) -> Ran {
        let ran = self.world.quorate(home, line);
        let signs = ["is NOT in effect at every node", "a cooling-off time applies"];
        if ran.code != UNPROVEN || !signs.iter().all(|sign| ran.stderr.contains(sign)) {
            return ran;
        }
        [6, 31].into_iter().for_each(|seconds| self.world.pass(seconds));
        self.world.quorate(home, line)
    }

    pub(super) fn approval(&self, id: &str) -> String {
        format!("order approve {id} --yes {}", self.loss_consent())
    }

    /// Returns the ID in the inbox, and the last command.
    fn use_inbox(&self, decision: Decision, line: &str) -> Result<(Option<String>, Ran)> {
        let [first, second] = self.homes(Some(decision));
        let alone = |home: &str| Ok((None, self.world.quorate(home, line)));
        match decision {
            FreezeAlone(_) => return alone(&first),
            Thaw(_) if self.lifts_alone(&first, decision) => return alone(&first),
            RenewMandate => {
                self.world.quorate(&first, line).may_stay_open(self.done(decision))?;
                return alone(&second);
            }
            RenewNode(_) => {
                let id = self.world.quorate(&first, line).stays_open(&[0])?.order()?;
                return Ok((Some(id), self.world.quorate(&second, line)));
            }
            _ if self.model.is_dealt(decision) => {
                return Ok((None, self.approve_meanwhile(&first, line, &second)?));
            }
            ApproveUse(_) => {
                let ran = self.approve_meanwhile("client", line, "approver")?.ok()?;
                ensure!(ran.stdout.as_bytes() == MESSAGE, Data, "an approved use gives other data");
                return Ok((None, ran));
            }
            _ => {}
        }
        let proposed = self.world.quorate(&first, line);
        self.check_warned(&proposed.stderr, decision)?;
        let id = self.check_proposal(proposed, decision)?;
        // An order for a new key or client replaces nothing, and is shown without a listing.
        if decision.setting().is_some() && !matches!(decision, Create(..) | AddClient(_)) {
            self.check_shown(&id, &Forecast::new(decision))?;
        }
        let mut ran = self.approve(&second, &id);
        self.check_warned(&ran.stderr, decision)?;
        if let Import(name, ..) = decision {
            ran.stays_open(&[0])?;
            ran = self.world.quorate(
                &first,
                &format!("key import {name} --from secret --scalar --yes --order {id}"),
            );
        }
        Ok((Some(id), ran))
    }

    /// The author of an unconfirmed freeze lifts it without a proposal.
    fn lifts_alone(&self, home: &str, decision: Decision) -> bool {
        let Thaw(target) = decision else { return false };
        self.model.freezes[&target].is_some_and(|lone| home == format!("operator-{}", lone.author))
    }

    /// A generated RSA key exists only in its command, which therefore runs through the cooling-off.
    fn deal_after_wait(&mut self, decision: Decision) -> Result {
        let ([first, second], line) = (self.homes(Some(decision)), self.command(decision)?);
        let mut process = self.spawn_approved(&first, &line, &second)?;
        // A jump of the clock would make its first submission time out.
        process.await_notice("exists only in this process\n")?;
        let id = self.eventually(|life| life.newly_waiting(decision))?;
        self.waiting.push((decision, id));
        self.expect(decision, None, true);
        self.model.decide(decision, false);
        self.pass(WAIT)?;
        self.world.finish(process).ok()?;
        for due in self.model.pass(WAIT) {
            self.model.apply(due);
            self.expect_in_effect(due.decision);
        }
        self.waiting.retain(|(other, _)| *other != decision);
        Ok(())
    }

    /// Runs a command that goes on once somebody else has approved.
    fn approve_meanwhile(&self, home: &str, line: &str, approver: &str) -> Result<Ran> {
        Ok(self.world.finish(self.spawn_approved(home, line, approver)?))
    }

    fn spawn_approved(&self, home: &str, line: &str, approver: &str) -> Result<Process> {
        let pending = || self.world.quorate(approver, "order pending").json();
        let earlier = pending();
        let mut process = self.world.spawn(&format!("quorate --home {home} {line}"));
        while !process.has_ended() {
            thread::sleep(Duration::from_millis(400));
            if let Some(new) =
                list(&pending()).find(|new| list(&earlier).all(|old| old["id"] != new["id"]))
            {
                self.approve(approver, text(&new["id"])).may_stay_open(&[0, UNPROVEN])?;
                break;
            }
        }
        Ok(process)
    }

    /// Returns the files or folders of a decision, with all signatures.
    pub(super) fn sign_files(&self, decision: Decision) -> Result<Vec<String>> {
        let ([first, second], folder) = (self.homes(Some(decision)), self.file("orders"));
        fs::create_dir(self.world.path(&folder))?;
        let option = if decision.is_roster() { "--roster-out" } else { "--order-out" };
        let line = format!("{} {option} {folder}/out", self.command(decision)?);
        let drafted = self.world.quorate(&first, &line).stays_open(&[0])?;
        self.check_warned(&drafted.stderr, decision)?;
        let report = drafted.json();
        let written = fs::read_dir(self.world.path(&folder))?.flatten();
        let mut files: Vec<String> =
            written.map(|file| format!("{folder}/{}", file.file_name().display())).collect();
        // A command that writes several files names their sequence.
        let place = |file: &String| list(&report["files"]).position(|named| named == file);
        files.sort_by_key(|file| (place(file), file.clone()));
        let mut reviews = String::new();
        for file in &files {
            let line = self.on_file(decision, &format!("sign {file} --yes"));
            reviews += &self.world.quorate(&second, &line).stays_open(&[0])?.stderr;
        }
        self.check_warned(&reviews, decision)?;
        Ok(files)
    }

    fn on_file(&self, decision: Decision, action: &str) -> String {
        match decision.is_roster() {
            true => format!("cluster {action} {}", self.loss_consent()),
            false => format!("order {action}"),
        }
    }

    pub(super) fn submit_files(&self, decision: Decision) -> Result<Ran> {
        self.submit(decision, &self.sign_files(decision)?)
    }

    pub(super) fn submit(&self, decision: Decision, files: &[String]) -> Result<Ran> {
        let [first, second] = self.homes(Some(decision));
        let submit = |file| match decision {
            Import(name, ..) => self.world.quorate(
                &first,
                &format!("key import {name} --from secret --scalar --yes --order {file}"),
            ),
            _ => self.submit_to_all(&second, &self.on_file(decision, &format!("submit {file}"))),
        };
        ensure!(!files.is_empty(), Command, "{decision:?} has no file");
        let ran = submit(&files[0]);
        for file in &files[1..] {
            submit(file).exits(&[ran.code])?;
        }
        Ok(ran)
    }

    pub(super) fn withdraw(&self, decision: Decision) -> Result {
        let ([first, second], done) = (self.homes(Some(decision)), self.done(Seal));
        let author = if self.lifts_alone(&first, decision) { second } else { first };
        let id = self.world.quorate(&author, &self.command(decision)?).stays_open(done)?.order()?;
        self.world
            .quorate(&author, &format!("order reject {id} --reason mistake"))
            .exits(done)
            .map(drop)
    }

    pub(super) fn veto(&mut self, decision: Decision) -> Result {
        self.veto_orders(decision)?;
        self.note_veto(decision);
        Ok(())
    }

    pub(super) fn veto_orders(&self, decision: Decision) -> Result {
        let id = self.id_of(decision);
        // A new node can take a join at once. The veto then is too late, and operators undo the join.
        if let Join(party) = decision
            && self.is_partly_applied(&id)?
        {
            self.send_veto(&id).exits(&[TOO_LATE])?;
            let undone = self.order(&self.command(Leave(party))?)?;
            return undone.exits(self.done(Leave(party))).map(drop);
        }
        self.veto_id(&id)?;
        // The last release leaves the schedule's order of a move waiting.
        if matches!(decision, Drain(..))
            || matches!(decision, Move(..)) && self.model.is_earlier_release
        {
            // Each key's orders wait by themselves.
            let others = self.model.subjects(decision);
            for order in list(&self.read("order waiting")?["orders"])
                .filter(|order| order["stage"] == "waits")
            {
                let title = text(&order["title"]);
                let is_part = |subject: &Subject| matches!(subject, Subject::Shares(name) if title.contains(&name.to_string()));
                if others.iter().any(is_part)
                    && !self.waiting.iter().any(|(_, id)| text(&order["order"]).starts_with(id))
                {
                    self.veto_id(text(&order["order"]))?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn note_veto(&mut self, decision: Decision) {
        self.model.foresee(Step::Veto(decision));
        self.waiting.retain(|(other, _)| *other != decision);
        self.expected.push(("veto", None));
    }

    /// Returns whether some nodes have applied an order that waits at others.
    fn is_partly_applied(&self, id: &str) -> Result<bool> {
        let waiting = self.read("order waiting --all")?;
        let order = list(&waiting["orders"]).filter(|order| text(&order["order"]).starts_with(id));
        let stages: Vec<_> = order
            .flat_map(|order| list(&order["nodes"]))
            .map(|node| text(&node["stage"]))
            .collect();
        Ok(stages.contains(&"applied") && stages.contains(&"waits"))
    }

    pub(super) fn veto_id(&self, id: &str) -> Result {
        self.send_veto(id).exits(self.done_by_all()).map(drop)
    }

    fn send_veto(&self, id: &str) -> Ran {
        let home = format!("operator-{}", self.model.operators[2]);
        let veto = format!("order veto {id} --reason unasked");
        // A wrong clock must not keep an operator from vetoing.
        if self.steps.len().is_multiple_of(2) && !self.model.is_earlier_release {
            return self.world.quorate_ahead(&home, &veto);
        }
        self.world.quorate(&home, &veto)
    }

    pub(super) fn id_of(&self, decision: Decision) -> String {
        self.waiting.iter().find(|(other, _)| *other == decision).expect("it waits").1.clone()
    }

    /// Does the administrators' part of a roster that has taken effect.
    pub(super) fn follow_roster(&mut self, decision: Decision, submitter: &str) -> Result {
        self.install_programs();
        let home = match decision {
            RenewNode(_) => {
                self.finish_renewals()?;
                self.open_applications()?;
                return self.wait_for_nodes();
            }
            AddNode(node) | RemoveNode(node) | ReplaceNode(node) => format!("node-{node}"),
            ReplaceOperator(seat) => format!("operator-{}", self.model.operators[seat]),
            _ => String::new(),
        };
        self.world.stop_server(&home);
        if !matches!(decision, RemoveNode(_) | Seal) {
            self.retire(&home)?;
            fs::rename(self.world.path("successor"), self.world.path(&home))?;
            self.give_roster(submitter, &home)?;
        }
        if matches!(decision, AddNode(_) | ReplaceNode(_)) {
            self.world.start_server(&home);
        }
        self.read("cluster show")?;
        self.open_applications()?;
        self.wait_for_nodes()
    }

    /// Both signers continue, since keys may have changed after their approval.
    pub(super) fn finish_renewals(&self) -> Result {
        let [first, second] = self.homes(None);
        self.world.quorate(&first, "cluster renew --yes").may_stay_open(&[0])?;
        let stage = self.world.quorate(&second, "cluster renew --yes").ok()?.json()["stage"].take();
        ensure!(stage == "closed", Command, "the renewal is at {stage}");
        Ok(())
    }

    pub(super) fn give_roster(&self, from: &str, to: &str) -> Result {
        let [from, to] = [from, to].map(|home| self.world.path(home).join("roster.json"));
        Ok(fs::copy(from, to).map(drop)?)
    }
}
