//! The certificates that the agent lists beside its keys.

use super::wire;
use base64::{Engine, engine::general_purpose::STANDARD};
use quorate_sdk::file;
use std::path::Path;

/// A certificate of OpenSSH, with the key that it certifies. Both are in SSH's encoding.
pub(super) struct Certificate {
    pub(super) blob: Vec<u8>,
    pub(super) public_key: Vec<u8>,
}

impl Certificate {
    /// Reads a file as `ssh-keygen -s` writes it. Servers verify the certificate, not the agent.
    pub(super) fn read(path: &Path) -> Result<Self, String> {
        let text = file::read_text(path, MAX_FILE).map_err(|error| error.to_string())?;
        Self::parse(&text).ok_or_else(|| {
            let path = path.display();
            format!(
                "{path} is no certificate of an Ed25519, P-256 or RSA key: give a NAME-cert.pub"
            )
        })
    }

    fn parse(line: &str) -> Option<Self> {
        let blob = STANDARD.decode(line.split_whitespace().nth(1)?).ok()?;
        Some(Self { public_key: wire::certified_key(&blob)?, blob })
    }
}

/// Bytes of a certificate's file. One with 256 principals has a few thousand.
const MAX_FILE: u64 = 32 * 1024;
