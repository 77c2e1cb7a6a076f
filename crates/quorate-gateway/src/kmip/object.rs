//! A managed object and its life cycle (KMIP 1.4, section 3.22). Time is an argument.

mod attributes;
mod replacement;

pub(super) use attributes::{Link, Selector};

use super::{
    attribute::Attribute,
    error::{Error, Result},
    tag::{self, Tag},
    ttlv::{Blob, Item, Value},
};
use serde::{Deserialize, Serialize};

// Object Type.
pub(super) const CERTIFICATE: u32 = 1;
pub(super) const SYMMETRIC_KEY: u32 = 2;
pub(super) const PUBLIC_KEY: u32 = 3;
pub(super) const PRIVATE_KEY: u32 = 4;
pub(super) const SECRET_DATA: u32 = 7;

/// Everything that the store keeps of an object.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Object {
    pub(super) id: String,
    /// The name in the certificate of the client that has made the object.
    pub(super) owner: String,
    /// The position in the order of creation, which the store assigns. Dates have only seconds.
    pub(super) sequence: u64,
    pub(super) object_type: u32,
    /// `None` once the object is destroyed.
    pub(super) material: Option<Material>,
    /// The state at the last change. Dates may have advanced it since.
    state: State,
    attributes: Vec<Attribute>,
}

/// The source of an object's secret.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Material {
    /// A quorum derives the secret from the identifier, with the Quorate key of this name.
    Derived(String),
    /// A quorum decrypts this ciphertext, which holds the object's structure in TTLV.
    Wrapped(Blob),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum State {
    PreActive = 1,
    Active = 2,
    Deactivated = 3,
    Compromised = 4,
    Destroyed = 5,
    DestroyedCompromised = 6,
}

/// A use of a key by the server, with its bit in the Cryptographic Usage Mask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Usage {
    Sign = 1,
    Verify = 2,
    Encrypt = 4,
    Decrypt = 8,
    WrapKey = 0x10,
    MacGenerate = 0x80,
    MacVerify = 0x100,
    DeriveKey = 0x200,
}

impl Object {
    pub(super) fn new(
        id: String,
        owner: &str,
        object_type: u32,
        material: Material,
        now: i64,
    ) -> Self {
        let dates = [tag::INITIAL_DATE, tag::LAST_CHANGE_DATE].map(|name| name.date(now).into());
        Self {
            id,
            owner: owner.into(),
            sequence: 0,
            object_type,
            material: Some(material),
            state: State::PreActive,
            attributes: dates.into(),
        }
    }

    pub(super) fn state(&self, now: i64) -> State {
        let has_passed = |name| self.date(name).is_some_and(|date| date <= now);
        // No timer changes an object. Its dates take effect here, whenever the state is read.
        match self.state {
            State::PreActive if !has_passed(tag::ACTIVATION_DATE) => State::PreActive,
            State::PreActive | State::Active if has_passed(tag::DEACTIVATION_DATE) => {
                State::Deactivated
            }
            State::PreActive => State::Active,
            state => state,
        }
    }

    /// Returns all attributes, with those that the server computes.
    pub(super) fn attributes(&self, now: i64) -> Vec<Attribute> {
        let computed = [
            tag::UNIQUE_IDENTIFIER.text(&self.id),
            tag::OBJECT_TYPE.enumeration(self.object_type),
            tag::STATE.enumeration(self.state(now) as u32),
        ];
        // KMIP's default policy is this server's only one: an object is for its owner.
        let policy = self.value(tag::OPERATION_POLICY_NAME).is_none();
        let policy = policy.then(|| tag::OPERATION_POLICY_NAME.text("default"));
        let computed = computed.into_iter().chain(policy).map(Attribute::from);
        computed.chain(self.attributes.clone()).collect()
    }

    /// Returns the names that the object occupies. A destroyed one has given them back.
    pub(super) fn names(&self) -> impl Iterator<Item = &Attribute> {
        self.attributes
            .iter()
            .filter(|attribute| self.material.is_some() && attribute.is(tag::NAME))
    }

    /// Returns the texts by which Locate finds the object, also after its destruction.
    pub(super) fn name_values(&self) -> impl Iterator<Item = &str> {
        self.attributes.iter().flat_map(Attribute::name_values)
    }

    /// Checks that the object's state, dates and usage mask permit all `uses`, which are bits of a
    /// mask. Without any use, the object only must not be revoked.
    pub(super) fn permit(&self, uses: i32, now: i64) -> Result<()> {
        let state = self.state(now);
        let permitted = match state {
            State::Active => !0,
            // Clients derive from passwords, which they do not activate.
            State::PreActive => Usage::DeriveKey as i32,
            // A revoked key still opens what it has protected.
            State::Deactivated if uses != 0 => OPENING | VERIFYING,
            // Its thief can sign, so a compromised key confirms nothing.
            State::Compromised if uses != 0 => OPENING,
            _ => return Err(wrong_state(state, "it must be active")),
        };
        if uses & !permitted != 0 {
            return Err(wrong_state(state, "it must be active"));
        }
        let protects = uses & !(OPENING | VERIFYING) != 0;
        let processes = uses & (OPENING | VERIFYING) != 0;
        let obstacle = match self.value(tag::CRYPTOGRAPHIC_USAGE_MASK) {
            Some(Value::Integer(mask)) if uses & !mask != 0 && mask & UNRESTRICTED == 0 => {
                tag::CRYPTOGRAPHIC_USAGE_MASK
            }
            _ if protects && self.date(tag::PROTECT_STOP_DATE).is_some_and(|at| at < now) => {
                tag::PROTECT_STOP_DATE
            }
            // A missing date is `None`, which sorts before every time and so forbids nothing.
            _ if processes && self.date(tag::PROCESS_START_DATE) > Some(now) => {
                tag::PROCESS_START_DATE
            }
            _ => return Ok(()),
        };
        Err(Error::denied(format!("the {obstacle} forbids this use: choose another key")))
    }

    /// Checks that Get may return the object, in the clear or wrapped.
    pub(super) fn permit_get(&self, is_wrapped: bool) -> Result<()> {
        // The common attributes of a pair reach its public key too, which is no secret.
        let is_secret = !matches!(self.object_type, PUBLIC_KEY | CERTIFICATE);
        match self.protections() {
            _ if self.material.is_none() => Err(Error::destroyed()),
            [_, Some(_)] if is_secret => {
                Err(Error::denied("the object is not Extractable: have the server use it"))
            }
            [Some(_), _] if is_secret && !is_wrapped => {
                Err(Error::denied("the object is Sensitive: send a Key Wrapping Specification"))
            }
            _ => Ok(()),
        }
    }

    /// Returns the attributes Sensitive and Extractable, each if it restricts Get.
    pub(super) fn protections(&self) -> [Option<Attribute>; 2] {
        [(tag::SENSITIVE, true), (tag::EXTRACTABLE, false)].map(|(name, flag)| {
            let protection = Attribute::from(name.with(Value::Boolean(flag)));
            self.attributes.contains(&protection).then_some(protection)
        })
    }

    /// Returns the first value of a stored attribute.
    pub(super) fn value(&self, name: Tag) -> Option<&Value> {
        Some(&self.attributes.iter().find(|attribute| attribute.is(name))?.value)
    }

    fn date(&self, name: Tag) -> Option<i64> {
        match *self.value(name)? {
            Value::DateTime(seconds) => Some(seconds),
            _ => None,
        }
    }

    pub(super) fn activate(&mut self, now: i64) -> Result<()> {
        match self.state(now) {
            State::PreActive => self.enter(State::Active, tag::ACTIVATION_DATE, now),
            state => return Err(wrong_state(state, "it cannot be activated")),
        }
        Ok(())
    }

    /// Applies the payload of a Revoke.
    pub(super) fn revoke(&mut self, payload: &Item, now: i64) -> Result<()> {
        let reason = payload.required(tag::REVOCATION_REASON)?;
        let code = reason.required(tag::REVOCATION_REASON_CODE)?.to_enumeration()?;
        let is_compromise = matches!(code, KEY_COMPROMISE | CA_COMPROMISE);
        match self.state(now) {
            State::PreActive | State::Active | State::Deactivated if is_compromise => {
                self.enter(State::Compromised, tag::COMPROMISE_DATE, now)
            }
            // A compromise can come to light after the key was destroyed.
            State::Destroyed if is_compromise => {
                self.enter(State::DestroyedCompromised, tag::COMPROMISE_DATE, now)
            }
            // Clients revoke before they destroy, also what they have never activated.
            State::PreActive | State::Active => {
                self.enter(State::Deactivated, tag::DEACTIVATION_DATE, now)
            }
            state => return Err(wrong_state(state, "it cannot be revoked for this reason")),
        }
        // A revocation must not fail for lack of room. So it is exempt from the limit on
        // attributes, and keeps only parts of a bounded size.
        let message = reason.optional(tag::REVOCATION_MESSAGE).and_then(shortened_message);
        let code = tag::REVOCATION_REASON_CODE.enumeration(code);
        self.set(tag::REVOCATION_REASON.structure([code].into_iter().chain(message)));
        if let Some(date) = payload.optional(tag::COMPROMISE_OCCURRENCE_DATE)
            && matches!(date.value, Value::DateTime(_) | Value::DateTimeExtended(_))
        {
            self.set(date.clone());
        }
        Ok(())
    }

    pub(super) fn destroy(&mut self, now: i64) -> Result<()> {
        let next = match self.state(now) {
            State::PreActive | State::Deactivated => State::Destroyed,
            State::Compromised => State::DestroyedCompromised,
            State::Active => return Err(wrong_state(State::Active, "revoke it first")),
            State::Destroyed | State::DestroyedCompromised => return Err(Error::no_object()),
        };
        self.enter(next, tag::DESTROY_DATE, now);
        // The record stays. Without it, `--recover` would bring a derived key back.
        self.material = None;
        Ok(())
    }

    fn enter(&mut self, state: State, date: Tag, now: i64) {
        self.state = state;
        self.set(date.date(now));
        self.set(tag::LAST_CHANGE_DATE.date(now));
    }

    fn set(&mut self, item: Item) {
        self.attributes.retain(|attribute| !attribute.is(item.tag));
        self.attributes.push(item.into());
    }
}

fn shortened_message(message: &Item) -> Option<Item> {
    let text: String = message.to_text().ok()?.chars().take(MAX_REVOCATION_MESSAGE).collect();
    Some(message.tag.text(text))
}

fn wrong_state(state: State, consequence: &str) -> Error {
    Error::denied(format!("the object is {state:?}: {consequence}"))
}

// Revocation Reason Code.
const KEY_COMPROMISE: u32 = 2;
const CA_COMPROMISE: u32 = 3;

// Bits of the Cryptographic Usage Mask.
/// Decrypt, Unwrap Key, Export, Translate Decrypt, Translate Unwrap and FPE Decrypt.
const OPENING: i32 = 0x8 | 0x20 | 0x40 | 0x2_0000 | 0x8_0000 | 0x80_0000;
/// Verify, MAC Verify and Validate Cryptogram.
const VERIFYING: i32 = 0x2 | 0x100 | 0x8000;
const UNRESTRICTED: i32 = 0x20_0000;

/// Characters that are kept of a Revocation Message: room for a sentence and a ticket's address.
const MAX_REVOCATION_MESSAGE: usize = 256;
