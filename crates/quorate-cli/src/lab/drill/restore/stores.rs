//! The copies of gateways' stores that belong to a backup: whether they are whole, and would open.

use super::real::Examination;
use crate::{error::Failure, io::output::count};
use quorate_records::{Copied, Location, examine};
use quorate_types::text::one_line;
use serde_json::{Value, json};
use std::{fs::File, path::Path};

/// A file of `quorate-gateway store copy`.
pub(super) struct StoreCopy {
    file: String,
    /// Its content, or the reason why it is not whole.
    content: Result<Copied, String>,
    needs: Vec<Need>,
}

/// A key version without which some records stay closed.
struct Need {
    key: String,
    version: u32,
    comes_back: bool,
}

/// Returns the file that `--store` names. A misspelt name must not look like a passed drill.
pub(super) fn file(location: &Location) -> Result<&Path, Failure> {
    let Some(path) = location.path().filter(|path| !path.is_dir()) else {
        return Err(Failure::usage(format!(
            "--store takes a copy's file: make one of {location} with `quorate-gateway store copy`"
        )));
    };
    File::open(path).map_err(|error| Failure::io(path.display(), &error))?;
    Ok(path)
}

impl StoreCopy {
    pub(super) fn new(path: &Path, backup: &Examination) -> Self {
        let content = examine(path).map_err(|error| one_line(&error.to_string()).to_string());
        let need = |(key, version): &(String, u32)| {
            let comes_back = backup.versions.iter().any(|((name, number), verdict)| {
                name.as_str() == key && number.get() == *version && verdict.comes_back()
            });
            Need { key: key.clone(), version: *version, comes_back }
        };
        let needs = content.iter().flat_map(|copied| &copied.needs).map(need).collect();
        Self { file: path.display().to_string(), content, needs }
    }

    pub(super) fn findings(&self) -> Vec<String> {
        let damage = self.content.as_ref().err().map(|reason| format!("not whole: {reason}"));
        let lacking = self.needs.iter().filter(|need| !need.comes_back);
        let lacking = lacking
            .map(|need| format!("the backup lacks {}, which {} needs", need.name(), self.file));
        damage.into_iter().chain(lacking).collect()
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = vec![match &self.content {
            Ok(copied) => {
                let records = count(copied.records.values().sum::<usize>(), "record", "records");
                format!("\nThe store in {} is whole, with {records}.", self.file)
            }
            Err(_) => format!("\nThe store in {} cannot be restored.", self.file),
        }];
        let kinds = self.content.iter().flat_map(|copied| &copied.records);
        lines.extend(kinds.map(|(kind, number)| format!("  {}: {number}", kind.as_str())));
        let present = self.needs.iter().filter(|need| need.comes_back);
        lines.extend(present.map(|need| format!("  needs {}, which the backup has", need.name())));
        lines.extend(self.findings().iter().map(|finding| format!("ATTENTION: {finding}")));
        lines
    }

    pub(super) fn json(&self) -> Value {
        let records = self.content.as_ref().ok().map(|copied| {
            copied.records.iter().map(|(kind, number)| (kind.as_str(), *number)).collect::<Value>()
        });
        let needs = self.needs.iter().map(|need| {
            json!({ "key": need.key, "version": need.version, "in_backup": need.comes_back })
        });
        json!({
            "file": self.file,
            "whole": self.content.is_ok(),
            "records": records,
            "needs": needs.collect::<Value>(),
        })
    }
}

impl Need {
    fn name(&self) -> String {
        format!("version {} of the key {}", self.version, one_line(&self.key))
    }
}
