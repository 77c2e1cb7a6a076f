//! The calls for RSA-OAEP keys. The proto file documents them.

use super::{
    approvals::Repeat,
    caller::Caller,
    error::{CallError, Result},
    listing::{PARALLEL_LOOKUPS, if_usable},
    operations::wiped,
    proto::*,
};
use crate::base::{Failure, FailureKind, caller_context, oaep_public_key};
use futures_util::future::try_join_all;
use quorate_sdk::{
    Key, KeySummary, VerifyingKey,
    rsa::{Oaep, OaepHash},
    types::Scheme,
};

type Lookup<T> = std::result::Result<T, Failure>;

impl Caller {
    pub(super) async fn list_oaep_keys(
        &self,
        request: ListOaepKeysRequest,
    ) -> Result<ListOaepKeysResponse> {
        if !request.key.is_empty() {
            let newest = self.backend().fresh_key(&request.key).await?;
            return Ok(ListOaepKeysResponse { keys: self.enabled_versions(&newest).await? });
        }
        let mut listed = self.backend().keys().await?;
        listed.retain(|key| {
            key.suite.parse::<Scheme>().is_ok_and(|scheme| scheme.is_rsa_oaep())
                && key.is_created()
                && !key.is_destroyed()
        });
        let mut keys = Vec::new();
        for batch in listed.chunks(PARALLEL_LOOKUPS) {
            let lookups: Vec<_> = batch.iter().map(|key| self.versions_if_usable(key)).collect();
            keys.extend(try_join_all(lookups).await?.into_iter().flatten());
        }
        Ok(ListOaepKeysResponse { keys })
    }

    async fn versions_if_usable(&self, listed: &KeySummary) -> Lookup<Vec<OaepKey>> {
        let lookup = async { self.enabled_versions(&self.listed_key(listed).await?).await };
        Ok(if_usable(lookup.await)?.unwrap_or_default())
    }

    async fn enabled_versions(&self, newest: &Key) -> Lookup<Vec<OaepKey>> {
        // Another kind of key is refused even if none of its versions is enabled.
        oaep_public_key(newest)?;
        let mut enabled = Vec::new();
        // A program that names no key takes a token's first.
        for key in self.backend().whole_versions(newest).await?.into_iter().rev() {
            if self.backend().may_use_public_key(&key).await? {
                enabled.push(describe(&key, newest)?);
            }
        }
        Ok(enabled)
    }

    pub(super) async fn get_oaep_key(
        &self,
        request: GetOaepKeyRequest,
    ) -> Result<GetOaepKeyResponse> {
        // Callers keep the answer, so it must not miss a rotation.
        let newest = self.backend().fresh_key(&request.key).await?;
        let key = match request.version {
            0 => newest.clone(),
            version => self.backend().key_version(newest.name().as_str(), version).await?,
        };
        let described = describe(&key, &newest)?;
        // Senders would go on making ciphertexts that nobody opens.
        self.backend().refuse_retired(&key).await?;
        Ok(GetOaepKeyResponse { key: Some(described) })
    }

    pub(super) async fn encrypt_oaep(
        &self,
        request: EncryptOaepRequest,
    ) -> Result<EncryptResponse> {
        let oaep = parameters(&request.hash, &request.mgf_hash, &request.label)?;
        let key = self.oaep_key(&request.key, request.version).await?;
        self.backend().require_enabled(&key).await?;
        let ciphertext = key.encrypt_oaep(&oaep, &request.plaintext)?.into();
        Ok(EncryptResponse { ciphertext, version: key.version().get() })
    }

    pub(super) async fn decrypt_oaep(
        &self,
        request: DecryptOaepRequest,
    ) -> Result<DecryptResponse> {
        let oaep = parameters(&request.hash, &request.mgf_hash, &request.label)?;
        let context = caller_context(request.context)?;
        // An approval is for one version, and a try under the wrong one would spend it.
        let has_approval =
            request.approval.as_ref().is_some_and(|options| *options != ApprovalOptions::default());
        if has_approval && request.version == 0 {
            return Err(CallError::invalid("an approval is for one version: give the version"));
        }
        let key = self.oaep_key(&request.key, request.version).await?;
        let versions = match request.version {
            0 => self.backend().versions_to_try(key).await?,
            _ => key.into(),
        };
        let client = self.client_for(request.claims, request.approval, Repeat::Continues).await?;
        let (plaintext, _, key) =
            client.decrypt_oaep_trying(&versions, &oaep, &request.ciphertext, &context).await?;
        Ok(DecryptResponse {
            plaintext: wiped(plaintext),
            key: key.name().to_string(),
            version: key.version().get(),
        })
    }

    async fn oaep_key(&self, name: &str, version: u32) -> Result<Key> {
        let key = self.fixed_key(name, version).await?;
        oaep_public_key(&key)?;
        Ok(key)
    }
}

fn parameters(hash: &str, mgf_hash: &str, label: &[u8]) -> Result<Oaep> {
    if label.len() > MAX_LABEL {
        let message = format!("a label has at most {MAX_LABEL} bytes, got {}", label.len());
        return Err(Failure::new(FailureKind::TooLarge, message).into());
    }
    let parse = |field: &str, name: &str, default: OaepHash| match name {
        "" => Ok(default),
        _ => name.parse::<OaepHash>().map_err(|_| {
            CallError::invalid(format!("{field} must be sha1, sha224, sha256, sha384 or sha512"))
        }),
    };
    let hash = parse("hash", hash, OaepHash::Sha256)?;
    Ok(Oaep::new(hash).with_mgf1(parse("mgf_hash", mgf_hash, hash)?).with_label(label))
}

fn describe(key: &Key, newest: &Key) -> Lookup<OaepKey> {
    let public = oaep_public_key(key)?;
    let public_key = public.to_pkcs1_der().into();
    let encoder = VerifyingKey::Rsa(public);
    Ok(OaepKey {
        name: key.name().to_string(),
        version: key.version().get(),
        algorithm: key.scheme().to_string(),
        public_key,
        spki: encoder.to_spki_der().into(),
        pem: encoder.to_pem(),
        superseded: key.version() < newest.version(),
    })
}

/// Bytes in a label. Protocols use a short name, or none.
const MAX_LABEL: usize = 4096;
