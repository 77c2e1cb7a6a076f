//! `quorate custodian destroy`: the note that a seed is gone.

use super::seed::{SeedSource, open};
use crate::{
    commands::backup::describe,
    error::Failure,
    io::output::{Render, count},
    time::now,
};
use clap::Args;
use quorate_client::backup::custodian::{self, Destruction, LastBackup, short_key};
use quorate_types::Fingerprint;
use serde_json::{Value, json};
use std::path::PathBuf;

#[derive(Debug, Default, Args)]
pub(crate) struct CustodianDestroy {
    /// A recent copy of the backup's directory
    pub(crate) dir: PathBuf,
    /// The file for the note, which an operator submits
    #[arg(long, value_name = "FILE")]
    pub(crate) out: PathBuf,
    /// Continue although no newer generation is checked. The keys may then have no backup
    #[arg(long)]
    pub(crate) danger_last_backup: bool,
    /// The cluster that the backup must be of
    #[arg(long, value_name = "HEX")]
    pub(crate) fingerprint: Option<Fingerprint>,
    #[command(flatten)]
    pub(crate) seed: SeedSource,
}

/// # Errors
/// Fails if the seed is not of this backup, or may be of the last one that works.
pub(super) fn run(args: &CustodianDestroy) -> Result<DestroyReport, Failure> {
    let folder = open(&args.dir, args.fingerprint.as_ref())?;
    let last = if args.danger_last_backup { LastBackup::DangerDestroy } else { LastBackup::Keep };
    let destruction = custodian::destroy(&folder, &args.seed.read()?, last, now())?;
    SeedSource::write_note(&args.out, &destruction.note)?;
    Ok(DestroyReport { destruction, note: args.out.clone() })
}

pub(super) struct DestroyReport {
    destruction: Destruction,
    note: PathBuf,
}

impl DestroyReport {
    fn only_here(&self) -> Vec<String> {
        self.destruction.only_here.iter().map(describe::version).collect()
    }
}

impl Render for DestroyReport {
    fn text(&self) -> String {
        let Destruction { name, generation, note, .. } = &self.destruction;
        let only_here = self.only_here();
        let warning = (!only_here.is_empty()).then(|| {
            format!(
                "WARNING: no newer backup has {}: {}. Ask an operator before you go on\n",
                count(only_here.len(), "living version", "living versions"),
                describe::some(&only_here)
            )
        });
        format!(
            "{}Now destroy every copy of the page with seed {} ({name}, generation {generation}), \
             and no other page.\nThen send {} to an operator: quorate backup submit",
            warning.unwrap_or_default(),
            short_key(note.author()),
            self.note.display()
        )
    }

    fn json(&self) -> Value {
        json!({
            "custodian": self.destruction.name.as_str(),
            "generation": self.destruction.generation,
            "key": self.destruction.note.author().to_string(),
            "only_here": self.only_here(),
            "note": self.note.display().to_string(),
        })
    }
}
