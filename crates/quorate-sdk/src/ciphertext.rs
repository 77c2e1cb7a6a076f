//! The parsing of a ciphertext's head, and the local diagnosis of its defects.

pub(crate) mod async_stream;
pub(crate) mod payload;
pub(crate) mod stream;

use crate::error::CiphertextError;
use quorate_crypto::tdh2::{self, Binding, Ciphertext, CiphertextFault};
use quorate_types::{
    CiphertextHead, CodecError, EncryptionContext, Fingerprint,
    ciphertext::{MAX_HEAD, Sealed},
};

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
/// `header` is what its proof binds.
pub(crate) fn diagnose(
    head: &CiphertextHead,
    header: &[u8],
    binding: &Binding<'_>,
    context: &EncryptionContext,
) -> Option<CiphertextError> {
    let ciphertext = match Ciphertext::from_bytes(&head.kem) {
        Ok(ciphertext) => ciphertext,
        Err(fault) => return Some(CiphertextError::Head(fault.to_string())),
    };
    let verify =
        |context: &EncryptionContext| tdh2::verify(binding, &context.label(), header, &ciphertext);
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
