//! The border between bytes and the scalars and points of either curve.

use crate::{curve::CurvePoint, index::ShareIndex};
use dkls23_core::curve::DklsCurve;
use elliptic_curve::{Field, FieldBytes, PrimeField, group::GroupEncoding, ops::Reduce};
use serde::{Serialize, de::DeserializeOwned};
use zeroize::Zeroize;

/// A curve of 256 bits whose protocol messages have an encoding.
pub(super) trait Arithmetic:
    DklsCurve<Scalar: Serialize + DeserializeOwned, AffinePoint: Serialize + DeserializeOwned>
{
}

impl Arithmetic for p256::NistP256 {}
impl Arithmetic for k256::Secp256k1 {}

/// Returns a big-endian number modulo the group order, in constant time.
pub(super) fn reduce<C: Arithmetic>(bytes: &[u8; 32]) -> C::Scalar {
    let mut repr = FieldBytes::<C>::default();
    repr.copy_from_slice(bytes);
    let scalar = <C::Scalar as Reduce<FieldBytes<C>>>::reduce(&repr);
    // The number can be a secret, so wipe this copy.
    repr[..].zeroize();
    scalar
}

/// Decodes a public scalar. Returns `None` unless it is below the group order.
pub(super) fn decode_scalar<C: Arithmetic>(bytes: &[u8; 32]) -> Option<C::Scalar> {
    let scalar = reduce::<C>(bytes);
    (encode_scalar::<C>(&scalar) == *bytes).then_some(scalar)
}

pub(super) fn encode_scalar<C: Arithmetic>(scalar: &C::Scalar) -> [u8; 32] {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(&scalar.to_repr());
    bytes
}

/// Converts a key that lies on `C`.
pub(super) fn affine<C: Arithmetic>(key: &CurvePoint) -> C::AffinePoint {
    let mut repr = <C::AffinePoint as GroupEncoding>::Repr::default();
    repr.as_mut().copy_from_slice(&key.to_compressed());
    let point = <C::AffinePoint as GroupEncoding>::from_bytes(&repr);
    point.expect("a key is a valid point of its curve")
}

/// Returns the factor that turns the share of `signers[own]` into a share at `own + 1` of a sharing
/// among 1 to `t`. It is `None` if an index repeats.
///
/// `dkls23-core` has indices of 8 bits and ours have 16, so it knows signers by their positions.
/// The factor is our Lagrange coefficient divided by the one that the crate will apply.
pub(super) fn renumbering<C: Arithmetic>(signers: &[ShareIndex], own: usize) -> Option<C::Scalar> {
    let x_i = C::Scalar::from(u64::from(signers[own].get()));
    let p_i = C::Scalar::from(own as u64 + 1);
    let mut numerator = <C::Scalar as Field>::ONE;
    let mut denominator = <C::Scalar as Field>::ONE;
    for (position, index) in signers.iter().enumerate().filter(|(position, _)| *position != own) {
        let x_j = C::Scalar::from(u64::from(index.get()));
        let p_j = C::Scalar::from(position as u64 + 1);
        // x_j / (x_j − x_i), divided by p_j / (p_j − p_i)
        numerator *= x_j * (p_j - p_i);
        denominator *= (x_j - x_i) * p_j;
    }
    Some(numerator * Field::invert(&denominator).into_option()?)
}
