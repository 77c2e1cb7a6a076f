//! The four lines of a secret on a page: an identity's key, or a custodian's seed.

use crate::failure::Failure;
use quorate_types::paper;
use std::{
    io::{BufRead, IsTerminal},
    path::Path,
};
use zeroize::Zeroizing;

/// Longer than any page, so that no copy of the key is left behind in a smaller buffer.
pub(crate) const PAGE: usize = 4096;

/// The secret lines, without their numbers.
pub(crate) type Lines = Vec<Zeroizing<String>>;

/// Appends the lines with their numbers.
pub(crate) fn push_lines(page: &mut String, lines: &[Zeroizing<String>]) {
    for (at, line) in (1..).zip(lines) {
        page.push_str(&format!("    {at}  "));
        // Appended directly, since `format!` would make a copy that nobody wipes.
        page.push_str(line);
        page.push('\n');
    }
}

/// Finds the numbered lines in the text of a page.
pub(crate) fn numbered_lines(path: &Path, text: &str) -> Result<Lines, Failure> {
    (1..=paper::LINES).map(|number| numbered_line(path, text, number)).collect()
}

fn numbered_line(path: &Path, text: &str, number: usize) -> Result<Zeroizing<String>, Failure> {
    let line = text.lines().find_map(|line| {
        line.trim_start().strip_prefix(&number.to_string())?.strip_prefix(char::is_whitespace)
    });
    line.map(|line| Zeroizing::new(line.trim().to_owned()))
        .ok_or_else(|| Failure::usage(format!("{} has no line {number}", path.display())))
}

/// Reads the key's lines from stdin. On a terminal it asks again after a typing error.
pub(crate) fn typed_lines() -> Result<Lines, Failure> {
    let terminal = std::io::stdin().is_terminal();
    let mut lines = Vec::with_capacity(paper::LINES);
    while lines.len() < paper::LINES {
        if terminal {
            eprint!("line {}: ", lines.len() + 1);
        }
        // Allocated once, so that growth leaves no copy of the line in freed memory.
        let mut line = Zeroizing::new(String::with_capacity(PAGE));
        let read = std::io::stdin().lock().read_line(&mut line);
        if read.map_err(|e| Failure::io("stdin", &e))? == 0 {
            let typed = lines.len();
            return Err(Failure::usage(format!("a key has {} lines, got {typed}", paper::LINES)));
        }
        match paper::check_line(lines.len(), &line) {
            // A person can retype the line. A pipe's next line would pass for the correction.
            Err(error) if terminal => eprintln!("{error}"),
            checked => {
                checked.map_err(Failure::usage)?;
                lines.push(line);
            }
        }
    }
    Ok(lines)
}
