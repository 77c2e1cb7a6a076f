//! The steps that need a quorum: making an object, and producing its secret.

use super::{
    Server,
    attribute::Attribute,
    error::{Error, Reason, Result},
    identifier::{self, DerivedId},
    object::{Material, Object, SECRET_DATA, SYMMETRIC_KEY},
    tag,
    ttlv::{Blob, Item, Value},
};
use crate::base::{Failure, FailureKind};
use quorate_client::{Client, EncryptionContext, Key, Purpose};

/// An operation's access to the cluster.
pub(super) struct Source<'a> {
    pub(super) server: &'a Server,
    /// Carries the caller and the operation as claims.
    pub(super) client: Client,
    pub(super) caller: &'a str,
    pub(super) now: i64,
}

impl Source<'_> {
    /// Makes the object for the payload of a Create.
    pub(super) async fn create(&self, payload: &Item) -> Result<Object> {
        let attributes = Attribute::parse_all(payload)?;
        let is_requested =
            |bits: &usize| aes(*bits).into_iter().all(|item| attributes.contains(&item.into()));
        let is_key = payload.required(tag::OBJECT_TYPE)?.to_enumeration()? == SYMMETRIC_KEY;
        let bits = (identifier::LENGTHS.into_iter().find(is_requested).filter(|_| is_key))
            .ok_or_else(|| Error::invalid("Create makes AES keys of 128, 192, 256 or 512 bits"))?;

        let key = self.server.door.backend().key(&self.server.settings.key).await?;
        // The identifier records the version, so a rotation does not change the derived key.
        let id = DerivedId { version: key.version(), bits, random: rand::random() };
        let object = self.derived_object(id, &key).with_attributes(attributes)?;
        // The nodes log the creation, and no client gets an identifier that it could not use.
        self.reveal(&object).await?;
        Ok(object)
    }

    /// Rebuilds, as active, the object of an identifier that the caller has once created.
    pub(super) async fn recover(&self, text: &str) -> Result<Object> {
        let id = DerivedId::parse(text).ok_or_else(Error::no_object)?;
        let key = self.key_for(&self.server.settings.key, id).await?;
        let attributes = aes(id.bits).map(Attribute::from).into();
        let mut object = self.derived_object(id, &key).with_attributes(attributes)?;
        // The identifier's check matches only for the same owner and the same Quorate key.
        if object.id != text {
            return Err(Error::unknown(text));
        }
        object.activate(self.now)?;
        Ok(object)
    }

    /// Makes the object for the payload of a Register.
    pub(super) async fn register(&self, payload: &Item) -> Result<Object> {
        let object_type = payload.required(tag::OBJECT_TYPE)?.to_enumeration()?;
        let secret = match object_type {
            SYMMETRIC_KEY => payload.required(tag::SYMMETRIC_KEY)?,
            SECRET_DATA => payload.required(tag::SECRET_DATA)?,
            _ => return Err(Error::unsupported("a type other than Symmetric Key and Secret Data")),
        };
        let block = secret.required(tag::KEY_BLOCK)?;
        // Refuse an incomplete Key Block now, while the client still has its secret.
        block.required(tag::KEY_FORMAT_TYPE)?;
        block.required(tag::KEY_VALUE)?;
        let mut attributes = Attribute::parse_all(payload)?;
        // Copy these out of the Key Block, so that Locate can read them without a quorum.
        for name in [tag::CRYPTOGRAPHIC_ALGORITHM, tag::CRYPTOGRAPHIC_LENGTH] {
            attributes.extend(block.optional(name).cloned().map(Attribute::from));
        }
        let id = take_identifier(&mut attributes)?;

        let key = self.wrap_key().await?;
        // Wrap the whole structure, so that Get returns exactly what was registered.
        let ciphertext =
            self.client.encrypt(&key, &secret.encode(), &wrap_context(&id, self.caller)?).await?;
        let material = Material::Wrapped(Blob(ciphertext.into()));
        Object::new(id, self.caller, object_type, material, self.now).with_attributes(attributes)
    }

    /// Returns the Symmetric Key or Secret Data structure of an object.
    pub(super) async fn reveal(&self, object: &Object) -> Result<Item> {
        match &object.material {
            Some(Material::Derived(key)) => self.derive(key, object).await,
            Some(Material::Wrapped(Blob(ciphertext))) => {
                // The context names the owner, who is not the caller if objects are shared.
                let context = wrap_context(&object.id, &object.owner)?;
                Item::decode(&self.client.decrypt(ciphertext, &context).await?)
            }
            None => Err(Error::new(Reason::ItemNotFound, "the object was destroyed")),
        }
    }

    async fn derive(&self, name: &str, object: &Object) -> Result<Item> {
        let foreign =
            || Error::new(Reason::GeneralFailure, format!("key {name} did not create this object"));
        let id = DerivedId::parse(&object.id).ok_or_else(foreign)?;
        let key = self.key_for(name, id).await?;
        // Another key of the same name would derive a wrong secret without any error.
        if id.to_text(key.public().public_key(), &object.owner) != object.id {
            return Err(foreign());
        }
        let context = context(&object.id)?;
        let (secrets, _) = self.client.derive_with_report(&key, &[&object.id], &context).await?;
        // The output is pseudorandom, and the length is part of the input, so truncation is safe.
        let material = Value::Bytes(secrets[0].expose()[..id.bits / 8].into());
        let value = tag::KEY_VALUE.structure([tag::KEY_MATERIAL.with(material)]);
        let block = [tag::KEY_FORMAT_TYPE.enumeration(RAW), value].into_iter().chain(aes(id.bits));
        Ok(tag::SYMMETRIC_KEY.structure([tag::KEY_BLOCK.structure(block)]))
    }

    fn derived_object(&self, id: DerivedId, key: &Key) -> Object {
        let text = id.to_text(key.public().public_key(), self.caller);
        // The key's own name: an alias or the setting may later point elsewhere.
        let material = Material::Derived(key.name().to_string());
        Object::new(text, self.caller, SYMMETRIC_KEY, material, self.now)
    }

    async fn key_for(&self, name: &str, id: DerivedId) -> Result<Key> {
        Ok(self.server.door.backend().key_version(name, id.version.get()).await?)
    }

    async fn wrap_key(&self) -> Result<Key> {
        let name = self.server.settings.wrap_key.as_ref();
        let name = name.ok_or_else(|| Error::unsupported("Register without --wrap-key"))?;
        let key = self.server.door.backend().key(name).await?;
        // A public key would accept secrets without a grant, and then never give them back.
        if key.public().purpose != Purpose::Wrap {
            let message = format!("--wrap-key: key {name} must have the purpose wrap");
            return Err(Failure::new(FailureKind::WrongPurpose, message).into());
        }
        Ok(key)
    }
}

/// Returns the identifier that a key brings from its former server, or draws one.
fn take_identifier(attributes: &mut Vec<Attribute>) -> Result<String> {
    let Some(at) = attributes.iter().position(|attribute| attribute.is(tag::UNIQUE_IDENTIFIER))
    else {
        return Ok(format!("{:032x}", rand::random::<u128>()));
    };
    match attributes.remove(at).value {
        // The prefix is reserved, so that no registered secret can pose as a derived key.
        Value::Text(id)
            if (1..=MAX_ID).contains(&id.len()) && !id.starts_with(identifier::PREFIX) =>
        {
            Ok(id)
        }
        _ => Err(Error::invalid(format!(
            "an identifier has 1 to {MAX_ID} bytes and does not begin with {}",
            identifier::PREFIX
        ))),
    }
}

/// Binds a secret to its identifier, and shows that in the nodes' logs.
fn context(id: &str) -> Result<EncryptionContext> {
    EncryptionContext::from_pairs([("kmip.id", id)]).map_err(Error::invalid)
}

/// Also binds the owner, which only a derived key has in its identifier. So an edit of the store
/// cannot hand a registered secret to another client.
fn wrap_context(id: &str, owner: &str) -> Result<EncryptionContext> {
    EncryptionContext::from_pairs([("kmip.id", id), ("kmip.owner", owner)]).map_err(Error::invalid)
}

fn aes(bits: usize) -> [Item; 2] {
    [tag::CRYPTOGRAPHIC_ALGORITHM.enumeration(AES), tag::CRYPTOGRAPHIC_LENGTH.count(bits)]
}

/// A Cryptographic Algorithm.
pub(super) const AES: u32 = 3;
/// A Key Format Type.
const RAW: u32 = 1;
/// Bytes of an imported identifier: room for a UUID or a digest in hexadecimal.
const MAX_ID: usize = 128;
