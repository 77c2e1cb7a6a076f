//! Keys that are refused.

use super::{committee::KEY, openssl};
use quorate_crypto::rsa::{KeyError, PrivateKey, PublicKey};

/// Returns version, `N`, `e`, `d`, `p`, `q`, `d mod p−1`, `d mod q−1` and `1/q mod p`, as in DER.
pub(crate) fn fields(der: &[u8]) -> Vec<Vec<u8>> {
    let (mut rest, mut fields) = (&der[4..], Vec::new());
    while !rest.is_empty() {
        let (head, len) = match rest[1] {
            0x82 => (4, u16::from_be_bytes([rest[2], rest[3]]).into()),
            0x81 => (3, rest[2].into()),
            len => (2, usize::from(len)),
        };
        fields.push(rest[head..head + len].to_vec());
        rest = &rest[head + len..];
    }
    fields
}

pub(crate) fn encode(fields: &[Vec<u8>]) -> Vec<u8> {
    let element = |tag: u8, content: &[u8]| match (content.len() as u16).to_be_bytes() {
        [0, low @ 0..=0x7f] => [&[tag, low], content].concat(),
        [0, low] => [&[tag, 0x81, low], content].concat(),
        [high, low] => [&[tag, 0x82, high, low], content].concat(),
    };
    element(0x30, &fields.iter().flat_map(|field| element(2, field)).collect::<Vec<_>>())
}

fn refusal(der: &[u8]) -> KeyError {
    PrivateKey::from_pkcs1_der(der).unwrap_err()
}

#[test]
fn small_large_damaged_and_many_primed_keys_are_refused() {
    assert_eq!(refusal(&openssl::generate(1024, 65537, 2)), KeyError::TooSmall(1024));
    assert_eq!(refusal(&openssl::generate(2048, 65537, 3)), KeyError::SeveralPrimes);
    assert_eq!(PrivateKey::generate(1024).unwrap_err(), KeyError::Generation(1024));

    let der = openssl::generate(2048, 65537, 2);
    let good = fields(&der);
    assert_eq!(encode(&good), der);
    let public = PrivateKey::from_pkcs1_der(&der).unwrap().public();
    for field in 1..good.len() {
        let mut damaged = good.clone();
        *damaged[field].last_mut().unwrap() ^= 2;
        assert_eq!(refusal(&encode(&damaged)), KeyError::Damaged, "field {field}");
    }
    let mut large = good.clone();
    large[1] = vec![1; 513];
    assert_eq!(refusal(&encode(&large)), KeyError::TooLarge(4097));
    for len in 0..der.len() {
        assert_eq!(refusal(&der[..len]), KeyError::Malformed);
    }
    assert_eq!(refusal(&[&der[..], &[0]].concat()), KeyError::Malformed);
    assert_eq!(refusal(&public.to_pkcs1_der()), KeyError::Malformed);

    assert!(PrivateKey::from_exponent(&public, &good[3]).is_ok());
    assert_eq!(PrivateKey::from_exponent(&KEY.public(), &good[3]).unwrap_err(), KeyError::Damaged);
}

#[test]
fn public_keys_have_one_form_and_a_usable_exponent() {
    let key = KEY.public();
    assert_eq!((key.bits(), key.size(), key.exponent()), (2048, 256, vec![1, 0, 1]));
    assert_eq!(PublicKey::new(&[&[0, 0], key.modulus()].concat(), &[0, 1, 0, 1]), Ok(key));
    for exponent in [&[][..], &[1], &[4], &[2, 0, 0, 0, 1], &[1, 0, 0, 0, 0, 0, 0, 0, 3]] {
        assert_eq!(PublicKey::new(key.modulus(), exponent), Err(KeyError::Exponent));
    }
    assert_eq!(PublicKey::new(&[0x7f; 256], &[3]), Err(KeyError::TooSmall(2047)));
    assert_eq!(PublicKey::new(&[0x80; 256], &[3]), Err(KeyError::Damaged));
    let negative = encode(&[key.modulus().to_vec(), vec![3]]);
    assert_eq!(PublicKey::from_pkcs1_der(&negative), Err(KeyError::Malformed));
}
