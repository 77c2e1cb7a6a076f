//! The Compose cluster as a user starts it: images built, keys made in their volumes, files opened
//! by three of five, the loss of nodes and of a coordinator, applications on the host, and walls between
//! the containers.
//!
//! The image is built by `deploy/Dockerfile` itself, with base images made on this machine and a
//! build stage that hands out the programs of this test run (`tests/deploy/docker/base-images.sh`).

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod page;

use crate::installation::deployment::console_steps;
use quorate_client::{Client, EncryptionContext};
use quorate_tests::{base_image, binary, ok, repository, reserved_address, stderr};
use rustix::fs::{FlockOperation, flock};
use std::{
    fs::{self, File},
    io::Write,
    net::TcpStream,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    time::{Duration, Instant},
};

const NODES: [&str; 5] = ["node-1", "node-2", "node-3", "node-4", "node-5"];
/// For all containers to turn healthy on a slow machine.
const HEALTHY: Duration = Duration::from_secs(120);
const SECRET: &[u8] = b"the quarterly figures, before anybody may know them\n";
/// The variable of each published port, with its default.
const PORTS: [(&str, &str); 4] = [
    ("QUORATE_PORT", "7500"),
    ("QUORATE_PORT_2", "7501"),
    ("QUORATE_API_PORT", "8300"),
    ("QUORATE_CONSOLE_PORT", "7480"),
];

fn answers(command: &[&str]) -> bool {
    Command::new(command[0]).args(&command[1..]).output().is_ok_and(|done| done.status.success())
}

/// Runs a program with this input, and gives what it wrote.
fn feed(mut program: Command, input: &[u8]) -> Output {
    program.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = program.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    child.wait_with_output().unwrap()
}

/// A Compose project of its own name; its containers and volumes go with it.
struct Compose {
    command: Vec<String>,
    /// The checkout.
    folder: PathBuf,
    /// What Compose and its file take from the environment.
    settings: Vec<(&'static str, String)>,
    /// All projects build the tag `quorate:local`, so they take turns.
    _turn: File,
}

impl Compose {
    /// `build` has the arguments of `base-images.sh` for the build stage.
    fn new(command: &[&str], folder: &Path, build: &[&str]) -> Option<Self> {
        let turn = File::create(binary("quorate").with_file_name("compose.lock")).unwrap();
        flock(&turn, FlockOperation::LockExclusive).unwrap();
        let (Some(runtime), Some(build)) = (base_image(&["runtime"]), base_image(build)) else {
            println!("skipped: the base images cannot be made here (no engine, or no mirror)");
            return None;
        };
        let mut settings = vec![
            ("COMPOSE_PROJECT_NAME", format!("quoratetest{}", std::process::id())),
            ("QUORATE_BUILD_IMAGE", build),
            ("QUORATE_RUNTIME_IMAGE", runtime),
        ];
        settings.extend(PORTS.map(|(name, _)| (name, reserved_address().port().to_string())));
        let command = command.iter().map(ToString::to_string).collect();
        Some(Self { command, folder: folder.to_owned(), settings, _turn: turn })
    }

    fn setting(&self, name: &str) -> &str {
        &self.settings.iter().find(|(known, _)| *known == name).unwrap().1
    }

    /// Prepares a program that runs in the checkout, with the settings.
    fn program(&self, name: &str) -> Command {
        let mut program = Command::new(name);
        program.current_dir(&self.folder).envs(self.settings.iter().cloned());
        program
    }

    fn run(&self, args: &[&str], input: &[u8]) -> Output {
        let mut compose = self.program(&self.command[0]);
        compose.args(&self.command[1..]).args(args);
        feed(compose, input)
    }

    fn must(&self, args: &[&str]) -> String {
        let done = self.run(args, b"");
        let (out, err) =
            (String::from_utf8_lossy(&done.stdout), String::from_utf8_lossy(&done.stderr));
        assert!(done.status.success(), "compose {args:?}: {out}{err}");
        out.trim().to_owned()
    }

    /// `quorate` in the container for commands.
    fn quorate(&self, args: &[&str], input: &[u8]) -> Output {
        self.run(&[&["run", "--rm", "--no-deps", "-T", "cli", "quorate"], args].concat(), input)
    }

    fn decrypt(&self, sealed: &[u8]) -> Output {
        self.quorate(&["--home", "/operator/client", "decrypt"], sealed)
    }

    /// Runs a program in a service's container.
    fn exec(&self, service: &str, program: &[&str]) -> Output {
        let id = self.must(&["ps", "-q", service]);
        Command::new("docker").args(["exec", &id]).args(program).output().unwrap()
    }

    fn health(&self, service: &str) -> String {
        let id = self.must(&["ps", "-q", service]);
        let args = ["inspect", "-f", "{{.State.Health.Status}}", &id];
        let out = Command::new("docker").args(args).output().unwrap();
        String::from_utf8_lossy(&out.stdout).trim().to_owned()
    }

    fn wait_until_healthy(&self, services: &[&str]) {
        let until = Instant::now() + HEALTHY;
        for service in services {
            while self.health(service) != "healthy" {
                assert!(
                    Instant::now() < until,
                    "{service} is {}:\n{}",
                    self.health(service),
                    self.must(&["logs", "--tail=30", service])
                );
                std::thread::sleep(Duration::from_millis(500));
            }
        }
    }
}

impl Drop for Compose {
    fn drop(&mut self) {
        let gone = self.run(&["down", "--volumes", "--remove-orphans", "--timeout", "5"], b"");
        if !gone.status.success() {
            eprintln!("compose down: {}", String::from_utf8_lossy(&gone.stderr));
        }
    }
}

#[test]
#[ignore = "long"]
fn three_of_five_containers_decrypt_a_file() {
    let command: &[&str] = if answers(&["docker", "compose", "version"]) {
        &["docker", "compose"]
    } else if answers(&["docker-compose", "version"]) {
        &["docker-compose"]
    } else {
        println!("skipped: no Compose answers here");
        return;
    };
    let programs = binary("quorate").parent().unwrap().to_owned();
    let build = ["prebuilt", programs.to_str().unwrap()];
    let Some(compose) = Compose::new(command, &repository(), &build) else { return };
    image_takes_programs_that_exist(&programs, compose.setting("QUORATE_RUNTIME_IMAGE"));
    compose.must(&["up", "--build", "--detach"]);
    compose.wait_until_healthy(&[&NODES[..], &["coordinator", "coordinator-2"]].concat());
    walls_stand(&compose);
    a_file_needs_three(&compose);
    applications_on_the_host_outlive_a_coordinator(&compose);
}

/// As docs/start/docker-compose.md makes an image without compiling, from files that only their owner may read.
fn image_takes_programs_that_exist(programs: &Path, runtime: &str) {
    const BUILD: &str = "tar -c --mode=go= deploy LICENSE-* -C \"$PROGRAMS\" quorate quorate-node \
        quorate-coordinator quorate-gateway |
        docker build -q -f deploy/Dockerfile --target prebuilt --build-arg RUNTIME_IMAGE -";
    let mut build = Command::new("bash");
    build.args(["-c", BUILD]).current_dir(repository());
    let built = build.env("PROGRAMS", programs).env("RUNTIME_IMAGE", runtime).output().unwrap();
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    let image = String::from_utf8_lossy(&built.stdout).trim().to_owned();
    let versions = "quorate --version && quorate-node --version && quorate-coordinator --version \
        && quorate-gateway --version";
    let docker = |args: &[&str]| Command::new("docker").args(args).output().unwrap();
    let run = docker(&["run", "--rm", &image, "sh", "-c", versions]);
    assert!(run.status.success(), "{}", String::from_utf8_lossy(&run.stderr));
    let licences = "cd /usr/share/doc/quorate && grep -q . LICENSE-APACHE && grep -q . LICENSE-MIT";
    ok(&docker(&["run", "--rm", &image, "sh", "-c", licences]));
    let first_use =
        fs::read_to_string(repository().join("tests/deploy/install/first-use.sh")).unwrap();
    let used = docker(&["run", "--rm", "--network", "none", &image, "sh", "-c", &first_use]);
    assert_eq!(ok(&used), "hello\n");
    docker(&["image", "rm", &image]);
}

/// No container is root or writes to its own file system, and nodes reach nobody.
fn walls_stand(compose: &Compose) {
    for service in [NODES[0], NODES[4], "coordinator", "api", "console"] {
        let user = compose.exec(service, &["id", "-u"]);
        assert_eq!(String::from_utf8_lossy(&user.stdout).trim(), "10001", "{service}");
        let written = compose.exec(service, &["sh", "-c", "echo x > /usr/local/bin/x"]);
        let error = String::from_utf8_lossy(&written.stderr).into_owned();
        assert!(!written.status.success(), "{service} wrote to its image");
        assert!(error.contains("Read-only file system"), "{service}: {error}");
    }
    let reach = |from: &str, to: &str| {
        let open = format!("exec 3<>/dev/tcp/{to}");
        compose.exec(from, &["timeout", "3", "bash", "-c", &open]).status.success()
    };
    for node in NODES {
        assert!(reach("coordinator", &format!("{node}/7400")), "the coordinator reaches {node}");
    }
    let second = compose.exec("node-2", &["hostname", "-i"]);
    let second = String::from_utf8_lossy(&second.stdout).trim().to_owned();
    assert!(!reach("node-1", "node-2/7400"), "by name");
    assert!(!second.is_empty() && !reach("node-1", &format!("{second}/7400")), "by address");
}

fn a_file_needs_three(compose: &Compose) {
    let born = compose.quorate(
        &[
            "--home",
            "/operator/operator-1",
            "key",
            "create",
            "demo",
            "--purpose=decrypt",
            "--client=client",
        ],
        b"",
    );
    let said = String::from_utf8_lossy(&born.stdout).into_owned();
    assert!(born.status.success(), "{said}{}", String::from_utf8_lossy(&born.stderr));
    assert!(said.contains("demo version 1 is created: 3 of 5 nodes use it"), "{said}");
    let sealed =
        compose.quorate(&["--home", "/operator/client", "encrypt", "--key", "demo"], SECRET);
    assert!(sealed.status.success(), "{}", String::from_utf8_lossy(&sealed.stderr));
    let sealed = sealed.stdout;
    assert_eq!(compose.decrypt(&sealed).stdout, SECRET);
    // What follows needs the share of the new identity, and starts its container again.
    renewal_runs_as_documented(compose);

    compose.must(&["stop", "node-1", "node-2"]);
    assert_eq!(compose.decrypt(&sealed).stdout, SECRET, "three are left");
    compose.must(&["stop", "node-3"]);
    let refused = compose.decrypt(&sealed);
    let error = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert_eq!(refused.status.code(), Some(4), "{error}");
    assert!(refused.stdout.is_empty());
    for missing in ["node-1 (DE)", "node-2 (FR)", "node-3 (CH)"] {
        assert!(error.contains(missing), "{error}");
    }

    compose.must(&["start", "node-1", "node-2", "node-3"]);
    compose.wait_until_healthy(&NODES);
    assert_eq!(compose.decrypt(&sealed).stdout, SECRET, "what was stopped is back");
}

/// Types the Compose commands of docs/operate/identity-rotation.md into a shell.
fn renewal_runs_as_documented(compose: &Compose) {
    let page = fs::read_to_string(repository().join("docs/operate/identity-rotation.md")).unwrap();
    let file = repository().join("docker-compose.yml");
    let ours = format!("{} -f {}", compose.command.join(" "), file.display());
    let (desk, mut printed) = (tempfile::tempdir().unwrap(), String::new());
    for step in console_steps(&page).iter().filter(|step| step.machine == "host") {
        let code = printed.lines().find_map(|line| line.strip_prefix("code: ")).unwrap_or_default();
        let mut shell = compose.program("sh");
        shell.args(["-c", &step.command.replace("docker compose", &ours)]).current_dir(desk.path());
        shell.env("CODE", code);
        let done = feed(shell, b"");
        printed += &(ok(&done) + &stderr(&done));
    }
    for words in ["no renewal is open", "the former identity and its shares are erased"] {
        assert!(printed.contains(words), "{printed}");
    }
}

/// With the home that `client-home` packs, and through the published ports alone.
fn applications_on_the_host_outlive_a_coordinator(compose: &Compose) {
    let listed = compose.quorate(&["key", "list"], b"");
    assert!(
        String::from_utf8_lossy(&listed.stdout).contains("demo"),
        "as the operator: {listed:?}"
    );

    let place = tempfile::tempdir().unwrap();
    let packed = compose.run(&["run", "--rm", "-T", "cli", "client-home"], b"");
    assert!(packed.status.success(), "{}", String::from_utf8_lossy(&packed.stderr));
    let mut tar = Command::new("tar");
    tar.arg("x").current_dir(place.path());
    assert!(feed(tar, &packed.stdout).status.success());
    let home = place.path().join("quorate-client");
    for (path, mode) in [(home.clone(), 0o700), (home.join("identity.key"), 0o600)] {
        let file = fs::metadata(&path).unwrap();
        let owner = rustix::process::geteuid().as_raw();
        assert_eq!((file.permissions().mode() & 0o777, file.uid()), (mode, owner), "{path:?}");
    }

    let sealed = quorate_tests::run(&home, &["encrypt", "--key", "demo"], SECRET);
    assert!(sealed.status.success(), "{}", String::from_utf8_lossy(&sealed.stderr));
    opened_on_the_host(&home, &sealed.stdout);
    compose.must(&["stop", "coordinator"]);
    opened_on_the_host(&home, &sealed.stdout);
    assert_eq!(compose.decrypt(&sealed.stdout).stdout, SECRET, "in a container");
    let first = TcpStream::connect(format!("127.0.0.1:{}", compose.setting("QUORATE_PORT")));
    assert!(first.is_err(), "something has started the first coordinator again");
}

/// By `quorate`, the Rust SDK and the Python client.
fn opened_on_the_host(home: &Path, sealed: &[u8]) {
    let opened = quorate_tests::run(home, &["decrypt"], sealed);
    assert_eq!(opened.stdout, SECRET, "{}", String::from_utf8_lossy(&opened.stderr));

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let context = EncryptionContext::default();
    let opened = runtime.block_on(async { Client::open(home)?.decrypt(sealed, &context).await });
    assert_eq!(&opened.unwrap()[..], SECRET);

    if let Some(mut python) = python() {
        python.args(["-m", "quorate", "--home"]).arg(home).arg("decrypt");
        let opened = feed(python, sealed);
        assert_eq!(opened.stdout, SECRET, "{}", String::from_utf8_lossy(&opened.stderr));
    }
}

/// A Python with the packages of the client: the one that CI has made for its tests, or this machine's.
pub(crate) fn python() -> Option<Command> {
    let client = repository().join("clients/python/src");
    let made = binary("quorate").parent().unwrap().join("../python-client/bin/python");
    let found = [made, "python3".into()].into_iter().find(|python| {
        let mut probe = Command::new(python);
        probe.args(["-c", "import quorate"]).env("PYTHONPATH", &client);
        probe.output().is_ok_and(|out| out.status.success())
    });
    if found.is_none() {
        println!("skipped: no Python here has the packages of the Python client");
    }
    let mut python = Command::new(found?);
    python.env("PYTHONPATH", client).env("PYTHONDONTWRITEBYTECODE", "1");
    // The sources lack the extension.
    python.env("QUORATE_ENGINE", "pure");
    Some(python)
}
