//! The threshold cryptography of Quorate.
//!
//! The crate is pure: it has no clock, no I/O and no async code, and takes randomness as an
//! argument. It knows no nodes, key names or network. Callers pass the byte strings that proofs and
//! seals bind. Only [`ecdsa`] and the generation of [`rsa`] keys also draw randomness from the
//! operating system.
//!
//! Most schemes use the group ristretto255 (RFC 9496); [`frost`] signs over edwards25519. `B` is
//! the generator, and `B2` a second generator hashed to ristretto255. All hashes that Quorate
//! defines itself are computed in [`hash`].
//!
//! | operation | module |
//! | --- | --- |
//! | encrypt and decrypt | [`tdh2`] for the payload's key, [`stream`] for the payload |
//! | sign with Ed25519 | [`frost`] |
//! | sign with ECDSA | [`ecdsa`], with the keys of [`curve`] |
//! | sign with RSA | [`rsa`], over the sets of [`seats`] |
//! | derive | [`voprf`] |
//! | wrap and unwrap | [`wrap`] |
//! | protect either kind of ciphertext from a quantum computer | [`subsets`], with [`kem`] |
//! | create, import or reshare a key | [`dealing`] and [`complaint`], over [`sharing`] |
//! | export a key | [`export`] |
//! | seal shares for a backup or a recovery | [`hybrid`] |
//! | prove that a partial result is correct | [`dleq`] |
//! | prove the possession of shares | [`possession`] |
//! | sign a request or an order as one party | [`sign`] |
//! | seal an answer to its client | [`answer`] |
//! | seal a secret at rest | [`envelope`] |

pub mod answer;
pub mod complaint;
pub mod curve;
pub mod dealing;
pub mod dleq;
pub mod ecdsa;
pub mod envelope;
pub mod export;
pub mod frost;
pub mod group;
pub mod hash;
mod hashed;
pub mod hybrid;
pub mod index;
pub mod kem;
pub mod layer;
mod memo;
pub mod merkle;
pub mod possession;
pub mod rsa;
pub mod schnorr;
pub mod seats;
pub mod secret;
pub mod sharing;
pub mod sign;
#[doc(hidden)]
pub mod ssh;
pub mod stream;
pub mod subsets;
pub mod tdh2;
pub mod voprf;
pub mod wrap;
pub mod xchacha;

pub use export::RecipientKey;
pub use group::EncodedPoint;
pub use index::{IndexError, MAX_COMMITTEE, ShareIndex, Threshold};
pub use memo::Verdicts;
pub use secret::{SecretBytes, SecretScalar};
pub use sign::{IdentityKey, PublicKey, Signature, SignatureError};
