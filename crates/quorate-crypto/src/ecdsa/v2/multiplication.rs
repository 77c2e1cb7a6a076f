//! Turns an extension into additive shares of two products.
//!
//! Alice is the extension's sender, and has `a_1` and `a_2`. Bob ends with a random `χ`, and the two
//! with `c_i + d_i = a_i·χ`. This is Protocol 5.2 of DKLs23 with the corrections of Asharov (ePrint
//! 2026/976, Variant II): more transfers, a gadget `g` that is drawn after Alice's message, and a
//! challenge `θ` that covers the extension. A third input `a_3` is random, and hides the others in
//! `η`.
//!
//! ```text
//! Alice:  T0_j = H(q^j)   T1_j = H(q^j ⊕ Δ)   Q_j = T0_j − T1_j + a
//!         θ = (H(Q), 1)   η = ⟨θ, a⟩   μ = H(⟨θ, T0_j⟩ for all j)   g = H(Q, η, μ)
//!         c = −Σ g_j·T0_j
//! Bob:    D_j = H(t^j) + x_j·Q_j       μ must be H(⟨θ, D_j⟩ − x_j·η for all j)
//!         χ = Σ g_j·x_j                d = Σ g_j·D_j
//! ```

use super::{
    extension::{Chosen, Rows, TRANSFERS},
    stream::{Stream, scratch},
};
use crate::{
    ecdsa::arithmetic::{Arithmetic, decode_scalar, encode_scalar},
    hash::{Label, hash32},
};
use elliptic_curve::Field;
use subtle::{Choice, ConditionallySelectable, ConstantTimeEq};
use zeroize::Zeroizing;

/// The length of Alice's message: `Q`, `η` and `μ`.
pub(in crate::ecdsa) const MULTIPLICATION_LEN: usize = CORRECTIONS_LEN + 64;

const CORRECTIONS_LEN: usize = TRANSFERS * 3 * 32;

type Triples<C> = Zeroizing<Vec<[<C as elliptic_curve::CurveArithmetic>::Scalar; 3]>>;

/// Bob's outputs.
pub(super) struct Products<C: Arithmetic> {
    pub(super) chi: Zeroizing<C::Scalar>,
    pub(super) d: Zeroizing<[C::Scalar; 2]>,
}

/// Appends Alice's message, and returns `c`.
pub(super) fn multiply<C: Arithmetic>(
    rows: &Rows,
    delta: u128,
    a: &[C::Scalar; 3],
    letter: &mut Vec<u8>,
) -> Zeroizing<[C::Scalar; 2]> {
    let t_0 = pads::<C>(rows, 0);
    let start = letter.len();
    for (t_0, t_1) in t_0.iter().zip(&*pads::<C>(rows, delta)) {
        for i in 0..3 {
            letter.extend_from_slice(&encode_scalar::<C>(&(t_0[i] - t_1[i] + a[i])));
        }
    }
    let challenge = Challenge::<C>::new(rows, &letter[start..]);
    letter.extend(encode_scalar::<C>(&challenge.times(a)));
    letter.extend(challenge.digest(t_0.iter().map(|t_0| challenge.times(t_0))));
    let gadget = challenge.gadget(&letter[start + CORRECTIONS_LEN..]);
    Zeroizing::new(weigh::<C>(&gadget, &t_0).map(|sum| -sum))
}

/// Returns Bob's outputs, or `None` if Alice has lied.
pub(super) fn receive<C: Arithmetic>(
    chosen: &Chosen,
    message: &[u8; MULTIPLICATION_LEN],
) -> Option<Products<C>> {
    let (corrections, proof) = message.split_at(CORRECTIONS_LEN);
    let [eta, mu] = proof.as_chunks().0 else { return None };
    let eta = decode_scalar::<C>(eta)?;
    let mut d = pads::<C>(&chosen.rows, 0);
    let q = corrections.as_chunks::<32>().0.as_chunks::<3>().0;
    for ((d_j, q_j), x_j) in d.iter_mut().zip(q).zip(chosen.choices()) {
        for (d, q) in d_j.iter_mut().zip(q_j) {
            *d += times_bit::<C>(&decode_scalar::<C>(q)?, x_j);
        }
    }
    let challenge = Challenge::<C>::new(&chosen.rows, corrections);
    let checks = d.iter().zip(chosen.choices());
    let checks = checks.map(|(d_j, x_j)| challenge.times(d_j) - times_bit::<C>(&eta, x_j));
    if !bool::from(challenge.digest(checks).ct_eq(mu)) {
        return None;
    }
    let gadget = challenge.gadget(proof);
    let chi = gadget.iter().zip(chosen.choices()).map(|(g_j, x_j)| times_bit::<C>(g_j, x_j)).sum();
    Some(Products { chi: Zeroizing::new(chi), d: weigh::<C>(&gadget, &d) })
}

/// Hashes each row, plus `offset`, to three scalars.
fn pads<C: Arithmetic>(rows: &Rows, offset: u128) -> Triples<C> {
    let scratch = &mut scratch();
    let pads = rows.rows.iter().enumerate().map(|(j, row)| {
        Stream::indexed(&rows.transcript, j, &(row ^ offset).to_le_bytes()).scalars::<C, 3>(scratch)
    });
    Zeroizing::new(pads.collect())
}

fn times_bit<C: Arithmetic>(scalar: &C::Scalar, bit: Choice) -> C::Scalar {
    C::Scalar::conditional_select(&Field::ZERO, scalar, bit)
}

/// Returns `Σ g_j·rows_j` for the first two columns.
fn weigh<C: Arithmetic>(gadget: &[C::Scalar], rows: &Triples<C>) -> Zeroizing<[C::Scalar; 2]> {
    let sum = |i: usize| gadget.iter().zip(rows.iter()).map(|(g_j, row)| *g_j * row[i]).sum();
    Zeroizing::new([sum(0), sum(1)])
}

struct Challenge<C: Arithmetic> {
    hash: [u8; 32],
    theta: [C::Scalar; 2],
}

impl<C: Arithmetic> Challenge<C> {
    fn new(rows: &Rows, corrections: &[u8]) -> Self {
        let hash = hash32(Label::ECDSA_PRODUCT, &[&rows.transcript, corrections]);
        let theta = Stream::new(Label::ECDSA_PRODUCT, &[&hash]).scalars::<C, 2>(&mut scratch());
        Self { hash, theta }
    }

    fn times(&self, row: &[C::Scalar; 3]) -> C::Scalar {
        self.theta[0] * row[0] + self.theta[1] * row[1] + row[2]
    }

    fn digest(&self, checks: impl Iterator<Item = C::Scalar>) -> [u8; 32] {
        let mut bytes = Zeroizing::new(Vec::with_capacity(TRANSFERS));
        bytes.extend(checks.map(|check| encode_scalar::<C>(&check)));
        hash32(Label::ECDSA_PRODUCT_CHECK, &[&self.hash, bytes.as_flattened()])
    }

    /// Alice may guess some of Bob's bits. She has chosen which before `g` is known.
    fn gadget(&self, proof: &[u8]) -> Vec<C::Scalar> {
        let mut stream = Stream::new(Label::ECDSA_GADGET, &[&self.hash, proof]);
        let scratch = &mut scratch();
        (0..TRANSFERS / 4).flat_map(|_| stream.scalars::<C, 4>(scratch)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ecdsa::v2::{base::tests::pair, extension};
    use p256::{NistP256, Scalar};

    fn extended() -> (Chosen, Rows, u128) {
        let [bob, alice] = pair(3);
        let mut message = Vec::new();
        let coins = &mut Stream::new(Label::ECDSA_COINS, &[]);
        let chosen = extension::choose(&bob, &[5; 32], coins, &mut message);
        let rows = extension::receive(&alice, &[5; 32], &message.try_into().unwrap()).unwrap();
        (chosen, rows, alice.delta)
    }

    fn check_products<C: Arithmetic>() {
        let (chosen, rows, delta) = extended();
        let a = [-C::Scalar::from(1), C::Scalar::from(0), C::Scalar::from(77)];
        let mut message = Vec::new();
        let c = multiply::<C>(&rows, delta, &a, &mut message);
        let Products { chi, d } = receive::<C>(&chosen, &message.try_into().unwrap()).unwrap();
        assert!(!bool::from(chi.is_zero()));
        assert_eq!([c[0] + d[0], c[1] + d[1]], [a[0] * *chi, a[1] * *chi]);
    }

    #[test]
    fn shares_add_up_to_the_products() {
        check_products::<NistP256>();
        check_products::<k256::Secp256k1>();
    }

    /// Each message would pass if its number were reduced: it is zero, or Bob's bit there is.
    #[test]
    fn numbers_beyond_the_order_are_refused() {
        let (chosen, rows, delta) = extended();
        let takes = |message: &[u8]| receive::<NistP256>(&chosen, message.try_into().unwrap());
        let mut order = encode_scalar::<NistP256>(&-Scalar::ONE);
        order[31] += 1;
        let mut honest = Vec::new();
        multiply::<NistP256>(&rows, delta, &[Scalar::ZERO; 3], &mut honest);
        let mut message = honest.clone();
        assert!(takes(&message).is_some());
        message[CORRECTIONS_LEN..][..32].copy_from_slice(&order);
        assert!(takes(&message).is_none(), "η");

        let t_0 = pads::<NistP256>(&rows, 0);
        let j = chosen.choices().position(|x_j| !bool::from(x_j)).unwrap();
        for (correction, is_scalar) in [([0; 32], true), (order, false)] {
            let mut message = honest[..CORRECTIONS_LEN].to_vec();
            message[96 * j..][..32].copy_from_slice(&correction);
            let challenge = Challenge::<NistP256>::new(&rows, &message);
            message.extend([0; 32]);
            message.extend(challenge.digest(t_0.iter().map(|t_0| challenge.times(t_0))));
            assert_eq!(takes(&message).is_some(), is_scalar);
        }
    }

    /// Alice uses another input in one row, and proves as if Bob's bit there were 0.
    #[test]
    fn changed_row_is_caught_or_has_no_effect() {
        let (chosen, rows, delta) = extended();
        let a = [5_u64, 6, 7].map(Scalar::from);
        let t_0 = pads::<NistP256>(&rows, 0);
        let mut chis = Vec::new();
        for (j, x_j) in chosen.choices().enumerate().take(16) {
            let mut message = Vec::new();
            multiply::<NistP256>(&rows, delta, &a, &mut message);
            message.truncate(CORRECTIONS_LEN);
            message[96 * j + 31] ^= 1;
            let challenge = Challenge::<NistP256>::new(&rows, &message);
            message.extend(encode_scalar::<NistP256>(&challenge.times(&a)));
            message.extend(challenge.digest(t_0.iter().map(|t_0| challenge.times(t_0))));
            let sums = weigh::<NistP256>(&challenge.gadget(&message[CORRECTIONS_LEN..]), &t_0);
            let products = receive::<NistP256>(&chosen, &message.try_into().unwrap());
            assert_eq!(products.is_none(), bool::from(x_j), "row {j}");
            if let Some(Products { chi, d }) = products {
                assert_eq!(d[0] - sums[0], a[0] * *chi);
                // Each choice of a row leads to another gadget.
                assert!(!chis.contains(&*chi));
                chis.push(*chi);
            }
        }
        assert!(chis.len() > 1);
    }
}
