//! The `wrapped_key` that Google stores with a document, for years: a change needs a new version.
//!
//! ```text
//! "QGWS" ‖ u16 1 ‖ u32 key version ‖ text key ‖ text resource_name ‖ text perimeter_id ‖ wrapped
//! ```
//!
//! A `text` is a `u8` length and UTF-8. The tag of `wrapped` covers everything before it. The names
//! are not encrypted: Google has chosen them, and the door checks them before it asks the nodes.

use super::request::{Document, MAX_KEY};
use crate::base::{Failure, FailureKind};
use base64::{Engine, engine::general_purpose::STANDARD};
use quorate_sdk::{KeyName, KeyVersion, Wrapped};

#[derive(Debug, PartialEq, Eq)]
pub(super) struct WrappedKey {
    pub(super) header: Header,
    pub(super) wrapped: Wrapped,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) key: KeyName,
    pub(super) version: KeyVersion,
    pub(super) document: Document,
}

impl WrappedKey {
    pub(super) fn to_text(&self) -> String {
        STANDARD.encode([self.header.to_bytes(), self.wrapped.to_bytes()].concat())
    }

    pub(super) fn from_text(text: &str) -> Result<Self, Failure> {
        STANDARD.decode(text).ok().and_then(|bytes| Self::from_bytes(&bytes)).ok_or_else(|| {
            let reason = "wrapped_key is damaged, or of another key service or a later release";
            Failure::new(FailureKind::BadCiphertext, reason)
        })
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (version, mut rest) = bytes.strip_prefix(PREFIX)?.split_first_chunk()?;
        let version = KeyVersion::new(u32::from_be_bytes(*version))?;
        let key = take_text(&mut rest)?.parse().ok()?;
        let document = Document::new(take_text(&mut rest)?, take_text(&mut rest)?).ok()?;
        let wrapped = Wrapped::from_bytes(rest).ok()?;
        let has_key = (1..=MAX_KEY).contains(&wrapped.ciphertext.len());
        has_key.then_some(Self { header: Header { key, version, document }, wrapped })
    }
}

impl Header {
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = [PREFIX, &self.version.get().to_be_bytes()].concat();
        for text in [self.key.as_str(), self.document.name(), self.document.perimeter()] {
            bytes.push(u8::try_from(text.len()).expect("these names have at most 128 bytes"));
            bytes.extend_from_slice(text.as_bytes());
        }
        bytes
    }
}

fn take_text<'a>(bytes: &mut &'a [u8]) -> Option<&'a str> {
    let (length, rest) = bytes.split_first()?;
    let (text, rest) = rest.split_at_checked(usize::from(*length))?;
    *bytes = rest;
    str::from_utf8(text).ok()
}

/// The kind, and the version of the format.
const PREFIX: &[u8] = b"QGWS\x00\x01";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{mutation::mutants, workspace::request::MAX_NAME};

    fn sample(key: &str, name: &str, perimeter: &str, length: usize) -> WrappedKey {
        let header = Header {
            key: key.parse().unwrap(),
            version: KeyVersion::new(258).unwrap(),
            document: Document::new(name, perimeter).unwrap(),
        };
        let wrapped = Wrapped { nonce: [1; 16], ciphertext: vec![2; length], tag: [3; 16] };
        WrappedKey { header, wrapped }
    }

    #[test]
    fn format_is_pinned() {
        let pinned = "51475753 0001 00000102 016b 03646f63 026575 \
                      01010101010101010101010101010101 0202 03030303030303030303030303030303";
        let text = STANDARD.encode(hex::decode(pinned.replace(' ', "")).unwrap());
        assert_eq!(sample("k", "doc", "eu", 2).to_text(), text);
        assert_eq!(WrappedKey::from_text(&text).unwrap(), sample("k", "doc", "eu", 2));
    }

    #[test]
    fn largest_text_is_within_googles_limit() {
        let name = "n".repeat(MAX_NAME);
        assert!(format!("{name}n").parse::<KeyName>().is_err());
        assert!(sample(&name, &name, &name, MAX_KEY).to_text().len() <= 1000);
    }

    #[test]
    fn mutants_fail_or_round_trip() {
        let valid = STANDARD.decode(sample("k", "größe", "eu", 32).to_text()).unwrap();
        let texts = mutants(&valid).map(|bytes| STANDARD.encode(bytes));
        let read = texts.filter_map(|text| Some((WrappedKey::from_text(&text).ok()?, text)));
        let count = read.inspect(|(parsed, text)| assert_eq!(parsed.to_text(), *text)).count();
        assert!((1..5000).contains(&count), "{count}");
    }
}
