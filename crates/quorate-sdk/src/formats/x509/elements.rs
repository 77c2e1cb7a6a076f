//! Splits and joins ASN.1 elements (X.690, §8.1) without decoding them, so that they keep their bytes.
//!
//! The crate `der` knows neither every string type of names, nor the indefinite lengths that Java
//! and NSS write into PKCS#7.

/// Encodes an element whose content is these parts.
pub(super) fn element(tag: u8, parts: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let content: Vec<u8> = parts.iter().flat_map(|part| part.as_ref().iter().copied()).collect();
    let digits = content.len().to_be_bytes();
    let digits = &digits[digits.iter().take_while(|digit| **digit == 0).count()..];
    let length = match *digits {
        [] => vec![0],
        [short @ 0..0x80] => vec![short],
        _ => [&[0x80 | digits.len() as u8][..], digits].concat(),
    };
    [vec![tag], length, content].concat()
}

/// Returns the content of the first element.
pub(super) fn content(bytes: &[u8]) -> Option<&[u8]> {
    split(bytes, MAX_DEPTH).map(|(content, _)| content)
}

/// Returns the elements inside the first element, each with its tag and length.
pub(super) fn children(bytes: &[u8]) -> Option<Vec<&[u8]>> {
    series(content(bytes)?)
}

/// Returns the elements that make up `bytes`.
pub(super) fn series(mut bytes: &[u8]) -> Option<Vec<&[u8]>> {
    let mut all = Vec::new();
    while !bytes.is_empty() {
        let (_, rest) = split(bytes, MAX_DEPTH)?;
        all.push(&bytes[..bytes.len() - rest.len()]);
        bytes = rest;
    }
    Some(all)
}

/// Returns the content of the first element, and what follows that element.
fn split(bytes: &[u8], depth: usize) -> Option<(&[u8], &[u8])> {
    let (&[_tag, first], rest) = bytes.split_first_chunk::<2>()?;
    match first {
        0..0x80 => rest.split_at_checked(usize::from(first)),
        // Two zeros end an element of indefinite length.
        0x80 => {
            let mut tail = rest;
            while !tail.starts_with(&[0, 0]) {
                tail = split(tail, depth.checked_sub(1)?)?.1;
            }
            Some((&rest[..rest.len() - tail.len()], &tail[2..]))
        }
        0x81..=0x84 => {
            let (digits, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
            rest.split_at_checked(digits.iter().fold(0, |sum, d| (sum << 8) | usize::from(*d)))
        }
        _ => None,
    }
}

pub(super) const SEQUENCE: u8 = 0x30;
/// The most nested elements of indefinite length. PKCS#7 has six.
const MAX_DEPTH: usize = 16;
