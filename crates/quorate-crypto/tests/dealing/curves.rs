//! Sharing over P-256 and secp256k1, and attacks that mix groups or bend the encoding.

use super::*;
use quorate_crypto::{
    MAX_COMMITTEE,
    curve::{Curve, CurvePoint},
    dealing::Receivers,
    dealing::deal_owned,
    sharing::{SumError, interpolate},
};
use rand::{SeedableRng, rngs::StdRng};

const CURVES: [Group; 2] = [Group::P256, Group::Secp256k1];
const ALL: [Group; 4] = [Group::Ristretto255, Group::Edwards25519, Group::P256, Group::Secp256k1];

fn secret(group: Group, seed: u16) -> SecretScalar {
    SecretScalar::random_in(group, &mut StdRng::seed_from_u64(seed.into()))
}

/// Returns `f(x) = 1 + 2x`.
fn line(group: Group) -> Polynomial {
    let mut bytes = [0; 64];
    bytes[31] = 1;
    bytes[63] = 2;
    Polynomial::from_bytes_in(group, Threshold::new(2, 2).unwrap(), &bytes).unwrap()
}

/// The points were computed by OpenSSL, and the digests by Python's hashlib.
#[test]
fn curve_commitments_and_shares_are_pinned() {
    let pinned = [
        [
            "89316bd3d0aaaac1c71b55792a8a1bd34f0ba2235fe14f9c6374334cecb2fbd8",
            "036b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296",
            "037cf27b188d034f7e8a52380304b51ac3c08969e277f21b35a60b48fc47669978",
        ],
        [
            "13227f4d1fae7afe5ad5c93df8d5d02735125ff45750b574381f8e20455899c7",
            "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798",
            "02c6047f9441ed7d6d3045406e95c07cd85c778e4b8cef3ca7abac09b95c709ee5",
        ],
    ];
    for ((group, parts), oid) in
        CURVES.into_iter().zip(pinned).zip(["2a8648ce3d030107", "2b8104000a"])
    {
        assert_eq!(
            hex::encode(line(group).commit(group).concat()),
            parts.concat() + &"00".repeat(30)
        );
        let stored = line(group).evaluate(index(65535)).to_stored();
        assert_eq!(hex::encode(&stored[..]), format!("{oid}{:064x}", 131_071));
        assert_eq!(SecretScalar::from_stored(&stored).unwrap().to_stored(), stored);
        assert!(SecretScalar::from_stored(&stored[1..]).is_none());
    }
}

#[test]
fn curve_dealings_are_pinned() {
    let keys = [1, 2]
        .map(|i| (index(i), EncodedPoint::new(SecretScalar::new(i.into()).public()).unwrap()));
    let receivers = Receivers::new(keys.to_vec()).unwrap();
    let committee = Committee { t: Threshold::new(2, 2).unwrap(), secrets: Vec::new(), receivers };
    let hashes = CURVES.map(|group| {
        let dealing = deal_owned(&params_in(group, &committee, 1), &line(group).evaluate(index(1)));
        hex::encode(dealing.unwrap().hash(&CTX))
    });
    assert_eq!(
        hashes,
        [
            "6597a7192e9c409542a87b036149502882eb89164a88fe461525f05f9bd7a9eb",
            "bbc2045585ad886a0b4830747b781faa99f5fff899ce4be7cf95ad91a5345f6f"
        ]
    );
}

/// Scattered indices make the Lagrange coefficients fractions, which differ in each field.
#[test]
fn curve_reshare_with_scattered_indices_keeps_the_key() {
    for group in CURVES {
        let new = Committee::of(&[2, 9, 300, 4000, 65535], 4);
        let key = secret(group, 1);
        let f =
            Polynomial::random(Threshold::new(3, 3).unwrap(), &key, &mut StdRng::seed_from_u64(2))
                .unwrap();
        let dealings = [3, 17, 60000].map(|dealer| {
            let expected = f.commit(group).verifying_key(index(dealer));
            let params = params_in(group, &new, dealer);
            let foreign = dealt_in(group, &new, dealer, &key).verify(&params, Some(&expected));
            assert_eq!(foreign.unwrap_err(), DealingFault::Constant);
            dealt_in(group, &new, dealer, &f.evaluate(index(dealer)))
                .verify(&params, Some(&expected))
                .unwrap()
        });
        let public = combine_public(&dealings, Weights::LagrangeAtZero).unwrap();
        assert_eq!(public.constant().curve_point(), Some(key.curve_secret().unwrap().public()));
        let shares = new.new_shares(&dealings, Weights::LagrangeAtZero);
        assert_eq!(reconstruct(&public, &shares).unwrap().to_stored(), key.to_stored());
        let points: Vec<_> = shares.iter().map(|(i, share)| (*i, group.mul_base(share))).collect();
        assert_eq!(interpolate(&points[1..]), Some(public.constant()));
        assert_ne!(interpolate(&points[2..]), Some(public.constant()));
    }
}

#[test]
fn curve_commitments_have_one_encoding() {
    let t = Threshold::new(2, 2).unwrap();
    for group in CURVES {
        let good = line(group).commit(group);
        // The digest, the sign of C_0, and both ends of the padding.
        for at in [0, 32, 98, 127] {
            let mut words = good.bytes().to_vec();
            words.as_flattened_mut()[at] ^= 1;
            assert!(Commitments::from_bytes(group, t, &words).is_err(), "byte {at}");
        }
        let x = &good.concat()[66..98];
        // The identity, an x above the prime, and tags of other forms.
        for (tag, x) in [(0, &[0; 32][..]), (2, &[0xff; 32]), (4, x), (5, x)] {
            let mut words = good.bytes().to_vec();
            words.as_flattened_mut()[65..98].copy_from_slice(&[&[tag], x].concat());
            let error = CommitmentsError::Point { k: 1, error: DecodeError::Point };
            assert_eq!(Commitments::from_bytes(group, t, &words), Err(error));
        }
    }
}

#[test]
fn points_off_the_curve_are_refused() {
    for curve in Curve::ALL {
        let point = secret(curve.group(), 1).curve_secret().unwrap().public();
        let der = point.to_spki_der();
        for at in 0..der.len() {
            let mut changed = der.clone();
            changed[at] ^= 1;
            assert!(CurvePoint::from_spki_der(&changed).is_err(), "byte {at}");
            assert!(CurvePoint::from_spki_der(&der[..at]).is_err(), "{at} bytes");
        }
    }
}

/// The words outnumber the members at 64, and the padding is empty at 32.
#[test]
fn curve_dealings_verify_only_at_their_threshold() {
    let members: Vec<u16> = (1..=MAX_COMMITTEE as u16).collect();
    for (group, t) in [(Group::P256, 32), (Group::P256, 33), (Group::Secp256k1, 64)] {
        let mut committee = Committee::of(&members, t);
        let bytes = dealt_in(group, &committee, 1, &secret(group, 1)).to_bytes();
        let dealing = Dealing::from_bytes_in(group, &bytes).unwrap();
        assert!(dealing.verify(&params_in(group, &committee, 1), None).is_ok());
        committee.t = Threshold::new(t - 1, MAX_COMMITTEE).unwrap();
        let error = CommitmentsError::Count { expected: committee.t.as_usize(), got: t.into() };
        assert_eq!(
            dealing.verify(&params_in(group, &committee, 1), None).unwrap_err(),
            error.into()
        );
    }
}

#[test]
fn curve_values_pass_in_no_other_group() {
    let committee = Committee::of(&[1, 2], 2);
    for group in CURVES {
        let commitments = line(group).commit(group);
        let share = line(group).evaluate(index(1));
        let dealing = dealt_in(group, &committee, 1, &share);
        assert_eq!(
            Commitments::weighted_sum(&[(Scalar::ONE, &commitments)]),
            Err(SumError::Mismatch)
        );
        for other in ALL.into_iter().filter(|other| *other != group) {
            let params = params_in(other, &committee, 1);
            assert!(dealing.verify(&params, None).is_err());
            assert!(deal_owned(&params, &share).is_err());
            let twin = SecretScalar::from_bytes_in(other, &share.to_bytes()).unwrap();
            assert!(!commitments.verify_share(index(1), &twin));
            let mixed = [(index(1), share.clone()), (index(2), twin)];
            assert!(combine_share(&mixed, Weights::Sum).is_err());
            assert!(reconstruct(&commitments, &mixed).is_err());
        }
    }
}

#[test]
fn complaint_convicts_a_dealer_over_each_curve() {
    let rng = &mut StdRng::seed_from_u64(1);
    let [committee, strangers] = [(); 2].map(|()| Committee::of(&[1, 2], 2));
    for group in CURVES {
        let [honest, astray] = [&committee, &strangers].map(|receivers| {
            dealt_in(group, receivers, 1, &secret(group, 1))
                .verify(&params_in(group, &committee, 1), None)
                .unwrap()
        });
        assert!(honest.complain(index(2), committee.secret(2), rng).is_err());
        let complaint = astray.complain(index(2), committee.secret(2), rng).unwrap();
        assert_eq!(judge(&astray, &complaint), Verdict::DealerLied);
        assert_eq!(judge(&honest, &complaint), Verdict::ReceiverLied);
    }
}
