//! Data keys: random keys that an application stores, encrypted by the cluster's key, beside the
//! data that they encrypt.

mod cache;

pub use cache::{CacheLimits, DataKeyCache};

use crate::{
    client::Client,
    error::{CiphertextError, Error},
    key::Key,
    operation::decrypt::Plaintext,
    request::report::Report,
};
use quorate_crypto::SecretBytes;
use quorate_types::EncryptionContext;

/// The length of a data key, in bytes.
pub const DATA_KEY_LEN: usize = 32;

/// A data key, in plaintext and encrypted. The plaintext is wiped on drop.
pub struct DataKey {
    /// The key for immediate use, which must not be stored.
    pub plaintext: SecretBytes<DATA_KEY_LEN>,
    /// The encrypted key for storage, which [`Client::unwrap_data_key`] opens.
    pub wrapped: Vec<u8>,
}

/// # Get data keys
///
/// A data key is for your own cipher. A [`DataKeyCache`] reuses data keys within limits.
impl Client {
    /// Generates a data key of 32 bytes, and encrypts it under a key that decrypts or wraps.
    ///
    /// ```no_run
    /// # use quorate_sdk::{Client, EncryptionContext, Key};
    /// # async fn example(client: Client, key: Key, context: EncryptionContext) -> Result<(), quorate_sdk::Error> {
    /// let data_key = client.data_key(&key, &context).await?;
    /// let for_the_cipher: &[u8; 32] = data_key.plaintext.expose();
    /// let to_store_with_the_data: Vec<u8> = data_key.wrapped;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The same as for [`Client::encrypt`].
    pub async fn data_key(&self, key: &Key, context: &EncryptionContext) -> Result<DataKey, Error> {
        let (mut keys, _) = self.data_keys(key, 1, context).await?;
        keys.pop().ok_or_else(|| Error::internal("no data key was made"))
    }

    /// Generates `count` data keys in one batch.
    ///
    /// # Errors
    /// The same as for [`Client::encrypt`].
    pub async fn data_keys(
        &self,
        key: &Key,
        count: usize,
        context: &EncryptionContext,
    ) -> Result<(Vec<DataKey>, Report), Error> {
        // The generator is not `Send`, so it must not be held across an `await`.
        let drawn: Vec<SecretBytes<DATA_KEY_LEN>> =
            (0..count).map(|_| SecretBytes::random(&mut rand::rng())).collect();
        let plain: Vec<&[u8]> = drawn.iter().map(|k| &k.expose()[..]).collect();
        let (wrapped, report) = self.encrypt_batch(key, &plain, context).await?;
        let keys = drawn
            .into_iter()
            .zip(wrapped)
            .map(|(plaintext, wrapped)| DataKey { plaintext, wrapped });
        Ok((keys.collect(), report))
    }

    /// Generates a data key and returns only its ciphertext, for a caller that merely stores it.
    ///
    /// # Errors
    /// The same as for [`Client::encrypt`].
    pub async fn data_key_without_plaintext(
        &self,
        key: &Key,
        context: &EncryptionContext,
    ) -> Result<Vec<u8>, Error> {
        self.data_key(key, context).await.map(|data_key| data_key.wrapped)
    }

    /// Decrypts a stored data key.
    ///
    /// ```no_run
    /// # use quorate_sdk::{Client, EncryptionContext};
    /// # async fn example(client: Client, wrapped: Vec<u8>, context: EncryptionContext) -> Result<(), quorate_sdk::Error> {
    /// let data_key = client.unwrap_data_key(&wrapped, &context).await?;
    /// let for_the_cipher: &[u8; 32] = data_key.expose();
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The same as for [`Client::decrypt`]; [`Error::Ciphertext`] also if the plaintext is not 32
    /// bytes long.
    pub async fn unwrap_data_key(
        &self,
        wrapped: &[u8],
        context: &EncryptionContext,
    ) -> Result<SecretBytes<DATA_KEY_LEN>, Error> {
        data_key(&self.decrypt(wrapped, context).await?)
    }

    /// Decrypts many data keys under one context, and returns a result for each, in order.
    ///
    /// # Errors
    /// The same as for [`Client::decrypt_batch`].
    pub async fn unwrap_data_keys(
        &self,
        wrapped: &[impl AsRef<[u8]>],
        context: &EncryptionContext,
    ) -> Result<Vec<Result<SecretBytes<DATA_KEY_LEN>, Error>>, Error> {
        let opened = self.decrypt_batch(wrapped, context).await?;
        Ok(opened.into_iter().map(|plaintext| data_key(&plaintext?)).collect())
    }
}

fn data_key(plaintext: &Plaintext) -> Result<SecretBytes<DATA_KEY_LEN>, Error> {
    let mut key = zeroize::Zeroizing::new([0; DATA_KEY_LEN]);
    // Any ciphertext of the key decrypts here, not only data keys.
    if plaintext.len() != DATA_KEY_LEN {
        let message =
            format!("it holds {} bytes, and a data key has {DATA_KEY_LEN}", plaintext.len());
        return Err(CiphertextError::Head(message).into());
    }
    key.copy_from_slice(plaintext);
    Ok(SecretBytes::new(*key))
}
