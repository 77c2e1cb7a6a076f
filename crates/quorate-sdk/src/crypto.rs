//! The less common cryptographic types that appear in this crate's signatures and errors.

pub use quorate_crypto::{
    RecipientKey, SecretScalar, Signature,
    curve::{Curve, CurvePoint, CurveSecret},
    dealing::{DealError, ParamsError},
    sharing::{CombineError, CommitmentsError},
    wrap::TAG_LEN,
};
