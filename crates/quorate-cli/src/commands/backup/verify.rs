//! `quorate backup verify`: what a folder would restore.

use super::{
    describe::{self, field},
    progress::working,
    status::account_json,
};
use crate::{
    context::Context,
    error::{Failure, code},
    io::output::{Render, count, joined},
    render,
    time::now,
};
use clap::Args;
use quorate_client::backup::{Damaged, Expected, Folder, GenerationContents, Inspection};
use quorate_types::{Fingerprint, text::one_line};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

#[derive(Debug, Default, Args)]
pub(crate) struct BackupVerify {
    /// The backup's directory
    pub(crate) dir: PathBuf,
    /// The cluster that the backup must be of (default: the home's, if there is one)
    #[arg(long, value_name = "HEX")]
    pub(crate) fingerprint: Option<Fingerprint>,
    /// Exit with code 6 for damage that has cost nothing so far
    #[arg(long)]
    pub(crate) check: bool,
}

/// # Errors
/// Fails if the folder has no backup of the expected cluster.
pub(super) fn run(cx: &Context, args: &BackupVerify) -> Result<Verified, Failure> {
    let uses_home = cx.home.is_some() && args.fingerprint.is_none();
    let home = uses_home.then(|| cx.home()).transpose()?;
    let expected = match (&args.fingerprint, &home) {
        (Some(fingerprint), _) => Expected::Fingerprint(fingerprint),
        (None, Some(home)) => Expected::Cluster(home.cluster()),
        (None, None) => Expected::Any,
    };
    let is_known = !matches!(expected, Expected::Any);
    let folder = working("verifying the files", || Folder::open_in_parts(&args.dir, expected))?;
    Ok(Verified { is_known, check: args.check, ..Verified::new(folder) })
}

/// Reads a folder under a progress line.
pub(crate) fn open(dir: &Path, expected: Expected<'_>) -> Result<Folder, Failure> {
    Ok(working("verifying the files", || Folder::open(dir, expected))?)
}

pub(super) struct Verified {
    folder: Folder,
    inspection: Inspection,
    /// Whether the reader has named the cluster.
    is_known: bool,
    check: bool,
}

impl Verified {
    /// Inspects a folder of a known cluster.
    pub(super) fn new(folder: Folder) -> Self {
        Self { inspection: folder.inspect(now()), folder, is_known: true, check: false }
    }

    fn faulty(&self) -> Vec<String> {
        describe::dealers(self.folder.cluster(), &self.folder.doubts().faulty_dealers)
    }

    /// Names what the verification has left out.
    fn doubts(&self) -> Vec<String> {
        let doubts = self.folder.doubts();
        let unbelieved: Vec<String> =
            doubts.unbelieved_keys.iter().map(|k| k.to_string()).collect();
        let ambiguous: Vec<String> = doubts.ambiguous.iter().map(describe::version).collect();
        let disputed: Vec<String> = doubts.disputed.iter().map(describe::version).collect();
        let all = [
            (
                !disputed.is_empty(),
                format!("members have dealt different parts of {}", describe::some(&disputed)),
            ),
            (doubts.lacks_seal, "a part of the newest roster's seal is missing".to_owned()),
            (doubts.has_fork, "the files have rosters that contradict each other".to_owned()),
            (!doubts.other_clusters.is_empty(), "files of another cluster are ignored".to_owned()),
            (
                !unbelieved.is_empty(),
                format!("no seal vouches for {}", describe::some(&unbelieved)),
            ),
            (!ambiguous.is_empty(), format!("two public keys for {}", describe::some(&ambiguous))),
        ];
        all.into_iter().filter_map(|(holds, text)| holds.then_some(text)).collect()
    }
}

impl Render for Verified {
    fn text(&self) -> String {
        let cluster = self.folder.cluster();
        let roster = cluster.roster();
        let advice = if self.is_known { "" } else { "; compare it with the one that you know" };
        let mut lines = vec![
            format!("backup of cluster {}, roster version {}", roster.cluster, roster.version),
            field("fingerprint", format!("{}{advice}", cluster.fingerprint())),
            field("newest order", render::time(self.folder.newest_order())),
        ];
        lines.extend(self.inspection.generations.iter().flat_map(generation));
        lines.extend(self.inspection.damaged.iter().map(damaged));
        lines.extend(self.faulty().iter().map(|node| format!("{node} has dealt wrong values")));
        lines.extend(self.doubts().iter().map(|doubt| format!("warning: {doubt}")));
        let code = self.folder.code();
        lines.extend(
            code.map(|code| format!("code {code}: `recovery plan` shows it for this copy")),
        );
        lines.push("gateways' stores are not in it: quorate-gateway store copy saves them".into());
        if self.inspection.is_whole() {
            lines.push("verified; only a custodian can check the values for its own seed".into());
        }
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let cluster = self.folder.cluster();
        let generations = self.inspection.generations.iter().map(generation_json);
        let damaged = self.inspection.damaged.iter().map(|Damaged { path, reason, is_loss, .. }| {
            json!({ "file": path.display().to_string(), "reason": reason, "loss": is_loss })
        });
        json!({
            "cluster": cluster.roster().cluster.as_str(),
            "fingerprint": cluster.fingerprint().to_string(),
            "roster_version": cluster.roster().version,
            "state_at": self.folder.newest_order().0,
            "code": self.folder.code(),
            "whole": self.inspection.is_whole(),
            "generations": generations.collect::<Vec<_>>(),
            "damaged": damaged.collect::<Vec<_>>(),
            "faulty_dealers": self.faulty(),
            "warnings": self.doubts(),
        })
    }

    fn ends(&self) -> Option<Failure> {
        let is_flawed = !self.inspection.damaged.is_empty() || !self.faulty().is_empty();
        let mut failure = match self.inspection.short() {
            short @ [_, ..] => {
                Failure::verification(format!("the backup lacks {}", describe::short(short)))
            }
            [] if !self.inspection.is_whole() => {
                Failure::verification("damaged files may have had what no other file has")
            }
            [] if self.inspection.generations.last()?.account.has_ended() => {
                let text = "the files are whole, and their custodians have destroyed the seeds";
                return self.check.then(|| Failure::with_code(code::ATTENTION, text));
            }
            [] if self.check && is_flawed => {
                Failure::with_code(code::ATTENTION, "the backup has faults, and nothing is lost")
            }
            [] => return None,
        };
        failure.details.advice = Some("quorate backup fetch DIR copies what the coordinators have");
        Some(failure)
    }
}

fn generation(contents: &GenerationContents) -> Vec<String> {
    let account = &contents.account;
    let state = match account.has_ended() {
        true => "ended, by their word".to_owned(),
        false => format!("checked by {}", account.content_custodians().count()),
    };
    let mut lines = vec![format!("{}; {state}", describe::title(&account.generation))];
    lines.push(field("last dealt", contents.dealt_at.map_or("never".to_owned(), render::time)));
    if account.has_ended() {
        let versions = count(contents.versions(), "version", "versions");
        lines.push(field("had", format!("{versions}; too few seeds are left to open any")));
        return lines;
    }
    lines.extend(contents.whole.iter().rev().map(|((dealers, t), versions)| {
        let versions = count(versions, "version", "versions");
        field("restores", format!("{versions} from {dealers} dealers, of whom {t} are needed"))
    }));
    if !contents.short.is_empty() {
        lines.push(field("LACKS", describe::short(&contents.short)));
    }
    lines
}

fn generation_json(contents: &GenerationContents) -> Value {
    let dealers = contents.whole.iter().map(|((dealers, needed), versions)| {
        json!({ "dealers": dealers, "needed": needed, "versions": versions })
    });
    let facts = json!({
        "dealt_at": contents.dealt_at.map(|at| at.0),
        "versions": contents.versions(),
        "dealers": dealers.collect::<Vec<_>>(),
        "short": describe::short_json(&contents.short),
    });
    joined([account_json(&contents.account), facts])
}

pub(crate) fn damaged(file: &Damaged) -> String {
    let effect = if file.is_loss { "SOMETHING MAY BE LOST" } else { "nothing is lost" };
    format!("damaged: {}: {}; {effect}", one_line(&file.path.to_string_lossy()), file.reason)
}
