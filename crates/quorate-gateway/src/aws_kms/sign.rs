//! Sign, Verify and GetPublicKey. A quorum's signature is plain Ed25519 (RFC 8032).

use super::{
    call::{Call, KeyRequest, NamedKey, check_range, reply},
    error::KmsError,
};
use crate::{
    aws::{self, json::Blob},
    base::FailureKind,
};
use axum::response::Response;
use quorate_client::{EncryptionContext, Key, Purpose, Signature};
use serde::Deserialize;
use serde_json::json;

pub(super) const KEY_SPEC: &str = "ECC_NIST_EDWARDS25519";
pub(super) const ALGORITHM: &str = "ED25519_SHA_512";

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
    let mut named = signing_key(call, &request.key_id).await?;
    // Sign has no encryption context at AWS.
    let context = EncryptionContext::default();
    let (signatures, report) =
        call.client.sign_newest(&mut named.key, &[&*request.message], &context).await?;
    aws::log_liars(&report);
    let signature = Blob::new(signatures.concat());
    Ok(reply(
        &json!({ "KeyId": named.arn(), "Signature": signature, "SigningAlgorithm": ALGORITHM }),
    ))
}

pub(super) async fn verify(call: &Call) -> Result<Response, KmsError> {
    let request = Request::from_call(call)?;
    let signature = request.signature.ok_or_else(|| KmsError::invalid("Signature is missing"))?;
    let named = signing_key(call, &request.key_id).await?;
    // AWS reports a wrong signature as an exception, never as `SignatureValid: false`.
    let mismatch = || KmsError::new(FailureKind::BadSignature, "the signature does not match");
    let signature = signature[..].try_into().map_err(|_| mismatch())?;
    let signer = find_signer(call, &named.key, &request.message, &signature).await?;
    // The state of the signing version decides, which need not be the newest one.
    call.require_enabled(&signer.ok_or_else(mismatch)?).await?;
    Ok(reply(
        &json!({ "KeyId": named.arn(), "SignatureValid": true, "SigningAlgorithm": ALGORITHM }),
    ))
}

/// Returns the version of a key that made a signature. The API has no field for a version.
async fn find_signer(
    call: &Call,
    cached: &Key,
    message: &[u8],
    signature: &Signature,
) -> Result<Option<Key>, KmsError> {
    let has_signed = |key: &Key| key.verify_signature(message, signature).is_ok();
    if has_signed(cached) {
        return Ok(Some(cached.clone()));
    }
    // The signer may be older than the cached version, or newer.
    let newest = call.backend.fresh_key(cached.name().as_str()).await?;
    Ok(call.client.versions(&newest).await?.into_iter().rfind(has_signed))
}

pub(super) async fn public_key(call: &Call) -> Result<Response, KmsError> {
    let request: KeyRequest = call.parameters()?;
    let named = signing_key(call, &request.key_id).await?;
    // Callers keep the answer, so it must be the version that signs now.
    let key = call.backend.fresh_key(named.key.name().as_str()).await?;
    call.require_enabled(&key).await?;
    Ok(reply(&json!({
        "KeyId": named.arn(),
        "PublicKey": Blob::new([&SPKI_PREFIX[..], key.public().public_key()].concat()),
        "KeySpec": KEY_SPEC,
        "KeyUsage": "SIGN_VERIFY",
        "SigningAlgorithms": [ALGORITHM],
    })))
}

impl Request {
    fn from_call(call: &Call) -> Result<Self, KmsError> {
        let request: Self = call.parameters()?;
        check_range("the length of Message", request.message.len(), MAX_MESSAGE)?;
        if request.signing_algorithm != ALGORITHM {
            let text = format!("a quorum signs with {ALGORITHM} only: no RSA, ECDSA or Ed25519ph");
            return Err(KmsError::new(FailureKind::WrongPurpose, text));
        }
        // Plain Ed25519 hashes the whole message itself, so it cannot start from a digest.
        if request.message_type.as_ref().is_some_and(|kind| kind != "RAW") {
            return Err(KmsError::invalid(format!("{ALGORITHM} needs the MessageType RAW")));
        }
        Ok(request)
    }
}

async fn signing_key(call: &Call, id: &str) -> Result<NamedKey, KmsError> {
    let named = call.key(id).await?;
    match named.key.public().purpose {
        Purpose::Sign => Ok(named),
        other => {
            let text = format!("key {} cannot sign: its purpose is {other}", named.key.name());
            Err(KmsError::new(FailureKind::WrongPurpose, text))
        }
    }
}

/// The longest message that AWS KMS signs, in bytes.
const MAX_MESSAGE: usize = 4096;
/// The DER of an Ed25519 SubjectPublicKeyInfo (RFC 8410), up to the 32 bytes of the key.
const SPKI_PREFIX: [u8; 12] = *b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";
