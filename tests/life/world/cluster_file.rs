//! An exported `cluster.toml`, edited line by line as a person would.

use serde_json::{Value, json};
use std::fmt;

/// The paragraphs of the file. Each table is one.
pub(crate) struct ClusterFile(Vec<Vec<String>>);

impl ClusterFile {
    pub(crate) fn new(text: &str) -> Self {
        Self(text.split("\n\n").map(|table| table.lines().map(Into::into).collect()).collect())
    }

    /// Sets a value, in a new table if need be. JSON's strings, numbers and lists are TOML's too.
    pub(crate) fn set(&mut self, table: &str, name: &str, value: impl fmt::Display) {
        self.unset(table, name);
        self.table(table).push(format!("{name} = {value}"));
    }

    pub(crate) fn unset(&mut self, table: &str, name: &str) {
        self.table(table).retain(|line| !line.starts_with(&format!("{name} = ")));
    }

    /// Adds a word to a list, or takes it out.
    pub(crate) fn list(&mut self, table: &str, name: &str, word: &str, is_listed: bool) {
        let start = format!("{name} = ");
        let list = self.table(table).iter().find_map(|line| line.strip_prefix(&start));
        let mut words: Vec<Value> =
            serde_json::from_str(list.unwrap_or("[]")).expect("a list is on one line");
        words.retain(|other| other != word);
        words.extend(is_listed.then(|| word.into()));
        self.set(table, name, json!(words));
    }

    /// Adds an element to an array of tables.
    pub(crate) fn push(&mut self, array: &str, lines: impl IntoIterator<Item = String>) {
        self.0.push([format!("[[{array}]]")].into_iter().chain(lines).collect());
    }

    /// Removes the tables whose text passes a test.
    pub(crate) fn remove(&mut self, is_meant: impl Fn(&str) -> bool) {
        self.0.retain(|table| !is_meant(&table.join("\n")));
    }

    fn table(&mut self, name: &str) -> &mut Vec<String> {
        let header = format!("[{name}]");
        let found = self.0.iter().position(|table| table.first() == Some(&header));
        let at = found.unwrap_or_else(|| {
            self.0.push(vec![header]);
            self.0.len() - 1
        });
        &mut self.0[at]
    }
}

impl fmt::Display for ClusterFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|table| writeln!(f, "{}\n", table.join("\n")))
    }
}
