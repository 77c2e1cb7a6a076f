//! The parsing of a ciphertext's head, and the local diagnosis of its defects.

use quorate_crypto::tdh2::{self, Binding, Ciphertext, CiphertextFault};
use quorate_types::{
    CiphertextHead, CodecError, EncryptionContext, Fingerprint, Format, KeyName, KeyVersion,
    ciphertext::{MAX_HEAD, Sealed},
};
use thiserror::Error;

/// The reason for which a ciphertext does not open.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum CiphertextError {
    /// The input is not a Quorate ciphertext.
    #[error("this is no Quorate ciphertext: it does not begin with QRT1")]
    NotQuorate,
    /// A newer release created the ciphertext.
    #[error(transparent)]
    Version(CodecError),
    /// The end of the ciphertext is missing.
    #[error("the ciphertext is truncated: {0}")]
    Truncated(&'static str),
    /// Surplus bytes follow the ciphertext's end; the field counts them.
    #[error("the ciphertext is extended: {0} bytes follow its end")]
    Extended(usize),
    /// The ciphertext belongs to another cluster.
    #[error("the ciphertext is of another cluster ({got}, this is {expected})")]
    OtherCluster {
        /// The first 8 digits of this cluster's fingerprint.
        expected: String,
        /// The first 8 digits of the fingerprint in the ciphertext.
        got: String,
    },
    /// The ciphertext names a key that the cluster does not have.
    #[error(
        "the ciphertext names key {name} version {version}, which the cluster does not have: it \
         was changed, or the key is gone"
    )]
    UnknownKey {
        /// The key that the ciphertext names.
        name: KeyName,
        /// The version that the ciphertext names.
        version: KeyVersion,
    },
    /// The ciphertext's head is malformed.
    #[error("the ciphertext was changed: {0}")]
    Head(String),
    /// The ciphertext does not verify under this key and context.
    #[error(
        "the ciphertext was changed, or sealed under another encryption context or another key"
    )]
    Proof,
    /// The ciphertext was created without a context, but the caller gave one.
    #[error("the ciphertext was sealed without an encryption context, but one is given: omit it")]
    NoContext,
    /// A chunk of the payload does not open.
    #[error("the ciphertext was changed: chunk {0} of its payload does not verify")]
    Chunk(u64),
    /// The last chunk does not open.
    #[error("the ciphertext was truncated or changed: its last chunk ({0}) does not verify")]
    LastChunk(u64),
    /// The ciphertext's proof and all partials are valid, but the key does not match its
    /// commitment.
    #[error("the ciphertext was badly made: its proof holds, but no key opens it")]
    BadlyMade,
}

/// Splits a ciphertext into head and payload. Refuses one that belongs to another cluster.
pub(crate) fn split<'a>(
    ciphertext: &'a [u8],
    fingerprint: &Fingerprint,
) -> Result<(Sealed, &'a [u8]), CiphertextError> {
    let front = &ciphertext[..ciphertext.len().min(MAX_HEAD)];
    let (head, used) = Sealed::split(front).map_err(|e| match e {
        CodecError::Kind { .. } => CiphertextError::NotQuorate,
        CodecError::Version { .. } => CiphertextError::Version(e),
        // Only a short input that begins like a ciphertext is called truncated.
        CodecError::Truncated { .. } if is_ours(front) => {
            CiphertextError::Truncated("its head is not whole")
        }
        CodecError::Truncated { .. } => CiphertextError::NotQuorate,
        other => CiphertextError::Head(other.to_string()),
    })?;
    let header = head.header();
    // Otherwise a key of the same name here would make the ciphertext look damaged.
    if !header.is_of(fingerprint) {
        return Err(CiphertextError::OtherCluster {
            expected: fingerprint.short(),
            got: header.cluster[..4].iter().map(|b| format!("{b:02x}")).collect(),
        });
    }
    Ok((head, &ciphertext[used..]))
}

/// Returns why the head does not verify under this key and context; `None` if it verifies.
pub(crate) fn diagnose(
    head: &CiphertextHead,
    binding: &Binding<'_>,
    context: &EncryptionContext,
) -> Option<CiphertextError> {
    let header = head.header.to_bytes();
    let ciphertext = match Ciphertext::from_bytes(&head.kem) {
        Ok(ciphertext) => ciphertext,
        Err(fault) => return Some(CiphertextError::Head(fault.to_string())),
    };
    let verify =
        |context: &EncryptionContext| tdh2::verify(binding, &context.label(), &header, &ciphertext);
    match verify(context) {
        Ok(_) => None,
        Err(CiphertextFault::Proof) => {
            // The ciphertext does not contain its context. The empty one is the only useful guess.
            let none = EncryptionContext::default();
            let bare = *context != none && verify(&none).is_ok();
            Some(if bare { CiphertextError::NoContext } else { CiphertextError::Proof })
        }
        Err(fault) => Some(CiphertextError::Head(fault.to_string())),
    }
}

fn is_ours(front: &[u8]) -> bool {
    const KIND: &[u8] = b"QRT1";
    let n = front.len().min(KIND.len());
    n > 0 && front[..n] == KIND[..n]
}
