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
use quorate_sdk::{EncryptionContext, Purpose};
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
    let (named, mac) = request.compute(call).await?;
    Ok(reply(&json!({ "KeyId": named.arn(), "Mac": mac, "MacAlgorithm": request.mac_algorithm })))
}

pub(super) async fn verify(call: &Call) -> Result<Response, KmsError> {
    let request: Request = call.parameters()?;
    let given = request.mac.as_deref().unwrap_or_default();
    check_length("Mac", given.len(), MAX_MAC)?;
    let (named, mac) = request.compute(call).await?;
    if !bool::from(mac[..].ct_eq(given)) {
        let text = "the MAC does not match";
        return Err(KmsError::named("KMSInvalidMacException", FailureKind::BadSignature, text));
    }
    let algorithm = &request.mac_algorithm;
    Ok(reply(&json!({ "KeyId": named.arn(), "MacValid": true, "MacAlgorithm": algorithm })))
}

impl Request {
    async fn compute(&self, call: &Call) -> Result<(NamedKey, Blob), KmsError> {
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
        // No other door lets its callers derive under this context.
        let context = EncryptionContext::from_pairs([("quorate.aws-kms", "mac")]);
        let (context, inputs) = (context.map_err(Failure::from)?, [&self.message[..]]);
        let (secrets, report) =
            call.client.derive_with_report(&named.key, &inputs, &context).await?;
        log_liars(&report);
        let missing = || KmsError::new(FailureKind::Internal, "the message has no secret");
        let key = hmac::Key::new(algorithm, &secrets.first().ok_or_else(missing)?.expose()[..]);
        let mac = Blob::new(hmac::sign(&key, self.mac_algorithm.as_bytes()).as_ref());
        Ok((named, mac))
    }
}

// The limits of AWS KMS, in bytes.
const MAX_MESSAGE: usize = 4096;
const MAX_MAC: usize = 6144;
