//! Encryption to a shared key, which the client does locally.

use super::{Binding, Ciphertext, ciphertext::WRAPPED_LEN};
use crate::{
    SecretBytes, SecretScalar,
    group::{B2_TABLE, PointBytes, ScalarBytes},
    hash::{Label, hash},
};
use aes_gcm::{
    Aes256Gcm,
    aead::{AeadInOut, KeyInit},
};
use curve25519_dalek::{ristretto::RistrettoPoint, scalar::Scalar};
use rand_core::CryptoRng;
use zeroize::{Zeroize, Zeroizing};

/// Encapsulates a fresh payload key under the key of `binding`. Nodes see `label` and may decide by
/// it. `header` is any other public data that the ciphertext has to bind.
///
/// # Security
/// `r` and `s` are hashed from 64 fresh bytes, the payload key and all bound data. So a random
/// generator that repeats itself does not repeat `s` under two challenges, which would reveal `r`.
/// The payload key is as good as `rng`, and serves one payload only.
pub fn encapsulate(
    binding: &Binding<'_>,
    label: &[u8],
    header: &[u8],
    rng: &mut impl CryptoRng,
) -> (Ciphertext, SecretBytes<32>) {
    let payload_key = SecretBytes::<32>::random(rng);
    let seed = SecretBytes::<64>::random(rng);
    let nonce_seed = NonceSeed { binding, label, header, seed: &seed, payload_key: &payload_key };
    // r hides the payload key; s is the nonce of the proof that U and Ū have the same logarithm.
    let r = nonce_seed.scalar(0);
    let s = nonce_seed.scalar(1);
    let ciphertext = seal(binding, label, header, &r, &s, &payload_key);
    (ciphertext, payload_key)
}

/// The inputs from which the secret scalars of one encapsulation are hashed.
pub(super) struct NonceSeed<'a> {
    pub(super) binding: &'a Binding<'a>,
    pub(super) label: &'a [u8],
    pub(super) header: &'a [u8],
    pub(super) seed: &'a SecretBytes<64>,
    pub(super) payload_key: &'a SecretBytes<32>,
}

impl NonceSeed<'_> {
    /// Returns `r` for 0, `s` for 1, and a hybrid ciphertext's `K` for 2.
    pub(super) fn scalar(&self, which: u8) -> SecretScalar {
        // With all inputs in the hash, a repeated seed alone does not repeat the scalars.
        let parts: [&[u8]; 9] = [
            &[which],
            self.seed.expose(),
            self.payload_key.expose(),
            self.binding.fingerprint,
            self.binding.key,
            &self.binding.version,
            self.binding.public.bytes(),
            self.label,
            self.header,
        ];
        let wide = Zeroizing::new(hash(Label::TDH2_NONCE, &parts));
        // Reducing 512 bits mod ℓ leaves no measurable bias.
        SecretScalar::new(Scalar::from_bytes_mod_order_wide(&wide))
    }
}

/// Encapsulates with all random values given.
pub(super) fn seal(
    binding: &Binding<'_>,
    label: &[u8],
    header: &[u8],
    r: &SecretScalar,
    s: &SecretScalar,
    payload_key: &SecretBytes<32>,
) -> Ciphertext {
    // U = r·B, Ū = r·B2, W = s·B, W̄ = s·B2, and the shared point r·Y
    let (points, mut shared) = commitments(binding, r, s);
    let [u, u2, w, w2] = points;
    // wrap ‖ commitment = H(tdh2/dem, …, U, r·Y, label)
    let dem = binding.dem(&u, &shared, label);
    shared.zeroize();
    let mut commitment = [0; 32];
    commitment.copy_from_slice(&dem[32..]);
    let wrapped = wrap(&dem, header, payload_key);
    // The challenge does not cover z, so zeros can stand in for it.
    let mut ciphertext = Ciphertext { u, u2, w, w2, z: [0; 32], commitment, wrapped };
    // z = s + e·r, with the challenge e over all other fields
    let e = binding.challenge(label, header, &ciphertext);
    ciphertext.z = response(s, e, r);
    ciphertext
}

/// Returns `[U, Ū, W, W̄]` and `r·Y`, encoded, in constant time.
///
/// Every point is computed from half its scalar and doubled while it is encoded, so that all five
/// share one field inversion.
fn commitments(
    binding: &Binding<'_>,
    r: &SecretScalar,
    s: &SecretScalar,
) -> ([PointBytes; 4], PointBytes) {
    let half_r = SecretScalar::new(r.expose().div_by_2());
    let half_s = SecretScalar::new(s.expose().div_by_2());
    // Halves of U = r·B, Ū = r·B2, W = s·B, W̄ = s·B2 and r·Y.
    let mut halves = [
        half_r.public(),
        half_r.expose() * &*B2_TABLE,
        half_s.public(),
        half_s.expose() * &*B2_TABLE,
        half_r.expose() * binding.public.point(),
    ];
    let mut encoded = RistrettoPoint::double_and_compress_batch(&halves);
    // The last point, r·Y, opens the ciphertext.
    halves.zeroize();
    let points = [encoded[0].0, encoded[1].0, encoded[2].0, encoded[3].0];
    let shared = encoded[4].0;
    encoded.zeroize();
    (points, shared)
}

/// Returns `z = s + e·r`.
fn response(s: &SecretScalar, e: Scalar, r: &SecretScalar) -> ScalarBytes {
    (s.expose() + e * r.expose()).to_bytes()
}

/// Encrypts the payload key. The zero nonce is safe, because the wrapping key serves only this
/// ciphertext.
fn wrap(dem: &[u8; 64], header: &[u8], payload_key: &SecretBytes<32>) -> [u8; WRAPPED_LEN] {
    let mut wrapped = [0; WRAPPED_LEN];
    // The result is encrypted key (32 bytes) ‖ tag, with the header as associated data.
    let (body, tag) = wrapped.split_at_mut(32);
    body.copy_from_slice(payload_key.expose());
    tag.copy_from_slice(
        &wrapping_cipher(dem)
            .encrypt_inout_detached(&[0; 12].into(), header, body.into())
            .expect("32 bytes and a header in memory are far below the limits of AES-GCM"),
    );
    wrapped
}

/// Returns AES-256-GCM with the first half of the derived bytes as its key.
pub(super) fn wrapping_cipher(dem: &[u8; 64]) -> Aes256Gcm {
    let key: Zeroizing<[u8; 32]> = Zeroizing::new(std::array::from_fn(|i| dem[i]));
    Aes256Gcm::new((&*key).into())
}
