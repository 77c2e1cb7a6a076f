//! Takes each step in the model and in the real cluster, and compares the two.

mod access;
mod checks;
mod cluster_file;
mod commands;
mod concurrency;
mod confirmation;
mod doctor;
mod gateway;
mod health;
mod history;
mod late;
mod limits;
mod listings;
mod machines;
mod mistakes;
mod orders;
mod plans;
mod recovery;
mod remembered;
mod renewal;
mod reports;
mod rollback;
mod rotation;
mod sdk;
mod shown;
mod stores;
mod trials;
mod upgrade;

pub(crate) use checks::Checks;

use crate::{
    coverage::Coverage,
    failure::{Check, Failure, Result},
    model::{MONTH, Model, WAIT},
    step::{Course, Decision, Extra, Source, Step, Trouble, User},
    world::{
        World, fresh_model,
        time::now,
        users::{Application, Data},
    },
};
use quorate_client::Millis;
use std::{cell::Cell, collections::BTreeMap};
use tokio::runtime::Runtime;

/// The pauses in which background work must catch up, in seconds of the cluster's time.
/// The longest ends all connections, so a schedule's retry after an hour must fall on a later one.
const PATIENCE: [u64; 14] = [1, 3, 6, 11, 31, 3, 61, 6, 301, 6, 3000, 6, 601, 6];

pub(crate) struct Life {
    pub(crate) model: Model,
    pub(crate) world: World,
    pub(crate) steps: Vec<Step>,
    pub(crate) coverage: Coverage,
    /// If set, collects the decisions that the feed lacks, and the life goes on.
    pub(crate) unreported: Option<Vec<Failure>>,
    checks: Checks,
    /// The number of steps since everything was checked.
    unchecked: usize,
    applications: BTreeMap<User, Application>,
    /// The applications' data, by the birth of its version.
    data: BTreeMap<usize, Data>,
    gateway: Option<gateway::Gateway>,
    /// `NAME=KEY` of each client.
    identities: BTreeMap<String, String>,
    /// The IDs of the decisions that wait.
    waiting: Vec<(Decision, String)>,
    /// The last time at which no decision waited.
    calm_at: Millis,
    /// The files that operators have signed, and not submitted.
    shelved: Vec<(Decision, Vec<String>)>,
    /// The events that the feed has yet to show.
    expected: Vec<reports::Event>,
    /// The changes of the group that the feed had before their time, since a new node took them at once.
    early_groups: Vec<String>,
    /// Numbers the folders of custodians' seeds.
    generation: usize,
    copied_generation: usize,
    /// The folder of the last fetch: `copy`, or the `probe` of a check.
    last_fetched: Cell<&'static str>,
    notes: renewal::Notes,
    past: history::Past,
    /// The papers of each recovery so far.
    recoveries: Vec<recovery::Papers>,
    /// The first coordinator has been offline since the last recovery's run.
    has_missed_recovery: bool,
    /// Operators' homes may have pinned the owner's rule.
    has_pinned_owner: bool,
    /// `Eve` is or was the reader.
    has_had_reader: bool,
    runtime: Runtime,
}

impl Life {
    pub(crate) fn begin(checks: Checks) -> Result<Self> {
        Self::found(checks, fresh_model())
    }

    fn found(checks: Checks, model: Model) -> Result<Self> {
        let world = World::start(upgrade::outdated_homes(&model))?;
        let mut life = Self {
            model,
            runtime: world.clock.runtime(),
            world,
            steps: Vec::new(),
            coverage: Coverage::default(),
            unreported: None,
            checks,
            unchecked: 0,
            applications: [].into(),
            data: [].into(),
            gateway: None,
            identities: [].into(),
            waiting: Vec::new(),
            calm_at: Millis(0),
            shelved: Vec::new(),
            expected: Vec::new(),
            early_groups: Vec::new(),
            generation: 0,
            copied_generation: 0,
            last_fetched: Cell::new("copy"),
            notes: renewal::Notes::default(),
            past: history::Past::default(),
            recoveries: Vec::new(),
            has_missed_recovery: false,
            has_pinned_owner: false,
            has_had_reader: false,
        };
        for name in ["gateway", "eve", "issuer", "machine", "approver"] {
            let line = format!(
                "quorate client keygen --dir {name} --name {name} --roster client/roster.json"
            );
            let key = life.world.run(&line).ok()?.digits_after(&format!("{name}="))?;
            life.identities.insert(name.into(), format!("{name}={key}"));
        }
        life.open_applications()?;
        life.wait_for_nodes()?;
        life.order(&format!("client add {}", life.identities["approver"]))?.ok()?;
        // Grants, rules and mandates can name only a group that exists.
        life.order("group add web approver")?.ok()?;
        life.check_feed()?;
        Ok(life)
    }

    /// Takes a possible step, and checks the invariants.
    pub(crate) fn step(&mut self, step: Step) -> Result {
        self.check_before(step)?;
        self.steps.push(step);
        self.catch_up_before(step)?;
        self.end_spent_backup_before(step)?;
        self.world.note(&format!("==== {} {step:?}", self.steps.len()));
        let before = self.model.clone();
        if before.waiting.is_empty() {
            self.calm_at = now();
        }
        self.act(step)?;
        self.check_signing(step, &before)?;
        self.appoint_again(&before)?;
        self.outlast_canary_cache(&before)?;
        if matches!(step, Step::Disturbed(_, Trouble::Cut(_))) {
            self.note_left_out(&before)?;
        }
        if before.away.count() > 0
            && self.model.away.count() == 0
            && self.model.overdue().count() > 0
        {
            self.await_destruction();
        }
        if self.model.has_second_coordinator && self.model.rosters > before.rosters {
            // The other coordinator gets the roster from the nodes.
            self.world.pass(6);
        }
        if self.model.has_refresh_rule && !before.has_refresh_rule {
            // Coordinators learn the rule, and then refresh what is overdue.
            [6, 6].into_iter().for_each(|seconds| self.world.pass(seconds));
        }
        if let Some(node) = before.dead_node().filter(|_| self.model.dead_node().is_none()) {
            self.call_off_replacement(node)?;
        }
        self.follow_group_order();
        if self.model.rosters > before.rosters {
            self.give_newcomer_peers()?;
        }
        self.learn_owners_end()?;
        self.follow_scheduled_moves()?;
        self.model
            .overdue_schedules()
            .into_iter()
            .try_for_each(|name| self.follow_schedule(name))?;
        if !step.is_edit() {
            self.tend_gateway()?;
            self.check_after(step, &before)?;
            self.note_traffic(step, &before)?;
        }
        self.coverage.count(step, &before);
        Ok(())
    }

    fn act(&mut self, step: Step) -> Result {
        match step {
            Step::Inbox(decision)
            | Step::File(decision)
            | Step::Holder(decision)
            | Step::Once(decision)
            | Step::Disturbed(decision, _) => self.decide(step, decision),
            Step::Together(one, other) => self.decide_together([one, other]),
            Step::Plan(_) => {
                self.model.revise(step);
                self.apply(Course::Smooth)
            }
            Step::Rewrite
            | Step::Edit(_)
            | Step::Omit(_)
            | Step::Revert(_)
            | Step::MakeAuthoritative => {
                self.model.revise(step);
                Ok(())
            }
            Step::ExportFile => self.export_file(),
            Step::Apply(course) => self.apply(course),
            Step::Check => self.check_file(),
            Step::Doctor => self.doctor(),
            Step::Forbidden(decision) => self.order_forbidden(decision),
            Step::Overreach(decision) => self.overreach(decision),
            Step::Alone(decision) => self.submit_alone(decision),
            Step::MistypeBackups => self.mistype_backups(),
            Step::Erase(node) => self.erase(node),
            Step::Unsubmitted(decision) => self.shelve(decision),
            Step::Late(decision) => self.submit_late(decision),
            Step::Overdue => self.let_order_become_overdue(),
            Step::Upgrade(host) => self.upgrade(host),
            Step::Withdrawn(decision) => self.withdraw(decision),
            Step::Veto(decision) => self.veto(decision),
            Step::Stop(node) => {
                self.world.stop_server(&format!("node-{node}"));
                self.model.foresee(step);
                Ok(())
            }
            Step::Start(node) => self.start(node),
            Step::RestartCoordinator => {
                self.world.restart_server(self.coordinator());
                self.wait_for_nodes()
            }
            Step::RestartNodes => self.model.running().iter().try_for_each(|node| {
                self.world.restart_server(&format!("node-{node}"));
                self.wait_for_nodes()
            }),
            Step::StopCoordinator => {
                self.world.stop_server("coordinator");
                self.model.foresee(step);
                self.wait_for_nodes()
            }
            Step::StartCoordinator => self.start_coordinator(),
            Step::With(extra) => {
                self.model.foresee(step);
                match extra {
                    Extra::EarlierRelease => self.found_outdated(),
                    Extra::Trials | Extra::ShortGrants => Ok(()),
                    Extra::BareGroup => self.order("group remove web approver")?.ok().map(drop),
                    Extra::SecondCoordinator => self.add_coordinator(),
                    Extra::Traffic => self.start_traffic(),
                }
            }
            Step::Wait => self.wait(),
            Step::Month => self.month(),
            Step::Fetch => self.fetch(),
            Step::Rescue(confirm) => self.recover(Source::Disks(self.model.running()), confirm),
            Step::Restore(confirm) => self.recover(Source::Backup, confirm),
            Step::Renewal(stage) => self.take_stage(stage, None),
            Step::Recovery(phase) => self.take_phase(phase),
            Step::Kill(victim) => match self.model.interruptible() {
                Some(Step::Renewal(stage)) => self.take_stage(stage, Some(victim)),
                _ => self.run_recovery(Some(victim)),
            },
            Step::Admin(node, duty) => self.administer(node, duty),
            Step::Stall(name) => self.stall(name),
            Step::Attempt(attempt) => self.attempt(attempt),
            Step::Evict(node) => self.evict(node),
            Step::Rollback(withdrawal) => self.roll_back(withdrawal),
        }
    }

    /// Lets a cooling-off time pass, after which each waiting decision takes effect.
    fn wait(&mut self) -> Result {
        let passed = self.check_nothing_is_early()?;
        self.pass(WAIT - passed)?;
        let due = self.model.pass(WAIT);
        if !due.is_empty() {
            self.eventually(Self::check_nothing_is_due)?;
        }
        let (rosters, others): (Vec<_>, _) = due.into_iter().partition(|w| w.decision.is_roster());
        let late: Vec<_> = others.iter().flat_map(|waiting| waiting.signers).collect();
        let (contested, others): (Vec<_>, _) = others.into_iter().partition(|w| w.is_contested);
        for waiting in others {
            self.model.apply(waiting);
            self.expect_in_effect(waiting.decision);
        }
        self.settle_contests(&contested)?;
        for waiting in rosters {
            self.eventually(Self::check_shares)?;
            let home = format!("operator-{}", self.model.signers(Some(waiting.decision))[1]);
            let (id, done) = (self.id_of(waiting.decision), self.done(waiting.decision));
            let ran =
                self.world.quorate(&home, &format!("order resume {id} {}", self.loss_consent()));
            // A roster must be written again if an order of its leaver has taken effect meanwhile.
            if let Decision::ReplaceOperator(seat) = waiting.decision
                && late.contains(&self.model.operators[seat])
                && ran.stderr.contains("would void them")
            {
                self.veto_id(&id)?;
                continue;
            }
            ran.exits(done)?;
            self.model.apply(waiting);
            self.expect_in_effect(waiting.decision);
            self.follow_roster(waiting.decision, &home)?;
        }
        self.waiting.retain(|(decision, _)| self.model.awaits(*decision));
        Ok(())
    }

    /// Lets the nodes ask each other about a deletion that is due, and carry it out.
    fn await_destruction(&self) {
        [11, 31, 6, 6].into_iter().for_each(|seconds| self.world.pass(seconds));
    }

    fn month(&mut self) -> Result {
        self.wait()?;
        self.eventually(Self::check_shares)?;
        self.await_feed()?;
        let may_refresh = self.model.has_refresh_rule || self.model.has_stalled_key();
        let epochs = may_refresh.then(|| self.epochs()).transpose()?;
        self.pass(MONTH)?;
        self.model.pass_month();
        self.dismiss_dropped()?;
        let finished = self.let_orders_finish()?;
        if let Some(mut before) = epochs {
            before.retain(|birth, _| self.model.has_refresh_rule || finished.contains(birth));
            self.eventually(|life| life.check_refreshed(&before))?;
        }
        self.model.due_schedules().into_iter().try_for_each(|name| self.follow_schedule(name))
    }

    fn pass(&mut self, hours: u64) -> Result {
        // The servers' regular work comes before the jump and after it, as it would in real time.
        for seconds in [6, hours * 3600, 6] {
            self.world.pass(seconds);
        }
        if hours == MONTH {
            self.check_expired_statement()?;
        }
        self.open_applications()?;
        self.wait_for_nodes()
    }

    /// Repeats a check while the cluster's time moves on, for about an hour of it.
    fn eventually<T>(&mut self, check: impl Fn(&mut Self) -> Result<T>) -> Result<T> {
        for seconds in PATIENCE {
            match check(self) {
                Err(failure) if !matches!(failure.check, Check::Breach | Check::Untrue) => {
                    self.world.note(&format!("not yet: {failure}"))
                }
                result => return result,
            }
            self.world.pass(seconds);
        }
        check(self)
    }

    /// Returns the home of an operator who stays.
    fn operator(&self) -> String {
        format!("operator-{}", self.model.signers(None)[1])
    }
}
