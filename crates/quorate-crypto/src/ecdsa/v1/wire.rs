//! The plaintexts of letters: the messages of `dkls23-core` in postcard's encoding.
//!
//! Decoding checks points and scalars. The crate checks the length of each vector before it reads it.

use crate::ecdsa::{AttemptError, arithmetic::Arithmetic, engine::Body};
use dkls23_core::{
    protocols::signing::{TransmitPhase1to2, TransmitPhase2to3},
    utilities::proofs::{DLogProof, EncProof},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use zeroize::Zeroizing;

/// Round 2: one side's half of the base oblivious transfers, for both directions.
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
pub(in crate::ecdsa) struct Offer<C: Arithmetic> {
    pub(in crate::ecdsa) dlog_proof: DLogProof<C>,
    pub(in crate::ecdsa) gadget_nonce: C::Scalar,
    pub(in crate::ecdsa) seed: [u8; 32],
    pub(in crate::ecdsa) enc_proofs: Vec<EncProof<C>>,
}

/// Round 3: for each signature, a commitment to the nonce point and the start of a multiplication.
#[derive(Serialize, Deserialize)]
pub(in crate::ecdsa) struct Commit {
    /// The hash of the offers that the sender's side of the pair was made from.
    pub(in crate::ecdsa) offers: [u8; 32],
    pub(in crate::ecdsa) messages: Vec<TransmitPhase1to2>,
}

/// Round 4: for each signature, the opened commitment and the end of the peer's multiplication.
pub(in crate::ecdsa) type Multiply<C> = Vec<TransmitPhase2to3<C>>;

pub(in crate::ecdsa) fn encode(message: &impl Serialize) -> Result<Body, AttemptError> {
    postcard::to_vec(message).map(Zeroizing::new).map_err(|_| AttemptError::Internal)
}

pub(in crate::ecdsa) fn decode<T: DeserializeOwned>(body: &[u8]) -> Option<T> {
    let (message, rest) = postcard::take_from_bytes(body).ok()?;
    rest.is_empty().then_some(message)
}
