//! What happens on the servers' machines: starts, erasures, canaries and local freezes.

use super::{Life, orders::UNPROVEN};
use crate::{
    failure::{Result, ensure},
    model::{CANARY, Model, OWN},
    step::{Decision, Duty, Node, Nodes, Step},
    world::list,
};

/// The reason of each administrator's freeze.
pub(super) const LOCAL_REASON: &str = "injunction";
/// The home of the second coordinator.
pub(super) const SECOND: &str = "coordinator-2";

impl Life {
    pub(super) fn start(&mut self, node: Node) -> Result {
        for node in self.model.starting_with(node).iter() {
            let home = format!("node-{node}");
            // Its replacement may have expired earlier in this step.
            if self.model.dead_node() != Some(node) {
                self.call_off_replacement(node)?;
            }
            // A node that was offline during its renewal gets the roster from its administrator.
            if self.model.unerased.has(node) {
                let roster = format!("{}/roster.json", self.operator());
                self.world
                    .run(&format!("quorate-node renew --home {home} --roster {roster}"))
                    .ok()?;
            }
            self.world.start_server(&home);
        }
        let is_behind = self.model.start(node);
        self.wait_for_nodes()?;
        if is_behind {
            // The node's wait begins when a coordinator has brought it the rule's end.
            self.world.pass(31);
            self.wait()?;
        }
        Ok(())
    }

    /// Starts nodes after a coordinator has failed for their absence, and awaits its next attempt.
    pub(super) fn start_for_retry(&mut self, nodes: Nodes) -> Result {
        self.world.pass(61);
        nodes.iter().try_for_each(|node| self.start(node))?;
        // That takes an hour, and must not fall on a jump of the clock, which ends connections.
        [3300, 6].into_iter().chain([31; 8]).for_each(|seconds| self.world.pass(seconds));
        Ok(())
    }

    /// Operators let late nodes catch up while three peers are still enough for that.
    pub(super) fn catch_up_before(&mut self, step: Step) -> Result {
        for node in self.model.away.iter() {
            if self.model.strands_late_nodes(step) && self.model.is_possible(Step::Start(node)) {
                self.start(node)?;
                self.world.pass(31);
            }
        }
        Ok(())
    }

    pub(super) fn give_newcomer_peers(&mut self) -> Result {
        for node in self.model.away.iter() {
            if self.model.may_strand_newcomer() && self.model.is_possible(Step::Start(node)) {
                self.start(node)?;
            }
        }
        Ok(())
    }

    /// A home believes the end of the owner's rule only from two own nodes. So operators start those
    /// that are offline, and each then reads the rule.
    pub(super) fn learn_owners_end(&mut self) -> Result {
        let has_ended = self.has_pinned_owner && !self.model.has_owner && !self.model.is_down();
        self.has_pinned_owner = self.model.has_owner;
        if !has_ended {
            return Ok(());
        }
        for node in self.model.away.iter().filter(|node| *node <= OWN) {
            let online = self.model.running().iter().filter(|node| *node <= OWN).count();
            if online < 2 && self.model.is_possible(Step::Start(node)) {
                self.start(node)?;
            }
        }
        self.eventually(|life| {
            for operator in life.model.operators {
                let ran = life.world.quorate(&format!("operator-{operator}"), "cluster owner");
                let rule = ran.exits(&[0, UNPROVEN])?.json()["owner"].take();
                ensure!(rule.is_null(), Status, "operator {operator} still has the rule {rule}");
            }
            Ok(())
        })
    }

    /// Returns the home of the first coordinator that runs.
    pub(super) fn coordinator(&self) -> &'static str {
        if self.model.is_coordinator_away { SECOND } else { "coordinator" }
    }

    /// If it has missed a recovery, operators repeat that command, as its warning has told them.
    pub(super) fn start_coordinator(&mut self) -> Result {
        self.world.start_server("coordinator");
        self.model.foresee(Step::StartCoordinator);
        let has_missed = std::mem::take(&mut self.has_missed_recovery) && !self.model.is_down();
        if has_missed {
            let line = self.run_line();
            self.eventually(|life| {
                let ran = life.world.quorate(&life.operator(), &line);
                ensure!(!ran.misses_coordinator(), Command, "it is still missed: {ran:?}");
                // It proves each version's shares again, for which it needs as many nodes as before.
                let has_shares = life.model.most_missing() == life.model.away.count()
                    && !life.model.may_doubt_deletion();
                ran.exits(if has_shares && life.model.can_run_recovery() {
                    &[0]
                } else {
                    &[0, UNPROVEN]
                })
            })?;
        }
        self.wait_for_nodes()
    }

    pub(super) fn add_coordinator(&mut self) -> Result {
        self.install_programs();
        let (address, operator) = (self.world.address()?, self.operator());
        let init =
            format!("init --home {SECOND} --name {SECOND} {address} --public-out second.card");
        self.world.run(&format!("quorate-coordinator {init}")).ok()?;
        self.order("cluster coordinator add --coordinator-file second.card")?.ok()?;
        self.give_roster(&operator, SECOND)?;
        self.world.start_server(SECOND);
        // Each party has to see the roster before the first coordinator fails.
        let homes = self.identities.keys().map(String::as_str);
        for home in homes.chain(["client", "operator-1", "operator-3"]) {
            self.give_roster(&operator, home)?;
        }
        self.applications.clear();
        self.open_applications()
    }

    /// The erasure must be refused while a key has not moved.
    pub(super) fn erase(&mut self, node: Node) -> Result {
        let mut line = format!("quorate-node erase-former --home node-{node}");
        if self.model.successors().has(node) {
            // A former home without a share has nothing to lose.
            let codes: &[i32] = if self.model.needs_former_home(node) { &[1] } else { &[0, 1] };
            if self.world.run(&line).exits(codes)?.code == 1 {
                return Ok(());
            }
            self.model.unerased = self.model.unerased.without(node);
            return self.check_renewed_history();
        }
        line.extend(self.model.keys_gone_from(node).map(|name| format!(" --abandon {name}")));
        self.model.foresee(Step::Erase(node));
        self.eventually(|life| life.world.run(&line).ok().map(drop))?;
        self.check_renewed_history()
    }

    /// A node takes no appointment that it has missed once a signer has left. The list then shows it
    /// without an administrator, and operators appoint one again.
    pub(super) fn appoint_again(&mut self, before: &Model) -> Result {
        let model = &self.model;
        let has_changed =
            before.operators != model.operators || before.running() != model.running();
        let valid = model.valid_canaries().and(model.running());
        if !has_changed || valid.count() == 0 || model.operators == [1, 2, 3] {
            return Ok(());
        }
        let Ok(listed) = self.read("canary list") else { return Ok(()) };
        let is_stranded = |node: &Node| {
            list(&listed).any(|canary| {
                canary["node"] == *node
                    && canary["state"] == "unappointed"
                    && !canary["administrator"].is_null()
            })
        };
        valid
            .iter()
            .filter(is_stranded)
            .try_for_each(|node| self.administer(node, Duty::SignCanary))
    }

    pub(super) fn administer(&mut self, node: Node, duty: Duty) -> Result {
        let done = self.done(Decision::Seal);
        let canary = |home: &str, line: String| {
            let ran = self.world.quorate(home, &format!("canary {line}"));
            let is_file = line.starts_with("appoint") || line.starts_with("approve");
            if is_file { ran.stays_open(done) } else { ran.exits(done) }
        };
        let local =
            |line: String| self.world.run(&format!("quorate-node {line} --home node-{node}")).ok();
        match duty {
            Duty::SignCanary => {
                let ([first, second], file) = (self.homes(None), self.file("canary"));
                canary(
                    &first,
                    format!("appoint {node} {} --out {file}", self.identities["approver"]),
                )?;
                canary(&second, format!("approve {file} --yes"))?;
                canary(&second, format!("submit {file}"))?;
                canary("approver", format!("sign {node} --valid-for {CANARY}h --yes"))
            }
            Duty::WithdrawCanary => canary("approver", format!("withdraw {node} --yes")),
            Duty::Freeze(name) => local(format!("freeze --key {name} --reason {LOCAL_REASON}")),
            Duty::Thaw(name) => local(format!("thaw --key {name}")),
        }?;
        self.model.foresee(Step::Admin(node, duty));
        Ok(())
    }
}
