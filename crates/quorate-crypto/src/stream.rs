//! Encrypted streams: STREAM (Hoang, Reyhanitabar, Rogaway, Vizár, CRYPTO 2015) over AES-256-GCM.
//! Streams of any size take constant memory, and reordering, truncation and extension are detected.
//!
//! A stream consists of chunks with 64 KiB of plaintext. The last may be shorter, and is empty only
//! if the whole stream is. Chunk `i` is sealed with the nonce `0⁷ ‖ i (u32, big-endian) ‖ last (1
//! or 0)` and no associated data. Its tag follows it.
//!
//! # Security
//! A key is for one stream, since each ciphertext has its own. The reader knows that a chunk is
//! genuine as soon as it opens, but that the stream is complete only after [`Opener::finish`]
//! succeeds. A stream has up to 2³² chunks, or 256 TiB.
//!
//! AES-GCM comes from aws-lc, which TLS needs anyway. It was measured 1.8 times as fast as
//! RustCrypto's.

use crate::SecretBytes;
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use zeroize::Zeroize;

/// The length of the plaintext in every chunk but the last.
pub const CHUNK_LEN: usize = 64 * 1024;

/// The number of bytes that sealing adds to a chunk.
pub const TAG_LEN: usize = 16;

/// The reason for which a chunk is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StreamError {
    /// The chunk was changed, moved, or belongs to another stream, or the caller is wrong about
    /// whether it is the last.
    #[error("a chunk does not open: the stream was changed, reordered or cut")]
    Authentication,
    /// The stream ended before its last chunk.
    #[error("the stream was cut before its last chunk")]
    Truncated,
    /// A chunk follows the last one, or a refused one.
    #[error("no chunk may follow the last one, or one that was refused")]
    Ended,
    /// The chunk has a wrong length.
    #[error(
        "a chunk has {CHUNK_LEN} bytes of plaintext; the last 1 to {CHUNK_LEN}, or none in an \
         empty stream; got {got}"
    )]
    Length {
        /// The length of the plaintext.
        got: usize,
    },
    /// The stream has more than 2³² chunks.
    #[error("a stream has at most 2^32 chunks: split the input")]
    TooLong,
}

/// The sender's side of a stream, which seals chunk by chunk.
pub struct Sealer(Position);

impl Sealer {
    /// Begins a stream under `key`, which must never seal anything else.
    #[must_use]
    pub fn new(key: &SecretBytes<32>) -> Self {
        Self(Position::new(key))
    }

    /// Seals `buffer` in place and appends the tag. A buffer with a capacity of [`CHUNK_LEN`]` +
    /// `[`TAG_LEN`] is never reallocated.
    ///
    /// # Errors
    /// [`StreamError::Ended`], [`StreamError::Length`], [`StreamError::TooLong`]. After an error
    /// the buffer is unchanged, and the stream can continue.
    pub fn seal_chunk(&mut self, buffer: &mut Vec<u8>, last: bool) -> Result<(), StreamError> {
        let nonce = self.0.check(buffer.len(), last)?;
        self.0
            .cipher
            .seal_in_place_append_tag(nonce, Aad::empty(), buffer)
            .expect("64 KiB is below the limit of AES-GCM");
        self.0.advance(last);
        Ok(())
    }
}

/// The reader's side of a stream, which opens chunk by chunk.
pub struct Opener(Position);

impl Opener {
    /// Begins to read the stream that was sealed under `key`.
    #[must_use]
    pub fn new(key: &SecretBytes<32>) -> Self {
        Self(Position::new(key))
    }

    /// Opens a sealed chunk in place and removes its tag. `last` states that no bytes follow.
    ///
    /// # Errors
    /// [`StreamError`]. After an error the buffer is wiped and empty, and every later chunk is
    /// refused.
    pub fn open_chunk(&mut self, buffer: &mut Vec<u8>, last: bool) -> Result<(), StreamError> {
        let opened = self.try_open(buffer, last);
        // End the stream, so that a caller who ignores an error cannot skip a chunk.
        if opened.is_err() {
            buffer.zeroize();
            self.0.end(false);
        }
        opened
    }

    fn try_open(&mut self, buffer: &mut Vec<u8>, last: bool) -> Result<(), StreamError> {
        let len = buffer.len().checked_sub(TAG_LEN).ok_or(StreamError::Truncated)?;
        // The nonce holds the chunk's number and the `last` flag, so a moved chunk or a truncated
        // stream fails the tag.
        let nonce = self.0.check(len, last)?;
        self.0
            .cipher
            .open_in_place(nonce, Aad::empty(), buffer)
            .map_err(|_| StreamError::Authentication)?;
        buffer.truncate(len);
        self.0.advance(last);
        Ok(())
    }

    /// Returns whether a sealed chunk would open at the position of the chunk that was tried last.
    /// It serves the diagnosis after a refusal and returns no plaintext.
    #[must_use]
    pub fn would_open(&self, sealed: &[u8], last: bool) -> bool {
        // A refusal ends the stream, but keeps the number of the refused chunk.
        let State::Ended { number, .. } = self.0.state else { return false };
        if sealed.len() < TAG_LEN || sealed.len() > CHUNK_LEN + TAG_LEN {
            return false;
        }
        // Opening works in place and may yield plaintext, so it uses a copy that is wiped.
        let mut scratch = zeroize::Zeroizing::new(sealed.to_vec());
        self.0.cipher.open_in_place(nonce(number, last), Aad::empty(), &mut scratch).is_ok()
    }

    /// Checks that the stream is complete, which means that its last chunk was opened.
    ///
    /// # Errors
    /// [`StreamError::Truncated`]. The caller must then discard all plaintext.
    pub fn finish(self) -> Result<(), StreamError> {
        match self.0.state {
            // Each chunk of a truncated stream is genuine. Only the `last` flag proves the end.
            State::Ended { whole: true, .. } => Ok(()),
            State::At(_) | State::Full | State::Ended { whole: false, .. } => {
                Err(StreamError::Truncated)
            }
        }
    }
}

/// The position in a stream.
struct Position {
    cipher: LessSafeKey,
    state: State,
}

#[derive(Clone, Copy)]
enum State {
    /// The number of the next chunk.
    At(u32),
    /// The chunk with the highest number is done, and was not the last.
    Full,
    /// No chunk may follow. `number` is that of the last chunk that was tried.
    Ended { number: u32, whole: bool },
}

impl Position {
    fn new(key: &SecretBytes<32>) -> Self {
        let key = UnboundKey::new(&AES_256_GCM, key.expose()).expect("AES-256 takes 32 bytes");
        Self { cipher: LessSafeKey::new(key), state: State::At(0) }
    }

    /// Returns the nonce of the next chunk, which has `len` bytes of plaintext.
    fn check(&self, len: usize, last: bool) -> Result<Nonce, StreamError> {
        let number = match self.state {
            State::At(number) => number,
            State::Full => return Err(StreamError::TooLong),
            State::Ended { .. } => return Err(StreamError::Ended),
        };
        // A shorter chunk in the middle would give one stream two encodings.
        let fits =
            if last { len <= CHUNK_LEN && (len > 0 || number == 0) } else { len == CHUNK_LEN };
        if !fits {
            return Err(StreamError::Length { got: len });
        }
        Ok(nonce(number, last))
    }

    fn end(&mut self, whole: bool) {
        let number = match self.state {
            State::At(number) | State::Ended { number, .. } => number,
            State::Full => u32::MAX,
        };
        self.state = State::Ended { number, whole };
    }

    fn advance(&mut self, last: bool) {
        match self.state {
            _ if last => self.end(true),
            State::At(number) => {
                // A counter that wrapped around would repeat a nonce.
                self.state = number.checked_add(1).map_or(State::Full, State::At);
            }
            State::Full | State::Ended { .. } => {}
        }
    }
}

/// Returns the nonce `0⁷ ‖ number ‖ last`.
fn nonce(number: u32, last: bool) -> Nonce {
    let mut nonce = [0; 12];
    nonce[7..11].copy_from_slice(&number.to_be_bytes());
    nonce[11] = u8::from(last);
    Nonce::assume_unique_for_key(nonce)
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod vectors;
