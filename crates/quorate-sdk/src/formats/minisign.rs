//! minisign and signify: signature and public key files.
//!
//! ```text
//! untrusted comment: TEXT
//! base64("ED" ‖ key id ‖ signature of BLAKE2b-512(file))
//! trusted comment: TEXT
//! base64(signature of (the 64 bytes above ‖ TEXT of the trusted comment))
//! ```
//! So a file takes two signatures of the key, the second over the first. A public key file is a
//! comment and `base64("Ed" ‖ key id ‖ public key)`.
//!
//! Older minisign signatures cover the file itself (`Ed`). So do signify's, which have only the
//! first two lines.

use super::{FormatError, SignatureFileError, bad, decoded};
use crate::{client::Client, error::Error, key::Key};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use blake2::{Blake2b512, Digest as _};
use quorate_types::EncryptionContext;
use sha2::Sha512;
use std::io::{self, Read};

const PREHASHED: &[u8; 2] = b"ED";
const WHOLE: &[u8; 2] = b"Ed";
const KEY: &[u8; 2] = b"Ed";
const UNTRUSTED: &str = "untrusted comment: ";
const TRUSTED: &str = "trusted comment: ";
/// Maximum length of a trusted comment, in bytes. Nodes sign it unhashed.
pub const MAX_COMMENT: usize = 512;

/// The tag of a key's state that stores the id under which an imported key was published.
pub const KEY_ID_TAG: &str = "minisign-key-id";

/// # Sign files for minisign, SSH and git
impl Client {
    /// Signs a file of any size with the newest version of an Ed25519 key. Returns the text that
    /// `minisign -V` reads. The signature covers `trusted_comment` too.
    ///
    /// # Errors
    /// [`SignatureFileError`].
    pub async fn sign_minisign(
        &self,
        key: &str,
        trusted_comment: &str,
        file: impl Read,
    ) -> Result<String, SignatureFileError> {
        // Nodes must not log and count a first signature for a comment that is then refused.
        global_message(&[0; 64], trusted_comment)?;
        let hash = message(file)?;
        let context = EncryptionContext::default();
        let mut key = self.key_record(key).await?;
        refuse_rsa(&key)?;
        let (hash, context) = (&[hash], &context);
        // Both signatures must use one version, so a rotation between them repeats the first.
        let sign = |key| async move {
            let file = self.sign_with_report(&key, hash, context).await?.0[0];
            let second = global_message(&file, trusted_comment).map_err(Error::internal)?;
            Ok((file, self.sign_with_report(&key, &[second], context).await?.0[0]))
        };
        let (file, global) = self.following_rotations(&mut key, sign).await?;
        let signatures = Signatures { file, comment: trusted_comment.to_owned(), global };
        Ok(signatures.write_with(self.minisign_id(&key).await?, key.name().as_str()))
    }

    /// Returns a key's minisign id, for [`public_file_with`]. An imported key keeps the one in its
    /// [`KEY_ID_TAG`].
    ///
    /// # Errors
    /// As [`Client::key_state`]; [`Error::Invalid`] for an RSA key, or if the tag holds no id.
    pub async fn minisign_id(&self, key: &Key) -> Result<KeyId, Error> {
        refuse_rsa(key)?;
        let derived = KeyId::from_public_key(key.public().public_key());
        // A version created in the cluster has a new public key, so the tag does not apply to it.
        if key.verified().order().import().is_none() {
            return Ok(derived);
        }
        let state = self.key_state(key.name().as_str()).await?.state;
        let tag = state.tags.iter().find(|tag| tag.name.as_str() == KEY_ID_TAG);
        let id = tag.map_or(Ok(derived), |tag| tag.value.as_str().parse());
        id.map_err(|e| Error::Invalid(format!("the tag {KEY_ID_TAG} of {}: {e}", key.name())))
    }
}

impl Key {
    /// Verifies a minisign or signify signature of a file under this version. Returns its trusted
    /// comment, which signify's files lack.
    ///
    /// # Errors
    /// [`SignatureFileError`].
    pub fn verify_minisign(
        &self,
        file: impl Read,
        signature: &str,
    ) -> Result<Option<String>, SignatureFileError> {
        Ok(Self::find_minisign_signer(std::slice::from_ref(self), file, signature)?.1)
    }

    /// Does [`Key::verify_minisign`] for several versions in one pass over the file, and also returns the
    /// one that has signed. Not a stable interface.
    ///
    /// # Errors
    /// [`SignatureFileError`].
    #[doc(hidden)]
    pub fn find_minisign_signer<'a>(
        versions: &'a [Self],
        file: impl Read,
        signature: &str,
    ) -> Result<(&'a Self, Option<String>), SignatureFileError> {
        versions.iter().try_for_each(refuse_rsa)?;
        let signature = SignatureFile::read(signature)?;
        let key = if signature.prehashed {
            Self::find_stream_signer(versions, &message(file)?[..], &signature.file)?
        } else {
            Self::find_stream_signer(versions, file, &signature.file)?
        };
        let Some((comment, global)) = signature.global else { return Ok((key, None)) };
        // The first signature does not cover the comment, so anybody could otherwise edit it.
        key.verify_signature(&[&signature.file[..], comment.as_bytes()].concat(), &global)?;
        Ok((key, Some(comment)))
    }
}

fn refuse_rsa(key: &Key) -> Result<(), Error> {
    if key.scheme().is_rsa() {
        return Err(Error::Invalid(format!(
            "minisign has no keys of suite {}: use the format ssh, or an Ed25519 key",
            key.scheme()
        )));
    }
    Ok(())
}

/// minisign's identifier of a key. A signature and its public key must have the same one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyId(pub [u8; 8]);

impl KeyId {
    /// The earlier name of [`Self::from_public_key`].
    #[doc(hidden)]
    #[must_use]
    pub fn of(public_key: &[u8; 32]) -> Self {
        Self::from_public_key(public_key)
    }

    /// Derives the id of a key that has none yet.
    #[must_use]
    pub fn from_public_key(public_key: &[u8; 32]) -> Self {
        // minisign picks a random id. A hash lets all clients agree without storing one.
        let hash: [u8; 64] = Sha512::digest(public_key).into();
        Self(std::array::from_fn(|i| hash[i]))
    }
}

impl std::fmt::Display for KeyId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // minisign prints the id as a little-endian number, so its bytes appear reversed.
        write!(f, "{:016X}", u64::from_le_bytes(self.0))
    }
}

impl std::str::FromStr for KeyId {
    type Err = FormatError;

    /// Parses an id as minisign prints it, or extracts it from a public key.
    fn from_str(text: &str) -> Result<Self, FormatError> {
        let rule = "a key id has 16 hexadecimal digits, as in `minisign public key 3BD11A15D513E11C`; \
                    the public key itself (RW…) is taken too";
        if text.len() == 16 {
            let id = u64::from_str_radix(text, 16).map_err(|_| bad(rule))?;
            // minisign prints the id as a number, and stores it little-endian.
            return Ok(Self(id.to_le_bytes()));
        }
        // A public key is algorithm (2 bytes) ‖ id (8) ‖ key (32).
        let key: [u8; 42] = decoded(text, rule)?;
        let id = key.strip_prefix(KEY).and_then(|rest| rest.first_chunk());
        id.map(|id| Self(*id)).ok_or_else(|| bad(rule))
    }
}

/// Returns whether the text looks like a minisign or signify file.
#[must_use]
pub fn looks_so(text: impl AsRef<[u8]>) -> bool {
    text.as_ref().starts_with(UNTRUSTED.as_bytes())
}

/// A file of two signatures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signatures {
    /// The signature of the file's hash.
    pub file: [u8; 64],
    /// The trusted comment, which `global` covers.
    pub comment: String,
    /// The signature of `file` and the comment.
    pub global: [u8; 64],
}

/// The first message to sign: the file's BLAKE2b-512 hash.
///
/// # Errors
/// Fails on a read error.
pub fn message(mut file: impl Read) -> io::Result<Vec<u8>> {
    let mut hasher = Blake2b512::new();
    super::absorb(&mut file, |bytes| hasher.update(bytes))?;
    Ok(hasher.finalize().to_vec())
}

/// The second message to sign: the first signature and the trusted comment.
///
/// # Errors
/// Fails for a comment that is too long, or has more lines than one.
pub fn global_message(file: &[u8; 64], comment: &str) -> Result<Vec<u8>, FormatError> {
    // minisign's default comment separates its fields with tabs.
    if comment.len() > MAX_COMMENT || comment.chars().any(|c| c.is_control() && c != '\t') {
        let rule = format!("a trusted comment is one line of at most {MAX_COMMENT} bytes");
        return Err(FormatError(rule));
    }
    Ok([&file[..], comment.as_bytes()].concat())
}

/// Formats a public key file with the derived id.
#[must_use]
pub fn public_file(public_key: &[u8; 32]) -> String {
    public_file_with(public_key, KeyId::from_public_key(public_key))
}

/// Formats a public key file with the given id.
#[must_use]
pub fn public_file_with(public_key: &[u8; 32], id: KeyId) -> String {
    let line = STANDARD.encode([&KEY[..], &id.0, public_key].concat());
    format!("{UNTRUSTED}minisign public key {id}\n{line}\n")
}

impl Signatures {
    /// Formats the signature file with the derived id.
    #[must_use]
    pub fn write(&self, public_key: &[u8; 32], name: &str) -> String {
        self.write_with(KeyId::from_public_key(public_key), name)
    }

    /// Formats the signature file with the given id.
    #[must_use]
    pub fn write_with(&self, id: KeyId, name: &str) -> String {
        // The second line is algorithm (2 bytes) ‖ key id (8) ‖ signature (64).
        let line = STANDARD.encode([&PREHASHED[..], &id.0, &self.file].concat());
        // The global signature covers the file's signature and the trusted comment.
        let global = STANDARD.encode(self.global);
        let comment = &self.comment;
        format!("{UNTRUSTED}signature by {name}\n{line}\n{TRUSTED}{comment}\n{global}\n")
    }

    /// Reads a file that [`write`](Self::write) wrote for this key.
    ///
    /// # Errors
    /// [`FormatError`]; [`SignatureFile`] reads files of others too.
    pub fn read(text: &str, public_key: &[u8; 32]) -> Result<Self, FormatError> {
        let SignatureFile { prehashed, file, global } = SignatureFile::read(text)?;
        let Some((comment, global)) = global.filter(|_| prehashed) else {
            return Err(bad("only prehashed minisign signatures (ED) are read"));
        };
        let signatures = Self { file, comment, global };
        // Only the second line contains the key id.
        let expected = signatures.write(public_key, "");
        if text.lines().nth(1).map(str::trim_end) != expected.lines().nth(1) {
            return Err(bad("the minisign signature is by another key"));
        }
        Ok(signatures)
    }
}

/// A signature file from any program. Its key id is ignored, since only verification proves the
/// signer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignatureFile {
    /// Whether `file` covers the file's hash instead of the file itself.
    pub prehashed: bool,
    /// The signature of the file.
    pub file: [u8; 64],
    /// The trusted comment and its signature; signify has neither.
    pub global: Option<(String, [u8; 64])>,
}

impl SignatureFile {
    /// Parses a minisign or signify signature file.
    ///
    /// # Errors
    /// Fails with the rule of the format that the text breaks.
    pub fn read(text: &str) -> Result<Self, FormatError> {
        let rule = "a minisign signature has four lines: comment, signature, trusted comment, \
                    signature; one of signify has the first two";
        let mut lines = text.trim_end().lines();
        let comment = lines.next().unwrap_or_default();
        if !comment.starts_with(UNTRUSTED) {
            return Err(bad(rule));
        }
        let first: [u8; 74] = decoded(lines.next().unwrap_or_default(), rule)?;
        let prehashed = match first.first_chunk::<2>() {
            Some(PREHASHED) => true,
            Some(WHOLE) => false,
            _ => return Err(bad("the signature is of another algorithm than Ed25519")),
        };
        let global = match lines.next() {
            // Only minisign prehashes, and it always writes a trusted comment: this file was cut.
            None if prehashed => return Err(bad(rule)),
            None => None,
            Some(trusted) => {
                let comment = trusted.strip_prefix(TRUSTED).ok_or_else(|| bad(rule))?;
                let signature = decoded(lines.next().unwrap_or_default(), rule)?;
                Some((comment.to_owned(), signature))
            }
        };
        if lines.next().is_some() {
            return Err(bad(rule));
        }
        let mut file = [0; 64];
        // The algorithm (2 bytes) and the key id (8 bytes) come first.
        file.copy_from_slice(&first[10..]);
        Ok(Self { prehashed, file, global })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: [u8; 32] = [7; 32];

    fn written() -> (Signatures, String) {
        let signatures =
            Signatures { file: [1; 64], comment: "timestamp:1\tfile:a".into(), global: [2; 64] };
        let text = signatures.write(&KEY, "release");
        (signatures, text)
    }

    #[test]
    fn a_file_is_read_back() {
        let (signatures, text) = written();
        assert!(looks_so(&text));
        let Signatures { file, comment, global } = signatures;
        let read = SignatureFile { prehashed: true, file, global: Some((comment, global)) };
        assert_eq!(SignatureFile::read(&text), Ok(read.clone()));
        assert_eq!(SignatureFile::read(&text.replace('\n', "\r\n")), Ok(read));
    }

    #[test]
    fn signify_has_two_lines() {
        let line = STANDARD.encode([&WHOLE[..], &[3; 8], &[1; 64]].concat());
        let read = SignatureFile::read(&format!("{UNTRUSTED}verify with a.pub\n{line}\n"));
        assert_eq!(read, Ok(SignatureFile { prehashed: false, file: [1; 64], global: None }));
    }

    #[test]
    fn damaged_files_are_refused_without_a_panic() {
        let (_, text) = written();
        for cut in 0..text.len() - 1 {
            assert!(SignatureFile::read(&text[..cut]).is_err(), "{cut}");
        }
        assert!(SignatureFile::read(&text.replace("RU", "RX")).is_err(), "another algorithm");
        assert!(SignatureFile::read(&format!("{text}more\n")).is_err());
    }

    #[test]
    fn an_id_is_read_as_minisign_prints_it() {
        // Key and id come from one file that `minisign -G` wrote.
        let key = "RWRfjzs2/kVzjH09NcNhdxaldEbqoW7OKYJUCivvBh6R3fe8fxFdNZkB";
        let id: KeyId = "8C7345FE363B8F5F".parse().unwrap();
        assert_eq!(key.parse(), Ok(id));
        assert_eq!(id.to_string(), "8C7345FE363B8F5F");
        let public: [u8; 42] = decoded(key, "").unwrap();
        let public: [u8; 32] = public[10..].try_into().unwrap();
        assert!(public_file_with(&public, id).ends_with(&format!("{id}\n{key}\n")));
        assert!("8C7345FE363B8F5".parse::<KeyId>().is_err());
    }

    #[test]
    fn a_comment_is_one_short_line() {
        assert!(global_message(&[0; 64], "one\ttwo").is_ok());
        for comment in ["a\nb", "a\rb", &"x".repeat(513)] {
            assert!(global_message(&[0; 64], comment).is_err());
        }
    }

    #[test]
    fn the_hash_is_blake2b_512() {
        // RFC 7693, appendix A.
        let abc = "ba80a53f981c4d0d6a2797b69f12f6e94c212f14685ac4b74b12bb6fdbffa2d1\
                   7d87c5392aab792dc252d5de4533cc9518d38aa8dbf1925ab92386edd4009923";
        assert_eq!(hex::encode(message(&b"abc"[..]).unwrap()), abc);
    }
}
