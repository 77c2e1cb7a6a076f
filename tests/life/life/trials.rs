//! Trials of what the model does not count: uses, quotas, hours and repeated refreshes.
//!
//! They come last, when the cluster is healthy and no later check needs the model.

use super::{Life, mistakes::check_refused};
use crate::{
    failure::{Result, ensure},
    step::{Decision, Grantee, Name, Nodes, Scheme, Setting, Step, User},
    world::time::now,
};

const PER_DAY: usize = 3;

impl Life {
    pub(super) fn take_trials(&mut self) -> Result {
        if !self.model.has_trials || self.model.is_earlier_release || self.model.away.count() > 0 {
            return Ok(());
        }
        self.world.note("==== trials");
        let plain = self.model.keys.iter().find(|(name, key)| {
            **name != Name::Shop
                && key.scheme == Scheme::Decrypt
                && key.deletion.is_none()
                && key.newest().deletion.is_none()
                && key.newest().stragglers.count() == 0
        });
        if let Some(name) = plain.map(|(name, _)| *name) {
            self.try_local_freeze(name)?;
            self.try_limit(name)?;
        }
        self.try_quota()?;
        self.try_refreshes()
    }

    /// An administrator's freeze of a client outlasts a restart, and ends by itself.
    fn try_local_freeze(&mut self, name: Name) -> Result {
        let served = self.eventually(|life| life.use_everywhere(name))?;
        let node = served.iter().next_back().expect("some nodes have served");
        let (home, ann) = (format!("node-{node}"), self.applications[&User::Ann].client.identity());
        let freeze = format!("freeze --client {ann} --hours 3 --reason trial --home {home}");
        self.world.run(&format!("quorate-node {freeze}")).ok()?;
        ensure!(!self.ask_all(name).0.has(node), Refused, "{home} serves a client that it froze");
        self.world.restart_server(&home);
        self.wait_for_nodes()?;
        ensure!(!self.ask_all(name).0.has(node), Refused, "a restart has thawed {home}");
        self.pass(4)?;
        self.eventually(|life| {
            ensure!(life.ask_all(name).0.has(node), Served, "the freeze at {home} does not end");
            Ok(())
        })
    }

    /// A daily limit is exact, outlasts a restart, and begins again on the next day.
    fn try_limit(&mut self, name: Name) -> Result {
        // The group's grant has no limit.
        let granted = self.granted(name)?;
        if !granted.contains(&Grantee::Ann) || granted.contains(&Grantee::Group) {
            return Ok(());
        }
        if !self.is_in_effect(&format!("key grant {name} --client client --per-day {PER_DAY}"))? {
            return Ok(());
        }
        // A use that meets a refresh may count twice, so each attempt has days of its own.
        self.eventually(|life| {
            life.pass(24 - now().0 / 3_600_000 % 24)?;
            for _ in 1..PER_DAY {
                life.use_everywhere(name)?;
            }
            // The nodes store those counts, and have the last use only in their logs.
            life.world.pass(31);
            let node = life.use_everywhere(name)?.iter().next().expect("some nodes have served");
            life.world.pass(1);
            life.world.restart_server(&format!("node-{node}"));
            life.wait_for_nodes()?;
            let (served, _) = life.ask_all(name);
            ensure!(served.count() == 0, Refused, "nodes {served:?} serve {name} beyond its limit");
            life.pass(24)?;
            life.use_everywhere(name).map(drop)
        })
    }

    /// A full quota outlasts a restart, and a mandate expires.
    fn try_quota(&mut self) -> Result {
        let settings = self.model.settings();
        let is_ruled = self.model.has_owner || settings.contains(&Setting::HybridRule);
        if is_ruled || !self.model.cooling.is_empty() {
            return Ok(());
        }
        let nodes: Nodes = self.model.nodes.iter().take(5).collect();
        let terms = format!("--quota 1 --days 1 --committee {nodes:?} --threshold 3");
        if !self.is_in_effect(&format!("mandate give trial/ --client client {terms}"))? {
            return Ok(());
        }
        self.world.wait_until_idle();
        self.world.quorate("client", "key create trial/a --purpose decrypt").ok()?;
        check_refused(&self.world.quorate("client", "key create trial/b --purpose decrypt"))?;
        // One member that knows the count is enough to refuse.
        self.act(Step::RestartNodes)?;
        check_refused(&self.world.quorate("client", "key create trial/c --purpose decrypt"))?;
        self.pass(49)?;
        check_refused(&self.world.quorate("client", "key disable trial/a"))
    }

    /// A schedule of refreshes outlasts a coordinator's restart, and runs again and again.
    fn try_refreshes(&mut self) -> Result {
        let fitting = self.model.keys.iter().find(|(name, key)| {
            self.model.is_possible(Step::Inbox(Decision::ScheduleRefresh(**name)))
                && key.versions.iter().all(|v| v.deletion.is_none() && v.ordered.is_none())
        });
        let Some((name, birth)) = fitting.map(|(name, key)| (*name, key.newest().birth)) else {
            return Ok(());
        };
        if !self.is_in_effect(&format!("share schedule {name} --every 1d --yes"))? {
            return Ok(());
        }
        self.act(Step::RestartCoordinator)?;
        for day in 1..=2 {
            let before = self.eventually(|life| life.epochs())?;
            self.pass(26)?;
            self.eventually(|life| {
                let is_newer = life.epochs()?.get(&birth) > before.get(&birth);
                ensure!(is_newer, Status, "the schedule does not refresh {name} on day {day}");
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Gives an order, and returns false if it waits.
    fn is_in_effect(&self, line: &str) -> Result<bool> {
        Ok(self.order(line)?.exits(self.advised_codes())?.code == 0)
    }

    /// Returns the nodes that serve a use by `Ann`, which must succeed.
    fn use_everywhere(&mut self, name: Name) -> Result<Nodes> {
        let (served, is_right) = self.ask_all(name);
        ensure!(is_right, Served, "only nodes [{served:?}] serve {name} in a trial");
        Ok(served)
    }

    /// Sends one use by `Ann` to each node. Returns those that serve it, and whether it succeeds.
    fn ask_all(&mut self, name: Name) -> (Nodes, bool) {
        let key = &self.model.keys[&name];
        let data = self.data.get_mut(&key.newest().birth).expect("each version has data");
        let nodes = self.model.running().iter().collect();
        let survey = self.applications[&User::Ann].survey(nodes, key.scheme, data);
        let (served, result) = self.runtime.block_on(survey);
        (served, matches!(result, Ok(true)))
    }
}
