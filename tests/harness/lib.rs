//! Harness: whole clusters of real processes on loopback, built in one line.
//!
//! ```no_run
//! let mut cluster = quorate_tests::Cluster::of(5).threshold(3).start();
//! cluster.key("demo");
//! let sealed = cluster.encrypt("demo", b"secret");
//! cluster.kill(1);
//! assert_eq!(cluster.decrypt(&sealed).stdout, b"secret");
//! ```

mod admission;
mod clock;
mod docker;
mod machines;
mod network;
mod output;
mod pack;
mod plan;
mod ports;
mod rounds;
pub mod stock;
mod tail;
mod transport;
mod waiting;

pub use admission::wait_for_room;
pub use docker::base_image;
pub use machines::Machines;
pub use network::{CENTRE, Cut, Network};
pub use output::{
    exited, json, left_pending, left_pending_json, left_unproven, left_waiting, ok, stderr,
};
pub use plan::{Plan, withhold_refresh_rule};
pub use ports::{reserve, reserve_configured, reserved_address};
pub use rounds::{Defect, Tap};
pub use tail::LogTail;
pub use waiting::eventually;

use clock::Clocks;
use rustix::process::{Pid, Signal, kill_process};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Output, Stdio},
    sync::OnceLock,
    time::{Duration, Instant},
};
use tempfile::TempDir;

/// How long a process may take to serve, also on a loaded machine.
const START: Duration = Duration::from_secs(180);
/// How long a process may take to end on SIGTERM.
const STOP: Duration = Duration::from_secs(20);

const PROGRAMS: [&str; 5] =
    ["quorate", "quorate-node", "quorate-coordinator", "quorate-gateway", "age-plugin-quorate"];

/// One of the project's binaries. `cargo test --workspace` has built them; run alone,
/// they are built once if they are missing.
///
/// # Panics
/// If they cannot be built.
#[must_use]
pub fn binary(name: &str) -> PathBuf {
    static DIR: OnceLock<PathBuf> = OnceLock::new();
    let dir = DIR.get_or_init(|| {
        let exe = std::env::current_exe().expect("a test has an executable");
        // target/PROFILE/build/PACKAGE/HASH/out/TEST
        let dir = exe.ancestors().nth(5).expect("tests run below the target folder").to_owned();
        if PROGRAMS.iter().any(|program| !dir.join(program).exists()) {
            let built = Command::new(env!("CARGO")).arg("build").current_dir(repository()).status();
            assert!(built.is_ok_and(|s| s.success()), "cargo build failed");
        }
        dir
    });
    dir.join(name)
}

/// Returns the root of the checkout.
#[must_use]
pub fn repository() -> PathBuf {
    let mut folder = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    folder.pop();
    folder
}

fn program(binaries: Option<&Path>, name: &str) -> Command {
    Command::new(binaries.map_or_else(|| binary(name), |dir| dir.join(name)))
}

fn done(command: &mut Command) {
    let out = command.output().expect("it runs");
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
}

/// A cluster of real processes; they end with it.
#[derive(Debug)]
pub struct Cluster {
    root: PathBuf,
    nodes: BTreeMap<u16, Child>,
    coordinator: Option<Child>,
    // Goes after the processes in it.
    network: Option<Network>,
    binaries: Option<PathBuf>,
    clocks: Option<Clocks>,
    coordinator_log: &'static str,
    /// Reservations that keep other tests away from the cluster's ports.
    ports: Vec<tokio::net::TcpSocket>,
    /// The lock on addresses that several tests share.
    turn: Option<std::net::TcpListener>,
    _dir: TempDir,
}

impl Cluster {
    /// A cluster of `nodes`, 3 of which use a key, with one operator.
    #[must_use]
    pub fn of(nodes: u16) -> Plan {
        Plan {
            nodes,
            threshold: 3,
            operators: 1,
            binaries: None,
            clocks: false,
            clocks_off: 0,
            has_refresh_rule: false,
            // Tracing the network libraries too would slow every test down.
            coordinator_log: "info,quorate=trace",
        }
    }

    /// The network that the cluster was started in.
    ///
    /// # Panics
    /// If it has none of its own.
    #[must_use]
    pub fn network(&self) -> &Network {
        self.network.as_ref().expect("a cluster with a network of its own")
    }

    fn program(&self, name: &str) -> Command {
        program(self.binaries.as_deref(), name)
    }

    fn at(&self, place: u16, program: Command) -> Command {
        match &self.network {
            Some(network) => network.inside(place, program),
            None => program,
        }
    }

    /// Time of day goes by for every process of the cluster, those that run too. Only in a cluster
    /// that was planned with [`Plan::clocks`].
    ///
    /// # Panics
    /// If it was not.
    pub fn pass(&self, time: Duration) {
        self.clocks.as_ref().expect("a cluster with clocks").pass(time);
    }

    /// The clock of one home ("node-2", "client", …) goes wrong by so many milliseconds: ahead, or
    /// behind if they are negative; 0 puts it right.
    ///
    /// # Panics
    /// If the cluster was not planned with [`Plan::clocks`].
    pub fn shift_clock(&self, home: &str, by: i64) {
        self.clocks.as_ref().expect("a cluster with clocks").shift(home, by);
    }

    /// Has a program live by the clock of a home, where the cluster has clocks.
    fn wind(&self, mut program: Command, home: &str) -> Command {
        if let Some(clocks) = &self.clocks {
            clocks.wind(&mut program, home);
        }
        program
    }

    /// Returns a command for any program, which lives by the clock of a home.
    #[must_use]
    pub fn command(&self, home: &str, program: &str) -> Command {
        self.wind(Command::new(program), home)
    }

    /// Returns whether a node was started, and not stopped since.
    #[must_use]
    pub fn is_started(&self, index: u16) -> bool {
        self.nodes.contains_key(&index)
    }

    /// A directory of the cluster: "node-1", "client", "operator-1", …
    #[must_use]
    pub fn home(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    /// Makes the home of a node that is in no roster yet, on a free port; gives the file with
    /// its public part. It is called `node-INDEX` unless it gets another name; so is its home.
    ///
    /// # Panics
    /// If it cannot be made.
    #[must_use]
    pub fn new_node(&self, index: u16, name: &str) -> PathBuf {
        self.new_node_with(index, name, &[])
    }

    /// The same, with more arguments for `quorate-node init`.
    ///
    /// # Panics
    /// If it cannot be made.
    pub fn new_node_with(&self, index: u16, name: &str, more: &[&str]) -> PathBuf {
        let address = reserved_address().to_string();
        let name = if name.is_empty() { format!("node-{index}") } else { name.to_owned() };
        let card = self.home(&format!("{name}.card"));
        // As at the other local nodes, the key lies in the home, so that tests can copy both.
        let kek = format!("--kek-file={}", self.home(&name).join("kek").display());
        let out = Command::new(binary("quorate-node"))
            .args(["init", "--name", &name, "--endpoint", &address, "--listen", &address])
            .args(["--index", &index.to_string(), "--provider", "Neuland"])
            .args(["--home-jurisdiction", "NZ", "--location", "NZ"])
            .args(more)
            .args((!more.contains(&"--passphrase-file")).then_some(kek))
            .arg("--public-out")
            .arg(&card)
            .arg("--home")
            .arg(self.home(&name))
            .output()
            .expect("quorate-node runs");
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        card
    }

    /// Gives a new node the newest roster that the operator's home has.
    ///
    /// # Panics
    /// If the file cannot be copied.
    pub fn give_roster(&self, home: &str) {
        self.give_roster_of("operator-1", home);
    }

    /// The same, from another home.
    ///
    /// # Panics
    /// If the file cannot be copied.
    pub fn give_roster_of(&self, from: &str, home: &str) {
        let from = self.home(from).join("roster.json");
        std::fs::copy(from, self.home(home).join("roster.json")).expect("the roster is copied");
    }

    /// Starts a node's process in a home of another name than its index tells.
    ///
    /// # Panics
    /// If the process cannot be started.
    pub fn start_node_in(&mut self, index: u16, home: &str) {
        let child = self.spawn(self.program("quorate-node"), home, index);
        self.nodes.insert(index, child);
    }

    /// Starts a node's process; its log goes to a file beside its home.
    ///
    /// # Panics
    /// If the process cannot be started.
    pub fn start_node(&mut self, index: u16) {
        self.start_node_with(index, &[]);
    }

    /// Starts a node's process with these variables in its environment.
    ///
    /// # Panics
    /// If the process cannot be started.
    pub fn start_node_with(&mut self, index: u16, env: &[(&str, &str)]) {
        let mut node = self.program("quorate-node");
        node.envs(env.iter().copied());
        self.start_node_as(index, node);
    }

    /// Has a node log all that it can, from its next start on.
    ///
    /// # Panics
    /// If its configuration cannot be written.
    pub fn trace(&self, index: u16) {
        let file = self.home(&format!("node-{index}")).join("node.toml");
        let toml = fs::read_to_string(&file).expect("a node has a configuration");
        fs::write(file, format!("log_filter = \"trace\"\n{toml}")).expect("it can be written");
    }

    /// Starts a node's process by another program, which hands on its own arguments.
    ///
    /// # Panics
    /// If the program cannot be started.
    pub fn start_node_as(&mut self, index: u16, program: Command) {
        let child = self.spawn(program, &format!("node-{index}"), index);
        self.nodes.insert(index, child);
    }

    /// Starts the coordinator.
    ///
    /// # Panics
    /// If the process cannot be started.
    pub fn start_coordinator(&mut self) {
        self.start_coordinator_as(self.program("quorate-coordinator"));
    }

    /// Starts the coordinator's process by another program.
    ///
    /// # Panics
    /// If the program cannot be started.
    pub fn start_coordinator_as(&mut self, program: Command) {
        self.coordinator = Some(self.spawn(program, "coordinator", CENTRE));
    }

    fn spawn(&self, program: Command, home: &str, place: u16) -> Child {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log(home))
            .expect("the log can be written");
        let program = self.wind(program, home);
        self.at(place, program)
            .args(["run", "--home"])
            .arg(self.home(home))
            .env("RUST_LOG", self.coordinator_log)
            .env("RUST_BACKTRACE", "0") // tests read what a process says last
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("the process starts")
    }

    /// The log file of a process.
    #[must_use]
    pub fn log(&self, home: &str) -> PathBuf {
        self.root.join(format!("{home}.log"))
    }

    /// SIGKILL.
    ///
    /// # Panics
    /// If the node does not run.
    pub fn kill(&mut self, index: u16) {
        let mut child = self.nodes.remove(&index).expect("the node runs");
        child.kill().expect("a child can be killed");
        child.wait().expect("a child can be waited for");
    }

    /// SIGTERM, and waits for the end.
    ///
    /// # Panics
    /// If the node does not run, or does not end.
    pub fn stop(&mut self, index: u16) -> ExitStatus {
        let child = self.nodes.remove(&index).expect("the node runs");
        terminate(child)
    }

    /// SIGSTOP: it keeps its connections, and answers nothing.
    ///
    /// # Panics
    /// If the node does not run.
    pub fn freeze(&self, index: u16) {
        kill_process(self.pid(index), Signal::STOP).expect("it can be told");
    }

    /// SIGCONT.
    ///
    /// # Panics
    /// If the node does not run.
    pub fn thaw(&self, index: u16) {
        kill_process(self.pid(index), Signal::CONT).expect("it can be told");
    }

    /// The process of a node.
    ///
    /// # Panics
    /// If it was not started.
    #[must_use]
    pub fn pid(&self, index: u16) -> Pid {
        Pid::from_child(&self.nodes[&index])
    }

    /// The coordinator's process.
    ///
    /// # Panics
    /// If it does not run.
    #[must_use]
    pub fn coordinator_pid(&self) -> Pid {
        Pid::from_child(self.coordinator.as_ref().expect("the coordinator runs"))
    }

    /// How a node has ended by itself, if it has.
    ///
    /// # Panics
    /// If it was not started.
    pub fn ended(&mut self, index: u16) -> Option<ExitStatus> {
        let child = self.nodes.get_mut(&index).expect("the node was started");
        let status = child.try_wait().expect("a child can be waited for")?;
        self.nodes.remove(&index);
        Some(status)
    }

    /// Waits until a node ends by itself; nobody tells it to.
    ///
    /// # Panics
    /// If it was not started, or lives longer than `limit`.
    pub fn wait_for_end(&mut self, index: u16, limit: Duration) -> ExitStatus {
        let begun = Instant::now();
        loop {
            if let Some(status) = self.ended(index) {
                return status;
            }
            assert!(begun.elapsed() < limit, "node {index} goes on living");
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    /// Whether a supervisor would leave a node alone: it serves, or waits for its peers' word.
    ///
    /// # Panics
    /// If it cannot be asked.
    #[must_use]
    pub fn is_healthy(&self, index: u16) -> bool {
        let home = format!("node-{index}");
        let mut check = self.wind(Command::new(binary("quorate-node")), &home);
        check.args(["healthcheck", "--home"]).arg(self.home(&home));
        check.output().expect("quorate-node runs").status.success()
    }

    /// Whether a node says of itself that it serves, and is not in quarantine any more.
    ///
    /// # Panics
    /// If it cannot be asked.
    #[must_use]
    pub fn is_serving(&self, index: u16) -> bool {
        let home = format!("node-{index}");
        let mut ask = self.wind(Command::new(binary("quorate-node")), &home);
        ask.args(["status", "--home"]).arg(self.home(&home));
        let out = ask.output().expect("quorate-node runs");
        out.status.success() && String::from_utf8_lossy(&out.stdout).contains("): serving")
    }

    /// SIGTERM to the coordinator, and waits for the end.
    ///
    /// # Panics
    /// If it does not run, or does not end.
    pub fn stop_coordinator(&mut self) -> ExitStatus {
        terminate(self.coordinator.take().expect("the coordinator runs"))
    }

    /// SIGKILL to the coordinator.
    ///
    /// # Panics
    /// If it does not run.
    pub fn stop_coordinator_hard(&mut self) {
        let mut child = self.coordinator.take().expect("the coordinator runs");
        child.kill().expect("a child can be killed");
        child.wait().expect("a child can be waited for");
    }

    /// Waits until coordinator and all started nodes answer.
    ///
    /// # Panics
    /// If they do not within three minutes.
    pub fn wait_until_serving(&self) {
        let begun = Instant::now();
        loop {
            let out = self.operator(&["--output", "json", "cluster", "status"]);
            let json: serde_json::Value =
                serde_json::from_slice(&out.stdout).unwrap_or(serde_json::Value::Null);
            if json["serving"].as_u64() == Some(self.nodes.len() as u64) {
                return;
            }
            let stderr = String::from_utf8_lossy(&out.stderr);
            assert!(begun.elapsed() < START, "not all serve: {json} {stderr}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// `quorate --home operator-1 …`
    #[must_use]
    pub fn operator(&self, args: &[&str]) -> Output {
        self.quorate("operator-1", args, &[])
    }

    /// `quorate --home client …`
    #[must_use]
    pub fn client(&self, args: &[&str], input: &[u8]) -> Output {
        self.quorate("client", args, input)
    }

    /// `quorate --home HOME …`
    ///
    /// # Panics
    /// If the program cannot be run.
    #[must_use]
    pub fn quorate(&self, home: &str, args: &[&str], input: &[u8]) -> Output {
        let program = self.wind(Command::new(binary("quorate")), home);
        run_as(self.at(CENTRE, program), &self.home(home), args, input)
    }

    /// Starts `quorate --home HOME …`, to go on beside the test; what it says is piped.
    ///
    /// # Panics
    /// If the program cannot be started.
    #[must_use]
    pub fn start_quorate(&self, home: &str, args: &[&str]) -> Child {
        self.at(CENTRE, self.wind(Command::new(binary("quorate")), home))
            .arg("--home")
            .arg(self.home(home))
            .args(args)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("quorate starts")
    }

    /// What a process logs from now on.
    ///
    /// # Panics
    /// If its log cannot be read.
    #[must_use]
    pub fn tail(&self, home: &str) -> LogTail {
        LogTail::of(&self.log(home))
    }

    /// Makes a key that decrypts, and grants it to the client.
    ///
    /// # Panics
    /// If it is not born.
    pub fn key(&self, name: &str) {
        let out = self.operator(&["key", "create", name, "--purpose=decrypt", "--client=client"]);
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    }

    /// Encrypts as the client.
    ///
    /// # Panics
    /// If it fails.
    #[must_use]
    pub fn encrypt(&self, key: &str, plaintext: &[u8]) -> Vec<u8> {
        let out = self.client(&["encrypt", "--key", key], plaintext);
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        out.stdout
    }

    /// Decrypts as the client.
    #[must_use]
    pub fn decrypt(&self, ciphertext: &[u8]) -> Output {
        self.client(&["decrypt"], ciphertext)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for child in self.nodes.values_mut().chain(self.coordinator.as_mut()) {
            // It may have ended by itself.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Runs `quorate` with a home and input.
///
/// # Panics
/// If the program cannot be run.
#[must_use]
pub fn run(home: &Path, args: &[&str], input: &[u8]) -> Output {
    run_as(Command::new(binary("quorate")), home, args, input)
}

fn run_as(mut program: Command, home: &Path, args: &[&str], input: &[u8]) -> Output {
    let mut child = program
        .arg("--home")
        .arg(home)
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("quorate runs");
    let mut stdin = child.stdin.take().expect("stdin is piped");
    let input = input.to_vec();
    let writer = std::thread::spawn(move || {
        // A program that ends early closes the pipe.
        let _ = stdin.write_all(&input);
    });
    let out = child.wait_with_output().expect("quorate ends");
    writer.join().expect("the writer ends");
    out
}

fn terminate(mut child: Child) -> ExitStatus {
    kill_process(Pid::from_child(&child), Signal::TERM).expect("it can be told");
    let begun = Instant::now();
    loop {
        if let Some(status) = child.try_wait().expect("a child can be waited for") {
            return status;
        }
        assert!(begun.elapsed() < STOP, "the process does not end on SIGTERM");
        std::thread::sleep(Duration::from_millis(20));
    }
}
