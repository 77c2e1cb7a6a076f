//! Tips for a misplaced or removed option: the commands that accept it, or the step of the upgrade.

use clap::{
    Arg, Command, Error,
    builder::StyledStr,
    error::{ContextKind, ContextValue, ErrorKind},
};
use std::ffi::OsString;

/// Maximum number of commands in a tip, so that it fits a line.
const SHOWN: usize = 4;

/// Adds to an "unknown argument" error the commands that accept the argument.
pub(super) fn with_place(mut error: Error, command: &Command, words: &[OsString]) -> Error {
    if error.kind() != ErrorKind::UnknownArgument {
        return error;
    }
    let Some(ContextValue::String(option)) = error.get(ContextKind::InvalidArg) else {
        return error;
    };
    let option = option.clone();
    if upgrade(&option).is_some() {
        // An option with a similar name is no replacement.
        error.remove(ContextKind::SuggestedArg);
    }
    let mut places = Vec::new();
    find(command, &option, "", &mut places);
    // A user who typed `key list` more likely meant another `key` command, so those come first.
    let is_of_group = |place: &String| {
        let group = place.split(' ').next().unwrap_or_default();
        words.iter().any(|word| word == group)
    };
    places.sort_by_key(|place| !is_of_group(place));
    if let Some(tip) = upgrade(&option).map(str::to_owned).or_else(|| tip(&option, &places, words))
    {
        let tips = ContextValue::StyledStrs(vec![StyledStr::from(tip)]);
        error.insert(ContextKind::Suggested, tips);
    }
    error
}

/// Tells a script of an earlier release what to do about an option that is gone.
fn upgrade(option: &str) -> Option<&'static str> {
    match option {
        "--strict" => Some(
            "remove '--strict': since 0.2.0, every command exits with 0 only for what is in effect",
        ),
        "--all-kinds" => {
            Some("remove '--all-kinds': since 0.2.0, 'order list' always lists every kind")
        }
        _ => None,
    }
}

/// Collects the paths of all commands that have this non-global option.
fn find(command: &Command, option: &str, path: &str, places: &mut Vec<String>) {
    for sub in command.get_subcommands().filter(|sub| !sub.is_hide_set()) {
        let path = format!("{path}{}", sub.get_name());
        // Global options are accepted everywhere, so they cannot be in the wrong place.
        if sub.get_arguments().any(|arg| !arg.is_global_set() && is_called(arg, option)) {
            places.push(path.clone());
        }
        find(sub, option, &format!("{path} "), places);
    }
}

fn is_called(arg: &Arg, option: &str) -> bool {
    match option.strip_prefix("--") {
        Some(long) => {
            arg.get_long() == Some(long)
                || arg.get_all_aliases().is_some_and(|aliases| aliases.contains(&long))
        }
        None => arg.get_short().is_some_and(|short| option == format!("-{short}")),
    }
}

fn tip(option: &str, places: &[String], words: &[OsString]) -> Option<String> {
    // The command is right, so the option must have come before it.
    if let Some(place) = places.iter().find(|place| is_stated(place, words)) {
        return Some(format!("'{option}' is an option of '{place}': say it after that"));
    }
    let shown: Vec<String> = places.iter().take(SHOWN).map(|place| format!("'{place}'")).collect();
    let rest = match places.len().saturating_sub(SHOWN) {
        0 => String::new(),
        rest => format!(" and {rest} more"),
    };
    (!shown.is_empty()).then(|| format!("'{option}' is an option of {}{rest}", shown.join(", ")))
}

/// Returns whether the command line contains this command's path.
fn is_stated(place: &str, words: &[OsString]) -> bool {
    let place: Vec<&str> = place.split(' ').collect();
    // The path's words must be adjacent and in order, as in `key create`.
    words.windows(place.len()).any(|window| place.iter().zip(window).all(|(a, b)| *b == **a))
}
