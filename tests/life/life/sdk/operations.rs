//! The invariants about the SDK's batches, streams and data keys, under a key that serves its client.

use super::unserved;
use crate::{
    failure::{Result, ensure},
    step::Scheme,
    world::users::MESSAGE,
};
use quorate_client::{
    Client, DataKeyCache, EncryptionContext, Error, ErrorKind, Key, Keyed, ToDecrypt, ecdsa::Input,
    rsa, types::ciphertext::Sealed,
};
use std::io::Cursor;

const ITEMS: [&[u8]; 2] = [b"first", b"last"];

/// The versions of a key that are not to be deleted, with what the application has stored.
pub(super) struct Versions<'a> {
    pub(super) scheme: Scheme,
    pub(super) newest: &'a Key,
    pub(super) older: Vec<&'a Key>,
    pub(super) stored: Vec<Vec<u8>>,
}

impl Versions<'_> {
    pub(super) async fn check(&self, client: &Client, cache: &DataKeyCache) -> Result {
        let pair = match self.scheme {
            Scheme::Decrypt | Scheme::Hybrid => Some(("app", "life")),
            Scheme::Wrap | Scheme::HybridWrap => None,
            Scheme::Derive => return self.check_derivation(client).await,
            Scheme::RsaOaep => return Ok(()),
            _ => return self.check_signing(client).await,
        };
        let contexts = [pair, Some(("app", "other"))]
            .map(|pair| EncryptionContext::from_pairs(pair).expect("a valid context"));
        self.check_batch(client, &contexts[0]).await?;
        self.check_page(client, &contexts).await?;
        self.check_reencryption(client, &contexts).await?;
        self.check_cache(client, cache, &contexts).await?;
        self.check_streams(client, &contexts).await
    }

    /// A batch keeps its sequence across versions, and a damaged item fails alone.
    async fn check_batch(&self, client: &Client, context: &EncryptionContext) -> Result {
        let (mut batch, _) =
            client.encrypt_batch(self.newest, &ITEMS, context).await.map_err(unserved)?;
        let mut plain = ITEMS.map(Some).to_vec();
        let damaged = batch[0][..batch[0].len() - 1].to_vec();
        let stored = self.stored.iter().map(|stored| (stored.clone(), Some(MESSAGE)));
        for (ciphertext, plaintext) in stored.chain([(damaged, None)]) {
            batch.insert(1, ciphertext);
            plain.insert(1, plaintext);
        }
        let opened = client.decrypt_batch(&batch, context).await.map_err(unserved)?;
        let opened = opened.iter().map(|result| result.as_ref().ok().map(|bytes| bytes.as_slice()));
        ensure!(opened.eq(plain), Data, "a batch under {} gives other data", self.newest.name());
        Ok(())
    }

    /// Each item of a page has its own version and context, and one under another context fails alone.
    async fn check_page(&self, client: &Client, contexts: &[EncryptionContext; 2]) -> Result {
        let items = [0, 1].map(|at| Keyed::new(self.newest, ITEMS[at], &contexts[at]));
        let mut sealed = Vec::new();
        for result in client.encrypt_each(&items).await {
            sealed.push(result.map_err(unserved)?);
        }
        let new = [(0, 0, Some(ITEMS[0])), (1, 0, None), (1, 1, Some(ITEMS[1]))];
        let new =
            new.map(|(at, under, text)| (ToDecrypt::new(&sealed[at], &contexts[under]), text));
        let old = self.stored.iter().map(|old| (ToDecrypt::new(old, &contexts[0]), Some(MESSAGE)));
        let (page, texts): (Vec<_>, Vec<_>) = new.into_iter().chain(old).unzip();
        let mut opened = Vec::new();
        for result in client.decrypt_each(&page).await {
            opened.push(match result {
                Err(error) if error.kind() == ErrorKind::InvalidCiphertext => None,
                result => Some(result.map_err(unserved)?),
            });
        }
        let is_right = opened.iter().map(|text| text.as_ref().map(|t| t.as_slice())).eq(texts);
        ensure!(is_right, Data, "a page under {} gives other data", self.newest.name());
        Ok(())
    }

    /// Re-encryption takes the oldest data to the newest version, and to the new context alone.
    async fn check_reencryption(
        &self,
        client: &Client,
        [from, to]: &[EncryptionContext; 2],
    ) -> Result {
        let (name, Some(oldest)) = (self.newest.name(), self.stored.first()) else { return Ok(()) };
        for context in [from, to] {
            let moved = client.reencrypt(oldest, from, self.newest, context).await;
            let moved = moved.map_err(unserved)?;
            let opened = self.open_under_newest(client, &moved, context).await?;
            ensure!(opened == MESSAGE, Data, "re-encryption under {name} changes data");
        }
        let other = client.decrypt(oldest, to).await.err().map(|error| error.kind());
        let is_refused = other == Some(ErrorKind::InvalidCiphertext);
        ensure!(is_refused, Refused, "under another context, {name} gives {other:?}");
        Ok(())
    }

    /// A cache that lives as long as the application follows rotations, and keeps contexts apart.
    async fn check_cache(
        &self,
        client: &Client,
        cache: &DataKeyCache,
        contexts @ [first, second]: &[EncryptionContext; 2],
    ) -> Result {
        let name = self.newest.name().as_str();
        for (own, other) in contexts.iter().zip([second, first]) {
            let made = cache.data_key(name, own).await.map_err(unserved)?;
            let opened = self.open_under_newest(client, &made.wrapped, own).await?;
            let cached = cache.unwrap_data_key(&made.wrapped, own).await.map_err(unserved)?;
            let is_right = opened == made.plaintext.expose() && opened == cached.expose();
            ensure!(is_right, Data, "a data key under {name} changes");
            let is_shared = cache.unwrap_data_key(&made.wrapped, other).await.is_ok();
            ensure!(!is_shared, Breach, "a data key under {name} opens with another context");
        }
        Ok(())
    }

    /// Blocking and async streams have one format, and a stream that is cut short fails.
    async fn check_streams(&self, client: &Client, [from, to]: &[EncryptionContext; 2]) -> Result {
        // It is longer than one chunk.
        let (name, long) = (self.newest.name(), MESSAGE.repeat(9000));
        let sealed = client.encrypt_async_stream(self.newest, &long[..], Vec::new(), from).await;
        let sealed = Cursor::new(sealed.map_err(unserved)?.writer);
        let moved = client.reencrypt_stream(sealed, Vec::new(), from, self.newest, to).await;
        let moved = moved.map_err(unserved)?.writer;
        let opened = client.decrypt_async_stream(&moved[..], Vec::new(), to).await;
        ensure!(opened.map_err(unserved)?.writer == long, Data, "a stream under {name} changes");
        let short = Cursor::new(moved[..moved.len() - 100].to_vec());
        let opens = client.decrypt_stream(short, Vec::new(), to).await.is_ok();
        ensure!(!opens, Untrue, "a stream under {name} opens without its end");
        Ok(())
    }

    async fn open_under_newest(
        &self,
        client: &Client,
        ciphertext: &[u8],
        context: &EncryptionContext,
    ) -> Result<Vec<u8>> {
        let (opened, report) =
            client.decrypt_with_report(ciphertext, context).await.map_err(unserved)?;
        let version = Sealed::split(ciphertext).ok().map(|(head, _)| head.header().version);
        let is_right = version == Some(self.newest.version()) && report.liars.is_empty();
        ensure!(
            is_right,
            Data,
            "new data under {} has {version:?} and {report:?}",
            self.newest.name()
        );
        Ok(opened.to_vec())
    }

    /// A batch by name gives what single calls do.
    async fn check_derivation(&self, client: &Client) -> Result {
        let (name, none) = (self.newest.name().as_str(), &EncryptionContext::default());
        let batch = client
            .derive_batch(name, self.newest.version(), &ITEMS, none)
            .await
            .map_err(unserved)?;
        ensure!(batch.len() == ITEMS.len(), Data, "a batch under {name} lacks a secret");
        for (item, secret) in ITEMS.into_iter().zip(&batch) {
            let (single, _) =
                client.derive_with_report(self.newest, &[item], none).await.map_err(unserved)?;
            ensure!(single[0].expose() == secret.expose(), Data, "{name} derives other secrets");
        }
        Ok(())
    }

    /// An older version never signs again, and a caller that has kept it gets the newest one.
    async fn check_signing(&self, client: &Client) -> Result {
        let (name, none) = (self.newest.name(), &EncryptionContext::default());
        let inputs = ITEMS.map(Input::Message);
        let messages = ITEMS.map(|m| rsa::Message::of(rsa::Padding::Pkcs1, rsa::Hash::Sha256, m));
        for old in &self.older {
            let error = match self.scheme {
                Scheme::Ed25519 => client.sign_with_report(old, &ITEMS, none).await.err(),
                Scheme::Rsa => client.sign_rsa_with_report(old, &messages, none).await.err(),
                _ => client.sign_ecdsa_with_report(old, &inputs, none).await.err(),
            };
            let is_refused = error.as_ref().map(Error::kind) == Some(ErrorKind::OlderVersion);
            ensure!(is_refused, Refused, "{name} version {} signs with {error:?}", old.version());
        }
        let (kept, newest) =
            (&mut Key::clone(self.older.first().unwrap_or(&self.newest)), self.newest);
        let verified: Vec<_> = match self.scheme {
            Scheme::Ed25519 => {
                let (all, _) = client.sign_newest(kept, &ITEMS, none).await.map_err(unserved)?;
                ITEMS.iter().zip(&all).map(|(m, s)| newest.verify_signature(m, s).is_ok()).collect()
            }
            Scheme::Rsa => {
                let (all, _) =
                    client.sign_rsa_newest(kept, &messages, none).await.map_err(unserved)?;
                messages.iter().zip(&all).map(|(m, s)| newest.verify_rsa(m, s).is_ok()).collect()
            }
            _ => {
                let (all, _) =
                    client.sign_ecdsa_newest(kept, &inputs, none).await.map_err(unserved)?;
                ITEMS.iter().zip(&all).map(|(m, s)| newest.verify_ecdsa(m, s).is_ok()).collect()
            }
        };
        ensure!(verified == [true; 2], Data, "of a batch under {name}, {verified:?} verify");
        Ok(())
    }
}
