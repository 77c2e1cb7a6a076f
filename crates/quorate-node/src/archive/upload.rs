//! Runs the administrator's upload command. The node itself opens no connection.

use super::Stalled;
use crate::timing::{UPLOAD_POLL, UPLOAD_TIMEOUT};
use rustix::process::{Pid, Signal, kill_process_group};
use std::{
    os::unix::process::CommandExt,
    path::Path,
    process::{Command, Stdio},
    thread,
    time::Instant,
};
use tokio_util::sync::CancellationToken;

/// Runs the command in `dir`. Its success means that all files below `dir` are stored durably.
pub(super) fn run(
    program: &Path,
    arguments: &[String],
    dir: &Path,
    stop: &CancellationToken,
) -> Result<(), Stalled> {
    let failed = |how: String| Stalled::Command { program: program.to_owned(), how };
    let mut command = Command::new(program);
    command.args(arguments).current_dir(dir).stdin(Stdio::null()).stdout(Stdio::null());
    // In a group of its own, a script can be ended together with its children.
    let mut child = command.process_group(0).spawn().map_err(|e| failed(e.to_string()))?;
    let begun = Instant::now();
    while !stop.is_cancelled() && begun.elapsed() < UPLOAD_TIMEOUT {
        match child.try_wait()? {
            Some(status) if status.success() => return Ok(()),
            Some(status) => return Err(failed(status.to_string())),
            None => thread::sleep(UPLOAD_POLL),
        }
    }
    // This fails only if the group has just ended.
    let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
    // Reap the child, or each hung upload would leave a zombie.
    child.wait()?;
    Err(failed(format!("it was ended after {} seconds", begun.elapsed().as_secs())))
}
