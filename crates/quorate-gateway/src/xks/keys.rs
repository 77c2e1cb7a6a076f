//! GetKeyMetadata, Encrypt and Decrypt.

use super::{
    Call,
    ciphertext::{Header, integrity_value},
    metadata::{BareRequest, RequestMetadata},
    usage::{self, DECRYPT, ENCRYPT},
};
use crate::{
    aws,
    base::{
        Failure, FailureKind, Protocol,
        json::{self, Blob},
        json_response, log_liars, note_doubt,
    },
};
use axum::response::Response;
use http::StatusCode;
use quorate_sdk::{Client, Error, Key, MAX_WRAP, Purpose, ToUnwrap, ToWrap, Wrapped};
use serde::{Deserialize, Serialize};
use serde_json::json;

pub(super) async fn describe(call: &Call, id: &str) -> Result<Response, Failure> {
    let request: BareRequest = json::parse(&call.request.body)?;
    request.request_metadata.require_principal()?;
    let key = external_key(call, id).await?;
    // AWS accepts only the first row, so a key of another purpose fails before any data needs it.
    let (spec, usage): (_, &[_]) = match key.public().purpose {
        Purpose::Wrap => ("AES_256", usage::permitted(&call.door.backend().state(id).await?)),
        Purpose::Decrypt if key.scheme().is_rsa() => ("RSA", &["DECRYPT"]),
        Purpose::Decrypt => ("TDH2_RISTRETTO255", &["DECRYPT"]),
        Purpose::Sign if key.rsa_public_key().is_some() => ("RSA", &["SIGN", "VERIFY"]),
        Purpose::Sign if key.public().suite.curve().is_some() => ("ECDSA_256", &["SIGN", "VERIFY"]),
        Purpose::Sign => ("ED25519", &["SIGN", "VERIFY"]),
        Purpose::Derive => ("VOPRF_RISTRETTO255", &["DERIVE"]),
    };
    let status = if call.door.backend().is_enabled(&key).await? { "ENABLED" } else { "DISABLED" };
    // AWS refuses such a key for a new KMS key.
    if status != "ENABLED" || usage.len() < 2 {
        note_doubt(FailureKind::Disabled);
    }
    let body = json!({ "keySpec": spec, "keyUsage": usage, "keyStatus": status });
    Ok(json_response(StatusCode::OK, &body))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct EncryptRequest {
    request_metadata: RequestMetadata,
    plaintext: Blob,
    encryption_algorithm: String,
    additional_authenticated_data: Option<Blob>,
    ciphertext_data_integrity_value_algorithm: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct EncryptResponse {
    ciphertext: Blob,
    ciphertext_metadata: Blob,
    initialization_vector: Blob,
    authentication_tag: Blob,
    #[serde(skip_serializing_if = "Option::is_none")]
    ciphertext_data_integrity_value: Option<Blob>,
}

pub(super) async fn encrypt(call: &Call, id: &str) -> Result<Response, Failure> {
    let request: EncryptRequest = json::parse(&call.request.body)?;
    request.request_metadata.require_principal_and_key()?;
    check_input(&request.encryption_algorithm, &request.plaintext)?;
    let integrity_algorithm = request.ciphertext_data_integrity_value_algorithm.as_deref();
    if integrity_algorithm.is_some_and(|algorithm| algorithm != "SHA_256") {
        return Err(Failure::invalid("ciphertextDataIntegrityValueAlgorithm must be SHA_256"));
    }
    let client = request.request_metadata.client(call)?;
    let key = wrapping_key(call, id).await?;
    // The integrity value promises that the ciphertext has been decrypted once.
    let needed: &[_] = if integrity_algorithm.is_some() { &[ENCRYPT, DECRYPT] } else { &[ENCRYPT] };
    usage::require(call.door.backend(), &key, needed).await?;
    let aad = request.additional_authenticated_data.unwrap_or_default();
    let mut response = seal::<Failure>(&client, &key, &request.plaintext, &aad).await?;
    // The response must have this field only if AWS has asked for it.
    if integrity_algorithm.is_none() {
        response.ciphertext_data_integrity_value = None;
    }
    Ok(json_response(StatusCode::OK, &response))
}

/// Encrypts, and confirms by a trial decryption that the result can be decrypted.
pub(super) async fn seal<E: From<Error> + From<Failure>>(
    client: &Client,
    key: &Key,
    plaintext: &[u8],
    aad: &[u8],
) -> Result<EncryptResponse, E> {
    // AWS returns the header with each Decrypt, which so finds its version after a rotation.
    let header = Header { version: key.version() };
    let item = ToWrap { plaintext, other_data: &header.frame(aad)? };
    let (wrapped, check, report) =
        client.wrap_with_check(key, item, &Protocol::XKS.context()).await?;
    log_liars(&report);
    // Appendix C: hash first, then decrypt. A bit that flips before the hash fails the decryption,
    // and one that flips after it fails AWS's comparison of the hash.
    let header_bytes = header.to_bytes();
    let integrity =
        integrity_value(aad, &header_bytes, &wrapped.nonce, &wrapped.ciphertext, &wrapped.tag);
    let decrypts = Header::from_bytes(&header_bytes) == Some(header)
        && check.confirms(&wrapped, ToWrap { plaintext, other_data: &header.frame(aad)? });
    if !decrypts {
        let text = "a new ciphertext does not decrypt: check the memory of the gateway's machine";
        return Err(Failure::new(FailureKind::Internal, text).into());
    }
    Ok(EncryptResponse {
        ciphertext: Blob::new(wrapped.ciphertext),
        ciphertext_metadata: Blob::new(header_bytes),
        initialization_vector: Blob::new(wrapped.nonce),
        authentication_tag: Blob::new(wrapped.tag),
        ciphertext_data_integrity_value: Some(Blob::new(integrity)),
    })
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DecryptRequest {
    request_metadata: RequestMetadata,
    ciphertext: Blob,
    ciphertext_metadata: Option<Blob>,
    initialization_vector: Blob,
    authentication_tag: Blob,
    encryption_algorithm: String,
    additional_authenticated_data: Option<Blob>,
}

#[derive(Serialize)]
struct DecryptResponse {
    plaintext: Blob,
}

pub(super) async fn decrypt(call: &Call, id: &str) -> Result<Response, Failure> {
    let request: DecryptRequest = json::parse(&call.request.body)?;
    request.request_metadata.require_principal_and_key()?;
    check_input(&request.encryption_algorithm, &request.ciphertext)?;
    request.check_lengths()?;
    let client = request.request_metadata.client(call)?;
    // An unknown key and an unknown version of a known key are different errors.
    let newest = wrapping_key(call, id).await?;
    usage::require(call.door.backend(), &newest, &[DECRYPT]).await?;
    let (header, wrapped) = request.parts().ok_or_else(invalid_ciphertext)?;
    let key = match call.door.backend().key_version(id, header.version.get()).await {
        Err(failure) if failure.kind == FailureKind::NotFound => return Err(invalid_ciphertext()),
        other => other?,
    };
    // The tag covers the header, as the specification demands for `ciphertextMetadata`.
    let other_data = header.frame(&request.additional_authenticated_data.unwrap_or_default())?;
    let item = ToUnwrap { wrapped: &wrapped, other_data: &other_data };
    let (mut results, report) = client.unwrap(&key, &[item], &Protocol::XKS.context()).await?;
    log_liars(&report);
    let plaintext = results.pop().and_then(Result::ok).ok_or_else(invalid_ciphertext)?;
    Ok(json_response(StatusCode::OK, &DecryptResponse { plaintext: Blob(plaintext) }))
}

impl DecryptRequest {
    /// Refuses lengths that the specification permits to no proxy.
    fn check_lengths(&self) -> Result<(), Failure> {
        if !matches!(self.initialization_vector.len(), 12 | 16) {
            return Err(Failure::invalid("initializationVector must have 12 or 16 bytes"));
        }
        if self.ciphertext_metadata.as_ref().is_some_and(|metadata| metadata.len() > 20) {
            return Err(Failure::invalid("ciphertextMetadata has at most 20 bytes"));
        }
        Ok(())
    }

    /// Returns the parts of the ciphertext, if they have the form that [`seal`] gives them.
    fn parts(&self) -> Option<(Header, Wrapped)> {
        let header = Header::from_bytes(self.ciphertext_metadata.as_ref()?)?;
        let wrapped = Wrapped {
            nonce: self.initialization_vector[..].try_into().ok()?,
            ciphertext: self.ciphertext.to_vec(),
            tag: self.authentication_tag[..].try_into().ok()?,
        };
        Some((header, wrapped))
    }
}

/// Returns the newest version of the key that an `externalKeyId` names.
async fn external_key(call: &Call, id: &str) -> Result<Key, Failure> {
    let key = aws::find_key(call.door.backend(), id).await?;
    // A ciphertext has no room for the key's name. If operators moved the alias to another key,
    // nothing that AWS had encrypted before could be decrypted.
    if key.name().as_str() != id {
        let text = format!("{id} is an alias: use the key's own name, {}", key.name());
        return Err(Failure::new(FailureKind::NotFound, text));
    }
    Ok(key)
}

pub(super) async fn wrapping_key(call: &Call, id: &str) -> Result<Key, Failure> {
    let key = external_key(call, id).await?;
    match key.public().purpose {
        Purpose::Wrap => Ok(key),
        other => {
            let text = format!("key {id} has the purpose {other}; an external key needs wrap");
            Err(Failure::new(FailureKind::WrongPurpose, text))
        }
    }
}

fn check_input(algorithm: &str, data: &[u8]) -> Result<(), Failure> {
    if algorithm != "AES_GCM" {
        return Err(Failure::invalid("encryptionAlgorithm must be AES_GCM"));
    }
    if data.len() > MAX_WRAP {
        let text = format!("plaintext and ciphertext have at most {MAX_WRAP} bytes");
        return Err(Failure::new(FailureKind::TooLarge, text));
    }
    Ok(())
}

fn invalid_ciphertext() -> Failure {
    let text = "the ciphertext was changed, or made with another key or other authenticated data";
    Failure::new(FailureKind::BadCiphertext, text)
}
