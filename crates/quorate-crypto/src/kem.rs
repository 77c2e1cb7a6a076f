//! ML-KEM-768 (FIPS 203), and the boxes and sessions that are sealed with it.
//!
//! `aws-lc-rs` decapsulates. It can neither expand a seed nor encapsulate with given coins, so
//! `ml-kem` does those.

mod session;

pub use session::{OpeningSession, SealingSession, session_name};

use crate::{
    IdentityKey, SecretBytes,
    hash::{Label, hash},
};
use aws_lc_rs::kem::{DecapsulationKey, ML_KEM_768};
use chacha20poly1305::{ChaCha20Poly1305, KeyInit, aead::Aead};
use ml_kem::{DecapsulationKey768, EncapsulationKey768, KeyExport};
use rand_core::CryptoRng;
use std::{fmt, sync::Arc};
use zeroize::{Zeroize, Zeroizing};

/// The length of a [`PublicKey`].
pub const KEY_LEN: usize = 1184;
/// The length of a capsule.
pub const CAPSULE_LEN: usize = 1088;
/// The bytes by which a box is longer than its content.
pub const BOX_OVERHEAD: usize = CAPSULE_LEN + 16;

/// The seed `d ‖ z` of a key pair.
pub type Seed = SecretBytes<64>;
/// An encapsulated secret.
pub type Capsule = [u8; CAPSULE_LEN];

/// Draws the seed of a one-time key pair.
///
/// # Security
/// It is hedged with the owner's seed, which no point reveals. A share would be no hedge here.
pub fn draw_seed(owner: &IdentityKey, occasion: &[u8], rng: &mut impl CryptoRng) -> Seed {
    let fresh = SecretBytes::<32>::random(rng);
    Seed::new(hash(Label::KEM_SEED, &[fresh.expose(), &owner.seed()[..], occasion]))
}

/// An encapsulation key. Cheap to clone.
#[derive(Clone)]
pub struct PublicKey(Arc<([u8; KEY_LEN], EncapsulationKey768)>);

impl PublicKey {
    /// Decodes a key; `None` for another length, and if it fails the modulus check of FIPS 203.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let bytes: [u8; KEY_LEN] = bytes.try_into().ok()?;
        let key = EncapsulationKey768::new(&bytes.into()).ok()?;
        Some(Self(Arc::new((bytes, key))))
    }

    /// Returns the encoding.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8; KEY_LEN] {
        &self.0.0
    }

    /// Seals bytes to this key, for one `context`.
    ///
    /// # Security
    /// The coins are hashed from fresh bytes and the content, so a generator that repeats itself
    /// does not seal two contents under one key.
    ///
    /// # Panics
    /// For more than 256 GiB.
    pub fn seal(&self, context: &[u8], content: &[u8], rng: &mut impl CryptoRng) -> Vec<u8> {
        let fresh = SecretBytes::<32>::random(rng);
        let coins = derive(Label::KEM_COINS, &[fresh.expose(), context, content]);
        let (capsule, secret) = self.encapsulate(&coins);
        let key = derive(Label::KEM_BOX, &[secret.expose(), context]);
        let sealed = cipher(&key).encrypt(&[0; 12].into(), content);
        [&capsule[..], &sealed.expect("the cipher takes 256 GiB")].concat()
    }

    /// `ML-KEM.Encaps_internal`. The coins must be secret and uniform.
    pub(crate) fn encapsulate(&self, coins: &SecretBytes<32>) -> (Capsule, SecretBytes<32>) {
        let (capsule, mut shared) = self.0.1.encapsulate_deterministic(coins.expose().into());
        let secret = SecretBytes::new(shared.0);
        shared.0.zeroize();
        (capsule.0, secret)
    }
}

impl PartialEq for PublicKey {
    fn eq(&self, other: &Self) -> bool {
        self.as_bytes() == other.as_bytes()
    }
}

impl Eq for PublicKey {}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "kem::PublicKey({:02x}{:02x}…)", self.0.0[0], self.0.0[1])
    }
}

/// A key pair. It is wiped on drop and never printed.
pub struct SecretKey {
    secret: DecapsulationKey,
    public: PublicKey,
}

impl SecretKey {
    /// Expands a seed.
    ///
    /// # Panics
    /// Never: any 64 bytes are a key.
    #[must_use]
    #[expect(deprecated, reason = "aws-lc-rs reads only the expanded form")]
    pub fn from_seed(seed: &Seed) -> Self {
        use ml_kem::ExpandedKeyEncoding;
        let key = DecapsulationKey768::from_seed((*seed.expose()).into());
        let mut expanded = key.to_expanded_bytes();
        let secret = DecapsulationKey::new(&ML_KEM_768, &expanded);
        expanded.0.zeroize();
        let public = key.encapsulation_key().clone();
        Self {
            secret: secret.expect("both libraries follow FIPS 203"),
            public: PublicKey(Arc::new((public.to_bytes().0, public))),
        }
    }

    /// Returns the public half.
    #[must_use]
    pub fn public(&self) -> &PublicKey {
        &self.public
    }

    /// Opens what [`PublicKey::seal`] has sealed.
    #[must_use]
    pub fn open(&self, context: &[u8], sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let (capsule, sealed) = sealed.split_first_chunk()?;
        let key = derive(Label::KEM_BOX, &[self.decapsulate(capsule).expose(), context]);
        cipher(&key).decrypt(&[0; 12].into(), sealed).ok().map(Zeroizing::new)
    }

    /// A capsule for another key gives an unrelated secret.
    pub(crate) fn decapsulate(&self, capsule: &Capsule) -> SecretBytes<32> {
        let shared = self.secret.decapsulate(capsule[..].into());
        let shared = shared.expect("ML-KEM rejects a capsule of the right length only implicitly");
        SecretBytes::new(std::array::from_fn(|at| shared.as_ref()[at]))
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("kem::SecretKey([redacted])")
    }
}

/// Returns `H32` of secret parts.
pub(crate) fn derive(label: Label, parts: &[&[u8]]) -> SecretBytes<32> {
    let wide = Zeroizing::new(hash(label, parts));
    SecretBytes::new(std::array::from_fn(|at| wide[at]))
}

fn cipher(key: &SecretBytes<32>) -> ChaCha20Poly1305 {
    ChaCha20Poly1305::new(key.expose().into())
}
