//! A plugin for age (<https://c2sp.org/age-plugin>) whose files only a quorum can open.
//!
//! A [`Recipient`] contains a public key, so encryption needs no home and no network. An
//! [`Identity`] contains no secret: it names a key, and the home of a client that may use it. A
//! [`CertifiedRecipient`] also proves that the public key belongs to its cluster.
//!
//! A file's header has the stanza `-> quorate v1`. Its body is an ordinary Quorate ciphertext of
//! the file key under the context `protocol=age`. The manual is `docs/gateways/age.md`.

mod certified;
mod connection;
mod decrypt;
mod encrypt;
mod error;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzz;
mod home;
mod keys;
mod sender;

pub use certified::CertifiedRecipient;
pub use decrypt::unwrap_file_keys;
pub use encrypt::wrap_file_keys;
pub use error::Error;
pub use keys::{Identity, Recipient};

use quorate_sdk::EncryptionContext;

/// Returns the context of all file keys, which separates them from a key's other ciphertexts.
fn context() -> EncryptionContext {
    EncryptionContext::from_pairs([("protocol", "age")]).expect("is within the limits")
}

const STANZA_TYPE: &str = "quorate";
const STANZA_VERSION: &str = "v1";
/// The length of age's file key in bytes.
const FILE_KEY_LEN: usize = 16;
