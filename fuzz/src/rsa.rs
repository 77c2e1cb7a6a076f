//! Edits a valid dealing of RSA pieces. No fuzzer would find one, so from nothing it would reach only
//! the first of the checks.
//!
//! | bytes | meaning |
//! | --- | --- |
//! | the first | bit 0: a dealer of a reshare deals, and not the owner; the rest: its seats of dealers |
//! | each further four | an edit: its part and kind, a position of 16 bits, and a byte |
//!
//! The parts are the public dealing, and the plaintext of each of three seats.

use quorate_crypto::rsa::{
    self, Dealing, Dealt, Hash, Item, Layout, Message, Padding, Pieces, PrivateKey, PublicKey,
    Seats, ShareError, Sharing,
};
use quorate_types::{
    ciphertext::head_of_item,
    rsa_signing::{OaepItem, RsaItem, work},
};
use rand::{SeedableRng, rngs::StdRng};
use std::sync::LazyLock;

/// Seats 0 and 1 deal in the reshare.
const DEALERS: u8 = 0b011;

/// A key of 2 of 3 after its import, and both dealings of its first reshare.
struct Honest {
    owners: Dealt,
    parent: Sharing,
    reshare: [Dealt; 2],
}

static HONEST: LazyLock<Honest> = LazyLock::new(|| {
    // The checks never factor `N`, so it is the prime 2^2203 − 1. Then d = (2^2205 − 7) / 5.
    let modulus = [&[7][..], &[0xff; 275]].concat();
    let exponent = [&[6][..], &[0x66; 274], &[0x65]].concat();
    let key = PublicKey::new(&modulus, &[5]).and_then(|n| PrivateKey::from_exponent(&n, &exponent));
    let layout = Layout::new(2, 3).expect("2 of 3 is valid");
    let owners = key.expect("5·d is 1 modulo N − 1").deal_with_coins(layout, b"fuzz");
    let parent = Sharing::combine(None, [owners.dealing()]).expect("the owner is honest");
    let dealers = Seats::from_byte(DEALERS).expect("the seats are below 7");
    let reshare = [0, 1].map(|seat| {
        let pieces = owners.dealing().open(seat, &owners.plaintext(seat));
        let rng = &mut StdRng::seed_from_u64(7);
        pieces.and_then(|pieces| pieces.deal(&parent, dealers, layout, rng)).expect("it is honest")
    });
    Honest { owners, parent, reshare }
});

/// Returns an edit of each part of both dealings, from which a fuzzer starts.
pub fn seeds() -> impl Iterator<Item = Vec<u8>> {
    (0..8).map(|at| vec![DEALERS << 1 | at & 1, at >> 1, 0, 200, 1])
}

/// Runs the checks of a dealing and of its receivers.
///
/// # Panics
/// If an unchanged dealing is refused, or one passes all checks and its seats do not sign.
pub fn dealing(data: &[u8]) {
    if let Some(pieces) = Pieces::from_stored(data) {
        assert_eq!(pieces.to_stored()[..], *data);
    }
    let Some((choices, edits)) = data.split_first() else { return };
    let dealers = Seats::from_byte(choices >> 1).filter(|_| choices & 1 == 1);
    let dealt = if dealers.is_some() { &HONEST.reshare[0] } else { &HONEST.owners };
    let mut honest = vec![dealt.dealing().to_bytes()];
    honest.extend((0..3).map(|seat| dealt.plaintext(seat).to_vec()));
    let mut parts = honest.clone();
    for [kind, high, low, byte] in edits.as_chunks().0.iter().take(16).copied() {
        let bytes = &mut parts[usize::from(kind & 3)];
        let at = usize::from(u16::from_be_bytes([high, low])) % bytes.len().max(1);
        match (kind >> 2) % 8 {
            0..4 => bytes.iter_mut().skip(at).take(1).for_each(|old| *old ^= byte),
            // A whole number at once reaches the checks of its range.
            4 => bytes.iter_mut().skip(at).take(276).for_each(|old| *old = byte),
            5 => bytes.rotate_left(at),
            6 => bytes.insert(at, byte),
            _ => bytes.truncate(at),
        }
    }
    match receive(dealers, &parts) {
        Ok((sharing, pieces)) => assert_eq!(sign(&sharing, &pieces), Ok(())),
        Err(error) => {
            let names_others = dealers.is_some_and(|dealers| dealers.to_byte() != DEALERS);
            assert!(parts != honest || names_others, "{error}");
        }
    }
}

/// Returns the new sharing and each seat's pieces, as the nodes compute them.
fn receive(
    dealers: Option<Seats>,
    parts: &[Vec<u8>],
) -> Result<(Sharing, Vec<Pieces>), ShareError> {
    let Honest { parent, reshare: [_, other], .. } = &*HONEST;
    let dealing = Dealing::from_bytes(parent.key(), parent.layout(), &parts[0])?;
    assert_eq!(dealing.to_bytes(), parts[0]);
    match dealers {
        Some(dealers) => dealing.verify(parent, dealers, 0)?,
        None => dealing.verify_owner()?,
    }
    let opened = (0..).zip(&parts[1..]).map(|(seat, plaintext)| dealing.open(seat, plaintext));
    let opened: Vec<Pieces> = opened.collect::<Result<_, _>>()?;
    if dealers.is_none() {
        return Ok((Sharing::combine(None, [&dealing])?, opened));
    }
    let sums = opened.iter().map(|own| {
        Pieces::combine([own, &other.dealing().open(own.seat(), &other.plaintext(own.seat()))?])
    });
    let sums = sums.collect::<Result<_, _>>()?;
    Ok((Sharing::combine(Some(parent), [&dealing, other.dealing()])?, sums))
}

fn sign(sharing: &Sharing, pieces: &[Pieces]) -> Result<(), ShareError> {
    let message = Message::of(Padding::Pkcs1, Hash::Sha256, b"fuzz");
    let item = Item::new(sharing.key(), &message, &mut StdRng::seed_from_u64(7))?;
    let signers = Seats::new([1, 2]).expect("the seats differ");
    let partials = pieces[1..].iter().map(|pieces| pieces.sign(sharing, signers, &item));
    rsa::combine(sharing.key(), &item, &partials.collect::<Result<Vec<_>, _>>()?).map(drop)
}

/// The item of a request to sign (`QRSA`) or to decrypt (`QRSD`), and what logs and limits read of it.
pub fn item(data: &[u8]) {
    crate::format::<RsaItem>(data);
    crate::format::<OaepItem>(data);
    let _ = (work(&[data.to_vec()]), head_of_item(data));
}

/// An item of each kind, for the epoch 0 and the signers 1 and 3.
pub fn items() -> impl Iterator<Item = Vec<u8>> {
    let item =
        |kind: &[u8]| [kind, b"\0\x01", &[0; 40], b"\0\x02\0\x01\0\x03\0\0\0\x03abc"].concat();
    [item(b"QRSA"), item(b"QRSD")].into_iter()
}
