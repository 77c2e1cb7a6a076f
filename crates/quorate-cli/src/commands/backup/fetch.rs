//! `quorate backup fetch`: copies the coordinators' files, and verifies the copy.

use super::{describe, progress, verify::Verified};
use crate::{
    context::{Context, require_operator},
    error::{Failure, code},
    io::output::{Progress, Render, count, joined},
};
use clap::Args;
use quorate_client::backup::{BackupState, Backups, Copied, FetchProgress, Fetched, ShortVersion};
use serde_json::{Value, json};
use std::path::PathBuf;

#[derive(Debug, Default, Args)]
pub(crate) struct BackupFetch {
    /// The directory, which is created if necessary
    pub(crate) dir: PathBuf,
}

/// # Errors
/// Fails if no coordinator has files, or the folder cannot be written.
pub(super) async fn run(cx: &Context, args: &BackupFetch) -> Result<FetchReport, Failure> {
    let operator = cx.reading_operator()?;
    if let Err(mut refusal) = require_operator(&operator)
        && operator.backup_status(false, None).await.is_err_and(|error| error.is_denied())
    {
        refusal.details.advice =
            Some("a client fetches once the cluster's file names it in `readers`");
        return Err(refusal);
    }
    let mut line = Progress::new();
    let show = |step: FetchProgress<'_>| match step {
        FetchProgress::Pass(status) => line.show(&progress::pass(status)),
        FetchProgress::Files(done, total) => {
            line.show(&progress::bar(done as u64, total as u64, "files"));
        }
        _ => line.show("verifying the files …"),
    };
    let Fetched { copied, folder, state, missing, reported_to, is_unrecorded, .. } =
        Backups::new(&operator).fetch_in_parts(&args.dir, show).await?;
    let missing = missing.map_err(Failure::from);
    let version = folder.cluster().roster().version;
    let report = FetchReport {
        copied,
        verified: Verified::new(folder),
        state,
        missing,
        reported_to,
        is_unrecorded,
    };
    if report.ends().is_none() {
        crate::commands::doctor::Stamp::Fetched(version).write(&cx.home()?);
    }
    Ok(report)
}

pub(super) struct FetchReport {
    copied: Copied,
    verified: Verified,
    state: Option<BackupState>,
    missing: Result<Vec<ShortVersion>, Failure>,
    reported_to: Vec<String>,
    is_unrecorded: bool,
}

impl Render for FetchReport {
    fn text(&self) -> String {
        let Copied { files, repaired, bytes, warnings, .. } = &self.copied;
        let mut copied = format!("copied {}, {bytes} bytes", count(files, "file", "files"));
        if *repaired > 0 {
            copied.push_str(&format!(", {repaired} in place of damaged ones"));
        }
        let mut lines = vec![copied];
        lines.extend(warnings.iter().map(|warning| format!("warning: {warning}")));
        lines.push(self.verified.text());
        if self.copied.is_behind {
            lines.push("NOT UP TO DATE: the newest orders may not be in these files".into());
        }
        if self.state == Some(BackupState::Off) {
            lines.push("backups are off: later keys and orders are not in these files".into());
        }
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let fetched = json!({
            "state": self.state.map(BackupState::word),
            "copied": self.copied.files,
            "repaired": self.copied.repaired,
            "bytes": self.copied.bytes,
            "behind": self.copied.is_behind,
            "reported_to": self.reported_to,
            "copy_warnings": self.copied.warnings,
            "missing": self.missing.as_deref().ok().map(describe::short_json),
        });
        joined([self.verified.json(), fetched])
    }

    fn ends(&self) -> Option<Failure> {
        let mut failure = match (self.missing.as_deref(), self.verified.ends()) {
            (Ok(missing @ [_, ..]), _) => {
                Failure::verification(format!("the backup lacks {}", describe::short(missing)))
            }
            (_, Some(failure)) => failure,
            (Err(failure), None) => {
                let text = "the files are copied, and may not be complete";
                let message = format!("{text}: {}", failure.message);
                return Some(Failure { message, ..failure.clone() });
            }
            // A scheduled fetch that succeeded here would hide the pause.
            (Ok([]), None) if matches!(self.state, Some(BackupState::Paused(_))) => {
                Failure::with_code(code::ATTENTION, "backups are paused")
            }
            (Ok([]), None) if self.copied.is_behind => Failure::with_code(
                code::ATTENTION,
                "the coordinator has not completed its pass, so the copy may lack revocations",
            ),
            (Ok([]), None) if self.is_unrecorded => {
                let text = "the files are copied, but the manifest or the home's note is not \
                            written, so a recovery could not notice an older copy";
                return Some(Failure::with_code(code::ATTENTION, text).advising(
                    "make the folder and the home writable, or set QUORATE_STATE, and fetch again",
                ));
            }
            (Ok([]), None) => return None,
        };
        failure.details.advice = Some("see quorate backup status");
        Some(failure)
    }
}
