//! Writes TOML in the layout of a cluster's file.

use quorate_crypto::PublicKey;
use quorate_recovery::{Custodian, CustodianCard};
use quorate_types::{PartyName, armor};
use std::fmt::Display;

/// The text of a file, table by table.
#[derive(Default)]
pub struct Toml(pub String);

impl Toml {
    /// Begins a file that states the whole cluster.
    pub fn new(fingerprint: &quorate_types::Fingerprint) -> Self {
        Self(format!(
            "# `quorate plan` compares this file with the cluster. It has no secret.\ncluster = \"{fingerprint}\"\n\
             authoritative = true   # `plan --check` also fails on what this file omits\n"
        ))
    }

    pub fn table(&mut self, name: &str) -> &mut Self {
        self.0 += &format!("\n[{name}]\n");
        self
    }

    pub fn set(&mut self, name: &str, value: impl Display) -> &mut Self {
        self.0 += &format!("{name} = {value}\n");
        self
    }

    pub fn set_if(&mut self, is_stated: bool, name: &str, value: impl Display) -> &mut Self {
        if is_stated { self.set(name, value) } else { self }
    }

    pub fn client(&mut self, name: &PartyName, key: &PublicKey) {
        self.set(&name_of(name), quoted(key));
    }

    pub fn custodians(&mut self, cards: &[CustodianCard]) {
        self.table("backup.custodians");
        for card in cards {
            self.set(
                &name_of(&card.body().name),
                format!("{0}\n{1}{0}", "'".repeat(3), armor::write(Custodian::TITLE, card)),
            );
        }
    }
}

pub(super) fn span(seconds: u64) -> String {
    if seconds == 0 { quoted("off") } else { quoted(duration(seconds)) }
}

pub(super) fn duration(seconds: u64) -> String {
    let units = [(86_400, "d"), (3600, "h"), (60, "min")];
    match units.into_iter().find(|(length, _)| seconds.is_multiple_of(*length)) {
        Some((length, unit)) => format!("{}{unit}", seconds / length),
        None => format!("{seconds}s"),
    }
}

pub fn quoted(value: impl Display) -> String {
    // JSON's strings are TOML's basic ones, which never span lines.
    serde_json::Value::from(value.to_string()).to_string().replace('\u{7f}', "\\u007f")
}

pub(super) fn name_of(name: impl Display) -> String {
    let name = name.to_string();
    if name.bytes().all(|c| c.is_ascii_alphanumeric() || b"-_".contains(&c)) {
        name
    } else {
        quoted(name)
    }
}

pub fn list<T: Display>(values: impl IntoIterator<Item = T>) -> String {
    format!("[{}]", values.into_iter().map(quoted).collect::<Vec<_>>().join(", "))
}

pub(super) fn sorted<T: Display>(values: impl IntoIterator<Item = T>) -> String {
    list(
        values
            .into_iter()
            .map(|value| value.to_string())
            .collect::<std::collections::BTreeSet<_>>(),
    )
}
