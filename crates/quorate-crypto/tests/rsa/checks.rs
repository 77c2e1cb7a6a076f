//! Single checks, each with an input that only it refuses.

use super::{
    committee::{Committee, layout, seats},
    keys::encode,
};
use crypto_bigint::BoxedUint;
use quorate_crypto::{
    ShareIndex, Threshold,
    rsa::{
        Hash, Item, KeyError, Message, Padding, Partial, Pieces, PrivateKey, PublicKey, ShareError,
        Sharing,
        deposit::{Depot, Secret},
    },
};
use rand::{SeedableRng, rngs::StdRng};

/// Returns the prime `N = 2^2203 − 1`, and `d = 1/5 mod N − 1`. No check factors `N`.
fn numbers() -> [Vec<u8>; 2] {
    [[&[7][..], &[0xff; 275]].concat(), [&[6][..], &[0x66; 274], &[0x65]].concat()]
}

fn key() -> PrivateKey {
    let [modulus, exponent] = numbers();
    PrivateKey::from_exponent(&PublicKey::new(&modulus, &[5]).unwrap(), &exponent).unwrap()
}

fn dealt(t: usize, n: usize, coins: &[u8]) -> Committee {
    let dealt = key().deal_with_coins(layout(t, n), coins);
    let open = |seat| dealt.dealing().open(seat, &dealt.plaintext(seat)).unwrap();
    let sharing = Sharing::combine(None, [dealt.dealing()]).unwrap();
    Committee { sharing, pieces: (0..n).map(open).collect() }
}

#[test]
fn private_key_has_nine_fields_and_a_short_exponent() {
    let [modulus, exponent] = numbers();
    let refusal = |primes: usize| {
        let mut fields = vec![vec![0], modulus.clone(), vec![5], exponent.clone()];
        fields.resize(4 + primes, vec![1]);
        PrivateKey::from_pkcs1_der(&encode(&fields)).unwrap_err()
    };
    assert_eq!(
        [4, 5, 6].map(refusal),
        [KeyError::Malformed, KeyError::Damaged, KeyError::Malformed]
    );
    let public = PublicKey::new(&modulus, &[5]).unwrap();
    let led_by = |byte| PrivateKey::from_exponent(&public, &[&[byte], &exponent[..]].concat());
    assert_eq!([0, 1].map(|byte| led_by(byte).err()), [None, Some(KeyError::Damaged)]);
}

#[test]
fn signature_plus_the_modulus_is_refused() {
    let (committee, message) = (dealt(3, 3, b""), Message::of(Padding::Pkcs1, Hash::Sha256, b""));
    let (key, signature) = (committee.key(), committee.sign(seats(&[0, 1, 2]), &message));
    let [s, n] = [&signature, key.modulus()].map(|n| BoxedUint::from_be_slice(n, 2240).unwrap());
    let unreduced = s.wrapping_add(&n).to_be_bytes();
    assert!(key.verify(&message, &signature).is_ok());
    assert!(key.verify(&message, &unreduced[unreduced.len() - key.size()..]).is_err());
}

/// Signer and client must agree on whose exponent is negated, or an honest signer is blamed.
#[test]
fn partials_with_proofs_are_pinned() {
    let mut bytes = Vec::new();
    for (t, signers) in [(1, seats(&[0])), (2, seats(&[0, 1]))] {
        let Committee { sharing, pieces } = &dealt(t, 2, b"");
        let item = Item::from_bytes(&[1; 34]).unwrap();
        let partial =
            pieces[0].sign_with_proof(sharing, signers, &item, &mut StdRng::seed_from_u64(1));
        bytes.extend(partial.unwrap().to_bytes());
    }
    assert_eq!(hex::encode(Hash::Sha256.digest(&bytes)), PARTIALS_HASH);
}

#[test]
fn only_a_signer_is_blamed_for_its_proof() {
    let (committee, signers) = (dealt(2, 3, b""), seats(&[0, 1]));
    let read = |has_proof| {
        let zeros = vec![0; Partial::encoded_len(committee.key(), has_proof)];
        Partial::from_bytes(committee.key(), &zeros).unwrap()
    };
    assert!(read(true).has_proof() && !read(false).has_proof());
    let item = committee.item(b"");
    let check = |seat| committee.sharing.verify_partial(signers, seat, &item, &read(false));
    assert_eq!(check(1), Err(ShareError::Proof));
    for outsider in [2, 8, usize::MAX] {
        assert_eq!(check(outsider), Err(ShareError::Quorum));
    }
}

#[test]
fn pieces_and_sharings_have_exact_lengths() {
    let Committee { sharing, pieces } = dealt(2, 3, b"");
    let longer = [sharing.to_bytes(), vec![0]].concat();
    assert_eq!(
        Sharing::from_bytes(sharing.key(), layout(2, 3), &longer),
        Err(ShareError::Malformed)
    );
    // Seat 0 has two pieces, which take 273 bytes each under 2048 bits and 529 under 4096.
    let stored = |len: usize| Pieces::from_stored(&[vec![2, 3, 0], vec![0; len]].concat());
    let is_read = [544, 546, 547, 1058, 1060].map(|len| stored(len).is_some());
    assert_eq!(is_read, [false, true, false, true, false]);
    assert_eq!(stored(546).unwrap().check(&sharing), Err(ShareError::Mismatch));
    // The right bytes, cut in the wrong place.
    let bytes = pieces[0].to_stored();
    let mut parts = [&bytes[3..100], &bytes[100..]].into_iter();
    let rebuilt = Pieces::from_pieces(&sharing, 0, |_| parts.next());
    assert_eq!(rebuilt.unwrap_err(), ShareError::Malformed);
}

#[test]
fn offset_that_would_wrap_around_is_refused() {
    let dealt = key().deal_with_coins(layout(2, 3), b"");
    // Without its sign, the parent's offset is (N − 1)·(2^148 + 1), so a wrapped sum would verify.
    let (mut bytes, [modulus, _]) = (dealt.dealing().to_bytes(), numbers());
    bytes.splice(..294, [&[0x80][..], &[0; 17], &modulus].concat());
    bytes[293] ^= 1;
    bytes[293 - 149 / 8] ^= 1 << (149 % 8);
    let parent = Sharing::from_bytes(&key().public(), layout(2, 3), &bytes).unwrap();
    assert_eq!(Sharing::combine(Some(&parent), [dealt.dealing()]), Err(ShareError::Sum));
}

#[test]
fn depot_takes_only_its_own_pieces_and_parts() {
    let (Committee { sharing, pieces }, other) = (dealt(2, 3, b""), dealt(2, 3, b"other"));
    let depot = Depot::new(sharing);
    assert!(depot.are_of(0, &pieces[0]) && !depot.are_of(0, &other.pieces[0]));
    let longer = Pieces::from_stored(&[&pieces[0].to_stored()[..], &[0, 0]].concat()).unwrap();
    assert!(depot.whole(&longer, 0).is_none());

    let custodians = [1, 16, 17].map(|index| ShareIndex::new(index).unwrap());
    let split = |to: &[_]| depot.split(&pieces[0], 0, Threshold::new(2, 3).unwrap(), to, b"");
    assert!(split(&custodians[..2]).is_some() && split(&custodians).is_none());
    let whole = depot.whole(&pieces[0], 0).unwrap();
    let join =
        |lead: &[u8]| depot.join(0, &[(custodians[0], Secret::new([lead, &whole].concat()))]);
    assert!(join(&[]).is_some() && join(&[0]).is_none());
}

#[test]
fn reseated_pieces_fit_the_reseated_sharing() {
    let Committee { sharing, pieces } = dealt(2, 3, b"");
    let (depot, before) = (Depot::new(sharing.clone()), [2, 0, 1]);
    assert_eq!(depot.sets_of(2), [1, 2]);
    let own: Vec<_> = pieces[2].iter().map(|(_, piece)| Secret::new(piece.to_vec())).collect();
    let moved = depot.assemble(&before, 0, &own).unwrap();
    assert_eq!(moved.check(&sharing.reseated(&before).unwrap()), Ok(()));
    assert!(depot.assemble(&before, 1, &own).is_none());
}

const PARTIALS_HASH: &str = "2e5aa5ff8b7afc1052b39f31d288c2c488a19005c19e48f96fe19f69b7e6b36d";
