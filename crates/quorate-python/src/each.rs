//! Batches whose items each have their own key and context.

use crate::{
    failure::Failure,
    values::{Label, Named, Opened, Secret, decode, look_up},
};
use quorate_sdk::{Client, Key};
use std::collections::{BTreeMap, BTreeSet};

/// The keys that a batch names, or the failures of their lookups.
struct Keys(BTreeMap<Named, Result<Key, Failure>>);

impl Keys {
    /// Looks each key up once, and all at the same time. A key that is to encrypt needs its state.
    async fn new(client: &Client, names: BTreeSet<Named>, with_state: bool) -> Self {
        let names = Vec::from_iter(names);
        let find = |at: usize| {
            let (name, version) = &names[at];
            async move {
                Ok(if with_state {
                    client.key(name).await?
                } else {
                    look_up(client, name, *version).await?
                })
            }
        };
        let found = client.each(names.len(), find).await;
        Self(names.into_iter().zip(found).collect())
    }

    fn get(&self, key: &Named) -> Result<&Key, Failure> {
        self.0[key].as_ref().map_err(Failure::clone)
    }
}

pub(crate) async fn encrypt(client: &Client, items: &[(Named, Secret, Label)]) -> Vec<Opened> {
    let keys = &Keys::new(client, items.iter().map(|item| item.0.clone()).collect(), true).await;
    let call = |at: usize| async move {
        let (key, plaintext, label) = &items[at];
        Ok(client.encrypt(keys.get(key)?, &plaintext.0, &decode(label)?).await?.into())
    };
    opened(client.each(items.len(), call).await)
}

pub(crate) async fn decrypt(client: &Client, items: &[(Secret, Label)]) -> Vec<Opened> {
    let call = |at: usize| async move {
        let (ciphertext, label) = &items[at];
        Ok(client.decrypt(&ciphertext.0, &decode(label)?).await?)
    };
    opened(client.each(items.len(), call).await)
}

pub(crate) async fn reencrypt(
    client: &Client,
    items: &[(Secret, Label, Named, Label)],
) -> Vec<Opened> {
    let keys = &Keys::new(client, items.iter().map(|item| item.2.clone()).collect(), true).await;
    let call = |at: usize| async move {
        let (ciphertext, label, key, to_label) = &items[at];
        let (from, to) = (decode(label)?, decode(to_label)?);
        Ok(client.reencrypt(&ciphertext.0, &from, keys.get(key)?, &to).await?.into())
    };
    opened(client.each(items.len(), call).await)
}

pub(crate) async fn derive(client: &Client, items: &[(Named, Secret, Label)]) -> Vec<Opened> {
    let keys = &Keys::new(client, items.iter().map(|item| item.0.clone()).collect(), false).await;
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
