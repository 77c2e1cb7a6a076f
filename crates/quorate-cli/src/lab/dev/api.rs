//! The `api` gateway of a temporary cluster, which is another program.

use crate::error::Failure;
use quorate_types::KeyName;
use std::{
    io::{BufRead, BufReader},
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

/// A running gateway. It ends on drop, and with this process.
pub(super) struct Gateway {
    address: SocketAddr,
    _supervisor: Supervisor,
}

impl Gateway {
    /// Starts a gateway whose callers may manage the keys under `prefix`. Blocks until it is ready.
    pub(super) fn start(home: &Path, prefix: Option<&KeyName>) -> Result<Self, Failure> {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", SUPERVISOR, "quorate"]).arg(program());
        command.args(["api", "--listen=127.0.0.1:0", "--log-filter=warn", "--home"]).arg(home);
        // The cluster's keys end with the test, so they guard nothing.
        command.arg("--allow-anonymous");
        if let Some(prefix) = prefix {
            command.arg(format!("--key-prefix={prefix}")).arg("--key-manager=gateway=api");
        }
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut supervisor = Supervisor(child.map_err(|e| Failure::io("/bin/sh", &e))?);
        let stdout = supervisor.0.stdout.take().expect("stdout is a pipe");
        let mut lines = BufReader::new(stdout).lines().map_while(Result::ok);
        let address = lines.find_map(|line| line.strip_prefix("api listens on ")?.parse().ok());
        let address = address.filter(|_| lines.any(|line| line == "ready")).ok_or_else(|| {
            Failure::new(format!(
                "{PROGRAM} did not start; --api needs it beside this program or on PATH"
            ))
        })?;
        Ok(Self { address, _supervisor: supervisor })
    }

    pub(super) const fn address(&self) -> SocketAddr {
        self.address
    }
}

/// The shell that runs [`SUPERVISOR`].
struct Supervisor(Child);

impl Drop for Supervisor {
    fn drop(&mut self) {
        // `wait` closes the shell's stdin first.
        let _ = self.0.wait();
    }
}

/// Prefers the gateway that was installed with this program.
fn program() -> PathBuf {
    let beside = std::env::current_exe().map(|own| own.with_file_name(PROGRAM));
    beside.ok().filter(|path| path.exists()).unwrap_or_else(|| PROGRAM.into())
}

const PROGRAM: &str = "quorate-gateway";

/// Runs its arguments, and kills them when stdin closes, which happens even if this process gets
/// SIGKILL. It outlasts signals to the process group, because the gateway ignores SIGHUP. It closes
/// its own stdout, so that the reader notices a gateway that has ended.
const SUPERVISOR: &str =
    r#"trap '' HUP INT TERM; "$@" & exec >&- 2>/dev/null; read -r _; kill -KILL $!; wait"#;
