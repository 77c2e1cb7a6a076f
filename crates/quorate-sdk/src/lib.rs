#![doc = include_str!("../README.md")]
//!
//! Log events go to `tracing`, with targets below `quorate_client`.
//!
//! # Tasks
//!
//! The page of [`Client`] groups its methods by task, with the everyday ones first.
//!
//! | task | start at |
//! | --- | --- |
//! | encrypt and decrypt messages | [`Key::encrypt`], [`Client::decrypt`], [`Client::decrypt_batch`] |
//! | process a page of records, each with its own key and context | [`Client::encrypt_each`], [`Client::decrypt_each`] |
//! | refuse the ciphertexts of other keys | [`Client::requiring_key`] |
//! | process files of any size | [`Client::encrypt_stream`], [`Client::decrypt_stream`] |
//! | process async streams | [`Client::encrypt_async_stream`], [`Client::decrypt_async_stream`] |
//! | get keys for your own cipher | [`Client::data_key`], [`DataKeyCache`] |
//! | sign with Ed25519 | [`Client::sign`], [`Client::verify`] |
//! | sign with ECDSA | [`Client::sign_ecdsa`], [`Key::verifying_key`] |
//! | sign or decrypt with RSA | [`Client::sign_rsa`], [`Client::decrypt_oaep`], [`rsa`] |
//! | sign through the traits of the `signature` crate | [`Client::signer`], [`signer`] |
//! | sign files for SSH, git and minisign | [`Client::sign_ssh`], [`Client::sign_minisign`] |
//! | issue JSON web tokens | [`Client::sign_jwt`] |
//! | request and issue certificates | [`x509`] |
//! | derive secrets from inputs that no node sees | [`Client::derive_version`], [`Client::derive_version`] |
//! | encrypt with only 32 bytes of overhead | [`Client::wrap`] |
//! | see who used a key, and find uses that you never asked for | [`Client::uses`], [`Client::reconcile`] |
//! | show who holds a key | [`Client::custody`], [`Client::canaries`] |
//! | start with an OIDC token in place of a secret | [`Workload`] |
//! | encrypt and verify by name without a round trip | [`ClientBuilder::key_cache`] |
//! | react to failures | [`Error::kind`], [`Error::code`], [`Error::is_retryable`] |
//!
//! All types in signatures are exported here: the common ones at the root, the others in [`types`]
//! and [`crypto`].

// Rustdoc lists the methods of `Client` in the order of these declarations, and those of a submodule
// before those of its parent. The everyday ones come first. The first `impl Client` of a task has its
// heading, to which the table in `client.rs` links. Blank lines keep rustfmt from sorting the modules.
mod client;
mod operation;

mod formats;
mod overview;
mod trust;

pub mod audit;
pub mod custody;
mod proposals;

pub mod board;

// These modules add no documented method to `Client`.
/// Not a stable interface.
#[doc(hidden)]
pub mod cache;
mod chains;
mod ciphertext;
mod compat;
pub mod crypto;
mod disk;
mod error;
mod finding;
/// Not a stable interface.
#[doc(hidden)]
pub mod internal;
mod key;
mod network;
#[doc(hidden)]
pub mod news;
mod request;
mod timing;
mod workload;

pub use board::{MandateError, Mandated};
#[doc(hidden)] // Python's engine opens a client again after a fork
pub use client::knowledge::Knowledge;
pub use client::{Client, builder::ClientBuilder};
pub use disk::{
    file::{self, FileError},
    founding,
    home::{self, Home, HomeConfig, NewHome, Role},
    journal::JOURNAL_VARIABLE,
    pins::Pin,
    state_folder::STATE_VARIABLE,
    statements::StatementError,
};
pub use error::{
    CiphertextError, Culprit, Error, HomeError, ImportError, Missing, NodeRef, PinError,
    kind::ErrorKind,
};
#[doc(hidden)]
pub use error::{codes as error_codes, deletion::Deletion, released::MissingCause};
pub use finding::{Finding, Severity};
pub use formats::{FormatError, SignatureFileError, jws, minisign, ssh, x509};
#[doc(hidden)]
pub use key::watch::{is_retired, stops_encryption};
pub use key::{Key, ecdsa, encryption_key::EncryptionKey, verifying_key::VerifyingKey};
pub use network::api::{
    ClusterStatus, CoordinatorTransport, Heads, KeySummary, KeysPage, ListedKey, ListedPage,
    NodeStatus, NodesTransport, Progress, SealedShares, Surveyed, VersionSummary,
};
#[doc(hidden)]
pub use operation::any_version::Candidates;
pub use operation::{
    datakey::{CacheLimits, DATA_KEY_LEN, DataKey, DataKeyCache},
    decrypt::Plaintext,
    derive::{Derived, MAX_DERIVE_INPUT},
    each::{Keyed, ToDecrypt, ToReencrypt},
    sign::{MAX_SIGN_MESSAGE, Signature},
    signer,
    stream::Streamed,
    versions::VersionStatus,
    wrap::{MAX_WRAP, ToUnwrap, ToWrap, WrapCheck, Wrapped},
};
pub use quorate_quorum::recovery::Registers;
pub use quorate_types::Unapproved;
pub use quorate_types::{Claims, EncryptionContext, RequiredClaim, Why, Window};
pub use request::approval::{AskApproval, AskedUse};
pub use request::report::Report;
#[doc(hidden)]
pub use trust::facts::KeyFacts;
pub use trust::{
    access::{GrantStatus, KeyAccess},
    key_state::{KeyState, NodeKeyState},
};
pub use workload::{OIDC_TOKEN_VARIABLE, TokenSource, Workload};

// Types of other crates that appear in signatures, so that programs need no second dependency.
pub use quorate_crypto::{IdentityKey, PublicKey, SecretBytes, rsa, wrap::Nonce};
pub use quorate_rpc::{Deadline, Fault, FaultKind, Retry};
pub use quorate_types as types;
pub use quorate_types::{
    Cluster, CodecError, Endpoint, EpochName, Fingerprint, Format, Hash, Jurisdiction, KeyName,
    KeyVersion, Millis, NodeIndex, Operation, PartyName, Purpose, RefusalReason, Roster, Suite,
    text,
};
pub use zeroize::Zeroizing;

#[doc(hidden)] // tests replace the network through it
pub use network::transport;

#[doc(hidden)]
pub use compat::Standing;
