//! The invariants about the SDK's other calls: look-ups, batches, streams and data keys.

use super::Life;
use crate::{
    failure::{Check, Failure, Result, ensure},
    model::Key,
    step::{Extra, Name, Scheme, Step, User},
    world::users::MESSAGE,
};
use quorate_client::{Client, EncryptionContext, Error};

impl Life {
    /// Checks one key that serves `Ann` with a node to spare. The key changes from step to step.
    pub(super) fn check_sdk(&mut self) -> Result {
        let model = &self.model;
        if model.is_earlier_release || self.steps.contains(&Step::With(Extra::EarlierRelease)) {
            return Ok(());
        }
        self.check_inherited()?;
        let serves = |(name, key): &(&Name, &Key)| {
            let mut kept = key.versions.iter().filter(|version| version.deletion.is_none());
            model.refusal(User::Ann, **name, key.newest()).is_none()
                && kept.all(|v| model.serving(**name, v).count() > v.committee.threshold)
        };
        let chosen = model.keys.iter().filter(serves).cycle().nth(self.steps.len());
        // After a recovery, the pins of `Ann` may have versions that the model has forgotten.
        let Some((name, key)) = chosen.filter(|_| self.recoveries.is_empty()) else {
            return Ok(());
        };
        let client = &self.applications[&User::Ann].client;
        self.runtime.block_on(async {
            let newest = client.key(&name.to_string()).await.map_err(unserved)?;
            let number = newest.version().get();
            ensure!(number == key.newest().number, Served, "the SDK finds {name} version {number}");
            self.check_encryption(client, key, &newest).await?;
            if model.is_whole() { self.check_look_ups(client, *name, key).await } else { Ok(()) }
        })
    }

    /// Each version is hybrid or exportable if the key was ordered so.
    fn check_inherited(&self) -> Result {
        for (name, number, version) in self.model.living().filter(|(name, ..)| *name != Name::Shop)
        {
            let Some(data) = self.data.get(&version.birth) else { continue };
            let scheme = self.model.keys[&name].scheme;
            let is_kept = (!scheme.is_hybrid() || data.key.scheme().is_hybrid())
                && data.key.ordered().rights.exportable == (scheme == Scheme::Decrypt);
            ensure!(is_kept, Terms, "{name} version {number} is not of the kind {scheme:?}");
        }
        Ok(())
    }

    /// A batch keeps its sequence across versions, and each other form returns what was put in.
    async fn check_encryption(
        &self,
        client: &Client,
        key: &Key,
        newest: &quorate_client::Key,
    ) -> Result {
        let has_context = match key.scheme {
            Scheme::Decrypt | Scheme::Hybrid => true,
            Scheme::Wrap | Scheme::HybridWrap => false,
            _ => return Ok(()),
        };
        let [context, other] = [has_context.then_some(("app", "life")), Some(("app", "other"))]
            .map(|pair| EncryptionContext::from_pairs(pair).expect("a valid context"));
        let name = newest.name();

        let mut plain: Vec<&[u8]> = vec![&b"first"[..], &b"last"[..]];
        let (mut batch, _) =
            client.encrypt_batch(newest, &plain, &context).await.map_err(unserved)?;
        let kept = key.versions.iter().filter(|version| version.deletion.is_none());
        for stored in kept.filter_map(|version| self.data.get(&version.birth)?.bytes.clone()) {
            batch.insert(1, stored);
            plain.insert(1, MESSAGE);
        }
        let opened = client.decrypt_batch(&batch, &context).await.map_err(unserved)?;
        let opened = opened.iter().map(|result| result.as_ref().ok().map(|bytes| bytes.as_slice()));
        let is_right = opened.eq(plain.iter().copied().map(Some));
        ensure!(is_right, Data, "a batch under {name} gives other data");

        let data_key = client.data_key(newest, &context).await.map_err(unserved)?;
        let moved = client.reencrypt(&data_key.wrapped, &context, newest, &other).await;
        let moved = moved.map_err(unserved)?;
        let unwrapped = client.unwrap_data_key(&moved, &other).await.map_err(unserved)?;
        let is_right = unwrapped.expose() == data_key.plaintext.expose();
        ensure!(is_right, Data, "re-encryption under {name} changes a data key");

        // It is longer than one chunk.
        let long = MESSAGE.repeat(9000);
        let sealed = client.encrypt_async_stream(newest, &long[..], Vec::<u8>::new(), &other).await;
        let sealed = sealed.map_err(unserved)?.writer;
        let opened = client.decrypt_async_stream(&sealed[..], Vec::<u8>::new(), &other).await;
        ensure!(opened.map_err(unserved)?.writer == long, Data, "a stream under {name} changes");
        Ok(())
    }

    /// An alias leads to its key, and verifiers accept exactly the versions that are not to be deleted.
    async fn check_look_ups(&self, client: &Client, name: Name, key: &Key) -> Result {
        let text = name.to_string();
        if key.has_alias {
            for alias in client.key_state(&text).await.map_err(unserved)?.state.aliases {
                let found = client.key(alias.as_str()).await.map_err(unserved)?;
                ensure!(found.name().as_str() == text, Served, "{alias} does not lead to {name}");
            }
        }
        for version in &key.versions {
            let Some(data) = self.data.get(&version.birth) else { continue };
            let status = client.version_status(&data.key).await.map_err(unserved)?;
            ensure!(
                status.is_retired == version.deletion.is_some(),
                Status,
                "{name} version {} has {status:?}",
                version.number
            );
        }
        if key.scheme.signs() && key.versions.iter().all(|v| !self.model.is_past(v.deletion)) {
            let published = client.published_keys(&text).await.map_err(unserved)?;
            let published = Vec::from_iter(published.iter().map(|key| key.version().get()));
            let kept = key.versions.iter().filter(|version| version.deletion.is_none());
            let is_right = kept.map(|version| version.number).eq(published.iter().copied());
            ensure!(is_right, Status, "verifiers accept versions {published:?} of {name}");
        }
        Ok(())
    }
}

fn unserved(error: Error) -> Failure {
    Failure::new(Check::Served, format!("the SDK fails: {error}"))
}
