//! Finds ciphertexts by their first bytes, in whatever document a program has put them.
//!
//! That covers armor, JSON Lines, the strings of Transit and AWS KMS, age's stanzas, OpenTofu's
//! metadata and dumps of databases, without a parser for each.

use super::{Sought, pem_blocks};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use quorate_types::ciphertext::MAX_HEAD;

/// Returns every ciphertext that is there in binary, base64 or hex.
pub(super) fn find(bytes: &[u8]) -> Vec<Sought> {
    let mut found = scan(bytes, true);
    let text = str::from_utf8(bytes).unwrap_or_default();
    for (line, _, file) in pem_blocks(text).filter(|(_, label, _)| *label == "AGE ENCRYPTED FILE") {
        let stanzas = scan(&file.unwrap_or_default(), false);
        found.extend(stanzas.into_iter().map(|sought| Sought { line: Some(line), ..sought }));
    }
    if found.is_empty() && (bytes.starts_with(b"QRT1") || bytes.starts_with(b"age-encryption")) {
        found.push(damaged());
    }
    found
}

fn scan(bytes: &[u8], descends: bool) -> Vec<Sought> {
    let is_text = str::from_utf8(bytes).is_ok();
    let (mut found, mut line) = (Vec::<Sought>::new(), 1);
    for (at, byte) in bytes.iter().enumerate() {
        let rest = &bytes[at..];
        let begins_word = || !bytes[..at].last().is_some_and(u8::is_ascii_alphanumeric);
        let before = found.len();
        match byte {
            b'\n' => line += 1,
            b'Q' if rest.starts_with(b"QRT1") => found.extend(Sought::from_ciphertext(rest)),
            b'5' if rest.starts_with(HEX) => found.extend(Sought::from_ciphertext(&hex(rest))),
            b'U' if rest.starts_with(BASE64) => {
                let sought = Sought::from_ciphertext(&base64(rest, MAX_HEAD));
                // A ciphertext that cannot be read must not count as one that nobody has used.
                found.extend(sought.or_else(|| begins_word().then(damaged)));
            }
            // OpenTofu keeps a key provider's JSON in base64.
            b'e' if descends && rest.starts_with(b"eyJ") && bytes[..at].ends_with(b"\"") => {
                found.extend(scan(&base64(rest, MAX_METADATA), false));
            }
            _ => {}
        }
        found[before..].iter_mut().for_each(|sought| sought.line = is_text.then_some(line));
    }
    found
}

fn damaged() -> Sought {
    Sought::unusable("ciphertext", "its head is damaged, or is not of a key in Quorate")
}

/// Decodes about `most` bytes from the start of a text, across line ends and JSON's escapes.
fn base64(mut text: &[u8], most: usize) -> Vec<u8> {
    let mut digits: Vec<u8> = Vec::new();
    while digits.len() < most.div_ceil(3) * 4 {
        let (digit, rest) = match text {
            [b'\\', b'u', b'0', b'0', b'2', b'b' | b'B', rest @ ..] => (Some(b'+'), rest),
            [b'\\', b'n' | b'r', rest @ ..] | [b'\\' | b'\n' | b'\r' | b' ' | b'\t', rest @ ..] => {
                (None, rest)
            }
            [b'+' | b'-', rest @ ..] => (Some(b'+'), rest),
            [b'/' | b'_', rest @ ..] => (Some(b'/'), rest),
            [digit, rest @ ..] if digit.is_ascii_alphanumeric() => (Some(*digit), rest),
            _ => break,
        };
        digits.extend(digit);
        text = rest;
    }
    // A payload follows every head, so the last few bytes do not matter.
    digits.truncate(digits.len() / 4 * 4);
    STANDARD.decode(digits).unwrap_or_default()
}

fn hex(text: &[u8]) -> Vec<u8> {
    let byte = |pair: &[u8; 2]| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
    text.as_chunks().0.iter().take(MAX_HEAD).map_while(byte).collect()
}

/// `QRT1` and the first half of a zero byte, in base64.
const BASE64: &[u8] = b"UVJUMQ";
/// `QRT1` in hex.
const HEX: &[u8] = b"51525431";
/// The bytes of nested JSON that are searched. A key provider's head is within the first 1,000.
const MAX_METADATA: usize = 4096;
