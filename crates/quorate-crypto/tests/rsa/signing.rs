//! Honest signers.

use super::committee::{Committee, KEY, layout, seats};
use quorate_crypto::rsa::{self, Hash, Item, Message, MessageError, Padding, ShareError};
use rand::rng;

#[test]
#[ignore = "ci"]
fn every_quorum_signs() {
    for (t, n) in [(1, 1), (1, 3), (2, 2), (2, 3), (3, 5), (4, 7), (7, 7)] {
        let committee = Committee::deal(&KEY, layout(t, n));
        layout(t, n).quorums().for_each(|signers| committee.assert_signs(signers));
    }
}

#[test]
fn honest_proofs_pass() {
    for (t, n, signers) in [(1, 2, &[1][..]), (3, 5, &[1, 2, 4]), (2, 2, &[0, 1])] {
        let (committee, signers) = (Committee::deal(&KEY, layout(t, n)), seats(signers));
        let item = committee.item(b"data");
        let partials = committee.proved(signers, &item);
        for (seat, partial) in signers.iter().zip(&partials) {
            committee.sharing.verify_partial(signers, seat, &item, partial).unwrap();
        }
        let signature = rsa::combine(committee.key(), &item, &partials).unwrap();
        committee.key().verify(item.message(), &signature).unwrap();
    }
}

#[test]
fn signing_takes_exactly_t_seats() {
    let committee = Committee::deal(&KEY, layout(2, 3));
    let item = committee.item(b"data");
    for signers in [&[][..], &[0], &[1, 2], &[0, 3], &[0, 1, 2]] {
        let partial = committee.pieces[0].sign(&committee.sharing, seats(signers), &item);
        assert_eq!(partial, Err(ShareError::Quorum));
    }
    for partial in committee.proved(seats(&[0, 1]), &item) {
        assert_eq!(rsa::combine(committee.key(), &item, [&partial]), Err(ShareError::Signature));
    }
}

#[test]
fn signers_take_only_digests_that_they_can_pad() {
    let committee = Committee::deal(&KEY, layout(2, 3));
    let item = |padding: u8, hash: u8, len| {
        Item::from_bytes(&[vec![padding, hash], vec![7; len]].concat())
    };
    let malformed =
        [(0, 1, 256), (3, 1, 32), (1, 4, 32), (1, 1, 31), (1, 1, 33), (2, 3, 63), (2, 1, 511)];
    for (padding, hash, len) in malformed {
        assert_eq!(item(padding, hash, len), Err(MessageError::Malformed));
    }
    let too_long = MessageError::SaltLength { longest: 222, found: 223 };
    let partial =
        committee.pieces[0].sign(&committee.sharing, seats(&[0, 1]), &item(2, 1, 255).unwrap());
    assert_eq!(partial, Err(ShareError::Message(too_long)));
    let message = Message::of(Padding::Pss { salt_len: 223 }, Hash::Sha256, b"data");
    assert_eq!(Item::new(committee.key(), &message, &mut rng()), Err(too_long));
    let short = Message::new(Padding::Pkcs1, Hash::Sha384, &[0; 32]);
    assert_eq!(short, Err(MessageError::DigestLength { expected: 48, found: 32 }));
}

#[test]
fn salts_are_fresh_and_their_length_is_checked() {
    let (committee, hash) = (Committee::deal(&KEY, layout(2, 3)), Hash::Sha256);
    let message = Message::of(Padding::pss_longest(committee.key(), hash), hash, b"data");
    let [first, second] = [(); 2].map(|()| committee.sign(seats(&[0, 1]), &message));
    assert_ne!(first, second);
    let key = committee.key();
    key.verify_pss_any_salt(hash, message.digest(), &first).unwrap();
    key.verify_pss_any_salt(hash, &[0; 32], &first).unwrap_err();
    key.verify(&Message::of(Padding::pss(hash), hash, b"data"), &first).unwrap_err();
}
