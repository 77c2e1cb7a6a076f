//! Processes as ordinary machines start them: low limits, and homes as containers mount them.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_tests::{Cluster, binary};
use rustix::process::geteuid;
use std::{
    fs::{self, Permissions},
    io::Write,
    os::unix::fs::{PermissionsExt, chown},
    path::Path,
    process::{Command, Output, Stdio},
};

/// The user `nobody` of most systems.
const NOBODY: u32 = 65_534;

#[test]
#[ignore = "ci"]
fn ordinary_machine_runs_nodes_and_clients() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    cluster.stop(1);
    let mut shell = Command::new("sh");
    shell.args(["-c", "ulimit -Sn 256; exec \"$0\" \"$@\""]).arg(binary("quorate-node"));
    cluster.start_node_as(1, shell);
    cluster.wait_until_serving();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", b"kept");
    if !geteuid().is_root() {
        return println!("skipped: only root can hand a home over to another user");
    }

    let place = tempfile::tempdir().unwrap();
    fs::set_permissions(place.path(), Permissions::from_mode(0o755)).unwrap();
    let (home, state) = (place.path().join("home"), place.path().join("state"));
    mount(&cluster.home("client"), &home);
    let opened = decrypt_as_nobody(&home, None, &sealed);
    let said = String::from_utf8_lossy(&opened.stderr).into_owned();
    assert_eq!(opened.stdout, b"kept", "{said}");
    assert_eq!(said.matches("kept in memory").count(), 1, "{said}");

    fs::create_dir(&state).unwrap();
    chown(&state, Some(NOBODY), Some(NOBODY)).unwrap();
    let opened = decrypt_as_nobody(&home, Some(&state), &sealed);
    assert_eq!((&opened.stdout[..], &opened.stderr[..]), (&b"kept"[..], &b""[..]));
    let clusters: Vec<_> = fs::read_dir(&state).unwrap().collect();
    assert_eq!(clusters.len(), 1);
    assert!(clusters[0].as_ref().unwrap().path().join("pins/demo@1").exists());
}

/// The files of a home as a secret is mounted: root's, 0444, in folders that nobody else may write.
fn mount(home: &Path, at: &Path) {
    fs::create_dir(at).unwrap();
    fs::set_permissions(at, Permissions::from_mode(0o755)).unwrap();
    for file in ["quorate.toml", "identity.key", "roster.json"] {
        fs::copy(home.join(file), at.join(file)).unwrap();
        fs::set_permissions(at.join(file), Permissions::from_mode(0o444)).unwrap();
    }
}

fn decrypt_as_nobody(home: &Path, state: Option<&Path>, sealed: &[u8]) -> Output {
    let mut command = Command::new("setpriv");
    command.args(["--reuid=65534", "--regid=65534", "--clear-groups"]).arg(binary("quorate"));
    command.arg("--home").arg(home).arg("decrypt");
    command.envs(state.map(|state| ("QUORATE_STATE", state)));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("util-linux has setpriv");
    child.stdin.take().unwrap().write_all(sealed).unwrap();
    child.wait_with_output().unwrap()
}
