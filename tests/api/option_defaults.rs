//! Lists the defaults that help states for options and arguments: clap's, and in words those that the code supplies.

use crate::Lines;

/// Separates a command and its option from the default.
const DEFAULTS_TO: &str = " defaults to ";

pub(crate) fn list(helps: &[(String, String)]) -> Lines {
    let mut lines = Lines::new();
    for (command, help) in helps {
        for (name, description) in entries(help) {
            let defaults = stated(&description);
            lines.extend(defaults.map(|default| format!("{command} {name}{DEFAULTS_TO}{default}")));
        }
    }
    lines
}

/// Returns the released defaults that help no longer states. `shown` has the commands and options in
/// today's help. The defaults of hidden ones are left to the listing of the sources.
pub(crate) fn breaks(released: &Lines, today: &Lines, shown: &Lines) -> Vec<String> {
    let judge = |line: &String| {
        let (subject, _) = line.split_once(DEFAULTS_TO)?;
        let (command, name) = subject.rsplit_once(' ')?;
        let start = format!("{subject}{DEFAULTS_TO}");
        let now = today.difference(released).filter(|new| new.starts_with(&start));
        (shown.contains(if name.starts_with("--") { subject } else { command }))
            .then(|| now.fold(format!("gone: {line}"), |text, new| text + "\n now: " + new))
    };
    released.difference(today).filter_map(judge).collect()
}

/// Returns each option's long name or argument's name, with its description on one line.
fn entries(help: &str) -> Vec<(&str, String)> {
    let mut entries: Vec<(&str, String)> = Vec::new();
    let mut is_open = false;
    for line in help.lines().filter(|line| !line.trim().is_empty()) {
        let mut text = line.trim_start();
        let indent = line.len() - text.len();
        if indent <= 6 {
            let (declaration, rest) = text.split_once("  ").unwrap_or((text, ""));
            is_open = indent >= 2 && text.starts_with(['-', '<', '[']);
            let mut words = declaration.split([' ', ',', '=', '[', ']', '<', '>', '.']);
            let name = words.find(|w| w.starts_with("--") || w.starts_with(char::is_alphabetic));
            entries.extend(name.filter(|_| is_open).map(|name| (name, String::new())));
            text = rest;
        }
        if let Some((_, description)) = entries.last_mut().filter(|_| is_open) {
            description.extend(text.split_whitespace().flat_map(|word| [" ", word]));
        }
    }
    entries
}

/// Reads `[default: 3]`, `(repeat; default: all)`, `sha256 (default)` and `UTC by default`.
fn stated(description: &str) -> impl Iterator<Item = &str> {
    description.match_indices("default").filter_map(|(at, word)| {
        let (before, after) = (&description[..at], &description[at + word.len()..]);
        let default = if let Some(rest) = after.strip_prefix(':').or(after.strip_prefix(" or -:")) {
            until_closed(rest)
        } else if let Some(rest) = before.strip_suffix(" (").or(before.strip_suffix(" (the ")) {
            rest.rsplit(' ').next()?
        } else if before.to_lowercase().ends_with("by ") {
            let start = before.rfind([';', '.', '(']).map_or(0, |end| end + 1);
            let end = after.find([';', '.', ')', '[']).unwrap_or(after.len());
            &description[start..at + word.len() + end]
        } else {
            return None;
        };
        Some(default.trim())
    })
}

/// Returns the text up to the bracket that closes one before it.
fn until_closed(text: &str) -> &str {
    let mut depth = 0;
    let end = text.find(|c| {
        depth += i32::from("([".contains(c)) - i32::from(")]".contains(c));
        depth < 0
    });
    &text[..end.unwrap_or(text.len())]
}
