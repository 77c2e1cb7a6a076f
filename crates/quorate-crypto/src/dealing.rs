//! Verifiable dealings, by which keys are created, imported and reshared.
//!
//! The dealt polynomial is over the group of the ceremony's suite. Ceremony keys, `E` and the keys
//! of sealed values are always over ristretto255. A dealer `d` shares `c_d = f_d(0)` among
//! receivers with ceremony keys `P_j = p_j·B`. Its dealing consists of:
//!
//! * `C_0 … C_{t−1}`, exactly `t` commitments to `f_d`;
//! * a proof of knowledge of `c_d`, bound to the ceremony context, the dealer and `C`;
//! * an ephemeral point `E = e·B`;
//! * for each receiver, `f_d(j)` sealed under a key from `e·P_j`;
//! * a proof of knowledge of `e`, bound to everything above.
//!
//! The last proof prevents copying. A dishonest dealer could otherwise repeat an honest dealer's
//! `E` and sealed values, so that a receiver's complaint opens them. It cannot make the proof, and
//! its dealing is refused before anything is revealed.
//!
//! The caller signs the bytes as the dealer. [`crate::complaint`] has the answer to an invalid
//! value, and [`combine_public`] and [`combine_share`] turn verified dealings into a new sharing.
//! The formats are in `docs/protocol/dealing.md`.

mod annex;
mod combine;
mod hedge;
mod owner;
mod params;
mod seal;
mod verified;
mod wire;

pub use annex::{Annex, AnnexShape};
pub use combine::{CombineDealingsError, Weights, combine_public, combine_share};
#[doc(hidden)]
pub use hedge::hedged;
pub use owner::{deal_owned, deal_owned_annexed};
pub use params::{DealingParams, ParamsError, Receivers};
pub use seal::{BadValue, SEALED_LEN};
pub use verified::{DealingFault, OpenError, VerifiedDealing};
pub use wire::{Dealing, WireError};

use crate::{
    group::{EncodedPoint, Group},
    hash::{Label, hash_to_scalar, hash32},
    index::ShareIndex,
    schnorr::{self, KnowledgeProof},
    secret::{SecretBytes, SecretScalar},
    sharing::{Commitments, Polynomial},
};
use annex::SealedAnnex;
use rand_core::CryptoRng;
use wire::SealedValue;

/// The reason for which no dealing was made. The caller is always at fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DealError {
    /// The polynomial was made for another threshold.
    #[error("the polynomial has {got} coefficients, the ceremony's threshold is {expected}")]
    Threshold {
        /// The threshold of the ceremony.
        expected: usize,
        /// The number of coefficients of the polynomial.
        got: usize,
    },
    /// The key is zero, whose public key would be the identity.
    #[error("a key of zero cannot be dealt")]
    Zero,
    /// The encryption failed, which no key and value of 32 bytes can cause.
    #[error("alarm: a value could not be sealed (a bug)")]
    Seal,
}

/// Deals `polynomial` to the receivers of `params`.
///
/// Call this once for each step. To repeat a step, keep the dealing and send it again.
///
/// # Security
/// Constant time in the polynomial and the ephemeral secret. `e` is hashed from fresh randomness,
/// the polynomial and the statement. So a random generator that repeats after a rollback does not
/// seal two values under one key.
///
/// # Errors
/// [`DealError`].
pub fn deal(
    params: &DealingParams<'_>,
    polynomial: &Polynomial,
    rng: &mut impl CryptoRng,
) -> Result<Dealing, DealError> {
    deal_annexed(params, polynomial, None, rng)
}

/// Deals as [`deal`] does, with an annex if there is one.
///
/// # Errors
/// [`DealError`]; [`DealError::Seal`] also if the annex lacks a receiver's secret.
pub fn deal_annexed(
    params: &DealingParams<'_>,
    polynomial: &Polynomial,
    annex: Option<&Annex>,
    rng: &mut impl CryptoRng,
) -> Result<Dealing, DealError> {
    // C_k = a_k·B for each coefficient a_k (Feldman)
    let commitments = polynomial.commit(params.group());
    let expected = params.threshold().as_usize();
    // Receivers would refuse this dealing, and its signature would prove the dealer a liar.
    if commitments.threshold() != expected {
        return Err(DealError::Threshold { expected, got: commitments.threshold() });
    }
    // Proof of knowledge of c_d, bound to context, dealer and commitments
    let statement = statement(params, &commitments);
    let knowledge = schnorr::prove_encoded(
        params.group(),
        Label::DEALING_POK,
        &[&statement],
        &polynomial.constant(),
        commitments.constant_bytes(),
        rng,
    )
    .map_err(|_| DealError::Seal)?;

    // Seal one value to each receiver. All values use the same ephemeral secret e.
    let ephemeral_secret = ephemeral_secret(polynomial, &statement, rng);
    // E = e·B
    let ephemeral = EncodedPoint::new(ephemeral_secret.public()).map_err(|_| DealError::Seal)?;
    let mut values = Vec::with_capacity(params.receivers().len());
    let public = annex.map(|annex| annex.public.clone()).unwrap_or_default();
    let mut sealed_annex = SealedAnnex { public, sealed: Vec::new() };
    for (index, key) in params.receivers().iter() {
        // f_d(j), sealed under a key from e·P_j
        let binding = seal::binding(&statement, &ephemeral, index, key);
        let shared = key.point() * ephemeral_secret.expose();
        let sealed =
            seal::seal(&shared, &binding, &polynomial.evaluate(index)).ok_or(DealError::Seal)?;
        if let Some(annex) = annex {
            let secret = annex.secrets.get(values.len()).ok_or(DealError::Seal)?;
            sealed_annex.push(&shared, &binding, secret).ok_or(DealError::Seal)?;
        }
        values.push(SealedValue { index, sealed });
    }

    // The last proof covers all other fields, so they must be complete first.
    let mut dealing = Dealing {
        commitments: commitments.bytes().to_vec(),
        knowledge,
        ephemeral: *ephemeral.bytes(),
        values,
        ephemeral_knowledge: KnowledgeProof([0; schnorr::PROOF_LEN]),
        annex: sealed_annex,
    };
    dealing.ephemeral_knowledge = schnorr::prove_encoded(
        // E is in the group of the ceremony keys, which is ristretto255 in every suite.
        Group::Ristretto255,
        Label::DEALING_EPHEMERAL,
        &[&statement, &dealing.body_bytes()],
        &ephemeral_secret,
        ephemeral.bytes(),
        rng,
    )
    .map_err(|_| DealError::Seal)?;
    Ok(dealing)
}

/// Returns the hash that commits a dealer to its commitments, before it has seen those of others.
///
/// `scope` identifies the attempt: order, key version and number. The ceremony context does not
/// exist yet, because it includes these hashes.
#[must_use]
pub fn commitment_hash(
    scope: &[u8; 32],
    dealer: ShareIndex,
    dealer_identity: &[u8; 32],
    commitments: &Commitments,
) -> [u8; 32] {
    let index = dealer.get().to_be_bytes();
    let points = commitments.concat();
    // Index and identity keep another dealer from submitting this hash as its own.
    let parts: [&[u8]; 4] = [scope, &index, dealer_identity, &points];
    in_group(Label::DEALING_COMMIT, &parts, commitments.group())
}

/// Returns the statement that all proofs and sealed values of a dealing bind.
fn statement(params: &DealingParams<'_>, commitments: &Commitments) -> [u8; 32] {
    let index = params.dealer().get().to_be_bytes();
    let points = commitments.concat();
    // The dealer is part of the statement, so no other party can reuse these proofs.
    let parts: [&[u8]; 4] = [params.ctx(), &index, params.dealer_identity(), &points];
    in_group(Label::DEALING_STATEMENT, &parts, params.group())
}

/// Hashes the parts with the group, because the same bytes may encode points of both groups.
///
/// The context and the scope already bind the suite and so the group. This part makes the binding
/// independent of the caller. Over ristretto255 it is absent, as in dealings from before the second
/// group.
fn in_group(label: Label, parts: &[&[u8]], group: Group) -> [u8; 32] {
    let mut input = parts.to_vec();
    input.extend(group.binding());
    hash32(label, &input)
}

fn ephemeral_secret(
    polynomial: &Polynomial,
    statement: &[u8; 32],
    rng: &mut impl CryptoRng,
) -> SecretScalar {
    let fresh = SecretBytes::<32>::random(rng);
    // e = H(dealing/ephemeral-secret, fresh, f_d, statement)
    SecretScalar::new(hash_to_scalar(
        Label::DEALING_EPHEMERAL_SECRET,
        &[fresh.expose(), &polynomial.to_bytes(), statement],
    ))
}
