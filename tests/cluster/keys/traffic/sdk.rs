//! The traffic of the Rust SDK, from one client that lives through all changes.

use super::{Caller, Kind, Outcome, Subject, TEXT};
use quorate_client::{
    Client, EncryptionContext, Key, KeyVersion, Keyed, ToDecrypt, ToUnwrap, ToWrap,
    ecdsa::Input,
    rsa::{Hash, Message, Oaep, Padding},
};
use quorate_tests::Cluster;
use std::collections::BTreeMap;
use tokio::runtime::{Builder, Runtime};

/// Opens the client's home, with a runtime of its own.
pub(super) fn open(cluster: &Cluster) -> (Runtime, Client) {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let client = runtime.block_on(async { Client::open(cluster.home("client")).unwrap() });
    (runtime, client)
}

pub(super) fn caller(cluster: &Cluster) -> Caller<'static> {
    let (runtime, client) = open(cluster);
    let context = EncryptionContext::default();
    let mut sdk = Sdk { client, context, kept: BTreeMap::new(), first: BTreeMap::new() };
    Box::new(move |subject, turn| runtime.block_on(Box::pin(sdk.call(subject, turn))))
}

struct Sdk {
    client: Client,
    context: EncryptionContext,
    /// Each key as it was at the first call.
    kept: BTreeMap<&'static str, Key>,
    /// The first result of each key, which must outlast all changes.
    first: BTreeMap<&'static str, Vec<u8>>,
}

impl Sdk {
    async fn call(&mut self, &Subject { name, kind, .. }: &Subject, turn: usize) -> Outcome {
        let newest = self.client.key(name).await?;
        let kept = self.kept.entry(name).or_insert_with(|| newest.clone()).clone();
        assert_eq!(kept.version(), KeyVersion::FIRST);
        let key = if turn % 7 == 6 { kept } else { newest };
        match kind {
            Kind::Wrap if turn.is_multiple_of(5) => Box::pin(self.wrap(&key)).await,
            Kind::Decrypt | Kind::Wrap => Box::pin(self.decrypt(name, &key, turn)).await,
            Kind::Derive => Box::pin(self.derive(name, &key)).await,
            Kind::Oaep => Box::pin(self.oaep(&key)).await,
            Kind::Ed25519 | Kind::Ecdsa | Kind::Rsa => Box::pin(self.sign(kind, key, turn)).await,
        }
    }

    async fn decrypt(&mut self, name: &'static str, key: &Key, turn: usize) -> Outcome {
        let (client, context) = (&self.client, &self.context);
        let sealed = client.encrypt(key, TEXT, context).await?;
        let oldest = self.first.entry(name).or_insert_with(|| sealed.clone());
        match turn % 4 {
            0 => {
                for opened in client.decrypt_batch(&[&sealed, &*oldest], context).await? {
                    assert_eq!(&opened?[..], TEXT);
                }
            }
            1 if turn % 8 == 5 => Box::pin(Self::page(client, key)).await?,
            1 => {
                let again = client.reencrypt(oldest, context, key, context).await?;
                assert_eq!(&client.decrypt(&again, context).await?[..], TEXT);
            }
            2 => {
                let data_key = client.data_key(key, context).await?;
                let opened = client.unwrap_data_key(&data_key.wrapped, context).await?;
                assert_eq!(opened.expose(), data_key.plaintext.expose());
            }
            _ => {
                let sealed = client.encrypt_async_stream(key, TEXT, Vec::new(), context).await?;
                let opened = client.decrypt_async_stream(&sealed.writer[..], Vec::new(), context);
                assert_eq!(opened.await?.writer, TEXT);
            }
        }
        Ok(())
    }

    async fn page(client: &Client, key: &Key) -> Outcome {
        let rows = ["1", "2", "3"].map(|row| EncryptionContext::from_pairs([("row", row)]));
        let rows = rows.into_iter().collect::<Result<Vec<_>, _>>()?;
        let items = Vec::from_iter(rows.iter().map(|context| Keyed::new(key, TEXT, context)));
        let sealed =
            client.encrypt_each(&items).await.into_iter().collect::<Result<Vec<_>, _>>()?;
        let stored = sealed.iter().zip(&rows).map(|(c, context)| ToDecrypt::new(c, context));
        for opened in client.decrypt_each(&Vec::from_iter(stored)).await {
            assert_eq!(&opened?[..], TEXT);
        }
        Ok(())
    }

    async fn wrap(&self, key: &Key) -> Outcome {
        let items = [ToWrap { plaintext: TEXT, other_data: b"" }];
        let (wrapped, _) = self.client.wrap(key, &items, &self.context).await?;
        let items = [ToUnwrap { wrapped: &wrapped[0], other_data: b"" }];
        let (mut opened, _) = self.client.unwrap(key, &items, &self.context).await?;
        assert_eq!(&opened.remove(0)?[..], TEXT);
        Ok(())
    }

    async fn derive(&mut self, name: &'static str, key: &Key) -> Outcome {
        let (derived, _) = self.client.derive_with_report(key, &[TEXT], &self.context).await?;
        let secret = derived[0].expose().to_vec();
        let is_first = *self.first.entry(name).or_insert_with(|| secret.clone()) == secret;
        assert_eq!(is_first, key.version() == KeyVersion::FIRST);
        Ok(())
    }

    async fn oaep(&self, key: &Key) -> Outcome {
        let oaep = Oaep::default();
        let sealed = key.encrypt_oaep(&oaep, TEXT)?;
        let opened = self.client.decrypt_oaep_with_report(key, &oaep, &sealed, &self.context);
        assert_eq!(&opened.await?.0[..], TEXT);
        Ok(())
    }

    async fn sign(&self, kind: Kind, mut key: Key, turn: usize) -> Outcome {
        let (client, context) = (&self.client, &self.context);
        let report = if kind == Kind::Rsa {
            let messages = [Message::of(Padding::Pkcs1, Hash::Sha256, TEXT)];
            let (signatures, report) = client.sign_rsa_newest(&mut key, &messages, context).await?;
            key.verify_rsa(&messages[0], &signatures[0])?;
            report
        } else if kind == Kind::Ecdsa {
            let digest = Input::Message(TEXT).digest();
            let inputs = [[Input::Message(TEXT), Input::Digest(&digest)][turn % 3 / 2]];
            let (signatures, report) = client.sign_ecdsa_newest(&mut key, &inputs, context).await?;
            key.verify_ecdsa(TEXT, &signatures[0])?;
            assert_eq!(client.ecdsa_suspects(&key), []);
            report
        } else {
            // Small batches take their nonces from the pool, and large ones fill it first.
            let messages = vec![TEXT; [1, 2, 1, 17][turn % 4]];
            let (signatures, report) = client.sign_newest(&mut key, &messages, context).await?;
            key.verify_signature(TEXT, &signatures[0])?;
            report
        };
        assert_eq!(report.liars, []);
        Ok(())
    }
}
