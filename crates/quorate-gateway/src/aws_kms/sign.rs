//! Sign, Verify and GetPublicKey. A signature is plain Ed25519 (RFC 8032), ECDSA in DER, or RSA.

use super::{
    call::{Call, KeyRequest, check_length, reply},
    error::KmsError,
    spec::{RSA_ALGORITHMS, Spec},
};
use crate::base::{
    Encoding, FailureKind, Input, RsaInput, Scheme, ToSign, ToVerify, json::Blob, log_liars,
    shown_public_key,
};
use axum::response::Response;
use quorate_sdk::{EncryptionContext, Key};
use serde::Deserialize;
use serde_json::json;

/// The parameters of Sign, and with a signature those of Verify.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Request {
    key_id: String,
    message: Blob,
    message_type: Option<String>,
    signing_algorithm: String,
    signature: Option<Blob>,
}

pub(super) async fn sign(call: &Call) -> Result<Response, KmsError> {
    let request = Request::from_call(call)?;
    let mut named = call.key(&request.key_id).await?;
    let rsa = request.rsa_input(&named.key)?;
    let to_sign = ToSign {
        inputs: &[request.input(&named.key, rsa.as_ref())?],
        // Sign has no encryption context at AWS.
        context: &EncryptionContext::default(),
        encoding: Encoding::Der,
        follows_rotation: !named.is_fixed,
    };
    let (signatures, report) = to_sign.sign::<KmsError>(&call.client, &mut named.key).await?;
    log_liars(&report);
    Ok(reply(&json!({
        "KeyId": named.prefix.key(&call.id(&named.key)),
        "Signature": Blob::new(signatures.concat()),
        "SigningAlgorithm": request.signing_algorithm,
    })))
}

pub(super) async fn verify(call: &Call) -> Result<Response, KmsError> {
    let request = Request::from_call(call)?;
    let signature =
        request.signature.as_deref().ok_or_else(|| KmsError::invalid("Signature is missing"))?;
    check_length("Signature", signature.len(), MAX_SIGNATURE)?;
    let named = call.key(&request.key_id).await?;
    let rsa = request.rsa_input(&named.key)?;
    let input = request.input(&named.key, rsa.as_ref())?;
    let signed = ToVerify { input, signature, encoding: Encoding::Der };
    // AWS has no field for a version, and reports a wrong signature as an exception.
    let signer = if named.is_fixed {
        signed.verify(&named.key).map(|()| named.key.clone())?
    } else {
        signed.find_signer(&call.backend, named.name(), &named.key).await?
    };
    // The state of the signing version decides, which need not be the newest one.
    call.require_enabled(&signer).await?;
    Ok(reply(&json!({
        "KeyId": named.prefix.key(&call.id(&signer)),
        "SignatureValid": true,
        "SigningAlgorithm": request.signing_algorithm,
    })))
}

pub(super) async fn public_key(call: &Call) -> Result<Response, KmsError> {
    let request: KeyRequest = call.parameters()?;
    let named = call.key(&request.key_id).await?;
    // Callers keep the answer, so a name must lead to the version that is in use now.
    let key = if named.is_fixed {
        named.key.clone()
    } else {
        call.backend.signer(call.backend.fresh_key(named.name()).await?).await?
    };
    if !key.scheme().is_rsa_oaep() {
        Scheme::from_key(&key)?;
    }
    let spec = Spec::from_key(&key, None)?;
    let (usage, algorithms_field) = spec.usage();
    call.require_enabled(&key).await?;
    Ok(reply(&json!({
        "KeyId": named.prefix.key(&call.id(&key)),
        "PublicKey": Blob::new(shown_public_key(&key)?.to_spki_der()),
        "KeySpec": spec.name,
        "CustomerMasterKeySpec": spec.name,
        "KeyUsage": usage,
        algorithms_field: spec.algorithms(),
    })))
}

impl Request {
    fn from_call(call: &Call) -> Result<Self, KmsError> {
        let request: Self = call.parameters()?;
        check_length("Message", request.message.len(), MAX_MESSAGE)?;
        Ok(request)
    }

    /// Refuses an algorithm that the key lacks. Returns `None` unless it is one of RSA.
    fn rsa_input(&self, key: &Key) -> Result<Option<RsaInput>, KmsError> {
        Scheme::from_key(key)?;
        let (algorithms, named) =
            (Spec::from_key(key, None)?.algorithms(), &self.signing_algorithm);
        if !algorithms.contains(&named.as_str()) {
            let text = format!("key {} signs with {} only", key.name(), algorithms.join(", "));
            return Err(KmsError::new(FailureKind::WrongPurpose, text));
        }
        let known = RSA_ALGORITHMS.into_iter().find(|(name, ..)| *name == named.as_str());
        let Some((_, padding, hash)) = known else { return Ok(None) };
        match self.message_type.as_deref() {
            None | Some("RAW") => Ok(Some(RsaInput::from_message(padding, hash, &self.message))),
            Some("DIGEST") => Ok(Some(RsaInput::from_digest(padding, hash, &self.message)?)),
            _ => Err(KmsError::invalid(MESSAGE_TYPES)),
        }
    }

    /// Returns the result of [`Request::rsa_input`], or else the message or the digest.
    fn input<'a>(&'a self, key: &Key, rsa: Option<&'a RsaInput>) -> Result<Input<'a>, KmsError> {
        if let Some(input) = rsa {
            return Ok(Input::Rsa(input));
        }
        match self.message_type.as_deref() {
            None | Some("RAW") => Ok(Input::Message(&self.message)),
            // Plain Ed25519 hashes the whole message itself, so it cannot start from a digest.
            Some("DIGEST") if Scheme::from_key(key)?.is_ecdsa() => {
                let digest = self.message[..].try_into().map(Input::Digest);
                digest.map_err(|_| KmsError::invalid("a digest for ECDSA_SHA_256 has 32 bytes"))
            }
            _ => Err(KmsError::invalid(MESSAGE_TYPES)),
        }
    }
}

const MESSAGE_TYPES: &str = "MessageType must be RAW, or DIGEST with an ECDSA or RSA key";

// The limits of AWS KMS, in bytes.
const MAX_MESSAGE: usize = 4096;
const MAX_SIGNATURE: usize = 6144;
