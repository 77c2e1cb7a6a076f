//! SSH: public keys (RFC 8709) and SSHSIG signatures (OpenSSH, PROTOCOL.sshsig).
//!
//! ```text
//! signed:    "SSHSIG" ‖ string namespace ‖ string reserved ‖ string "sha512" ‖ string SHA-512(file)
//! signature: "SSHSIG" ‖ u32 1 ‖ string public key ‖ string namespace ‖ string reserved
//!            ‖ string "sha512" ‖ string (string "ssh-ed25519" ‖ string R ‖ z)
//! ```
//! A `string` has its length before it, as a big-endian `u32`; reserved is empty. Signatures of others may
//! be over SHA-256. With P-256 the innermost string is `mpint r ‖ mpint s` (RFC 5656).
//! RSA signs as `rsa-sha2-512`, and `rsa-sha2-256` verifies too (RFC 8332).

mod rsa;

pub use rsa::{RsaAlgorithm, rsa_signature};

use super::{FormatError, SignatureFileError, armored, bad};
use crate::{
    client::Client,
    key::{
        Key, ecdsa,
        verifying_key::{VerifyingKey, ssh_strings},
    },
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use quorate_types::EncryptionContext;
use sha2::{Digest, Sha256, Sha512};
use std::io::{self, Read};

const MAGIC: &[u8] = b"SSHSIG";
const VERSION: u32 = 1;
const ALGORITHM: &[u8] = b"ssh-ed25519";
const P256: &[u8] = b"ecdsa-sha2-nistp256";
const LABEL: &str = "SSH SIGNATURE";
const BEGIN: &str = "-----BEGIN SSH SIGNATURE-----";
const END: &str = "-----END SSH SIGNATURE-----";
const OTHER_ALGORITHM: &str = "the SSH signature is not of its key's algorithm";
/// The line width that `ssh-keygen` uses.
const WIDTH: usize = 70;
/// Maximum length of a namespace, in bytes. Nodes sign it unhashed.
const MAX_NAMESPACE: usize = 512;

/// Signatures of files for SSH and git.
impl Client {
    /// Signs a file of any size with the newest version of an Ed25519, P-256 or RSA key. Returns
    /// the text that `ssh-keygen -Y verify` reads. The namespace says what the signature is for,
    /// such as `git`.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let file = std::fs::File::open("app.tar.gz")?;
    /// std::fs::write("app.tar.gz.sig", client.sign_ssh("release", "file", file).await?)?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`SignatureFileError`].
    pub async fn sign_ssh(
        &self,
        key: &str,
        namespace: &str,
        file: impl Read,
    ) -> Result<String, SignatureFileError> {
        let message = message(namespace, file)?;
        let context = EncryptionContext::default();
        // Signing may follow a rotation, so the public key is read afterwards.
        let mut key = self.key_record(key).await?;
        if key.scheme().is_rsa() {
            let messages = [RsaAlgorithm::Sha512.message(&message)];
            let (signatures, _) = self.sign_rsa_newest(&mut key, &messages, &context).await?;
            let public = key.rsa_public_key().expect("this key has just signed with RSA");
            return Ok(rsa_signature(&public, namespace, &signatures[0]));
        }
        let Some(point) = key.ecdsa_public_key() else {
            let (signatures, _) = self.sign_newest(&mut key, &[message], &context).await?;
            return Ok(signature(key.public_key(), namespace, &signatures[0]));
        };
        // Nodes must not log and count a signature that the format cannot hold.
        ecdsa_blob(&point)?;
        let inputs = [ecdsa::Input::Message(&message)];
        let (signatures, _) = self.sign_ecdsa_newest(&mut key, &inputs, &context).await?;
        let point = key.ecdsa_public_key().expect("this key has just signed with ECDSA");
        Ok(ecdsa_signature(&point, namespace, &signatures[0])?)
    }
}

impl Key {
    /// Verifies an SSH signature of a file under this version, for a namespace.
    ///
    /// # Errors
    /// [`SignatureFileError`].
    pub fn verify_ssh(
        &self,
        namespace: &str,
        file: impl Read,
        signature: &str,
    ) -> Result<(), SignatureFileError> {
        // The text contains a public key too, which counts only if it is the verified one.
        if let Some(public) = self.rsa_public_key() {
            let (signature, algorithm, hash) = rsa::read(signature, &public, namespace)?;
            let message = algorithm.message(&message_hashed(namespace, file, hash)?);
            return Ok(self.verify_rsa(&message, &signature)?);
        }
        match self.ecdsa_public_key() {
            Some(point) => {
                let (signature, hash) = read_ecdsa(signature, &point, namespace)?;
                Ok(self.verify_ecdsa(&message_hashed(namespace, file, hash)?, &signature)?)
            }
            None => {
                let (signature, hash) = read_hashed(signature, self.public_key(), namespace)?;
                Ok(self.verify_signature(&message_hashed(namespace, file, hash)?, &signature)?)
            }
        }
    }
}

/// The hash of the file that a signature covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hash {
    /// The default of `ssh-keygen`, which `quorate sign` always uses.
    Sha512,
    /// Accepted in signatures from other programs.
    Sha256,
}

impl Hash {
    const fn name(self) -> &'static [u8] {
        match self {
            Self::Sha512 => b"sha512",
            Self::Sha256 => b"sha256",
        }
    }
}

/// Returns whether the text contains an SSH signature.
#[must_use]
pub fn looks_so(text: impl AsRef<[u8]>) -> bool {
    text.as_ref().windows(BEGIN.len()).any(|part| part == BEGIN.as_bytes())
}

/// The message to sign: the file's SHA-512, bound to a namespace.
///
/// # Errors
/// Fails on a read error, or if the namespace is empty or too long.
pub fn message(namespace: &str, file: impl Read) -> io::Result<Vec<u8>> {
    message_hashed(namespace, file, Hash::Sha512)
}

/// Like [`message`], with a choice of hash.
///
/// # Errors
/// As [`message`].
pub fn message_hashed(namespace: &str, mut file: impl Read, hash: Hash) -> io::Result<Vec<u8>> {
    if namespace.is_empty() || namespace.len() > MAX_NAMESPACE {
        let text = format!("a namespace has 1 to {MAX_NAMESPACE} bytes");
        return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
    }
    let digest = match hash {
        Hash::Sha512 => hashed(&mut file, Sha512::new())?,
        Hash::Sha256 => hashed(&mut file, Sha256::new())?,
    };
    // The empty part is the reserved field.
    Ok([MAGIC, &ssh_strings(&[namespace.as_bytes(), b"", hash.name(), &digest])].concat())
}

fn hashed(file: &mut impl Read, mut hasher: impl Digest) -> io::Result<Vec<u8>> {
    super::absorb(file, |bytes| hasher.update(bytes))?;
    Ok(hasher.finalize().to_vec())
}

/// Formats an armoured signature file.
#[must_use]
pub fn signature(public_key: &[u8; 32], namespace: &str, signature: &[u8; 64]) -> String {
    frame(&public_blob(public_key), namespace, ALGORITHM, signature)
}

/// Formats the armoured signature file of a P-256 key.
///
/// # Errors
/// Fails for a key on another curve.
pub fn ecdsa_signature(
    key: &ecdsa::PublicKey,
    namespace: &str,
    signature: &ecdsa::Signature,
) -> Result<String, FormatError> {
    Ok(frame(&ecdsa_blob(key)?, namespace, P256, &ecdsa::ssh_signature(signature)))
}

fn frame(key_blob: &[u8], namespace: &str, algorithm: &[u8], signature: &[u8]) -> String {
    // The signature is itself a pair of strings: the algorithm's name, and the bytes.
    let inner = ssh_strings(&[algorithm, signature]);
    // OpenSSH's PROTOCOL.sshsig: public key, namespace, a reserved field, hash, signature.
    let fields = ssh_strings(&[key_blob, namespace.as_bytes(), b"", Hash::Sha512.name(), &inner]);
    armored(LABEL, &[MAGIC, &VERSION.to_be_bytes(), &fields].concat(), WIDTH)
}

/// Parses a signature over SHA-512, and checks its key and namespace.
///
/// # Errors
/// Fails with the rule of the format that the text breaks.
pub fn read(text: &str, public_key: &[u8; 32], namespace: &str) -> Result<[u8; 64], FormatError> {
    match read_hashed(text, public_key, namespace)? {
        (signature, Hash::Sha512) => Ok(signature),
        (_, Hash::Sha256) => Err(bad("the SSH signature is over another hash than sha512")),
    }
}

/// Like [`read`], but accepts either hash and returns it.
///
/// # Errors
/// Fails with the rule of the format that the text breaks.
pub fn read_hashed(
    text: &str,
    public_key: &[u8; 32],
    namespace: &str,
) -> Result<([u8; 64], Hash), FormatError> {
    let (signature, hash) = unframe(text, &public_blob(public_key), namespace, ALGORITHM)?;
    Ok((signature.try_into().map_err(|_| bad("the SSH signature is no Ed25519 signature"))?, hash))
}

/// Like [`read_hashed`], for a P-256 key.
fn read_ecdsa(
    text: &str,
    key: &ecdsa::PublicKey,
    namespace: &str,
) -> Result<(ecdsa::Signature, Hash), FormatError> {
    let (numbers, hash) = unframe(text, &ecdsa_blob(key)?, namespace, P256)?;
    Ok((from_mpints(&numbers).ok_or_else(|| bad("the SSH signature is no ECDSA signature"))?, hash))
}

fn from_mpints(encoded: &[u8]) -> Option<ecdsa::Signature> {
    let mut rest = encoded;
    let mut bytes = [0; 64];
    for number in bytes.chunks_mut(32) {
        let digits = take(&mut rest)?;
        let digits = digits.strip_prefix(&[0]).unwrap_or(digits);
        number[32_usize.checked_sub(digits.len())?..].copy_from_slice(digits);
    }
    // Encoding it again rules out negative numbers, padding and trailing bytes.
    ecdsa::Signature::from_bytes(&bytes).ok().filter(|read| ecdsa::ssh_signature(read) == encoded)
}

fn unframe(
    text: &str,
    key_blob: &[u8],
    namespace: &str,
    algorithm: &[u8],
) -> Result<(Vec<u8>, Hash), FormatError> {
    let framed = unframe_any(text, key_blob, namespace)?;
    if framed.algorithm != algorithm {
        return Err(bad(OTHER_ALGORITHM));
    }
    Ok((framed.signature, framed.hash))
}

/// The content of a signature file, whose algorithm is not checked yet.
struct Framed {
    algorithm: Vec<u8>,
    signature: Vec<u8>,
    hash: Hash,
}

fn unframe_any(text: &str, key_blob: &[u8], namespace: &str) -> Result<Framed, FormatError> {
    let body = text
        .split_once(BEGIN)
        .and_then(|(_, rest)| rest.split_once(END))
        .map(|(body, _)| body)
        .ok_or_else(|| bad("an SSH signature must be between its BEGIN and END lines"))?;
    let body: String = body.split_ascii_whitespace().collect();
    let bytes = STANDARD.decode(body).map_err(|_| bad("an SSH signature is base64"))?;
    let mut rest = bytes
        .strip_prefix(MAGIC)
        .and_then(|r| r.strip_prefix(&VERSION.to_be_bytes()))
        .ok_or_else(|| bad("not an SSHSIG signature of version 1"))?;
    // The fields in order: public key, namespace, reserved, name of the hash, signature.
    let mut next = || take(&mut rest).ok_or_else(|| bad("the SSH signature is cut short"));
    if next()? != key_blob {
        return Err(bad("the SSH signature is by another key"));
    }
    // The namespace keeps a signature for one use, such as git, from passing for another.
    if next()? != namespace.as_bytes() {
        return Err(FormatError(format!(
            "the SSH signature is for another namespace than {namespace}: name it with --namespace"
        )));
    }
    let reserved = next()?;
    let name = next()?;
    let hash = [Hash::Sha512, Hash::Sha256].into_iter().find(|hash| hash.name() == name);
    let hash = hash
        .filter(|_| reserved.is_empty())
        .ok_or_else(|| bad("the SSH signature is over another hash than sha512 and sha256"))?;
    let mut inner = next()?;
    match (take(&mut inner), take(&mut inner)) {
        // Trailing bytes are not signed, so they are refused.
        (Some(name), Some(signature)) if inner.is_empty() && rest.is_empty() => {
            Ok(Framed { algorithm: name.to_vec(), signature: signature.to_vec(), hash })
        }
        _ => Err(bad(OTHER_ALGORITHM)),
    }
}

fn ecdsa_blob(key: &ecdsa::PublicKey) -> Result<Vec<u8>, FormatError> {
    VerifyingKey::Ecdsa(*key).to_ssh_blob().ok_or_else(|| bad("SSH has no keys on this curve"))
}

fn public_blob(public_key: &[u8; 32]) -> Vec<u8> {
    ssh_strings(&[ALGORITHM, public_key])
}

pub(crate) fn take<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    // An SSH string is a big-endian length of four bytes, followed by that many bytes.
    let (length, tail) = rest.split_first_chunk::<4>()?;
    let (part, tail) = tail.split_at_checked(u32::from_be_bytes(*length) as usize)?;
    *rest = tail;
    Some(part)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: [u8; 32] = [7; 32];
    const SIGNATURE: [u8; 64] = [9; 64];

    #[test]
    fn signature_requires_its_key_and_namespace() {
        let text = signature(&KEY, "file", &SIGNATURE);
        assert!(looks_so(&text));
        assert_eq!(read(&text, &KEY, "file"), Ok(SIGNATURE));
        assert!(read(&text, &[8; 32], "file").unwrap_err().0.contains("another key"));
        assert!(read(&text, &KEY, "git").unwrap_err().0.contains("namespace"));
        assert_eq!(read(&text.replace('\n', "\r\n"), &KEY, "file"), Ok(SIGNATURE));
    }

    #[test]
    fn damaged_signatures_are_refused_without_a_panic() {
        let text = signature(&KEY, "file", &SIGNATURE);
        let body: String = text.lines().filter(|l| !l.starts_with('-')).collect();
        let bytes = STANDARD.decode(body).unwrap();
        for cut in 0..bytes.len() {
            assert!(read(&armored(LABEL, &bytes[..cut], WIDTH), &KEY, "file").is_err(), "{cut}");
        }
        let long = armored(LABEL, &[&bytes[..], &[0]].concat(), WIDTH);
        assert!(read(&long, &KEY, "file").is_err());
        for text in ["", "-----BEGIN SSH SIGNATURE-----", "junk"] {
            assert!(read(text, &KEY, "file").is_err());
        }
    }

    #[test]
    fn ecdsa_numbers_have_one_encoding() {
        let signature = from_mpints(&[0, 0, 0, 2, 0, 0x80, 0, 0, 0, 1, 1]).unwrap();
        assert_eq!(signature.to_bytes()[31], 0x80);
        assert_eq!(from_mpints(&[0, 0, 0, 1, 0x80, 0, 0, 0, 1, 1]), None);
        assert_eq!(from_mpints(&[&[0, 0, 0, 33], &[1; 33][..], &[0, 0, 0, 1, 1]].concat()), None);
    }

    #[test]
    fn what_is_signed_binds_namespace_and_file() {
        let of = |namespace, file: &[u8]| message(namespace, file).unwrap();
        assert_ne!(of("file", b"a"), of("file", b"b"));
        assert_ne!(of("file", b"a"), of("git", b"a"));
        assert_eq!(of("file", b"a").len(), 6 + 4 + 4 + 4 + 4 + 6 + 4 + 64);
        let short = message_hashed("file", &b"a"[..], Hash::Sha256).unwrap();
        assert_eq!(short.len(), of("file", b"a").len() - 32);
        for namespace in ["", &"n".repeat(513)] {
            assert!(message(namespace, &b"a"[..]).is_err());
        }
    }
}
