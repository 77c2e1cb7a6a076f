//! A use of a stand-in key before the loss, and the proof that the restored key is the same.

use crate::{error::Failure, lab::signing};
use quorate_client::{Client, EncryptionContext, Error, Key, Purpose, rsa::Oaep};

/// A key as the client knew it before the loss, with the result of one use.
pub(super) struct Probe {
    name: String,
    key: Key,
    result: Vec<u8>,
}

impl Probe {
    pub(super) async fn record(client: &Client, name: &str) -> Result<Self, Error> {
        let key = client.key(name).await?;
        let result = use_key(client, &key, &key).await?;
        Ok(Self { name: name.to_owned(), key, result })
    }

    /// Fails unless the restored key does what [`claim`] says.
    pub(super) async fn verify(&self, client: &Client) -> Result<(), Failure> {
        let restored = client.key(&self.name).await?;
        let holds = match self.key.public().purpose {
            Purpose::Decrypt if self.key.scheme().is_rsa_oaep() => {
                let opened =
                    client.decrypt_oaep(&self.name, &Oaep::default(), &self.result).await?;
                opened.as_slice() == MESSAGE
            }
            Purpose::Decrypt | Purpose::Wrap => {
                let context = EncryptionContext::default();
                client.decrypt(&self.result, &context).await?.as_slice() == MESSAGE
            }
            Purpose::Derive => use_key(client, &restored, &self.key).await? == self.result,
            // Signatures are random, so a new one is verified instead of compared.
            Purpose::Sign => use_key(client, &restored, &self.key).await.map(|_| true)?,
        };
        if holds && restored.public().public_key() == self.key.public().public_key() {
            return Ok(());
        }
        Err(Failure::verification(format!("the restored key {} is not the lost one", self.name)))
    }
}

/// Says what a passed probe has shown.
pub(super) fn claim(purpose: Purpose) -> &'static str {
    match purpose {
        Purpose::Decrypt | Purpose::Wrap => "the old ciphertext opens",
        Purpose::Derive => "the derivation is equal",
        Purpose::Sign => "a new signature verifies under the old public key",
    }
}

/// Returns a ciphertext or a derivation. A signature is verified under `original`, and dropped.
async fn use_key(client: &Client, key: &Key, original: &Key) -> Result<Vec<u8>, Error> {
    let (context, name) = (EncryptionContext::default(), key.public().key.as_str());
    match key.public().purpose {
        Purpose::Decrypt if key.scheme().is_rsa_oaep() => {
            key.encrypt_oaep(&Oaep::default(), MESSAGE)
        }
        Purpose::Decrypt | Purpose::Wrap => {
            Ok(client.encrypt_batch(key, &[MESSAGE], &context).await?.0.concat())
        }
        Purpose::Derive => {
            let (derived, _) = client.derive_with_report(key, &[MESSAGE], &context).await?;
            Ok(derived.iter().flat_map(|output| output.expose().to_vec()).collect())
        }
        Purpose::Sign if key.ecdsa_public_key().is_some() => {
            let mut signed = client.sign_ecdsa(name, MESSAGE).await;
            for _ in 1..PAIRING_CALLS {
                if matches!(signed, Err(Error::NoQuorum { .. })) {
                    signed = client.sign_ecdsa(name, MESSAGE).await;
                }
            }
            original.verify_ecdsa(MESSAGE, &signed?)?;
            Ok(Vec::new())
        }
        Purpose::Sign if key.rsa_public_key().is_some() => {
            let message = signing::rsa_message(MESSAGE);
            original.verify_rsa(&message, &client.sign_rsa(name, &message).await?)?;
            Ok(Vec::new())
        }
        Purpose::Sign => {
            original.verify_signature(MESSAGE, &client.sign(name, MESSAGE).await?)?;
            Ok(Vec::new())
        }
    }
}

/// The most calls for a first ECDSA signature. All signers share this machine, so pairing them can
/// outlast a call; the next one continues it.
const PAIRING_CALLS: usize = 12;
const MESSAGE: &[u8] = b"quorate drill restore";
