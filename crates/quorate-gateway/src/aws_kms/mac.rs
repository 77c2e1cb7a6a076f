//! GenerateMac and VerifyMac, with a key that derives.
//!
//! The composition is our own. The quorum derives a secret from the message (RFC 9497), and the MAC
//! is the HMAC (RFC 2104) of the algorithm's name under that secret. So each MAC needs a quorum, and
//! the gateway never holds a key that is of use for another message.

use super::{
    call::{Call, NamedKey, check_length, reply},
    error::KmsError,
    spec::Spec,
};
use crate::base::{Failure, FailureKind, json::Blob, log_liars};
use aws_lc_rs::hmac;
use axum::response::Response;
use quorate_sdk::{EncryptionContext, Key, Purpose};
use serde::Deserialize;
use serde_json::json;
use subtle::ConstantTimeEq;

/// The parameters of GenerateMac, and with a MAC those of VerifyMac.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Request {
    key_id: String,
    message: Blob,
    mac_algorithm: String,
    mac: Option<Blob>,
}

pub(super) async fn generate(call: &Call) -> Result<Response, KmsError> {
    let request: Request = call.parameters()?;
    let (named, algorithm) = request.resolve(call).await?;
    let mac = request.compute(call, &named.key, algorithm).await?;
    Ok(reply(&json!({ "KeyId": named.arn(), "Mac": mac, "MacAlgorithm": request.mac_algorithm })))
}

pub(super) async fn verify(call: &Call) -> Result<Response, KmsError> {
    let request: Request = call.parameters()?;
    let given = request.mac.as_deref().unwrap_or_default();
    check_length("Mac", given.len(), MAX_MAC)?;
    let (named, algorithm) = request.resolve(call).await?;
    // AWS has no field for a version, and a rotation must not make a good MAC invalid.
    let versions = call.versions_to_try(&named).await?;
    for at in 0..versions.count() {
        let key = versions.get(&call.client, at).await?;
        let mac = request.compute(call, &key, algorithm).await?;
        if bool::from(mac[..].ct_eq(given)) {
            return Ok(reply(&json!({
                "KeyId": named.prefix.key(&call.id(&key)),
                "MacValid": true,
                "MacAlgorithm": request.mac_algorithm,
            })));
        }
    }
    let text = "the MAC does not match";
    Err(KmsError::named("KMSInvalidMacException", FailureKind::BadSignature, text))
}

impl Request {
    /// Finds the key, and refuses an algorithm that it lacks.
    async fn resolve(&self, call: &Call) -> Result<(NamedKey, hmac::Algorithm), KmsError> {
        check_length("Message", self.message.len(), MAX_MESSAGE)?;
        let named = call.key(&self.key_id).await?;
        let wrong_usage = |rule: String| {
            KmsError::new(FailureKind::WrongPurpose, format!("key {} {rule}", named.name()))
        };
        let purpose = named.key.public().purpose;
        if purpose != Purpose::Derive {
            return Err(wrong_usage(format!("makes no MACs: its purpose is {purpose}")));
        }
        let spec = Spec::from_key(&named.key, Some(&call.backend.state(named.name()).await?))?;
        if !spec.algorithms().contains(&self.mac_algorithm.as_str()) {
            return Err(wrong_usage(format!("works with {} only", spec.algorithms().join(", "))));
        }
        let algorithm = match spec.name {
            "HMAC_224" => hmac::HMAC_SHA224,
            "HMAC_256" => hmac::HMAC_SHA256,
            "HMAC_384" => hmac::HMAC_SHA384,
            _ => hmac::HMAC_SHA512,
        };
        Ok((named, algorithm))
    }

    async fn compute(
        &self,
        call: &Call,
        key: &Key,
        algorithm: hmac::Algorithm,
    ) -> Result<Blob, KmsError> {
        // No other door lets its callers derive under this context.
        let context = EncryptionContext::from_pairs([("quorate.aws-kms", "mac")]);
        let (context, inputs) = (context.map_err(Failure::from)?, [&self.message[..]]);
        let (secrets, report) = call.client.derive_with_report(key, &inputs, &context).await?;
        log_liars(&report);
        let missing = || KmsError::new(FailureKind::Internal, "the message has no secret");
        let key = hmac::Key::new(algorithm, &secrets.first().ok_or_else(missing)?.expose()[..]);
        Ok(Blob::new(hmac::sign(&key, self.mac_algorithm.as_bytes()).as_ref()))
    }
}

// The limits of AWS KMS, in bytes.
const MAX_MESSAGE: usize = 4096;
const MAX_MAC: usize = 6144;
