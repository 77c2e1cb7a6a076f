//! Batches whose items each have their own key and context.

use crate::{
    client::Client,
    error::Error,
    key::Key,
    operation::{datakey::DataKey, decrypt::Plaintext, derive::Derived},
};
use quorate_types::EncryptionContext;
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

/// An input of [`Client::encrypt_each`] or [`Client::derive_each`].
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Keyed<'a> {
    /// The key version to use.
    pub key: &'a Key,
    /// The plaintext, or the input of a derivation.
    pub data: &'a [u8],
    /// The context of this item alone.
    pub context: &'a EncryptionContext,
}

impl<'a> Keyed<'a> {
    /// Creates an item.
    #[must_use]
    pub const fn new(key: &'a Key, data: &'a [u8], context: &'a EncryptionContext) -> Self {
        Self { key, data, context }
    }
}

/// An input of [`Client::decrypt_each`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ToDecrypt<'a> {
    /// A ciphertext or a stored data key, which names its key.
    pub ciphertext: &'a [u8],
    /// The same context as at encryption.
    pub context: &'a EncryptionContext,
    /// The name or an alias of the key to which the ciphertext must belong; `None` for any key.
    pub required_key: Option<&'a str>,
}

impl<'a> ToDecrypt<'a> {
    /// Creates an item.
    #[must_use]
    pub const fn new(ciphertext: &'a [u8], context: &'a EncryptionContext) -> Self {
        Self { ciphertext, context, required_key: None }
    }

    /// Makes this item fail unless it belongs to a key, as [`Client::requiring_key`] does.
    #[must_use]
    pub const fn requiring_key(self, name: &'a str) -> Self {
        Self { required_key: Some(name), ..self }
    }
}

/// An input of [`Client::reencrypt_each`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ToReencrypt<'a> {
    /// The ciphertext with its context.
    pub from: ToDecrypt<'a>,
    /// The key version of the result.
    pub to: &'a Key,
    /// The context of the result.
    pub to_context: &'a EncryptionContext,
}

impl<'a> ToReencrypt<'a> {
    /// Creates an item.
    #[must_use]
    pub const fn new(from: ToDecrypt<'a>, to: &'a Key, to_context: &'a EncryptionContext) -> Self {
        Self { from, to, to_context }
    }
}

/// # Process a page of records
///
/// Each item is a request of its own: nodes decide, count and log it as if it came alone, and it has its
/// own result or error. But the requests travel together, so 100 records take one round trip once their
/// keys are known. Items with one key and context are cheaper still in [`Client::decrypt_batch`] and
/// its relatives.
///
/// ```no_run
/// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
/// use quorate_sdk::{EncryptionContext, Keyed, ToDecrypt};
///
/// let key = client.key("tenant-7").await?;
/// let first = EncryptionContext::from_pairs([("row", "1")])?;
/// let second = EncryptionContext::from_pairs([("row", "2")])?;
/// let items = [Keyed::new(&key, b"Alice", &first), Keyed::new(&key, b"Bob", &second)];
/// let stored = client.encrypt_each(&items).await.into_iter().collect::<Result<Vec<_>, _>>()?;
///
/// let page = [ToDecrypt::new(&stored[0], &first), ToDecrypt::new(&stored[1], &second)];
/// let page = page.map(|item| item.requiring_key("tenant-7"));
/// for result in client.decrypt_each(&page).await {
///     match result {
///         Ok(plaintext) => println!("{} bytes", plaintext.len()),
///         Err(error) => eprintln!("skipped: {error}"),
///     }
/// }
/// # Ok(())
/// # }
/// ```
impl Client {
    /// Returns the result of [`Client::encrypt`] for each item, in order.
    pub async fn encrypt_each(&self, items: &[Keyed<'_>]) -> Vec<Result<Vec<u8>, Error>> {
        self.each(items.len(), |at| self.encrypt(items[at].key, items[at].data, items[at].context))
            .await
    }

    /// Returns the result of [`Client::decrypt`] for each item, in order.
    pub async fn decrypt_each(&self, items: &[ToDecrypt<'_>]) -> Vec<Result<Plaintext, Error>> {
        let readers =
            &Readers::new(self, items.iter().filter_map(|i| i.required_key).collect()).await;
        let call = |at: usize| async move {
            let ToDecrypt { ciphertext, context, required_key } = items[at];
            readers.get(required_key).await?.decrypt(ciphertext, context).await
        };
        self.each(items.len(), call).await
    }

    /// Returns the result of [`Client::reencrypt`] for each item, in order.
    pub async fn reencrypt_each(&self, items: &[ToReencrypt<'_>]) -> Vec<Result<Vec<u8>, Error>> {
        let names = items.iter().filter_map(|item| item.from.required_key).collect();
        let readers = &Readers::new(self, names).await;
        let call = |at: usize| async move {
            let ToReencrypt { from, to, to_context } = items[at];
            let reader = readers.get(from.required_key).await?;
            reader.reencrypt(from.ciphertext, from.context, to, to_context).await
        };
        self.each(items.len(), call).await
    }

    /// Returns the result of [`Client::data_key`] for each key and context, in order.
    pub async fn data_key_each(
        &self,
        items: &[(&Key, &EncryptionContext)],
    ) -> Vec<Result<DataKey, Error>> {
        self.each(items.len(), |at| self.data_key(items[at].0, items[at].1)).await
    }

    /// Derives a secret like [`Client::derive_version`] for each item, in order, under its key's version.
    pub async fn derive_each(&self, items: &[Keyed<'_>]) -> Vec<Result<Derived, Error>> {
        let call = |at: usize| self.derive_one(items[at].key, items[at].data, items[at].context);
        self.each(items.len(), call).await
    }

    /// Runs `call` for each position as one batch. Not a stable interface.
    #[doc(hidden)]
    pub async fn each<F: Future>(&self, count: usize, call: impl Fn(usize) -> F) -> Vec<F::Output> {
        self.in_bundles((0..count).map(|at| (1, call(at)))).await
    }
}

/// A clone of the client for each key that the items of a page require.
struct Readers<'a> {
    client: &'a Client,
    by_key: BTreeMap<&'a str, Client>,
}

impl<'a> Readers<'a> {
    /// Resolves each name once, and all at the same time.
    async fn new(client: &'a Client, names: BTreeSet<&'a str>) -> Self {
        let names = Vec::from_iter(names);
        let found = client.each(names.len(), |at| client.requiring_key(names[at])).await;
        let found = names.iter().zip(found).filter_map(|(name, found)| Some((*name, found.ok()?)));
        Self { client, by_key: found.collect() }
    }

    async fn get(&self, name: Option<&str>) -> Result<Cow<'_, Client>, Error> {
        let Some(name) = name else { return Ok(Cow::Borrowed(self.client)) };
        match self.by_key.get(name) {
            Some(reader) => Ok(Cow::Borrowed(reader)),
            // Errors cannot be cloned, so each item of a name that has failed gets its own.
            None => Box::pin(self.client.requiring_key(name)).await.map(Cow::Owned),
        }
    }
}
