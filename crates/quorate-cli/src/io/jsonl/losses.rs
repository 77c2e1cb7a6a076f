//! The input lines whose content the output lacks. A file that has one of them is not replaced.

use super::{Item, Line, Lines, Shape, from_base64, parse};
use crate::{error::Failure, io::input::Origin};
use std::{collections::HashSet, fs::File, path::Path};
use zeroize::Zeroizing;

/// The lines that failed, or have a field that their result does not account for.
#[derive(Default)]
pub(super) struct Losses {
    count: u64,
    first: Option<Failure>,
    fingerprints: HashSet<u64>,
    /// Whether one of them is the error line of an earlier command.
    has_error_line: bool,
}

impl Losses {
    pub(super) fn add(&mut self, line: &Line, reason: &Failure) {
        self.count += 1;
        self.has_error_line |= line.is_error;
        self.first.get_or_insert_with(|| reason.clone());
        if self.fingerprints.len() < MAX_FINGERPRINTS {
            self.fingerprints.insert(line.fingerprint);
        }
    }

    /// Adds a converted line if its ignored field has other content than its `plaintext`.
    pub(super) fn check_ignored(&mut self, line: &Line, plaintext: Option<&Item>) {
        let Some(ignored) = &line.ignored else { return };
        let Ok(stated) = serde_json::from_str::<Option<String>>(ignored) else {
            return self.add_ignored(line);
        };
        // `null` and an empty string are how programs blank a data key.
        let Some(stated) = stated.map(Zeroizing::new).filter(|text| !text.is_empty()) else {
            return;
        };
        if !from_base64(stated).is_ok_and(|stated| Some(&stated) == plaintext) {
            self.add_ignored(line);
        }
    }

    fn add_ignored(&mut self, line: &Line) {
        let text = format!("line {}: \"plaintext\" is not what \"wrapped\" contains", line.number);
        self.add(line, &Failure::usage(text));
    }

    /// Fails if the output would replace a file that has one of the lines, of which there are `total`.
    pub(super) fn protect<const N: usize>(
        &self,
        origin: &Origin,
        fields: Shape<'_, N>,
        total: u64,
    ) -> Result<(), Failure> {
        let Some(first) = &self.first else { return Ok(()) };
        // An earlier command of a pipeline may have changed the file's lines beyond recognition.
        let is_pipeline_broken = self.has_error_line || self.count == total;
        let out = match origin {
            Origin::Replaced { out, .. } => out,
            Origin::Piped { out, .. } if is_pipeline_broken => out,
            // A file that cannot be searched may have them.
            Origin::Piped { out, .. } if self.occur_in(out, fields).unwrap_or(true) => out,
            Origin::Piped { .. } | Origin::Elsewhere => return Ok(()),
        };
        let lost = super::count(self.count, "line", "lines");
        Err(first.summarized(format!(
            "{} is unchanged, because the output would lack {lost}; name another --out to \
             get a result for each line. The first is {}",
            out.display(),
            first.message
        )))
    }

    /// Searches a file for the lines. Returns `None` if the answer is unknown.
    fn occur_in<const N: usize>(&self, path: &Path, fields: Shape<'_, N>) -> Option<bool> {
        let mut lines = Lines::new(File::open(path).ok()?);
        while let Some(text) = lines.next().ok()? {
            if self.fingerprints.contains(&parse(&text, fields).0.fingerprint) {
                return Some(true);
            }
        }
        (self.fingerprints.len() < MAX_FINGERPRINTS).then_some(false)
    }
}

/// The most lines that are remembered, in about 10 MB.
const MAX_FINGERPRINTS: usize = 900_000;
