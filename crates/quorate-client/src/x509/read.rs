//! The outer layers that certificates and requests share: PEM, and the signed envelope.

use super::invalid;
use crate::error::Error;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use quorate_types::text;
use yasna::{ASN1Result, BERReader};

/// The most bytes of a file with a certificate or a request.
pub const MAX_FILE: usize = 64 * 1024;

/// The limit for nested elements. Certificates and requests have about eight levels.
pub(super) const MAX_DEPTH: usize = 16;

/// A body with its signature, which is not verified yet.
pub(super) struct Envelope {
    pub(super) body: Vec<u8>,
    /// The content of the signature's `AlgorithmIdentifier`.
    pub(super) algorithm: Vec<u8>,
    pub(super) signature: Vec<u8>,
}

impl Envelope {
    /// Reads a file that is DER or base64, or else its first PEM block with this label.
    pub(super) fn read(file: &[u8], label: &str) -> Result<Self, Error> {
        let what = label.to_lowercase();
        if file.len() > MAX_FILE {
            return Err(invalid(format!("a file with a {what} has at most {MAX_FILE} bytes")));
        }
        // DER comes first, or PEM inside one of its fields could replace the document.
        let envelope = Self::from_der(file).or_else(|| Self::from_der(&pem_block(file, label)?));
        envelope.ok_or_else(|| invalid(format!("not a {what} in PEM or DER")))
    }

    fn from_der(der: &[u8]) -> Option<Self> {
        // When yasna skips an element, it panics on a length that overflows.
        check_lengths(der, MAX_DEPTH)?;
        let envelope = yasna::parse_der(der, |reader| {
            reader.read_sequence(|fields| {
                Ok(Self {
                    body: fields.next().read_der()?,
                    algorithm: content(fields.next())?,
                    signature: fields.next().read_bitvec_bytes()?.0,
                })
            })
        });
        envelope.ok()
    }
}

/// Returns `None` unless every element ends within its parent.
pub(super) fn check_lengths(mut der: &[u8], depth: usize) -> Option<()> {
    while let Some((tag, rest)) = der.split_first() {
        let (length, rest) = match rest {
            // X.509 has no tag of more than one byte.
            _ if tag & 0x1f == 0x1f => return None,
            [length @ ..=0x7f, rest @ ..] | [0x81, length, rest @ ..] => (u16::from(*length), rest),
            [0x82, high, low, rest @ ..] => (u16::from_be_bytes([*high, *low]), rest),
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length.into())?;
        // This bit marks an element that consists of others.
        if tag & 0x20 != 0 {
            check_lengths(content, depth.checked_sub(1)?)?;
        }
        der = rest;
    }
    Some(())
}

/// Reads an element without its tag and length.
pub(super) fn content(reader: BERReader<'_, '_>) -> ASN1Result<Vec<u8>> {
    Ok(reader.read_tagged_der()?.value().to_vec())
}

fn pem_block(file: &[u8], label: &str) -> Option<Vec<u8>> {
    // keytool and Windows write NEW CERTIFICATE REQUEST (RFC 7468, §7).
    let text = text::decode(file).ok()?.replace(" NEW CERTIFICATE", " CERTIFICATE");
    let body = match text.split_once(&format!("-----BEGIN {label}-----")) {
        Some((_, rest)) => rest.split_once(&format!("-----END {label}-----"))?.0,
        // Web forms and JSON interfaces pass the base64 alone.
        None => text.as_str(),
    };
    STANDARD.decode(body.split_whitespace().collect::<String>()).ok()
}
