//! Commands that overlap with each other, or with a kill or a partition.

use super::{Life, orders::WAITS};
use crate::{
    failure::Result,
    model::Model,
    step::{Decision, Step, Trouble, Victim},
    world::{Process, Ran, list},
};

/// The pauses of a partition, in seconds. It ends earlier if the command does.
const PARTITION: [u64; 4] = [3, 8, 20, 31];

impl Life {
    /// A partition can end a ceremony's patience with any member.
    pub(super) fn note_left_out(&mut self, before: &Model) -> Result {
        // After a recovery, this finds the number of a new version.
        self.eventually(Self::check_shares)?;
        let status = self.read("share status --all")?;
        self.model.leave_out(before, |name, number, node| {
            list(&status["keys"])
                .filter(|v| v["key"] == name.to_string() && v["version"] == number)
                .flat_map(|v| list(&v["nodes"]))
                .any(|n| n["node"] == node && n["serves"] == true)
        });
        Ok(())
    }

    pub(super) fn decide_together(&mut self, decisions: [Decision; 2]) -> Result {
        let homes = self.homes(None);
        let both = |lines: [String; 2], first: usize| -> [Ran; 2] {
            let running = [0, 1].map(|at| self.begin_command(&homes[(first + at) % 2], &lines[at]));
            running.map(|process| self.world.finish(process))
        };
        let [one, other] = both([self.command(decisions[0])?, self.command(decisions[1])?], 0);
        let ids =
            [self.check_proposal(one, decisions[0])?, self.check_proposal(other, decisions[1])?];
        let approvals = both(ids.each_ref().map(|id| self.approval(id)), 1);
        for (at, (mut ran, decision)) in approvals.into_iter().zip(decisions).enumerate() {
            // A creation that began under the backup order fails if that ends, and says to repeat it.
            if decisions[1 - at] == Decision::StopBackups
                && ran.stderr.contains("have ended backups")
            {
                ran = self.approve(&homes[1 - at], &ids[at]);
            }
            // The other decision may have come first.
            ran.exits(&[self.done(decision), self.done_after(decisions[1 - at])].concat())?;
        }
        for (at, (decision, id)) in decisions.into_iter().zip(ids).enumerate() {
            self.expect(decision, Some(id), false);
            self.note_freeze_by(decision, &homes[at]);
        }
        self.model.foresee(Step::Together(decisions[0], decisions[1]));
        Ok(())
    }

    fn done_after(&self, first: Decision) -> &'static [i32] {
        let lacks_own = first == Decision::NameOwner && self.model.after(first).lacks_own_nodes();
        if lacks_own { self.done_by_all() } else { &[0] }
    }

    /// If the approval reports success, nobody repeats it, and the checks show whether that was true.
    pub(super) fn approve_in_trouble(
        &mut self,
        decision: Decision,
        trouble: Trouble,
        waits: bool,
    ) -> Result<(Option<String>, Ran)> {
        let [first, second] = self.homes(None);
        let id =
            self.check_proposal(self.world.quorate(&first, &self.command(decision)?), decision)?;
        let line = self.approval(&id);
        let mut ran = match trouble {
            Trouble::Kill(victim) => self.kill_during(&second, &line, victim)?,
            Trouble::Cut(victim) => self.cut_during(&second, &line, victim)?,
        };
        if ![0, WAITS].contains(&ran.code) {
            ran = self.eventually(|life| {
                life.check_outcome(life.world.quorate(&second, &line), decision, waits)
            })?;
        }
        Ok((Some(id), ran))
    }

    /// Kills a process after some of the writes that a command causes. A server then starts again.
    pub(super) fn kill_during(&mut self, home: &str, line: &str, victim: Victim) -> Result<Ran> {
        let mut command = self.get_under_way(home, line);
        match self.home_of(victim) {
            Some(server) => self.world.restart_server(&server),
            None => command.kill(),
        }
        let ran = self.world.finish(command);
        // The roster may be in effect or not, and so may a replacement serve.
        self.wait_for_nodes_except(self.model.dead_node())?;
        Ok(ran)
    }

    fn cut_during(&mut self, home: &str, line: &str, victim: Victim) -> Result<Ran> {
        let (mut command, server) = (self.get_under_way(home, line), self.home_of(victim));
        let cut_off = |command: &mut Process, is_cut_off| match &server {
            Some(home) => self.world.server(home).expect("it runs").cut_off(is_cut_off),
            None if command.has_ended() => {}
            None => command.cut_off(is_cut_off),
        };
        cut_off(&mut command, true);
        for seconds in PARTITION {
            if !command.has_ended() {
                self.world.pass(seconds);
            }
        }
        cut_off(&mut command, false);
        let ran = self.world.finish(command);
        self.wait_for_nodes()?;
        Ok(ran)
    }

    fn get_under_way(&self, home: &str, line: &str) -> Process {
        // The traffic's log entries must not count as the command's writes.
        let _turn = self.world.turn.lock().expect("no panic");
        let mut command = self.begin_command(home, line);
        let watched = self.model.running().iter().next().expect("a node runs");
        self.world.await_writes(&format!("node-{watched}"), 1 + self.steps.len() % 8, &mut command);
        command
    }

    fn begin_command(&self, home: &str, line: &str) -> Process {
        self.world.spawn(&format!("quorate --home {home} --output json {line}"))
    }

    fn home_of(&self, victim: Victim) -> Option<String> {
        match victim {
            Victim::Command => None,
            Victim::Coordinator => Some(self.coordinator().into()),
            Victim::Node(node) => Some(format!("node-{node}")),
        }
    }
}
