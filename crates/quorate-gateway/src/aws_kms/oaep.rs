//! Encryption and decryption with an RSA-OAEP key. A `CiphertextBlob` is then a bare RSAES-OAEP
//! ciphertext (RFC 8017) with an empty label, as at AWS.
//!
//! AWS never rotates such a key, so its API has no field for a version. Each version therefore has an
//! id of its own, and a name or an alias stands for all enabled ones.

use super::{
    call::{Call, NamedKey},
    crypt::Pairs,
    error::KmsError,
    key_id::KeyId,
    spec::{OAEP_ALGORITHMS, SYMMETRIC_DEFAULT, Spec},
};
use crate::base::{FailureKind, RSA_ONLY_SIGNS, json::Blob, log_liars, oaep_public_key};
use quorate_sdk::{EncryptionContext, Key, rsa::Oaep};

/// An `EncryptionAlgorithm` of RSA.
pub(super) struct Algorithm {
    pub(super) name: &'static str,
    oaep: Oaep,
}

impl Algorithm {
    /// Returns `None` for `SYMMETRIC_DEFAULT`, which is also the default.
    pub(super) fn parse(name: Option<&str>) -> Result<Option<Self>, KmsError> {
        let Some(name) = name.filter(|name| *name != SYMMETRIC_DEFAULT) else { return Ok(None) };
        let known = OAEP_ALGORITHMS.into_iter().find(|(known, _)| *known == name);
        let Some((name, hash)) = known else {
            let text = format!("the encryption algorithms are {SYMMETRIC_DEFAULT}, {}", names());
            return Err(KmsError::new(FailureKind::WrongPurpose, text));
        };
        Ok(Some(Self { name, oaep: Oaep::new(hash) }))
    }

    /// Refuses a key that lacks the algorithm, and any encryption context.
    pub(super) fn check(&self, key: &Key, context: &Pairs) -> Result<(), KmsError> {
        if !key.scheme().is_rsa_oaep() {
            let text = format!("key {} cannot use {}; {RSA_ONLY_SIGNS}", key.name(), self.name);
            return Err(KmsError::new(FailureKind::WrongPurpose, text));
        }
        Spec::from_key(key, None)?;
        if context.as_ref().is_some_and(|pairs| !pairs.0.is_empty()) {
            return Err(KmsError::invalid(
                "EncryptionContext is not supported with an asymmetric key, which cannot bind it",
            ));
        }
        Ok(())
    }

    /// Encrypts without any node.
    pub(super) fn encrypt(&self, key: &Key, plaintext: &[u8]) -> Result<Blob, KmsError> {
        let most = self.oaep.max_message(&oaep_public_key(key)?);
        if plaintext.len() > most {
            return Err(KmsError::invalid(format!(
                "Algorithm {} and key spec {} cannot encrypt data larger than {most} bytes.",
                self.name,
                Spec::from_key(key, None)?.name
            )));
        }
        Ok(Blob::new(key.encrypt_oaep(&self.oaep, plaintext)?))
    }

    /// Decrypts, and returns the ARN of the version that has done so with the plaintext.
    pub(super) async fn decrypt(
        &self,
        call: &Call,
        key_id: Option<&str>,
        context: &Pairs,
        ciphertext: &[u8],
    ) -> Result<(String, Blob), KmsError> {
        let key_id = key_id.ok_or_else(|| KmsError::new(FailureKind::WrongPurpose, NO_KEY_ID))?;
        let named = call.key(key_id).await?;
        self.check(&named.key, context)?;
        let context = EncryptionContext::default();
        let versions = call.versions_to_try(&named).await?;
        let (plaintext, report, key) =
            call.client.decrypt_oaep_trying(&versions, &self.oaep, ciphertext, &context).await?;
        log_liars(&report);
        Ok((arn(call, key_id, &named, &key)?, Blob(plaintext)))
    }
}

/// Refuses an RSA-OAEP key in a call that has the algorithm `SYMMETRIC_DEFAULT`.
pub(super) fn require_symmetric(key: &Key) -> Result<(), KmsError> {
    if !key.scheme().is_rsa_oaep() {
        return Ok(());
    }
    let text = format!(
        "key {} is asymmetric: it makes no data keys, and its EncryptionAlgorithm is one of {}",
        key.name(),
        names()
    );
    Err(KmsError::new(FailureKind::WrongPurpose, text))
}

/// Returns the ARN for an answer. The Encryption SDK compares it with the one that it has sent.
fn arn(call: &Call, key_id: &str, named: &NamedKey, used: &Key) -> Result<String, KmsError> {
    let sent = KeyId::parse(key_id)?;
    let is_key_arn = sent.prefix.is_some() && !sent.is_alias;
    Ok(if is_key_arn { key_id.to_owned() } else { named.prefix.key(&call.id(used)) })
}

fn names() -> String {
    OAEP_ALGORITHMS.map(|(name, _)| name).join(", ")
}

const NO_KEY_ID: &str = "KeyId must not be null: the ciphertext of an asymmetric key names no key";
