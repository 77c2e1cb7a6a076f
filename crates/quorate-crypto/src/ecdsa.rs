//! Threshold ECDSA over P-256 and secp256k1, with SHA-256.
//!
//! The protocol is that of Doerner, Kondi, Lee and shelat (DKLs23, ePrint 2023/765). Signers use the
//! second engine, unless one of them is of a release that has only the first. This module adds what
//! both assume: private and authentic channels, and single use of all nonces.
//!
//! A node has a [`Signer`] for each epoch of a key. Exactly `t` signers run an [`Attempt`], whose
//! [`Letter`]s anybody may carry. It ends with a [`Partial`] for one digest, or with
//! [`Presignature`]s that later sign a message each without further letters. The client passes one
//! partial of each signer to [`combine`].
//!
//! # Security
//! docs/protocol/ecdsa.md lists the known holes.

mod arithmetic;
mod attempt;
mod engine;
mod error;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzz;
mod greeting;
mod letter;
mod partial;
mod signature;
mod signer;
mod v1;
mod v2;

pub use crate::curve::{Curve, CurvePoint};
pub use attempt::{Attempt, ROUNDS, Step};
pub use engine::SetUp;
pub use error::AttemptError;
#[doc(hidden)]
pub use letter::HELLO_LEN;
pub use letter::{Letter, MAX_LETTER_LEN};
pub use partial::{CombineError, PARTIAL_LEN, Partial, Presignature, combine};
pub use signature::{Signature, SignatureError, digest, verify, verify_digest};
pub use signer::{Signer, Task, max_batch};
#[doc(hidden)]
pub use v2::pairs::Pairs;

#[cfg(test)]
mod tests;
