//! The errors of an owner's dealing.

use quorate_crypto::dealing::{DealError, ParamsError};
use quorate_types::CodecError;
use thiserror::Error;

/// The reason for which an owner refuses to deal.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ImportError {
    // The owner's mistakes.
    /// The order imports nothing.
    #[error("the order imports no key")]
    Action,
    /// The order names another dealer.
    #[error(
        "the order names another dealer than this home's key; use the home that it was made in"
    )]
    Dealer,
    /// The order states another key.
    #[error("the order imports another key than this file has: its public key differs")]
    PublicKey,
    /// The order gives an Ed25519 key another purpose than signing.
    #[error("an Ed25519 private key signs: say --purpose sign")]
    Form,

    // The coordinator's faults.
    /// The request to deal is malformed.
    #[error(transparent)]
    Codec(#[from] CodecError),
    /// The request names another key, version or epoch number than the order allows.
    #[error("the request to deal is for another key, version or number than the order allows")]
    Subject,
    /// The ceremony keys are not signed by the nodes that the order names.
    #[error(
        "the ceremony keys to deal to are not those of the order's committee, each signed by its node"
    )]
    Receivers,
    /// The verified ceremony keys are not valid parameters for a dealing.
    #[error(transparent)]
    Params(#[from] ParamsError),
    /// The key could not be dealt.
    #[error(transparent)]
    Deal(#[from] DealError),
}
