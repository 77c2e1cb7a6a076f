//! The record that identifies a store, and the tags that bind all other records to it.
//!
//! A tag is HMAC-SHA-256 (RFC 2104) of a record's name and value. Its key is random, and stands in
//! the head, wrapped by a quorum and bound to the store's identifier. The layout is our own.

use crate::error::Error;
use base64::{Engine, prelude::BASE64_STANDARD};
use hmac::{Hmac, KeyInit, Mac};
use quorate_sdk::{Client, EncryptionContext, ErrorKind, Key, Purpose};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use std::fmt::Display;
use zeroize::Zeroizing;

/// The name of the head.
pub const HEAD: &str = "quorate-store";

/// A store's identity.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Head {
    format: u32,
    pub(crate) id: String,
    /// The wrapped key of the tags, in base64. A folder has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    /// The identifiers of the further stores that a copy has joined into this one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) joined: Vec<String>,
    /// Whether every token that was issued with this store names it. The heads of 0.1 lack this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_named_tokens: bool,
    /// Whether a copy to this place has begun and not ended.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_partial: bool,
}

/// The stores whose records a store has: its own, and those that were copied into it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    /// The store's own identifier comes first. A folder that could not get a head has none.
    pub ids: Vec<String>,
    /// Whether it dates from a release whose tokens did not name their store.
    pub has_unnamed_tokens: bool,
}

/// The key of the cluster that guards a database or a copy.
#[derive(Clone)]
pub struct StoreKey {
    client: Client,
    name: String,
}

/// The key of the tags.
pub(crate) struct Tagger(Zeroizing<[u8; 32]>);

impl Head {
    pub(crate) fn new(id: Option<String>) -> Self {
        let id = id.unwrap_or_else(|| hex::encode(rand::random::<[u8; 16]>()));
        let joined = Vec::new();
        Self { format: FORMAT, id, key: None, joined, has_named_tokens: false, is_partial: false }
    }

    /// Returns the head of a copy of these stores, without a key. A read-only folder may have no head.
    pub(crate) fn for_copy(sources: &[Option<&Self>]) -> Self {
        let mut copy = Self::new(sources.first().copied().flatten().map(|head| head.id.clone()));
        for head in sources.iter().flatten() {
            copy.joined.extend(head.lineage().ids.into_iter().filter(|id| *id != copy.id));
            // The newer store may have replaced the lost one that had the revocations.
            copy.has_named_tokens |= head.has_named_tokens;
        }
        copy
    }

    pub(crate) fn lineage(&self) -> Lineage {
        let ids = [&self.id].into_iter().chain(&self.joined).cloned().collect();
        Lineage { ids, has_unnamed_tokens: !self.has_named_tokens }
    }

    pub(crate) fn parse(bytes: &[u8], place: impl Display) -> Result<Self, Error> {
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        let damaged = || Error::damaged(&place, "its head is damaged, or from a later release");
        let head: Self = serde_json::from_slice(bytes).map_err(|_| damaged())?;
        if head.format != FORMAT || head.id.len() != 32 || hex::decode(&head.id).is_err() {
            return Err(damaged());
        }
        if head.is_partial {
            return Err(Error::Lost(format!(
                "{place}: a copy to it has not ended: empty it, and copy again"
            )));
        }
        Ok(head)
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        (serde_json::to_string(self).expect("a head contains no map") + "\n").into_bytes()
    }

    pub(crate) fn wrapped_key(&self) -> Option<Vec<u8>> {
        // What is no base64 becomes an invalid ciphertext, and not a head without a key.
        self.key.as_ref().map(|text| BASE64_STANDARD.decode(text).unwrap_or_default())
    }

    fn context(&self) -> EncryptionContext {
        // The prefix `quorate.` is reserved, so no caller of a door can ask for this context.
        EncryptionContext::from_pairs([("quorate.store", &*self.id)]).expect("is within the limits")
    }
}

impl StoreKey {
    /// Names a key with the purpose wrap that is granted to `client`.
    pub fn new(client: Client, name: impl Into<String>) -> Self {
        Self { client, name: name.into() }
    }

    pub(crate) fn required(key: Option<&Self>, place: impl Display) -> Result<&Self, Error> {
        let reason = || format!("{place} needs --store-key, a key with the purpose wrap");
        key.ok_or_else(|| Error::Setting(reason()))
    }

    /// Draws a key for tags, and puts it into the head.
    pub(crate) async fn equip(&self, head: &mut Head) -> Result<Tagger, Error> {
        let tagger = Tagger(Zeroizing::new(rand::random()));
        let key = self.key().await?;
        let wrapped = self.client.encrypt(&key, &*tagger.0, &head.context()).await;
        head.key =
            Some(BASE64_STANDARD.encode(wrapped.map_err(|error| failed(&self.name, &error))?));
        Ok(tagger)
    }

    /// Has a quorum unwrap the head's key.
    pub(crate) async fn open(&self, head: &Head, place: impl Display) -> Result<Tagger, Error> {
        let wrapped = head.wrapped_key().unwrap_or_default();
        let key = self.key().await?;
        // Whoever may wrap with some other key could plant a key that they know.
        match self.client.ciphertext_key(&wrapped) {
            Ok((name, _)) if name == *key.name() => {}
            Ok((name, _)) => {
                let own = &self.name;
                return Err(Error::Lost(format!(
                    "{place} is guarded by the key {name}, and --store-key is {own}"
                )));
            }
            Err(error) => {
                return Err(Error::damaged(
                    place,
                    format!("its head is not of this cluster: {error}"),
                ));
            }
        }
        let secret = self.client.decrypt(&wrapped, &head.context()).await;
        let version = self.version(head).map_or(0, |(_, version)| version);
        let secret =
            secret.map_err(|error| failed(&format!("{}, version {version}", self.name), &error))?;
        let secret =
            secret[..].try_into().map_err(|_| Error::damaged(place, "its key is too short"))?;
        Ok(Tagger(Zeroizing::new(secret)))
    }

    /// Returns the key version that wraps the key in a head.
    pub(crate) fn version(&self, head: &Head) -> Option<(String, u32)> {
        let (name, version) = self.client.ciphertext_key(&head.wrapped_key()?).ok()?;
        Some((name.to_string(), version.get()))
    }

    async fn key(&self) -> Result<Key, Error> {
        let key =
            self.client.key_record(&self.name).await.map_err(|error| failed(&self.name, &error))?;
        // Anybody can encrypt to a public key.
        if key.public().purpose != Purpose::Wrap {
            return Err(Error::Setting(format!(
                "--store-key: {} must have the purpose wrap",
                self.name
            )));
        }
        Ok(key)
    }
}

fn failed(key: &str, error: &quorate_sdk::Error) -> Error {
    let reason = format!("--store-key {key}: {error}");
    match error.kind() {
        ErrorKind::InvalidCiphertext => Error::Damaged(reason),
        ErrorKind::UnknownKey | ErrorKind::InvalidInput => Error::Setting(reason),
        _ => Error::Away(reason),
    }
}

impl Tagger {
    pub(crate) fn tag(&self, name: &str, value: &[u8]) -> Vec<u8> {
        self.mac(name, value).finalize().into_bytes().to_vec()
    }

    /// Compares in constant time.
    pub(crate) fn verifies(&self, name: &str, value: &[u8], tag: &[u8]) -> bool {
        self.mac(name, value).verify_slice(tag).is_ok()
    }

    fn mac(&self, name: &str, value: &[u8]) -> Hmac<Sha256> {
        let mut mac = Hmac::<Sha256>::new_from_slice(&*self.0).expect("HMAC takes any key");
        for part in [LABEL, &(name.len() as u64).to_be_bytes(), name.as_bytes(), value] {
            mac.update(part);
        }
        mac
    }
}

const FORMAT: u32 = 1;
const LABEL: &[u8] = b"quorate/v1/store-record";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tag_is_pinned_and_binds_name_and_value() {
        let tagger = Tagger(Zeroizing::new([7; 32]));
        let tag = tagger.tag("a.qrt", b"value");
        assert_eq!(
            hex::encode(&tag),
            "5e2baab3bc4d99f588fa40d3ec84454bbc3210462640589c103126c8731c0366"
        );
        assert!(tagger.verifies("a.qrt", b"value", &tag));
        assert!(!tagger.verifies("b.qrt", b"value", &tag));
        assert!(!tagger.verifies("a.qrtv", b"alue", &tag));
        assert!(!tagger.verifies("a.qrt", b"value", &tag[..16]));
    }
}
