//! Honest dealers.

use super::committee::{Committee, KEY, layout, seats};
use quorate_crypto::rsa::{self, Pieces, Seats, ShareError};
use rand::{rng, seq::IteratorRandom};
use std::env;

fn bits(bytes: impl Iterator<Item = u8>) -> usize {
    let bytes: Vec<u8> = bytes.skip_while(|byte| *byte == 0).collect();
    8 * bytes.len() - bytes[0].leading_zeros() as usize
}

/// Moves the key between layouts with random dealers, and signs after each move.
fn reshare_many(count: usize, layouts: &[(usize, usize)]) {
    let quorum = |c: &Committee| c.sharing.layout().quorums().choose(&mut rng()).unwrap();
    let mut committee = Committee::deal(&KEY, layout(3, 5));
    let (mut longest_piece, mut longest_offset) = (0, 0);
    for &(t, n) in layouts.iter().cycle().take(count) {
        committee = committee.reshare(quorum(&committee), layout(t, n));
        committee.assert_signs(quorum(&committee));
        for (_, piece) in committee.pieces.iter().flat_map(Pieces::iter) {
            longest_piece = longest_piece.max(bits(piece.iter().copied()));
        }
        // The offset is negative, so its complement has the bits of its magnitude.
        let offset = committee.sharing.to_bytes().into_iter().take(256 + 18);
        longest_offset = longest_offset.max(bits(offset.map(|byte| !byte)));
    }
    println!("{count} reshares: pieces of {longest_piece} bits, offsets of {longest_offset}");
    assert!((2048 + 128..=2048 + 131).contains(&longest_piece));
    assert!((2048 + 128..=2048 + 137).contains(&longest_offset));
    committee.pieces.iter().for_each(|pieces| pieces.check(&committee.sharing).unwrap());
}

#[test]
#[ignore = "ci"]
fn pieces_keep_their_size_between_layouts() {
    reshare_many(7, &[(2, 3), (4, 7), (7, 7), (3, 5), (1, 2), (2, 2), (2, 2)]);
}

#[test]
#[ignore = "long: takes many minutes; QUORATE_RESHARES sets its size"]
fn pieces_keep_their_size_in_a_thousand_reshares() {
    let count = env::var("QUORATE_RESHARES").map_or(1_000, |text| text.parse().unwrap());
    reshare_many(count, &[(2, 3), (3, 5), (3, 5), (2, 3), (2, 3), (4, 7), (2, 3), (3, 3)]);
}

#[test]
fn more_than_t_dealers_reshare_and_fewer_do_not() {
    let committee = Committee::deal(&KEY, layout(2, 3));
    committee.reshare(seats(&[0, 1, 2]), layout(2, 3)).assert_signs(seats(&[1, 2]));
    for dealers in [&[0][..], &[1, 2], &[0, 3]] {
        let dealt =
            committee.pieces[0].deal(&committee.sharing, seats(dealers), layout(2, 3), &mut rng());
        assert_eq!(dealt.err(), Some(ShareError::Quorum));
    }
}

#[test]
fn pieces_of_two_epochs_do_not_sign_together() {
    let (old, signers) = (Committee::deal(&KEY, layout(2, 3)), seats(&[0, 1]));
    let new = old.reshare(signers, layout(2, 3));
    assert_eq!(old.pieces[0].check(&new.sharing), Err(ShareError::Piece));
    let item = old.item(b"data");
    for sharing in [&old.sharing, &new.sharing] {
        let mixed =
            [&old.pieces[0], &new.pieces[1]].map(|p| p.sign(sharing, signers, &item).unwrap());
        assert_eq!(rsa::combine(old.key(), &item, &mixed), Err(ShareError::Signature));
    }
}

#[test]
fn a_seat_is_rebuilt_from_the_pieces_of_others() {
    let committee = Committee::deal(&KEY, layout(3, 5));
    let others = || committee.pieces[..3].iter().flat_map(Pieces::iter);
    let find = |set: Seats| others().find(|(other, _)| *other == set).map(|(_, piece)| piece);
    let rebuilt = Pieces::from_pieces(&committee.sharing, 4, find).unwrap();
    assert_eq!(rebuilt.to_stored(), committee.pieces[4].to_stored());

    let same = |_| others().next().map(|(_, piece)| piece);
    assert_eq!(Pieces::from_pieces(&committee.sharing, 4, same).unwrap_err(), ShareError::Piece);
    assert_eq!(Pieces::from_pieces(&committee.sharing, 5, find).unwrap_err(), ShareError::Mismatch);
    let stored = rebuilt.to_stored();
    assert!(Pieces::from_stored(&stored[..stored.len() - 1]).is_none());
    assert!(Pieces::from_stored(&[&[3, 5, 5], &stored[3..]].concat()).is_none());
}

#[test]
fn an_owner_repeats_a_dealing_only_with_its_coins() {
    let deal = |coins: &[u8]| KEY.deal_with_coins(layout(2, 3), coins).dealing().clone();
    assert_eq!(deal(b"one"), deal(b"one"));
    assert_ne!(deal(b"one"), deal(b"two"));
}
