//! Signed notes and their verifier keys (C2SP signed-note).
//!
//! ```text
//! text, in lines
//!
//! — name base64(key id 4 ‖ signature)
//! ```

use base64::{Engine, engine::general_purpose::STANDARD};
use ed25519_dalek::{Signature, VerifyingKey};
use sha2::{Digest, Sha256};
use std::{fmt, str::FromStr};

/// The longest note, in bytes. A thousand Ed25519 signatures fit.
pub const MAX_NOTE: usize = 256 << 10;

/// The reason why a note, a key or a checkpoint is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NoteError {
    /// The text breaks this rule of its format.
    #[error("{0}")]
    Malformed(&'static str),
    /// No signature has the key's name and id.
    #[error("the note has no signature by the expected key")]
    Unsigned,
    /// The key's signature is invalid.
    #[error("the note's signature does not verify")]
    Signature,
    /// The checkpoint's origin is not the key's name.
    #[error("the checkpoint belongs to another log")]
    Origin,
}

/// A text with signatures, none of which is verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    text: String,
    signatures: Vec<NoteSignature>,
}

impl Note {
    /// Creates a note without signatures.
    ///
    /// # Errors
    /// The text has a control character, or does not end with a line feed.
    pub fn new(text: String) -> Result<Self, NoteError> {
        check_text(&text)?;
        Ok(Self { text, signatures: Vec::new() })
    }

    /// Parses a note with at least one signature.
    ///
    /// # Errors
    /// [`NoteError::Malformed`].
    pub fn parse(note: &str) -> Result<Self, NoteError> {
        check_text(note)?;
        // The text may have empty lines too, so the last one begins the signatures.
        let parts = note.rsplit_once("\n\n").filter(|(_, lines)| !lines.is_empty());
        let (text, lines) = parts
            .ok_or(NoteError::Malformed("a note must end with an empty line and signatures"))?;
        let signatures = lines.lines().map(NoteSignature::parse).collect::<Result<_, _>>()?;
        // The split has taken the text's last line feed, which the signatures cover.
        Ok(Self { text: format!("{text}\n"), signatures })
    }

    /// The signed text, with its last line feed.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The signatures, in the order of their lines.
    #[must_use]
    pub fn signatures(&self) -> &[NoteSignature] {
        &self.signatures
    }

    /// Adds a signature in place of any earlier one by its key.
    pub fn add(&mut self, signature: NoteSignature) {
        self.signatures.retain(|other| other.id != signature.id || other.name != signature.name);
        self.signatures.push(signature);
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.text)?;
        self.signatures.iter().try_for_each(|signature| writeln!(f, "{signature}"))
    }
}

fn check_text(text: &str) -> Result<(), NoteError> {
    let rule = if text.len() > MAX_NOTE {
        "a note must have at most 256 KiB"
    } else if text.starts_with('\u{feff}') {
        // Editors and shells add this mark and carriage returns, so both get their own advice.
        "the note begins with a byte order mark: copy signed text unchanged"
    } else if text.contains('\r') {
        "the note has carriage returns in its line endings: copy signed text unchanged"
    } else if text.contains(|c| c < ' ' && c != '\n') {
        "a note must be UTF-8 without control characters"
    } else if !text.ends_with('\n') {
        "a note must end with a line feed"
    } else {
        return Ok(());
    };
    Err(NoteError::Malformed(rule))
}

/// A signature line of a note.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoteSignature {
    /// The name of the key.
    pub name: String,
    /// The id of the key, which selects it and authenticates nothing.
    pub id: [u8; 4],
    /// The signature, in the format of the key's algorithm.
    pub bytes: Vec<u8>,
}

impl NoteSignature {
    /// Parses a line without its line feed.
    ///
    /// # Errors
    /// [`NoteError::Malformed`].
    pub fn parse(line: &str) -> Result<Self, NoteError> {
        let malformed = NoteError::Malformed("a signature line must be `— NAME BASE64`");
        let fields = line.strip_prefix("— ").and_then(|rest| rest.split_once(' '));
        let (name, encoded) = fields.ok_or(malformed)?;
        check_name(name)?;
        let decoded = STANDARD.decode(encoded).map_err(|_| malformed)?;
        // The first four bytes are the key's id. The length of the rest depends on its algorithm.
        let parts = decoded.split_first_chunk().filter(|(_, bytes)| !bytes.is_empty());
        let (id, bytes) = parts.ok_or(malformed)?;
        Ok(Self { name: name.to_owned(), id: *id, bytes: bytes.to_vec() })
    }
}

impl fmt::Display for NoteSignature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // C2SP signed-note: the line begins with an em dash (U+2014), not a hyphen.
        write!(f, "— {} {}", self.name, STANDARD.encode([&self.id[..], &self.bytes].concat()))
    }
}

/// A named Ed25519 public key. Its text form, the *vkey*, is `name+id+base64(algorithm ‖ key)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifierKey {
    name: String,
    algorithm: u8,
    key: [u8; 32],
}

impl VerifierKey {
    /// The algorithm of a key that signs a note's text.
    pub const ED25519: u8 = 1;
    /// The algorithm of a key that signs a checkpoint with a time (C2SP tlog-cosignature).
    pub const COSIGNATURE: u8 = 4;

    /// Creates a key.
    ///
    /// # Errors
    /// An invalid name, or an unknown algorithm.
    pub fn new(name: &str, algorithm: u8, key: [u8; 32]) -> Result<Self, NoteError> {
        check_name(name)?;
        if ![Self::ED25519, Self::COSIGNATURE].contains(&algorithm) {
            return Err(NoteError::Malformed("a verifier key must have algorithm 1 or 4"));
        }
        Ok(Self { name: name.to_owned(), algorithm, key })
    }

    /// Returns the key of a node's log, from values in the roster. Its name is the log's origin.
    #[must_use]
    pub fn for_node(cluster: &[u8; 32], node: u16, identity: &[u8; 32]) -> Self {
        // A replaced node begins a new log, which under the old origin would look rewound.
        let name =
            format!("quorate-log/{}/{node}/{}", hex::encode(cluster), hex::encode(&identity[..8]));
        Self { name, algorithm: Self::ED25519, key: *identity }
    }

    /// The name in the key's signature lines.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// [`Self::ED25519`] or [`Self::COSIGNATURE`].
    #[must_use]
    pub fn algorithm(&self) -> u8 {
        self.algorithm
    }

    /// The encoded Ed25519 public key.
    #[must_use]
    pub fn key(&self) -> &[u8; 32] {
        &self.key
    }

    /// Returns the first bytes of `SHA-256(name ‖ 0x0a ‖ algorithm ‖ key)`.
    #[must_use]
    pub fn id(&self) -> [u8; 4] {
        let hash = Sha256::new().chain_update(&self.name).chain_update([b'\n', self.algorithm]);
        let hash = hash.chain_update(self.key).finalize();
        [hash[0], hash[1], hash[2], hash[3]]
    }

    /// Returns the line for a signature that this key's owner has made.
    #[must_use]
    pub fn signature(&self, bytes: Vec<u8>) -> NoteSignature {
        NoteSignature { name: self.name.clone(), id: self.id(), bytes }
    }

    /// Returns the note's first line with this key's name and id, unverified.
    #[must_use]
    pub fn find<'a>(&self, note: &'a Note) -> Option<&'a NoteSignature> {
        let id = self.id();
        note.signatures.iter().find(|line| line.id == id && line.name == self.name)
    }

    /// Verifies this key's signature over the note's text, and ignores all other signatures.
    ///
    /// # Errors
    /// [`NoteError::Unsigned`], [`NoteError::Signature`].
    pub fn verify(&self, note: &Note) -> Result<(), NoteError> {
        // A cosignature signs another message, so such a key verifies no plain note.
        let line = self.find(note).filter(|_| self.algorithm == Self::ED25519);
        self.verify_bytes(note.text.as_bytes(), &line.ok_or(NoteError::Unsigned)?.bytes)
    }

    /// Verifies an Ed25519 signature strictly.
    ///
    /// # Errors
    /// [`NoteError::Signature`].
    pub fn verify_bytes(&self, message: &[u8], signature: &[u8]) -> Result<(), NoteError> {
        // Strict verification refuses keys of small order, for which anybody can sign.
        VerifyingKey::from_bytes(&self.key)
            .and_then(|key| key.verify_strict(message, &Signature::from_slice(signature)?))
            .map_err(|_| NoteError::Signature)
    }
}

impl FromStr for VerifierKey {
    type Err = NoteError;

    fn from_str(vkey: &str) -> Result<Self, NoteError> {
        let malformed = NoteError::Malformed("a verifier key must be `NAME+ID+BASE64`, of Ed25519");
        // Base64 has plus signs too, so only the first two separate fields.
        let (name, rest) = vkey.trim().split_once('+').ok_or(malformed)?;
        let (id, encoded) = rest.split_once('+').ok_or(malformed)?;
        let decoded = STANDARD.decode(encoded).map_err(|_| malformed)?;
        let (algorithm, key) = decoded.split_first().ok_or(malformed)?;
        let key = Self::new(name, *algorithm, key.try_into().map_err(|_| malformed)?)?;
        // The id follows from name and key, so it reveals a mistake in copying either.
        if !hex::encode(key.id()).eq_ignore_ascii_case(id) {
            return Err(NoteError::Malformed(
                "the verifier key's id does not match its name and key",
            ));
        }
        Ok(key)
    }
}

impl fmt::Display for VerifierKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The text form of C2SP signed-note: NAME+hex(id)+base64(algorithm ‖ key).
        let key = STANDARD.encode([&[self.algorithm][..], &self.key].concat());
        write!(f, "{}+{}+{key}", self.name, hex::encode(self.id()))
    }
}

fn check_name(name: &str) -> Result<(), NoteError> {
    // A plus sign separates the fields of a key, and a space those of a signature line.
    if name.is_empty() || name.contains(|c: char| c == '+' || c.is_whitespace() || c.is_control()) {
        return Err(NoteError::Malformed("a key must have a name without spaces or plus signs"));
    }
    Ok(())
}
