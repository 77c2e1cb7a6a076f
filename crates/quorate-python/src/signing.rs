//! Signatures of every kind, under the version of a key that signs.
//!
//! Nodes refuse any other version. So the client remembers the one that signed last, and looks the
//! key up only after a refusal.

use crate::{
    failure::{Failure, indices},
    process::lock,
    session::Task,
    values::{Nodes, Secret, nodes},
};
use quorate_sdk::{
    Client, EncryptionContext, Error, ErrorKind, Key, KeyVersion, ecdsa::Input, jws, rsa,
};
use std::{
    collections::HashMap,
    sync::Mutex,
    time::{Duration, Instant},
};

/// What one call signs.
pub(crate) enum Batch {
    Ed25519(Vec<Secret>),
    EcdsaMessages(Vec<Secret>),
    EcdsaDigests(Vec<[u8; 32]>),
    Rsa(Vec<rsa::Message>),
    /// Its one result is the whole token.
    Jws(jws::Object, Secret),
}

type Signed = (Vec<Vec<u8>>, Nodes);

/// The version that has signed for each key, with the time of its look-up. An alias can move without
/// a refusal, so it is never remembered.
#[derive(Default)]
pub(crate) struct Signers(Mutex<HashMap<String, (KeyVersion, Instant)>>);

impl Batch {
    /// Signs under a given version, or else under the one that signs now.
    pub(crate) async fn sign(
        self,
        task: Task,
        name: &str,
        version: Option<KeyVersion>,
        context: EncryptionContext,
    ) -> Result<Signed, Failure> {
        let (client, signers) = (&task.client, &task.signers);
        if let Some(version) = version {
            let key = client.version_record(name, version).await?;
            return Ok(Box::pin(self.sign_with(client, &key, &context)).await?);
        }
        let known = match signers.get(name) {
            // A recovery may have lost this version.
            Some(version) => client.version_record(name, version).await.ok(),
            None => None,
        };
        let mut key = match known.clone() {
            Some(key) => key,
            None => signers.remember(name, client.signing_record(name).await?),
        };
        let (batch, context, first) = (&self, &context, key.version());
        let sign = |key| async move { Box::pin(batch.sign_with(client, &key, context)).await };
        let mut signed = client.following_rotations(&mut key, sign).await;
        // Only the nodes may know that a recovery has lost the remembered version.
        if known.is_some() && signed.as_ref().is_err_and(|e| e.kind() == ErrorKind::UnknownKey) {
            let current = signers.remember(name, client.signing_record(name).await?);
            if current.version() != key.version() {
                signed = sign(current).await;
            }
        } else if key.version() != first {
            signers.remember(name, key);
        }
        Ok(signed?)
    }

    async fn sign_with(
        &self,
        client: &Client,
        key: &Key,
        context: &EncryptionContext,
    ) -> Result<Signed, Error> {
        let inputs: Vec<Input<'_>> = match self {
            Self::EcdsaMessages(messages) => {
                messages.iter().map(|m| Input::Message(&m.0)).collect()
            }
            Self::EcdsaDigests(digests) => digests.iter().map(Input::Digest).collect(),
            Self::Ed25519(messages) => {
                let (signatures, report) = client.sign_with_report(key, messages, context).await?;
                return Ok((signatures.into_iter().map(Vec::from).collect(), nodes(&report)));
            }
            Self::Rsa(messages) => {
                let (signatures, report) =
                    client.sign_rsa_with_report(key, messages, context).await?;
                return Ok((signatures, nodes(&report)));
            }
            Self::Jws(header, payload) => {
                let token = client.sign_jws(key, header, &payload.0, context).await?;
                return Ok((vec![token.into_bytes()], Nodes::default()));
            }
        };
        let (signatures, report) = client.sign_ecdsa_with_report(key, &inputs, context).await?;
        let signatures = signatures.iter().map(|signature| signature.to_bytes().to_vec()).collect();
        let (answered, liars, _) = nodes(&report);
        Ok((signatures, (answered, liars, indices(&client.ecdsa_suspects(key)))))
    }
}

impl Signers {
    fn get(&self, name: &str) -> Option<KeyVersion> {
        let (version, looked_up) = *lock(&self.0).get(name)?;
        (looked_up.elapsed() < LIFETIME).then_some(version)
    }

    fn remember(&self, name: &str, key: Key) -> Key {
        let mut known = lock(&self.0);
        if known.len() >= MAX_KEYS {
            known.clear();
        }
        if key.name().as_str() == name {
            known.insert(name.to_owned(), (key.version(), Instant::now()));
        }
        key
    }
}

/// Makes an RSA key's message from the fields of Python's `RsaMessage`.
pub(crate) fn rsa_message(
    (digest, hash, salt): (Secret, String, Option<usize>),
) -> Result<rsa::Message, Failure> {
    let hash = match hash.as_str() {
        "sha256" => rsa::Hash::Sha256,
        "sha384" => rsa::Hash::Sha384,
        "sha512" => rsa::Hash::Sha512,
        _ => return Err(Failure::invalid("a hash is one of sha256, sha384, sha512")),
    };
    // The SDK refuses a salt that is too long for the key.
    let pss = |salt: usize| rsa::Padding::Pss { salt_len: salt.try_into().unwrap_or(u16::MAX) };
    rsa::Message::new(salt.map_or(rsa::Padding::Pkcs1, pss), hash, &digest.0)
        .map_err(Failure::invalid)
}

/// The time after which a key is looked up again, in case its signers have missed a rotation.
const LIFETIME: Duration = Duration::from_secs(10);
/// The limit for remembered keys. A full map is emptied.
const MAX_KEYS: usize = 16_384;
