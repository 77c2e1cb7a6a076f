//! Finds an invitation in pasted text. Its checksum and its exact length make a lenient reading safe.

use super::{Invitation, PREFIX, check};
use crate::encoding::codec::Format;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use std::ffi::OsString;

/// Rejoins an invitation that a shell has split into several arguments of `join`.
///
/// A parser of options cannot do that, because a piece may begin with a hyphen.
pub fn join_arguments(arguments: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut arguments: Vec<OsString> = arguments.into_iter().collect();
    let words: Vec<String> = arguments.iter().map(|word| word.to_string_lossy().into()).collect();
    let Some(command) = words.iter().position(|word| word == "join") else { return arguments };
    let text = |start: usize, end: usize| words[start..end].join(" ");
    let is_whole = |start, end| find(&text(start, end)).is_ok();
    if let Some(end) = (command + 1..=words.len()).find(|end| is_whole(command, *end))
        && let Some(start) = (command + 1..end).rfind(|start| is_whole(*start, end))
    {
        let quotes = words[..start].iter().rev().take_while(|word| word.starts_with('>')).count();
        arguments.splice(start - quotes..end, [text(start, end).into()]);
    }
    arguments
}

/// Returns the only invitation in a text.
pub(super) fn find(text: &str) -> Result<Invitation, String> {
    let mut failure = format!("an invitation begins with {PREFIX}");
    let mut bodies = Vec::new();
    // Word processors put an en dash in place of one hyphen, or of two.
    for digits in ["-", "--"].map(|hyphens| digits(&text.replace('\u{2013}', hyphens))) {
        for (at, _) in digits.to_ascii_lowercase().match_indices(PREFIX) {
            failure = "the invitation is cut short or mistyped: copy it again".into();
            bodies.extend(first_body(&digits[at + PREFIX.len()..]));
        }
    }
    bodies.dedup();
    match &bodies[..] {
        [] => Err(failure),
        [body] => Invitation::from_bytes(body).map_err(|error| format!("the invitation: {error}")),
        _ => Err("the text has several invitations: copy only your own".into()),
    }
}

/// Removes everything that is no digit of base64url.
fn digits(text: &str) -> String {
    let text = MARKUP.iter().fold(text.to_owned(), |text, markup| text.replace(markup, ""));
    let text = text.replace('\u{2014}', "--").replace(['\u{2010}', '\u{2011}', '\u{2212}'], "-");
    text.chars().filter(|c| c.is_ascii_alphanumeric() || "-_".contains(*c)).collect()
}

/// Returns the bytes before the checksum. Words of the mail may follow it.
fn first_body(digits: &str) -> Option<Vec<u8>> {
    (0..=digits.len().min(MAX_DIGITS)).find_map(|end| {
        let bytes = URL_SAFE_NO_PAD.decode(&digits[..end]).ok()?;
        let (body, sum) = bytes.split_last_chunk()?;
        // Among hundreds of lengths, the short checksum alone could fit by chance.
        let can_end = end == digits.len() || Invitation::from_bytes(body).is_ok();
        (can_end && check(body) == *sum).then(|| body.to_vec())
    })
}

/// More digits than an invitation with the longest names and addresses has.
const MAX_DIGITS: usize = 2048;
/// The line breaks and quotation marks of HTML mail.
const MARKUP: [&str; 6] = ["<br>", "<br/>", "<br />", "<wbr>", "&gt;", "&nbsp;"];
