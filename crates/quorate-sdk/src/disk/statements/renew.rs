//! The execution of the `renew` command, which prints a new statement.

use super::{MAX_TEXT, StatementError};
use crate::timing::{RENEW_POLL_INTERVAL, RENEW_TIMEOUT};
use quorate_types::{
    SignedMembership,
    armor::{self, Title},
};
use std::{
    fmt::Display,
    io::Read,
    process::{Child, Command, ExitStatus, Stdio},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

/// "No child processes", which has this number on Linux, macOS and the BSDs.
const ECHILD: i32 = 10;

/// Runs a program with its arguments and reads the statement that it prints.
pub(super) fn run(command: &[String]) -> Result<SignedMembership, StatementError> {
    let [program, arguments @ ..] = command else { return Err(failed("is empty")) };
    let end = Instant::now() + RENEW_TIMEOUT;
    let mut child = Command::new(program)
        // The application's own input may be plaintext, so the command does not inherit it.
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(failed)?;
    // A read from a pipe has no time limit, so another thread does it.
    let output = child.stdout.take().map(read_in_thread);
    let status = wait(&mut child, end)?;
    if !status.success() {
        return Err(failed(status));
    }
    let mut text = Vec::new();
    let read = |text: &[u8]| armor::read(Title::MEMBERSHIP, &String::from_utf8_lossy(text));
    // A child of the command may hold the pipe open, so stop at the first complete statement.
    while let Some(Ok(piece)) = output.as_ref().map(|output| output.recv_timeout(left(end))) {
        text.extend(piece);
        if let Ok(statement) = read(&text) {
            return Ok(statement);
        }
    }
    read(&text).map_err(|error| StatementError::Format { path: program.into(), error })
}

/// Waits for the command, and kills it at `end`.
fn wait(child: &mut Child, end: Instant) -> Result<ExitStatus, StatementError> {
    // The standard library has no wait with a time limit, hence the polling.
    loop {
        match child.try_wait() {
            Ok(None) => {}
            Ok(Some(status)) => return Ok(status),
            // A program that ignores `SIGCHLD` or reaps all children leaves only the output to judge.
            Err(error) if error.raw_os_error() == Some(ECHILD) => return Ok(ExitStatus::default()),
            Err(error) => return Err(failed(error)),
        }
        if left(end).is_zero() {
            let _ = child.kill();
            // Reap the process, so that no zombie remains.
            let _ = child.wait();
            return Err(failed("took more than ten seconds"));
        }
        thread::sleep(RENEW_POLL_INTERVAL);
    }
}

/// Reads at most a statement's length from a pipe, in pieces. The thread ends when the last process
/// closes the pipe.
fn read_in_thread(output: impl Read + Send + 'static) -> mpsc::Receiver<Vec<u8>> {
    let (send, received) = mpsc::channel();
    thread::spawn(move || {
        let mut output = output.take(MAX_TEXT);
        let mut piece = [0; 1024];
        // A length of 0 or an error ends the loop, and so does a receiver that has left.
        while let Ok(length @ 1..) = output.read(&mut piece) {
            if send.send(piece[..length].to_vec()).is_err() {
                break;
            }
        }
    });
    received
}

fn left(end: Instant) -> Duration {
    end.saturating_duration_since(Instant::now())
}

fn failed(what: impl Display) -> StatementError {
    StatementError::Command(what.to_string())
}
