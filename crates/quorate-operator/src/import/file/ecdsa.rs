//! ECDSA private keys: the checks that all formats share, and `ECPrivateKey` (SEC 1, RFC 5915).

use super::{
    Held, KeyFileFault, KeySource,
    der::{DAMAGED, damaged, public_key},
};
use crate::import::OwnedKey;
use der::{
    AnyRef, Decode, Tag, TagMode, TagNumber, Tagged,
    asn1::{ContextSpecific, OctetStringRef},
};
use quorate_crypto::curve::{Curve, CurvePoint, CurveSecret};
use zeroize::Zeroizing;

/// Parses an `ECPrivateKey`. `outer` is the curve that an enclosing structure names.
pub(super) fn sec1(
    sequence: AnyRef<'_>,
    outer: Option<Curve>,
    source: KeySource,
) -> Result<Held, KeyFileFault> {
    let fields = sequence.sequence(|fields| {
        let version = u8::decode(fields)?;
        let number = <&OctetStringRef>::decode(fields)?.as_bytes();
        // The crate `sec1` refuses parameters that spell a curve out.
        let parameters = ContextSpecific::<AnyRef<'_>>::decode_explicit(fields, TagNumber(0))?;
        // Java and some tokens leave the public key out.
        Ok((version, number, parameters, public_key(fields, TagMode::Explicit)?))
    });
    let (1, number, parameters, stated) = fields.map_err(damaged)? else { return Err(DAMAGED) };
    let inner = parameters.map(|field| named_curve(field.value)).transpose()?.flatten();
    if outer.zip(inner).is_some_and(|(outer, inner)| outer != inner) {
        return Err(KeyFileFault::Damaged("it names two different curves"));
    }
    let owned = match (outer.or(inner), stated) {
        (Some(curve), _) => key(curve, number, stated, source),
        // Explicit parameters need no parser: the key pair itself matches on only one curve.
        (None, Some(_)) => (Curve::ALL.into_iter())
            .find_map(|curve| key(curve, number, stated, source).ok())
            .ok_or(OTHER_CURVE),
        (None, None) => Err(KeyFileFault::Convert {
            what: "an ECDSA key that does not name its curve",
            command: "openssl ec -in FILE -param_enc named_curve -out KEY.pem",
        }),
    };
    owned.map(Held::Ecdsa)
}

/// Parses `ECParameters`. Returns `None` if they spell a curve out instead of naming it.
pub(super) fn named_curve(parameters: AnyRef<'_>) -> Result<Option<Curve>, KeyFileFault> {
    match parameters.tag() {
        Tag::Sequence => Ok(None),
        Tag::ObjectIdentifier => curve_of(parameters.value()).map(Some),
        _ => Err(DAMAGED),
    }
}

pub(super) fn curve_of(oid: &[u8]) -> Result<Curve, KeyFileFault> {
    Curve::ALL.into_iter().find(|curve| curve.oid() == oid).ok_or(OTHER_CURVE)
}

/// Creates the key of a big-endian number, and compares it with the point that the file states.
pub(super) fn key(
    curve: Curve,
    number: &[u8],
    stated: Option<&[u8]>,
    source: KeySource,
) -> Result<OwnedKey, KeyFileFault> {
    // OpenSSH writes a signed integer, which has a byte more or lacks its leading zeros.
    let (excess, digits) = number.split_at(number.len().saturating_sub(32));
    let mut bytes = Zeroizing::new([0; 32]);
    bytes[32 - digits.len()..].copy_from_slice(digits);
    let secret = CurveSecret::from_bytes(curve, &bytes).filter(|_| matches!(excess, [] | [0]));
    let secret = secret.ok_or(KeyFileFault::OutOfRange(curve))?;
    // Nearly every number is a valid key, so only the public key can reveal damage.
    if stated.is_some_and(|stated| !encodes(stated, &secret.public())) {
        return Err(KeyFileFault::Damaged("its public key is not the private key's"));
    }
    Ok(OwnedKey { secret: (&secret).into(), source, rsa: None })
}

/// Returns whether bytes are the point in one of the three forms of ANSI X9.62.
pub(super) fn encodes(bytes: &[u8], point: &CurvePoint) -> bool {
    let mut hybrid = point.to_uncompressed();
    hybrid[0] |= point.to_compressed()[0];
    bytes == point.to_uncompressed() || bytes == point.to_compressed() || bytes == hybrid
}

pub(super) const OTHER_CURVE: KeyFileFault =
    KeyFileFault::Algorithm("an ECDSA key on another curve");

#[cfg(test)]
mod tests;
