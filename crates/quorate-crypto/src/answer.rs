//! The encryption of answers to the client's reply key: HPKE (RFC 9180) in authenticated mode. Only
//! the client can read an answer, and only the node can have written it.
//!
//! Suite: DHKEM(X25519, HKDF-SHA256), HKDF-SHA256, ChaCha20-Poly1305; mode Auth. `info` is the
//! `answer/info` label ‖ the caller's info. One setup serves one client session. The key exported
//! under the context `answer/key` seals all answers of the session, with the nonce `0⁴ ‖ counter
//! (u64, big-endian)`. The client finds the session again by its encapsulated key.
//!
//! # Security
//! The owner of the *reply* key could forge answers to itself (mode Auth permits key-compromise
//! impersonation), but no other party can. A stolen answer key reveals no earlier answer. A stolen
//! reply key reveals all answers to it. The associated data binds an answer to request, node and
//! epoch. All failures look the same to the sender.

use crate::{SecretBytes, hash::Label};
use chacha20poly1305::{
    ChaCha20Poly1305,
    aead::{Aead, KeyInit, Payload},
};
use hpke::{
    Deserializable, Kem as _, OpModeR, OpModeS, Serializable, kdf::HkdfSha256,
    kem::X25519HkdfSha256, setup_receiver, setup_sender_with_rng,
};
use rand_core::CryptoRng;
use std::{
    fmt,
    sync::atomic::{AtomicU64, Ordering},
};

type Kem = X25519HkdfSha256;
type HpkeAead = hpke::aead::ChaCha20Poly1305;
type PrivateKey = <Kem as hpke::Kem>::PrivateKey;
type HpkePublicKey = <Kem as hpke::Kem>::PublicKey;
type EncappedKey = <Kem as hpke::Kem>::EncappedKey;

/// The largest number of answers in one session.
pub const MAX_ANSWERS: u64 = 1 << 32;

/// The reason for which a session cannot be set up, or an answer not be sealed or opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AnswerError {
    /// The peer's fault: its public or encapsulated key is of small order.
    #[error("the other side's X25519 key is of small order")]
    Key,
    /// The answer is invalid. The error gives no details, so that it cannot serve as an oracle.
    #[error("the answer does not open")]
    Open,
    /// The session has sealed its last answer.
    #[error("the session has sealed {MAX_ANSWERS} answers: set up another")]
    Exhausted,
}

/// A node's key for sealing answers. It is in memory only, and the node's identity signs its public
/// half.
pub struct AnswerKey(KeyPair);

/// A client's key for reading answers. Each process draws its own and never stores it.
pub struct ReplyKey(KeyPair);

macro_rules! key_pair {
    ($name:ident) => {
        impl $name {
            /// Draws a new key pair.
            pub fn generate(rng: &mut impl CryptoRng) -> Self {
                Self(KeyPair::generate(rng))
            }

            /// Returns the public half.
            #[must_use]
            pub fn public(&self) -> [u8; 32] {
                self.0.public.to_bytes().into()
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(concat!(stringify!($name), "([redacted])"))
            }
        }
    };
}

key_pair!(AnswerKey);
key_pair!(ReplyKey);

/// An X25519 key pair. x25519-dalek wipes the secret half on drop.
struct KeyPair {
    secret: PrivateKey,
    public: HpkePublicKey,
}

impl KeyPair {
    fn generate(rng: &mut impl CryptoRng) -> Self {
        let ikm = SecretBytes::<32>::random(rng);
        let (secret, public) = Kem::derive_keypair(ikm.expose());
        Self { secret, public }
    }
}

/// The node's side of a session with a client.
pub struct SealingSession {
    encapsulated: [u8; 32],
    key: SecretBytes<32>,
    next: AtomicU64,
}

impl SealingSession {
    /// Sets up a session with the client that owns `client_reply_public`. `info` binds cluster,
    /// node and client.
    ///
    /// # Errors
    /// [`AnswerError::Key`] if the client's key is of small order.
    pub fn new(
        answer_key: &AnswerKey,
        client_reply_public: &[u8; 32],
        info: &[u8],
        rng: &mut impl CryptoRng,
    ) -> Result<Self, AnswerError> {
        // Mode Auth proves to the client that the owner of the answer key has sealed.
        let mode = OpModeS::Auth((answer_key.0.secret.clone(), answer_key.0.public.clone()));
        let client = public_key(client_reply_public)?;
        let info = labelled(info);
        let (encapsulated, context) =
            setup_sender_with_rng::<HpkeAead, HkdfSha256, Kem>(&mode, &client, &info, rng)
                .map_err(|_| AnswerError::Key)?;
        // HPKE's own context must open messages in sequence, but answers arrive in any order. So an
        // exported key seals them (RFC 9180, §5.3).
        let key = export(|label, out| context.export(label, out))?;
        Ok(Self { encapsulated: encapsulated.to_bytes().into(), key, next: AtomicU64::new(0) })
    }

    /// Returns the encapsulated key, which identifies the session and which the client needs.
    #[must_use]
    pub fn encapsulated(&self) -> [u8; 32] {
        self.encapsulated
    }

    /// Seals an answer, and returns it with its counter, which the client needs. Concurrent calls
    /// get different counters.
    ///
    /// # Errors
    /// [`AnswerError::Exhausted`] after [`MAX_ANSWERS`].
    pub fn seal(&self, aad: &[u8], plaintext: &[u8]) -> Result<(u64, Vec<u8>), AnswerError> {
        // A repeated counter would be a repeated nonce, hence the atomic update.
        let counter = self
            .next
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |n| {
                (n < MAX_ANSWERS).then_some(n + 1)
            })
            .map_err(|_| AnswerError::Exhausted)?;
        let sealed = cipher(&self.key)
            .encrypt(&nonce(counter).into(), Payload { msg: plaintext, aad })
            .expect("an answer in memory is below the limit of ChaCha20-Poly1305");
        Ok((counter, sealed))
    }
}

/// The client's side of a session with a node.
pub struct OpeningSession {
    key: SecretBytes<32>,
}

impl OpeningSession {
    /// Joins the session that the node with `node_answer_public` set up with `encapsulated`.
    ///
    /// # Errors
    /// [`AnswerError::Key`] if one of the keys is of small order.
    pub fn new(
        reply_key: &ReplyKey,
        node_answer_public: &[u8; 32],
        encapsulated: &[u8; 32],
        info: &[u8],
    ) -> Result<Self, AnswerError> {
        // With another node's key the setup still succeeds, but no answer opens.
        let mode = OpModeR::Auth(public_key(node_answer_public)?);
        let encapsulated = EncappedKey::from_bytes(encapsulated).map_err(|_| AnswerError::Key)?;
        let info = labelled(info);
        let context = setup_receiver::<HpkeAead, HkdfSha256, Kem>(
            &mode,
            &reply_key.0.secret,
            &encapsulated,
            &info,
        )
        .map_err(|_| AnswerError::Key)?;
        Ok(Self { key: export(|label, out| context.export(label, out))? })
    }

    /// Decrypts an answer.
    ///
    /// # Errors
    /// [`AnswerError::Open`] for any invalid answer.
    pub fn open(&self, counter: u64, aad: &[u8], sealed: &[u8]) -> Result<Vec<u8>, AnswerError> {
        // A replayed answer opens again. That is harmless, because `aad` ties it to one request.
        cipher(&self.key)
            .decrypt(&nonce(counter).into(), Payload { msg: sealed, aad })
            .map_err(|_| AnswerError::Open)
    }
}

fn public_key(bytes: &[u8; 32]) -> Result<HpkePublicKey, AnswerError> {
    HpkePublicKey::from_bytes(bytes).map_err(|_| AnswerError::Key)
}

fn labelled(info: &[u8]) -> Vec<u8> {
    // The label has a fixed length, so `info` needs no length before it.
    [Label::ANSWER_INFO.as_bytes(), info].concat()
}

/// Exports the key that seals the answers of a session.
fn export(
    context: impl FnOnce(&[u8], &mut [u8]) -> Result<(), hpke::HpkeError>,
) -> Result<SecretBytes<32>, AnswerError> {
    let mut key = zeroize::Zeroizing::new([0; 32]);
    context(Label::ANSWER_KEY.as_bytes(), &mut key[..]).map_err(|_| AnswerError::Key)?;
    Ok(SecretBytes::new(*key))
}

fn cipher(key: &SecretBytes<32>) -> ChaCha20Poly1305 {
    ChaCha20Poly1305::new(key.expose().into())
}

pub(crate) fn nonce(counter: u64) -> [u8; 12] {
    let mut nonce = [0; 12];
    nonce[4..].copy_from_slice(&counter.to_be_bytes());
    nonce
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod vectors;
