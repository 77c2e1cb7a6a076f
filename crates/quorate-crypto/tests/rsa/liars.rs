//! Dealers and signers that send wrong numbers.

use super::{
    committee::{Committee, KEY, layout, seats},
    keys, openssl,
};
use crypto_bigint::{
    BoxedUint, Odd,
    modular::{BoxedMontyForm, BoxedMontyParams},
};
use quorate_crypto::rsa::{self, Dealing, Partial, Pieces, PrivateKey, ShareError, Sharing};
use rand::rng;

/// The length of a remainder under a modulus of 256 bytes.
const REMAINDER: usize = 256 + 18;

fn flipped(bytes: &[u8], at: usize) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    bytes[at] ^= 1;
    bytes
}

#[test]
fn a_dealing_of_another_sum_is_refused() {
    let (parent, dealers, to) = (Committee::deal(&KEY, layout(2, 3)), seats(&[0, 2]), layout(2, 3));
    let deal = |seat: usize| parent.pieces[seat].deal(&parent.sharing, dealers, to, &mut rng());
    let [first, second] = [0, 2].map(|seat| deal(seat).unwrap().dealing().clone());
    let read = |bytes: &[u8]| Dealing::from_bytes(parent.key(), to, bytes);
    let owners = KEY.deal(to, &mut rng()).dealing().to_bytes();
    // The last byte of the remainder, and of each commitment.
    for at in (0..4).map(|commitments| REMAINDER - 1 + 256 * commitments) {
        let wrong = read(&flipped(&first.to_bytes(), at)).unwrap();
        assert_eq!(wrong.verify(&parent.sharing, dealers, 0), Err(ShareError::Sum));
        assert_eq!(
            Sharing::combine(Some(&parent.sharing), [&wrong, &second]),
            Err(ShareError::Sum)
        );
        assert_eq!(read(&flipped(&owners, at)).unwrap().verify_owner(), Err(ShareError::Sum));
    }
    assert_eq!(first.verify(&parent.sharing, dealers, 2), Err(ShareError::Sum));
    assert_eq!(first.verify(&parent.sharing, dealers, 1), Err(ShareError::Quorum));
    assert_eq!(first.verify_owner(), Err(ShareError::Sum));
    for dealings in [&[&first][..], &[&first, &first]] {
        let combined = Sharing::combine(Some(&parent.sharing), dealings.iter().copied());
        assert_eq!(combined, Err(ShareError::Sum));
    }

    let bytes = first.to_bytes();
    for high in [0x02, 0x7f, 0x80, 0xfd] {
        assert_eq!(read(&[&[high], &bytes[1..]].concat()), Err(ShareError::Malformed));
    }
    let unreduced = [&bytes[..bytes.len() - 256], parent.key().modulus()].concat();
    assert_eq!(read(&unreduced), Err(ShareError::Malformed));
    assert_eq!(read(&bytes[1..]), Err(ShareError::Malformed));
}

#[test]
fn a_wrong_piece_is_refused_by_its_receiver() {
    let dealt = KEY.deal(layout(2, 3), &mut rng());
    let (dealing, plaintext) = (dealt.dealing(), dealt.plaintext(1));
    let len = Pieces::piece_len(&KEY.public());
    assert_eq!(plaintext.len(), Pieces::plaintext_len(&KEY.public(), layout(2, 3)));
    for at in [0, 1, len - 1, len, 2 * len - 1] {
        assert_eq!(dealing.open(1, &flipped(&plaintext, at)).unwrap_err(), ShareError::Piece);
    }
    assert_eq!(dealing.open(0, &plaintext).unwrap_err(), ShareError::Piece);
    assert_eq!(dealing.open(3, &plaintext).unwrap_err(), ShareError::Mismatch);
    assert_eq!(dealing.open(1, &plaintext[1..]).unwrap_err(), ShareError::Malformed);
}

#[test]
fn a_committed_piece_that_is_too_long_is_refused() {
    // The sum of seven dealings is a consistent dealing, but of pieces that no dealer may draw.
    let parent = Committee::deal(&KEY, layout(7, 7));
    let sum = parent.reshare(seats(&[0, 1, 2, 3, 4, 5, 6]), layout(3, 4));
    let dealing = Dealing::from_bytes(sum.key(), layout(3, 4), &sum.sharing.to_bytes()).unwrap();
    dealing.verify_owner().unwrap();
    let opened = dealing.open(0, &sum.pieces[0].to_stored()[3..]);
    assert_eq!(opened.unwrap_err(), ShareError::Malformed);
}

#[test]
fn proofs_name_the_signer_of_a_wrong_partial() {
    let (committee, signers) = (Committee::deal(&KEY, layout(2, 3)), seats(&[0, 1]));
    let (key, sharing, item) = (committee.key(), &committee.sharing, committee.item(b"data"));
    let honest = committee.proved(signers, &item);
    let of_other_item = committee.proved(signers, &committee.item(b"other"));
    for liar in signers.iter() {
        let check = |partial: &Partial| sharing.verify_partial(signers, liar, &item, partial);
        let read = |bytes: &[u8]| Partial::from_bytes(key, bytes).unwrap();
        let (bytes, stored) = (honest[liar].to_bytes(), committee.pieces[liar].to_stored());
        let wrong_pieces = Pieces::from_stored(&flipped(&stored, stored.len() - 1)).unwrap();
        let lies = [
            read(&flipped(&bytes, 255)),
            read(&vec![0; bytes.len()]),
            wrong_pieces.sign_with_proof(sharing, signers, &item, &mut rng()).unwrap(),
            of_other_item[liar].clone(),
            honest[1 - liar].clone(),
        ];
        for lie in &lies {
            assert_eq!(
                rsa::combine(key, &item, [lie, &honest[1 - liar]]),
                Err(ShareError::Signature)
            );
            assert_eq!(check(lie), Err(ShareError::Proof));
        }
        for proof in [&flipped(&bytes, 256)[..], &flipped(&bytes, bytes.len() - 1), &bytes[..256]] {
            assert_eq!(check(&read(proof)), Err(ShareError::Proof));
        }
        assert_eq!(check(&honest[liar]), Ok(()));
        assert_eq!(Partial::from_bytes(key, &bytes[..257]), Err(ShareError::Malformed));
    }
    assert_eq!(Partial::from_bytes(key, key.modulus()), Err(ShareError::Malformed));
}

#[test]
fn a_factor_of_order_two_passes_the_proof_and_spoils_nothing() {
    let der = openssl::generate(2048, 65537, 2);
    let committee = Committee::deal(&PrivateKey::from_pkcs1_der(&der).unwrap(), layout(2, 3));
    let (key, signers, item) = (committee.key(), seats(&[1, 2]), committee.item(b"data"));
    let number = |bytes: &[u8]| BoxedUint::from_be_slice(bytes, 2048).unwrap();
    let params = BoxedMontyParams::new_vartime(Odd::new(number(key.modulus())).unwrap());
    let residue = |bytes: &[u8]| BoxedMontyForm::new(number(bytes), &params);
    // `q · (1/q mod p)` is 1 modulo `p` and 0 modulo `q`.
    let (fields, one) = (keys::fields(&der), residue(&[1]));
    let root = residue(&fields[5]).mul(&residue(&fields[8])).double().sub(&one);

    let honest = committee.proved(signers, &item);
    let signature = rsa::combine(key, &item, &honest).unwrap();
    for factor in [one.neg(), root.neg(), root] {
        assert!(factor != one && factor.square() == one);
        let bytes = honest[0].to_bytes();
        let value = residue(&bytes[..256]).mul(&factor).retrieve().to_be_bytes();
        let lie = Partial::from_bytes(key, &[&value[..], &bytes[256..]].concat()).unwrap();
        committee.sharing.verify_partial(signers, 1, &item, &lie).unwrap();
        assert_eq!(rsa::combine(key, &item, [&lie, &honest[1]]).unwrap(), signature);
    }
}

/// Liars can move the offset. If the partial were right for only one sign of the exponent, each
/// epoch would compare `d` with a number of their choice.
#[test]
fn the_lowest_signer_is_right_for_any_offset() {
    let (committee, signers) = (Committee::deal(&KEY, layout(2, 3)), seats(&[0, 1]));
    let (item, mut bytes) = (committee.item(b"data"), committee.sharing.to_bytes());
    for high in [0x00, 0x01, 0x7f, 0x80, 0xfe] {
        bytes[0] = high;
        let moved = Sharing::from_bytes(committee.key(), layout(2, 3), &bytes).unwrap();
        let partial = committee.pieces[0].sign_with_proof(&moved, signers, &item, &mut rng());
        assert_eq!(moved.verify_partial(signers, 0, &item, &partial.unwrap()), Ok(()), "{high}");
    }
}

#[test]
fn dealings_of_other_keys_layouts_or_counts_do_not_combine() {
    let (parent, all) = (Committee::deal(&KEY, layout(2, 3)).sharing, seats(&[0, 1, 2]));
    let [own, wider] = [3, 4].map(|n| KEY.deal(layout(2, n), &mut rng()).dealing().clone());
    let other_key = rsa::PublicKey::new(parent.key().modulus(), &[3]).unwrap();
    let foreign = Dealing::from_bytes(&other_key, layout(2, 3), &own.to_bytes()).unwrap();
    let refusal = |parent: Option<&Sharing>, dealings: &[&Dealing]| {
        Sharing::combine(parent, dealings.iter().copied()).unwrap_err()
    };
    assert_eq!(refusal(Some(&parent), &[&own, &wider]), ShareError::Mismatch);
    assert_eq!(refusal(Some(&parent), &[&own, &foreign]), ShareError::Mismatch);
    assert_eq!(refusal(Some(&parent), &[&foreign]), ShareError::Mismatch);
    // More summands than dealers could overflow a piece.
    assert_eq!(refusal(Some(&parent), &[&own; 4]), ShareError::Quorum);
    assert_eq!(refusal(None, &[&own; 2]), ShareError::Quorum);
    assert_eq!(refusal(None, &[]), ShareError::Quorum);
    assert_eq!(foreign.verify(&parent, all, 0), Err(ShareError::Mismatch));
    assert_eq!(own.verify(&parent, seats(&[0]), 0), Err(ShareError::Quorum));
    for before in [&[0, 1][..], &[0, 1, 1], &[0, 1, 3], &[0, 1, 2, 2]] {
        assert!(parent.reseated(before).is_none(), "{before:?}");
    }
}

#[test]
fn pieces_of_another_shape_are_neither_added_nor_used() {
    let committee = Committee::deal(&KEY, layout(2, 3));
    let (sharing, own) = (&committee.sharing, &committee.pieces[0]);
    let mut stored = own.to_stored();
    stored[3] = 1;
    let sum = Pieces::from_stored(&stored).unwrap();
    assert_eq!(Pieces::combine([own, &sum]).unwrap_err(), ShareError::Mismatch);
    assert_eq!(Pieces::combine([own, &committee.pieces[1]]).unwrap_err(), ShareError::Mismatch);
    assert_eq!(Pieces::combine([own; 8]).unwrap_err(), ShareError::Quorum);

    let (set, piece) = own.iter().next().unwrap();
    let check = |set, piece: &[u8]| sharing.check_pieces([(set, piece)]);
    assert_eq!(check(set, piece), Ok(()));
    assert_eq!(check(seats(&[0]), piece), Err(ShareError::Mismatch));
    assert_eq!(check(set, &piece[1..]), Err(ShareError::Malformed));
    assert_eq!(check(set, &[&[8], &piece[1..]].concat()), Err(ShareError::Malformed));

    // Signing compares no piece with its commitment, so only the shape stops these.
    let longer = [&own.to_stored()[..], &[0, 0]].concat();
    let of_three = [&[3, 3, 0], piece].concat();
    for stored in [longer, of_three] {
        let signed = Pieces::from_stored(&stored).unwrap().sign(
            sharing,
            seats(&[0, 1]),
            &committee.item(b""),
        );
        assert_eq!(signed, Err(ShareError::Mismatch));
    }
}
