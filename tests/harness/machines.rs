//! Machines of a walkthrough. Each is a set of namespaces: it has a network of its own on one bridge, and
//! its own `/etc`, `/home`, `/root`, `/run`, `/usr/local/bin` and `/var/lib`.
//!
//! Four programs are stood in for. `scp` copies between the machines' folders, `apt install` links a
//! program that the tests were built with, `sudo` changes the user, and
//! `systemctl` is [`Machines::start`] and [`Machines::stop`], which follow the unit's file.

use crate::{binary, network::Namespace};
use rustix::process::{Pid, Signal, geteuid, kill_process};
use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, File, Permissions},
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};
use tempfile::TempDir;

/// Folders that each machine has for itself.
const OWN: [&str; 6] = ["etc", "home", "root", "run", "usr/local/bin", "var/lib"];
/// Programs that this needs, beside root.
const PROGRAMS: [&str; 8] =
    ["install", "mount", "nsenter", "script", "setpriv", "timeout", "unshare", "useradd"];
/// Where each machine sees the programs that the tests were built with, and the repository's `deploy`.
const BUILT: &str = "/run/built";
const DEPLOY: &str = "/run/deploy";
/// How long one command may take, in seconds.
const LONGEST_COMMAND: &str = "600";
/// How long a service may take to end, as the units say.
const STOP: Duration = Duration::from_secs(30);

/// Machines that reach one another by name.
#[derive(Debug)]
pub struct Machines {
    services: BTreeMap<(String, String), Child>,
    namespaces: BTreeMap<String, Namespace>,
    // Goes after the others: their cables end in it.
    _hub: Namespace,
    root: TempDir,
}

impl Machines {
    /// Machines with these names; where no namespaces can be made, one line on stderr says why.
    #[must_use]
    pub fn named(names: &[String]) -> Option<Self> {
        crate::wait_for_room();
        Self::build(names).inspect_err(|missing| eprintln!("skipped: {missing}")).ok()
    }

    fn build(names: &[String]) -> Result<Self, String> {
        if !geteuid().is_root() {
            return Err("namespaces need root".into());
        }
        for program in PROGRAMS {
            let found = Command::new(program).arg("--version").output();
            found.map_err(|e| format!("`{program}` does not run: {e}"))?;
        }
        let hub = Namespace::with(&["net"])?;
        hub.run("ip link add name br0 type bridge forward_delay 0")?;
        hub.run("ip link set br0 up")?;

        let root = tempfile::tempdir().map_err(|e| e.to_string())?;
        lay_programs(&root.path().join("bin"));
        let mut hosts = String::from("127.0.0.1 localhost\n");
        for (at, name) in names.iter().enumerate() {
            hosts.push_str(&format!("{} {name}.example.org {name}\n", address(at)));
        }
        let mut namespaces = BTreeMap::new();
        for (at, name) in names.iter().enumerate() {
            let machine = boot(&hub, at, name, &root.path().join(name), &hosts)?;
            namespaces.insert(name.clone(), machine);
        }
        Ok(Self { services: BTreeMap::new(), namespaces, _hub: hub, root })
    }

    /// Returns a shell that runs a line on a machine, in root's home for `#`, at a terminal or without one.
    #[must_use]
    pub fn shell(&self, machine: &str, prompt: char, line: &str, has_terminal: bool) -> Command {
        let home = if prompt == '#' { "/root".into() } else { format!("/home/{machine}") };
        let text = format!("cd {home}\n{line}\n");
        let mut command = self.inside(machine);
        command.args(["timeout", "--foreground", "--kill-after=5", LONGEST_COMMAND]);
        match has_terminal {
            true => command.args(["script", "-qec", &text, "/dev/null"]),
            false => command.args(["sh", "-c", &text]),
        };
        let programs = self.root.path().join("bin");
        let path = format!("{}:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", programs.display());
        command.env_clear().env("PATH", path).env("HOME", home).env("SHELL", "/bin/sh");
        command.env("MACHINES", self.root.path());
        command
    }

    /// Starts a unit's program as systemd would: with its command and user, the folders of its state
    /// handed over, and its credentials.
    ///
    /// # Errors
    /// For a unit that is not there, or is running.
    pub fn start(&mut self, machine: &str, unit: &str) -> Result<(), String> {
        let dir = self.root.path().join(machine);
        let file = dir.join(format!("etc/systemd/system/{unit}.service"));
        let text = fs::read_to_string(&file).map_err(|e| format!("no unit {unit}: {e}"))?;
        let setting = |key: &str| {
            text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).unwrap_or("")
        };
        let (user, credentials) = (setting("User"), format!("/run/credentials/{unit}.service"));
        let mut prepare = format!("set -e\ninstall -d -m 0700 -o {user} {credentials}\n");
        if let Some((name, path)) = setting("LoadCredential").split_once(':') {
            prepare += &format!("install -m 0400 -o {user} {path} {credentials}/{name}\n");
        }
        let folders = text.lines().filter_map(|line| line.strip_prefix("StateDirectory="));
        for folder in folders.flat_map(str::split_whitespace) {
            // Like systemd, this leaves the files alone if their folder has the right owner.
            prepare += &format!(
                "mkdir -p /var/lib/{folder}; cd /var/lib/{folder}; chmod 0700 .\n\
                 [ $(stat -c %U .) = {user} ] || chown -R {user}: .\n"
            );
        }
        let prepared = self.shell(machine, '#', &prepare, false).output();
        let prepared = prepared.map_err(|e| e.to_string())?;
        if !prepared.status.success() {
            return Err(crate::stderr(&prepared));
        }

        let mut command = self.inside(machine);
        command.args(["setpriv", "--no-new-privs", "--clear-groups", "--bounding-set=-all"]);
        command.args([format!("--reuid={user}"), format!("--regid={user}")]);
        // By a second `setpriv`: the change of user takes this setting back.
        command.args(["setpriv", "--pdeathsig", "KILL", "sh", "-c"]);
        command.arg(format!("umask {}; exec {}", setting("UMask"), setting("ExecStart")));
        command.env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
        command.env("CREDENTIALS_DIRECTORY", &credentials);
        let log = File::options().append(true).create(true).open(dir.join(format!("{unit}.log")));
        let child = command.stdin(Stdio::null()).stderr(log.map_err(|e| e.to_string())?).spawn();
        let child = child.map_err(|e| format!("{unit} does not start: {e}"))?;
        match self.services.insert((machine.to_owned(), unit.to_owned()), child) {
            None => Ok(()),
            Some(running) => Err(format!("{unit} is running already as {}", running.id())),
        }
    }

    /// Stops a unit's program with SIGTERM.
    ///
    /// # Errors
    /// If it does not run, or does not end with 0.
    pub fn stop(&mut self, machine: &str, unit: &str) -> Result<(), String> {
        let service = self.services.get_mut(&(machine.to_owned(), unit.to_owned()));
        let child = service.ok_or_else(|| format!("{unit} does not run on {machine}"))?;
        kill_process(Pid::from_child(child), Signal::TERM).map_err(|e| e.to_string())?;
        let begun = Instant::now();
        while begun.elapsed() < STOP {
            if let Some(status) = child.try_wait().map_err(|e| e.to_string())? {
                self.services.remove(&(machine.to_owned(), unit.to_owned()));
                return if status.success() { Ok(()) } else { Err(format!("{unit}: {status}")) };
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Err(format!("{unit} on {machine} does not end"))
    }

    /// The logs of the services, for a test that failed.
    #[must_use]
    pub fn logs(&self) -> String {
        let log = |(machine, unit): &(String, String)| {
            let path = self.root.path().join(machine).join(format!("{unit}.log"));
            let text = fs::read_to_string(path).unwrap_or_default();
            format!("--- {machine}, {unit}\n{text}")
        };
        self.services.keys().map(log).collect()
    }

    /// A program on a machine; the first argument to come is its name.
    fn inside(&self, machine: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.args(self.namespaces[machine].arguments()).arg("--");
        command
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        for child in self.services.values_mut() {
            // It has ended if it cannot be killed.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Makes the namespaces of a machine, with its cable to the hub and its folders.
fn boot(
    hub: &Namespace,
    at: usize,
    name: &str,
    dir: &Path,
    hosts: &str,
) -> Result<Namespace, String> {
    let machine = Namespace::with(&["net", "mount", "uts"])?;
    let pid = machine.pid();
    hub.run(&format!("ip link add name p{at} type veth peer name eth0 netns {pid}"))?;
    hub.run(&format!("ip link set p{at} master br0 up"))?;
    machine.run(&format!("ip address add {}/24 dev eth0", address(at)))?;
    machine.run("ip link set lo up")?;
    machine.run("ip link set eth0 up")?;
    machine.run(&format!("hostname {name}"))?;
    // No mount from here on is seen outside.
    machine.run("mount --make-rprivate /")?;

    let io = |e: std::io::Error| e.to_string();
    for own in OWN {
        fs::create_dir_all(dir.join(own)).map_err(io)?;
    }
    fs::create_dir(dir.join("home").join(name)).map_err(io)?;
    machine.run(&format!("cp -a /etc/. {}/etc", dir.display()))?;
    fs::write(dir.join("etc/hosts"), hosts).map_err(io)?;

    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("a repository");
    let quorate = binary("quorate");
    let built = quorate.parent().expect("a target folder").to_owned();
    for (from, to) in [(built, BUILT), (repository.join("deploy"), DEPLOY)] {
        let to = dir.join(to.trim_start_matches('/'));
        fs::create_dir(&to).map_err(io)?;
        let mount = ["mount", "-o", "bind,ro"].map(OsStr::new);
        machine.enter(&[&mount[..], &[from.as_os_str(), to.as_os_str()]].concat(), "mount")?;
    }
    for own in OWN {
        machine.run(&format!("mount --rbind {}/{own} /{own}", dir.display()))?;
    }
    Ok(machine)
}

fn address(at: usize) -> String {
    format!("10.78.0.{}", at + 10)
}

/// Writes the programs that are stood in for.
fn lay_programs(dir: &Path) {
    fs::create_dir_all(dir).expect("a folder");
    let apt = format!("#!/bin/sh\nbuilt={BUILT} deploy={DEPLOY}\n{APT}");
    for (name, text) in [("apt", apt.as_str()), ("scp", SCP), ("sudo", SUDO)] {
        let path = dir.join(name);
        fs::write(&path, text).expect("a program");
        fs::set_permissions(&path, Permissions::from_mode(0o755)).expect("its mode");
    }
}

/// `apt install ./NAME_VERSION.deb`: the program, and for a service its unit and the package's own script.
const APT: &str = r#"set -eu
name=${2#./}
name=${name%%_*}
ln -s "$built/$name" /usr/local/bin/
[ -e "$deploy/systemd/$name.service" ] || exit 0
install -D -t /etc/systemd/system "$deploy/systemd/$name.service"
sed "s/@NAME@/$name/g" "$deploy/debian/postinst" | sh -s configure
"#;

/// `sudo -u USER COMMAND...`.
const SUDO: &str = r#"#!/bin/sh
user=$2
shift 2
exec setpriv --init-groups --reuid="$user" --regid="$user" "$@"
"#;

/// `scp FROM... TO`, where machines are folders below `$MACHINES`.
const SCP: &str = r#"#!/bin/sh
set -eu
here() {
    case $1 in
    *:*) ;;
    *) echo "$1"; return ;;
    esac
    who=${1%%:*} path=${1#*:} host=${1%%:*}
    host=${host#*@}
    [ -d "$MACHINES/$host" ] || { echo "scp: no machine $host" >&2; exit 1; }
    case $who:$path in
    *:/*) echo "$MACHINES/$host$path" ;;
    root@*) echo "$MACHINES/$host/root/$path" ;;
    *) echo "$MACHINES/$host/home/$host/$path" ;;
    esac
}
for to; do :; done
to=$(here "$to")
while [ $# -gt 1 ]; do
    from=$(here "$1")
    cp -P "$from" "$to"
    shift
done
"#;
