//! Batches whose items each have their own key and context.

use crate::{
    failure::Failure,
    values::{Label, Named, Opened, Reading, Secret, decode, deriver, reader, target},
};
use quorate_sdk::{Client, Error};
use std::collections::{BTreeMap, BTreeSet};

/// The results of the look-ups for the names in a batch.
struct Found<'a, N, T>(BTreeMap<&'a N, Result<T, Failure>>);

impl<'a, N: Ord, T> Found<'a, N, T> {
    /// Looks each name up once, and all at the same time.
    async fn new<F: Future<Output = Result<T, Error>>>(
        client: &Client,
        names: BTreeSet<&'a N>,
        find: impl Fn(&'a N) -> F,
    ) -> Self {
        let names = Vec::from_iter(names);
        let found = client.each(names.len(), |at| find(names[at])).await;
        Self(
            names
                .into_iter()
                .zip(found)
                .map(|(name, found)| (name, found.map_err(Failure::from)))
                .collect(),
        )
    }

    fn get(&self, name: &'a N) -> Result<&T, Failure> {
        self.0[name].as_ref().map_err(Failure::clone)
    }
}

pub(crate) async fn encrypt(client: &Client, items: &[(Named, Secret, Label)]) -> Vec<Opened> {
    let names = items.iter().map(|item| &item.0).collect();
    let keys = &Found::new(client, names, |key| target(client, key)).await;
    let call = |at: usize| async move {
        let (key, plaintext, label) = &items[at];
        Ok(client.encrypt(keys.get(key)?, &plaintext.0, &decode(label)?).await?.into())
    };
    opened(client.each(items.len(), call).await)
}

pub(crate) async fn decrypt(client: &Client, items: &[(Secret, Reading)]) -> Vec<Opened> {
    let required = items.iter().map(|item| &item.1.1).collect();
    let readers = &Found::new(client, required, |name| reader(client, name.as_deref())).await;
    let call = |at: usize| async move {
        let (ciphertext, (label, required)) = &items[at];
        Ok(readers.get(required)?.decrypt(&ciphertext.0, &decode(label)?).await?)
    };
    opened(client.each(items.len(), call).await)
}

pub(crate) async fn reencrypt(
    client: &Client,
    items: &[(Secret, Reading, Named, Label)],
) -> Vec<Opened> {
    let names = items.iter().map(|item| &item.2).collect();
    let keys = &Found::new(client, names, |key| target(client, key)).await;
    let required = items.iter().map(|item| &item.1.1).collect();
    let readers = &Found::new(client, required, |name| reader(client, name.as_deref())).await;
    let call = |at: usize| async move {
        let (ciphertext, (label, required), key, to_label) = &items[at];
        let (from, to) = (decode(label)?, decode(to_label)?);
        Ok(readers
            .get(required)?
            .reencrypt(&ciphertext.0, &from, keys.get(key)?, &to)
            .await?
            .into())
    };
    opened(client.each(items.len(), call).await)
}

pub(crate) async fn derive(client: &Client, items: &[(Named, Secret, Label)]) -> Vec<Opened> {
    let names = items.iter().map(|item| &item.0).collect();
    let keys = &Found::new(client, names, |key| deriver(client, key)).await;
    let call = |at: usize| async move {
        let (key, input, label) = &items[at];
        let (derived, _) =
            client.derive_with_report(keys.get(key)?, &[input], &decode(label)?).await?;
        Ok(Secret::new(derived.first().ok_or_else(Failure::unfinished)?.expose()).0)
    };
    opened(client.each(items.len(), call).await)
}

fn opened(results: Vec<Result<zeroize::Zeroizing<Vec<u8>>, Failure>>) -> Vec<Opened> {
    let convert =
        |result: Result<_, _>| result.map(Secret).map_or_else(Opened::Failed, Opened::Plaintext);
    results.into_iter().map(convert).collect()
}
