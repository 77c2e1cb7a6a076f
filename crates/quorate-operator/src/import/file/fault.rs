//! The errors of key files. They reveal only a file's kind and public keys.

use super::MAX_FILE;
use quorate_crypto::{curve::Curve, rsa};
use quorate_types::{Scheme, Suite};
use thiserror::Error;

/// The reason for which no key can be imported from a file.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum KeyFileFault {
    /// The file cannot be read.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// The file is larger than any key file.
    #[error("a key file has {MAX_FILE} bytes at most")]
    TooLong,
    /// The file has none of the supported formats.
    #[error(
        "expected an Ed25519 private key (PKCS#8, OpenSSH, minisign or signify), an ECDSA private \
         key (PKCS#8, SEC 1 or OpenSSH), an RSA private key (PKCS#8, PKCS#1 or OpenSSH), or 32 bytes, raw, in \
         hexadecimal digits or in base64: an Ed25519 seed or a scalar"
    )]
    Form,
    /// The file's 32 bytes are valid both as a seed and as a scalar.
    #[error(
        "these 32 bytes can be a seed or a scalar, which are two different keys; choose one. \
         --seed: the public key is {}. --scalar: {}",
        hex(seed),
        hex(scalar)
    )]
    Ambiguous {
        /// The public key if they are a seed.
        seed: [u8; 32],
        /// The public key if they are a scalar.
        scalar: [u8; 32],
    },
    /// The scalar is not below the group order.
    #[error(
        "no scalar: as a little-endian number it must be below the group order 2^252 + \
         27742317777372353535851937790883648493. If it is the seed of an Ed25519 key, use --seed \
         and --purpose sign"
    )]
    NotCanonical,
    /// The scalar is zero.
    #[error("the scalar is zero, which is no key")]
    Zero,
    /// The number is not a private key on this curve.
    #[error("no key on {0}: as a big-endian number it must be above 0 and below the curve's order")]
    OutOfRange(Curve),
    /// The file's format declares another suite than the caller has asked for.
    #[error("the file holds a signing key for {0}: say --suite {0}")]
    OtherSuite(Suite),
    /// The file has an RSA key, and the caller has asked for another scheme.
    #[error("the file holds a signing key for {0}: say --suite {0}")]
    OtherScheme(Scheme),
    /// The file has an RSA key that is too small, too large, damaged or of several primes.
    #[error("{0}")]
    Rsa(rsa::KeyError),
    /// The caller expected a seed or a scalar, but the file has an RSA key.
    #[error("an RSA key is neither a seed nor a scalar: omit --seed and --scalar")]
    NoReading,
    /// The caller expected a seed, but the suite is one of ECDSA.
    #[error("an ECDSA key has no seed: omit --seed")]
    NoSeed,
    /// The caller expected a scalar, but the file's format declares an Ed25519 key.
    #[error("the file's format marks it as an Ed25519 private key, not a scalar: omit --scalar")]
    NoScalar,
    /// The second half of the file's 64 bytes is not the public key of the first.
    #[error(
        "64 bytes are taken as an Ed25519 seed and its public key, and these are not; of an expanded key \
         give the first 32 bytes, with --scalar"
    )]
    NoPair,
    /// The file has another key than the order states.
    #[error("the order imports another key than this file has: its public key differs")]
    OtherKey,
    /// An encrypted PKCS#8 file.
    #[error(
        "the key is encrypted; decrypt it into a file that only you can read, and shred that after \
         the import: openssl pkey -in FILE -out PLAIN"
    )]
    EncryptedPkcs8,
    /// An encrypted OpenSSH file.
    #[error(
        "the key is encrypted; take the passphrase off a copy that only you can read, and shred that \
         after the import: cp FILE COPY && ssh-keygen -p -N '' -f COPY"
    )]
    EncryptedOpenSsh,
    /// A signify key under a passphrase, which signify cannot take off.
    #[error(
        "a signify key under a passphrase; signify cannot take it off, so only keys made with \
         signify -G -n are imported"
    )]
    SealedSignify,
    /// The format is known, but another tool must convert it first.
    #[error(
        "this is {what}; convert it into a file that only you can read, and shred that after the import: \
         {command}"
    )]
    Convert {
        /// The name of the format.
        what: &'static str,
        /// The command that converts the file.
        command: &'static str,
    },
    /// The key belongs to an algorithm or a curve that no suite has.
    #[error("the file holds {0}; only Ed25519, P-256, secp256k1 and RSA keys are imported")]
    Algorithm(&'static str),
    /// The file has no private key, only this.
    #[error("the file holds {0}, and no private key")]
    NoPrivateKey(&'static str),
    /// The file has several private keys.
    #[error("the file holds more than one private key: leave the one that is meant")]
    Several,
    /// The file violates its format.
    #[error("the file is damaged: {0}")]
    Damaged(&'static str),
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The coarser form of [`KeyFileFault`] that the functions of release 0.1.0 return.
#[derive(Debug, Error)]
pub enum ImportFileError {
    /// The file cannot be read.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// The file is larger than any key file.
    #[error("a key file has {MAX_FILE} bytes at most")]
    TooLong,
    /// The file has none of the supported formats.
    #[error(
        "expected a scalar (32 bytes little-endian, or 64 hexadecimal digits), an Ed25519 key as \
         PKCS#8 PEM (BEGIN PRIVATE KEY), or as OpenSSH writes it (BEGIN OPENSSH PRIVATE KEY)"
    )]
    Form,
    /// The scalar is not below the group order.
    #[error(
        "the scalar is not canonical: as a little-endian number it must be below the group order \
         2^252 + 27742317777372353535851937790883648493 (the seed of an Ed25519 key is no scalar: \
         give its PKCS#8 or OpenSSH file)"
    )]
    NotCanonical,
    /// The scalar is zero.
    #[error("the scalar is zero, which is no key")]
    Zero,
    /// An encrypted PKCS#8 file.
    #[error("{}", KeyFileFault::EncryptedPkcs8)]
    EncryptedPkcs8,
    /// An encrypted OpenSSH file.
    #[error("{}", KeyFileFault::EncryptedOpenSsh)]
    EncryptedOpenSsh,
    /// The file does not have exactly one Ed25519 private key.
    #[error("the file has no Ed25519 key; `KeyFile` also reads ECDSA and RSA keys")]
    Algorithm,
    /// The file violates its format.
    #[error("the file is damaged: {0}")]
    Damaged(&'static str),
}

impl From<KeyFileFault> for ImportFileError {
    fn from(fault: KeyFileFault) -> Self {
        match fault {
            KeyFileFault::Io(error) => Self::Io(error),
            KeyFileFault::TooLong => Self::TooLong,
            KeyFileFault::NotCanonical => Self::NotCanonical,
            KeyFileFault::Zero => Self::Zero,
            KeyFileFault::EncryptedPkcs8 => Self::EncryptedPkcs8,
            KeyFileFault::EncryptedOpenSsh => Self::EncryptedOpenSsh,
            KeyFileFault::Damaged(what) => Self::Damaged(what),
            KeyFileFault::Algorithm(_)
            | KeyFileFault::Rsa(_)
            | KeyFileFault::NoPrivateKey(_)
            | KeyFileFault::Several => Self::Algorithm,
            // This error type has no variants for the finer causes.
            KeyFileFault::Form
            | KeyFileFault::Ambiguous { .. }
            | KeyFileFault::NoScalar
            | KeyFileFault::NoPair
            | KeyFileFault::OutOfRange(_)
            | KeyFileFault::OtherSuite(_)
            | KeyFileFault::OtherScheme(_)
            | KeyFileFault::NoReading
            | KeyFileFault::NoSeed
            | KeyFileFault::OtherKey
            | KeyFileFault::SealedSignify
            | KeyFileFault::Convert { .. } => Self::Form,
        }
    }
}
