//! Tips for commands that other key services have: the error names the command that does the job.

use clap::{
    Error,
    error::{ContextKind, ContextValue},
};
use std::ffi::OsString;

/// Adds a tip to an "unrecognized subcommand" error, if the word is a familiar one.
pub(super) fn with_tip(mut error: Error, words: &[OsString]) -> Error {
    let Some(ContextValue::String(unknown)) = error.get(ContextKind::InvalidSubcommand) else {
        return error;
    };
    let is_typed = |group: &str| words.iter().any(|word| word == group);
    let tip = match unknown.as_str() {
        "init" => "'quorate found' bootstraps a cluster, and 'quorate dev' starts one for trials",
        "status" => {
            "'quorate cluster status' shows the nodes, and 'quorate doctor' checks the whole cluster"
        }
        "rotate" if is_typed("share") => {
            "'quorate share refresh' rotates the shares of a key, and 'quorate key rotate' the key itself"
        }
        "delete" if is_typed("key") => {
            "'quorate key schedule-deletion' deletes a key after a waiting period"
        }
        "revoke" if is_typed("key") => {
            "'quorate key ungrant' revokes a grant, and 'quorate key disable' blocks the key"
        }
        _ => return error,
    };
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    error
}
