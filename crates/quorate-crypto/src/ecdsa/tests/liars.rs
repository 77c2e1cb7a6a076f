//! A signer lies in each field of each round, inside authentic letters.

use super::*;
use crate::{
    ecdsa::{
        arithmetic::decode_point,
        letter::{Handshake, Route},
        v2::{
            multiplication::MULTIPLICATION_LEN,
            rounds::{COMMIT_LEN, MULTIPLY_LEN},
        },
    },
    hash::Label,
};

#[test]
fn signed_hello_without_a_key_is_blamed() {
    let [own, peer] = [1, 2].map(|x| ShareIndex::new(x).unwrap());
    let peer_identity = identity(peer).public();
    let route = Route { fingerprint: CLUSTER, attempt: [1; 32], own, peer, peer_identity };
    let (handshake, _) =
        Handshake::begin(route, &identity(own), [2; 32], &mut StdRng::seed_from_u64(6));
    // The identity, and bytes that are no point.
    for hello in [[0; 64], [0xff; 64]] {
        let statement = [&route.attempt[..], &[0, 2, 0, 1], &hello].concat();
        let signature = identity(peer).sign(Label::SIG_ECDSA_HELLO, &CLUSTER, &statement);
        let refusal = handshake.finish(&[hello, signature.0].concat(), [&[], &[]]).err();
        assert_eq!(refusal, Some(AttemptError::Lie(peer)));
    }
}

#[test]
#[ignore = "ci"]
fn changed_field_of_any_letter_names_the_liar() {
    let points =
        (0..4).flat_map(|point| [0, 32].map(|byte| MULTIPLICATION_LEN + 33 * point + byte));
    // The first and last correction, η, μ and the salt; then both ends of each point.
    let multiply = [31, MULTIPLICATION_LEN - 65, MULTIPLICATION_LEN - 33, MULTIPLICATION_LEN - 1]
        .into_iter()
        .chain([MULTIPLY_LEN - 1])
        .chain(points);
    // The first and last column, R·x, and the hash of R·t.
    let commit = [32, COMMIT_LEN - 57, COMMIT_LEN - 56, COMMIT_LEN - 1];
    let commit = commit.into_iter().map(|at| (2, COMMIT_LEN, at));
    let cases: Vec<_> = commit.chain(multiply.map(|at| (3, MULTIPLY_LEN, at))).collect();
    for quorum in Curve::ALL.map(Quorum::warm) {
        for (case, (round, each, at)) in cases.iter().enumerate() {
            // The lie is in the second signature of a batch.
            let run = quorum.until(*round, Task::Presign(2)).forge(|body| body[each + at] ^= 1);
            assert_blamed(&quorum, run, case);
        }
        // A wrong commitment shows when it is opened.
        let run = quorum.until(2, SIGN).forge(|body| body[0] ^= 1);
        assert_blamed(&quorum, run.next_round(), cases.len());
    }
}

/// In the other tests the liar is its victim's first peer.
#[test]
fn later_peer_is_checked_like_the_first() {
    let quorum = Quorum::warm(Curve::Secp256k1).subset([1, 0, 2].into_iter());
    // The hash of R·t; then μ, the signs of both Γ, and the salt.
    let multiply = [MULTIPLICATION_LEN - 1, MULTIPLY_LEN - 98, MULTIPLY_LEN - 65, MULTIPLY_LEN - 1];
    let cases = [(2, COMMIT_LEN - 1)].into_iter().chain(multiply.map(|at| (3, at)));
    for (round, at) in cases {
        assert_blamed(&quorum, quorum.until(round, SIGN).forge(|body| body[at] ^= 1), at);
    }
    assert_blamed(&quorum, quorum.until(4, SIGN).forge(|body| body[..32].fill(0xff)), 0);
    // The nonce point of the second presignature.
    let run = quorum.until(4, Task::Presign(2)).forge(|body| body[127] ^= 1);
    assert_eq!(run.refusal(), Some(AttemptError::Inconsistent));
}

#[test]
fn points_have_one_encoding_and_the_identity_has_none() {
    fn check<C: Arithmetic>(curve: Curve) {
        let mut bytes = share(curve, 2, 0).public().to_compressed();
        for form in 0..=u8::MAX {
            bytes[0] = form;
            assert_eq!(decode_point::<C>(&bytes).is_some(), matches!(form, 2 | 3), "{form}");
        }
        assert!(decode_point::<C>(&[0; 33]).is_none());
    }
    check::<NistP256>(Curve::P256);
    check::<Secp256k1>(Curve::Secp256k1);
}

#[test]
fn malformed_letters_name_the_liar() {
    let quorum = Quorum::warm(Curve::P256);
    let lies: [fn(&mut Vec<u8>); 4] =
        [Vec::clear, |body| body.push(0), |body| body.extend(body.clone()), |body| body.fill(0xff)];
    for round in 2..=ROUNDS {
        for (case, lie) in lies.iter().enumerate() {
            assert_blamed(&quorum, quorum.until(round, SIGN).forge(lie), 10 * round + case);
        }
    }
    let swap = |body: &mut Vec<u8>| {
        let half = body.len() / 2;
        body.rotate_left(half);
    };
    for round in [2, 3] {
        assert_blamed(&quorum, quorum.until(round, Task::Presign(2)).forge(swap), round);
    }
}

#[test]
fn overlong_letter_is_not_even_opened() {
    let quorum = Quorum::warm(Curve::P256);
    // The cipher's tag takes 16 bytes.
    let of_length = |len: usize| quorum.until(2, SIGN).forge(|body| body.resize(len - 16, 0));
    let refusal = of_length(MAX_LETTER_LEN + 1).refusal();
    assert_eq!(refusal, Some(AttemptError::Unreadable(quorum.first())));
    assert_blamed(&quorum, of_length(MAX_LETTER_LEN), 0);
}

#[test]
fn wrong_share_is_noticed_before_any_partial() {
    for mut quorum in Curve::ALL.map(Quorum::warm) {
        quorum.signers[0] = quorum.signers[0].fork(Some(&[5; 32]));
        assert_eq!(quorum.until(3, SIGN).refusal(), Some(AttemptError::Inconsistent));
    }
}

#[test]
fn other_nonce_point_yields_no_partial() {
    let run = Quorum::warm(Curve::P256).until(4, SIGN).forge(|body| body[63] ^= 1);
    assert_eq!(run.refusal(), Some(AttemptError::Inconsistent));
}

/// Nothing can check `ψ`: another one is another mask towards that signer.
#[test]
fn wrong_adjustment_only_spoils_the_signature() {
    let quorum = Quorum::warm(Curve::Secp256k1);
    let partials = quorum.until(4, SIGN).forge(|body| body[31] ^= 1).partials();
    assert_eq!(combine(&quorum.key, &DIGEST, &partials), Err(CombineError::Invalid));
}

#[test]
fn wrong_partials_never_become_a_signature() {
    for quorum in Curve::ALL.map(Quorum::warm) {
        let honest = quorum.until(4, SIGN).partials();
        for (position, (index, partial)) in honest.iter().enumerate() {
            assert_eq!(
                combine(&quorum.key, &DIGEST, &honest[..position]),
                Err(CombineError::Invalid)
            );
            for field in [0..32, 32..64, 64..96] {
                for (byte, error) in [
                    (0, CombineError::Invalid),
                    (1, CombineError::Invalid),
                    (0xff, CombineError::Malformed(*index)),
                ] {
                    let mut bytes = partial.to_bytes();
                    bytes[field.clone()].fill(byte);
                    let mut partials = honest.clone();
                    partials[position].1 = Partial::from_bytes(bytes);
                    assert_eq!(combine(&quorum.key, &DIGEST, &partials), Err(error));
                }
            }
        }
    }
}
