//! The calls that take one message and return one. The proto file documents them.

use super::{
    approvals::Repeat,
    caller::Caller,
    error::{CallError, Result},
    proto::*,
    signing::public_key,
};
use crate::base::{Failure, FailureKind, caller_context, refuse_alias, refuse_bulky_batch};
use prost::bytes::Bytes;
use quorate_sdk::{Client, Format, Key, Millis, Purpose, ToUnwrap, ToWrap, Wrapped};
use zeroize::Zeroizing;

impl Caller {
    pub(super) async fn get_key(&self, request: GetKeyRequest) -> Result<GetKeyResponse> {
        let key = self.backend().key_version(&request.key, request.version).await?;
        let public = key.public();
        // The caller could go on encrypting or verifying with such a public key.
        if matches!(public.purpose, Purpose::Decrypt | Purpose::Sign) {
            self.backend().check_verifies(&key).await?;
        }
        // The point alone would let a caller make ciphertexts that lack the second layer.
        let public_key = match key.slots_len() {
            0 => public_key(&key),
            _ => key.sender_key()?.to_bytes().into(),
        };
        Ok(GetKeyResponse {
            name: key.name().to_string(),
            version: key.version().get(),
            purpose: public.purpose.to_string(),
            public_key,
            threshold: public.committee.threshold().get().into(),
            nodes: public.committee.indices().map(|index| index.get().into()).collect(),
        })
    }

    pub(super) async fn list_keys(&self, _: ListKeysRequest) -> Result<ListKeysResponse> {
        let keys = self.backend().keys().await?.into_iter().filter(|key| !key.is_destroyed());
        Ok(ListKeysResponse { names: keys.map(|key| key.name).collect() })
    }

    pub(super) async fn encrypt(&self, request: EncryptRequest) -> Result<EncryptResponse> {
        let EncryptRequest { key, plaintext, context, claims, approval } = request;
        let batch =
            EncryptBatchRequest { key, plaintexts: vec![plaintext], context, claims, approval };
        let EncryptBatchResponse { ciphertexts, version } = self.encrypt_batch(batch).await?;
        Ok(EncryptResponse { ciphertext: single(ciphertexts), version })
    }

    pub(super) async fn encrypt_batch(
        &self,
        request: EncryptBatchRequest,
    ) -> Result<EncryptBatchResponse> {
        check_batch(&request.plaintexts)?;
        // The limit is for the sum, since the whole batch is held in memory.
        let bytes = request.plaintexts.iter().map(Bytes::len).sum::<usize>();
        check_plaintext(bytes)?;
        let context = caller_context(request.context)?;
        let key = self.backend().encryption_key(&request.key).await?;
        refuse_bulky_batch(&key, request.plaintexts.len(), MAX_PLAINTEXT - bytes)?;
        let client = self.client_for(request.claims, request.approval, Repeat::AsksAgain).await?;
        let (ciphertexts, _) = client.encrypt_batch(&key, &request.plaintexts, &context).await?;
        let ciphertexts = ciphertexts.into_iter().map(Bytes::from).collect();
        Ok(EncryptBatchResponse { ciphertexts, version: key.version().get() })
    }

    pub(super) async fn decrypt(&self, request: DecryptRequest) -> Result<DecryptResponse> {
        let context = caller_context(request.context)?;
        let (key, version) = self.backend().ciphertext_key(&request.ciphertext)?;
        let client = self.client_for(request.claims, request.approval, Repeat::Continues).await?;
        let client = self.requiring(client, &request.key).await?;
        let plaintext = wiped(client.decrypt(&request.ciphertext, &context).await?);
        Ok(DecryptResponse { plaintext, key: key.to_string(), version: version.get() })
    }

    pub(super) async fn decrypt_batch(
        &self,
        request: DecryptBatchRequest,
    ) -> Result<DecryptBatchResponse> {
        check_batch(&request.ciphertexts)?;
        let context = caller_context(request.context)?;
        let client = self.client_for(request.claims, request.approval, Repeat::AsksAgain).await?;
        let client = self.requiring(client, &request.key).await?;
        let plaintexts = client.decrypt_batch(&request.ciphertexts, &context).await?;
        let results = plaintexts.into_iter().map(|item| match item {
            Ok(plaintext) => {
                DecryptResult { plaintext: Some(wiped(plaintext)), ..Default::default() }
            }
            Err(error) => {
                let ItemError { message, code, .. } = CallError::from(error).into();
                DecryptResult { plaintext: None, error: message, code }
            }
        });
        Ok(DecryptBatchResponse { results: results.collect() })
    }

    pub(super) async fn reencrypt(&self, request: ReencryptRequest) -> Result<EncryptResponse> {
        let context = caller_context(request.context)?;
        let new_context = caller_context(request.new_context)?;
        // proto3 cannot tell an empty map from a forgotten one, which must not unbind the data.
        let new_context = if new_context.pairs().is_empty() { &context } else { &new_context };
        let (own_key, _) = self.backend().ciphertext_key(&request.ciphertext)?;
        let name = if request.key.is_empty() { own_key.as_str() } else { &request.key };
        // Check the destination first, so that a mistake in it costs no decryption.
        let key = self.backend().encryption_key(name).await?;
        let client = self.client_for(request.claims, request.approval, Repeat::AsksAgain).await?;
        let client = self.requiring(client, &request.from_key).await?;
        let ciphertext = client.reencrypt(&request.ciphertext, &context, &key, new_context).await?;
        Ok(EncryptResponse { ciphertext: ciphertext.into(), version: key.version().get() })
    }

    pub(super) async fn generate_data_key(
        &self,
        request: GenerateDataKeyRequest,
    ) -> Result<GenerateDataKeyResponse> {
        let context = caller_context(request.context)?;
        let key = self.backend().encryption_key(&request.key).await?;
        let client = self.client_for(request.claims, request.approval, Repeat::AsksAgain).await?;
        let data_key = client.data_key(&key, &context).await?;
        let plaintext: &[u8] =
            if request.without_plaintext { &[] } else { data_key.plaintext.expose() };
        Ok(GenerateDataKeyResponse {
            plaintext: wiped(plaintext.to_vec()),
            ciphertext: data_key.wrapped.into(),
            version: key.version().get(),
        })
    }

    pub(super) async fn derive(&self, request: DeriveRequest) -> Result<DeriveResponse> {
        let DeriveRequest { key, input, context, version, newest, claims, approval } = request;
        // proto3 cannot tell it from a forgotten field, which would give all users one secret.
        if input.is_empty() {
            return Err(CallError::invalid("input is missing or empty"));
        }
        let batch = DeriveBatchRequest {
            key,
            inputs: vec![input],
            context,
            version,
            newest,
            claims,
            approval,
        };
        let DeriveBatchResponse { secrets, version } =
            self.derive_all(batch, Repeat::Continues).await?;
        Ok(DeriveResponse { secret: single(secrets), version })
    }

    pub(super) async fn derive_batch(
        &self,
        request: DeriveBatchRequest,
    ) -> Result<DeriveBatchResponse> {
        self.derive_all(request, Repeat::AsksAgain).await
    }

    async fn derive_all(
        &self,
        request: DeriveBatchRequest,
        repeat: Repeat,
    ) -> Result<DeriveBatchResponse> {
        check_batch(&request.inputs)?;
        // A default to the newest version would give other secrets after a rotation.
        if request.newest == (request.version != 0) {
            return Err(CallError::invalid(
                "each version of a key derives different secrets: give either version (1 if the key \
                 was never rotated), or newest",
            ));
        }
        let context = caller_context(request.context)?;
        let key = self.fixed_key(&request.key, request.version).await?;
        let client = self.client_for(request.claims, request.approval, repeat).await?;
        let (secrets, _) = client.derive_with_report(&key, &request.inputs, &context).await?;
        let secrets = secrets.iter().map(|secret| wiped(secret.expose().to_vec())).collect();
        Ok(DeriveBatchResponse { secrets, version: key.version().get() })
    }

    pub(super) async fn wrap(&self, request: WrapRequest) -> Result<WrapResponse> {
        let context = caller_context(request.context)?;
        // Version 0 selects the newest, which the response names for the later unwrap.
        let key = self.fixed_key(&request.key, 0).await?;
        let item = ToWrap { plaintext: &request.plaintext, other_data: &request.associated_data };
        let client = self.client_for(request.claims, request.approval, Repeat::AsksAgain).await?;
        let (wrapped, _) = client.wrap(&key, &[item], &context).await?;
        Ok(WrapResponse {
            wrapped: single(wrapped).to_bytes().into(),
            version: key.version().get(),
        })
    }

    pub(super) async fn unwrap(&self, request: UnwrapRequest) -> Result<UnwrapResponse> {
        // A default to the newest version would work until the first rotation.
        if request.version == 0 {
            return Err(CallError::invalid("give the version that Wrap returned"));
        }
        let context = caller_context(request.context)?;
        let wrapped = Wrapped::from_bytes(&request.wrapped)?;
        let key = self.fixed_key(&request.key, request.version).await?;
        let item = ToUnwrap { wrapped: &wrapped, other_data: &request.associated_data };
        let client = self.client_for(request.claims, request.approval, Repeat::Continues).await?;
        let (plaintexts, _) = client.unwrap(&key, &[item], &context).await?;
        Ok(UnwrapResponse { plaintext: wiped(single(plaintexts)?) })
    }

    /// Makes a client refuse the ciphertexts of other keys, if the request has named one.
    pub(super) async fn requiring(&self, client: Client, name: &str) -> Result<Client> {
        if name.is_empty() {
            return Ok(client);
        }
        Ok(client.with_required_key(self.backend().key(name).await?.name().clone()))
    }

    /// Looks up the key for a result that does not name its key.
    pub(super) async fn fixed_key(&self, name: &str, version: u32) -> Result<Key> {
        Ok(refuse_alias(name, self.backend().key_version(name, version).await?)?)
    }
}

/// Turns a secret into a field that is wiped with its message.
pub(super) fn wiped(secret: impl Into<Zeroizing<Vec<u8>>>) -> Bytes {
    Bytes::from_owner(secret.into())
}

pub(super) fn rfc3339(time: Millis) -> String {
    time.to_string().replace(' ', "T")
}

pub(super) fn check_batch(items: &[Bytes]) -> Result<()> {
    check_count(items.len())
}

pub(super) fn check_count(items: usize) -> Result<()> {
    if items > MAX_BATCH {
        let message = format!("a batch has at most {MAX_BATCH} items, got {items}");
        return Err(Failure::new(FailureKind::TooLarge, message).into());
    }
    Ok(())
}

pub(super) fn check_plaintext(bytes: usize) -> Result<()> {
    if bytes > MAX_PLAINTEXT {
        let message = format!("a call encrypts at most {MAX_PLAINTEXT} bytes: use a stream");
        return Err(Failure::new(FailureKind::TooLarge, message).into());
    }
    Ok(())
}

pub(super) fn single<T>(mut results: Vec<T>) -> T {
    results.pop().expect(ONE_EACH)
}

const ONE_EACH: &str = "the SDK returns a result for each item";
/// Items of a batch: as many as one request to the nodes carries.
pub(super) const MAX_BATCH: usize = 1024;
/// Bytes that one call encrypts. The ciphertexts must fit into a request again, in base64 too.
const MAX_PLAINTEXT: usize = 2 * 1024 * 1024;
