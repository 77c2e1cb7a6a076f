//! Base oblivious transfers over ristretto255, in one message from each side.
//!
//! This is the endemic OT of Masny and Rindal (ePrint 2019/706). All transfers share the sender's
//! point, and each output hashes its number, as McQuoid, Rosulek and Roy require of a batch (ePrint
//! 2021/682). With choice `c`:
//!
//! ```text
//! sender:    A = a·G
//! receiver:  r_{1−c} random,  r_c = b·G − H(c, r_{1−c})
//! seed_x = H(x, a·(r_x + H(x, r_{1−x})))          the receiver has seed_c = H(c, b·A)
//! ```
//!
//! An *offer* has one side's messages for both directions, and needs no secrecy. The outputs are
//! bytes, so they serve keys of any curve.

use super::stream::Stream;
use crate::{
    group::{PointBytes, decode_point, encode_point, times_batch},
    hash::{Label, hash, hash32},
    secret::SecretScalar,
};
use curve25519_dalek::{RistrettoPoint, Scalar, ristretto::RistrettoBasepointTable};
use subtle::{Choice, ConditionallySelectable};
use zeroize::{ZeroizeOnDrop, Zeroizing};

/// The number of transfers in each direction: the computational security parameter.
pub(in crate::ecdsa) const BASE_TRANSFERS: usize = 128;
/// The length of an offer: `A`, then `r_0 ‖ r_1` for each transfer.
pub(in crate::ecdsa) const OFFER_LEN: usize = 32 + 64 * BASE_TRANSFERS;

/// The secrets behind an offer.
#[derive(ZeroizeOnDrop)]
pub(super) struct OfferSecrets {
    a: Scalar,
    /// The choices, of which bit `i` belongs to transfer `i`.
    delta: u128,
    b: Vec<Scalar>,
}

/// One side's outputs of both directions.
#[derive(ZeroizeOnDrop)]
pub(in crate::ecdsa) struct Seeds {
    /// Both seeds of each transfer that this side has sent.
    pub(super) sent: Vec<[[u8; 32]; 2]>,
    pub(super) delta: u128,
    /// The chosen seed of each transfer that this side has received.
    pub(super) received: Vec<[u8; 32]>,
}

/// An offer, with the identifier of the direction from its author to its reader.
#[derive(Clone, Copy)]
pub(super) struct Routed<'a> {
    pub(super) route: &'a [u8; 32],
    pub(super) offer: &'a [u8],
}

impl OfferSecrets {
    /// Returns an offer with its secrets, in constant time.
    pub(super) fn draw(route: &[u8; 32], coins: &mut Stream) -> (Self, Vec<u8>) {
        let mut scalar = || Scalar::from_bytes_mod_order_wide(&coins.bytes());
        let (a, b) = (scalar(), (0..BASE_TRANSFERS).map(|_| scalar()).collect());
        let secrets = Self { a, b, delta: u128::from_le_bytes(*coins.bytes()) };
        let point = encode_point(&RistrettoPoint::mul_base(&secrets.a));
        let domain = mask_domain(route, &point);
        let mut offer = point.to_vec();
        for (i, b) in secrets.b.iter().enumerate() {
            let choice = bit(secrets.delta, i);
            let mut other = encode_point(&RistrettoPoint::from_uniform_bytes(&coins.bytes()));
            let mask = mask(&domain, i, choice, &other);
            let mut chosen = encode_point(&(RistrettoPoint::mul_base(b) - mask));
            for (r_0, r_1) in chosen.iter_mut().zip(&mut other) {
                u8::conditional_swap(r_0, r_1, Choice::from(choice));
            }
            offer.extend(chosen.iter().chain(&other));
        }
        (secrets, offer)
    }

    /// Returns the seeds, or `None` if the peer's offer is no list of points.
    pub(super) fn complete(&self, own: Routed<'_>, peer: Routed<'_>) -> Option<Seeds> {
        if peer.offer.len() != OFFER_LEN {
            return None;
        }
        let (peer_point, choices) = peer.offer.as_chunks::<32>().0.split_first()?;
        let table = Box::new(RistrettoBasepointTable::create(&decode_point(peer_point).ok()?));
        let domain = mask_domain(peer.route, peer_point);
        let mut points = Vec::with_capacity(choices.len());
        for (i, [r_0, r_1]) in choices.as_chunks().0.iter().enumerate() {
            points.push(decode_point(r_0).ok()? + mask(&domain, i, 0, r_1));
            points.push(decode_point(r_1).ok()? + mask(&domain, i, 1, r_0));
        }

        let sending = seed_domain(own, peer);
        let shared = Zeroizing::new(times_batch(&SecretScalar::new(self.a), points.iter()));
        let sent = shared.as_chunks().0.iter().enumerate();
        let sent =
            sent.map(|(i, [x_0, x_1])| [seed(&sending, i, 0, x_0), seed(&sending, i, 1, x_1)]);

        let receiving = seed_domain(peer, own);
        let received = self.b.iter().enumerate().map(|(i, b)| {
            let shared = Zeroizing::new(encode_point(&Zeroizing::new(&*table * b)));
            seed(&receiving, i, bit(self.delta, i), &shared)
        });
        Some(Seeds { sent: sent.collect(), delta: self.delta, received: received.collect() })
    }
}

/// Returns bit `i` as 0 or 1.
pub(super) const fn bit(bits: u128, i: usize) -> u8 {
    (bits >> i) as u8 & 1
}

/// The receiver's own point `A` makes the domain of each of its offers a new one.
fn mask_domain(route: &[u8; 32], point: &PointBytes) -> [u8; 32] {
    hash32(Label::ECDSA_BASE_MASK, &[route, point])
}

fn mask(domain: &[u8; 32], i: usize, choice: u8, other: &PointBytes) -> RistrettoPoint {
    let parts = [&domain[..], &[i as u8, choice], other];
    RistrettoPoint::from_uniform_bytes(&hash(Label::ECDSA_BASE_MASK, &parts))
}

fn seed_domain(sender: Routed<'_>, receiver: Routed<'_>) -> [u8; 32] {
    hash32(Label::ECDSA_BASE_SEED, &[sender.route, sender.offer, receiver.offer])
}

fn seed(domain: &[u8; 32], i: usize, choice: u8, shared: &PointBytes) -> [u8; 32] {
    hash32(Label::ECDSA_BASE_SEED, &[domain, &[i as u8, choice], shared, b"seed"])
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Returns both sides of a pair.
    pub(in crate::ecdsa) fn pair(coins: u8) -> [Seeds; 2] {
        let routes = [[1; 32], [2; 32]];
        let coins = &mut Stream::new(Label::ECDSA_COINS, &[&[coins]]);
        let sides = routes.each_ref().map(|route| OfferSecrets::draw(route, coins));
        let routed = |i: usize| Routed { route: &routes[i], offer: &sides[i].1 };
        [0, 1].map(|i| sides[i].0.complete(routed(i), routed(1 - i)).unwrap())
    }

    #[test]
    fn receiver_gets_the_chosen_seed_alone() {
        let sides = pair(0);
        for [sender, receiver] in [[&sides[0], &sides[1]], [&sides[1], &sides[0]]] {
            assert!((40..88).contains(&receiver.delta.count_ones()));
            assert_eq!(receiver.received.len(), BASE_TRANSFERS);
            for (i, (both, got)) in sender.sent.iter().zip(&receiver.received).enumerate() {
                let choice = usize::from(bit(receiver.delta, i));
                assert_eq!((both[choice] == *got, both[1 - choice] == *got), (true, false));
            }
        }
    }

    #[test]
    fn one_bad_point_or_length_spoils_an_offer() {
        let route = &[1; 32];
        let (secrets, offer) = OfferSecrets::draw(route, &mut Stream::new(Label::ECDSA_COINS, &[]));
        let own = Routed { route, offer: &offer };
        let takes = |offer: &[u8]| secrets.complete(own, Routed { route, offer }).is_some();
        assert!(takes(&offer));
        assert!(!takes(&offer[..OFFER_LEN - 64]) && !takes(&[&offer[..], &offer[..64]].concat()));
        // `A`, the first `r_0` and the last `r_1`, each as the identity and as no point.
        for (at, byte) in [0, 32, OFFER_LEN - 32].into_iter().flat_map(|at| [(at, 0), (at, 0xff)]) {
            let mut changed = offer.clone();
            changed[at..at + 32].fill(byte);
            assert!(!takes(&changed), "{byte} at {at}");
        }
    }

    /// A batch without numbered outputs gives such a receiver equal seeds in all transfers.
    #[test]
    fn repeated_and_reflected_points_give_distinct_seeds() {
        let (route, peer_route) = (&[1; 32], &[2; 32]);
        let (secrets, offer) = OfferSecrets::draw(route, &mut Stream::new(Label::ECDSA_COINS, &[]));
        for hostile in [offer[..32].repeat(OFFER_LEN / 32), offer.clone()] {
            let peer = Routed { route: peer_route, offer: &hostile };
            let seeds = secrets.complete(Routed { route, offer: &offer }, peer).unwrap();
            let all = seeds.sent.as_flattened().iter().chain(&seeds.received);
            assert_eq!(all.collect::<std::collections::BTreeSet<_>>().len(), 3 * BASE_TRANSFERS);
        }
    }
}
