//! Private keys in DER: PKCS#8 (RFC 5958, RFC 8410), and the frames of SEC 1 and PKCS#1.
//!
//! Every decoded value borrows from the file, so decoding leaves no copy of a key.

use super::{Held, KeyFileFault, KeySource, array, ecdsa, ed25519};
use der::{
    AnyRef, Decode, Reader, SliceReader, Tag, TagMode, TagNumber, Tagged,
    asn1::{BitStringRef, ObjectIdentifier, OctetStringRef, SequenceRef},
};
use quorate_crypto::{curve::EC_PUBLIC_KEY_OID, rsa::PrivateKey};
use spki::AlgorithmIdentifierRef;
use zeroize::Zeroizing;

/// Returns whether a file is exactly one DER sequence. Text that begins with `0` has the right tag,
/// but its second character must also match its length.
pub(super) fn is_format(bytes: &[u8]) -> bool {
    split(bytes).is_ok()
}

/// Parses one private key. The error names other content.
pub(super) fn read(file: &[u8]) -> Result<Held, KeyFileFault> {
    let (curve, key) = split(file).map_err(damaged)?;
    let curve = curve.map(|oid| ecdsa::curve_of(oid.as_bytes())).transpose()?;
    let mut fields = SliceReader::new(key.value()).map_err(damaged)?;
    let version = Option::<u8>::decode(&mut fields).map_err(damaged)?;
    // The version and the next tag distinguish PKCS#8, PKCS#1, SEC 1 and PKCS#12.
    match (version, Tag::peek(&fields).map_err(damaged)?) {
        (Some(0 | 1), Tag::Sequence) => pkcs8(fields),
        (Some(0 | 1), Tag::Integer) => {
            Held::rsa(PrivateKey::from_pkcs1_der(file), KeySource::RsaPkcs1)
        }
        (Some(1), Tag::OctetString) => ecdsa::sec1(key, curve, KeySource::EcdsaSec1),
        (Some(3), Tag::Sequence) => Err(KeyFileFault::Convert {
            what: "a PKCS#12 file",
            command: "openssl pkcs12 -in FILE -nodes -nocerts -out KEY.pem",
        }),
        // An encrypted key begins with its cipher, a public key with its algorithm.
        (None, Tag::Sequence) => {
            let algorithm = AlgorithmIdentifierRef::decode(&mut fields).map_err(damaged)?;
            Err(match algorithm.oid.as_bytes() {
                // The ciphers of PKCS#5 and PKCS#12.
                [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x05 | 0x0c, ..] => {
                    KeyFileFault::EncryptedPkcs8
                }
                _ => KeyFileFault::NoPrivateKey("a public key or a certificate"),
            })
        }
        _ => Err(DAMAGED),
    }
}

/// Returns the key, and the name of a curve if one precedes it like the block EC PARAMETERS in PEM.
fn split(file: &[u8]) -> der::Result<(Option<ObjectIdentifier>, AnyRef<'_>)> {
    let (curve, key) = Option::<ObjectIdentifier>::from_der_partial(file)?;
    let key = AnyRef::from_der(key)?;
    key.tag().assert_eq(Tag::Sequence)?;
    Ok((curve, key))
}

/// Parses the fields after the version of `PrivateKeyInfo` or `OneAsymmetricKey`.
fn pkcs8(mut fields: SliceReader<'_>) -> Result<Held, KeyFileFault> {
    let algorithm = AlgorithmIdentifierRef::decode(&mut fields).map_err(damaged)?;
    match (algorithm.oid.as_bytes(), algorithm.parameters) {
        (ED25519, None) => {
            let (private, stated) = key_pair(fields).map_err(damaged)?;
            // The seed is an octet string within the octet string.
            let seed = <&OctetStringRef>::from_der(private).map_err(damaged)?;
            let seed = Zeroizing::new(array(seed.as_bytes())?);
            ed25519(&seed, stated.map(array).transpose()?, KeySource::Pkcs8)
        }
        (EC_PUBLIC_KEY_OID, Some(parameters)) => {
            let curve = ecdsa::named_curve(parameters)?;
            let (private, stated) = key_pair(fields).map_err(damaged)?;
            let private = AnyRef::from_der(private).map_err(damaged)?;
            let held = ecdsa::sec1(private, curve, KeySource::EcdsaPkcs8)?;
            let is_own =
                |stated| held.ecdsa_public_key().is_some_and(|own| ecdsa::encodes(stated, &own));
            if stated.is_none_or(is_own) { Ok(held) } else { Err(DAMAGED) }
        }
        (RSA, _) => {
            let (private, _) = key_pair(fields).map_err(damaged)?;
            Held::rsa(PrivateKey::from_pkcs1_der(private), KeySource::RsaPkcs8)
        }
        // Nodes would also sign with PKCS#1 v1.5, which the file forbids. That is the owner's choice.
        (RSA_PSS, _) => Err(KeyFileFault::Convert {
            what: "an RSA key that is restricted to PSS, which nodes do not enforce",
            command: "openssl rsa -in FILE -traditional -outform DER -out KEY.der",
        }),
        (ED25519 | EC_PUBLIC_KEY_OID, _) => Err(DAMAGED),
        (other, _) => {
            let known = ALGORITHMS.iter().find(|(known, _)| *known == other);
            Err(KeyFileFault::Algorithm(
                known.map_or("a key of another algorithm", |(_, name)| *name),
            ))
        }
    }
}

/// Parses the fields after the algorithm: the private key, and the public key if it is stated.
///
/// Unlike the crate `pkcs8`, this takes a public key or its absence in both versions, and ring's tag.
fn key_pair(mut fields: SliceReader<'_>) -> der::Result<(&[u8], Option<&[u8]>)> {
    let private = <&OctetStringRef>::decode(&mut fields)?.as_bytes();
    let _attributes = fields.context_specific::<&SequenceRef>(TagNumber(0), TagMode::Implicit)?;
    // ring tags the public key explicitly.
    let is_explicit = Tag::peek(&fields).is_ok_and(Tag::is_constructed);
    let mode = if is_explicit { TagMode::Explicit } else { TagMode::Implicit };
    let public = public_key(&mut fields, mode)?;
    fields.finish().map(|()| (private, public))
}

/// Parses the optional field `[1] BIT STRING` of PKCS#8 and SEC 1.
pub(super) fn public_key<'a>(
    fields: &mut SliceReader<'a>,
    mode: TagMode,
) -> der::Result<Option<&'a [u8]>> {
    let bits = fields.context_specific::<BitStringRef<'a>>(TagNumber(1), mode)?;
    bits.map(<&[u8]>::try_from).transpose()
}

/// Drops the decoder's error, which can quote a byte of the file.
pub(super) fn damaged(_: der::Error) -> KeyFileFault {
    DAMAGED
}

pub(super) const DAMAGED: KeyFileFault =
    KeyFileFault::Damaged("it is no DER of one private key with an algorithm");
/// The identifier id-Ed25519, 1.3.101.112.
const ED25519: &[u8] = &[0x2b, 0x65, 0x70];
/// The identifier rsaEncryption, 1.2.840.113549.1.1.1.
const RSA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x01];
/// The identifier id-RSASSA-PSS, 1.2.840.113549.1.1.10.
const RSA_PSS: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x0a];
/// Common algorithms that no suite supports, with their names for errors.
const ALGORITHMS: [(&[u8], &str); 4] = [
    (&[0x2a, 0x86, 0x48, 0xce, 0x38, 0x04, 0x01], "a DSA key"),
    (&[0x2b, 0x65, 0x6e], "an X25519 key"),
    (&[0x2b, 0x65, 0x6f], "an X448 key"),
    (&[0x2b, 0x65, 0x71], "an Ed448 key"),
];
