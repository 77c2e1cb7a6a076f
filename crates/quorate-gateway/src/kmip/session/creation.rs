//! The operations that make objects.

use super::{Session, identified};
use crate::kmip::{
    attribute::Attribute,
    derivation::Derivation,
    error::{Error, Result},
    material,
    object::{Link, Object, PRIVATE_KEY, PUBLIC_KEY, SECRET_DATA, SYMMETRIC_KEY, Usage},
    operation::PAIR_ATTRIBUTES,
    pair, secret,
    store::Change,
    tag,
    ttlv::Item,
};
use tokio::task::block_in_place;

impl Session<'_> {
    pub(super) async fn create(&self, payload: &Item) -> Result<Vec<Item>> {
        let attributes = checked(Attribute::parse_all(payload)?)?;
        let object_type = new_type(payload)?;
        let object = if object_type == SYMMETRIC_KEY {
            self.source()?.create(&attributes).await?
        } else {
            let bits = secret::needed(&attributes, tag::CRYPTOGRAPHIC_LENGTH)?.to_count()?;
            let seed = secret::seed(&secret::random(secret::byte_length(bits)?));
            self.source()?.wrap(None, &seed).await?
        };
        let [id] = self.insert([object.with_attributes(attributes)?], |_, _| Ok(())).await?;
        Ok(vec![tag::OBJECT_TYPE.enumeration(object_type), tag::UNIQUE_IDENTIFIER.text(id)])
    }

    pub(super) async fn register(&self, payload: &Item) -> Result<Vec<Item>> {
        let object_type = payload.required(tag::OBJECT_TYPE)?.to_enumeration()?;
        let row = secret::TYPES.into_iter().find(|row| row.0 == object_type);
        let cure = "register a key, a certificate, Secret Data or an Opaque Object";
        let (_, structure, _) = row.ok_or_else(|| Error::unsupported("this Object Type", cure))?;
        let mut attributes = Attribute::parse_all(payload)?;
        let id = material::take_identifier(&mut attributes)?;
        let attributes = checked(attributes)?;
        let object = self.source()?.wrap(id, payload.required(structure)?).await?;
        let [id] = self.insert([object.with_attributes(attributes)?], |_, _| Ok(())).await?;
        Ok(identified(&id, []))
    }

    pub(super) async fn rekey(&self, payload: &Item) -> Result<Vec<Item>> {
        let old = self.replaceable(payload.optional(tag::UNIQUE_IDENTIFIER), SYMMETRIC_KEY).await?;
        let offset = payload.optional(tag::OFFSET).map(Item::to_interval).transpose()?;
        let requested = checked(Attribute::parse_all(payload)?)?;
        let attributes = Attribute::overlay(old.attributes(self.now), requested.clone());
        let new = self.source()?.create(&attributes).await?;
        // The old key is read again under the store's lock, so its names move exactly once.
        let [id] = self
            .insert([new], |change, [new]| {
                new.replace(change.edit(&old.id)?, offset, requested, self.now)
            })
            .await?;
        Ok(identified(&id, []))
    }

    pub(super) async fn create_pair(&self, payload: &Item) -> Result<Vec<Item>> {
        let [own, other] = pair_attributes(payload)?;
        let [private, public] = self.new_pair(&own).await?;
        self.insert_pair([private.with_attributes(own)?, public.with_attributes(other)?], |_, _| {
            Ok(())
        })
        .await
    }

    pub(super) async fn rekey_pair(&self, payload: &Item) -> Result<Vec<Item>> {
        let id = payload.optional(tag::PRIVATE_KEY_UNIQUE_IDENTIFIER);
        let old_private = self.replaceable(id, PRIVATE_KEY).await?;
        let link = old_private.linked(Link::PublicKey).map(|id| tag::UNIQUE_IDENTIFIER.text(id));
        let link =
            link.ok_or_else(|| Error::invalid("add a Link to the key's public key first"))?;
        let old_public = self.replaceable(Some(&link), PUBLIC_KEY).await?;
        let offset = payload.optional(tag::OFFSET).map(Item::to_interval).transpose()?;
        let [own, other] = pair_attributes(payload)?;
        let attributes = Attribute::overlay(old_private.attributes(self.now), own.clone());
        let pair = self.new_pair(&attributes).await?;
        self.insert_pair(pair, |change, [private, public]| {
            private.replace(change.edit(&old_private.id)?, offset, own, self.now)?;
            public.replace(change.edit(&old_public.id)?, offset, other, self.now)
        })
        .await
    }

    pub(super) async fn derive(&self, payload: &Item) -> Result<Vec<Item>> {
        if payload.all(tag::UNIQUE_IDENTIFIER).count() > 1 {
            let cure = "name one, and send the rest as Derivation Data";
            return Err(Error::unsupported("deriving from several objects", cure));
        }
        let base = self.object(payload).await?;
        if !matches!(base.object_type, SYMMETRIC_KEY | SECRET_DATA) {
            return Err(Error::invalid("the base object must be a Symmetric Key or Secret Data"));
        }
        base.permit(Usage::DeriveKey as i32, self.now)?;
        let attributes = checked(Attribute::parse_all(payload)?)?;
        // A derivation can be repeated, so a weaker copy would reveal every protected one.
        let protections: Vec<Attribute> = base.protections().into_iter().flatten().collect();
        let is_lifted =
            |kept: &&Attribute| attributes.iter().any(|new| new.name == kept.name && new != *kept);
        if let Some(kept) = protections.iter().find(is_lifted) {
            let message = format!("a derived key keeps its base's {}: leave it out", kept.name);
            return Err(Error::denied(message));
        }
        let bits = secret::needed(&attributes, tag::CRYPTOGRAPHIC_LENGTH)?.to_count()?;
        let algorithm = match new_type(payload)? {
            SYMMETRIC_KEY => Some(secret::algorithm_and_length(&attributes)?.0),
            _ => None,
        };
        let derivation = Derivation::parse(payload, bits)?;
        let source = self.source()?;
        let input = source.reveal(&base).await?;
        let bytes = block_in_place(|| derivation.derive(secret::key_material(&input)?))?;
        let structure = match algorithm {
            Some(algorithm) => secret::symmetric_key(algorithm, bits, &bytes),
            None => secret::seed(&bytes),
        };
        let attributes = Attribute::overlay(protections, attributes);
        let new = source.wrap(None, &structure).await?.with_attributes(attributes)?;
        let [id] = self
            .insert([new], |change, [new]| {
                new.link(Link::DerivationBase, &base.id, self.now);
                change.edit(&base.id)?.link(Link::DerivedKey, &new.id, self.now);
                Ok(())
            })
            .await?;
        Ok(identified(&id, []))
    }

    async fn replaceable(&self, id: Option<&Item>, object_type: u32) -> Result<Object> {
        let old = self.find(id).await?;
        old.require_material()?;
        if old.object_type != object_type {
            let message = "Re-key replaces a Symmetric Key, and Re-key Key Pair a Private Key \
                           with its Public Key";
            return Err(Error::denied(message));
        }
        Ok(old)
    }

    async fn new_pair(&self, attributes: &[Attribute]) -> Result<[Object; 2]> {
        let [private, public] = block_in_place(|| pair::generate(attributes))?;
        let source = self.source()?;
        Ok([source.wrap(None, &private).await?, source.wrap(None, &public).await?])
    }

    async fn insert_pair(
        &self,
        pair: [Object; 2],
        prepare: impl FnOnce(&mut Change<'_>, &mut [Object; 2]) -> Result<()>,
    ) -> Result<Vec<Item>> {
        let [private, public] = self
            .insert(pair, |change, pair| {
                prepare(change, pair)?;
                let [private, public] = pair;
                private.link(Link::PublicKey, &public.id, self.now);
                public.link(Link::PrivateKey, &private.id, self.now);
                Ok(())
            })
            .await?;
        Ok(vec![
            tag::PRIVATE_KEY_UNIQUE_IDENTIFIER.text(private),
            tag::PUBLIC_KEY_UNIQUE_IDENTIFIER.text(public),
        ])
    }

    /// Stores new objects together with the changes of `prepare`, and returns their identifiers.
    async fn insert<const N: usize>(
        &self,
        mut objects: [Object; N],
        prepare: impl FnOnce(&mut Change<'_>, &mut [Object; N]) -> Result<()>,
    ) -> Result<[String; N]> {
        let ids = objects.each_ref().map(|object| object.id.clone());
        self.server
            .store
            .change(
                |other| self.sees(other),
                |change| {
                    prepare(change, &mut objects)?;
                    objects.into_iter().try_for_each(|object| change.insert(object))
                },
            )
            .await?;
        for id in &ids {
            let (id, operation) = (id.as_str(), self.operation);
            tracing::info!(id, client = self.caller(), operation, "KMIP object added");
        }
        Ok(ids)
    }
}

/// Returns the Object Type that a Create or Derive Key asks for.
fn new_type(payload: &Item) -> Result<u32> {
    match payload.required(tag::OBJECT_TYPE)?.to_enumeration()? {
        object_type @ (SYMMETRIC_KEY | SECRET_DATA) => Ok(object_type),
        _ => Err(Error::invalid("the Object Type must be Symmetric Key or Secret Data")),
    }
}

/// Returns the attributes of a pair's private key, and those of its public key.
fn pair_attributes(payload: &Item) -> Result<[Vec<Attribute>; 2]> {
    let [common, private, public] = PAIR_ATTRIBUTES.map(|tags| Attribute::parse_set(payload, tags));
    let common = common?;
    let private = checked(Attribute::overlay(common.clone(), private?))?;
    Ok([private, checked(Attribute::overlay(common, public?))?])
}

/// Refuses an attribute that no client may set, before the request costs a use of the quorum.
fn checked(attributes: Vec<Attribute>) -> Result<Vec<Attribute>> {
    attributes.iter().try_for_each(|attribute| attribute.rule().map(|_| ()))?;
    Ok(attributes)
}
