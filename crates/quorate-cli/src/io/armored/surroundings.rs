//! The text around an armoured ciphertext, checked in constant memory for data that would be lost.

use crate::{error::Failure, io::input::Origin};
use quorate_types::text::Encoding;
use std::{
    fmt,
    io::{self, BufRead},
    path::PathBuf,
};

/// Data beside a ciphertext that a command must not pass over. Readers return it in an `io::Error`.
#[derive(Debug)]
pub(crate) enum Surplus {
    /// Another ciphertext, in any form.
    Ciphertext,
    /// Other text, in the file that the output would replace.
    Text(PathBuf),
}

impl Surplus {
    /// Converts an error of the SDK, which has a surplus as a failed read.
    pub(crate) fn explain(error: quorate_client::Error) -> Failure {
        let cause = match &error {
            quorate_client::Error::Io { error, .. } => error.get_ref(),
            _ => None,
        };
        match cause.and_then(|cause| cause.downcast_ref()) {
            Some(surplus @ Self::Ciphertext) => Failure::invalid_ciphertext(surplus),
            Some(surplus @ Self::Text(_)) => Failure::usage(surplus),
            None => error.into(),
        }
    }
}

impl fmt::Display for Surplus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ciphertext => f.write_str(
                "the input has more than one ciphertext: put each into a file of its own",
            ),
            Self::Text(out) => write!(
                f,
                "{} has text around its ciphertext, which the output would lack: name another --out",
                out.display()
            ),
        }
    }
}

impl std::error::Error for Surplus {}

/// The findings about the bytes that are not part of the ciphertext.
pub(super) struct Surroundings {
    origin: Origin,
    has_text: bool,
    has_ciphertext: bool,
}

impl Surroundings {
    /// Examines the text before the BEGIN line.
    pub(super) fn new(before: &[u8], origin: Origin) -> Self {
        let before: Vec<u8> = significant(before).collect();
        Self {
            origin,
            has_text: !before.is_empty(),
            has_ciphertext: has_marker(&before, &markers()),
        }
    }

    /// Notes a byte between the digits of the block.
    pub(super) fn skip(&mut self, byte: u8) {
        self.has_text |= !is_layout(byte);
    }

    /// Reads the input from the END line to its end, and fails if there is a [`Surplus`].
    pub(super) fn finish(&mut self, rest: &mut impl BufRead) -> io::Result<()> {
        let (markers, mut window) = (markers(), Vec::new());
        while !self.has_ciphertext {
            let text = rest.fill_buf()?;
            let length = text.len();
            if length == 0 {
                break;
            }
            // A marker can span two reads.
            window.drain(..window.len().saturating_sub(OVERLAP));
            window.extend(significant(text));
            rest.consume(length);
            self.has_text |= !END_LINE.starts_with(&window);
            self.has_ciphertext = has_marker(&window, &markers);
        }
        let surplus = match self.origin.replaced() {
            _ if self.has_ciphertext => Surplus::Ciphertext,
            Some(out) if self.has_text => Surplus::Text(out.to_owned()),
            _ => return Ok(()),
        };
        Err(io::Error::new(io::ErrorKind::InvalidData, surplus))
    }
}

fn has_marker(text: &[u8], markers: &[Vec<u8>]) -> bool {
    let begins =
        |at: usize, marker: &Vec<u8>| text[at] == marker[0] && text[at..].starts_with(marker);
    (0..text.len()).any(|at| markers.iter().any(|marker| begins(at, marker)))
}

/// Returns the significant bytes with which a ciphertext begins, in each of its forms.
fn markers() -> Vec<Vec<u8>> {
    let mut markers = BEGINNINGS.map(<[u8]>::to_vec).to_vec();
    // Bytes that were appended to a file in UTF-16 arrive as if they were UTF-16 too. A byte-order
    // mark of UTF-8 before them shifts the pairs.
    for encoding in [Encoding::Utf16Le, Encoding::Utf16Be] {
        for bytes in BEGINNINGS.into_iter().chain([&BEGINNINGS[0][1..]]) {
            let units: Vec<u16> = bytes.as_chunks().0.iter().map(|p| encoding.unit(*p)).collect();
            markers.push(String::from_utf16_lossy(&units).into_bytes());
        }
    }
    markers.iter().map(|marker| significant(marker).collect()).collect()
}

fn significant(bytes: &[u8]) -> impl Iterator<Item = u8> {
    bytes.iter().copied().filter(|byte| !is_layout(*byte))
}

/// White space, mail quoting, and the zero bytes of UTF-16 inside another encoding.
fn is_layout(byte: u8) -> bool {
    byte.is_ascii_whitespace() || matches!(byte, b'>' | 0)
}

/// The BEGIN line, and the magic number with its version as bytes, in base64 and in hexadecimal.
const BEGINNINGS: [&[u8]; 4] =
    [b"-BEGIN QUORATE CIPHERTEXT-", b"QRT1\0\x01", b"UVJUMQAB", b"515254310001"];
/// The significant bytes of the END line.
const END_LINE: &[u8] = b"-----ENDQUORATECIPHERTEXT-----";
/// Bytes that are kept between two reads: more than any marker and the END line have.
const OVERLAP: usize = 64;
