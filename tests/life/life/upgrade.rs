//! A cluster that begins with the last release, and is upgraded by `docs/operate/rolling-upgrades.md`.

use super::{Life, gateway::SERVER, machines::SECOND};
use crate::{
    failure::{Result, ensure},
    model::Model,
    step::{Host, Step},
    world::list,
};
use std::{collections::BTreeSet, mem};

impl Life {
    /// Begins again, with the programs that the model names.
    pub(super) fn found_outdated(&mut self) -> Result {
        self.world.stop_all();
        let mut life = Self::found(self.checks, self.model.clone())?;
        (life.steps, life.unreported) = (mem::take(&mut self.steps), self.unreported.take());
        *self = life;
        Ok(())
    }

    pub(super) fn upgrade(&mut self, host: Host) -> Result {
        self.eventually(Self::check_shares)?;
        let servers = match host {
            Host::Clients => vec![SERVER.into()],
            _ => homes(host, &self.model),
        };
        self.model.foresee(Step::Upgrade(host));
        self.install_programs();
        for server in servers {
            match host {
                _ if self.world.server(&server).is_none() => {}
                Host::Clients => self.world.stop_server(&server),
                _ => self.world.restart_server(&server),
            }
        }
        self.wait_for_nodes()?;
        self.eventually(Self::check_releases)
    }

    /// Gives each home the programs that the model says it has.
    pub(super) fn install_programs(&mut self) {
        self.world.outdated = outdated_homes(&self.model);
    }

    /// The status tells the upgraded nodes from the others.
    fn check_releases(&mut self) -> Result {
        let status = self.read("cluster status")?;
        for node in self.model.running().iter() {
            let shown = list(&status["nodes"]).find(|shown| shown["node"] == node);
            let is_current = shown.is_some_and(|n| n["version"] == env!("CARGO_PKG_VERSION"));
            let is_outdated = self.model.outdated.contains(&Host::Node(node));
            ensure!(is_current != is_outdated, Status, "node {node} is shown as {shown:?}");
        }
        Ok(())
    }
}

/// New homes are made with the last release until every machine has this one.
pub(super) fn outdated_homes(model: &Model) -> BTreeSet<String> {
    let homes = model.outdated.iter().flat_map(|host| homes(*host, model));
    homes.chain(model.outdated.first().map(|_| String::new())).collect()
}

fn homes(host: Host, model: &Model) -> Vec<String> {
    match host {
        Host::Node(node) => vec![format!("node-{node}")],
        Host::Coordinator => vec!["coordinator".into()],
        Host::SecondCoordinator => vec![SECOND.into()],
        Host::Operator(seat) => vec![format!("operator-{}", model.operators[seat])],
        Host::Clients => ["client", "eve", "issuer", "approver"].map(Into::into).into(),
    }
}
