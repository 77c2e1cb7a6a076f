//! The real cluster: processes of nodes and a coordinator, and the commands that people run.

pub(crate) mod time;
pub(crate) mod traffic;
pub(crate) mod users;

use crate::{
    failure::{Check, Failure, Result, ensure},
    model::Model,
    step::Node,
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    env,
    fs::{self, File},
    io::Write,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{Arc, Mutex},
    thread,
    time::{Duration, Instant, SystemTime},
};
use tempfile::TempDir;
use time::Clock;
use tokio::net::TcpSocket;

/// The directory in which all nodes archive their logs.
pub(crate) const ARCHIVES: &str = "archives";
/// The exit code of an order that is not in effect yet.
const OPEN: i32 = 9;

pub(crate) struct World {
    pub(crate) clock: Clock,
    /// The running servers, by their homes.
    servers: BTreeMap<String, Process>,
    /// Keeps other tests away from the servers' ports.
    ports: RefCell<Vec<TcpSocket>>,
    /// Traffic holds this during each call, and the test while it awaits idle servers or moves the clock.
    pub(crate) turn: Arc<Mutex<()>>,
    /// The homes whose programs are those of the last release. A command without a home has the empty one.
    pub(crate) outdated: BTreeSet<String>,
    pub(crate) dir: TempDir,
}

/// A process that ends with this value.
pub(crate) struct Process {
    child: Child,
    line: String,
    is_outdated: bool,
    output: [tempfile::NamedTempFile; 2],
}

/// What a command has done.
#[derive(Debug)]
pub(crate) struct Ran {
    line: String,
    /// Whether an earlier release has run, which exits with 0 also for what is not in effect.
    pub(crate) is_outdated: bool,
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl World {
    pub(crate) fn start(outdated: BTreeSet<String>) -> Result<Self> {
        quorate_tests::wait_for_room();
        let dir = tempfile::Builder::new().prefix("life-").tempdir().expect("a scratch folder");
        let mut world = Self {
            clock: Clock::new(dir.path()),
            servers: [].into(),
            ports: RefCell::default(),
            turn: Arc::default(),
            outdated,
            dir,
        };
        world.run("quorate cluster init --local 5 --threshold 3 --operators 3 --coordinators 1 --dir c").ok()?;
        // A life starts and ends the refresh rule by steps of its own.
        quorate_tests::withhold_refresh_rule(&world.path("c"));
        world.ports = quorate_tests::reserve_configured(&world.path("c")).into();
        for entry in fs::read_dir(world.path("c"))? {
            let entry = entry?;
            fs::rename(entry.path(), world.dir.path().join(entry.file_name()))?;
        }
        fs::create_dir(world.path(ARCHIVES))?;
        (1..=5).for_each(|node| world.start_server(&format!("node-{node}")));
        world.start_server("coordinator");
        Ok(world)
    }

    /// Lets time pass until so many nodes serve.
    pub(crate) fn await_nodes(&self, count: usize) {
        let has_all = (0..60).any(|_| {
            self.pass(1);
            let status = self.quorate("operator-1", "cluster status").json();
            list(&status["nodes"]).filter(|node| node["state"] == "serving").count() == count
        });
        assert!(has_all, "not all nodes serve");
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Runs `quorate` in a home, with JSON as its output.
    pub(crate) fn quorate(&self, home: &str, arguments: &str) -> Ran {
        self.run(&format!("quorate --home {home} --output json {arguments}"))
    }

    /// The same on a machine whose clock is an hour fast.
    pub(crate) fn quorate_ahead(&self, home: &str, arguments: &str) -> Ran {
        let line = format!("quorate --home {home} --output json {arguments}");
        self.finish(self.spawn_with(&line, Stdio::null(), Clock::wind_ahead))
    }

    pub(crate) fn run(&self, line: &str) -> Ran {
        self.finish(self.spawn(line))
    }

    /// Starts one of the programs. Spaces separate the arguments.
    pub(crate) fn spawn(&self, line: &str) -> Process {
        self.spawn_with(line, Stdio::null(), Clock::wind)
    }

    /// Starts a program that asks questions.
    pub(crate) fn converse(&self, line: &str) -> Process {
        self.spawn_with(line, Stdio::piped(), Clock::wind)
    }

    fn spawn_with(&self, line: &str, stdin: Stdio, wind: fn(&Clock, &mut Command)) -> Process {
        let mut words = line.split_whitespace();
        let name = words.next().expect("a line names its program");
        let home = words.clone().skip_while(|word| *word != "--home").nth(1);
        let is_outdated = self.outdated.contains(home.unwrap_or_default());
        let mut command = Command::new(match env::var_os("QUORATE_BIN") {
            _ if is_outdated => earlier_binaries().expect("QUORATE_OLD_BINARIES is set").join(name),
            Some(folder) => PathBuf::from(folder).join(name),
            None => quorate_tests::binary(name),
        });
        wind(&self.clock, &mut command);
        let output =
            [(); 2].map(|()| tempfile::NamedTempFile::new_in(&self.dir).expect("a scratch file"));
        let [stdout, stderr] = output.each_ref().map(|file| file.reopen().expect("a scratch file"));
        command.args(words).current_dir(&self.dir).env("TOKIO_WORKER_THREADS", "1");
        let child = command.stdin(stdin).stdout(stdout).stderr(stderr).spawn();
        Process {
            child: child.expect("the program starts"),
            line: line.into(),
            is_outdated,
            output,
        }
    }

    /// Waits for the end of a process, and adds its output to the transcript.
    pub(crate) fn finish(&self, mut process: Process) -> Ran {
        let begun = Instant::now();
        let code = process.child.wait().expect("a child can be waited for").code().unwrap_or(-1);
        let read = |file| String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned();
        let [stdout, stderr] = process.output.each_ref().map(read);
        let line = process.line.clone();
        let brief = stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        self.note(&format!(
            "$ {line}\n{stderr}{brief}\nexit {code} after {} ms",
            begun.elapsed().as_millis()
        ));
        Ran { line, is_outdated: process.is_outdated, code, stdout, stderr }
    }

    pub(crate) fn note(&self, text: &str) {
        let file = File::options().create(true).append(true).open(self.path("transcript"));
        file.and_then(|mut file| writeln!(file, "{text}")).expect("a scratch file");
    }

    pub(crate) fn start_server(&mut self, home: &str) {
        let program = if home.starts_with("coordinator") { "coordinator" } else { "node" };
        if program == "node" {
            let settings = format!("folder = '../{ARCHIVES}'\ninterval_seconds = 5\n");
            fs::write(self.path(home).join("archive.toml"), settings).expect("a scratch file");
        }
        self.start_as(home, &format!("quorate-{program} run --home {home}"));
    }

    /// Starts a server, which [`Self::stop_server`] then knows by this name.
    pub(crate) fn start_as(&mut self, name: &str, line: &str) {
        self.servers.insert(name.into(), self.spawn(line));
    }

    pub(crate) fn server(&self, name: &str) -> Option<&Process> {
        self.servers.get(name)
    }

    /// Kills a server, if it runs.
    pub(crate) fn stop_server(&mut self, home: &str) {
        if let Some(mut server) = self.servers.remove(home) {
            server.kill();
            self.finish(server);
        }
    }

    pub(crate) fn restart_server(&mut self, home: &str) {
        self.stop_server(home);
        self.start_server(home);
    }

    /// Waits until a server has written to its home several times, or a command has ended.
    pub(crate) fn await_writes(&self, home: &str, writes: usize, command: &mut Process) {
        for _ in 0..writes {
            let before = last_write(&self.path(home));
            while !command.has_ended() && last_write(&self.path(home)) == before {
                thread::sleep(Duration::from_millis(4));
            }
        }
        self.note(if command.has_ended() { "the command has ended" } else { "the command runs" });
    }

    pub(crate) fn stop_all(&mut self) {
        while let Some(home) = self.servers.keys().next().cloned() {
            self.stop_server(&home);
        }
    }

    /// Returns the options that give a new server an address.
    pub(crate) fn address(&self) -> Result<String> {
        let address = self.reserve()?;
        Ok(format!("--endpoint {address} --listen {address}"))
    }

    pub(crate) fn reserve(&self) -> Result<SocketAddr> {
        let socket = quorate_tests::reserve(([127, 0, 0, 1], 0).into())?;
        let address = socket.local_addr()?;
        self.ports.borrow_mut().push(socket);
        Ok(address)
    }

    /// Returns the options that describe a new node.
    pub(crate) fn place(&self, node: Node) -> Result<String> {
        let land = ["DE", "CH", "NO", "CA", "SG", "IS", "JP"][usize::from(node) - 1];
        let name = format!("node-{node}-{}", self.ports.borrow().len());
        // The successor of an own node keeps its provider. These are the founders' in another spelling.
        let founders = ["Rheinland-Rechenzentrum", "Helvetia-Hosting", "Nordlys-Cloud"];
        let provider = founders.get(usize::from(node) - 1);
        let provider = provider.map_or_else(|| format!("host-{node}"), ToString::to_string);
        let place = format!("--provider {provider} --home-jurisdiction {land} --location {land}");
        Ok(format!("--index {node} --name {name} {place} {}", self.address()?))
    }

    /// Lets time pass, and the servers do what is then due.
    pub(crate) fn pass(&self, seconds: u64) {
        // A jump would make the calls time out that are under way.
        let _turn = self.turn.lock().expect("no panic");
        self.settle();
        self.note(&format!("{seconds} seconds pass"));
        self.clock.advance(seconds);
        thread::sleep(Duration::from_millis(50));
        self.settle();
    }

    pub(crate) fn wait_until_idle(&self) {
        let _turn = self.turn.lock().expect("no panic");
        self.settle();
    }

    fn settle(&self) {
        let (begun, mut idle) = (Instant::now(), 0);
        while idle < 3 && begun.elapsed() < Duration::from_secs(10) {
            idle = if self.servers.values().any(Process::is_busy) { 0 } else { idle + 1 };
            thread::sleep(Duration::from_millis(6));
        }
    }
}

impl Process {
    /// Returns whether a thread runs, or waits for a processor or the disk.
    fn is_busy(&self) -> bool {
        let threads = fs::read_dir(format!("/proc/{}/task", self.child.id()));
        threads.into_iter().flatten().flatten().any(|thread| {
            let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
            stat.contains(") R ") || stat.contains(") D ")
        })
    }

    /// Waits until it has printed a line with these words, and returns the word after them.
    pub(crate) fn word_after(&mut self, words: &str) -> Result<String> {
        loop {
            let (has_ended, printed) = (self.has_ended(), fs::read_to_string(&self.output[0])?);
            let rest = printed.split_once(words).map_or("", |(_, rest)| rest);
            if let Some((word, _)) = rest.split_once([' ', ':', '\n']) {
                return Ok(word.into());
            }
            ensure!(
                !has_ended,
                Command,
                "`{}` ends: {}",
                self.line,
                fs::read_to_string(&self.output[1])?
            );
            thread::sleep(Duration::from_millis(20));
        }
    }

    /// Waits until it has written these words to its standard error, or has ended.
    pub(crate) fn await_notice(&mut self, words: &str) -> Result {
        while !self.has_ended() && !fs::read_to_string(&self.output[1])?.contains(words) {
            thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }

    /// Types its only answer.
    pub(crate) fn answer(&mut self, line: &str) -> Result {
        Ok(writeln!(self.child.stdin.take().expect("it asks questions"), "{line}")?)
    }

    /// Suspends it, or lets it go on.
    pub(crate) fn cut_off(&self, is_cut_off: bool) {
        let signal = if is_cut_off { Signal::STOP } else { Signal::CONT };
        kill_process(Pid::from_child(&self.child), signal).expect("a child takes signals");
    }

    pub(crate) fn kill(&mut self) {
        self.child.kill().expect("a child can be killed");
    }

    pub(crate) fn has_ended(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Ran {
    pub(crate) fn ok(self) -> Result<Self> {
        self.exits(&[0])
    }

    pub(crate) fn exits(self, codes: &[i32]) -> Result<Self> {
        if codes.contains(&self.code) {
            return Ok(self);
        }
        let Self { line, code, stderr, .. } = self;
        let last = stderr.lines().last().unwrap_or_default();
        Err(Failure::new(
            Check::Command,
            format!("`{line}` exits with {code}, not {codes:?}: {last}"),
        ))
    }

    /// The same for a command whose order is not in effect yet. 9 takes the place of 0.
    pub(crate) fn stays_open(self, codes: &[i32]) -> Result<Self> {
        let open = if self.is_outdated { 0 } else { OPEN };
        self.exits(&Vec::from_iter(codes.iter().map(|code| if *code == 0 { open } else { *code })))
    }

    /// The same for a command that may leave further steps to others.
    pub(crate) fn may_stay_open(self, codes: &[i32]) -> Result<Self> {
        if self.is_open() { Ok(self) } else { self.exits(codes) }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.code == OPEN
    }

    /// Returns whether a recovery's run warns of a coordinator without the roster.
    pub(crate) fn misses_coordinator(&self) -> bool {
        list(&self.json()["warnings"])
            .any(|line| text(line).contains("not confirmed the new roster"))
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_default()
    }

    /// Returns the digits that the command has printed after some words.
    pub(crate) fn digits_after(&self, words: &str) -> Result<String> {
        let missing =
            || Failure::new(Check::Command, format!("`{}` prints no `{words}`", self.line));
        self.all_digits_after(words).next().ok_or_else(missing)
    }

    pub(crate) fn all_digits_after(&self, words: &str) -> impl Iterator<Item = String> {
        let rests = [&self.stdout, &self.stderr]
            .into_iter()
            .flat_map(move |text| text.split(words).skip(1));
        let found =
            rests.map(|rest| rest.chars().take_while(char::is_ascii_hexdigit).collect::<String>());
        found.filter(|digits| digits.len() >= 8)
    }

    /// Returns the ID of the order that the command has made.
    pub(crate) fn order(&self) -> Result<String> {
        // A plan's diagnostics name other orders, deeper in the report.
        let indent = if self.json()["diagnostics"].is_null() { "" } else { "\n  " };
        self.digits_after(&format!("{indent}\"order\": \""))
    }
}

/// Returns the directory with the programs of the last release.
pub(crate) fn earlier_binaries() -> Option<PathBuf> {
    env::var_os("QUORATE_OLD_BINARIES").map(PathBuf::from)
}

/// Returns the model of a new cluster, without what the programs of `QUORATE_BIN` lack.
pub(crate) fn fresh_model() -> Model {
    let mut model = Model::new();
    model.is_earlier_release = programs_lack("plan --schema", "authoritative");
    model.lacks_single_allowance = programs_lack("share refresh --help", "--allow-absent-once");
    model
}

fn programs_lack(arguments: &str, word: &str) -> bool {
    env::var_os("QUORATE_BIN").is_some_and(|folder| {
        let ran =
            Command::new(Path::new(&folder).join("quorate")).args(arguments.split(' ')).output();
        !String::from_utf8_lossy(&ran.expect("the program starts").stdout).contains(word)
    })
}

fn last_write(path: &Path) -> Option<SystemTime> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().filter_map(|entry| last_write(&entry.path())).max(),
        Err(_) => path.metadata().ok()?.modified().ok(),
    }
}

/// Returns the elements of a JSON array.
pub(crate) fn list(value: &Value) -> impl Iterator<Item = &Value> + Clone {
    value.as_array().into_iter().flatten()
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
