//! Hybrid ciphertexts: a second key `K` is shared among the seats, each share under that seat's
//! ML-KEM key, and enters the hash beside `r·Y` (`docs/protocol/hybrid.md`).
//!
//! The ciphertext's proof covers all capsules. A mask binds label and `U`, so a capsule that is
//! copied into another ciphertext gives a node's answer no meaning.

use super::{
    Binding, Ciphertext, Combiner, OpenError, Verified,
    seal::{NonceSeed, seal},
};
use crate::{
    SecretBytes, SecretScalar, ShareIndex,
    group::PointBytes,
    hash::{Label, hash_to_scalar, hash32},
    kem::{self, CAPSULE_LEN, Capsule},
    seats::MAX_SEATS,
    sharing::lagrange_at_zero,
    subsets::Sharing,
};
use curve25519_dalek::Scalar;
use rand_core::CryptoRng;
use zeroize::Zeroizing;

/// The bytes for one seat: a capsule and a masked share.
pub const SLOT_LEN: usize = CAPSULE_LEN + 32;
/// The most bytes for all seats.
pub const MAX_SLOTS_LEN: usize = MAX_SEATS * SLOT_LEN;

/// The bytes for one seat.
pub type Slot = [u8; SLOT_LEN];

/// Returns the header under which TDH2 verifies and opens a hybrid ciphertext.
#[must_use]
pub fn bound_header(header: &[u8], slots: &[u8]) -> Vec<u8> {
    [header, &hash32(Label::TDH2_SEATS, &[slots])].concat()
}

/// Does what [`super::encapsulate`] does, for a hybrid key. Also returns the slots of all seats.
pub fn encapsulate(
    binding: &Binding<'_>,
    sharing: &Sharing,
    label: &[u8],
    header: &[u8],
    rng: &mut impl CryptoRng,
) -> (Ciphertext, Vec<u8>, SecretBytes<32>) {
    let (payload_key, seed) = (SecretBytes::<32>::random(rng), SecretBytes::<64>::random(rng));
    // The seats' keys change the challenge, so they must change the proof's nonce too.
    let keyed = bound_header(header, &sharing.to_bytes());
    let nonces =
        NonceSeed { binding, label, header: &keyed, seed: &seed, payload_key: &payload_key };
    let [r, s, key] = [0, 1, 2].map(|which| nonces.scalar(which));
    let sender = Sender { place: Place { binding, label, u: &r.public().compress().0 }, sharing };
    let seats = 0..sharing.seat_keys().len();
    let slots: Vec<u8> = seats.flat_map(|seat| sender.slot(&key, seat).0).collect();
    let header = bound_header(header, &slots);
    let ciphertext = seal(&binding.with_second(&key), label, &header, &r, &s, &payload_key);
    (ciphertext, slots, payload_key)
}

/// Returns a seat's share of `K`. The slot must be that of the verified ciphertext.
#[must_use]
pub fn share(
    binding: &Binding<'_>,
    label: &[u8],
    verified: &Verified,
    (seat, slot): (usize, &Slot),
    key: &kem::SecretKey,
) -> [u8; 32] {
    let capsule: Capsule = std::array::from_fn(|at| slot[at]);
    let masked = Scalar::from_bytes_mod_order(std::array::from_fn(|at| slot[CAPSULE_LEN + at]));
    let place = Place { binding, label, u: verified.u.bytes() };
    (masked - *place.mask(seat, &capsule, &key.decapsulate(&capsule))).to_bytes()
}

/// The coefficients of `t` seats. One serves a whole batch.
#[derive(Clone, Debug)]
pub struct SeatCombiner(Vec<Scalar>);

impl SeatCombiner {
    /// Returns `None` for a repeated seat.
    #[must_use]
    pub fn new(seats: &[usize]) -> Option<Self> {
        let index = |seat: &usize| ShareIndex::new(u16::try_from(seat + 1).ok()?).ok();
        let indices: Vec<_> = seats.iter().map(index).collect::<Option<_>>()?;
        lagrange_at_zero(&indices).ok().map(Self)
    }

    /// Interpolates `K` from shares in the order of the seats; `None` if one is no scalar.
    #[must_use]
    pub fn key(&self, shares: &[[u8; 32]]) -> Option<SecretScalar> {
        let mut sum = Zeroizing::new(Scalar::ZERO);
        for (weight, share) in self.0.iter().zip(shares) {
            *sum += weight * SecretScalar::from_bytes(share)?.expose();
        }
        Some(SecretScalar::new(*sum))
    }
}

impl Combiner {
    /// Does what [`Self::open`] does, with `K` and the [bound header](bound_header).
    ///
    /// # Errors
    /// [`OpenError`]. A wrong `K` gives [`OpenError::Commitment`].
    pub fn open_hybrid(
        &self,
        binding: &Binding<'_>,
        label: &[u8],
        header: &[u8],
        ciphertext: &Ciphertext,
        (partials, key): (&[PointBytes], &SecretScalar),
    ) -> Result<SecretBytes<32>, OpenError> {
        self.open(&binding.with_second(key), label, header, ciphertext, partials)
    }
}

/// Returns the share that an honest seat answers, given the `K` that opens the ciphertext. Returns
/// `None` if the sender has filled that slot wrongly: then no answer proves a lie.
#[must_use]
pub fn expected_share(
    binding: &Binding<'_>,
    label: &[u8],
    (ciphertext, key): (&Ciphertext, &SecretScalar),
    sharing: &Sharing,
    (seat, slot): (usize, &Slot),
) -> Option<Zeroizing<[u8; 32]>> {
    sharing.seat_keys().get(seat)?;
    let sender = Sender { place: Place { binding, label, u: &ciphertext.u }, sharing };
    let (expected, share) = sender.slot(key, seat);
    (expected == *slot).then(|| Zeroizing::new(share.to_bytes()))
}

/// What a mask binds beside its seat and capsule.
struct Place<'a> {
    binding: &'a Binding<'a>,
    label: &'a [u8],
    u: &'a PointBytes,
}

impl Place<'_> {
    fn mask(&self, seat: usize, capsule: &Capsule, secret: &SecretBytes<32>) -> Zeroizing<Scalar> {
        let Binding { fingerprint, key, version, .. } = self.binding;
        let parts: [&[u8]; 8] = [
            secret.expose(),
            capsule,
            *fingerprint,
            key,
            version,
            &[seat as u8],
            self.label,
            self.u,
        ];
        Zeroizing::new(hash_to_scalar(Label::SUBSET_MASK, &parts))
    }
}

/// Fills slots. They depend on `K` alone, so whoever opens the ciphertext can fill them again.
struct Sender<'a> {
    place: Place<'a>,
    sharing: &'a Sharing,
}

impl Sender<'_> {
    /// Returns a seat's slot, and its share.
    fn slot(&self, key: &SecretScalar, seat: usize) -> (Slot, Zeroizing<Scalar>) {
        let (bytes, x) = (key.to_bytes(), Scalar::from(seat as u64 + 1));
        let mut share = Zeroizing::new(Scalar::ZERO);
        for power in (1..self.sharing.layout().threshold() as u8).rev() {
            *share = (*share + hash_to_scalar(Label::SUBSET_COEFFICIENT, &[&*bytes, &[power]])) * x;
        }
        *share += key.expose();
        let coins = kem::derive(Label::SUBSET_COINS, &[&*bytes, &[seat as u8]]);
        let (capsule, secret) = self.sharing.seat_keys()[seat].encapsulate(&coins);
        let masked = *share + *self.place.mask(seat, &capsule, &secret);
        let mut slot = [0; SLOT_LEN];
        slot[..CAPSULE_LEN].copy_from_slice(&capsule);
        slot[CAPSULE_LEN..].copy_from_slice(masked.as_bytes());
        (slot, share)
    }
}
