//! The output of commands: text for people, or one JSON document for programs.

use crate::error::Failure;
use clap::ValueEnum;
use quorate_host::visible;
use rustix::termios::tcgetwinsize;
use serde_json::Value;
use std::{
    fmt::Display,
    io::{ErrorKind, IsTerminal, Write},
};

/// The format of results: text for people, or one JSON document for programs.
// Doc comments on the variants would switch every `--help` to clap's long layout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Default)]
#[allow(missing_docs, reason = "doc comments on arguments are the help text")]
pub enum Output {
    #[default]
    Text,
    Json,
}

/// A command's result in both forms.
#[derive(Debug, Default)]
pub(crate) struct Report {
    /// Lines for people, without the last newline.
    pub(crate) text: String,
    /// The result for programs.
    pub(crate) json: Value,
    /// A failure to exit with after the result is printed, as with `--check`.
    pub(crate) ends: Option<Failure>,
}

impl Report {
    /// Creates the report of a successful command.
    pub(crate) fn new(text: impl Into<String>, json: Value) -> Self {
        Self { text: text.into(), json, ends: None }
    }

    /// Sets the failure to exit with after printing.
    #[must_use]
    pub(crate) fn ending(self, ends: Option<Failure>) -> Self {
        Self { ends, ..self }
    }

    /// Prints the report to stdout in the given format.
    ///
    /// # Errors
    /// Fails if stdout cannot be written. A closed pipe is no error, since the work is already
    /// done.
    pub(crate) fn print(&self, output: Output) -> std::io::Result<()> {
        let mut out = std::io::stdout().lock();
        let printed = match output {
            // An empty report prints nothing, not even a newline.
            Output::Text if self.text.is_empty() => Ok(()),
            Output::Text => writeln!(out, "{}", visible::text(&self.text)),
            Output::Json => writeln!(out, "{}", visible::json(&format!("{:#}", self.json))),
        };
        printed.or_else(|e| if e.kind() == ErrorKind::BrokenPipe { Ok(()) } else { Err(e) })
    }
}

/// A command's result as typed facts, from which text and JSON are rendered last.
pub(crate) trait Render {
    /// Lines for people, without the last newline.
    fn text(&self) -> String;

    /// The result for programs.
    fn json(&self) -> Value;

    /// A failure to exit with after the result is printed.
    fn ends(&self) -> Option<Failure> {
        None
    }

    fn report(&self) -> Report {
        Report::new(self.text(), self.json()).ending(self.ends())
    }
}

/// Returns one JSON object with the fields of all parts. A null part has none.
pub(crate) fn joined<const N: usize>(parts: [Value; N]) -> Value {
    let fields = |part| if let Value::Object(fields) = part { Some(fields) } else { None };
    Value::Object(parts.into_iter().filter_map(fields).flatten().collect())
}

/// Prints a line of a command that prints more later.
///
/// # Errors
/// Fails if stdout cannot be written; [`code::UNREAD`](crate::error::code::UNREAD) if nobody reads it any more.
pub(crate) fn print_line(line: impl Display) -> Result<(), Failure> {
    writeln!(std::io::stdout(), "{}", visible::text(&line.to_string()))
        .map_err(|e| Failure::io("stdout", &e))
}

/// Prints a line to stderr, ignoring write errors.
pub fn tell(line: impl Display) {
    eprintln!("{line}");
}

/// A progress line on stderr, shown only on a terminal.
#[derive(Debug)]
pub struct Progress {
    terminal: bool,
    shown: bool,
}

impl Progress {
    /// Creates a progress line that is still empty.
    #[must_use]
    pub fn new() -> Self {
        Self { terminal: std::io::stderr().is_terminal(), shown: false }
    }

    /// Replaces the text of the line.
    pub fn show(&mut self, line: &str) {
        if self.terminal {
            // The escape sequence erases one row, so a wrapped line would leave remains.
            let line: String = visible::text(line).chars().take(100).collect();
            let _ = write!(std::io::stderr(), "\r\x1b[2K{line}");
            let _ = std::io::stderr().flush();
            self.shown = true;
        }
    }

    /// Erases the line from the terminal.
    pub fn clear(&mut self) {
        if self.shown {
            let _ = write!(std::io::stderr(), "\r\x1b[2K");
            let _ = std::io::stderr().flush();
            self.shown = false;
        }
    }
}

impl Default for Progress {
    fn default() -> Self {
        Self::new()
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.clear();
    }
}

/// Formats a number with its singular or plural: `1 key`, `2 keys`.
#[must_use]
pub fn count(number: impl Display, singular: &str, plural: &str) -> String {
    let number = number.to_string();
    let noun = if number == "1" { singular } else { plural };
    format!("{number} {noun}")
}

/// Aligns rows in columns. On a narrow terminal, the widest columns move to separate lines.
#[must_use]
pub fn table(rows: &[Vec<String>]) -> String {
    table_of_width(rows, terminal_width())
}

/// Returns the number of columns of stdout, which is unlimited unless it is a terminal.
pub(crate) fn terminal_width() -> usize {
    let stdout = std::io::stdout();
    let size = if stdout.is_terminal() { tcgetwinsize(stdout).ok() } else { None };
    // A terminal of unknown size reports 0.
    let columns = size.map(|size| usize::from(size.ws_col)).filter(|columns| *columns > 0);
    columns.unwrap_or(usize::MAX)
}

pub(crate) fn table_of_width(rows: &[Vec<String>], columns: usize) -> String {
    let rows = rows.iter().map(|row| row.iter().map(String::as_str).collect()).collect();
    lines(rows, columns).concat().join("\n")
}

/// Lays out each row, moving the widest column to a separate line until the rest fits.
fn lines(mut rows: Vec<Vec<&str>>, columns: usize) -> Vec<Vec<String>> {
    let mut widths = Vec::new();
    for row in &rows {
        widths.resize(widths.len().max(row.len()), 0);
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = cell.chars().count().max(*width);
        }
    }
    let total: usize = widths.iter().map(|width| width + GAP).sum();
    let widest = (0..widths.len()).max_by_key(|column| widths[*column]);
    // The last column needs no gap, and a single column cannot be split further.
    let Some(widest) = widest.filter(|_| total > columns.saturating_add(GAP) && widths.len() > 1)
    else {
        return rows.iter().map(|row| vec![line(row, &widths)]).collect();
    };
    // Too wide: take the widest column out, and lay out the rest by recursion.
    let alone: Vec<&str> = rows
        .iter_mut()
        .map(|row| if widest < row.len() { row.remove(widest) } else { "" })
        .collect();
    let indented = |line: String| " ".repeat(INDENT) + &line;
    let within = columns.saturating_sub(INDENT);
    // The first column names the row, so it goes above the rest and is never wrapped.
    if widest == 0 {
        let rest = lines(rows, within);
        return alone
            .into_iter()
            .zip(rest)
            .map(|(cell, rest)| {
                [cell.to_owned()].into_iter().chain(rest.into_iter().map(indented)).collect()
            })
            .collect();
    }
    let mut beside = lines(rows, columns);
    for (lines, cell) in beside.iter_mut().zip(alone) {
        lines.extend(wrapped(cell, within).into_iter().map(indented));
    }
    beside
}

fn line(row: &[&str], widths: &[usize]) -> String {
    let cells = row.iter().zip(widths);
    let padded = cells.map(|(cell, width)| {
        // Count characters, since bytes would misalign names that are not ASCII.
        let padding = width - cell.chars().count() + GAP;
        format!("{cell}{}", " ".repeat(padding))
    });
    padded.collect::<String>().trim_end().to_owned()
}

/// Wraps text between words. A word longer than a line stays whole.
pub(crate) fn wrapped(text: &str, columns: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            // The word and one space still fit. Widths count characters, not bytes.
            Some(line) if line.chars().count() + 1 + word.chars().count() <= columns => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Spaces between two columns.
const GAP: usize = 2;
/// Indentation of a cell that moved to a separate line.
const INDENT: usize = 4;

/// Quotes a path where a shell would split or expand it.
pub(crate) fn shell_word(path: &std::path::Path) -> String {
    let text = path.display().to_string();
    if text.chars().all(|character| character.is_alphanumeric() || "/._-".contains(character)) {
        return text;
    }
    // No escape works inside single quotes: close them, add the quote, and open them again.
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows<const N: usize>(rows: &[[&str; N]]) -> Vec<Vec<String>> {
        rows.iter().map(|row| row.map(String::from).to_vec()).collect()
    }

    #[test]
    fn widest_columns_stand_below_in_narrow_terminals() {
        let rows = rows(&[["NAME", "KEY", "STATE"], ["crm", "0123456789", "active"]]);
        let wide = "NAME  KEY         STATE\ncrm   0123456789  active";
        assert_eq!(table_of_width(&rows, 24), wide);
        let narrow = "NAME  STATE\n    KEY\ncrm   active\n    0123456789";
        assert_eq!(table_of_width(&rows, 23), narrow);
    }

    #[test]
    fn long_names_stand_above_their_rows() {
        let rows = rows(&[["KEY", "EPOCH", "STATE"], ["a-long-name", "1", "active"]]);
        let above = "KEY\n    EPOCH  STATE\na-long-name\n    1      active";
        assert_eq!(table_of_width(&rows, 20), above);
    }

    #[test]
    fn long_cells_are_broken_between_words() {
        let rows = rows(&[["KEY", "NOTE"], ["a", "it waits for node-3 since noon"], ["b", ""]]);
        let broken = "KEY\n    NOTE\na\n    it waits for\n    node-3 since\n    noon\nb";
        assert_eq!(table_of_width(&rows, 16), broken);
    }

    #[test]
    fn counted_things_have_their_number() {
        let count = |n: i64| count(n, "key needs", "keys need");
        assert_eq!([count(0), count(1), count(2)], ["0 keys need", "1 key needs", "2 keys need"]);
    }
}
