//! A whole cluster in this process, on loopback: real gRPC over TLS, real stores. For
//! `quorate demo`, `quorate dev` and tests.

use crate::{
    commands::cluster::init::{ClusterInit, homes},
    failure::Failure,
    timing,
};
use quorate_coordinator::Coordinator;
use quorate_node::{Config, Evaluator, Honest, Node, NodeHandle};
use quorate_types::NodeIndex;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Instant,
};

/// An embedded cluster in one directory.
pub struct LocalCluster {
    dir: PathBuf,
    nodes: BTreeMap<u16, NodeHandle>,
    /// The running coordinators, in order of their start.
    coordinators: Vec<Coordinator>,
}

impl LocalCluster {
    /// Creates the homes of a cluster of `n` nodes in `dir`. Nothing runs yet.
    ///
    /// # Errors
    /// As `quorate cluster init`.
    pub fn lay_out(dir: &Path, n: u16, threshold: u16) -> Result<Self, Failure> {
        homes::run(&ClusterInit::local(dir.to_owned(), n, threshold))?;
        Ok(Self::at(dir))
    }

    /// Like [`Self::lay_out`], for the life of one command. It has one coordinator: a command that
    /// asks all coordinators would wait for a second one that never starts.
    pub(super) fn lay_out_plain(
        dir: &Path,
        name: &str,
        n: u16,
        threshold: u16,
    ) -> Result<Self, Failure> {
        let local = ClusterInit::local(dir.to_owned(), n, threshold);
        let name = name.to_owned();
        homes::run(&ClusterInit { name, coordinators: Some(1), is_scratch: true, ..local })?;
        Ok(Self::at(dir))
    }

    /// The cluster that was laid out in `dir`. Nothing runs yet.
    #[must_use]
    pub fn at(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), nodes: BTreeMap::new(), coordinators: Vec::new() }
    }

    /// A home in the cluster's directory.
    #[must_use]
    pub fn home(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Starts a node that answers honestly.
    ///
    /// # Errors
    /// Fails if the node does not start.
    pub async fn start_node(&mut self, index: u16) -> Result<(), Failure> {
        self.start_node_with(index, Arc::new(Honest)).await
    }

    /// Starts a node with a custom evaluator, such as one that lies.
    ///
    /// # Errors
    /// Fails if the node does not start.
    pub async fn start_node_with(
        &mut self,
        index: u16,
        evaluator: Arc<dyn Evaluator>,
    ) -> Result<(), Failure> {
        let home = self.home(&format!("node-{index}"));
        let config = Config::load(&home).map_err(Failure::new)?;
        let node = Node::start(&home, config, evaluator).await.map_err(Failure::new)?;
        self.nodes.insert(index, node);
        Ok(())
    }

    /// Stops a node gracefully.
    pub async fn stop_node(&mut self, index: u16) {
        if let Some(node) = self.nodes.remove(&index) {
            node.stop().await;
        }
    }

    /// Starts the first coordinator.
    ///
    /// # Errors
    /// Fails if the coordinator does not start.
    pub async fn start_coordinator(&mut self) -> Result<(), Failure> {
        self.start_coordinator_in("coordinator").await
    }

    /// Starts every coordinator that was laid out.
    ///
    /// # Errors
    /// Fails if a coordinator does not start.
    pub async fn start_coordinators(&mut self) -> Result<(), Failure> {
        self.start_coordinator().await?;
        // The homes are numbered without gaps, so the first missing one ends the list.
        let further_names = (2..).map(|index| format!("coordinator-{index}"));
        let names: Vec<String> =
            further_names.take_while(|name| self.home(name).exists()).collect();
        for name in names {
            self.start_coordinator_in(&name).await?;
        }
        Ok(())
    }

    async fn start_coordinator_in(&mut self, home: &str) -> Result<(), Failure> {
        let coordinator = Coordinator::start(&self.home(home), None).await;
        self.coordinators.push(coordinator.map_err(Failure::new)?);
        Ok(())
    }

    /// Waits until the first coordinator has ended the quarantine of every running node.
    ///
    /// # Errors
    /// Fails with the nodes that do not serve in time.
    pub async fn settle(&self) -> Result<(), Failure> {
        let Some(coordinator) = self.coordinators.first() else { return Ok(()) };
        let begun = Instant::now();
        loop {
            let waiting: Vec<NodeIndex> = (self.nodes.values())
                .filter(|node| !node.is_serving())
                .map(|node| node.entry().index)
                .collect();
            if waiting.is_empty() {
                return Ok(());
            }
            if begun.elapsed() > timing::LOCAL_START_TIMEOUT {
                let names: Vec<String> = waiting.iter().map(ToString::to_string).collect();
                return Err(Failure::new(format!(
                    "not serving after {} s: node {}; if the machine is busy, run the command again",
                    timing::LOCAL_START_TIMEOUT.as_secs(),
                    names.join(", ")
                )));
            }
            // Request the visits now instead of waiting for the coordinator's next round.
            coordinator.visit(waiting);
            tokio::time::sleep(timing::LOCAL_POLL_INTERVAL).await;
        }
    }

    /// Stops all coordinators, then all nodes.
    pub async fn stop(&mut self) {
        for coordinator in std::mem::take(&mut self.coordinators) {
            coordinator.stop().await;
        }
        for (_, node) in std::mem::take(&mut self.nodes) {
            node.stop().await;
        }
    }
}
