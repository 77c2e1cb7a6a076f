//! The calls that sign and verify. The proto file documents them.

use super::{
    approvals::Repeat,
    caller::Caller,
    error::{CallError, Result},
    listing::{PARALLEL_LOOKUPS, if_usable},
    operations::{check_batch, single},
    proto::*,
};
use crate::base::{
    Encoding, Failure, FailureKind, Input, RsaInput, RsaPadding, Salt, Scheme, ToSign, ToVerify,
    caller_context,
};
use futures_util::future::try_join_all;
use prost::bytes::Bytes;
use quorate_sdk::{Client, Key, KeySummary, Purpose, rsa::Hash};
use std::collections::HashMap;

/// The fields that all requests about one signature have.
struct Target {
    key: String,
    version: u32,
    format: String,
    rsa: RsaOptions,
}

/// The fields that only an RSA key takes.
#[derive(Default)]
struct RsaOptions {
    hash: String,
    padding: String,
    salt_length: String,
}

/// The data of a request, as it has arrived.
#[derive(Clone, Copy)]
enum Data<'a> {
    Message(&'a [u8]),
    Digest(&'a [u8]),
}

impl RsaOptions {
    /// Returns `None` for a key of another scheme.
    fn apply(&self, key: &Key, data: Data<'_>) -> Result<Option<RsaInput>> {
        if !Scheme::from_key(key)?.is_rsa() {
            if [&self.hash, &self.padding, &self.salt_length].iter().all(|text| text.is_empty()) {
                return Ok(None);
            }
            return Err(CallError::invalid("hash, padding and salt_length are for RSA keys only"));
        }
        let hash = match self.hash.as_str() {
            "" | "sha256" => Hash::Sha256,
            "sha384" => Hash::Sha384,
            "sha512" => Hash::Sha512,
            _ => return Err(CallError::invalid("hash must be sha256, sha384 or sha512")),
        };
        let padding = match (self.padding.as_str(), self.salt_length.as_str()) {
            ("" | "pkcs1", "") => RsaPadding::Pkcs1,
            ("" | "pkcs1", _) => {
                return Err(CallError::invalid("salt_length needs the padding pss"));
            }
            ("pss", "") => RsaPadding::Pss(Salt::Hash),
            ("pss", length) => RsaPadding::Pss(Salt::parse(length)?),
            _ => return Err(CallError::invalid("padding must be pkcs1 or pss")),
        };
        match data {
            Data::Message(message) => Ok(Some(RsaInput::from_message(padding, hash, message))),
            Data::Digest(digest) => Ok(Some(RsaInput::from_digest(padding, hash, digest)?)),
        }
    }
}

impl<'a> Data<'a> {
    fn input(self, rsa: Option<&'a RsaInput>) -> Result<Input<'a>> {
        match (rsa, self) {
            (Some(input), _) => Ok(Input::Rsa(input)),
            (None, Self::Message(message)) => Ok(Input::Message(message)),
            (None, Self::Digest(bytes)) => bytes.try_into().map(Input::Digest).map_err(|_| {
                CallError::invalid(format!("a digest has 32 bytes, got {}", bytes.len()))
            }),
        }
    }
}

impl Caller {
    pub(super) async fn list_signing_keys(
        &self,
        _: ListSigningKeysRequest,
    ) -> Result<ListSigningKeysResponse> {
        let mut listed = self.backend().keys().await?;
        // The lifecycle is empty unless the key is disabled, awaits deletion or is destroyed.
        listed.retain(|key| {
            key.purpose == Purpose::Sign.as_str()
                && key.state == "active"
                && key.lifecycle.is_empty()
        });
        let mut keys = Vec::new();
        for batch in listed.chunks(PARALLEL_LOOKUPS) {
            let lookups: Vec<_> = batch.iter().map(|key| self.describe_if_usable(key)).collect();
            keys.extend(try_join_all(lookups).await?.into_iter().flatten());
        }
        Ok(ListSigningKeysResponse { keys })
    }

    async fn describe_if_usable(&self, listed: &KeySummary) -> Result<Option<SigningKey>> {
        let lookup = async {
            let key = self.backend().signer(self.listed_key(listed).await?).await?;
            self.backend().require_enabled(&key).await?;
            describe(&key)
        };
        Ok(if_usable(lookup.await)?)
    }

    pub(super) async fn get_signing_key(
        &self,
        request: GetSigningKeyRequest,
    ) -> Result<GetSigningKeyResponse> {
        let key = match request.version {
            // Callers keep the answer, so it must be the version that signs now.
            0 => self.backend().signer(self.backend().fresh_key(&request.key).await?).await?,
            version => self.backend().key_version(&request.key, version).await?,
        };
        let described = describe(&key)?;
        self.backend().check_verifies(&key).await?;
        Ok(GetSigningKeyResponse { key: Some(described) })
    }

    pub(super) async fn sign(&self, request: SignRequest) -> Result<SignResponse> {
        let SignRequest { key, message, context, claims, approval } = request;
        let batch = SignBatchRequest { key, messages: vec![message], context, claims, approval };
        let SignBatchResponse { signatures, version } =
            self.sign_all(batch, Repeat::Continues).await?;
        Ok(SignResponse { signature: single(signatures), version })
    }

    pub(super) async fn sign_batch(&self, request: SignBatchRequest) -> Result<SignBatchResponse> {
        self.sign_all(request, Repeat::AsksAgain).await
    }

    async fn sign_all(
        &self,
        request: SignBatchRequest,
        repeat: Repeat,
    ) -> Result<SignBatchResponse> {
        check_batch(&request.messages)?;
        let inputs: Vec<_> = request.messages.iter().map(|bytes| Input::Message(bytes)).collect();
        let batch = ToSign {
            inputs: &inputs,
            context: &caller_context(request.context)?,
            encoding: Encoding::Raw,
            follows_rotation: true,
        };
        let mut key = self.backend().key(&request.key).await?;
        let client = self.client_for(request.claims, request.approval, repeat).await?;
        // After a rotation this replaces `key`, so the response names the version that has signed.
        let (signatures, _) = batch.sign::<CallError>(&client, &mut key).await?;
        let signatures = signatures.into_iter().map(Bytes::from).collect();
        Ok(SignBatchResponse { signatures, version: key.version().get() })
    }

    pub(super) async fn sign_message(
        &self,
        request: SignMessageRequest,
    ) -> Result<SignatureResponse> {
        let SignMessageRequest {
            key,
            message,
            context,
            version,
            format,
            hash,
            padding,
            salt_length,
            claims,
            approval,
        } = request;
        let target =
            Target { key, version, format, rsa: RsaOptions { hash, padding, salt_length } };
        let client = self.client_for(claims, approval, Repeat::Continues).await?;
        self.sign_input(&client, target, Data::Message(&message), context).await
    }

    pub(super) async fn sign_digest(
        &self,
        request: SignDigestRequest,
    ) -> Result<SignatureResponse> {
        let SignDigestRequest {
            key,
            digest,
            context,
            version,
            format,
            hash,
            padding,
            salt_length,
            claims,
            approval,
        } = request;
        let target =
            Target { key, version, format, rsa: RsaOptions { hash, padding, salt_length } };
        let client = self.client_for(claims, approval, Repeat::Continues).await?;
        self.sign_input(&client, target, Data::Digest(&digest), context).await
    }

    async fn sign_input(
        &self,
        client: &Client,
        target: Target,
        data: Data<'_>,
        context: HashMap<String, String>,
    ) -> Result<SignatureResponse> {
        let (mut key, encoding) = self.resolve(&target).await?;
        let rsa = target.rsa.apply(&key, data)?;
        let input = data.input(rsa.as_ref())?;
        // Version 0 means the newest, even if a rotation happens during the call.
        let request = ToSign {
            inputs: &[input],
            context: &caller_context(context)?,
            encoding,
            follows_rotation: target.version == 0,
        };
        let (signatures, _) = request.sign::<CallError>(client, &mut key).await?;
        let signature = single(signatures);
        // Finding the id costs as much as a verification, and only wallets need it.
        let recovery_id = match (Scheme::from_key(&key)?, key.ecdsa_public_key()) {
            (Scheme::Secp256k1, Some(point)) => encoding
                .decode(&signature)?
                .recovery_id(&point, &input.for_ecdsa()?.digest())
                .map_err(|error| Failure::new(FailureKind::Internal, error))?,
            _ => 0,
        };
        Ok(SignatureResponse {
            signature: signature.into(),
            version: key.version().get(),
            recovery_id: recovery_id.into(),
        })
    }

    pub(super) async fn verify(&self, request: VerifyRequest) -> Result<VerifyResponse> {
        let VerifyRequest { key, message, signature, version } = request;
        let target = Target { key, version, format: String::new(), rsa: RsaOptions::default() };
        self.verify_input(target, Data::Message(&message), &signature).await
    }

    pub(super) async fn verify_message(
        &self,
        request: VerifyMessageRequest,
    ) -> Result<VerifyResponse> {
        let VerifyMessageRequest {
            key,
            message,
            signature,
            version,
            format,
            hash,
            padding,
            salt_length,
        } = request;
        let target =
            Target { key, version, format, rsa: RsaOptions { hash, padding, salt_length } };
        self.verify_input(target, Data::Message(&message), &signature).await
    }

    pub(super) async fn verify_digest(
        &self,
        request: VerifyDigestRequest,
    ) -> Result<VerifyResponse> {
        let VerifyDigestRequest {
            key,
            digest,
            signature,
            version,
            format,
            hash,
            padding,
            salt_length,
        } = request;
        let target =
            Target { key, version, format, rsa: RsaOptions { hash, padding, salt_length } };
        self.verify_input(target, Data::Digest(&digest), &signature).await
    }

    async fn verify_input(
        &self,
        target: Target,
        data: Data<'_>,
        signature: &[u8],
    ) -> Result<VerifyResponse> {
        let (key, encoding) = self.resolve(&target).await?;
        let rsa = target.rsa.apply(&key, data)?;
        let input = data.input(rsa.as_ref())?;
        let signed = ToVerify { input, signature, encoding };
        let signer = match target.version {
            0 => signed.find_signer(self.backend(), &target.key, &key).await?,
            _ => signed.verify(&key).map(|()| key)?,
        };
        // Operators disable a version when they no longer vouch for its signatures.
        self.backend().check_verifies(&signer).await.map_err(|failure| match failure.kind {
            FailureKind::Disabled => failure.diagnosed(signer.retired_signature().diagnostic()),
            _ => failure,
        })?;
        Ok(VerifyResponse { version: signer.version().get() })
    }

    async fn resolve(&self, target: &Target) -> Result<(Key, Encoding)> {
        let key = self.backend().key_version(&target.key, target.version).await?;
        let scheme = Scheme::from_key(&key)?;
        match target.format.as_str() {
            "" | "raw" => Ok((key, Encoding::Raw)),
            "der" if scheme.is_ecdsa() => Ok((key, Encoding::Der)),
            _ => Err(CallError::invalid("format must be raw, or der with an ECDSA key")),
        }
    }
}

/// Returns the public key. For a curve or RSA, that is not the 32 bytes of the key's certificate.
pub(super) fn public_key(key: &Key) -> Bytes {
    if let Some(public) = key.rsa_public_key() {
        return public.to_pkcs1_der().into();
    }
    match key.ecdsa_public_key() {
        Some(point) => Bytes::from_owner(point.to_uncompressed()),
        None => Bytes::copy_from_slice(key.public().public_key()),
    }
}

/// Refuses an RSA-OAEP key. Released PKCS#11 modules take every `rsa-…` for a key that signs.
fn describe(key: &Key) -> std::result::Result<SigningKey, Failure> {
    let verifying_key = key.verifying_key()?;
    Ok(SigningKey {
        name: key.name().to_string(),
        version: key.version().get(),
        algorithm: Scheme::from_key(key)?.to_string(),
        public_key: public_key(key),
        spki: verifying_key.to_spki_der().into(),
        pem: verifying_key.to_pem(),
    })
}
