//! `quorate custodian check`: the paper alone, or with a backup.

use super::seed::{SeedSource, open};
use crate::{
    commands::backup::{
        describe::{self, field},
        progress::working,
        verify::damaged,
    },
    error::Failure,
    io::{
        output::{Render, Report, count},
        text_file,
    },
    time::now,
};
use clap::Args;
use quorate_client::backup::{
    Custodian, CustodianCard, Damaged, Folder,
    custodian::{self, Checked, short_key},
};
use quorate_crypto::PublicKey;
use quorate_types::Fingerprint;
use serde_json::{Value, json};
use std::path::PathBuf;

#[derive(Debug, Default, Args)]
pub(crate) struct CustodianCheck {
    /// A backup's directory (default: check only the paper)
    pub(crate) dir: Option<PathBuf>,
    /// Write the signed result to this file, for an operator to submit
    #[arg(long, value_name = "FILE", requires = "dir")]
    pub(crate) out: Option<PathBuf>,
    /// The enrolment file (.card) that the paper must belong to
    #[arg(long, value_name = "FILE")]
    pub(crate) card: Option<PathBuf>,
    /// The cluster that the backup must be of
    #[arg(long, value_name = "HEX", requires = "dir")]
    pub(crate) fingerprint: Option<Fingerprint>,
    #[command(flatten)]
    pub(crate) seed: SeedSource,
}

/// # Errors
/// Fails if the seed is mistyped, or is not that of the card or the backup.
pub(super) fn run(args: &CustodianCheck) -> Result<Report, Failure> {
    let card = args.card.as_ref().map(|card| text_file::read_armored(Custodian::TITLE, card));
    let card: Option<CustodianCard> = card.transpose()?;
    let folder = args.dir.as_ref().map(|dir| open(dir, args.fingerprint.as_ref())).transpose()?;
    let seed = args.seed.read()?;
    if let Some(card) = card.as_ref().filter(|card| *card.author() != seed.public()) {
        return Err(Failure::verification(format!(
            "the paper is spelled correctly, but has seed {}, and the card is of {}",
            short_key(&seed.public()),
            describe::custodian(card)
        )));
    }
    let Some(folder) = folder else { return Ok(PaperReport { key: seed.public(), card }.report()) };
    let checked = working("checking your values", || custodian::check(&folder, &seed, now()))?;
    // Operators need the note of a failed check most of all.
    if let Some(out) = &args.out {
        SeedSource::write_note(out, &checked.check.note)?;
    }
    let damaged = folder.inspect(now()).damaged;
    Ok(CheckReport { folder, checked, damaged, note: args.out.clone() }.report())
}

struct PaperReport {
    key: PublicKey,
    card: Option<CustodianCard>,
}

impl Render for PaperReport {
    fn text(&self) -> String {
        match &self.card {
            Some(card) => format!("the paper is right: {}", describe::custodian(card)),
            None => {
                format!("the paper is spelled correctly, and has seed {}", short_key(&self.key))
            }
        }
    }

    fn json(&self) -> Value {
        let custodian = self.card.as_ref().map(describe::custodian_json);
        json!({ "key": self.key.to_string(), "custodian": custodian })
    }
}

struct CheckReport {
    folder: Folder,
    checked: Checked,
    damaged: Vec<Damaged>,
    note: Option<PathBuf>,
}

impl CheckReport {
    fn bad(&self) -> Vec<String> {
        self.checked.check.bad.iter().map(describe::version).collect()
    }

    /// Lists the hybrid versions whose members contradict each other.
    fn disputed(&self) -> Vec<String> {
        self.folder.survey().doubts().disputed.iter().map(describe::version).collect()
    }

    fn faulty(&self) -> Vec<String> {
        describe::dealers(self.folder.cluster(), &self.checked.check.faulty)
    }
}

impl Render for CheckReport {
    fn text(&self) -> String {
        let (Checked { name, check, short, newer, .. }, cluster) =
            (&self.checked, self.folder.cluster());
        let number = check.account.generation.number();
        let mut lines = vec![
            format!("{name}, generation {number} of cluster {}", cluster.roster().cluster),
            field("fingerprint", cluster.fingerprint()),
            field("good", count(check.good, "version", "versions")),
        ];
        for (label, names) in [
            ("BAD", self.bad()),
            ("parts differ", self.disputed()),
            ("wrong values", self.faulty()),
        ] {
            lines.extend((!names.is_empty()).then(|| field(label, describe::some(&names))));
        }
        lines.extend((!short.is_empty()).then(|| field("LACKS", describe::short(short))));
        lines.extend(self.damaged.iter().map(damaged));
        lines.extend(newer.map(|newer| {
            format!(
                "this seed is of generation {number}, and the newest is {newer}: later keys need \
                 the newer page. To give this one up: quorate custodian destroy"
            )
        }));
        lines.push(match &self.note {
            Some(note) => format!("send {} to an operator: quorate backup submit", note.display()),
            None => "with --out FILE the operators can record this check".to_owned(),
        });
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let Checked { name, check, short, newer, .. } = &self.checked;
        let damaged = self.damaged.iter().map(|file| file.path.display().to_string());
        json!({
            "custodian": name.as_str(),
            "fingerprint": self.folder.cluster().fingerprint().to_string(),
            "generation": check.account.generation.number(),
            "newer_generation": newer,
            "good": check.good,
            "bad": self.bad(),
            "disputed": self.disputed(),
            "short": describe::short_json(short),
            "faulty_dealers": self.faulty(),
            "damaged": damaged.collect::<Vec<_>>(),
            "note": self.note.as_ref().map(|note| note.display().to_string()),
        })
    }

    fn ends(&self) -> Option<Failure> {
        let text = match self.checked.check.good {
            0 => "the paper is right, and these files restore nothing with it: tell an operator",
            _ => {
                "the paper is right, and these files do not restore every version: tell an operator"
            }
        };
        let is_good = self.checked.is_good() && !self.damaged.iter().any(|file| file.is_loss);
        (!is_good).then(|| Failure::verification(text))
    }
}
