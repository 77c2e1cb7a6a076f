//! Encryption, decryption, data keys and random bytes.

use super::{
    call::{Call, NamedKey, check_length, check_range, reply},
    error::KmsError,
    spec::SYMMETRIC_DEFAULT,
};
use crate::{
    aws::{self, json::Blob},
    base::{FailureKind, RSA_ONLY_SIGNS, caller_context},
};
use axum::response::Response;
use quorate_client::{EncryptionContext, Purpose};
use rand::Rng;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;

pub(super) type Pairs = Option<BTreeMap<String, String>>;

/// The fields from which the answers are made. A struct keeps the plaintext out of a
/// `serde_json::Value`, which is not wiped.
#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Output {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    plaintext: Option<Blob>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ciphertext_blob: Option<Blob>,
    #[serde(skip_serializing_if = "Option::is_none")]
    encryption_algorithm: Option<&'static str>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct EncryptRequest {
    key_id: String,
    plaintext: Blob,
    encryption_context: Pairs,
    encryption_algorithm: Option<String>,
}

pub(super) async fn encrypt(call: &Call) -> Result<Response, KmsError> {
    let request: EncryptRequest = call.parameters()?;
    check_length("plaintext", request.plaintext.len(), MAX_PLAINTEXT)?;
    check_algorithm(request.encryption_algorithm.as_deref())?;
    let destination = Destination::new(call, &request.key_id, request.encryption_context).await?;
    let output = destination.encrypt(call, &request.plaintext).await?;
    Ok(reply(&Output { encryption_algorithm: Some(SYMMETRIC_DEFAULT), ..output }))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DecryptRequest {
    ciphertext_blob: Blob,
    key_id: Option<String>,
    encryption_context: Pairs,
    encryption_algorithm: Option<String>,
}

pub(super) async fn decrypt(call: &Call) -> Result<Response, KmsError> {
    let (arn, plaintext) = open(call, call.parameters()?).await?;
    Ok(reply(&Output {
        key_id: Some(arn),
        plaintext: Some(plaintext),
        ciphertext_blob: None,
        encryption_algorithm: Some(SYMMETRIC_DEFAULT),
    }))
}

/// Decrypts, and returns the ARN of the ciphertext's key with the plaintext.
async fn open(call: &Call, request: DecryptRequest) -> Result<(String, Blob), KmsError> {
    let ciphertext = &request.ciphertext_blob;
    check_length("ciphertextBlob", ciphertext.len(), MAX_CIPHERTEXT)?;
    check_algorithm(request.encryption_algorithm.as_deref())?;
    let context = context(request.encryption_context)?;
    // `KeyId` is optional, as at AWS, because the ciphertext names its key.
    let (name, version) = call.backend.ciphertext_key(ciphertext)?;
    let mut arn = call.prefix.key(&call.directory.id(name.as_str(), Purpose::Wrap, version));
    // A caller names the key so that nobody can slip it a ciphertext of a less protected one.
    if let Some(id) = &request.key_id {
        let expected = call.key(id).await?;
        if *expected.key.name() != name {
            let text = format!("the ciphertext is of key {name}, not of {}", expected.key.name());
            return Err(KmsError::named("IncorrectKeyException", FailureKind::BadCiphertext, text));
        }
        // Answer with the ARN that the caller has sent.
        arn = expected.arn();
    }
    let (plaintext, report) = call.client.decrypt_with_report(ciphertext, &context).await?;
    aws::log_liars(&report);
    Ok((arn, Blob(plaintext)))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ReEncryptRequest {
    ciphertext_blob: Blob,
    source_key_id: Option<String>,
    source_encryption_context: Pairs,
    source_encryption_algorithm: Option<String>,
    destination_key_id: String,
    destination_encryption_context: Pairs,
    destination_encryption_algorithm: Option<String>,
}

pub(super) async fn reencrypt(call: &Call) -> Result<Response, KmsError> {
    let request: ReEncryptRequest = call.parameters()?;
    // The destination first, so that a mistake in it costs no decryption.
    check_algorithm(request.destination_encryption_algorithm.as_deref())?;
    let pairs = request.destination_encryption_context;
    let destination = Destination::new(call, &request.destination_key_id, pairs).await?;
    let source = DecryptRequest {
        ciphertext_blob: request.ciphertext_blob,
        key_id: request.source_key_id,
        encryption_context: request.source_encryption_context,
        encryption_algorithm: request.source_encryption_algorithm,
    };
    let (source_arn, plaintext) = open(call, source).await?;
    // The SDK encrypts longer plaintexts, whose new ciphertext Decrypt might refuse.
    check_range("the length of the plaintext", plaintext.len(), MAX_PLAINTEXT)?;
    let output = destination.encrypt(call, &plaintext).await?;
    Ok(reply(&json!({
        "CiphertextBlob": output.ciphertext_blob,
        "KeyId": output.key_id,
        "SourceKeyId": source_arn,
        "SourceEncryptionAlgorithm": SYMMETRIC_DEFAULT,
        "DestinationEncryptionAlgorithm": SYMMETRIC_DEFAULT,
    })))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DataKeyRequest {
    key_id: String,
    encryption_context: Pairs,
    key_spec: Option<String>,
    number_of_bytes: Option<usize>,
}

pub(super) async fn data_key(call: &Call) -> Result<Response, KmsError> {
    Ok(reply(&generate_data_key(call).await?))
}

pub(super) async fn data_key_without_plaintext(call: &Call) -> Result<Response, KmsError> {
    Ok(reply(&Output { plaintext: None, ..generate_data_key(call).await? }))
}

async fn generate_data_key(call: &Call) -> Result<Output, KmsError> {
    let request: DataKeyRequest = call.parameters()?;
    let plaintext = random_bytes(match (request.key_spec.as_deref(), request.number_of_bytes) {
        (Some("AES_256"), None) => 32,
        (Some("AES_128"), None) => 16,
        (None, Some(length)) => length,
        _ => {
            return Err(KmsError::invalid(
                "give either KeySpec (AES_128, AES_256) or NumberOfBytes",
            ));
        }
    })?;
    let destination = Destination::new(call, &request.key_id, request.encryption_context).await?;
    // The data key is drawn here, and encrypted like any other plaintext.
    let output = destination.encrypt(call, &plaintext).await?;
    Ok(Output { plaintext: Some(plaintext), ..output })
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RandomRequest {
    number_of_bytes: usize,
}

pub(super) async fn random(call: &Call) -> Result<Response, KmsError> {
    let request: RandomRequest = call.parameters()?;
    let plaintext = Some(random_bytes(request.number_of_bytes)?);
    Ok(reply(&Output { plaintext, ..Output::default() }))
}

/// A key that can encrypt, with the context to encrypt under.
pub(super) struct Destination {
    named: NamedKey,
    context: EncryptionContext,
}

impl Destination {
    pub(super) async fn new(call: &Call, key_id: &str, pairs: Pairs) -> Result<Self, KmsError> {
        let context = context(pairs)?;
        let named = call.key(key_id).await?;
        match named.key.public().purpose {
            // Each encryption asks the nodes, which know the key's state better than any cache.
            Purpose::Wrap => {}
            Purpose::Decrypt => call.require_enabled(&named.key).await?,
            other => {
                let text =
                    format!("key {} cannot encrypt: its purpose is {other}", named.key.name());
                return Err(KmsError::new(FailureKind::WrongPurpose, text));
            }
        }
        Ok(Self { named, context })
    }

    pub(super) async fn encrypt(&self, call: &Call, plaintext: &[u8]) -> Result<Output, KmsError> {
        let (mut ciphertexts, report) =
            call.client.encrypt_batch(&self.named.key, &[plaintext], &self.context).await?;
        aws::log_liars(&report);
        // Only the slots of a hybrid key that decrypts can make it longer than Decrypt accepts.
        if let Some(ciphertext) = ciphertexts.iter().find(|bytes| bytes.len() > MAX_CIPHERTEXT) {
            let text = format!(
                "key {} is hybrid and has the purpose decrypt, so this ciphertext would have {} \
                 bytes, and AWS's API allows {MAX_CIPHERTEXT}: use a hybrid key with the purpose wrap",
                self.named.key.name(),
                ciphertext.len()
            );
            return Err(KmsError::new(FailureKind::WrongPurpose, text));
        }
        let ciphertext_blob = ciphertexts.pop().map(Blob::new);
        Ok(Output { key_id: Some(self.named.arn()), ciphertext_blob, ..Output::default() })
    }
}

fn random_bytes(length: usize) -> Result<Blob, KmsError> {
    check_range("NumberOfBytes", length, MAX_RANDOM)?;
    let mut bytes = Blob::new(vec![0; length]);
    rand::rng().fill_bytes(&mut bytes.0);
    Ok(bytes)
}

fn context(pairs: Pairs) -> Result<EncryptionContext, KmsError> {
    Ok(caller_context(pairs.unwrap_or_default())?)
}

fn check_algorithm(algorithm: Option<&str>) -> Result<(), KmsError> {
    if algorithm.is_some_and(|algorithm| algorithm != SYMMETRIC_DEFAULT) {
        let text = format!("the only encryption algorithm is SYMMETRIC_DEFAULT; {RSA_ONLY_SIGNS}");
        return Err(KmsError::new(FailureKind::WrongPurpose, text));
    }
    Ok(())
}

// The limits of AWS KMS, in bytes.
const MAX_PLAINTEXT: usize = 4096;
const MAX_CIPHERTEXT: usize = 6144;
const MAX_RANDOM: usize = 1024;
