//! Log checkpoints: a tree's head as the text of a note (C2SP tlog-checkpoint).

use crate::{Note, NoteError, TreeHead, VerifierKey};
use base64::{Engine, engine::general_purpose::STANDARD};

/// The head of a named log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogCheckpoint {
    /// The name of the log.
    pub origin: String,
    /// The log's size and root.
    pub head: TreeHead,
}

impl LogCheckpoint {
    /// Creates a checkpoint.
    #[must_use]
    pub fn new(origin: &str, head: TreeHead) -> Self {
        Self { origin: origin.to_owned(), head }
    }

    /// Verifies that a note is a checkpoint of the log that has this key and the key's name.
    ///
    /// # Errors
    /// [`NoteError`].
    pub fn open(note: &Note, key: &VerifierKey) -> Result<Self, NoteError> {
        key.verify(note)?;
        let checkpoint = Self::parse(note.text())?;
        // A signature does not cover the key's name, and one key may sign for several logs.
        if checkpoint.origin == key.name() { Ok(checkpoint) } else { Err(NoteError::Origin) }
    }

    /// Parses a note's text. Skips the extension lines that other logs add.
    ///
    /// # Errors
    /// [`NoteError::Malformed`].
    pub fn parse(text: &str) -> Result<Self, NoteError> {
        // A text without its last line feed becomes one empty line, and is refused with those.
        let lines: Vec<&str> = text.strip_suffix('\n').unwrap_or_default().split('\n').collect();
        let ([origin, digits, root, ..], false) = (&lines[..], lines.contains(&"")) else {
            return Err(NoteError::Malformed("a checkpoint must have origin, size and root lines"));
        };
        // `parse` alone would accept a sign and leading zeros.
        let size = digits.parse().ok().filter(|size: &u64| size.to_string() == *digits);
        let size = size.ok_or(NoteError::Malformed("a checkpoint's size must be decimal"))?;
        let root = STANDARD.decode(root).ok().and_then(|root| root.try_into().ok());
        let root =
            root.ok_or(NoteError::Malformed("a checkpoint's root must be 32 bytes in base64"))?;
        Ok(Self::new(origin, TreeHead { size, root }))
    }

    /// Returns the text that the log signs.
    #[must_use]
    pub fn text(&self) -> String {
        format!("{}\n{}\n{}\n", self.origin, self.head.size, STANDARD.encode(self.head.root))
    }
}
