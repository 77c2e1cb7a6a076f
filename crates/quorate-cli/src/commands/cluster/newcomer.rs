//! Reads a new operator from the command line.

use crate::{error::Failure, io::text_file};
use quorate_client::admin::NewOperator;
use quorate_types::{PartyName, armor::Title, ids::parse_public_key};
use std::path::Path;

/// Reads an operator from a card's file, from `NAME=KEY`, or from a file that begins with `NAME=KEY`.
///
/// # Errors
/// Fails for any other input.
pub(super) fn read(given: &str) -> Result<NewOperator, Failure> {
    if !Path::new(given).is_file() {
        if !given.contains('=') {
            return Err(Failure::usage(format!(
                "{given} is neither an operator's card nor NAME=KEY: there is no such file; \
                 `quorate operator keygen` writes DIR/operator.card"
            )));
        }
        return unproven(given, given);
    }
    let text = text_file::read(Path::new(given))?;
    // The saved output of `keygen` has NAME=KEY in its first line.
    if !text.contains("-----BEGIN") {
        return unproven(given, text.lines().next().unwrap_or_default());
    }
    text_file::read_armored(Title::OPERATOR, Path::new(given)).map(NewOperator::from_card)
}

fn unproven(given: &str, line: &str) -> Result<NewOperator, Failure> {
    let (name, key) = line.trim().split_once('=').ok_or_else(|| {
        Failure::usage(format!(
            "{given} is neither an operator's card nor NAME=KEY: `quorate operator keygen` makes both"
        ))
    })?;
    let key = parse_public_key(key).map_err(Failure::usage)?;
    Ok(NewOperator::unproven(PartyName::new(name).map_err(Failure::usage)?, key))
}
