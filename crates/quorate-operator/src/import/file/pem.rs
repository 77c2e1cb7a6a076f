//! PEM texts (RFC 7468) with one private key, and possibly other content around it.

use super::{Held, KeyFileFault, base64, der, openssh};
use zeroize::Zeroizing;

/// Parses the private key of a text; `None` if the text has no BEGIN line.
pub(super) fn read(text: &str) -> Result<Option<Held>, KeyFileFault> {
    let blocks = blocks(text)?;
    let Some(first) = blocks.first() else { return Ok(None) };
    // Files that were converted from PKCS#12 have certificates beside the key.
    let private: Vec<&Block<'_>> = blocks.iter().filter(|b| b.label.contains("PRIVATE")).collect();
    let block = match private[..] {
        [block] => block,
        [] => {
            return Err(KeyFileFault::NoPrivateKey(match first.label {
                "CERTIFICATE" | "TRUSTED CERTIFICATE" => "a certificate",
                "PUBLIC KEY" | "RSA PUBLIC KEY" => "a public key",
                "EC PARAMETERS" => "the parameters of a curve",
                _ => "something else",
            }));
        }
        // Taking the first could import another key than the owner means.
        _ => return Err(KeyFileFault::Several),
    };
    match block.label {
        // OpenSSL's older encryption keeps the label, and announces itself in a header.
        "EC PRIVATE KEY" | "RSA PRIVATE KEY" if block.body.contains("Proc-Type:") => {
            Err(KeyFileFault::EncryptedPkcs8)
        }
        "PRIVATE KEY" | "EC PRIVATE KEY" | "RSA PRIVATE KEY" => {
            der::read(&block.bytes()?).map(Some)
        }
        "OPENSSH PRIVATE KEY" => openssh::read(&block.bytes()?).map(Some),
        "ENCRYPTED PRIVATE KEY" => Err(KeyFileFault::EncryptedPkcs8),
        "DSA PRIVATE KEY" => Err(KeyFileFault::Algorithm("a DSA key")),
        "PGP PRIVATE KEY BLOCK" => Err(KeyFileFault::Algorithm("an OpenPGP key")),
        "SSH2 ENCRYPTED PRIVATE KEY" => Err(KeyFileFault::Convert {
            what: "a key of ssh.com",
            command: "puttygen FILE -O private-openssh-new -o KEY",
        }),
        label if label.starts_with("QUORATE ") => {
            Err(KeyFileFault::Algorithm("an identity of Quorate"))
        }
        _ => Err(KeyFileFault::Algorithm("a key of another kind")),
    }
}

struct Block<'a> {
    label: &'a str,
    body: &'a str,
}

impl Block<'_> {
    fn bytes(&self) -> Result<Zeroizing<Vec<u8>>, KeyFileFault> {
        // With its final capacity the buffer never moves, which would leave a copy of the key.
        let mut packed = Zeroizing::new(String::with_capacity(self.body.len()));
        // JSON and environment variables spell out their line ends.
        let lines = self.body.split("\\n").flat_map(|line| line.split("\\r"));
        packed.extend(lines.flat_map(str::chars).filter(|c| !c.is_whitespace()));
        base64(&packed)
            .ok_or(KeyFileFault::Damaged("the text between its BEGIN and END lines is not base64"))
    }
}

fn blocks(text: &str) -> Result<Vec<Block<'_>>, KeyFileFault> {
    let mut blocks = Vec::new();
    let mut rest = text;
    // Text before, between and after the blocks is ignored.
    while let Some((_, begun)) = rest.split_once("-----BEGIN ") {
        let (label, after) = begun
            .split_once("-----")
            .ok_or(KeyFileFault::Damaged("its BEGIN line does not end"))?;
        // The END line must repeat the label of the BEGIN line.
        let (body, after) = after
            .split_once(&format!("-----END {label}-----"))
            .ok_or(KeyFileFault::Damaged("the END line of its BEGIN line is missing"))?;
        blocks.push(Block { label, body });
        rest = after;
    }
    Ok(blocks)
}
