//! Threshold signatures: FROST(Ed25519, SHA-512) of RFC 9591. Any `t` holders of a key make an
//! Ed25519 signature.
//!
//! Notation: `x` is the shared key and `Y = x·B`; `s_i` is node `i`'s share and `Y_i = s_i·B`; `t`
//! is the threshold and `m` the message. All points are over edwards25519.
//!
//! ```text
//! commit:     d, e = H3(32 hedged bytes ‖ s_i); D_i = d·B, E_i = e·B         (node i, §5.1)
//! set:        the signers with their commitments, B = ((i, D_i, E_i)), and m  (client)
//! sign:       ρ_i = H1(Y ‖ H4(m) ‖ H5(B) ‖ i);  R = Σ D_i + ρ_i·E_i;  c = H2(R ‖ Y ‖ m)
//!             z_i = d + ρ_i·e + λ_i·s_i·c                                     (node i, §5.2)
//! aggregate:  z = Σ z_i;  the signature is R ‖ z                              (client, §5.3)
//! ```
//!
//! The crate `frost-core` derives nonces, binding factors, challenges and signature shares, over the
//! group and the hashes of `suite.rs`. Shares come from Quorate's own dealings: its key generation,
//! refresh and repair are not used (`SECURITY.md`).
//!
//! # Security
//! Two messages signed with one nonce pair give two equations in `d + ρ·e` and `s_i`, and three
//! reveal the share. So a [`NoncePair`] is consumed by the one signature for which it is used, and
//! can neither be copied nor encoded. The binding factors `ρ_i` cover every signer's commitments
//! and the message. Without them, concurrent sessions could be combined into a forgery (Drijvers et
//! al. 2019; Benhamouda et al., ePrint 2020/945). The proofs of security are for static
//! corruptions.

mod aggregate;
mod border;
mod round1;
mod round2;
mod suite;
mod verify;

#[cfg(test)]
mod attacks;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod vectors;

pub use aggregate::{AggregateError, PublicShares, aggregate};
pub use round1::{COMMITMENTS_LEN, CommitmentsFault, NonceCommitments, NoncePair, commit};
pub use round2::{KeyShare, KeyShareError, SignError, SigningSet, sign};
pub use verify::{StreamVerifier, VerifyError, verify};

/// The length of a signature `R ‖ z`.
pub const SIGNATURE_LEN: usize = 64;

/// The length of a signature share, a scalar.
pub const SHARE_LEN: usize = 32;
