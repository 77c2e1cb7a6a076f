//! Encryption, decryption, data keys and random bytes.

use super::{
    call::{Call, NamedKey, check_length, check_range, reply},
    error::KmsError,
    oaep::{Algorithm, require_symmetric},
    spec::SYMMETRIC_DEFAULT,
};
use crate::base::{
    FailureKind, caller_context,
    json::{Blob, UniquePairs},
    log_liars,
};
use axum::response::Response;
use quorate_sdk::{EncryptionContext, Purpose};
use rand::Rng;
use serde::{Deserialize, Serialize};
use serde_json::json;

pub(super) type Pairs = Option<UniquePairs>;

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
    let (pairs, algorithm) = (request.encryption_context, request.encryption_algorithm.as_deref());
    let destination = Destination::with_algorithm(call, &request.key_id, pairs, algorithm).await?;
    let output = destination.encrypt(call, &request.plaintext).await?;
    Ok(reply(&Output { encryption_algorithm: Some(destination.algorithm()), ..output }))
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
    let Opened { arn, plaintext, algorithm } = open(call, call.parameters()?).await?;
    Ok(reply(&Output {
        key_id: Some(arn),
        plaintext: Some(plaintext),
        ciphertext_blob: None,
        encryption_algorithm: Some(algorithm),
    }))
}

/// A plaintext, with the key and the algorithm of its ciphertext.
struct Opened {
    arn: String,
    plaintext: Blob,
    algorithm: &'static str,
}

async fn open(call: &Call, request: DecryptRequest) -> Result<Opened, KmsError> {
    let ciphertext = &request.ciphertext_blob;
    check_length("ciphertextBlob", ciphertext.len(), MAX_CIPHERTEXT)?;
    if let Some(rsa) = Algorithm::parse(request.encryption_algorithm.as_deref())? {
        let (key_id, pairs) = (request.key_id.as_deref(), &request.encryption_context);
        let (arn, plaintext) = Box::pin(rsa.decrypt(call, key_id, pairs, ciphertext)).await?;
        return Ok(Opened { arn, plaintext, algorithm: rsa.name });
    }
    let context = context(request.encryption_context)?;
    // `KeyId` is optional, as at AWS, because the ciphertext names its key.
    let found = call.backend.ciphertext_key(ciphertext);
    // The caller may have left out the algorithm of an RSA key.
    if let (Err(_), Some(id)) = (&found, &request.key_id)
        && let Ok(named) = call.key(id).await
    {
        require_symmetric(&named.key)?;
    }
    let (name, _) = found?;
    let mut arn = call.prefix.key(&call.directory.id(name.as_str(), None));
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
    log_liars(&report);
    Ok(Opened { arn, plaintext: Blob(plaintext), algorithm: SYMMETRIC_DEFAULT })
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
    let (key_id, pairs) = (&request.destination_key_id, request.destination_encryption_context);
    let algorithm = request.destination_encryption_algorithm.as_deref();
    let destination = Destination::with_algorithm(call, key_id, pairs, algorithm).await?;
    let source = DecryptRequest {
        ciphertext_blob: request.ciphertext_blob,
        key_id: request.source_key_id,
        encryption_context: request.source_encryption_context,
        encryption_algorithm: request.source_encryption_algorithm,
    };
    let Opened { arn, plaintext, algorithm } = open(call, source).await?;
    // The SDK encrypts longer plaintexts, whose new ciphertext Decrypt might refuse.
    check_range("the length of the plaintext", plaintext.len(), MAX_PLAINTEXT)?;
    let output = destination.encrypt(call, &plaintext).await?;
    Ok(reply(&json!({
        "CiphertextBlob": output.ciphertext_blob,
        "KeyId": output.key_id,
        "SourceKeyId": arn,
        "SourceEncryptionAlgorithm": algorithm,
        "DestinationEncryptionAlgorithm": destination.algorithm(),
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
    /// `None` for a symmetric key.
    rsa: Option<Algorithm>,
}

impl Destination {
    /// Returns a symmetric destination.
    pub(super) async fn new(call: &Call, key_id: &str, pairs: Pairs) -> Result<Self, KmsError> {
        let context = context(pairs)?;
        let named = call.key(key_id).await?;
        require_symmetric(&named.key)?;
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
        Ok(Self { named, context, rsa: None })
    }

    async fn with_algorithm(
        call: &Call,
        key_id: &str,
        pairs: Pairs,
        algorithm: Option<&str>,
    ) -> Result<Self, KmsError> {
        let Some(rsa) = Algorithm::parse(algorithm)? else {
            return Self::new(call, key_id, pairs).await;
        };
        let named = call.key(key_id).await?;
        rsa.check(&named.key, &pairs)?;
        call.require_enabled(&named.key).await?;
        Ok(Self { named, context: EncryptionContext::default(), rsa: Some(rsa) })
    }

    fn algorithm(&self) -> &'static str {
        self.rsa.as_ref().map_or(SYMMETRIC_DEFAULT, |rsa| rsa.name)
    }

    pub(super) async fn encrypt(&self, call: &Call, plaintext: &[u8]) -> Result<Output, KmsError> {
        let key_id = Some(self.named.arn());
        if let Some(rsa) = &self.rsa {
            let ciphertext_blob = Some(rsa.encrypt(&self.named.key, plaintext)?);
            return Ok(Output { key_id, ciphertext_blob, ..Output::default() });
        }
        let (mut ciphertexts, report) =
            call.client.encrypt_batch(&self.named.key, &[plaintext], &self.context).await?;
        log_liars(&report);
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
        Ok(Output { key_id, ciphertext_blob, ..Output::default() })
    }
}

fn random_bytes(length: usize) -> Result<Blob, KmsError> {
    check_range("NumberOfBytes", length, MAX_RANDOM)?;
    let mut bytes = Blob::new(vec![0; length]);
    rand::rng().fill_bytes(&mut bytes.0);
    Ok(bytes)
}

fn context(pairs: Pairs) -> Result<EncryptionContext, KmsError> {
    Ok(caller_context(pairs.unwrap_or_default().0)?)
}

// The limits of AWS KMS, in bytes.
const MAX_PLAINTEXT: usize = 4096;
const MAX_CIPHERTEXT: usize = 6144;
const MAX_RANDOM: usize = 1024;
