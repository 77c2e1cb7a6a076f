//! Reads the output of a finished command.

use std::process::Output;

/// Returns the command's stdout.
///
/// # Panics
/// If the command failed.
#[track_caller]
pub fn ok(output: &Output) -> String {
    assert!(output.status.success(), "{}", stderr(output));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Returns the stdout of a command that has ended with this exit code.
///
/// # Panics
/// If it has ended otherwise.
#[track_caller]
pub fn exited(output: &Output, code: i32) -> String {
    assert_eq!(output.status.code(), Some(code), "{}", stderr(output));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Returns the stdout of a command whose order is only proposed, or in a file.
///
/// # Panics
/// Unless the exit code is 9.
#[track_caller]
pub fn left_pending(output: &Output) -> String {
    exited(output, 9)
}

/// Parses the result of [`left_pending`].
///
/// # Panics
/// Unless the exit code is 9, and stdout is one JSON document.
#[must_use]
#[track_caller]
pub fn left_pending_json(output: &Output) -> serde_json::Value {
    serde_json::from_str(&left_pending(output)).expect("one JSON document")
}

/// Returns the stdout of a command whose order waits for its cooling-off.
///
/// # Panics
/// Unless the exit code is 8.
#[track_caller]
pub fn left_waiting(output: &Output) -> String {
    exited(output, 8)
}

/// Returns the stdout of a command whose order too few nodes have acknowledged.
///
/// # Panics
/// Unless the exit code is 4.
#[track_caller]
pub fn left_unproven(output: &Output) -> String {
    exited(output, 4)
}

/// Returns the command's stderr.
#[must_use]
pub fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Parses the command's stdout.
///
/// # Panics
/// If the command failed, or printed anything but one JSON document.
#[must_use]
#[track_caller]
pub fn json(output: &Output) -> serde_json::Value {
    serde_json::from_str(&ok(output)).expect("one JSON document")
}
