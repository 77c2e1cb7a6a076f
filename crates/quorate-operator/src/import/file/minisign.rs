//! Secret keys of minisign and signify. Their signatures and public keys contain a key id.
//!
//! ```text
//! minisign: "Ed" ‖ kdf ‖ "B2" ‖ salt (32) ‖ limits (16) ‖ id (8) ‖ seed ‖ public key ‖ checksum (32)
//! signify:  "Ed" ‖ "BK" ‖ rounds (4) ‖ salt (16) ‖ checksum (8) ‖ id (8) ‖ seed ‖ public key
//! ```
//! Without a passphrase, minisign's kdf and signify's rounds are zero.

use super::{Held, KeyFileFault, KeySource, array, base64, ed25519};
use zeroize::Zeroizing;

const COMMENT: &str = "untrusted comment:";

/// Returns whether a text begins like a key or signature of either program.
pub(super) fn is_format(text: &str) -> bool {
    text.starts_with(COMMENT)
}

/// Parses a secret key and its id.
pub(super) fn read(text: &str) -> Result<(Held, [u8; 8]), KeyFileFault> {
    // The first line is the comment.
    let line = text.lines().nth(1).ok_or(DAMAGED)?;
    let bytes = base64(line.trim()).ok_or(DAMAGED)?;
    // Both formats begin with "Ed" and differ in length. The length also bounds every slice below.
    let (source, id, pair) = match (bytes.len(), &bytes[..]) {
        (158, [b'E', b'd', kdf @ .., _, _]) => {
            if kdf[..2] != [0, 0] {
                return Err(KeyFileFault::Convert {
                    what: "a minisign key under a passphrase",
                    command: "cp FILE COPY && minisign -C -W -s COPY",
                });
            }
            (KeySource::Minisign, &bytes[54..62], &bytes[62..126])
        }
        (104, [b'E', b'd', b'B', b'K', rounds @ ..]) => {
            if rounds[..4] != [0; 4] {
                return Err(KeyFileFault::SealedSignify);
            }
            (KeySource::Signify, &bytes[32..40], &bytes[40..104])
        }
        (42, _) => return Err(KeyFileFault::NoPrivateKey("a public key of minisign or signify")),
        (74, _) => return Err(KeyFileFault::NoPrivateKey("a signature")),
        _ => return Err(DAMAGED),
    };
    let seed: Zeroizing<[u8; 32]> = Zeroizing::new(array(&pair[..32])?);
    // The file's checksum is not verified. The public key reveals a damaged seed.
    let held = ed25519(&seed, Some(array(&pair[32..])?), source)?;
    let id = id.try_into().map_err(|_| DAMAGED)?;
    Ok((held, id))
}

const DAMAGED: KeyFileFault =
    KeyFileFault::Damaged("it is no secret key as minisign or signify write it");
