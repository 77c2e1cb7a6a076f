//! The operations (KMIP 1.4, section 4). Each returns the fields of its response's payload.

use super::{
    Server,
    attribute::{Attribute, Name},
    cipher::{self, Cipher},
    error::{Error, Reason, Result},
    locate::Search,
    material::Source,
    message::Version,
    object::{Object, SECRET_DATA, SYMMETRIC_KEY, Usage},
    tag::{self, Tag},
    ttlv::{Item, Value},
};
use crate::base::{FailureKind, Peer};

/// The state that the operations of one request share.
pub(super) struct Session<'a> {
    server: &'a Server,
    peer: &'a Peer,
    version: Version,
    now: i64,
    /// The ID Placeholder: the object meant by an operation that names none.
    placeholder: Option<String>,
}

#[derive(Clone, Copy)]
enum Operation {
    Create,
    Register,
    Locate,
    Get,
    GetAttributes,
    GetAttributeList,
    AddAttribute,
    ModifyAttribute,
    Activate,
    Revoke,
    Destroy,
    Query,
    DiscoverVersions,
    Encrypt,
    Decrypt,
}

/// The supported operations, with their codes and their names in metrics.
const OPERATIONS: [(u32, Operation, &str); 15] = [
    (0x01, Operation::Create, "create"),
    (0x03, Operation::Register, "register"),
    (0x08, Operation::Locate, "locate"),
    (0x0a, Operation::Get, "get"),
    (0x0b, Operation::GetAttributes, "get_attributes"),
    (0x0c, Operation::GetAttributeList, "get_attribute_list"),
    (0x0d, Operation::AddAttribute, "add_attribute"),
    (0x0e, Operation::ModifyAttribute, "modify_attribute"),
    (0x12, Operation::Activate, "activate"),
    (0x13, Operation::Revoke, "revoke"),
    (0x14, Operation::Destroy, "destroy"),
    (0x18, Operation::Query, "query"),
    (0x1e, Operation::DiscoverVersions, "discover_versions"),
    (0x1f, Operation::Encrypt, "encrypt"),
    (0x20, Operation::Decrypt, "decrypt"),
];

impl<'a> Session<'a> {
    pub(super) fn new(server: &'a Server, peer: &'a Peer, version: Version, now: i64) -> Self {
        Self { server, peer, version, now, placeholder: None }
    }

    /// Performs one batch item.
    pub(super) async fn perform(&mut self, item: &Item) -> Result<Vec<Item>> {
        let door = &self.server.door;
        let code = item.required(tag::OPERATION)?.to_enumeration()?;
        let Some((_, operation, name)) = OPERATIONS.into_iter().find(|row| row.0 == code) else {
            door.count("other", FailureKind::Unsupported);
            let message = format!("operation {code:#04x} is not supported");
            return Err(Error::new(Reason::OperationNotSupported, message));
        };
        door.observe(name, self.dispatch(operation, item.required(tag::REQUEST_PAYLOAD)?)).await
    }

    async fn dispatch(&mut self, operation: Operation, payload: &Item) -> Result<Vec<Item>> {
        // If one of these fails, the next operation must not hit an earlier object.
        if matches!(operation, Operation::Create | Operation::Register | Operation::Locate) {
            self.placeholder = None;
        }
        let now = self.now;
        match operation {
            Operation::Create => {
                let object = self.source("create")?.create(payload).await?;
                Ok(vec![tag::OBJECT_TYPE.enumeration(SYMMETRIC_KEY), self.insert(object)?])
            }
            Operation::Register => {
                let object = self.source("register")?.register(payload).await?;
                Ok(vec![self.insert(object)?])
            }
            Operation::Locate => self.locate(payload),
            Operation::Get => self.get(payload).await,
            Operation::GetAttributes => self.get_attributes(payload).await,
            Operation::GetAttributeList => self.get_attribute_list(payload).await,
            Operation::AddAttribute => self.add_attribute(payload).await,
            Operation::ModifyAttribute => self.modify_attribute(payload).await,
            Operation::Activate => self.change_state(payload, |object| object.activate(now)).await,
            Operation::Revoke => {
                self.change_state(payload, |object| object.revoke(payload, now)).await
            }
            Operation::Destroy => self.change_state(payload, |object| object.destroy(now)).await,
            Operation::Encrypt => self.use_key(Usage::Encrypt, "encrypt", payload).await,
            Operation::Decrypt => self.use_key(Usage::Decrypt, "decrypt", payload).await,
            Operation::Query => Ok(self.query(payload)),
            Operation::DiscoverVersions => Ok(discover_versions(payload)),
        }
    }

    fn insert(&mut self, object: Object) -> Result<Item> {
        let id = object.id.clone();
        self.server.store.insert(object, |other| self.sees(other))?;
        tracing::info!(id, client = self.caller(), "KMIP object added");
        // Later items of the batch, such as an Activate, can now omit the identifier.
        Ok(tag::UNIQUE_IDENTIFIER.text(self.placeholder.insert(id)))
    }

    fn locate(&mut self, payload: &Item) -> Result<Vec<Item>> {
        let search = Search::parse(payload)?;
        let ids =
            self.server.store.find(|object| self.sees(object) && search.matches(object, self.now));
        let page: Vec<String> = ids.into_iter().skip(search.offset).take(search.limit).collect();
        // With several matches the placeholder stays empty, so no Destroy hits an arbitrary one.
        if let [only] = &page[..] {
            self.placeholder = Some(only.clone());
        }
        Ok(page.iter().map(|id| tag::UNIQUE_IDENTIFIER.text(id)).collect())
    }

    async fn get(&self, payload: &Item) -> Result<Vec<Item>> {
        // Ignoring it would hand out in the clear what the client takes for wrapped.
        if payload.optional(tag::KEY_WRAPPING_SPECIFICATION).is_some() {
            return Err(Error::unsupported(tag::KEY_WRAPPING_SPECIFICATION));
        }
        let object = self.object(payload).await?;
        let secret = self.source("get")?.reveal(&object).await?;
        // The format of a registered secret is inside its ciphertext, so it is known only now.
        let format = secret.required(tag::KEY_BLOCK)?.required(tag::KEY_FORMAT_TYPE)?;
        if payload.optional(tag::KEY_FORMAT_TYPE).is_some_and(|wanted| wanted != format) {
            let message = "a created key is Raw, and a registered one keeps its format";
            return Err(Error::new(Reason::KeyFormatTypeNotSupported, message));
        }
        let object_type = tag::OBJECT_TYPE.enumeration(object.object_type);
        Ok(vec![object_type, tag::UNIQUE_IDENTIFIER.text(object.id), secret])
    }

    async fn use_key(&self, usage: Usage, operation: &str, payload: &Item) -> Result<Vec<Item>> {
        let object = self.object(payload).await?;
        // The local checks come first, so that a refused request costs no use of the quorum.
        object.permit(usage, self.now)?;
        let cipher = Cipher::parse(payload, object.value(tag::CRYPTOGRAPHIC_PARAMETERS))?;
        // The key is not cached, so the nodes decide and log each use.
        let secret = self.source(operation)?.reveal(&object).await?;
        let key = cipher::aes_key(&secret)?;
        let fields = match usage {
            Usage::Encrypt => cipher.encrypt(key, self.version >= Version(1, 4))?,
            Usage::Decrypt => vec![cipher.decrypt(key)?],
        };
        Ok(identified(&object.id, fields))
    }

    async fn get_attributes(&self, payload: &Item) -> Result<Vec<Item>> {
        let object = self.object(payload).await?;
        let names = payload.all(tag::ATTRIBUTE_NAME).chain(payload.all(tag::ATTRIBUTE_REFERENCE));
        // An unknown name is no error: the object just lacks that attribute.
        let wanted: Vec<Option<Name>> = names.map(|name| Name::parse(name).ok()).collect();
        // A request without names asks for all attributes.
        let is_wanted =
            |name: &Name| wanted.is_empty() || wanted.iter().flatten().any(|w| w == name);
        let attributes = (self.indexed_attributes(&object).into_iter())
            .filter(|(attribute, _)| is_wanted(&attribute.name))
            .map(|(attribute, index)| attribute.to_item(self.version, index));
        if self.version.has_tagged_attributes() {
            return Ok(identified(&object.id, [tag::ATTRIBUTES.structure(attributes)]));
        }
        Ok(identified(&object.id, attributes))
    }

    async fn get_attribute_list(&self, payload: &Item) -> Result<Vec<Item>> {
        let object = self.object(payload).await?;
        // An attribute with several values is listed once.
        let first_values =
            self.indexed_attributes(&object).into_iter().filter(|(_, index)| *index == 0);
        Ok(identified(&object.id, first_values.map(|(first, _)| first.name.to_item(self.version))))
    }

    async fn add_attribute(&self, payload: &Item) -> Result<Vec<Item>> {
        let (new, _) = new_attribute(payload)?;
        let (id, index) = self.update(payload, |object| object.add(new.clone(), self.now)).await?;
        Ok(identified(&id, self.echo(&new, index)))
    }

    async fn modify_attribute(&self, payload: &Item) -> Result<Vec<Item>> {
        let (new, index) = new_attribute(payload)?;
        // KMIP 1 selects the old value by its index, and KMIP 2 by stating it.
        let current =
            enclosed(payload, tag::CURRENT_ATTRIBUTE).map(Attribute::parse).transpose()?;
        let modify =
            |object: &mut Object| object.modify(new.clone(), current.as_ref(), index, self.now);
        let (id, ()) = self.update(payload, modify).await?;
        Ok(identified(&id, self.echo(&new, index)))
    }

    async fn change_state(
        &self,
        payload: &Item,
        change: impl FnOnce(&mut Object) -> Result<()>,
    ) -> Result<Vec<Item>> {
        let change = |object: &mut Object| change(object).map(|()| object.state(self.now));
        let (id, state) = self.update(payload, change).await?;
        // No node takes part, so only this line records it.
        tracing::info!(id, client = self.caller(), ?state, "KMIP object changed");
        Ok(identified(&id, []))
    }

    fn query(&self, payload: &Item) -> Vec<Item> {
        let asks =
            |code| payload.all(tag::QUERY_FUNCTION).any(|f| f.value == Value::Enumeration(code));
        // A registered secret is stored wrapped, so Register needs a wrap key.
        let can_register = self.server.settings.wrap_key.is_some();
        let mut fields = Vec::new();
        if asks(QUERY_OPERATIONS) {
            let offered = OPERATIONS.into_iter().filter(|(_, operation, _)| match operation {
                Operation::Register => can_register,
                // A client may fail to decode an operation that its version does not define.
                Operation::DiscoverVersions => self.version >= Version(1, 1),
                Operation::Encrypt | Operation::Decrypt => self.version >= Version(1, 2),
                _ => true,
            });
            fields.extend(offered.map(|(code, ..)| tag::OPERATION.enumeration(code)));
        }
        if asks(QUERY_OBJECTS) {
            fields.push(tag::OBJECT_TYPE.enumeration(SYMMETRIC_KEY));
            fields.extend(can_register.then(|| tag::OBJECT_TYPE.enumeration(SECRET_DATA)));
        }
        if asks(QUERY_SERVER_INFORMATION) {
            fields.push(tag::VENDOR_IDENTIFICATION.text("Quorate"));
        }
        fields
    }

    /// Returns the object that a payload names. Another client's looks like a missing one.
    async fn object(&self, payload: &Item) -> Result<Object> {
        let id = match payload.optional(tag::UNIQUE_IDENTIFIER) {
            Some(id) if id.value != Value::Enumeration(ID_PLACEHOLDER) => id.to_text()?,
            _ => self.placeholder.as_deref().ok_or_else(Error::no_object)?,
        };
        let store = &self.server.store;
        // A destroyed object is still in the store, and so is never recovered.
        if self.server.settings.recover && store.get(id).is_none() {
            let object = self.source("recover")?.recover(id).await?;
            match store.insert(object, |other| self.sees(other)) {
                Ok(()) => tracing::warn!(id, client = self.caller(), "KMIP object recovered"),
                // Another connection has recovered it meanwhile.
                Err(_) if store.get(id).is_some() => {}
                Err(error) => return Err(error),
            }
        }
        store.get(id).filter(|object| self.sees(object)).ok_or_else(|| Error::unknown(id))
    }

    async fn update<T>(
        &self,
        payload: &Item,
        change: impl FnOnce(&mut Object) -> Result<T>,
    ) -> Result<(String, T)> {
        // This lookup checks the owner. `Store::update` uses `sees` only to keep names unique.
        let id = self.object(payload).await?.id;
        let result = self.server.store.update(&id, |other| self.sees(other), change)?;
        Ok((id, result))
    }

    /// Returns the attributes of this version, each with its index among those of its name.
    fn indexed_attributes(&self, object: &Object) -> Vec<(Attribute, usize)> {
        let mut indexed: Vec<(Attribute, usize)> = Vec::new();
        for attribute in object.attributes(self.now) {
            if attribute.name.exists_in(self.version) {
                let index =
                    indexed.iter().filter(|(other, _)| other.name == attribute.name).count();
                indexed.push((attribute, index));
            }
        }
        indexed
    }

    /// Repeats a changed attribute, as only KMIP 1 does.
    fn echo(&self, attribute: &Attribute, index: usize) -> Option<Item> {
        (!self.version.has_tagged_attributes()).then(|| attribute.to_item(self.version, index))
    }

    fn source(&self, operation: &str) -> Result<Source<'a>> {
        let client = self.server.door.client(self.peer, [("kmip.operation", operation)])?;
        Ok(Source { server: self.server, client, caller: self.caller(), now: self.now })
    }

    fn sees(&self, object: &Object) -> bool {
        self.server.settings.share_objects || object.owner == self.caller()
    }

    fn caller(&self) -> &'a str {
        self.peer.tls_name.as_deref().expect("the handshake requires a certificate with a name")
    }
}

fn discover_versions(payload: &Item) -> Vec<Item> {
    let offered = payload.fields();
    let supported = Version::ALL.into_iter().map(Version::to_item);
    // An empty list asks for all versions. The result is in the server's order of preference.
    supported.filter(|version| offered.is_empty() || offered.contains(version)).collect()
}

/// Parses the attribute of an Add Attribute or Modify Attribute, with its index.
fn new_attribute(payload: &Item) -> Result<(Attribute, usize)> {
    // KMIP 2 wraps the attribute in a New Attribute, and KMIP 1 sends it directly.
    let item = enclosed(payload, tag::NEW_ATTRIBUTE)
        .map_or_else(|| payload.required(tag::ATTRIBUTE), Ok)?;
    let index = item.optional(tag::ATTRIBUTE_INDEX).map(Item::to_count).transpose()?;
    Ok((Attribute::parse(item)?, index.unwrap_or(0)))
}

fn enclosed(payload: &Item, wrapper: Tag) -> Option<&Item> {
    payload.optional(wrapper)?.fields().first()
}

fn identified(id: &str, fields: impl IntoIterator<Item = Item>) -> Vec<Item> {
    [tag::UNIQUE_IDENTIFIER.text(id)].into_iter().chain(fields).collect()
}

// Query Function.
const QUERY_OPERATIONS: u32 = 1;
const QUERY_OBJECTS: u32 = 2;
const QUERY_SERVER_INFORMATION: u32 = 3;
/// The Unique Identifier by which KMIP 2 refers to the placeholder.
const ID_PLACEHOLDER: u32 = 1;
