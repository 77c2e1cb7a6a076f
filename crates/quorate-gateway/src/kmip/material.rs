//! The steps that need a quorum: making an object, and producing its secret.

use super::{
    Server,
    attribute::Attribute,
    error::{Error, Reason, Result},
    identifier::{self, DerivedId},
    object::{Material, Object, SYMMETRIC_KEY},
    secret::{self, AES},
    tag,
    ttlv::{Blob, Item, Value},
};
use crate::base::{Failure, FailureKind};
use quorate_sdk::{Client, EncryptionContext, Key, Purpose};

/// An operation's access to the cluster.
pub(super) struct Source<'a> {
    pub(super) server: &'a Server,
    /// Carries the caller and the operation as claims.
    pub(super) client: Client,
    pub(super) caller: &'a str,
    pub(super) now: i64,
}

impl Source<'_> {
    /// Makes a symmetric key with the algorithm and length that `attributes` name.
    pub(super) async fn create(&self, attributes: &[Attribute]) -> Result<Object> {
        let (algorithm, bits) = secret::algorithm_and_length(attributes)?;
        if algorithm != AES {
            // An identifier names no algorithm, so a recovery would turn such a key into AES.
            return self.wrap(None, &secret::random_key(algorithm, bits)?).await;
        }
        if !identifier::LENGTHS.contains(&bits) {
            return Err(Error::invalid("Create makes AES keys of 128, 192, 256 or 512 bits"));
        }
        self.server.door.backend().looking_again(|| self.create_derived(bits)).await
    }

    async fn create_derived(&self, bits: usize) -> Result<Object> {
        let key = self.server.door.backend().key(&self.server.settings.key).await?;
        // The identifier records the version, so a rotation does not change the derived key.
        let id = DerivedId { version: key.version(), bits, random: rand::random() };
        let object = self.derived_object(id, &key)?;
        // The nodes log the creation, and no client gets an identifier that it could not use.
        self.reveal(&object).await?;
        Ok(object)
    }

    /// Rebuilds, as active, the object of an identifier that the caller has once created.
    pub(super) async fn recover(&self, text: &str) -> Result<Object> {
        // After a loss, Item Not Found would invite a client to replace the key that it misses.
        let lost =
            "this object is not in the store, and --recover brings back only created AES keys";
        let id = DerivedId::parse(text).ok_or_else(|| Error::new(Reason::GeneralFailure, lost))?;
        let key = self.key_for(&self.server.settings.key, id).await?;
        let mut object = self.derived_object(id, &key)?;
        // The identifier's check matches only for the same owner and the same Quorate key.
        if object.id != text {
            return Err(Error::unknown(text));
        }
        object.activate(self.now)?;
        Ok(object)
    }

    /// Makes the object for a structure such as a Private Key, by default with a new identifier.
    pub(super) async fn wrap(&self, id: Option<String>, secret: &Item) -> Result<Object> {
        let (object_type, attributes) = secret::describe(secret)?;
        let id = id.unwrap_or_else(|| format!("{:032x}", rand::random::<u128>()));
        let context = wrap_context(&id, self.caller)?;
        // Wrap the whole structure, so that Get returns exactly what was registered.
        let encrypt = || async {
            let key = self.wrap_key().await?;
            Result::Ok(self.client.encrypt(&key, &secret.encode(), &context).await?)
        };
        let ciphertext = self.server.door.backend().looking_again(encrypt).await?;
        let material = Material::Wrapped(Blob(ciphertext.into()));
        Object::new(id, self.caller, object_type, material, self.now).with_attributes(attributes)
    }

    /// Returns the structure of an object, such as its Symmetric Key.
    pub(super) async fn reveal(&self, object: &Object) -> Result<Item> {
        match &object.material {
            Some(Material::Derived(key)) => self.derive(key, object).await,
            Some(Material::Wrapped(Blob(ciphertext))) => {
                // The context names the owner, who is not the caller if objects are shared.
                let context = wrap_context(&object.id, &object.owner)?;
                Item::decode(&self.client.decrypt(ciphertext, &context).await?)
            }
            None => Err(Error::destroyed()),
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
        Ok(secret::symmetric_key(AES, id.bits, &secrets[0].expose()[..id.bits / 8]))
    }

    fn derived_object(&self, id: DerivedId, key: &Key) -> Result<Object> {
        let text = id.to_text(key.public().public_key(), self.caller);
        // The key's own name: an alias or the setting may later point elsewhere.
        let material = Material::Derived(key.name().to_string());
        let attributes = secret::specification(AES, id.bits).map(Attribute::from).into();
        Object::new(text, self.caller, SYMMETRIC_KEY, material, self.now)
            .with_attributes(attributes)
    }

    async fn key_for(&self, name: &str, id: DerivedId) -> Result<Key> {
        Ok(self.server.door.backend().key_version(name, id.version.get()).await?)
    }

    async fn wrap_key(&self) -> Result<Key> {
        let name = self.server.settings.wrap_key.as_ref();
        let name = name.ok_or_else(|| {
            let cure = "start the gateway with --wrap-key";
            Error::unsupported("storing an object other than a created AES key", cure)
        })?;
        let key = self.server.door.backend().key(name).await?;
        // A public key would accept secrets without a grant, and then never give them back.
        if key.public().purpose != Purpose::Wrap {
            let message = format!("--wrap-key: key {name} must have the purpose wrap");
            return Err(Failure::new(FailureKind::WrongPurpose, message).into());
        }
        Ok(key)
    }
}

/// Returns the identifier that a key brings from its former server.
pub(super) fn take_identifier(attributes: &mut Vec<Attribute>) -> Result<Option<String>> {
    let Some(at) = attributes.iter().position(|attribute| attribute.is(tag::UNIQUE_IDENTIFIER))
    else {
        return Ok(None);
    };
    match attributes.remove(at).value {
        // The prefix is reserved, so that no registered secret can pose as a derived key.
        Value::Text(id)
            if (1..=MAX_ID).contains(&id.len()) && !id.starts_with(identifier::PREFIX) =>
        {
            Ok(Some(id))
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

/// Bytes of an imported identifier: room for a UUID or a digest in hexadecimal.
const MAX_ID: usize = 128;
