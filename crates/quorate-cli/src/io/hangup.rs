//! SIGHUP, which tells of a closed terminal, but which services get as a request to reload.

use crate::error::Failure;
use std::fs::File;
use tokio::signal::unix::{SignalKind, signal};

/// Keeps SIGHUP from ending the process.
pub(crate) fn ignore() -> Result<(), Failure> {
    // tokio's handler stays for the rest of the process's life.
    signal(SignalKind::hangup()).map(drop).map_err(|e| Failure::io("waiting for signals", &e))
}

/// Ignores SIGHUP if the process has no controlling terminal, as under systemd.
pub(crate) fn ignore_without_terminal() -> Result<(), Failure> {
    if File::open("/dev/tty").is_ok() { Ok(()) } else { ignore() }
}
