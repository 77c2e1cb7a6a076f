//! Lays a cluster out and starts it.

use crate::{
    CENTRE, Cluster, Network, clock::Clocks, done, network, ports, program, wait_for_room,
};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use tempfile::TempDir;

/// The settings of a cluster that is not started yet.
#[derive(Debug)]
pub struct Plan {
    pub(crate) nodes: u16,
    pub(crate) threshold: u16,
    pub(crate) operators: u16,
    pub(crate) binaries: Option<PathBuf>,
    pub(crate) clocks: bool,
    /// How far the clocks are from the machine's at the start, in milliseconds.
    pub(crate) clocks_off: i64,
    pub(crate) has_refresh_rule: bool,
    /// The coordinator's log filter.
    pub(crate) coordinator_log: &'static str,
}

impl Plan {
    /// How many nodes use a key.
    #[must_use]
    pub fn threshold(mut self, t: u16) -> Self {
        self.threshold = t;
        self
    }

    /// How many operators there are; more than half make an order.
    #[must_use]
    pub fn operators(mut self, k: u16) -> Self {
        self.operators = k;
        self
    }

    /// The test moves the time of day: [`Cluster::pass`].
    #[must_use]
    pub fn clocks(mut self) -> Self {
        self.clocks = true;
        self
    }

    /// The nodes get the refresh rule that `cluster init` signs. Without it, shares change only when
    /// the test says so, however far it moves the clocks.
    #[must_use]
    pub fn refresh_rule(mut self) -> Self {
        self.has_refresh_rule = true;
        self
    }

    /// The coordinator logs all that it can, the messages of its libraries included.
    #[must_use]
    pub fn trace_coordinator(self) -> Self {
        self.log_filter("trace")
    }

    /// What the servers' processes get as `RUST_LOG`.
    #[must_use]
    pub fn log_filter(mut self, filter: &'static str) -> Self {
        self.coordinator_log = filter;
        self
    }

    /// Another release's programs, in this folder, lay the cluster out and run it.
    #[must_use]
    pub fn binaries(mut self, dir: &Path) -> Self {
        self.binaries = Some(dir.to_owned());
        self
    }

    fn program(&self, name: &str) -> Command {
        program(self.binaries.as_deref(), name)
    }

    /// Lays the cluster out and starts every process.
    ///
    /// # Panics
    /// If anything does not start.
    #[must_use]
    pub fn start(self) -> Cluster {
        wait_for_room();
        let dir = tempfile::tempdir().expect("a temporary directory");
        let root = dir.path().join("c");
        let out = self
            .program("quorate")
            .args(["cluster", "init", "--local", &self.nodes.to_string()])
            .args(["--threshold", &self.threshold.to_string()])
            .args(["--operators", &self.operators.to_string()])
            .arg("--dir")
            .arg(&root)
            .output()
            .expect("quorate runs");
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        if !self.has_refresh_rule {
            withhold_refresh_rule(&root);
        }
        let ports = ports::reserve_configured(&root);
        let mut cluster = self.run(dir, root, None);
        cluster.ports = ports;
        cluster
    }

    /// The same, each node at a place of its own in a network. (Operators: one.)
    ///
    /// # Panics
    /// If anything does not start.
    #[must_use]
    pub fn start_in(self, network: Network) -> Cluster {
        wait_for_room();
        let dir = tempfile::tempdir().expect("a temporary directory");
        let root = dir.path().join("c");
        let mut init = self.program("quorate");
        init.args(["cluster", "init", "--threshold", &self.threshold.to_string(), "--dir"]);
        init.arg(&root).arg("--roster-out").arg(root.join("roster.json"));
        init.arg("--orders-out").arg(root.join("orders"));
        for index in 1..=self.nodes {
            let card = root.join(format!("node-{index}.card"));
            let mut node = self.program("quorate-node");
            node.args(["init", "--name", &format!("node-{index}"), "--index", &index.to_string()]);
            node.args(["--provider", &format!("Provider {index}")]);
            let place = ["NZ", "CH", "IS", "DE", "NO", "CA", "JP"][usize::from(index) % 7];
            node.args(["--home-jurisdiction", place, "--location", place]);
            node.arg("--kek-file").arg(root.join(format!("node-{index}/kek")));
            lay_out(node, &root.join(format!("node-{index}")), index, &card);
            init.arg("--node-file").arg(card);
        }
        let card = root.join("coordinator.card");
        let mut coordinator = self.program("quorate-coordinator");
        coordinator.args(["init", "--name", "coordinator"]);
        lay_out(coordinator, &root.join("coordinator"), CENTRE, &card);
        done(init.arg("--coordinator-file").arg(card));
        for home in (1..=self.nodes).map(|i| format!("node-{i}")).chain(["coordinator".into()]) {
            let home = root.join(home);
            fs::copy(root.join("roster.json"), home.join("roster.json")).expect("it is copied");
            fs::create_dir_all(home.join("orders")).expect("a directory");
            for order in fs::read_dir(root.join("orders")).expect("first orders") {
                let order = order.expect("an entry");
                let to = home.join("orders").join(order.file_name());
                fs::copy(order.path(), to).expect("it is copied");
            }
        }
        if !self.has_refresh_rule {
            withhold_refresh_rule(&root);
        }
        self.run(dir, root, Some(network))
    }

    pub(crate) fn run(self, dir: TempDir, root: PathBuf, network: Option<Network>) -> Cluster {
        let (nodes, coordinator) = (BTreeMap::new(), None);
        let binaries = self.binaries;
        let clocks = self.clocks.then(|| Clocks::new(dir.path(), self.clocks_off));
        let turn = None;
        let mut cluster = Cluster {
            root,
            nodes,
            coordinator,
            network,
            binaries,
            clocks,
            turn,
            coordinator_log: self.coordinator_log,
            ports: Vec::new(),
            _dir: dir,
        };
        for index in 1..=self.nodes {
            cluster.start_node(index);
        }
        cluster.start_coordinator();
        cluster.wait_until_serving();
        cluster
    }
}

/// Removes the signed refresh rule from the homes of a cluster that has not run yet.
///
/// # Panics
/// If the directory cannot be read.
pub fn withhold_refresh_rule(root: &Path) {
    for home in fs::read_dir(root).expect("the cluster's directory") {
        let rule = home.expect("an entry").path().join("orders/002-refresh-rule.json");
        // Only nodes have it, and earlier releases sign none.
        if rule.exists() {
            fs::remove_file(rule).expect("it is removed");
        }
    }
}

/// Makes a home that listens at a place of a network.
fn lay_out(mut init: Command, home: &Path, at: u16, card: &Path) {
    let address = network::address(at).to_string();
    fs::create_dir_all(home.parent().expect("a cluster's root")).expect("a directory");
    init.args(["--endpoint", &address, "--listen", &address, "--home"]).arg(home);
    done(init.arg("--public-out").arg(card));
}
