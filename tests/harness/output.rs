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
