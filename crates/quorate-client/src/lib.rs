#![doc = include_str!("../README.md")]
//!
//! # Tasks
//!
//! | task | start at |
//! | --- | --- |
//! | encrypt and decrypt messages | [`Key::encrypt`], [`Client::decrypt`], [`Client::decrypt_batch`] |
//! | process files of any size | [`Client::encrypt_stream`], [`Client::decrypt_stream`] |
//! | process async streams | [`Client::encrypt_async_stream`], [`Client::decrypt_async_stream`] |
//! | get keys for your own cipher | [`Client::data_key`], [`DataKeyCache`] |
//! | sign with Ed25519 | [`Client::sign`], [`Key::verify_signature`] |
//! | sign with ECDSA | [`Client::sign_ecdsa`], [`Key::verifying_key`] |
//! | sign or decrypt with RSA | [`Client::sign_rsa`], [`Client::decrypt_oaep`], [`rsa`] |
//! | sign files for SSH, git and minisign | [`Client::sign_ssh`], [`Client::sign_minisign`] |
//! | issue JSON web tokens | [`Client::sign_jwt`] |
//! | request and issue certificates | [`x509`] |
//! | derive secrets from inputs that no node sees | [`Client::derive`] |
//! | encrypt with only 32 bytes of overhead | [`Client::wrap`] |
//! | see who used a key, and find uses that you never asked for | [`Client::uses`], [`Client::reconcile`] |
//! | show who holds a key | [`Client::custody`], [`Client::canaries`], [`Operator::prove_shares`] |
//! | start with an OIDC token in place of a secret | [`Workload`] |
//! | react to failures | [`Error::kind`], [`Error::code`], [`Error::is_retryable`] |
//! | create, rotate, grant and reshare keys | [`admin`] |
//! | review, sign and submit with several operators | [`ordering`] |
//! | back up keys to offline custodians | [`backup`] |
//! | bring keys back from old disks or custodians | [`recovery`] |
//! | inspect a cluster as an operator | [`Operator`] |
//!
//! All types in signatures are exported here: the common ones at the root, the others in [`types`]
//! and [`crypto`].

pub mod admin;
pub mod backup;
pub mod board;
mod chains;
mod ciphertext;
mod client;
mod compat;
mod consequences;
pub mod crypto;
mod disk;
mod error;
mod evidence;
mod finding;
mod formats;
mod key;
mod network;
#[doc(hidden)]
pub mod news;
#[doc(hidden)]
pub mod observe;
mod operation;
pub mod operator;
pub mod ordering;
#[doc(hidden)]
pub mod planning;
mod proposals;
pub mod recovery;
#[doc(hidden)]
pub mod renewal;
mod request;
pub mod ssh_agent;
mod timing;
mod transfer;
mod trust;
mod workload;

pub use board::{MandateError, Mandated};
#[doc(hidden)] // Python's engine opens a client again after a fork
pub use client::knowledge::Knowledge;
pub use client::{Client, builder::ClientBuilder};
pub use consequences::{Consequence, Onset};
#[doc(hidden)] // the command reads and writes these files too
pub use disk::volumes;
pub use disk::{
    file::{self, FileError},
    founding,
    home::{self, Home, HomeConfig, HomeError, NewHome, Role},
    journal::JOURNAL_VARIABLE,
    pins::Pin,
    state_folder::STATE_VARIABLE,
    statements::StatementError,
};
pub use error::{CiphertextError, Culprit, Error, Missing, NodeRef, PinError, kind::ErrorKind};
#[doc(hidden)]
pub use error::{codes as error_codes, deletion::Deletion, released::MissingCause};
pub use evidence::{audit, custody, log, tail::LogTail, witnesses};
pub use formats::{FormatError, SignatureFileError, jws, minisign, ssh, x509};
#[doc(hidden)]
pub use key::state::is_retired;
pub use key::{Key, ecdsa, encryption_key::EncryptionKey, verifying_key::VerifyingKey};
pub use network::api::{
    ClusterStatus, CoordinatorTransport, Heads, KeySummary, KeysPage, ListedKey, ListedPage,
    NodeStatus, NodesTransport, Progress, Surveyed, VersionSummary,
};
pub use operation::{
    datakey::{CacheLimits, DATA_KEY_LEN, DataKey, DataKeyCache},
    decrypt::{Plaintext, Streamed},
    derive::{Derived, MAX_DERIVE_INPUT},
    sign::{MAX_SIGN_MESSAGE, Signature, versions::VersionStatus},
    wrap::{MAX_WRAP, ToUnwrap, ToWrap, WrapCheck, Wrapped},
};
pub use operator::{CarriedOut, KeyFilter, Moved, Operator};
pub use quorate_quorum::recovery::Registers;
pub use quorate_types::Unapproved;
pub use quorate_types::{Claims, EncryptionContext, RequiredClaim, Why, Window};
pub use request::approval::{AskApproval, AskedUse};
pub use request::report::Report;
pub use transfer::{
    export::{self, CombineFailure, Combined, SealedShares, combine},
    import::{
        self, ImportError, ImportFileError, KeyFile, KeyFileFault, KeyForm, KeySource, OwnedKey,
        Reading,
    },
};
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
