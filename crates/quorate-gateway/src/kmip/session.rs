//! The operations (KMIP 1.4, section 4). Each returns the fields of its response's payload.

mod attributes;
mod creation;
mod uses;

use super::{
    Server,
    error::{Error, Result},
    locate::Search,
    material::Source,
    message::Version,
    object::{Object, SYMMETRIC_KEY},
    operation::{OPERATIONS, Operation},
    secret, tag,
    ttlv::{Item, Value},
};
use crate::base::Peer;

/// The state that the operations of one request share.
pub(super) struct Session<'a> {
    server: &'a Server,
    peer: &'a Peer,
    version: Version,
    now: i64,
    /// The ID Placeholder: the object meant by an operation that names none.
    placeholder: Option<String>,
    /// The name of the running operation, which the nodes log as a claim.
    operation: &'static str,
}

impl<'a> Session<'a> {
    pub(super) fn new(server: &'a Server, peer: &'a Peer, version: Version, now: i64) -> Self {
        Self { server, peer, version, now, placeholder: None, operation: "" }
    }

    /// Performs one batch item.
    pub(super) async fn perform(&mut self, item: &Item) -> Result<Vec<Item>> {
        let server = self.server;
        let (operation, label) = match Operation::parse(item) {
            Ok(known) => known,
            Err(error) => {
                self.placeholder = None;
                return Err(server.refuse("other", error));
            }
        };
        self.operation = label;
        let result = server.door.observe(label, self.dispatch(operation, item)).await;
        // After these, the next operation must not hit an earlier object.
        let finds_object = operation.sets_placeholder() || operation == Operation::Check;
        self.placeholder = match &result {
            Err(_) if finds_object => None,
            Ok(payload) if operation.sets_placeholder() => sole_identifier(payload),
            _ => self.placeholder.take(),
        };
        result
    }

    async fn dispatch(&self, operation: Operation, item: &Item) -> Result<Vec<Item>> {
        let payload = item.required(tag::REQUEST_PAYLOAD)?;
        operation.check(payload)?;
        let now = self.now;
        match operation {
            Operation::Create => self.create(payload).await,
            Operation::CreateKeyPair => self.create_pair(payload).await,
            Operation::Register => self.register(payload).await,
            Operation::Rekey => self.rekey(payload).await,
            Operation::RekeyKeyPair => self.rekey_pair(payload).await,
            Operation::DeriveKey => self.derive(payload).await,
            Operation::Locate => self.locate(payload).await,
            Operation::Check => self.check(payload).await,
            Operation::ObtainLease => self.obtain_lease(payload).await,
            Operation::Get => self.get(payload).await,
            Operation::GetAttributes => self.get_attributes(payload).await,
            Operation::GetAttributeList => self.get_attribute_list(payload).await,
            Operation::AddAttribute => self.add_attribute(payload).await,
            Operation::ModifyAttribute => self.modify_attribute(payload).await,
            Operation::SetAttribute => self.set_attribute(payload).await,
            Operation::DeleteAttribute => self.delete_attribute(payload).await,
            Operation::Activate => self.change_state(payload, |object| object.activate(now)).await,
            Operation::Revoke => {
                self.change_state(payload, |object| object.revoke(payload, now)).await
            }
            Operation::Destroy => self.change_state(payload, |object| object.destroy(now)).await,
            Operation::Encrypt => self.encrypt(payload).await,
            Operation::Decrypt => self.decrypt(payload).await,
            Operation::Sign => self.sign(payload).await,
            Operation::SignatureVerify => self.verify_signature(payload).await,
            Operation::Mac => self.mac(payload).await,
            Operation::MacVerify => self.verify_mac(payload).await,
            Operation::RngRetrieve => uses::random(payload),
            Operation::Hash => uses::hash(payload),
            Operation::Query => Ok(self.query(payload)),
            Operation::DiscoverVersions => Ok(discover_versions(payload)),
        }
    }

    async fn locate(&self, payload: &Item) -> Result<Vec<Item>> {
        let search = Search::parse(payload)?;
        let matches = |object: &Object| self.sees(object) && search.matches(object, self.now);
        let ids = self.server.store.find(search.name(), matches).await?;
        let page = ids.into_iter().skip(search.offset).take(search.limit);
        Ok(page.map(|id| tag::UNIQUE_IDENTIFIER.text(id)).collect())
    }

    /// Objects have neither Usage Limits nor a Lease Time, so any count and any time pass.
    async fn check(&self, payload: &Item) -> Result<Vec<Item>> {
        let object = self.object(payload).await?;
        let uses = match payload.optional(tag::CRYPTOGRAPHIC_USAGE_MASK).map(|mask| &mask.value) {
            Some(Value::Integer(uses)) => *uses,
            Some(_) => return Err(Error::invalid("Cryptographic Usage Mask must be an Integer")),
            None => 0,
        };
        object.permit(uses, self.now)?;
        Ok(identified(&object.id, []))
    }

    async fn obtain_lease(&self, payload: &Item) -> Result<Vec<Item>> {
        let object = self.object(payload).await?;
        object.permit(0, self.now)?;
        let changed = object.value(tag::LAST_CHANGE_DATE).cloned();
        let changed = changed.map(|date| tag::LAST_CHANGE_DATE.with(date));
        // Zero means that no lease applies.
        let lease = tag::LEASE_TIME.with(Value::Interval(0));
        Ok(identified(&object.id, [lease].into_iter().chain(changed)))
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
        let can_wrap = self.server.settings.wrap_key.is_some();
        let mut fields = Vec::new();
        // A client may fail to decode an operation or a type that its version does not define.
        if asks(QUERY_OPERATIONS) {
            let offered = OPERATIONS.iter().filter(|(operation, _, since)| {
                self.version >= *since && (can_wrap || !operation.needs_wrap_key())
            });
            fields.extend(offered.map(|row| tag::OPERATION.enumeration(row.0 as u32)));
        }
        if asks(QUERY_OBJECTS) {
            let offered = secret::TYPES.into_iter().filter(|(code, _, since)| {
                self.version >= *since && (can_wrap || *code == SYMMETRIC_KEY)
            });
            fields.extend(offered.map(|row| tag::OBJECT_TYPE.enumeration(row.0)));
        }
        if asks(QUERY_SERVER_INFORMATION) {
            fields.push(tag::VENDOR_IDENTIFICATION.text("Quorate"));
        }
        fields
    }

    /// Returns the object that a payload names. Another client's looks like a missing one.
    async fn object(&self, payload: &Item) -> Result<Object> {
        self.find(payload.optional(tag::UNIQUE_IDENTIFIER)).await
    }

    async fn find(&self, id: Option<&Item>) -> Result<Object> {
        let id = match id {
            Some(id) if id.value != Value::Enumeration(ID_PLACEHOLDER) => id.to_text()?,
            _ => self.placeholder.as_deref().ok_or_else(Error::no_object)?,
        };
        let store = &self.server.store;
        // A destroyed object is still in the store, and so is never recovered.
        if self.server.settings.recover && store.get(id).await?.is_none() {
            let object = self.source_for("recover")?.recover(id).await?;
            match store.insert(object, |other| self.sees(other)).await {
                Ok(()) => tracing::warn!(id, client = self.caller(), "KMIP object recovered"),
                // Another connection may have recovered it meanwhile.
                Err(error) => drop(store.get(id).await?.ok_or(error)?),
            }
        }
        store.get(id).await?.filter(|object| self.sees(object)).ok_or_else(|| Error::unknown(id))
    }

    async fn update<T>(
        &self,
        payload: &Item,
        change: impl FnOnce(&mut Object) -> Result<T>,
    ) -> Result<(String, T)> {
        // This lookup checks the owner. `Store::update` uses `sees` only to keep names unique.
        let id = self.object(payload).await?.id;
        let result = self.server.store.update(&id, |other| self.sees(other), change).await?;
        Ok((id, result))
    }

    fn source(&self) -> Result<Source<'a>> {
        self.source_for(self.operation)
    }

    fn source_for(&self, operation: &str) -> Result<Source<'a>> {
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

/// Returns the new placeholder: the one object of a response, or the private key of a pair.
fn sole_identifier(payload: &[Item]) -> Option<String> {
    let is_id = |field: &&Item| {
        matches!(field.tag, tag::UNIQUE_IDENTIFIER | tag::PRIVATE_KEY_UNIQUE_IDENTIFIER)
    };
    let mut ids = payload.iter().filter(is_id);
    // With several matches the placeholder stays empty, so no Destroy hits an arbitrary one.
    match (ids.next(), ids.next()) {
        (Some(id), None) => id.to_text().ok().map(str::to_owned),
        _ => None,
    }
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
