//! Sign, Verify and GetPublicKey. A quorum's signature is plain Ed25519 (RFC 8032), or ECDSA in DER.

use super::{
    call::{Call, KeyRequest, check_range, reply},
    error::KmsError,
};
use crate::{
    aws::{self, json::Blob},
    base::{Encoding, FailureKind, Scheme, ToSign, ToVerify},
};
use axum::response::Response;
use quorate_client::{EncryptionContext, Key, ecdsa::Input};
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
    let to_sign = ToSign {
        inputs: &[request.input(&named.key)?],
        // Sign has no encryption context at AWS.
        context: &EncryptionContext::default(),
        encoding: Encoding::Der,
        follows_rotation: true,
    };
    let (signatures, report) = to_sign.sign::<KmsError>(&call.client, &mut named.key).await?;
    aws::log_liars(&report);
    Ok(reply(&json!({
        "KeyId": named.arn(),
        "Signature": Blob::new(signatures.concat()),
        "SigningAlgorithm": request.signing_algorithm,
    })))
}

pub(super) async fn verify(call: &Call) -> Result<Response, KmsError> {
    let request = Request::from_call(call)?;
    let signature =
        request.signature.as_deref().ok_or_else(|| KmsError::invalid("Signature is missing"))?;
    let named = call.key(&request.key_id).await?;
    let signed = ToVerify { input: request.input(&named.key)?, signature, encoding: Encoding::Der };
    // AWS has no field for a version, and reports a wrong signature as an exception.
    let signer = signed.find_signer(&call.backend, named.key.name().as_str(), &named.key).await?;
    // The state of the signing version decides, which need not be the newest one.
    call.require_enabled(&signer).await?;
    Ok(reply(&json!({
        "KeyId": named.arn(),
        "SignatureValid": true,
        "SigningAlgorithm": request.signing_algorithm,
    })))
}

pub(super) async fn public_key(call: &Call) -> Result<Response, KmsError> {
    let request: KeyRequest = call.parameters()?;
    let named = call.key(&request.key_id).await?;
    // Callers keep the answer, so it must be the version that signs now.
    let key = call.backend.fresh_key(named.key.name().as_str()).await?;
    let scheme = Scheme::from_key(&key)?;
    call.require_enabled(&key).await?;
    Ok(reply(&json!({
        "KeyId": named.arn(),
        "PublicKey": Blob::new(key.verifying_key()?.to_spki_der()),
        "KeySpec": key_spec(scheme),
        "CustomerMasterKeySpec": key_spec(scheme),
        "KeyUsage": "SIGN_VERIFY",
        "SigningAlgorithms": [algorithm(scheme)],
    })))
}

pub(super) fn key_spec(scheme: Scheme) -> &'static str {
    match scheme {
        Scheme::Ed25519 => "ECC_NIST_EDWARDS25519",
        Scheme::P256 => "ECC_NIST_P256",
        Scheme::Secp256k1 => "ECC_SECG_P256K1",
    }
}

pub(super) fn algorithm(scheme: Scheme) -> &'static str {
    if scheme.is_ecdsa() { "ECDSA_SHA_256" } else { "ED25519_SHA_512" }
}

impl Request {
    fn from_call(call: &Call) -> Result<Self, KmsError> {
        let request: Self = call.parameters()?;
        check_range("the length of Message", request.message.len(), MAX_MESSAGE)?;
        Ok(request)
    }

    /// Returns the message or the digest, if the request fits the key.
    fn input(&self, key: &Key) -> Result<Input<'_>, KmsError> {
        let scheme = Scheme::from_key(key)?;
        if self.signing_algorithm != algorithm(scheme) {
            let text = format!("key {} signs with {} only", key.name(), algorithm(scheme));
            return Err(KmsError::new(FailureKind::WrongPurpose, text));
        }
        match self.message_type.as_deref() {
            None | Some("RAW") => Ok(Input::Message(&self.message)),
            // Plain Ed25519 hashes the whole message itself, so it cannot start from a digest.
            Some("DIGEST") if scheme.is_ecdsa() => {
                let digest = self.message[..].try_into().map(Input::Digest);
                digest.map_err(|_| KmsError::invalid("a digest for ECDSA_SHA_256 has 32 bytes"))
            }
            _ => Err(KmsError::invalid("MessageType must be RAW, or DIGEST with an ECDSA key")),
        }
    }
}

/// The longest message that AWS KMS signs, in bytes.
const MAX_MESSAGE: usize = 4096;
