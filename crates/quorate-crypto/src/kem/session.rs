//! One capsule for all answers of a node to a client's process.

use super::{Capsule, PublicKey, SecretKey, cipher, derive};
use crate::{
    IdentityKey, SecretBytes,
    answer::nonce,
    hash::{Label, hash32},
};
use chacha20poly1305::aead::Aead;
use rand_core::CryptoRng;
use std::sync::atomic::{AtomicU64, Ordering};
use zeroize::Zeroizing;

/// The node's side.
pub struct SealingSession {
    capsule: Capsule,
    key: SecretBytes<32>,
    next: AtomicU64,
}

impl SealingSession {
    /// Encapsulates to the client's key. `occasion` differs for each session.
    ///
    /// # Security
    /// The client learns the coins. So they are hashed with the node's seed, the key and the
    /// occasion: a generator that repeats itself then opens no other session.
    pub fn new(
        client: &PublicKey,
        node: &IdentityKey,
        occasion: &[u8],
        rng: &mut impl CryptoRng,
    ) -> Self {
        let (fresh, seed) = (SecretBytes::<32>::random(rng), node.seed());
        let parts: [&[u8]; 4] = [fresh.expose(), &seed[..], client.as_bytes(), occasion];
        let coins = derive(Label::KEM_COINS, &parts);
        let (capsule, secret) = client.encapsulate(&coins);
        Self { key: session_key(&secret, &capsule), capsule, next: AtomicU64::new(0) }
    }

    /// Returns the capsule, which identifies the session.
    #[must_use]
    pub fn capsule(&self) -> &Capsule {
        &self.capsule
    }

    /// Seals an answer, and returns it with its counter.
    ///
    /// # Panics
    /// For more than 256 GiB.
    pub fn seal(&self, plaintext: &[u8]) -> (u64, Vec<u8>) {
        let counter = self.next.fetch_add(1, Ordering::Relaxed);
        let sealed = cipher(&self.key).encrypt(&nonce(counter).into(), plaintext);
        (counter, sealed.expect("the cipher takes 256 GiB"))
    }
}

/// The client's side.
pub struct OpeningSession(SecretBytes<32>);

impl OpeningSession {
    /// Joins the session of a capsule.
    #[must_use]
    pub fn new(key: &SecretKey, capsule: &Capsule) -> Self {
        Self(session_key(&key.decapsulate(capsule), capsule))
    }

    /// Opens an answer.
    #[must_use]
    pub fn open(&self, counter: u64, sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        cipher(&self.0).decrypt(&nonce(counter).into(), sealed).ok().map(Zeroizing::new)
    }
}

/// Returns the name by which both sides refer to a session, in place of its capsule.
#[must_use]
pub fn session_name(capsule: &Capsule) -> [u8; 32] {
    hash32(Label::ANSWER_SESSION, &[capsule])
}

fn session_key(secret: &SecretBytes<32>, capsule: &Capsule) -> SecretBytes<32> {
    derive(Label::KEM_SESSION, &[secret.expose(), capsule])
}
