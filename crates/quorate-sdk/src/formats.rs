//! The signature and public key formats of other programs.
//!
//! In the formats of SSH and minisign a file is hashed first, so that a file of any size is a short
//! message to the nodes.

pub mod jws;
pub mod minisign;
pub mod ssh;
pub mod x509;

use crate::error::Error;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use thiserror::Error;

/// A text that is not a valid signature file, with the rule that it breaks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FormatError(pub String);

impl std::fmt::Display for FormatError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for FormatError {}

/// A signature file that cannot be made, or does not verify.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SignatureFileError {
    /// The signature file is malformed or is for another key or use, or the format has no such key
    /// or comment.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The signed file cannot be read, or SSH's namespace is invalid.
    #[error(transparent)]
    Read(#[from] std::io::Error),
    /// The cluster did not sign, or the signature is false.
    #[error(transparent)]
    Call(#[from] Error),
}

fn bad(rule: &str) -> FormatError {
    FormatError(rule.to_owned())
}

/// Encodes bytes as lines of base64.
fn wrapped(bytes: &[u8], width: usize) -> String {
    let text = STANDARD.encode(bytes);
    let lines = text.as_bytes().chunks(width).map(String::from_utf8_lossy);
    lines.map(|line| format!("{line}\n")).collect()
}

/// Encodes bytes between a BEGIN and an END line.
fn armored(label: &str, bytes: &[u8], width: usize) -> String {
    format!("-----BEGIN {label}-----\n{}-----END {label}-----\n", wrapped(bytes, width))
}

/// Decodes a line of canonical base64 into exactly `N` bytes.
fn decoded<const N: usize>(line: &str, what: &str) -> Result<[u8; N], FormatError> {
    let bytes = STANDARD.decode(line.trim_end()).map_err(|_| bad(what))?;
    bytes.try_into().map_err(|_| bad(what))
}

/// Feeds a whole file to `take`, in chunks.
pub(crate) fn absorb(
    file: &mut impl std::io::Read,
    mut take: impl FnMut(&[u8]),
) -> std::io::Result<()> {
    let mut buffer = vec![0; 64 * 1024];
    loop {
        match file.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(got) => take(&buffer[..got]),
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}
