//! Honest signers, the results' encodings, and the rules of presignatures.

use super::*;
use elliptic_curve::point::{AffineCoordinates, DecompressPoint};
use std::collections::BTreeSet;

#[test]
fn presignatures_give_distinct_nonces_and_low_s() {
    for curve in Curve::ALL {
        let quorum = Quorum::warm(curve);
        let mut nonces = BTreeSet::new();
        // With two signers, the largest batch has the longest possible letters.
        for parts in quorum.presign(max_batch(quorum.signers.len())) {
            let signature = quorum.sign_with(parts, b"message");
            assert_eq!(verify(&quorum.key, b"message", &signature), Ok(()));
            assert_eq!(verify(&quorum.key, b"other", &signature), Err(SignatureError::Mismatch));
            assert!(signature.to_bytes()[32] < 0x80);
            assert!(nonces.insert(signature.to_bytes()[..32].to_vec()));
        }
    }
}

#[test]
fn digests_outside_the_scalar_range_are_signed() {
    for quorum in Curve::ALL.map(Quorum::warm) {
        for digest in [[0; 32], [0xff; 32]] {
            assert_eq!(verify_digest(&quorum.key, &digest, &quorum.sign(digest)), Ok(()));
        }
    }
}

#[test]
fn recovery_id_matches_that_of_single_signers() {
    for seed in 1..=8 {
        let secret = [seed; 32];
        let p256 =
            p256::ecdsa::SigningKey::from_slice(&secret).unwrap().sign_prehash_recoverable(&DIGEST);
        let k256 =
            k256::ecdsa::SigningKey::from_slice(&secret).unwrap().sign_prehash_recoverable(&DIGEST);
        for (curve, bytes, id) in
            [(Curve::P256, p256.0.to_vec(), p256.1), (Curve::Secp256k1, k256.0.to_vec(), k256.1)]
        {
            let key = CurveSecret::from_bytes(curve, &secret).unwrap().public();
            let signature = Signature::from_bytes(&bytes).unwrap();
            assert_eq!(signature.recovery_id(&key, &DIGEST), Ok(id.to_byte()));
            assert_eq!(signature.recovery_id(&key, &[8; 32]), Err(SignatureError::Mismatch));
        }
    }
}

#[test]
fn mutated_signatures_have_one_encoding_or_none() {
    let signature = Signature::from_bytes(&[0x85; 64]).unwrap();
    assert_eq!(Signature::from_der(&signature.to_der()), Ok(signature));
    let mut rng = StdRng::seed_from_u64(2);
    for _ in 0..5000 {
        let mut der = signature.to_der();
        mutate(&mut der, &mut rng);
        if let Ok(decoded) = Signature::from_der(&der) {
            assert_eq!(decoded.to_der(), der);
        }
    }
}

#[test]
fn wrong_signers_and_batches_are_refused() {
    let all = Quorum::deal(Curve::P256, 3, &CLUSTER, b"epoch");
    let [a, b, c, d, _] = all.members[..] else { panic!("five members") };
    let mut rng = StdRng::seed_from_u64(3);
    for signers in
        [&[][..], &[a, b], &[a, b, c, d], &[a, b, (b.0, c.1)], &[b, c, d], &[(a.0, d.1), b, c]]
    {
        let refusal = all.signers[0].begin(b"id", signers, SIGN, &mut rng).err();
        assert_eq!(refusal, Some(AttemptError::Signers));
    }
    for got in [0, 9, usize::MAX] {
        let refusal = all.signers[0].begin(b"id", &[c, a, b], Task::Presign(got), &mut rng).err();
        assert_eq!(refusal, Some(AttemptError::Batch { max: 8, got }));
    }
}

#[test]
fn no_attempt_has_more_signers_than_a_committee() {
    let (own, secret) = (ShareIndex::new(1).unwrap(), share(Curve::P256, 2, 1));
    let identity = identity(own);
    for (t, expected) in [(64, None), (65, Some(AttemptError::Signers))] {
        let members = (1..=t).map(|x| (ShareIndex::new(x).unwrap(), identity.public()));
        let t = Threshold::new(t, 65).unwrap();
        // This signer makes no offers, which would take a second.
        let signer =
            Signer::new(&identity, &CLUSTER, b"", &secret.public(), t, own, &secret).earlier();
        let begun = signer.begin(b"", &members.collect::<Vec<_>>(), SIGN, &mut rand::rng());
        assert_eq!(begun.err(), expected);
    }
}

#[test]
fn presignature_split_between_messages_signs_neither() {
    let quorum = Quorum::warm(Curve::P256);
    let messages = [b"one", b"two"];
    let parts = quorum.presign(1).remove(0).into_iter().zip(messages);
    let partials: Vec<_> = parts.map(|((i, part), message)| (i, part.sign(message))).collect();
    for message in messages {
        assert_eq!(combine(&quorum.key, &digest(message), &partials), Err(CombineError::Invalid));
    }
}

/// The reason why `Presignature::sign` hashes the message itself.
#[test]
fn presigned_digests_would_allow_a_forgery() {
    let quorum = Quorum::warm(Curve::P256);
    // Every signer learns the nonce point R = k·G while it presigns.
    let parts = quorum.presign(1).remove(0);
    let r = parts[0].1.for_zero.r;
    let point = p256::AffinePoint::decompress(&r.into(), 0.into()).unwrap();
    let two = p256::Scalar::from(2u64);
    let forged_r = reduce::<NistP256>(&(point * two).to_affine().x().into());
    let ratio = reduce::<NistP256>(&r) * forged_r.invert().unwrap();

    // The signers see and log only h·r/r', which looks like any other digest.
    let message = b"a certificate that no signer has seen";
    let decoy = encode_scalar::<NistP256>(&(reduce::<NistP256>(&digest(message)) * ratio));
    let partials: Vec<_> = parts
        .into_iter()
        .map(|(i, part)| (i, part.danger_sign_digest::<NistP256>(&decoy)))
        .collect();
    let signature = combine(&quorum.key, &decoy, &partials).unwrap().to_bytes();

    // s·r'/2r = (h + r'·x)/2k
    let s = reduce::<NistP256>(signature.last_chunk().unwrap());
    let forged_s = s * (two * ratio).invert().unwrap();
    let forged = [&forged_r, &forged_s].map(encode_scalar::<NistP256>);
    let forged = Signature::from_bytes(forged.as_flattened()).unwrap();
    assert_eq!(verify(&quorum.key, message, &forged), Ok(()));
}

/// The crate's randomness rules out a snapshot of the sealed letters, but their lengths are fixed.
#[test]
fn letters_keep_their_format() {
    let quorum = Quorum::cold(Curve::P256, 2).earlier();
    let mut rng = StdRng::seed_from_u64(4);
    let (_, hellos) =
        quorum.signers[0].begin_unhedged(b"request", &quorum.members, SIGN, &mut rng).unwrap();
    let hello = hex::encode(digest(&hellos[0].bytes));
    let offer = Quorum::offered().until(2, SIGN).target().bytes.len();
    for quorum in Curve::ALL.map(Quorum::warm_v1) {
        let lengths = [1, 2, 3, 4].map(|round| quorum.until(round, SIGN).target().bytes.len());
        assert_eq!((&hello[..], offer, lengths), (HELLO_HASH, 142_967, [128, 16, 26_802, 55_404]));
    }
}

const HELLO_HASH: &str = "982fdd6c266d1f50b53e3e76bb137f7e0d8ced40ed060b11a03f81ede8ccf100";
