//! The calls to vsss-rs. No other file uses it.
//!
//! The following rules close the pitfalls that a review of vsss-rs 6.0.1 found. The numbers are
//! those in the names of the tests below:
//!
//! * P1: `combine` has no threshold. The caller counts the shares and compares the result with the
//!   key.
//! * P4, P5: identifiers may be 0 or repeated. [`ShareIndex`] is never 0, and lists are distinct.
//! * P6: a commitment of any degree verifies. [`super::Commitments`] has exactly `t`.
//! * P7: a verifier set has its own generator in slot 0. The set is built with `B` for every check
//!   and never received.
//! * P8, P10: shares can be printed and are not wiped. No type of vsss-rs leaves this file, and
//!   every `Vec` of shares is a [`Wiped`].
//! * P12: an empty verifier set panics. [`super::Commitments`] is never empty.
//!
//! Two tasks are done without vsss-rs. Coefficients are drawn with [`SecretScalar::random`],
//! because `Polynomial::fill` leaves the wide random buffer of each on the stack. Commitments are
//! multiples of the precomputed `B`, because vsss-rs multiplies a general point, which takes five
//! times as long.

use crate::{
    group::{GroupPoint, GroupScalar},
    index::ShareIndex,
    secret::SecretScalar,
};
use vsss_rs::{
    DefaultShare, FeldmanVerifierSet, IdentifierPrimeField, Polynomial as _, ReadableShareSet as _,
    Share as _, ShareElement as _, ShareVerifierGroup,
};

type Share<S> = DefaultShare<IdentifierPrimeField<S>, IdentifierPrimeField<S>>;

/// Shares or coefficients of vsss-rs, wiped on drop. The vector never grows, which would leave
/// copies in freed memory.
struct Wiped<S: GroupScalar>(Vec<Share<S>>);

impl<S: GroupScalar> Drop for Wiped<S> {
    fn drop(&mut self) {
        for share in &mut self.0 {
            share.identifier.0.zeroize();
            share.value.0.zeroize();
        }
    }
}

/// Returns `f(index)` for at least one coefficient, or `None` if one is of another field.
pub(super) fn evaluate<S: GroupScalar>(
    coefficients: &[SecretScalar],
    index: ShareIndex,
) -> Option<SecretScalar> {
    let mut slots = Wiped(Vec::<Share<S>>::create(coefficients.len()));
    for (k, (slot, a)) in slots.0.iter_mut().zip(coefficients).enumerate() {
        let a = S::from_secret(a)?;
        // In vsss-rs the constant is the value of slot 0, and every other coefficient the
        // identifier of its slot.
        if k == 0 { slot.value.0 = *a } else { slot.identifier.0 = *a }
    }
    let mut value = slots.0.evaluate(&identifier(index), slots.0.len());
    let out = value.0.to_secret();
    value.0.zeroize();
    Some(out)
}

/// Checks `s·B = Σ i^k·C_k` for at least one commitment.
///
/// vsss-rs multiplies once for each commitment (40 µs), where Horner's rule with a 16-bit index
/// takes a tenth. Only the reconstruction of an exported key pays for it.
///
/// For edwards25519, `P` is the type of points *without torsion*. Over the whole curve, a
/// commitment with a component of small order would verify for every index that is a multiple of 8.
pub(super) fn verify_share<P: GroupPoint>(
    commitments: &[P],
    index: ShareIndex,
    share: &SecretScalar,
) -> bool {
    let Some(share) = P::Scalar::from_secret(share) else { return false };
    // Slot 0 holds the generator, which must be ours and never the dealer's (P7).
    let points = std::iter::once(P::generator()).chain(commitments.iter().copied());
    let set: Vec<ShareVerifierGroup<P>> = points.map(ShareVerifierGroup::from).collect();
    let candidate = share_of(index, share);
    FeldmanVerifierSet::<Share<P::Scalar>, ShareVerifierGroup<P>>::verify_share(
        &set,
        &candidate.0[0],
    )
    .is_ok()
}

/// Returns `Σ λ_i·s_i` over all shares, or `None` for fewer than two shares or a repeated index.
pub(super) fn combine<S: GroupScalar>(
    shares: &[(ShareIndex, SecretScalar)],
) -> Option<SecretScalar> {
    let mut set = Wiped(Vec::<Share<S>>::create(shares.len()));
    for (slot, (index, share)) in set.0.iter_mut().zip(shares) {
        *slot.identifier_mut() = identifier(*index);
        slot.value.0 = *S::from_secret(share)?;
    }
    let mut secret = IdentifierPrimeField::<S>::zero();
    let combined = set.0.combine_in_place(&mut secret);
    let out = secret.0.to_secret();
    // vsss-rs wipes nothing, so the result is wiped here even after an error.
    secret.0.zeroize();
    combined.ok().map(|()| out)
}

fn identifier<S: GroupScalar>(index: ShareIndex) -> IdentifierPrimeField<S> {
    IdentifierPrimeField(S::from(u64::from(index.get())))
}

fn share_of<S: GroupScalar>(index: ShareIndex, share: &S) -> Wiped<S> {
    Wiped(vec![Share::<S>::with_identifier_and_value(
        identifier(index),
        IdentifierPrimeField(*share),
    )])
}

/// Each test first shows the pitfall in vsss-rs itself, so that a fixed version is noticed, and
/// then that this module closes it.
#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        group::Group,
        index::Threshold,
        sharing::{CombineError, Commitments, CommitmentsError, Polynomial, reconstruct},
    };
    use curve25519_dalek::{
        Scalar, constants::EIGHT_TORSION, edwards::EdwardsPoint, ristretto::RistrettoPoint,
    };
    use vsss_rs::feldman::{split_secret, split_secret_with_ids};

    type Field = IdentifierPrimeField<Scalar>;
    type Share = super::Share<Scalar>;
    type Verifier = ShareVerifierGroup<RistrettoPoint>;

    const R: Group = Group::Ristretto255;

    fn id(i: u64) -> Field {
        IdentifierPrimeField(Scalar::from(i))
    }

    fn index(i: u16) -> ShareIndex {
        ShareIndex::new(i).unwrap()
    }

    fn secret() -> Field {
        IdentifierPrimeField(Scalar::random(&mut rand::rng()))
    }

    fn encoded(set: &Vec<Verifier>) -> Vec<[u8; 32]> {
        let verifiers = FeldmanVerifierSet::<Share, Verifier>::verifiers(set);
        verifiers.iter().map(|v| v.0.compress().0).collect()
    }

    #[test]
    fn p1_combining_too_few_shares_is_refused() {
        let secret = secret();
        let (shares, set) =
            split_secret::<Share, Verifier>(3, 5, &secret, None, rand::rng()).unwrap();
        let silent = (&shares[..2]).combine().unwrap();
        assert_ne!(silent.0, secret.0, "vsss-rs combines two of three to a wrong secret");

        let commitments =
            Commitments::from_bytes(R, Threshold::new(3, 5).unwrap(), &encoded(&set)).unwrap();
        let two: Vec<_> = (1..=2u16)
            .map(|i| (index(i), SecretScalar::new(shares[usize::from(i) - 1].value.0)))
            .collect();
        let error = reconstruct(&commitments, &two).unwrap_err();
        assert_eq!(error, CombineError::TooFew { expected: 3, got: 2 });
    }

    #[test]
    fn p4_index_zero_is_no_index() {
        let secret = secret();
        let ids = [id(0), id(1), id(2)];
        let (shares, _) =
            split_secret_with_ids::<Share, Verifier>(2, 3, &secret, None, rand::rng(), ids)
                .unwrap();
        assert_eq!(shares[0].value.0, secret.0, "vsss-rs hands out the secret as a share");
        assert!(ShareIndex::new(0).is_err(), "ours has no such index");
    }

    #[test]
    fn p5_repeated_indices_are_refused() {
        let ids = [id(1), id(1), id(2)];
        let split =
            split_secret_with_ids::<Share, Verifier>(2, 3, &secret(), None, rand::rng(), ids);
        assert!(split.is_ok(), "vsss-rs deals to one index twice");
        let repeated = crate::sharing::lagrange_at_zero(&[index(1), index(1), index(2)]);
        assert_eq!(repeated, Err(CombineError::Duplicate(index(1))));
        // Dealing to a repeated index: `Receivers::new` refuses it, tested there.
    }

    #[test]
    fn p6_a_commitment_of_another_degree_is_refused() {
        let (shares, set) =
            split_secret::<Share, Verifier>(5, 5, &secret(), None, rand::rng()).unwrap();
        let verdict = FeldmanVerifierSet::<Share, Verifier>::verify_share(&set, &shares[0]);
        assert!(verdict.is_ok(), "vsss-rs verifies degree 4 where 3-of-5 was meant");
        let decoded = Commitments::from_bytes(R, Threshold::new(3, 5).unwrap(), &encoded(&set));
        assert_eq!(decoded, Err(CommitmentsError::Count { expected: 3, got: 5 }));
    }

    #[test]
    fn p7_dealers_generator_is_ignored() {
        let foreign = Verifier::from(RistrettoPoint::random(&mut rand::rng()));
        let (shares, set) =
            split_secret::<Share, Verifier>(2, 3, &secret(), Some(foreign), rand::rng()).unwrap();
        let verdict = FeldmanVerifierSet::<Share, Verifier>::verify_share(&set, &shares[0]);
        assert!(verdict.is_ok(), "vsss-rs verifies under a generator that the dealer chose");
        let commitments =
            Commitments::from_bytes(R, Threshold::new(2, 3).unwrap(), &encoded(&set)).unwrap();
        assert!(!commitments.verify_share(index(1), &SecretScalar::new(shares[0].value.0)));
    }

    /// Shows why `verify_share` must get points without torsion.
    #[test]
    fn p14_torsion_verifies_at_multiples_of_8() {
        type Loose = ShareVerifierGroup<EdwardsPoint>;
        let ids = [id(8), id(9)];
        let (shares, mut set) =
            split_secret_with_ids::<Share, Loose>(2, 2, &secret(), None, rand::rng(), ids).unwrap();
        set[2] = Loose::from(set[2].0 + EIGHT_TORSION[1]);
        let verdict = |i: usize| FeldmanVerifierSet::<Share, Loose>::verify_share(&set, &shares[i]);
        assert!(verdict(0).is_ok(), "vsss-rs verifies a bad commitment for node 8");
        assert!(verdict(1).is_err(), "and not for node 9: the two hold shares of no one sharing");

        let bytes = [set[1].0.compress().0, set[2].0.compress().0];
        let decoded =
            Commitments::from_bytes(Group::Edwards25519, Threshold::new(2, 2).unwrap(), &bytes);
        let error = crate::group::DecodeError::Torsion;
        assert_eq!(decoded, Err(CommitmentsError::Point { k: 1, error }));
    }

    #[test]
    fn p8_p10_nothing_prints_or_outlives_a_share() {
        assert!(!std::mem::needs_drop::<Share>(), "vsss-rs wipes no share");
        assert!(std::mem::needs_drop::<Wiped<Scalar>>());
        let t = Threshold::new(2, 3).unwrap();
        let one = SecretScalar::new(Scalar::from(0xdead_beef_u64));
        let f = Polynomial::random(t, &one, &mut rand::rng()).unwrap();
        assert_eq!(format!("{f:?}"), "Polynomial([redacted])");
    }

    #[test]
    fn p12_no_commitments_are_refused_without_a_panic() {
        let candidate = share_of(index(1), &Scalar::ONE);
        let empty: Vec<Verifier> = Vec::new();
        let panics = std::panic::catch_unwind(|| {
            FeldmanVerifierSet::<Share, Verifier>::verify_share(&empty, &candidate.0[0]).is_ok()
        });
        assert!(panics.is_err(), "vsss-rs panics on an empty verifier set");
        let decoded = Commitments::from_bytes(R, Threshold::new(2, 3).unwrap(), &[]);
        assert_eq!(decoded, Err(CommitmentsError::Count { expected: 2, got: 0 }));
    }
}
