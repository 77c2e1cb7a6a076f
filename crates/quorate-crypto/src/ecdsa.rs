//! Threshold ECDSA over P-256 and secp256k1, with SHA-256.
//!
//! The protocol is that of Doerner, Kondi, Lee and shelat (DKLs23, ePrint 2023/765), as the crate
//! `dkls23-core` implements it. This module adds what the crate assumes: private and authentic
//! channels, the life cycle of each pair's oblivious transfers, and single use of all nonces.
//!
//! A node has a [`Signer`] for each epoch of a key. Exactly `t` signers run an [`Attempt`], whose
//! [`Letter`]s anybody may carry. It ends with a [`Partial`] for one digest, or with
//! [`Presignature`]s that later sign a message each without further letters. The client passes one
//! partial of each signer to [`combine`].
//!
//! # Security
//! `dkls23-core` draws its randomness from the operating system, so a seed does not repeat an
//! attempt. docs/protocol/ecdsa.md lists the known holes.

mod arithmetic;
mod attempt;
mod error;
mod letter;
mod pair;
mod partial;
mod rounds;
mod signature;
mod signer;
mod wire;

pub use crate::curve::{Curve, CurvePoint};
pub use attempt::{Attempt, ROUNDS, Step};
pub use error::AttemptError;
pub use letter::{Letter, MAX_LETTER_LEN};
pub use pair::SetUp;
pub use partial::{CombineError, PARTIAL_LEN, Partial, Presignature, combine};
pub use signature::{Signature, SignatureError, digest, verify, verify_digest};
pub use signer::{Signer, Task, max_batch};

#[cfg(test)]
mod tests;
