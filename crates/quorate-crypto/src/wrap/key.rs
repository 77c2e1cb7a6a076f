//! The one-time keys of wrappings, and the encryption under them.

use super::{Nonce, Scope, Wrapping};
use crate::{
    SecretBytes,
    group::PointBytes,
    hash::{Label, hash},
    subsets::Values,
    tdh2::OpenError,
};
use aes_gcm::{
    Aes256Gcm,
    aead::{AeadInOut, KeyInit},
};
use subtle::ConstantTimeEq;
use zeroize::{Zeroize, Zeroizing};

/// The length of a key commitment.
pub const COMMITMENT_LEN: usize = 32;

/// The length of a tag.
pub const TAG_LEN: usize = 16;

/// The ciphertext does not open.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the ciphertext was changed, or sealed under another key, nonce, context or other data")]
pub struct SealError;

/// The key for a single ciphertext, with a commitment to it.
pub struct OneTimeKey {
    key: SecretBytes<32>,
    commitment: Commitment,
    /// Whether the tag is a hash that commits to the key, since no proof covers a set's value.
    is_hybrid: bool,
}

/// It is wiped, because it also keys the tags of hybrid data without a header.
struct Commitment([u8; COMMITMENT_LEN]);

impl Drop for Commitment {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl OneTimeKey {
    pub(super) fn new(
        scope: &Scope<'_>,
        header: &[u8],
        nonce: &Nonce,
        shared: &PointBytes,
    ) -> Self {
        let parts: [&[u8]; 7] =
            [scope.fingerprint, scope.key, &scope.version, header, scope.context, nonce, shared];
        // key ‖ commitment = H(wrap/dem., fingerprint, key, version, header, context, nonce, N)
        Self::split(&Zeroizing::new(hash(Label::WRAP_DEM, &parts)), false)
    }

    pub(super) fn hybrid(
        scope: &Scope<'_>,
        Wrapping { header, nonce, .. }: &Wrapping<'_>,
        shared: &PointBytes,
        values: &Values,
    ) -> Self {
        let Scope { fingerprint, key, version, context } = scope;
        let parts: [&[u8]; 8] =
            [*fingerprint, key, version, header, context, nonce, shared, values.as_bytes()];
        Self::split(&Zeroizing::new(hash(Label::WRAP_HYBRID, &parts)), true)
    }

    fn split(wide: &[u8; 64], is_hybrid: bool) -> Self {
        let (key, commitment) = wide.split_at(32);
        Self {
            key: SecretBytes::new(std::array::from_fn(|i| key[i])),
            commitment: Commitment(std::array::from_fn(|i| commitment[i])),
            is_hybrid,
        }
    }

    /// Returns the commitment, to be stored with the ciphertext. With it a ciphertext opens under
    /// one key or none. It reveals nothing about the key.
    #[must_use]
    pub const fn commitment(&self) -> &[u8; COMMITMENT_LEN] {
        &self.commitment.0
    }

    /// Returns whether this is the key of a commitment, in constant time.
    #[must_use]
    pub fn has_commitment(&self, commitment: &[u8; COMMITMENT_LEN]) -> bool {
        self.commitment.0.ct_eq(commitment).into()
    }

    /// Returns whether this is a hybrid key that has sealed the ciphertext, in constant time.
    #[must_use]
    pub fn has_sealed(&self, other_data: &[u8], ciphertext: &[u8], tag: &[u8; TAG_LEN]) -> bool {
        self.is_hybrid && self.hybrid_tag(other_data, ciphertext).ct_eq(tag).into()
    }

    /// Returns the key if it matches the commitment.
    ///
    /// # Errors
    /// [`OpenError::Commitment`] if a partial was wrong, or if context, header or nonce differ from
    /// those at the encryption. The comparison takes constant time.
    pub fn committed(
        self,
        commitment: &[u8; COMMITMENT_LEN],
    ) -> Result<SecretBytes<32>, OpenError> {
        if self.has_commitment(commitment) { Ok(self.key) } else { Err(OpenError::Commitment) }
    }

    /// Returns the key, which must be used only once.
    #[must_use]
    pub fn into_key(self) -> SecretBytes<32> {
        self.key
    }

    /// Encrypts in place with AES-256-GCM and the zero nonce. The call consumes the key, since a
    /// second use would repeat the nonce.
    ///
    /// # Panics
    /// If the buffer is longer than the 64 GiB that AES-GCM permits.
    #[must_use]
    pub fn seal(self, other_data: &[u8], buffer: &mut [u8]) -> [u8; TAG_LEN] {
        let tag = self.encrypt(other_data, buffer);
        if self.is_hybrid { self.hybrid_tag(other_data, buffer) } else { tag }
    }

    /// Decrypts in place. Unless the key is hybrid, the partials must have been verified, because
    /// the tag does not commit to the key.
    ///
    /// # Errors
    /// [`SealError`]. The buffer is then unchanged.
    pub fn open(
        self,
        other_data: &[u8],
        buffer: &mut [u8],
        tag: &[u8; TAG_LEN],
    ) -> Result<(), SealError> {
        if self.is_hybrid {
            self.has_sealed(other_data, buffer, tag).then_some(()).ok_or(SealError)?;
            // Counter mode is its own inverse.
            self.encrypt(other_data, buffer);
            return Ok(());
        }
        // The nonce is zero because each key seals only one message.
        self.cipher()
            .decrypt_inout_detached(&[0; 12].into(), other_data, buffer.into(), tag.into())
            .map_err(|_| SealError)
    }

    fn encrypt(&self, other_data: &[u8], buffer: &mut [u8]) -> [u8; TAG_LEN] {
        self.cipher()
            .encrypt_inout_detached(&[0; 12].into(), other_data, buffer.into())
            .expect("what is wrapped is far below the limits of AES-GCM")
            .into()
    }

    /// Without a header the commitment is never stored, so it can serve as the key of the tag.
    fn hybrid_tag(&self, other_data: &[u8], ciphertext: &[u8]) -> [u8; TAG_LEN] {
        let wide = hash(Label::WRAP_TAG, &[&self.commitment.0, other_data, ciphertext]);
        std::array::from_fn(|i| wide[i])
    }

    fn cipher(&self) -> Aes256Gcm {
        Aes256Gcm::new(self.key.expose().into())
    }
}
