//! The text of a cluster's file, and the line and suggestion of each mistake in it.

use crate::{error::Failure, io::text_file};
use serde::{Deserialize, de::DeserializeOwned};
use std::{
    collections::BTreeMap,
    fmt::Display,
    ops::Range,
    path::{Path, PathBuf},
};
use toml::Spanned;

/// A word of the file with its place.
pub(crate) type Word = Spanned<String>;

/// The risks that a file can accept, by the subjects of `doctor`'s findings.
pub(crate) const RISKS: [&str; 10] = [
    "archive",
    "backup",
    "cooling-off",
    "coordinators",
    "identity-age",
    "kek",
    "operators",
    "refresh",
    "rehearsal",
    "spare-nodes",
];

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct File {
    pub(super) cluster: Option<Word>,
    pub(super) defaults: Defaults,
    pub(super) rules: Rules,
    pub(super) clients: BTreeMap<Word, Word>,
    pub(super) revoked: BTreeMap<Word, Word>,
    pub(super) groups: BTreeMap<Word, Group>,
    pub(super) keys: BTreeMap<Word, Key>,
    pub(super) mandates: BTreeMap<Word, Mandate>,
    pub(super) backup: Option<Spanned<Backup>>,
    pub(crate) accept: BTreeMap<Word, Word>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Defaults {
    pub(super) threshold: Option<u16>,
    pub(super) nodes: Option<Vec<Word>>,
    pub(super) allow_absent: u16,
    pub(super) danger_concentrated: bool,
    pub(super) acknowledge_fragile: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Rules {
    pub(super) refresh_every: Option<Word>,
    pub(super) cooling_off: Option<Word>,
    pub(super) hybrid: Option<bool>,
    pub(super) own_nodes: Option<Spanned<Vec<Word>>>,
    pub(super) own_threshold: Option<u16>,
    pub(super) readers: Option<Vec<Word>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Group {
    pub(super) members: Vec<Word>,
    pub(super) issuers: BTreeMap<Word, Issuer>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Issuer {
    pub(super) key: Word,
    pub(super) longest: Word,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Key {
    pub(super) purpose: Option<Word>,
    pub(super) suite: Option<Word>,
    pub(super) hybrid: Option<bool>,
    pub(super) threshold: Option<u16>,
    pub(super) nodes: Option<Vec<Word>>,
    pub(super) allow_absent: Option<u16>,
    pub(super) exportable: Option<bool>,
    pub(super) quick_deletion: Option<bool>,
    pub(super) rotate_every: Option<Word>,
    pub(super) cooling_off: Option<Word>,
    pub(super) clients: Vec<Word>,
    pub(super) groups: Vec<Word>,
    pub(super) grants: Vec<Spanned<Grant>>,
    pub(super) approvals: Vec<Spanned<Approval>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Grant {
    pub(super) client: Option<Word>,
    pub(super) group: Option<Word>,
    pub(super) operations: Vec<Word>,
    pub(super) until: Option<Word>,
    pub(super) context: Vec<Word>,
    pub(super) claims: BTreeMap<Word, Vec<String>>,
    pub(super) per_minute: Option<std::num::NonZeroU32>,
    pub(super) per_day: Option<std::num::NonZeroU32>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Approval {
    pub(super) client: Option<Word>,
    pub(super) group: Option<Word>,
    pub(super) approvers: Vec<Word>,
    pub(super) needed: Option<std::num::NonZeroU8>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Mandate {
    pub(super) client: Option<Word>,
    pub(super) group: Option<Word>,
    pub(super) quota: Option<u32>,
    pub(super) suites: Vec<Word>,
    pub(super) threshold: Option<u16>,
    pub(super) committees: Vec<Vec<Word>>,
    pub(super) allow_absent: Option<u16>,
    pub(super) grant_within: Option<Word>,
    pub(super) until: Option<Word>,
    pub(super) quick_deletion: bool,
    pub(super) hybrid: Option<bool>,
    pub(super) danger_concentrated: Option<bool>,
    pub(super) acknowledge_fragile: Option<bool>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Backup {
    pub(super) off: bool,
    pub(super) threshold: Option<u16>,
    pub(super) keys: Option<Vec<Word>>,
    pub(super) lasts: Option<Word>,
    pub(super) danger_concentrated: bool,
    pub(super) acknowledge_fragile: bool,
    pub(super) custodians: BTreeMap<Word, Word>,
}

/// A TOML file with its text, by which a place becomes a line.
pub(crate) struct Source<T = File> {
    path: PathBuf,
    pub(crate) text: String,
    pub(crate) content: T,
}

impl Source {
    pub(crate) fn read(path: &Path) -> Result<Self, Failure> {
        if !path.exists() {
            let text = format!(
                "{} does not exist; `quorate plan --export` writes it from the cluster",
                path.display()
            );
            return Err(Failure::usage(text));
        }
        let source = Self::parse(path, text_file::read(path)?.to_string())?;
        for (risk, reason) in &source.content.accept {
            source.choose(risk, "risk", RISKS.iter().map(|risk| (*risk, ())))?;
            if reason.get_ref().trim().is_empty() {
                return Err(source.mistake(reason.span(), "a risk is accepted with a reason"));
            }
        }
        Ok(source)
    }
}

impl<T: DeserializeOwned> Source<T> {
    pub(crate) fn parse(path: &Path, text: String) -> Result<Self, Failure> {
        match toml::from_str(&text) {
            Ok(content) => Ok(Self { path: path.to_owned(), text, content }),
            Err(error) => {
                let at = error.span().unwrap_or_default();
                let what = match pasted_character(&text, at.start) {
                    Some(name) if !error.message().starts_with("unknown field") => {
                        format!("{}; the line has {name}", reworded(error.message()))
                    }
                    _ => reworded(error.message()),
                };
                Err(Source { path: path.to_owned(), text, content: () }.mistake(at, what))
            }
        }
    }
}

impl<T> Source<T> {
    /// Returns the failure for a mistake, which begins with file and line as compilers write them.
    pub(crate) fn mistake(&self, at: Range<usize>, what: impl Display) -> Failure {
        let before = self.text.get(..at.start).unwrap_or_default();
        let number = before.matches('\n').count();
        let line: String =
            self.text.lines().nth(number).unwrap_or_default().trim().chars().take(100).collect();
        Failure::usage(format!("{}:{}: {what}\n    {line}", self.path.display(), number + 1))
    }

    /// Parses a word.
    pub(crate) fn value<V, E: Display>(
        &self,
        word: &Word,
        parse: impl FnOnce(&str) -> Result<V, E>,
    ) -> Result<V, Failure> {
        parse(word.get_ref()).map_err(|error| self.mistake(word.span(), error))
    }

    /// Returns the value that a word names among the `known` ones.
    pub(crate) fn choose<N: AsRef<str>, V>(
        &self,
        word: &Word,
        kind: &str,
        known: impl IntoIterator<Item = (N, V)>,
    ) -> Result<V, Failure> {
        let mut names = Vec::new();
        for (name, value) in known {
            if name.as_ref() == word.get_ref() {
                return Ok(value);
            }
            names.push(name);
        }
        let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
        let typed = word.get_ref();
        Err(self.mistake(
            word.span(),
            format!("there is no {kind} `{typed}`{}", suggestion(typed, &names)),
        ))
    }
}

/// Names a character that word processors put into the line at a place, and that looks like TOML's own.
fn pasted_character(text: &str, at: usize) -> Option<&'static str> {
    let line = text.lines().nth(text.get(..at)?.matches('\n').count())?;
    line.chars().find_map(|c| match c {
        '\u{2018}'..='\u{201f}' => Some("typographic quotes: type plain ones"),
        _ if c.is_whitespace() && !c.is_ascii() => Some("a no-break space: type a plain one"),
        _ => None,
    })
}

/// Replaces serde's list of all fields by the one that was probably meant.
fn reworded(message: &str) -> String {
    let quoted: Vec<&str> = message.split('`').skip(1).step_by(2).collect();
    match quoted.split_first() {
        Some((typed, known)) if message.starts_with("unknown field") => {
            format!("there is no setting `{typed}` here{}", suggestion(typed, known))
        }
        _ if message.contains("invalid type: map, expected a") && message.contains("string") => {
            "expected a word in quotes; a name with a dot, and a date, need quotes too".into()
        }
        _ if message.ends_with("expected a sequence") => {
            "expected a list in brackets, or a table in double brackets".into()
        }
        _ if ["u8", "u16", "u32"].iter().any(|kind| message.ends_with(kind)) => {
            let is_text = message.starts_with("invalid type");
            if is_text {
                "expected a whole number, without quotes"
            } else {
                "this number is out of range"
            }
            .into()
        }
        _ => message.trim().replace("a spanned value", "a value"),
    }
}

fn suggestion(typed: &str, known: &[&str]) -> String {
    let near = |name: &str| strsim::jaro_winkler(&typed.to_lowercase(), name);
    match known.iter().max_by(|a, b| near(a).total_cmp(&near(b))) {
        Some(name) if near(name) >= 0.8 => format!("; did you mean `{name}`?"),
        Some(_) if known.len() <= 16 => format!("; there are: {}", known.join(", ")),
        _ => String::new(),
    }
}
